//! Gossip and synchronised clocks of real processes, from the command line to the files.

use qlab_report::Verdict;

use crate::predict::{FAST, predict};
use crate::{cells, run, sorted, temp_dir};

/// The client's connection to the killed node ends after ten seconds, and updates must continue.
#[test]
fn live_gossip_nodes_learn_every_update_and_detect_killed_nodes() {
    let [row] = sorted(cells(&run("gossip-quick --measure 14s", temp_dir().path())));
    assert_eq!((row.verdict, row.judged_ops, row.unknown), (Verdict::Converged, 280, 0), "{row:?}");
    let gossip = row.gossip.unwrap();
    let [half, all] = [gossip.half_ns, gossip.all_ns].map(|time| time.unwrap().p50);
    assert!(half <= all && all > 0.0, "{row:?}");
    assert!(gossip.probes > 0 && gossip.bytes_per_node > 0.0, "{row:?}");
    // There is no upper bound, because the time depends on the load of the host machine.
    assert!(gossip.detection_ns.is_some_and(|detection| detection.p50 > 0.0), "{row:?}");
}

#[test]
fn clock_errors_stay_within_their_bound_unless_the_only_reference_is_false() {
    let predicted = sorted(&predict(FAST, "clock-quick"));
    let clock = predicted[1].clock.unwrap();
    assert!(clock.claims() > 20 && clock.out_voted_max == 1, "{clock:?}");
    assert!(clock.bound_ns.max.unwrap() < 40_000_000, "the false reference widens the bound: {clock:?}");
    for [control, correct] in [predicted, sorted(cells(&run("clock-quick", temp_dir().path())))] {
        let clock = correct.clock.unwrap();
        assert_eq!((correct.verdict, clock.outside, clock.steps), (Verdict::Sound, 0, 0), "{correct:?}");
        assert!(clock.error_ns.p50 <= clock.bound_ns.p50, "{correct:?}");
        assert_eq!(
            (control.verdict, control.expected),
            (Verdict::Violated, Some(Verdict::Violated)),
            "{control:?}"
        );
        assert_eq!(control.clock.unwrap().outside, control.clock.unwrap().claims());
    }
}
