//! Threads as their code sees them: a step runs, is charged, and ends with a wait.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use generator::Gn;

use super::scheduler::{Action, DEMAND_MEMORY_NS, STRETCH_MAX, ThreadState, Wait};
use super::work::STEP_NS;
use super::{Cost, Model, Steps, Thread, is_active, with};

/// Size of a thread's stack in words: 8 MiB, as that of a main thread. Only the pages that are used take memory.
const STACK_WORDS: usize = 1 << 20;

/// The step that runs. Its times are those of the thread's virtual core.
pub(super) struct Step {
    pub(super) thread: Thread,
    /// That of its core, and that of this host machine.
    speed: f64,
    host_speed: f64,
    /// Work since the step began.
    worked_ns: u64,
    /// The part of it that is in the script.
    scripted_ns: u64,
}

/// The payload with which a killed thread unwinds.
pub(super) struct Killed;

impl Thread {
    /// The calling thread, if it is one of a model.
    pub fn current() -> Option<Self> {
        is_active().then(|| with(|model| Some(model.step.as_ref()?.thread)))?
    }

    /// Ends its wait for a socket or a condition, or else its next one.
    pub fn unpark(self) {
        call(|model| model.script(Action::Unpark(self)));
    }

    /// Starts a thread of the calling process.
    pub(crate) fn spawn(work: Box<dyn FnOnce() + Send>) {
        call(|model| {
            let process = model.step.as_ref().map_or(0, |step| model.threads[step.thread.0].process);
            let thread = model.spawn(process, work);
            if model.step.is_some() {
                model.script(Action::Unpark(thread))
            } else {
                model.unpark(thread, None)
            }
        });
    }

    /// Runs its next step.
    pub(super) fn step(self) {
        let begin = |model: &mut Model| {
            let coroutine = model.threads[self.0].coroutine.take()?;
            let host_speed = match model.hardware.steps {
                Steps::Timed(Some(reference)) => model.pace.speed(reference),
                Steps::Timed(None) | Steps::Counted => 1.0,
            };
            let speed = model.speed(self);
            model.step = Some(Step { thread: self, speed, host_speed, worked_ns: 0, scripted_ns: 0 });
            model.meter.lap_ns();
            model.meter.add(STEP_NS);
            Some(coroutine)
        };
        let Some(mut coroutine) = with(begin) else { return };
        coroutine.resume();
        with(|model| {
            if coroutine.is_done() {
                model.script(Action::End);
            } else {
                model.threads[self.0].coroutine = Some(coroutine);
            }
            model.step = None;
            model.stepped(self);
        });
    }
}

impl Model {
    /// The thread begins when it is unparked.
    pub(super) fn spawn(&mut self, process: usize, work: Box<dyn FnOnce() + Send>) -> Thread {
        let thread = Thread(self.threads.len());
        let coroutine = Gn::new_opt(STACK_WORDS, move || {
            let _ = catch_unwind(AssertUnwindSafe(|| {
                unwind_if_killed();
                work();
            }));
        });
        let seat = self.processes[process].seat;
        self.threads.push(ThreadState::new(process, seat, self.hardware.seats[seat].cores.start, coroutine));
        self.processes[process].threads.push(thread);
        thread
    }

    /// The thread whose step runs.
    pub(crate) fn caller(&mut self) -> &mut ThreadState {
        &mut self.threads[self.step.as_ref().expect("the caller is a thread of the model").thread.0]
    }

    /// The time as the caller sees it. A step does not know yet whether it will be preempted, so it may read a time that is too early. It
    /// never reads one before the arrival of what it has received, or after the departure of what it sends later.
    pub(crate) fn read_clock(&mut self) -> u64 {
        let real_ns = self.meter.lap_ns();
        if let Some(step) = &self.step {
            self.pace.note_step(real_ns);
            let lap_ns = (real_ns as f64 * step.host_speed) as u64;
            let warming_ns = self.hardware.costs.warming_ns.max(1);
            let paid_ns = self.caller().refill_ns * lap_ns.min(warming_ns) / warming_ns;
            self.caller().refill_ns -= paid_ns;
            self.charge(lap_ns + paid_ns);
        }
        self.now_ns + self.step.as_ref().map_or(0, |step| step.worked_ns)
    }

    /// Adds work to the step that takes this long on a core of speed 1.
    pub(super) fn charge(&mut self, work_ns: u64) {
        let Some(step) = &mut self.step else { return };
        let (core, mut time_ns) = (self.threads[step.thread.0].core, work_ns as f64 / step.speed);
        let left_ns = (DEMAND_MEMORY_NS - step.worked_ns as f64).max(0.0);
        if time_ns > left_ns && self.hardware.elastic_cores.contains(&core) {
            // Such a core follows its demand within a long step, too.
            let fastest = STRETCH_MAX * self.hardware.core_speeds[core];
            time_ns = left_ns + (time_ns - left_ns) * step.speed / fastest;
        }
        // Time must pass for a thread that polls, however fast its core is.
        step.worked_ns += (time_ns as u64).max(1);
    }

    /// Charges a system call.
    pub(super) fn charge_call(&mut self, cost: Cost, bytes: usize) {
        self.charge(cost.of(bytes));
        self.caller().chill(cost.refill_ns);
    }

    /// Lets something happen after the work of the step so far.
    pub(super) fn script(&mut self, action: Action) {
        let step = self.step.as_mut().expect("the caller is a thread of the model");
        let work_ns = step.worked_ns - std::mem::replace(&mut step.scripted_ns, step.worked_ns);
        self.caller().script.push_back((work_ns, action));
    }
}

/// Does work whose real time is not charged.
pub fn uncharged<T>(work: impl FnOnce() -> T) -> T {
    with(Model::read_clock);
    let result = work();
    with(|model| model.meter.lap_ns());
    result
}

/// A system call.
pub(super) fn call<T>(work: impl FnOnce(&mut Model) -> T) -> T {
    uncharged(|| with(work))
}

/// Ends the step, and returns in the next one. A thread that unwinds goes on at once: all threads share the real thread's count of panics.
pub(super) fn end_step(action: Action) {
    if std::thread::panicking() {
        return;
    }
    unwind_if_killed();
    with(|model| {
        model.read_clock();
        model.script(action);
    });
    #[expect(
        deprecated,
        reason = "its successor needs a handle, which would have to be passed through all code that may wait"
    )]
    generator::yield_with(());
    unwind_if_killed();
}

fn unwind_if_killed() {
    if with(|model| model.caller().has_ended()) {
        resume_unwind(Box::new(Killed));
    }
}

/// Lets all other threads reach the time of the caller, before it touches memory that they share. Outside a model it does nothing.
#[inline]
pub fn catch_up() {
    if is_active() {
        end_step(Action::Continue);
    }
}

/// Keeps the caller's core busy with work that takes this long on a core of speed 1.
pub fn compute(time: Duration) {
    call(|model| model.charge(time.as_nanos() as u64));
    catch_up();
}

/// The time for which the caller was ready and had no core, if it is a thread of a model.
pub fn waited_ns() -> Option<u64> {
    Thread::current().map(|_| with(|model| model.caller().waited_ns))
}

/// Waits until the deadline, or until the caller is unparked.
pub(crate) fn park(deadline_ns: u64) {
    end_step(Action::Wait(Wait::Unpark, deadline_ns));
}

/// Waits until another thread has made `found` return something; `None` after the deadline. A thread looks after each step of its own
/// process, and the caller of [`run`](super::run) after every step.
pub(crate) fn until<T>(deadline_ns: u64, mut found: impl FnMut() -> Option<T>) -> Option<T> {
    let is_thread = Thread::current().is_some();
    // A step that ends in this wait wakes no sibling, so it must have done nothing else.
    let mut first = Some(Action::Continue);
    // Time must pass for a caller that polls.
    let deadline_ns = deadline_ns.max(with(Model::read_clock) + 1);
    loop {
        if let Some(found) = found() {
            return Some(found);
        }
        if std::thread::panicking() || with(Model::read_clock) >= deadline_ns {
            return None;
        }
        if is_thread {
            end_step(first.take().unwrap_or(Action::Wait(Wait::Sibling, deadline_ns)));
        } else if let Some(thread) = with(|model| model.advance(deadline_ns)) {
            thread.step();
        }
    }
}

/// Waits until the deadline.
pub(crate) fn sleep_until(deadline_ns: u64) {
    match Thread::current() {
        Some(_) => end_step(Action::Wait(Wait::Time, deadline_ns)),
        None => _ = until(deadline_ns, || None::<()>),
    }
}
