//! Small campaigns: no law is broken, every fault takes effect, and equal seeds give equal worlds.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use qlab_clocks::sync::Clock;
use qlab_engine::campaign::schedule_of_any_size;
use qlab_engine::{Choice, Fault, Schedule, Setup, Subject, Summary, attempt, campaign};
use qlab_gossip::GossipStore;
use qlab_jolteon::Jolteon;
use qlab_kernel::Protocol;
use qlab_machines::MachineKind;
use qlab_node::systems::{self, Keys, Leader, System};
use qlab_node::with_system;
use qlab_paxos::MultiPaxos;
use qlab_pbft::Pbft;
use qlab_raft::Raft;
use qlab_unreplicated::Unreplicated;
use rand_pcg::Pcg32;

fn schedule<S: Subject>(seed: u64, choice: Choice) -> Schedule {
    schedule_of_any_size::<S>(seed, choice, None)
}

fn swarm<S: Subject>(seeds: Range<u64>) -> Summary {
    swarm_of::<S>(seeds, Setup::default)
}

fn swarm_of<S: Subject>(seeds: Range<u64>, setup: impl Fn() -> Setup<S> + Sync) -> Summary {
    let world = |seed| attempt(&schedule::<S>(seed, Choice::Swarm), &setup());
    let summary = campaign(seeds, &world, &|_| ());
    assert!(summary.failures.is_empty(), "{}: {:#?}", S::NAME, summary.failures);
    summary
}

fn expect_no_violation<S: Subject>(worlds: &[Schedule]) {
    for world in worlds {
        assert_eq!(attempt::<S>(world, &Setup::default()).violation, None, "seed {}", world.seed);
    }
}

#[test]
fn pbft_breaks_no_law_in_the_worlds_that_have_shown_its_bugs() {
    let world = |seed| schedule::<Pbft>(seed, Choice::Swarm);
    expect_no_violation::<Pbft>(&[
        // A client's retries add as many entries in each status interval as one report lets a lagging replica take.
        campaign::schedule::<Pbft>(7_101_890, Choice::Swarm),
        // A crash undoes a replica's entry into a view. It then enters the view with another plan of a Byzantine primary.
        campaign::schedule::<Pbft>(7_125_979, Choice::Swarm),
        // In these three, a Byzantine client floods while a replica is faulty. Relays must end, and the view timeouts of the correct
        // replicas must stay close to each other.
        world(8_406_365),
        world(8_432_151),
        world(8_724_315),
        // Two of seven replicas take no part, and a faulty client makes two others leave every view after their timeouts.
        world(31_006_409),
        // The primary is cut off from a backup and answers no client. Snapshots are smaller than a few entries.
        world(32_005_145),
        // Two faulty clients send MACs that are valid at only some replicas, and could each end a view of every primary.
        world(33_013_770),
        // The adversary gets a vote with a certificate for a sequence number near 2⁴⁷, and must build no view from it.
        world(50_002_071),
        // A Byzantine client fills an entry with 160 kB, which a small simulated journal would not take.
        world(50_039_630),
    ]);
}

#[test]
fn multi_paxos_breaks_no_law_in_the_worlds_that_have_shown_its_bugs() {
    expect_no_violation::<MultiPaxos>(&[
        // The successor lacks 200 chosen slots when it is asked to take over.
        Schedule::of(1_798_291_035_713, Choice::Swarm, |_| 3),
        // A reply of a dead acceptor arrives a second late, just before the leader chooses its successor.
        schedule::<MultiPaxos>(50_005_013, Choice::Swarm),
        // Both possible successors have a gap, and have ignored a value for lack of room.
        schedule::<MultiPaxos>(203, "partition,one-way,partial,transfer".parse().unwrap()),
        // One promise elects a leader, and the messages of two elections take a whole timeout to read.
        schedule::<MultiPaxos>(77_002_869, Choice::Swarm),
        // A slow replica has 17,000 unread messages when the others have converged. The leader is watched only after it has read them.
        schedule_of_any_size::<MultiPaxos>(1_798_380_777_055, Choice::Swarm, Some("omni")),
        // The reports of phase 1 have so many parts that their round trips outlast the election timeout.
        schedule_of_any_size::<MultiPaxos>(50_038_883, Choice::Swarm, Some("omni")),
    ]);
}

/// Events in the worlds of all systems whose replicas keep their state in a journal.
const JOURNAL_EVENTS: &[&str] = &[
    "compacted its log",
    "ended by its disk",
    "ended within a commit",
    "refused a damaged journal",
    "requests asked again",
    "requests refused",
    "started from a journal",
];
/// Further events in the worlds of systems with a leader.
const LEADER_EVENTS: &[&str] =
    &["campaigned", "deposed", "elected", "installed a snapshot", "queries answered", "restored a snapshot"];

/// Further events in the worlds of systems that promise progress while faults last.
const LASTING_EVENTS: &[&str] = &["made progress while faults lasted", "lasting cuts", "replicas kept down"];
/// Further events in the worlds of Raft and Multi-Paxos.
const CALM_EVENTS: &[&str] = &[
    "handed over in a calm world",
    "kept its leader on a timely network",
    "caught up with a slow disk",
    "appends answered",
];

fn expect_events<S: Subject>(summary: &Summary, events: &[&str]) {
    for event in events {
        assert!(summary.marks.count(event) > 0, "{}: event {event:?} never happened", S::NAME);
    }
}

fn expect_faults_except<S: Subject>(without_effect: &[&str], summary: &Summary) {
    for (fault, times) in summary.tally.iter() {
        assert!(
            times > 0 || fault == Fault::Reconfigure || without_effect.contains(&fault.name()),
            "{}: {fault} never took effect",
            S::NAME
        );
    }
}

fn expect_operations<S: Subject>(summary: &Summary, more_than: u64) {
    let operations = summary.operations;
    assert!(operations > more_than, "{}: only {operations} operations completed", S::NAME);
}

/// A swarm of a system with a leader, in which every fault and event occurs.
fn swarm_with_leaders<S: Subject>(seeds: Range<u64>, operations: u64, events: &[&str]) {
    let summary = swarm::<S>(seeds);
    expect_faults_except::<S>(&[], &summary);
    expect_events::<S>(&summary, &[JOURNAL_EVENTS, LEADER_EVENTS, events].concat());
    expect_operations::<S>(&summary, operations);
}

#[test]
fn raft_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    swarm_with_leaders::<Raft>(
        0..500,
        20_000,
        &[LASTING_EVENTS, CALM_EVENTS, &["truncated its log"]].concat(),
    );
}

#[test]
fn multi_paxos_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    swarm_with_leaders::<MultiPaxos>(0..500, 20_000, &[LASTING_EVENTS, CALM_EVENTS].concat());
}

fn swarm_of_variant<S: Subject>(variant: &'static str, seeds: Range<u64>) -> Summary {
    let world = |seed| {
        attempt(&schedule_of_any_size::<S>(seed, Choice::Swarm, Some(variant)), &Setup::<S>::default())
    };
    let summary = campaign(seeds, &world, &|_| ());
    assert!(summary.failures.is_empty(), "{} {variant}: {:#?}", S::NAME, summary.failures);
    expect_faults_except::<S>(&[], &summary);
    expect_events::<S>(&summary, &[JOURNAL_EVENTS, LEADER_EVENTS, LASTING_EVENTS, CALM_EVENTS].concat());
    summary
}

#[test]
fn raft_breaks_no_law_while_its_voters_change_under_every_fault() {
    let summary = swarm_of_variant::<Raft>("membership", 0..250);
    assert!(summary.faults()["reconfigure"] > 1_000);
    expect_events::<Raft>(&summary, &["changed the voters in a calm world", "truncated its log"]);
}

#[test]
fn multi_paxos_breaks_no_law_with_the_election_of_omni_paxos() {
    expect_operations::<MultiPaxos>(&swarm_of_variant::<MultiPaxos>("omni", 0..200), 10_000);
}

#[test]
fn pbft_and_jolteon_break_no_law_in_a_swarm_with_byzantine_replicas_and_clients() {
    let events = ["saw misbehaviour", "view entered", "kept its leader beside Byzantine replicas"];
    swarm_with_leaders::<Pbft>(0..300, 5_000, &[LASTING_EVENTS, &events].concat());
    swarm_with_leaders::<Jolteon>(0..200, 5_000, &[LASTING_EVENTS, &events].concat());
}

#[test]
fn the_lock_service_breaks_no_law_on_any_replicated_log() {
    swarm_with_locks::<Raft>(0..300);
    swarm_with_locks::<MultiPaxos>(0..200);
    swarm_with_locks::<Jolteon>(0..220);
    swarm_with_locks::<Unreplicated>(0..100);
}

/// In this world the replies of six peers to heartbeats are more than the leader reads before the faults end.
#[test]
fn the_slowest_leader_of_seven_replicas_ends_all_leases() {
    let seed = 1_798_354_279_474;
    swarm_of::<MultiPaxos>(seed..seed + 1, || Setup { machine: MachineKind::Locks, ..Setup::default() });
}

fn swarm_with_locks<S: Subject>(seeds: Range<u64>) {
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

#[test]
fn the_unreplicated_server_breaks_no_law_in_a_swarm() {
    expect_operations::<Unreplicated>(&swarm::<Unreplicated>(0..200), 5_000);
}

#[test]
fn systems_without_a_leader_break_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    for system in systems::NAMES {
        with_system!(*system, S => {
            // Gossip has a test of its own.
            let is_store = S::ABOUT.replicas > 1 && S::ABOUT.keys != Keys::Nothing;
            if S::ABOUT.leader == Leader::None && is_store && S::NAME != GossipStore::NAME {
                expect_without_leader::<S>(&swarm::<S>(0..500));
            }
        });
    }
}

fn expect_without_leader<S: Subject>(summary: &Summary) {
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

#[test]
fn gossip_breaks_no_law_in_a_swarm_and_every_fault_and_event_occurs() {
    let summary = swarm::<GossipStore>(0..500);
    expect_events::<GossipStore>(&summary, &["acted by itself", "sessions expired"]);
    expect_without_leader::<GossipStore>(&summary);
}

#[test]
fn clocks_break_no_law_in_a_swarm_with_false_references() {
    // Clocks that jump or change their rates void every bound; clocks write no records, so that no journal can be damaged; and
    // datagrams overtake each other in any weather.
    let without_effect =
        ["bit-flip", "clock-jump", "clock-strobe", "disk-full", "read-error", "reorder", "sync-error"];
    expect_faults_except::<Clock>(&without_effect, &swarm::<Clock>(0..300));
}

/// Every field except those in `constant` must have a second value in some seed.
fn check_drawn_fields<S: Subject>(constant: &[&str])
where
    S::Config: std::fmt::Debug,
{
    let fields = |seed| {
        let chance = &mut Pcg32::new(seed, 0);
        let mut config = S::config(chance, 5);
        S::make_extreme(&mut config, 8, chance);
        fields(&format!("{config:#?}"))
    };
    let first = fields(0);
    let mut same: Vec<&String> = first.keys().collect();
    for seed in 1..200 {
        let other = fields(seed);
        same.retain(|name| other[*name] == first[*name]);
    }
    assert_eq!(same, constant, "{}: these fields have the same value in all worlds", S::NAME);
}

/// The fields of a structure, from its pretty debug output.
fn fields(debug: &str) -> BTreeMap<String, String> {
    let mut fields = BTreeMap::new();
    let mut last = String::new();
    for line in debug.lines() {
        let is_field =
            line.starts_with("    ") && line.as_bytes().get(4).is_some_and(u8::is_ascii_alphabetic);
        if let Some((name, _)) = line.split_once(": ").filter(|_| is_field) {
            last = name.trim().to_owned();
        }
        fields.entry(last.clone()).or_insert_with(String::new).push_str(line);
    }
    fields.retain(|name, _| !name.is_empty());
    fields
}

#[test]
fn seeds_vary_every_field_of_the_configurations() {
    for system in systems::NAMES {
        let constant: &[&str] = match *system {
            // Variants change these.
            Raft::NAME => &["learner_bytes_per_second", "pre_vote", "spares"],
            MultiPaxos::NAME => &["election"],
            Pbft::NAME | Jolteon::NAME => &["keys"],
            Clock::NAME => &["references"],
            _ => &[],
        };
        with_system!(*system, S => check_drawn_fields::<S>(constant));
    }
}

#[test]
fn no_fault_occurs_and_no_leader_steps_down_in_worlds_without_faults() {
    for system in systems::NAMES {
        // In half of the worlds of PBFT, clients or replicas are Byzantine.
        with_system!(*system, S => if !S::ABOUT.tolerates_byzantine { check_without_faults::<S>() });
    }
}

fn check_without_faults<S: Subject>() {
    let no_faults = Choice::Only(qlab_engine::faults::FaultSet::default());
    let world = |seed| attempt::<S>(&schedule::<S>(seed, no_faults), &Setup::default());
    let summary = campaign(0..20, &world, &|_| ());
    assert!(summary.failures.is_empty(), "{:#?}", summary.failures);
    assert!(Fault::ALL.into_iter().zip(summary.tally.iter()).all(|(_, (_, times))| times == 0));
    assert_eq!(summary.marks.count("deposed"), 0, "a leader stepped down without a fault");
}

#[test]
fn worlds_have_even_and_large_numbers_of_replicas() {
    let sizes: BTreeSet<usize> = (0..1000).map(|seed| schedule::<Raft>(seed, Choice::Swarm).nodes).collect();
    assert_eq!(Vec::from_iter(sizes), [1, 2, 3, 4, 5, 6, 7, 8, 9, 13]);
}

#[test]
fn few_worlds_have_large_values_and_some_have_the_largest() {
    let sizes = (0..1000).map(|seed| schedule::<Raft>(seed, Choice::Swarm).traffic.value_bytes);
    let large: Vec<usize> = sizes.filter(|bytes| *bytes > 100).collect();
    assert!(large.len() < 50 && large.contains(&qlab_kernel::command::VALUE_BYTES_MAX), "{large:?}");
}

#[test]
fn schedules_for_fixed_configurations_have_the_usual_sizes() {
    for seed in 0..1000 {
        let Schedule { nodes, traffic, .. } = campaign::schedule::<Raft>(seed, Choice::Swarm);
        assert!(nodes <= 7 && traffic.value_bytes <= 100, "seed {seed}");
    }
}

#[test]
fn every_built_in_system_gets_slow_disks_and_links() {
    for system in systems::NAMES {
        assert!(with_system!(*system, S => S::REACH.slowness).unwrap(), "{system}");
    }
}

#[test]
fn equal_seeds_give_equal_worlds() {
    for system in systems::NAMES {
        with_system!(*system, S => check_equal_seeds::<S>());
    }
}

fn check_equal_seeds<S: Subject>() {
    let setup = || Setup::<S> { records_trace: true, ..Setup::default() };
    for seed in 0..5 {
        let schedule = schedule::<S>(seed, Choice::Swarm);
        let (first, second) = (attempt(&schedule, &setup()), attempt(&schedule, &setup()));
        assert_eq!(first.digest, second.digest);
        assert_eq!(first.trace, second.trace);
        // The trace of a world with one replica is short.
        assert!(first.trace.len() > 100 || schedule.nodes == 1);
    }
}

#[test]
fn thirteen_homes_of_dynamo_compare_every_range_in_time() {
    use qlab_quorum::Dynamo;
    expect_no_violation::<Dynamo>(&[campaign::schedule::<Dynamo>(1_736_633_283_275, Choice::Swarm)]);
}

/// One home has three buckets that twelve others lack, and a comparison repairs one.
#[test]
fn dynamo_spreads_several_buckets_of_one_range_in_time() {
    use qlab_quorum::Dynamo;
    expect_no_violation::<Dynamo>(&[schedule::<Dynamo>(50_008_977, Choice::Swarm)]);
}

#[test]
fn jolteon_reads_the_most_keys_of_any_world_with_two_leaders_lost() {
    let world = schedule::<Jolteon>(158_116_531_228, Choice::Swarm);
    assert_eq!((world.nodes, world.keys), (7, 120));
    expect_no_violation::<Jolteon>(&[world]);
}

/// The last entry before the end of the faults is lost, and no client waits for it.
#[test]
fn raft_transfers_its_leadership_to_a_follower_that_lacks_the_last_entry() {
    expect_no_violation::<Raft>(&[schedule::<Raft>(3_156_185_451_389, Choice::Swarm)]);
}
