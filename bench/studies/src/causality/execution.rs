//! Processes with skewed physical clocks that send each other messages, which are lost, repeated and overtaken.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use qlab_causality::{HybridClock, HybridTime, LamportClock, VectorClock};
use qlab_kernel::NodeId;
use rand::RngExt;
use rand_pcg::Pcg32;

/// The events of an execution that are compared with each other.
pub(super) const SAMPLE: usize = 1_024;
pub(super) const LOSS_PERCENT: u32 = 5;
pub(super) const DUPLICATE_PERCENT: u32 = 5;
/// How long a message takes.
pub(super) const FLIGHT_NS: Range<u64> = 100_000..5_000_000;
/// The largest difference between two physical clocks.
pub(super) const SKEW_NS_MAX: u64 = 2_000_000;
/// Longest time between two events that a process causes itself. Busier processes halve it up to four times.
const REST_NS_MAX: u64 = 8_000_000;

/// An event, with its time by each clock.
#[derive(Clone, Debug, Default)]
pub(super) struct Event {
    /// A bit for each event of the sample that happened before this one, or is this one.
    seen: [u128; SAMPLE / 128],
    pub(super) physical_ns: u64,
    pub(super) lamport: u64,
    pub(super) hybrid: HybridTime,
    pub(super) vector: VectorClock,
}

impl Event {
    /// Whether the event at this place of the sample happened before this one, or is this one.
    pub(super) const fn has_seen(&self, place: usize) -> bool {
        self.seen[place / 128] >> (place % 128) & 1 == 1
    }
}

struct Process {
    skew_ns: u64,
    rest_ns_max: u64,
    lamport: LamportClock,
    hybrid: HybridClock,
    last: Event,
}

impl Process {
    fn new(chance: &mut Pcg32) -> Self {
        Self {
            skew_ns: chance.random_range(0..SKEW_NS_MAX),
            rest_ns_max: REST_NS_MAX >> chance.random_range(0..=4),
            lamport: LamportClock::default(),
            // It refuses no time, so that how far it runs ahead can be seen.
            hybrid: HybridClock::new(Duration::MAX),
            last: Event::default(),
        }
    }

    /// Its next event: the receipt of a message, or else one of its own.
    fn advance(&mut self, id: NodeId, now_ns: u64, message: Option<&Event>) {
        let event = &mut self.last;
        event.physical_ns = now_ns + self.skew_ns;
        if let Some(sent) = message {
            event.seen.iter_mut().zip(sent.seen).for_each(|(own, theirs)| *own |= theirs);
            event.vector.merge(&sent.vector);
            event.lamport = self.lamport.receive(sent.lamport);
            event.hybrid =
                self.hybrid.receive(event.physical_ns, sent.hybrid).expect("no time is too far ahead");
        } else {
            (event.lamport, event.hybrid) = (self.lamport.tick(), self.hybrid.tick(event.physical_ns));
        }
        event.vector.tick(id);
    }
}

/// Runs at least two processes for at least [`SAMPLE`] events, and returns a sample of these. `watch` sees every event.
pub(super) fn execute(
    processes: u16,
    events: usize,
    chance: &mut Pcg32,
    mut watch: impl FnMut(&Event),
) -> Vec<Event> {
    let mut all: Vec<Process> = (0..processes).map(|_| Process::new(chance)).collect();
    // By time, and by a random number that keeps equal times apart: the process, and the message that it receives then.
    let mut due: BTreeMap<(u64, u64), (u16, Option<Event>)> = (0..processes)
        .map(|id| ((chance.random_range(0..REST_NS_MAX), chance.random()), (id, None)))
        .collect();
    let mut sample = Vec::with_capacity(SAMPLE);
    for left in (1..=events).rev() {
        let ((now_ns, _), (id, message)) = due.pop_first().expect("every process acts again");
        let process = &mut all[usize::from(id)];
        process.advance(NodeId(id), now_ns, message.as_ref());
        watch(&process.last);
        if chance.random_range(0..left) < SAMPLE - sample.len() {
            process.last.seen[sample.len() / 128] |= 1 << (sample.len() % 128);
            sample.push(process.last.clone());
        }
        if message.is_some() {
            continue;
        }
        due.insert((now_ns + chance.random_range(1..process.rest_ns_max), chance.random()), (id, None));
        // Half of a process's own events send a message.
        let copies =
            if chance.random() { 1 + u32::from(chance.random_ratio(DUPLICATE_PERCENT, 100)) } else { 0 };
        let to = (id + chance.random_range(1..processes)) % processes;
        for _ in 0..copies {
            if !chance.random_ratio(LOSS_PERCENT, 100) {
                due.insert(
                    (now_ns + chance.random_range(FLIGHT_NS), chance.random()),
                    (to, Some(process.last.clone())),
                );
            }
        }
    }
    sample
}
