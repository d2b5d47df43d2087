//! Loads that resemble a service, under real processes.

use qlab_report::Cell;

use crate::hosts::{LOGIN, hosts};
use crate::{cells, printed_in, qlab_in, run, run_dir, stored, temp_dir};

const LOAD: &str = "--system raft --value-bytes 200:90%+20kB --read-fraction 0.5 --cas-fraction 0.1 --option raft.entry_requests=4 \
                    --load open:400 --keys 40 --connections 2 --warmup 0s --disk 1ms";

#[test]
fn sizes_swaps_and_batches_reach_the_row_in_turns_with_groups_and_on_other_hosts() {
    let dir = temp_dir();
    let elsewhere = format!("--hosts {} --generators 2", hosts(dir.path(), LOGIN));
    for flags in ["--turns 200ms --groups 2", &elsewhere] {
        let printed = run(&format!("{LOAD} --measure 600ms {flags}"), &dir.path().join("out"));
        // Turns add the baseline.
        let row: Cell =
            serde_json::from_value(cells(&printed).iter().find(|it| it["system"] == "raft").unwrap().clone())
                .unwrap();
        let counts = Vec::from_iter(row.by_size.iter().map(|it| it.response_ns.count));
        assert!(counts[0] > counts[1] && counts[1] > 0, "{flags}: {counts:?}");
        assert_eq!(counts[0] + counts[1], row.response_ns.count, "{flags}");
        assert!(stored(&printed, "latency.hlog").contains("rmw"), "{flags}");
        let report = printed_in(dir.path(), &format!("report '{}'", run_dir(&printed).display()));
        assert!(["ops/", "p99 of", "20 kB (10 %)"].iter().all(|it| report.contains(it)), "{report}");
    }
}

#[test]
fn a_burst_is_answered_by_its_p99_and_is_no_outage() {
    let flags = "predict --cluster reference --load open:3k --keys 100 --faults overload:3@500ms/300ms --measure 1500ms";
    let printed = printed_in(temp_dir().path(), flags);
    assert!(["before", "during", "drained", "the p99 is"].iter().all(|it| printed.contains(it)), "{printed}");
    assert!(!printed.contains("outage") && !printed.contains("unavailable"), "{printed}");
}

#[test]
fn a_size_and_a_burst_can_have_objectives() {
    let flags = "predict --cluster reference --load open:3k --keys 100 --value-bytes 200:50%+1kB \
                 --faults overload:3@500ms/300ms --measure 1500ms --slo";
    qlab_in(temp_dir().path(), &format!("{flags} size-p99.200=1s,burst-drained=1s")).exits(0);
    qlab_in(temp_dir().path(), &format!("{flags} size-p99.1kB=1us"))
        .exits(1)
        .says("size-p99.1000=1us is missed");
}
