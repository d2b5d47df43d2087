//! Where the [formulas](qlab_system::formulas) of a protocol apply to a point, and what they give.

use std::time::Duration;

use qlab_machines::MachineKind;
use qlab_os::model::Hardware;
use qlab_report::Durability;
use qlab_report::format::prediction::Doubled;
use qlab_system::formulas::{Cost, Places};
use qlab_system::{About, Formulas};

use crate::plan::{Placement, Point};

/// Highest rate, in operations per second, at which operations hardly ever share messages and syncs.
const IDLE_PER_S_MAX: f64 = 250.0;
/// A round trip that no formula prefers to a real one.
const NEVER: Duration = Duration::from_secs(3600);

/// The cost of each operation of a point. `None` if operations share messages, if not all are writes, and where options or faults may
/// change the number of steps.
pub fn expected_cost(point: &Point) -> Option<Cost> {
    let is_idle = point.load.rate_per_s().is_some_and(|rate_per_s| rate_per_s <= IDLE_PER_S_MAX);
    let is_durable = point.durability == Durability::Fdatasync;
    if !(is_idle && is_durable && point.mix.read_fraction() + point.mix.modify_fraction() == 0.0) {
        return None;
    }
    (formulas(point, &[])?.cost)(point.system.about(), point.replicas)
}

/// The formulas of a point, unless a fault, the state machine or an option may change the steps of a write in a way that they do not
/// account for. The caller accounts for `known_options`.
fn formulas(point: &Point, known_options: &[&str]) -> Option<Formulas> {
    let variant = point.variant()?;
    let is_known = |switch: &String| {
        let option = switch.split_once('.').map_or("", |(_, option)| option);
        known_options.contains(&option) || variant.options_in_formulas.contains(&option)
    };
    let is_plain = point.faults.is_empty()
        && point.machine.kind == MachineKind::Kv
        && point.doubled != Some(Doubled::Nearness);
    (is_plain && point.switches.keys().all(is_known)).then_some(variant.formulas)
}

/// The expected median latency of a point, if the replica `leader` leads, or none for long. `None` unless the clients are at one site, if writes are not the majority of
/// the operations, and if options of the protocol or faults may change the number of steps. Nor is there one
/// for leaders at several places.
pub fn expected_latency(point: &Point, leader: Option<usize>) -> Option<Duration> {
    let others = point.mix.read_fraction() + point.mix.modify_fraction();
    if others >= 0.5 || point.client_sites() > 1 || point.spreads_leaders() {
        return None;
    }
    (formulas(point, &[])?.latency)(point.system.about(), &point.placement.as_ref()?.places(), leader)
}

/// The least latencies of a read and of a write for the clients of one site. `None` where other options or faults may change the number of
/// steps.
pub(super) fn expected_at(point: &Point, view: &Placement, leader: Option<usize>) -> [Option<Duration>; 2] {
    let formulas = formulas(point, &["reads"]).filter(|_| !point.spreads_leaders());
    formulas.map_or([None; 2], |formulas| least(point, formulas, &view.places(), leader))
}

/// The least median latency of the clients of one site once the replicas `lost` are gone, if `leader` leads then. `None` if the others are
/// too few.
pub(super) fn expected_without(
    point: &Point,
    view: &Placement,
    lost: &[usize],
    leader: usize,
) -> Option<Duration> {
    let mut places = view.places();
    for &gone in lost {
        places.from_clients[gone] = NEVER;
        places.between[gone].fill(NEVER);
        places.between.iter_mut().for_each(|times| times[gone] = NEVER);
    }
    let [read, write] = least(point, point.variant()?.formulas, &places, Some(leader));
    write.filter(|write| *write < NEVER).and(if point.mix.read_fraction() > 0.5 { read } else { write })
}

/// The mean latency of a point on a modelled cluster whose groups have these leaders, if only distances took time.
pub(super) fn mean_distance_ns(point: &Point, hardware: &Hardware, leaders: &[Option<usize>]) -> f64 {
    let leaders = if leaders.is_empty() { &[None] } else { leaders };
    leaders.iter().map(|leader| distance_ns(point, hardware, *leader)).sum::<f64>() / leaders.len() as f64
}

/// The same for one group. All have the distances of the first.
fn distance_ns(point: &Point, hardware: &Hardware, leader: Option<usize>) -> f64 {
    let (replicas, clients) = (point.replicas as usize, &hardware.seats[hardware.seats.len() - 1]);
    let round_trips =
        |delays_ns: &[u64]| delays_ns[..replicas].iter().map(|ns| Duration::from_nanos(2 * ns)).collect();
    let sites = if hardware.site_delays_ns.is_empty() {
        std::slice::from_ref(&clients.delays_ns)
    } else {
        &hardware.site_delays_ns
    };
    // One that has joined later is not among these.
    let leader = leader.filter(|leader| *leader < replicas).unwrap_or(0);
    let at_site = |delays_ns: &Vec<u64>| {
        let between = hardware.seats[..replicas].iter().map(|seat| round_trips(&seat.delays_ns)).collect();
        let places = Places { between, from_clients: round_trips(delays_ns) };
        let by = |formulas| least(point, formulas, &places, Some(leader));
        // A protocol without formulas makes its round trips to a majority.
        let [read, write] = point
            .variant()
            .map(|it| by(it.formulas))
            .filter(|it| it[1].is_some())
            .unwrap_or_else(|| by(Formulas::MAJORITY));
        let [read_ns, write_ns] =
            [read.or(write), write].map(|time| time.unwrap_or_default().as_nanos() as f64);
        write_ns + point.mix.read_fraction() * (read_ns - write_ns) + point.mix.modify_fraction() * read_ns
    };
    sites.iter().map(at_site).sum::<f64>() / sites.len() as f64
}

/// A read takes one round trip to a majority, and none under a lease.
fn least(point: &Point, formulas: Formulas, places: &Places, leader: Option<usize>) -> [Option<Duration>; 2] {
    let about = point.system.about();
    let reads = point.switches.get(&format!("{}.reads", point.system));
    let write = (formulas.latency)(about, places, leader);
    let has_lease = reads.is_some_and(|reads| reads == "lease");
    let of_read = About { quorum_round_trips: about.quorum_round_trips.min((!has_lease).into()), ..*about };
    let is_read_known = write.is_some() && !about.tolerates_byzantine && !point.system.writes_once();
    [(Formulas::MAJORITY.latency)(&of_read, places, leader).filter(|_| is_read_known), write]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    /// The expected latencies in milliseconds of a client at `client_site`, with replica 0 as the leader.
    fn expected_ms(system: &str, client_site: &str, more: &str) -> Option<u128> {
        let text = format!(
            "system = \"{system}\"\nclient_site = \"{client_site}\"\n\
             sites = \"virginia+ireland+california+tokyo\"\n{more}\n"
        );
        let plan = plan(&text).unwrap_or_else(|error| panic!("{error}"));
        expected_latency(&plan.points[0], Some(0)).map(|latency| latency.as_millis())
    }

    #[test]
    fn the_expected_latency_is_the_sum_of_the_round_trips() {
        // Round trips in ms: virginia–ireland 74, virginia–california 73, ireland–california 138.
        for (system, near_leader, in_ireland) in [
            ("unreplicated", 0, 74),
            ("raft", 73, 74 + 73),
            ("multi-paxos", 73, 74 + 73),
            ("caspaxos", 73, 74),
            ("epaxos", 73, 74),
            ("abd", 2 * 73, 2 * 74),
            ("paxos", 2 * 73, 2 * 74),
            ("dynamo", 0, 0),
        ] {
            let expected = ["virginia", "ireland"].map(|site| expected_ms(system, site, ""));
            assert_eq!(expected, [Some(near_leader), Some(in_ireland)], "{system}");
        }
    }

    #[test]
    fn a_read_takes_one_round_trip_to_a_majority_and_none_under_a_lease() {
        for (cell, in_ireland) in [
            ("system = 'raft'", [147, 147]),
            ("raft.reads = 'lease'", [74, 147]),
            ("system = 'abd'", [74, 148]),
            ("system = 'epaxos'", [74, 74]),
        ] {
            let text = format!("sites = 'virginia+ireland+california'\nclient_site = 'all'\n{cell}");
            let point = &plan(&text).unwrap().points[0];
            let view = point.placement.as_ref().unwrap().views().nth(1).unwrap();
            assert_eq!(
                expected_at(point, &view, Some(0)).map(|it| it.unwrap().as_millis()),
                in_ireland,
                "{cell}"
            );
        }
    }

    #[test]
    fn after_a_loss_the_latency_depends_on_the_next_leader() {
        let point =
            &plan("sites = 'virginia+ireland+california'\nclient_site = 'ireland'").unwrap().points[0];
        let after_ms = |lost: &[usize], leader| {
            expected_without(point, point.placement.as_ref().unwrap(), lost, leader).map(|it| it.as_millis())
        };
        assert_eq!(
            [after_ms(&[0], 1), after_ms(&[0], 2), after_ms(&[0, 1], 2)],
            [Some(138), Some(2 * 138), None]
        );
    }

    #[test]
    fn pbft_waits_for_votes_and_answers_of_the_nearest_replicas() {
        let text = "system = \"pbft\"\nsites = \"virginia+ireland\"\n\
             client_site = [\"virginia\", \"ireland\"]\n";
        let plan = plan(text).unwrap();
        let latency = |point: &Point| expected_latency(point, Some(0)).unwrap().as_millis();
        // Two replicas are at each site, and three votes are needed. One way takes 37 ms. Both replicas in ireland are prepared
        // after 37 ms, so their commits reach virginia after 74 ms.
        assert_eq!(latency(&plan.points[0]), 74);
        // The request arrives after 37 ms. So the replicas in virginia execute it after 111 ms, those in ireland after 148 ms.
        assert_eq!(latency(&plan.points[1]), 148);
    }

    #[test]
    fn the_expected_cost_of_an_idle_write_counts_messages_syncs_and_signatures() {
        let cost = |system: &str, load: &str| {
            let text = format!("system = \"{system}\"\nload = \"{load}\"\n");
            let plan = plan(&text).unwrap();
            expected_cost(&plan.points[0]).map(|cost| (cost.messages, cost.syncs, cost.signatures))
        };
        assert_eq!(cost("unreplicated", "open:250"), Some((2.0, 1.0, None)));
        assert_eq!(cost("raft", "open:250"), Some((6.0, 3.0, None)));
        assert_eq!(cost("abd", "open:250"), Some((10.0, 3.0, None)));
        assert_eq!(cost("pbft", "open:250"), Some((29.0, 4.0, Some(0.0))));
        assert_eq!((cost("raft", "open:2000"), cost("dynamo", "open:250")), (None, None));
    }

    #[test]
    fn options_that_the_formulas_account_for_keep_the_expected_latency() {
        let expected = |option: &str| expected_ms("jolteon", "virginia", &format!("jolteon.{option}"));
        assert!(
            expected("commit_rule = 'two-chain'").unwrap() < expected("commit_rule = 'three-chain'").unwrap()
        );
        assert!(expected("leader = 'stable'").is_some());
        assert_eq!(expected("batching = false"), None);
    }

    #[test]
    fn nothing_is_expected_where_the_number_of_steps_is_not_certain() {
        for more in ["read_fraction = 0.5", "faults = \"delay@1s\"", "raft.leader_write = \"first\""] {
            assert_eq!(expected_ms("raft", "virginia", more), None, "{more}");
        }
    }
}
