//! The parts of an outage and the retries, against the census.

use qlab_os::model::census::Census;
use qlab_report::FaultEffect;

use super::{FAST, Simulated, simulate};

const MS: u64 = 1_000_000;
/// The time between two samples of the census, a commit, and the time between two traced requests.
const TOLERANCE_NS: u64 = 20 * MS;

impl Simulated {
    fn outage(&self) -> &FaultEffect {
        &self.row.faults[0]
    }

    /// The time from the first strike until a count of the census grows.
    fn time_to_next_ns(&self, count: fn(&Census) -> u64) -> u64 {
        let at_ns = self.measured.strikes[0].at_ns.unwrap();
        let (before, after) = self.samples.split_at(self.samples.partition_point(|it| it.at_ns <= at_ns));
        let known = count(&before.last().unwrap().census);
        after.iter().find(|it| count(&it.census) > known).unwrap().at_ns - at_ns
    }
}

#[test]
fn an_election_that_the_replicas_begin_is_the_protocols_part() {
    for system in ["raft", "multi-paxos"] {
        for (seed, fault) in (0..).zip(["kill-leader", "pause-leader", "partition"]) {
            let cell =
                format!("system = '{system}'\nkeys = 100\nload = 'open:4k'\nfaults = '{fault}@500ms/700ms'");
            let run = simulate(FAST, seed, "1300ms", &cell);
            let (outage, elected_ns) = (run.outage(), run.time_to_next_ns(|it| it.elections));
            assert!(elected_ns > 100 * MS, "{cell}: {elected_ns}");
            let error_ns = outage.protocol_ns().unwrap().abs_diff(elected_ns);
            assert!(error_ns < TOLERANCE_NS, "{cell}: {elected_ns} and {outage:?}");
        }
    }
}

#[test]
fn clients_are_not_charged_for_an_election_that_is_quicker_than_the_work_on_their_retries() {
    let cluster = "speed = 0.2\nbandwidth = '10 Gbit/s'\nsync = '500us'\nsync_p99 = '2ms'";
    let cell = "system = 'raft'\nkeys = 100\nload = 'open:10k'\nfaults = 'kill-leader@500ms/700ms'";
    let mut divided = 0;
    for seed in 0..4 {
        let run = simulate(cluster, seed, "1300ms", cell);
        let Some(protocol_ns) = run.outage().protocol_ns() else { continue };
        let elected_ns = run.time_to_next_ns(|it| it.elections);
        assert!(protocol_ns + TOLERANCE_NS > elected_ns, "seed {seed}: {protocol_ns} of {elected_ns}");
        divided += 1;
    }
    assert!(divided >= 3, "only {divided} outages have a traced request");
}

#[test]
fn the_wait_for_the_first_retry_is_the_clients_part_where_replicas_need_a_request() {
    for system in ["pbft", "abd"] {
        for timeout_ms in [200, 600] {
            let cell = format!(
                "system = '{system}'\nkeys = 100\nload = 'open:500'\nconnections = 1\nread_fraction = 0.5\n\
                 client_timeout_ms = {timeout_ms}\nfaults = 'pause:0@500ms/1600ms'"
            );
            let run = simulate(FAST, 1, "2300ms", &cell);
            let (outage, retried_ns) = (run.outage(), run.time_to_next_ns(|it| it.retries));
            assert!(retried_ns > 100 * MS, "{cell}: {retried_ns}");
            let error_ns = outage.client_ns.unwrap().abs_diff(retried_ns);
            assert!(error_ns < TOLERANCE_NS, "{cell}: {retried_ns} and {outage:?}");
        }
    }
}

#[test]
fn each_fault_has_its_own_retries() {
    let faults = "pause-leader@500ms/500ms, pause-follower@1800ms/100ms";
    let run = simulate(
        FAST,
        1,
        "2300ms",
        &format!("system = 'raft'\nkeys = 100\nload = 'open:1k'\nfaults = '{faults}'"),
    );
    let retries_until = |at_ns| run.samples.iter().rfind(|it| it.at_ns <= at_ns).unwrap().census.retries;
    let [first_ns, second_ns] = [0, 1].map(|fault| run.measured.strikes[fault].at_ns.unwrap());
    let of_election = retries_until(second_ns) - retries_until(first_ns);
    assert!(of_election > 0);
    let outages = &run.row.faults;
    assert_eq!([outages[0].retries, outages[1].retries], [Some(of_election), Some(0)]);
}
