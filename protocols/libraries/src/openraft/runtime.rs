//! The library's tasks, run within the replica's bursts.
//!
//! Tokio's scheduler reads the real clock and needs a thread to itself. This one has the replica's time and random numbers, and runs woken
//! tasks in the order of their creation. So a seed replays, although tokio's channels wake their receivers in random order.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{self, Either, LocalBoxFuture};
use openraft::AsyncRuntime;
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot, TokioWatch};
use qlab_kernel::{Seat, Time};
use rand::SeedableRng;
use rand_pcg::Pcg32;
use tokio::sync::oneshot;

thread_local! {
    /// The executor that is running. The library's interface has no other way to it.
    static CURRENT: RefCell<Option<Rc<Shared>>> = const { RefCell::new(None) };
}

fn current<T>(read: impl FnOnce(&Rc<Shared>) -> T) -> T {
    CURRENT.with_borrow(|current| read(current.as_ref().expect("the library is called within its executor")))
}

/// What tasks use.
struct Shared {
    now: Cell<Time>,
    chance: RefCell<Pcg32>,
    spawned: RefCell<Vec<LocalBoxFuture<'static, ()>>>,
    /// By their times, and by those of their creation.
    timers: RefCell<BTreeMap<(Time, Time), Waker>>,
}

impl Shared {
    /// No two readings are equal: the library tells from them whether a heartbeat has followed a read.
    fn now(&self) -> Time {
        self.now.set(Time(self.now.get().0 + 1));
        self.now.get()
    }
}

struct Wakeup {
    task: u64,
    woken: Arc<Mutex<BTreeSet<u64>>>,
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken.lock().expect("there is one thread").insert(self.task);
    }
}

/// The tasks of one replica.
pub(super) struct Executor {
    shared: Rc<Shared>,
    tasks: BTreeMap<u64, (LocalBoxFuture<'static, ()>, Waker)>,
    woken: Arc<Mutex<BTreeSet<u64>>>,
    created: u64,
}

impl Executor {
    pub(super) fn new(seat: Seat, now: Time) -> Self {
        let chance = RefCell::new(Pcg32::new(seat.seed, seat.me.0.into()));
        let shared =
            Shared { now: Cell::new(now), chance, spawned: RefCell::default(), timers: RefCell::default() };
        Self { shared: Rc::new(shared), tasks: BTreeMap::new(), woken: Arc::default(), created: 0 }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.shared.spawned.borrow_mut().push(task.boxed_local());
    }

    /// The result of a call that waits for nothing.
    pub(super) fn complete<T>(&self, call: impl Future<Output = T>) -> T {
        CURRENT.set(Some(self.shared.clone()));
        call.now_or_never().expect("the call waits for nothing")
    }

    pub(super) fn set_time(&self, now: Time) {
        self.shared.now.set(self.shared.now.get().max(now));
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.shared.timers.borrow().first_key_value().map(|((at, _), _)| *at)
    }

    /// Runs until every task waits. Each round polls a task at most once, so none starves the others.
    pub(super) fn run(&mut self) {
        CURRENT.set(Some(self.shared.clone()));
        let mut last = 0;
        loop {
            self.wake_due();
            let mut woken = self.woken.lock().expect("there is one thread");
            let Some(&number) = woken.range(last + 1..).next().or(woken.first()) else { return };
            woken.remove(&number);
            drop(woken);
            last = number;
            if let Some((task, waker)) = self.tasks.get_mut(&number)
                && task.as_mut().poll(&mut Context::from_waker(waker)).is_ready()
            {
                self.tasks.remove(&number);
            }
        }
    }

    fn wake_due(&mut self) {
        for task in self.shared.spawned.borrow_mut().drain(..) {
            self.created += 1;
            let waker = Waker::from(Arc::new(Wakeup { task: self.created, woken: self.woken.clone() }));
            waker.wake_by_ref();
            self.tasks.insert(self.created, (task, waker));
        }
        let mut timers = self.shared.timers.borrow_mut();
        while let Some(timer) = timers.first_entry().filter(|timer| timer.key().0 <= self.shared.now.get()) {
            timer.remove().wake();
        }
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        CURRENT.set(Some(self.shared.clone()));
        self.tasks.clear();
        drop(self.shared.spawned.take());
        CURRENT.set(None);
    }
}

/// A reading of the replica's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Instant(pub(super) Time);

impl openraft::Instant for Instant {
    fn now() -> Self {
        Self(current(|shared| shared.now()))
    }

    fn checked_add(&self, time: Duration) -> Option<Self> {
        Some(Self(Time(self.0.0.checked_add(time.as_nanos().try_into().ok()?)?)))
    }

    fn checked_sub(&self, time: Duration) -> Option<Self> {
        Some(Self(Time(self.0.0.checked_sub(time.as_nanos().try_into().ok()?)?)))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + time)
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self(self.0 - time)
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0.since(earlier.0)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, time: Duration) {
        *self = *self + time;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, time: Duration) {
        *self = *self - time;
    }
}

pub(super) struct Sleep {
    shared: Rc<Shared>,
    timer: (Time, Time),
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.timer.0 <= self.shared.now.get() {
            return Poll::Ready(());
        }
        self.shared.timers.borrow_mut().insert(self.timer, context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.shared.timers.borrow_mut().remove(&self.timer);
    }
}

pub(super) struct Timeout<F>(future::Select<Pin<Box<F>>, Sleep>);

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_unpin(context).map(|first| match first {
            Either::Left((output, _)) => Ok(output),
            Either::Right(_) => Err("the time is up"),
        })
    }
}

/// The executor, as the library uses it.
#[derive(Debug)]
pub(super) struct Runtime(Infallible);

impl AsyncRuntime for Runtime {
    type JoinError = oneshot::error::RecvError;
    type JoinHandle<T: 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = Instant;
    type TimeoutError = &'static str;
    type Timeout<R, F: Future<Output = R>> = Timeout<F>;
    type ThreadLocalRng = Pcg32;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: 'static> = TokioMutex<T>;

    fn spawn<F: Future + 'static>(task: F) -> oneshot::Receiver<F::Output> {
        let (sender, receiver) = oneshot::channel();
        let task = task.map(|output| _ = sender.send(output)).boxed_local();
        current(|shared| shared.spawned.borrow_mut().push(task));
        receiver
    }

    fn sleep(time: Duration) -> Sleep {
        Self::sleep_until(<Instant as openraft::Instant>::now() + time)
    }

    fn sleep_until(deadline: Instant) -> Sleep {
        current(|shared| Sleep { shared: shared.clone(), timer: (deadline.0, shared.now()) })
    }

    fn timeout<R, F: Future<Output = R>>(time: Duration, task: F) -> Timeout<F> {
        Timeout(future::select(Box::pin(task), Self::sleep(time)))
    }

    fn timeout_at<R, F: Future<Output = R>>(deadline: Instant, task: F) -> Timeout<F> {
        Timeout(future::select(Box::pin(task), Self::sleep_until(deadline)))
    }

    /// A panic ends the replica.
    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    fn thread_rng() -> Pcg32 {
        current(|shared| Pcg32::from_rng(&mut *shared.chance.borrow_mut()))
    }

    fn new(_: usize) -> Self {
        panic!("only the library's own tests make a runtime")
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        match self.0 {}
    }
}
