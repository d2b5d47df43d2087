//! What one seed decides before its world begins: the size of the world, the properties of its network and disks, and its faults.
//!
//! A schedule is data, so that a failing world can be reduced: does it still fail without this fault?

use std::time::Duration;

use qlab_kernel::Time;
use qlab_kernel::limits::SESSIONS_MAX;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;
use strum::IntoEnumIterator;

use crate::connection::KnownPaths;
use crate::draw::{below, pick};
use crate::faults::{Choice, Fault, FaultSet};

/// Time before the first scheduled fault, in which the cluster can start.
const START_TIME: Duration = Duration::from_millis(200);
/// Numbers of replicas, each as often as it is drawn. An even number allows ties, and seven allow three faults.
const NODES: [usize; 16] = [1, 1, 2, 2, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 5, 7];

/// Everything that is decided before a world begins.
#[derive(Clone, Debug)]
pub struct Schedule {
    /// Seed of the world's own random source.
    pub seed: u64,
    /// Number of replicas.
    pub nodes: usize,
    /// Number of clients.
    pub clients: usize,
    /// Number of keys that clients use.
    pub keys: u64,
    /// How much each client requests at once.
    pub traffic: Traffic,
    /// Sessions that each replica remembers.
    pub sessions_max: usize,
    /// Length of the fault phase. Then some faults may last; at the end everything is healed, and the world must converge.
    pub fault_phase: Duration,
    /// Kinds of faults that can happen.
    pub faults: FaultSet,
    /// Latencies and fault rates of the network, the disks and the processes.
    pub conditions: Conditions,
    /// What hosts know about their connections; `None` if they tell their cores nothing.
    pub paths: Option<KnownPaths>,
    /// The scheduled faults, in order of time.
    pub injections: Vec<Injection>,
    /// The name of the system's [`Variant`](crate::Variant) that this world has, if any.
    pub variant: Option<&'static str>,
}

/// How much a client requests at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Traffic {
    /// Requests in flight, at most.
    pub in_flight: usize,
    /// Commands in a request, at most.
    pub commands_max: usize,
    /// Bytes of each value, at least 8.
    pub value_bytes: usize,
}

/// Latencies and fault rates in the fault phase.
#[derive(Clone, Debug)]
pub struct Conditions {
    /// Messages lost, in percent.
    pub loss_percent: u32,
    /// Messages that arrive twice, in percent.
    pub duplicate_percent: u32,
    /// Old messages sent again, in percent of the new ones.
    pub replay_percent: u32,
    /// Whether messages overtake each other.
    pub reorder: bool,
    /// Whether each view has its own partition. Only systems with views have such worlds.
    pub partitions_by_view: bool,
    /// Messages with an additional delay, in percent.
    pub late_percent: u32,
    /// Longest additional delay.
    pub late_max: Duration,
    /// Longest latency of the other messages.
    pub latency_max: Duration,
    /// Longest time for which a process collects inputs before a burst.
    pub burst_wait_max: Duration,
    /// Largest number of inputs in a burst.
    pub burst_inputs_max: usize,
    /// Longest duration of a sync.
    pub sync_max: Duration,
    /// Longest pause of a client before its next request.
    pub think_max: Duration,
}

/// A scheduled fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Injection {
    /// When it begins.
    pub at: Time,
    /// Its kind.
    pub fault: Fault,
    /// Its target.
    pub target: Target,
    /// Its duration.
    pub duration: Duration,
    /// Seed of its other random properties, so that these stay the same when other faults are removed.
    pub salt: u64,
}

/// The target of a scheduled fault, resolved when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The process that leads; the first one if none does.
    Leader,
    /// The process with this number.
    Process(usize),
}

impl Schedule {
    /// The schedule of a seed. `nodes` turns the drawn number of replicas into one that the system supports.
    #[must_use]
    pub fn of(seed: u64, choice: Choice, nodes: fn(usize) -> usize) -> Self {
        Self::drawn(seed, choice, nodes)
    }

    pub(crate) fn drawn(seed: u64, choice: Choice, nodes: impl FnOnce(usize) -> usize) -> Self {
        // A random stream that differs from the world's own.
        let mut chance = Pcg32::seed_from_u64(seed ^ 0x5CED_u64 << 40);
        let faults = choice.draw(&mut chance);
        let nodes = nodes(pick(&mut chance, &NODES));
        let fault_phase = Duration::from_millis(chance.random_range(1_000..6_000));
        let traffic = Traffic::drawn(&mut chance);
        let mut schedule = Self {
            seed,
            nodes,
            clients: chance.random_range(2..=8),
            keys: chance.random_range(1..=5) * traffic.commands_in_flight() as u64,
            traffic,
            sessions_max: [SESSIONS_MAX, SESSIONS_MAX, 16, 3][chance.random_range(0..4)],
            fault_phase,
            faults,
            conditions: Conditions::of(faults, &mut chance),
            paths: KnownPaths::of(seed),
            injections: Vec::new(),
            variant: None,
        };
        schedule.injections = draw_injections(&schedule, &mut chance);
        schedule
    }

    /// A short description of the world.
    #[must_use]
    pub fn in_words(&self) -> String {
        let Self { nodes, clients, keys, fault_phase, sessions_max, .. } = self;
        let Traffic { in_flight, commands_max, value_bytes } = self.traffic;
        let faults: Vec<&str> = self.faults.iter().map(Fault::name).collect();
        let faults = if faults.is_empty() { "none".to_owned() } else { faults.join(" ") };
        let by_view = if self.conditions.partitions_by_view { "; partitions are by view" } else { "" };
        let paths = self.paths.map_or_else(String::new, |KnownPaths { bulk_bytes, idle_timeout }| {
            format!("; cores know their paths, with bulk messages of {bulk_bytes} bytes and an idle timeout of {idle_timeout:?}")
        });
        format!(
            "{nodes} replicas that remember {sessions_max} sessions, {clients} clients with {in_flight} requests of up to \
             {commands_max} commands in flight, {keys} keys of {value_bytes} bytes, {fault_phase:?} with these faults: {faults}{by_view}{paths}"
        )
    }

    /// Halves the length of the fault phase and of every fault.
    pub(crate) fn halve_durations(&mut self) {
        self.fault_phase /= 2;
        for injection in &mut self.injections {
            (injection.at.0, injection.duration) = (injection.at.0 / 2, injection.duration / 2);
        }
    }

    /// Replaces the scheduled partitions by partitions by view, in two of three worlds that have partitions.
    pub(crate) fn partition_by_view(&mut self) {
        if self.faults.contains(Fault::Partition) && !self.seed.is_multiple_of(3) {
            self.conditions.partitions_by_view = true;
            self.injections.retain(|injection| injection.fault != Fault::Partition);
        }
    }

    /// Adds partitions by view. An operation costs up to a hundred messages, so worlds are shorter and have fewer operations.
    pub fn adapt_to_byzantine_agreement(&mut self) {
        self.halve_durations();
        self.partition_by_view();
        self.clients = self.clients.div_ceil(2);
        self.traffic.in_flight = self.traffic.in_flight.min(4);
        // A replica that takes one message per burst is too slow for the messages of seven replicas.
        self.conditions.burst_inputs_max = self.conditions.burst_inputs_max.max(64);
        self.conditions.think_max = self.conditions.think_max.max(Duration::from_millis(10)) * 2;
    }

    /// Adds changes of the voters. Half of them begin just before another fault, which then meets a change that is under way.
    pub fn add_changes_of_members(&mut self) {
        let mut chance = Pcg32::seed_from_u64(self.seed ^ 0xC0F1_u64 << 40);
        self.faults = self.faults.with(Fault::Reconfigure);
        let others = self.injections.len();
        for _ in 0..chance.random_range(1..=16) {
            let mut change = draw_injection(Fault::Reconfigure, self, &mut chance);
            if others > 0 && chance.random() {
                // About as long as the three entries of a change take.
                let Conditions { latency_max, burst_wait_max, sync_max, .. } = self.conditions;
                let lead = below(&mut chance, (latency_max + burst_wait_max + sync_max) * 4);
                let other = self.injections[chance.random_range(0..others)];
                change.at = Time(other.at.0 - lead.as_nanos() as u64);
            }
            self.injections.push(change);
        }
        self.injections.sort_by_key(|injection| injection.at);
    }

    /// The same world without a kind of fault.
    #[must_use]
    pub fn without(&self, fault: Fault) -> Self {
        let mut reduced = self.clone();
        reduced.faults = self.faults.without(fault);
        reduced.injections.retain(|injection| injection.fault != fault);
        reduced.conditions.remove(fault);
        reduced
    }
}

impl Traffic {
    /// One small command at a time.
    pub const LEAST: Self = Self { in_flight: 1, commands_max: 1, value_bytes: 8 };

    fn drawn(chance: &mut Pcg32) -> Self {
        Self {
            in_flight: pick(chance, &[1, 1, 4, 8]),
            commands_max: pick(chance, &[1, 1, 1, 3]),
            value_bytes: pick(chance, &[8, 8, 30, 100]),
        }
    }

    /// Largest number of commands that one client has in flight. The number of keys grows with it, so that no more commands
    /// contend for each key. Otherwise the history could not be checked in reasonable time.
    #[must_use]
    pub(crate) const fn commands_in_flight(&self) -> usize {
        self.in_flight * self.commands_max
    }
}

impl Conditions {
    fn of(faults: FaultSet, chance: &mut Pcg32) -> Self {
        let mut conditions = Self {
            loss_percent: chance.random_range(1..=30),
            duplicate_percent: chance.random_range(1..=50),
            replay_percent: chance.random_range(1..=20),
            reorder: true,
            partitions_by_view: false,
            late_percent: chance.random_range(1..=10),
            late_max: Duration::from_millis([100, 1_000, 10_000][chance.random_range(0..3)]),
            latency_max: Duration::from_micros([100, 500, 5_000][chance.random_range(0..3)]),
            burst_wait_max: Duration::from_micros([1, 50, 2_000][chance.random_range(0..3)]),
            burst_inputs_max: [1, 4, 64, 1024][chance.random_range(0..4)],
            sync_max: Duration::from_micros([1, 200, 5_000][chance.random_range(0..3)]),
            think_max: Duration::from_millis([1, 10, 100][chance.random_range(0..3)]),
        };
        Fault::iter().filter(|fault| !faults.contains(*fault)).for_each(|fault| conditions.remove(fault));
        conditions
    }

    fn remove(&mut self, fault: Fault) {
        match fault {
            Fault::Loss => self.loss_percent = 0,
            Fault::Duplicate => self.duplicate_percent = 0,
            Fault::Replay => self.replay_percent = 0,
            Fault::Reorder => self.reorder = false,
            Fault::Delay => self.late_percent = 0,
            Fault::Partition => self.partitions_by_view = false,
            _ => {}
        }
    }

    /// The same latencies without any faults.
    pub(crate) fn without_faults(&self) -> Self {
        let mut calm = self.clone();
        Fault::iter().for_each(|fault| calm.remove(fault));
        calm
    }
}

fn draw_injections(schedule: &Schedule, chance: &mut Pcg32) -> Vec<Injection> {
    let kinds: Vec<Fault> = schedule.faults.iter().filter(|fault| fault.is_injected()).collect();
    if kinds.is_empty() {
        return Vec::new();
    }
    // Some worlds have hardly any rest between two faults.
    let count_max = (4 + 2 * kinds.len()) * [1, 1, 4][chance.random_range(0..3)];
    let count = chance.random_range(1..=count_max);
    let mut injections: Vec<Injection> =
        (0..count).map(|_| draw_injection(pick(chance, &kinds), schedule, chance)).collect();
    injections.sort_by_key(|injection| injection.at);
    injections
}

fn draw_injection(fault: Fault, schedule: &Schedule, chance: &mut Pcg32) -> Injection {
    let (from, to) = (START_TIME.as_nanos() as u64, schedule.fault_phase.as_nanos() as u64);
    // Half of the faults hit the leader, where they do most harm.
    let target = if chance.random_bool(0.5) {
        Target::Leader
    } else {
        Target::Process(chance.random_range(0..schedule.nodes))
    };
    let duration_ms_max = match fault {
        Fault::DiskStall => [100, 1_000, 30_000][chance.random_range(0..3)],
        Fault::Kill | Fault::PowerLoss | Fault::Blackout => [10, 1_000][chance.random_range(0..2)],
        _ => [50, 300, 1_500][chance.random_range(0..3)],
    };
    Injection {
        at: Time(chance.random_range(from..to)),
        fault,
        target,
        duration: Duration::from_millis(chance.random_range(1..=duration_ms_max)),
        salt: chance.random(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(seed: u64, choice: Choice) -> Schedule {
        Schedule::of(seed, choice, |nodes| nodes)
    }

    #[test]
    fn a_seed_always_gives_the_same_schedule_and_a_swarm_contains_every_kind_of_fault() {
        let mut seen = FaultSet::default().with(Fault::Reconfigure);
        for seed in 0..200 {
            let schedule = of(seed, Choice::Swarm);
            assert_eq!(format!("{schedule:?}"), format!("{:?}", of(seed, Choice::Swarm)));
            seen = seen.with(Fault::Loss);
            schedule.injections.iter().for_each(|injection| seen = seen.with(injection.fault));
            assert!(schedule.injections.is_sorted_by_key(|injection| injection.at));
        }
        assert!(Fault::iter().filter(|fault| fault.is_injected()).all(|fault| seen.contains(fault)));
    }

    #[test]
    fn schedules_contain_only_the_chosen_faults_and_none_that_was_removed() {
        let calm = of(3, Choice::Only(FaultSet::default()));
        assert!(calm.injections.is_empty() && calm.conditions.loss_percent == 0 && !calm.conditions.reorder);
        let all_faults = of(3, Choice::Only(Fault::iter().collect()));
        let reduced = all_faults.without(Fault::Kill).without(Fault::Loss);
        assert!(all_faults.conditions.loss_percent > 0 && reduced.conditions.loss_percent == 0);
        assert!(reduced.injections.iter().all(|injection| injection.fault != Fault::Kill));
    }
}
