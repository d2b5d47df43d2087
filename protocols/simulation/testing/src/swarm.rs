//! Short campaigns: no law is broken, and every fault takes effect.

use std::ops::Range;

use qlab_engine::campaign::schedule_of_any_size;
use qlab_engine::faults::FaultSet;
use qlab_engine::{Choice, Fault, Schedule, Setup, Subject, Summary, attempt, campaign};
use qlab_machines::MachineKind;
use strum::IntoEnumIterator;

/// Events in the worlds of all systems whose replicas keep their state in a journal.
const JOURNAL_EVENTS: &[&str] = &[
    "bursts that knew a peer to be unreachable",
    "compacted its log",
    "ended by its disk",
    "ended within a commit",
    "knew their paths",
    "refused a damaged journal",
    "requests asked again",
    "requests refused",
    "started from a journal",
];

/// Further events in the worlds of systems with a leader.
const LEADER_EVENTS: &[&str] =
    &["campaigned", "deposed", "elected", "installed a snapshot", "queries answered", "restored a snapshot"];

/// Further events in the worlds of systems that promise progress while faults last.
pub const LASTING_EVENTS: &[&str] =
    &["made progress while faults lasted", "lasting cuts", "replicas kept down"];

/// Further events in the worlds of Raft and Multi-Paxos.
pub const CALM_EVENTS: &[&str] = &[
    "handed over in a calm world",
    "kept its leader on a timely network",
    "caught up with a slow disk",
    "appends answered",
];

/// Further events in the worlds of systems that tolerate Byzantine replicas.
pub const BYZANTINE_EVENTS: &[&str] =
    &["saw misbehaviour", "view entered", "kept its leader beside Byzantine replicas"];

/// The schedule that `qlab sim` gives this seed.
pub fn schedule<S: Subject>(seed: u64, choice: Choice) -> Schedule {
    schedule_of_any_size::<S>(seed, choice, None)
}

/// A campaign in which each world has a random subset of the faults.
pub fn swarm<S: Subject>(seeds: Range<u64>) -> Summary {
    swarm_of::<S>(seeds, Setup::default)
}

/// A [`swarm`] with another setup than the usual one.
pub fn swarm_of<S: Subject>(seeds: Range<u64>, setup: impl Fn() -> Setup<S> + Sync) -> Summary {
    let world = |seed| attempt(&schedule::<S>(seed, Choice::Swarm), &setup());
    let summary = campaign(seeds, &world, &|_| ());
    assert!(summary.failures.is_empty(), "{}: {:#?}", S::NAME, summary.failures);
    summary
}

/// A swarm of a system with a leader, in which every fault and event occurs.
pub fn swarm_with_leaders<S: Subject>(seeds: Range<u64>, operations: u64, events: &[&str]) {
    let summary = swarm::<S>(seeds);
    expect_faults_except::<S>(&[], &summary);
    expect_events::<S>(&summary, &[JOURNAL_EVENTS, LEADER_EVENTS, events].concat());
    expect_operations::<S>(&summary, operations);
}

/// A swarm in a variant of the system, as `qlab sim --variant` names it.
pub fn swarm_in_variant<S: Subject>(variant: &'static str, seeds: Range<u64>) -> Summary {
    let world = |seed| {
        attempt(&schedule_of_any_size::<S>(seed, Choice::Swarm, Some(variant)), &Setup::<S>::default())
    };
    let summary = campaign(seeds, &world, &|_| ());
    assert!(summary.failures.is_empty(), "{} {variant}: {:#?}", S::NAME, summary.failures);
    summary
}

/// The same for Raft or Multi-Paxos, where every fault and event must occur.
pub fn thorough_swarm_in_variant<S: Subject>(variant: &'static str, seeds: Range<u64>) -> Summary {
    let summary = swarm_in_variant::<S>(variant, seeds);
    expect_faults_except::<S>(&[], &summary);
    expect_events::<S>(&summary, &[JOURNAL_EVENTS, LEADER_EVENTS, LASTING_EVENTS, CALM_EVENTS].concat());
    summary
}

/// A swarm in which the system replicates the lock service.
pub fn swarm_with_locks<S: Subject>(seeds: Range<u64>) {
    let summary = swarm_of::<S>(seeds, || Setup { machine: MachineKind::Locks, ..Setup::default() });
    let events = [
        "locks granted",
        "registers written",
        "stale holders fenced off",
        "victims of deadlocks",
        "owners outlived their lease",
        "restored a snapshot",
    ];
    expect_events::<S>(&summary, &events);
    expect_operations::<S>(&summary, 10_000);
}

/// Without faults, no law is broken and no leader steps down.
pub fn check_without_faults<S: Subject>() {
    let no_faults = Choice::Only(FaultSet::default());
    let world = |seed| attempt::<S>(&schedule::<S>(seed, no_faults), &Setup::default());
    let summary = campaign(0..20, &world, &|_| ());
    assert!(summary.failures.is_empty(), "{:#?}", summary.failures);
    assert!(Fault::iter().zip(summary.tally.iter()).all(|(_, (_, times))| times == 0));
    assert_eq!(summary.marks.count("deposed"), 0, "a leader stepped down without a fault");
}

/// Every fault and event of a store without a leader has occurred.
pub fn expect_without_leader<S: Subject>(summary: &Summary) {
    expect_faults_except::<S>(&[], summary);
    expect_events::<S>(
        summary,
        &[
            JOURNAL_EVENTS,
            LASTING_EVENTS,
            &["writes that a full store refused", "caught up with a slow disk"],
        ]
        .concat(),
    );
    let [some, none] =
        ["refused writes and executed others", "executed no write"].map(|it| summary.marks.count(it));
    assert!(some > 2 * none, "{}: small stores execute writes in {some} worlds, and none in {none}", S::NAME);
    if S::LOCAL_SESSIONS {
        expect_events::<S>(summary, &["sessions expired"]);
    }
    expect_operations::<S>(summary, 20_000);
}

/// Checks that none of these worlds breaks a law.
pub fn expect_no_violation<S: Subject>(worlds: &[Schedule]) {
    for world in worlds {
        assert_eq!(attempt::<S>(world, &Setup::default()).violation, None, "seed {}", world.seed);
    }
}

/// Checks that each of these notable events has happened.
pub fn expect_events<S: Subject>(summary: &Summary, events: &[&str]) {
    for event in events {
        assert!(summary.marks.count(event) > 0, "{}: event {event:?} never happened", S::NAME);
    }
}

/// Checks that each fault has taken effect, apart from the named ones and changes of the voters.
pub fn expect_faults_except<S: Subject>(without_effect: &[&str], summary: &Summary) {
    for (fault, times) in summary.tally.iter() {
        assert!(
            times > 0 || fault == Fault::Reconfigure || without_effect.contains(&fault.name()),
            "{}: {fault} never took effect",
            S::NAME
        );
    }
}

/// Checks that clients have ended more than so many operations.
pub fn expect_operations<S: Subject>(summary: &Summary, more_than: u64) {
    let operations = summary.operations;
    assert!(operations > more_than, "{}: only {operations} operations completed", S::NAME);
}
