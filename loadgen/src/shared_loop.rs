//! One closed loop for several generators that divide the keys.
//!
//! If each generator had a loop of its own, the one with the hottest key would have too few operations outstanding, and every generator
//! would advance at the speed of its own keys. The load would lose its skew. So they follow the rule of a single generator together: in a loop
//! of N operations, the first N + E positions of the tape may begin once E operations have ended, at whichever generator.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Mutex, MutexGuard};
use std::task::{Poll, Waker};

use qlab_os::model::Thread;

/// The state that the generators' threads share.
#[derive(Debug, Default)]
pub struct SharedLoop(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// By the numbers of the generators, their parts of N + E.
    releases: BTreeMap<u32, u64>,
    waiters: BTreeMap<u32, Waiter>,
}

#[derive(Debug)]
struct Waiter {
    position: u64,
    waker: Waker,
    /// A model ignores wakers.
    thread: Option<Thread>,
}

impl SharedLoop {
    /// Sets a generator's part of the positions that may begin, and wakes the generators that waited for them. Returns the sum of all parts.
    pub(crate) fn release(&self, generator: u32, part: u64) -> u64 {
        let mut state = self.lock();
        state.releases.insert(generator, part);
        state.waiters.remove(&generator);
        let released = state.released();
        let woken = Vec::from_iter(state.waiters.extract_if(.., |_, waiter| waiter.position < released));
        drop(state);
        for (_, Waiter { waker, thread, .. }) in woken {
            waker.wake();
            thread.into_iter().for_each(Thread::unpark);
        }
        released
    }

    /// Waits until the operation at this position may begin. Cancel safe.
    pub(crate) async fn wait_for(&self, generator: u32, position: u64) {
        poll_fn(|context| {
            let mut state = self.lock();
            if position < state.released() {
                return Poll::Ready(());
            }
            let waiter = Waiter { position, waker: context.waker().clone(), thread: Thread::current() };
            state.waiters.insert(generator, waiter);
            Poll::Pending
        })
        .await;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("nothing panics with this lock")
    }
}

impl State {
    fn released(&self) -> u64 {
        self.releases.values().sum()
    }
}
