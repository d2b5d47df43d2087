//! A cluster in virtual time, in which real code runs: direct execution, as in SimGrid's SMPI.
//!
//! Each thread of the model is a coroutine on the one real thread that has called [`run`]. A thread runs for a *step*: until it waits, or
//! looks at something that other threads change. The step leaves a *script*: the processor time that it took, with what it sent in
//! between. The scheduler then plays that script on a virtual core, where it may be preempted, and runs the next step when it is over. So
//! nothing is seen before the work that has made it is paid for.
//!
//! A step is *timed* on this machine, which makes a prediction. Or its work is *counted*, and then a seed
//! replays exactly: see [`Steps`].
//!
//! The caller of [`run`] is no thread of the model. Its work takes no virtual time, and time passes only while it waits.
//!
//! | module | holds |
//! |---|---|
//! | `hardware` | the description of a cluster, and the costs of system calls |
//! | `meter`, `pace` | the processor time of a step; the same on a named processor |
//! | `work` | the cost of counted work |
//! | `steps` | threads as their code sees them |
//! | `scheduler`, `fair` | threads as cores see them; the choice among those of one core |
//! | `network`, `disk`, `queue` | sockets and links; disks; their common queue |
//! | `flight` | datagrams on their way |
//! | `process` | start, pause and kill; standard input and output |
//! | `task` | futures on a thread of the model |
//! | `usage` | for how long each resource was busy |
//! | `census`, `digest` | sums of what has happened; a hash of all events |

pub mod census;
mod digest;
pub mod disk;
mod fair;
mod flight;
mod hardware;
mod meter;
mod network;
mod pace;
pub(crate) mod process;
mod queue;
mod scheduler;
mod steps;
pub mod task;
#[cfg(test)]
mod tests;
mod usage;
mod work;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use rand::{Rng, SeedableRng};
use rand_pcg::{Pcg64, Pcg64Mcg};

pub use self::digest::Digest;
pub use self::flight::Datagrams;
pub use self::hardware::{Cost, Costs, Disk, Hardware, Link, Seat, Steps, Times, Waking};
pub use self::network::{Port, route_mtu};
pub use self::pace::Reference;
pub use self::process::{Launch, Process};
pub use self::steps::{catch_up, compute, uncharged, waited_ns};
pub(crate) use self::steps::{park, sleep_until, until};
pub use self::usage::{SeatUsage, Usage};
pub use self::work::{Work, count};
use crate::real_clock::Origin;

thread_local! {
    /// Apart from `MODEL`, so that a real process reads one byte.
    static IS_ACTIVE: Cell<bool> = const { Cell::new(false) };
    static MODEL: RefCell<Option<Model>> = const { RefCell::new(None) };
}

/// Whether the caller runs in a model.
#[inline]
pub fn is_active() -> bool {
    IS_ACTIVE.get()
}

/// Whether the caller runs in a model that counts work.
#[inline]
pub fn is_counted() -> bool {
    is_active() && with(|model| matches!(model.hardware.steps, Steps::Counted))
}

/// Bytes that follow from the seed of a counted model, in place of keys and other secret random values.
/// Everywhere else there are none: a real process must ask the system.
pub fn seeded_bytes<const N: usize>() -> Option<[u8; N]> {
    is_counted().then(|| {
        let mut bytes = [0; N];
        with(|model| model.secrets.fill_bytes(&mut bytes));
        bytes
    })
}

/// Runs `work` with a model as its operating system, and then kills what still runs. Threads that it starts itself have the last seat.
///
/// # Panics
/// Inside a model.
pub fn run<T>(hardware: Hardware, seed: u64, work: impl FnOnce() -> T) -> T {
    struct End;
    impl Drop for End {
        fn drop(&mut self) {
            process::kill_all();
            IS_ACTIVE.set(false);
            MODEL.take();
        }
    }
    assert!(!IS_ACTIVE.replace(true), "models do not nest");
    MODEL.set(Some(Model::new(hardware, seed)));
    let _end = End;
    work()
}

/// The seats of the model in which the caller runs; none outside a model.
pub fn seats() -> Vec<Seat> {
    if is_active() { with(|model| model.hardware.seats.clone()) } else { Vec::new() }
}

pub(crate) fn with<T>(change: impl FnOnce(&mut Model) -> T) -> T {
    MODEL.with_borrow_mut(|model| change(model.as_mut().expect("the caller runs in a model")))
}

/// A thread of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thread(usize);

pub(crate) struct Model {
    hardware: Hardware,
    pub(crate) origin: Origin,
    now_ns: u64,
    events: BTreeMap<EventId, Event>,
    /// Number of the events so far.
    scheduled: u64,
    /// The step that runs; `None` while the caller of [`run`] does.
    step: Option<steps::Step>,
    meter: meter::Meter,
    pace: pace::Pace,
    threads: Vec<scheduler::ThreadState>,
    cores: Vec<scheduler::Core>,
    processes: Vec<process::ProcessState>,
    network: network::Network,
    disks: Vec<disk::DiskState>,
    /// The waits of each seat for its disk.
    syncing: Vec<disk::Syncing>,
    rng: Pcg64Mcg,
    secrets: Pcg64,
    census: census::Census,
    periods: Vec<census::Period>,
    digest: Digest,
}

/// The time of an event, and its number, which keeps those of one time in order.
type EventId = (u64, u64);

enum Event {
    /// The thread on this core has finished a piece of work, or a tick has come.
    Worked(usize),
    /// The time limit of a wait has come.
    Alarm(Thread),
    /// The limit of their flow lets datagrams pass to the link of their sender.
    Admitted(Box<flight::Flight>),
    /// The first bit has reached the link of the receiver.
    Reached(Box<flight::Flight>),
    /// The last bit has reached its socket.
    Arrived(Box<flight::Flight>),
}

impl Event {
    /// The number of its core, thread or port.
    fn place(&self) -> usize {
        match self {
            Self::Worked(core) => *core,
            Self::Alarm(thread) => thread.0,
            Self::Admitted(flight) | Self::Reached(flight) | Self::Arrived(flight) => flight.port.into(),
        }
    }
}

impl Model {
    fn new(hardware: Hardware, seed: u64) -> Self {
        let (origin, meter) = match hardware.steps {
            Steps::Timed(_) => (Origin::now(), meter::Meter::timed()),
            Steps::Counted => (Origin::fixed(), meter::Meter::Counted { work_ns: 0 }),
        };
        Self {
            origin,
            now_ns: origin.monotonic_ns,
            events: BTreeMap::new(),
            scheduled: 0,
            step: None,
            meter,
            pace: pace::Pace::default(),
            threads: Vec::new(),
            cores: hardware.core_speeds.iter().map(|_| Default::default()).collect(),
            processes: vec![process::ProcessState::at(hardware.seats.len() - 1)],
            network: network::Network::new(hardware.links.len()),
            disks: vec![Default::default(); hardware.disks.len()],
            syncing: vec![Default::default(); hardware.seats.len()],
            rng: Pcg64Mcg::new(seed.into()),
            secrets: Pcg64::seed_from_u64(seed),
            census: census::Census::default(),
            periods: Vec::new(),
            digest: Digest::default(),
            hardware,
        }
    }

    fn schedule(&mut self, at_ns: u64, event: Event) -> EventId {
        self.scheduled += 1;
        let id = (at_ns.max(self.now_ns), self.scheduled);
        self.events.insert(id, event);
        id
    }

    fn cancel(&mut self, event: Option<EventId>) {
        if let Some(id) = event {
            self.events.remove(&id);
        }
    }

    /// Lets time pass until a thread is due for its next step; `None` if the deadline comes first.
    fn advance(&mut self, deadline_ns: u64) -> Option<Thread> {
        while let Some(first) = self.events.first_entry().filter(|first| first.key().0 <= deadline_ns) {
            let ((at_ns, _), event) = first.remove_entry();
            self.now_ns = at_ns;
            self.sample_if_due();
            self.census.events += 1;
            self.digest.add(at_ns);
            self.digest.add(event.place() as u64);
            match event {
                Event::Worked(core) => {
                    if let Some(thread) = self.worked(core) {
                        return Some(thread);
                    }
                }
                Event::Alarm(thread) => self.wake(thread, None),
                Event::Admitted(flight) => self.admitted(flight),
                Event::Reached(flight) => self.reached(flight),
                Event::Arrived(flight) => self.arrived(*flight, None),
            }
        }
        assert!(deadline_ns < u64::MAX, "every thread of the model waits for ever");
        self.now_ns = deadline_ns;
        None
    }
}
