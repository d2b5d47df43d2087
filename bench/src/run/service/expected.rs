//! What a write takes by the protocol's own formula: its latency between sites, without disks, processors and queues, and its cost.
//!
//! | system | a write takes |
//! |---|---|
//! | `unreplicated` | clients ⇄ server |
//! | `raft`, `multi-paxos` | clients ⇄ leader, leader ⇄ nearest majority |
//! | `pbft` | clients → primary, then three steps among all replicas, and the answers of f + 1 replicas |
//! | `caspaxos` | clients ⇄ nearest replica, that replica ⇄ nearest majority |
//! | `abd`, `paxos` | clients ⇄ nearest replica, that replica ⇄ nearest majority, twice |
//! | `dynamo`, `gossip` | clients ⇄ nearest replica |
//!
//! ⇄ is a round trip, and → half of one. CASPaxos needs a second round trip to a majority if another replica changed the register
//! last. With all clients at one site, that does not happen.
//!
//! A round trip to a quorum takes 2 (n − 1) messages, because every replica is asked. Every replica syncs once.
//! In `pbft`, every replica also signs once, and verifies the 2f other signatures of its certificate.

use std::time::Duration;

use qlab_machines::MachineKind;
use qlab_node::systems::Leader;
use qlab_report::Durability;

use crate::run::plan::{Placement, Point, System};

/// Highest rate, in operations per second, at which operations hardly ever share messages and syncs.
const IDLE_PER_S_MAX: f64 = 250.0;

/// The cost of a write.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cost {
    /// Messages among the replicas and with the client.
    pub messages: f64,
    /// Disk syncs of all replicas.
    pub syncs: f64,
    /// Signatures that all replicas make and verify; `None` for systems without signatures.
    pub signatures: Option<f64>,
}

/// The cost of each operation of a point. `None` if operations share messages, if not all are writes, and where options or faults may
/// change the number of steps.
pub fn expected_cost(point: &Point) -> Option<Cost> {
    let about = point.system.about();
    let has_formula = point.system != System::ETCD && point.eventual().is_none() && point.has_load();
    let is_idle = point.load.rate_per_s().is_some_and(|rate_per_s| rate_per_s <= IDLE_PER_S_MAX);
    let is_durable = point.durability == Durability::Fdatasync;
    if !(is_plain(point) && has_formula && is_idle && is_durable && point.read_fraction == 0.0) {
        return None;
    }
    let (replicas, peers) = (f64::from(point.replicas), f64::from(point.replicas - 1));
    let messages = if about.tolerates_byzantine {
        // Request; pre-prepare, prepare and commit; an answer of every replica.
        1.0 + peers + peers * peers + replicas * peers + replicas
    } else {
        2.0 + 2.0 * peers * f64::from(about.quorum_round_trips)
    };
    let signatures = replicas * f64::from(2 * ((point.replicas - 1) / 3) + 1);
    Some(Cost { messages, syncs: replicas, signatures: about.tolerates_byzantine.then_some(signatures) })
}

/// Whether no option, fault or state machine changes the steps of a write.
fn is_plain(point: &Point) -> bool {
    point.switches.is_empty() && point.faults.is_empty() && point.machine.kind == MachineKind::Kv
}

/// The expected median latency of a point, if the replica `leader` leads. `None` without sites, if writes are not the majority of
/// the operations, and if options of the protocol or faults may change the number of steps.
pub fn expected_latency(point: &Point, leader: Option<usize>) -> Option<Duration> {
    if !is_plain(point) || point.read_fraction >= 0.5 {
        return None;
    }
    let placement = point.placement.as_ref()?;
    let about = point.system.about();
    if about.tolerates_byzantine {
        return Some(byzantine_agreement(placement, leader?));
    }
    let coordinator = if about.leader == Leader::None { placement.by_distance()[0] } else { leader? };
    let to_quorum = about.quorum_round_trips * to_majority(placement, coordinator);
    Some(placement.from_clients(coordinator) + to_quorum)
}

/// The round trip from a replica to the most distant member of its nearest majority, of which it is a member itself.
fn to_majority(placement: &Placement, from: usize) -> Duration {
    let replicas = placement.replicas.len();
    nth_smallest((0..replicas).map(|to| placement.between(from, to)), replicas / 2 + 1)
}

/// Pre-prepare, prepare and commit (OSDI '99 §4.2). A replica waits for the votes of 2f + 1 replicas, and the client for f + 1
/// answers. The primary's pre-prepare counts as its vote to prepare.
fn byzantine_agreement(placement: &Placement, primary: usize) -> Duration {
    let replicas = placement.replicas.len();
    let faulty = (replicas - 1) / 3;
    let one_way = |from, to| placement.between(from, to) / 2;
    let requested = placement.from_clients(primary) / 2;
    let pre_prepared: Vec<Duration> = (0..replicas).map(|to| requested + one_way(primary, to)).collect();
    // When each replica has the votes of enough replicas, which send them at the times `sent`.
    let voted = |sent: &[Duration]| -> Vec<Duration> {
        let arrivals = |to| (0..replicas).map(move |from| sent[from] + one_way(from, to));
        (0..replicas).map(|to| nth_smallest(arrivals(to), 2 * faulty + 1).max(sent[to])).collect()
    };
    let committed = voted(&voted(&pre_prepared));
    let answers = (0..replicas).map(|from| committed[from] + placement.from_clients(from) / 2);
    nth_smallest(answers, faulty + 1)
}

fn nth_smallest(times: impl Iterator<Item = Duration>, n: usize) -> Duration {
    let mut times: Vec<Duration> = times.collect();
    times.sort_unstable();
    times[n - 1]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::plan::Draft;

    /// The expected latencies in milliseconds of a client at `client_site`, with replica 0 as the leader.
    fn expected_ms(system: &str, client_site: &str, more: &str) -> Option<u128> {
        let text = format!(
            "name = \"x\"\n[[cell]]\nname = \"a\"\nsystem = \"{system}\"\nclient_site = \"{client_site}\"\n\
             sites = \"virginia+ireland+california+tokyo\"\n{more}\n"
        );
        let plan = Draft::parse("x", &text).and_then(Draft::finish).unwrap_or_else(|error| panic!("{error}"));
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
            ("abd", 2 * 73, 2 * 74),
            ("paxos", 2 * 73, 2 * 74),
            ("dynamo", 0, 0),
        ] {
            let expected = ["virginia", "ireland"].map(|site| expected_ms(system, site, ""));
            assert_eq!(expected, [Some(near_leader), Some(in_ireland)], "{system}");
        }
    }

    #[test]
    fn pbft_waits_for_votes_and_answers_of_the_nearest_replicas() {
        let text = "name = \"x\"\n[[cell]]\nname = \"a\"\nsystem = \"pbft\"\nsites = \"virginia+ireland\"\n\
             client_site = [\"virginia\", \"ireland\"]\n";
        let plan = Draft::parse("x", text).and_then(Draft::finish).unwrap();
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
            let text =
                format!("name = \"x\"\n[[cell]]\nname = \"a\"\nsystem = \"{system}\"\nload = \"{load}\"\n");
            let plan = Draft::parse("x", &text).and_then(Draft::finish).unwrap();
            expected_cost(&plan.points[0]).map(|cost| (cost.messages, cost.syncs, cost.signatures))
        };
        assert_eq!(cost("unreplicated", "open:250"), Some((2.0, 1.0, None)));
        assert_eq!(cost("raft", "open:250"), Some((6.0, 3.0, None)));
        assert_eq!(cost("abd", "open:250"), Some((10.0, 3.0, None)));
        assert_eq!(cost("pbft", "open:250"), Some((29.0, 4.0, Some(12.0))));
        assert_eq!((cost("raft", "open:2000"), cost("dynamo", "open:250")), (None, None));
    }

    #[test]
    fn nothing_is_expected_where_the_number_of_steps_is_not_certain() {
        for more in ["read_fraction = 0.5", "faults = \"delay@1s\"", "raft.leader_write = \"first\""] {
            assert_eq!(expected_ms("raft", "virginia", more), None, "{more}");
        }
    }
}
