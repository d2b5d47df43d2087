//! The times until recovery and until a replica has caught up, against the census.

use qlab_os::model::census::Sample;

use super::{FAST, Simulated, simulate};

const MS: u64 = 1_000_000;
/// A slice, and the end of a backlog that is too short to see.
const TOLERANCE_NS: u64 = 150 * MS;
const SLOW: &str = "speed = 0.2\nbandwidth = '10 Gbit/s'\nsync = '300us'";

impl Simulated {
    fn recovered_ns(&self) -> u64 {
        let fault = &self.row.faults[0];
        assert!(fault.recovered_ns >= fault.unavailable_ns, "{fault:?}");
        fault.recovered_ns.unwrap()
    }

    /// The time from the first strike until a constant load first has no more than 10 ms of its operations unanswered.
    fn backlog_ns(&self) -> u64 {
        let (at_ns, per_ns) =
            (self.measured.strikes[0].at_ns.unwrap(), self.row.offered_per_s.unwrap() / 1e9);
        let samples = &self.samples[self.samples.partition_point(|it| it.at_ns < at_ns) - 1..];
        let is_behind = |sample: &&Sample| {
            let answered = sample.census.answers - samples[0].census.answers;
            (sample.at_ns - samples[0].at_ns) as f64 - answered as f64 / per_ns > (10 * MS) as f64
        };
        samples.iter().skip_while(|it| !is_behind(it)).find(|it| !is_behind(it)).unwrap().at_ns - at_ns
    }

    /// The time from the restart until the last 100 ms of the window with a tenth more bytes than those before the fault.
    fn extra_traffic_ns(&self) -> u64 {
        let (strike, end_ns) = (&self.measured.strikes[0], self.measured.outcome.recorder.window().end_ns);
        let bytes = |samples: &[Sample]| samples[10].census.datagram_bytes - samples[0].census.datagram_bytes;
        let until = |at_ns| self.samples.windows(11).filter(move |samples| samples[10].at_ns <= at_ns);
        let usual = bytes(until(strike.at_ns.unwrap()).next_back().unwrap());
        let last = until(end_ns).rfind(|samples| 10 * bytes(samples) > 11 * usual).unwrap();
        last[0].at_ns - strike.restarted_ns.unwrap()
    }
}

#[test]
fn a_system_has_recovered_when_its_backlog_is_gone() {
    for (system, fault) in [
        ("raft", "kill-all@500ms/1s"),
        ("multi-paxos", "kill-all@500ms/1s"),
        ("raft", "kill-leader@500ms/700ms"),
    ] {
        let cell = format!(
            "system = '{system}'\nkeys = 100\nload = 'open:8k/constant'\nread_fraction = 0.5\nfaults = '{fault}'"
        );
        let run = simulate(SLOW, 1, "4s", &cell);
        let (recovered_ns, backlog_ns) = (run.recovered_ns(), run.backlog_ns());
        assert!(recovered_ns.abs_diff(backlog_ns) <= TOLERANCE_NS, "{cell}: {recovered_ns} and {backlog_ns}");
    }
}

#[test]
fn a_system_has_not_recovered_while_it_keeps_up_at_many_times_its_latency() {
    let cell =
        "system = 'unreplicated'\nkeys = 100\nload = 'open:1k'\nfaults = 'slow-disk:0:20ms@500ms/800ms'";
    let run = simulate(FAST, 1, "2s", cell);
    assert_eq!(run.row.faults[0].degraded_ns, Some(0));
    assert!(run.recovered_ns().abs_diff(800 * MS) <= TOLERANCE_NS, "{:?}", run.row.faults);
}

#[test]
fn a_restarted_replica_has_caught_up_when_the_network_carries_only_the_load_again() {
    for (system, down) in [("raft", "700ms"), ("raft", "1500ms"), ("multi-paxos", "1500ms")] {
        let cell = format!(
            "system = '{system}'\nkeys = 100\nvalue_bytes = 4096\nload = 'open:1k/constant'\nfaults = 'kill:2@500ms/{down}'"
        );
        let run = simulate(FAST, 1, "5s", &cell);
        let (caught_up_ns, traffic_ns) = (run.row.faults[0].caught_up_ns.unwrap(), run.extra_traffic_ns());
        assert!(caught_up_ns.abs_diff(traffic_ns) <= TOLERANCE_NS, "{cell}: {caught_up_ns} and {traffic_ns}");
    }
}

#[test]
fn only_a_replica_that_others_can_give_a_log_has_a_time_to_catch_up() {
    for (system, fault, has_time) in [
        ("pbft", "kill:3", true),
        ("jolteon", "kill:3", true),
        ("raft", "kill-all", false),
        ("abd", "kill:2", false),
    ] {
        let cell =
            format!("system = '{system}'\nkeys = 100\nload = 'open:200'\nfaults = '{fault}@500ms/300ms'");
        assert_eq!(simulate(FAST, 1, "4s", &cell).row.faults[0].caught_up_ns.is_some(), has_time, "{cell}");
    }
}
