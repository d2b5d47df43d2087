//! Threads as cores see them: scripts that are played, waits, and the choice of a core.
//!
//! As in Linux, a thread wakes where it ran last. It moves to an idle core only while the machine has time to spare. On a busy machine,
//! threads move at ticks, so one core may be idle while threads wait for another.

use std::collections::VecDeque;

use generator::Generator;

use super::fair::RunQueue;
use super::flight::Flight;
use super::{Costs, Event, EventId, Model, Thread, Waking};

/// Interval of the kernel's ticks.
const TICK_NS: u64 = 4_000_000;
/// The load of a core is its busy share of about this last time.
const LOAD_MEMORY_NS: f64 = 46e6;
/// The load of a machine at which Linux searches none of its cores for an idle one (`SIS_UTIL`).
const FULL_LOAD: f64 = 0.85;
/// The load above which an elastic core becomes faster, and the time in which it follows its demand.
const ELASTIC_LOAD: f64 = 0.75;
pub(super) const DEMAND_MEMORY_NS: f64 = 5e6;
pub(super) const STRETCH_MAX: f64 = 1000.0;

type Coroutine = Generator<'static, (), ()>;

/// What happens after a piece of work. All but the first two end a step.
pub(super) enum Action {
    Send(Box<Flight>),
    Unpark(Thread),
    Continue,
    /// With the time limit.
    Wait(Wait, u64),
    /// With its latency.
    Disk(Request, u64),
    End,
}

/// What a thread asks of its disk.
pub(super) enum Request {
    Transfer { bytes: usize },
    Flush { allocates: bool },
}

/// What ends a wait before its time limit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Time,
    Unpark,
    /// A datagram at this port, or an unpark.
    Socket(u16),
    /// A step of another thread of the process.
    Sibling,
    /// The end of the pause of the process.
    Resumption,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// It runs, or is in the queue of its core.
    Ready,
    Waiting(Wait),
    Ended,
}

pub(crate) struct ThreadState {
    pub(super) process: usize,
    pub(super) seat: usize,
    /// `None` during its step, and after the last one.
    pub(super) coroutine: Option<Coroutine>,
    /// What is left of its last step: pieces of work in nanoseconds, and what follows each.
    pub(super) script: VecDeque<(u64, Action)>,
    pub(super) state: State,
    /// What the futures that it has just polled wait for.
    pub(super) interest: (Wait, u64),
    /// Where it runs, or ran last.
    pub(super) core: usize,
    alarm: Option<EventId>,
    is_unparked: bool,
    /// Whether a sibling has made a step since its own last one.
    has_news: bool,
    lag_ns: i64,
    /// What its next work takes longer.
    pub(super) refill_ns: u64,
    pub(crate) cpu_ns: u64,
    pub(super) waited_ns: u64,
}

impl ThreadState {
    pub(super) fn new(process: usize, seat: usize, core: usize, coroutine: Coroutine) -> Self {
        Self {
            process,
            seat,
            coroutine: Some(coroutine),
            script: VecDeque::new(),
            state: State::Waiting(Wait::Unpark),
            interest: (Wait::Unpark, u64::MAX),
            core,
            alarm: None,
            is_unparked: false,
            has_news: false,
            lag_ns: 0,
            refill_ns: 0,
            cpu_ns: 0,
            waited_ns: 0,
        }
    }

    pub(super) fn chill(&mut self, refill_ns: u64) {
        self.refill_ns = self.refill_ns.max(refill_ns);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state == State::Ended
    }
}

#[derive(Default)]
pub(super) struct Core {
    queue: RunQueue,
    /// Until when its time is accounted for. That is in the future while it wakes up.
    since_ns: u64,
    /// When it last did any work.
    worked_ns: u64,
    tick_ns: u64,
    load: f64,
    /// Its recent work, as a share of what it can do at its stated speed.
    demand: f64,
    /// The next [`Event::Worked`].
    event: Option<EventId>,
    pub(super) busy_ns: u64,
}

impl Model {
    pub(super) fn speed(&self, thread: Thread) -> f64 {
        let core = self.threads[thread.0].core;
        self.hardware.core_speeds[core] * self.stretch(core)
    }

    /// How much faster than stated a core is now.
    fn stretch(&self, core: usize) -> f64 {
        match self.hardware.elastic_cores.contains(&core) {
            true => (self.cores[core].demand / ELASTIC_LOAD).clamp(1.0, STRETCH_MAX),
            false => 1.0,
        }
    }

    /// The script of a step is complete.
    pub(super) fn stepped(&mut self, thread: Thread) {
        let ThreadState { process, core, state, ref script, .. } = self.threads[thread.0];
        if state == State::Ended {
            return;
        }
        // Two threads that only look at each other must not keep each other awake.
        let only_looked = matches!(script.front(), Some((_, Action::Wait(Wait::Sibling, _))));
        self.threads[thread.0].has_news = false;
        self.plan(core);
        for place in (0..self.processes[process].threads.len()).filter(|_| !only_looked) {
            let sibling = self.processes[process].threads[place];
            self.threads[sibling.0].has_news = sibling != thread;
            if self.threads[sibling.0].state == State::Waiting(Wait::Sibling) {
                self.wake(sibling, None);
            }
        }
    }

    /// Carries out what follows the work on this core. Returns its thread if the script is over.
    pub(super) fn worked(&mut self, core: usize) -> Option<Thread> {
        self.account(core);
        self.cores[core].event = None;
        let thread = self.cores[core].queue.running().expect("an idle core has no event");
        let state = &mut self.threads[thread.0];
        let Some((_, action)) = state.script.pop_front_if(|(work_ns, _)| *work_ns == 0) else {
            self.tick(core);
            return None;
        };
        match action {
            Action::Send(flight) => self.depart(flight, thread),
            Action::Unpark(other) => self.unpark(other, Some(thread)),
            Action::Continue if self.processes[state.process].is_paused => {
                self.block(thread, Wait::Resumption, u64::MAX);
            }
            Action::Continue => return Some(thread),
            Action::Wait(wait, deadline_ns) => self.block(thread, wait, deadline_ns),
            Action::Disk(request, latency_ns) => {
                let done_ns = self.submit(self.threads[thread.0].seat, request, latency_ns);
                self.block(thread, Wait::Time, done_ns);
            }
            Action::End => self.end(thread),
        }
        self.plan(core);
        None
    }

    pub(super) fn unpark(&mut self, thread: Thread, by: Option<Thread>) {
        match self.threads[thread.0].state {
            State::Waiting(Wait::Unpark | Wait::Socket(_)) => self.wake(thread, by),
            _ => self.threads[thread.0].is_unparked = true,
        }
    }

    /// Ends the wait of a thread. `by` is the thread of the same machine that does it.
    pub(super) fn wake(&mut self, thread: Thread, by: Option<Thread>) {
        let alarm = self.threads[thread.0].alarm.take();
        self.cancel(alarm);
        self.census.wake_ups += 1;
        self.threads[thread.0].state = State::Ready;
        self.threads[thread.0].script.push_back((0, Action::Continue));
        self.add_work(thread, self.hardware.costs.switch_ns);
        let core = self.core_for(thread);
        self.enter(core, thread, by);
    }

    /// Takes a thread off its core for ever.
    pub(super) fn end(&mut self, thread: Thread) {
        let core = self.threads[thread.0].core;
        self.account(core);
        let alarm = self.threads[thread.0].alarm.take();
        self.cancel(alarm);
        self.threads[thread.0].state = State::Ended;
        self.cores[core].queue.remove(thread);
        self.plan(core);
    }

    /// Brings the times of a core and of its threads up to date.
    pub(super) fn account(&mut self, core: usize) {
        let stretch = self.stretch(core);
        let Core { queue, since_ns, worked_ns, load, demand, busy_ns, .. } = &mut self.cores[core];
        let passed_ns = self.now_ns.saturating_sub(*since_ns);
        *since_ns += passed_ns;
        let busy = f64::from(queue.running().is_some());
        *load += (busy - *load) * (passed_ns as f64 / LOAD_MEMORY_NS).min(1.0);
        *demand += (busy * stretch - *demand) * (passed_ns as f64 / DEMAND_MEMORY_NS).min(1.0);
        let Some(running) = queue.running() else { return };
        (*worked_ns, *busy_ns) = (self.now_ns, *busy_ns + passed_ns);
        queue.charge(passed_ns);
        queue.waiting().for_each(|waiting| self.threads[waiting.0].waited_ns += passed_ns);
        let running = &mut self.threads[running.0];
        running.cpu_ns += passed_ns;
        if let Some((work_ns, _)) = running.script.front_mut() {
            *work_ns -= passed_ns;
        }
    }

    fn core_for(&mut self, thread: Thread) -> usize {
        let ThreadState { core: last, seat, .. } = self.threads[thread.0];
        if self.cores[last].queue.running().is_none() || self.cores[last].queue.contains(thread) {
            return last;
        }
        let mut cores = self.hardware.seats[seat].cores.clone();
        cores.clone().for_each(|core| self.account(core));
        let count = cores.len() as f64;
        let load = self.cores[cores.clone()].iter().map(|core| core.load).sum::<f64>() / count;
        let searches = count * (1.0 - (load / FULL_LOAD).powi(2)) >= 1.0;
        cores.find(|core| searches && self.cores[*core].queue.running().is_none()).unwrap_or(last)
    }

    fn enter(&mut self, core: usize, thread: Thread, by: Option<Thread>) {
        self.account(core);
        self.threads[thread.0].core = core;
        if self.cores[core].queue.running().is_none() {
            let waking = self.hardware.costs.waking(self.now_ns - self.cores[core].worked_ns, &mut self.rng);
            let awake_ns = self.now_ns + waking.delay.draw_ns(&mut self.rng);
            (self.cores[core].since_ns, self.cores[core].tick_ns) =
                (awake_ns, awake_ns.next_multiple_of(TICK_NS));
            self.threads[thread.0].chill(waking.refill_ns);
            if let Some(by) = by {
                self.add_work(by, waking.signal_ns);
            }
        }
        let before = self.cores[core].queue.running();
        self.cores[core].queue.enter(thread, self.threads[thread.0].lag_ns);
        if let Some(before) = before {
            let Costs { switch_ns, nap: Waking { signal_ns, refill_ns, .. }, .. } = self.hardware.costs;
            // Other work has used the caches of this core.
            self.threads[thread.0].chill(refill_ns);
            if self.cores[core].queue.running() != Some(before) {
                self.add_work(before, switch_ns + refill_ns);
                // The thread of another core is preempted by an interrupt, which costs both sides.
                by.filter(|by| *by != before)
                    .into_iter()
                    .flat_map(|by| [by, before])
                    .for_each(|it| self.add_work(it, signal_ns));
            }
        }
        self.plan(core);
    }

    /// Ends a slice that is over, and gives a thread that waits to a core with at least two fewer.
    fn tick(&mut self, core: usize) {
        self.cores[core].tick_ns = (self.now_ns + 1).next_multiple_of(TICK_NS);
        self.cores[core].queue.tick();
        self.plan(core);
        let ready = |core: &usize| {
            self.cores[*core].queue.running().map_or(0, |_| 1 + self.cores[*core].queue.waiting().count())
        };
        let Some(thread) = self.cores[core].queue.waiting().next() else { return };
        let emptiest = self.hardware.seats[self.threads[thread.0].seat].cores.clone().min_by_key(ready);
        if let Some(other) = emptiest.filter(|other| ready(other) + 2 <= ready(&core)) {
            self.threads[thread.0].lag_ns = self.cores[core].queue.remove(thread);
            self.enter(other, thread, None);
        }
    }

    fn add_work(&mut self, thread: Thread, work_ns: u64) {
        self.threads[thread.0].script[0].0 += (work_ns as f64 / self.speed(thread)) as u64;
    }

    /// Lets a thread wait, unless it has nothing to wait for.
    fn block(&mut self, thread: Thread, wait: Wait, deadline_ns: u64) {
        let state = &mut self.threads[thread.0];
        let is_over = match wait {
            Wait::Time | Wait::Resumption => false,
            Wait::Sibling => state.has_news,
            Wait::Unpark => std::mem::take(&mut state.is_unparked),
            Wait::Socket(port) => std::mem::take(&mut state.is_unparked) || self.network.is_readable(port),
        };
        if is_over || deadline_ns <= self.now_ns {
            state.script.push_back((0, Action::Continue));
            return self.add_work(thread, self.hardware.costs.look_ns);
        }
        (state.state, state.lag_ns) = (State::Waiting(wait), self.cores[state.core].queue.block(thread));
        self.threads[thread.0].alarm =
            (deadline_ns < u64::MAX).then(|| self.schedule(deadline_ns, Event::Alarm(thread)));
    }

    /// Sets the next event of a core.
    fn plan(&mut self, core: usize) {
        let Core { ref queue, since_ns, tick_ns, event, .. } = self.cores[core];
        let due_ns = queue.running().map(|thread| tick_ns.min(since_ns + self.threads[thread.0].script[0].0));
        if due_ns != event.map(|(at_ns, _)| at_ns) {
            self.cancel(event);
            self.cores[core].event = due_ns.map(|at_ns| self.schedule(at_ns, Event::Worked(core)));
        }
    }
}
