//! Clients at several sites, the site of the leader, and the loss of a site.

use serde_json::Value;

use crate::predict::{FAST, predict, predict_in};
use crate::{cells, ms, qlab_in, row, temp_dir};

const LOAD: &str = "--load open:300/constant --read-fraction 0.5 --keys 200 --warmup 500ms --repeats 1";
/// The longest round trip takes 138 ms.
pub(crate) const FAR: &str = "--sites virginia+ireland+california";

pub(crate) fn predicted(flags: &str) -> Vec<Value> {
    predict(FAST, &format!("{LOAD} {flags}"))
}

#[test]
fn each_site_has_its_share_and_its_distance() {
    let flags =
        "--system raft --option raft.reads=lease --client-site ireland:75%+california --leader-site ireland";
    let cell = row(&format!("{LOAD} {FAR} {flags} --measure 2s"));
    assert_eq!([&cell["verdict"], &cell["leader_site"]], ["linearizable", "ireland"]);
    for (site, count, read_ms) in [(&cell["by_site"][0], 450, 0), (&cell["by_site"][1], 150, 138)] {
        assert!(site["response_ns"]["count"].as_u64().unwrap().abs_diff(count) < 10, "{site}");
        assert_eq!([ms(&site["expected_read_ns"]), ms(&site["expected_write_ns"])], [read_ms, read_ms + 74]);
        // A busy machine only adds time.
        assert!(
            ms(&site["read_ns"]["p50"]) + 2 >= read_ms && ms(&site["write_ns"]["p50"]) >= read_ms + 72,
            "{site}"
        );
    }
}

#[test]
fn predicted_writes_take_the_expected_time_at_every_site() {
    for cell in predicted(&format!("{FAR} --system raft,abd --client-site all")) {
        for site in (0..3).map(|site| &cell["by_site"][site]) {
            assert!(ms(&site["write_ns"]["p50"]).abs_diff(ms(&site["expected_write_ns"])) < 25, "{site}");
        }
    }
}

#[test]
fn the_answer_names_the_best_site_for_the_leader() {
    let flags = format!("{LOAD} {FAR} --system raft --client-site all --leader-site all --cluster cloud");
    let printed = qlab_in(temp_dir().path(), &format!("predict {flags}")).exits(0).stdout;
    let words = printed.replace('\n', " ");
    assert!(
        words.contains("The leader of raft is best at virginia for the mean")
            && printed.lines().count() <= 25,
        "{printed}"
    );
}

#[test]
fn each_site_is_lost_in_a_row_of_its_own_and_any_next_leader_is_foreseen() {
    let dir = temp_dir();
    let flags =
        format!("{LOAD} {FAR} --system raft,abd --client-site all --faults lose-site:all@1s --measure 7s");
    let printed = crate::predict::predict_in(dir.path(), FAST, &flags).exits(0).json();
    let mut lost = Vec::new();
    for cell in cells(&printed) {
        let losses = Vec::from_iter((0..3).map(|site| &cell["by_site"][site]["losses"][0]));
        lost.push(format!(
            "{} {}",
            cell["system"].as_str().unwrap(),
            losses[0]["lost_site"].as_str().unwrap()
        ));
        let has_lost_leader = lost.last().unwrap() == "raft virginia";
        for loss in losses.into_iter().filter(|loss| loss["is_lost"] == false) {
            assert_eq!(loss["expected_by_leader_ns"].is_object(), has_lost_leader, "{loss}");
            if has_lost_leader {
                let expected = &loss["expected_by_leader_ns"][loss["leader_site"].as_str().unwrap()];
                assert!(ms(expected).abs_diff(ms(&loss["after_ns"]["p50"])) < 25, "{loss}");
            }
        }
    }
    lost.sort();
    let sites = ["california", "ireland", "virginia"];
    assert_eq!(lost, ["abd", "raft"].map(|system| sites.map(|site| format!("{system} {site}"))).concat());
}

#[test]
fn another_site_leads_after_the_leaders_is_lost_for_good() {
    let cell =
        &predicted(&format!("{FAR} --system raft --client-site all --faults lose-site:virginia@1s"))[0];
    assert_eq!([&cell["verdict"], &cell["leader_site"]], ["linearizable", "virginia"]);
    assert!(cell["by_site"][0]["response_ns"]["count"].as_u64().unwrap() < 110, "{cell}");
    let loss = &cell["by_site"][1]["losses"][0];
    assert!(["ireland", "california"].contains(&loss["leader_site"].as_str().unwrap()));
    assert!(
        ms(&loss["unavailable_ns"]) > 400 && (137..600).contains(&ms(&loss["after_ns"]["p50"])),
        "{loss}"
    );
    assert!(cell["faults"][0]["recovered_ns"].is_u64(), "{cell}");
}

#[test]
fn the_loss_of_a_site_with_the_majority_is_an_outage() {
    let flags =
        "--system raft --sites london+ireland --client-site all --faults lose-site:london@1s/2s --measure 4s";
    assert_eq!(row(&format!("{LOAD} {flags}"))["verdict"], "linearizable");
    let loss = &predicted(flags)[0]["by_site"][1]["losses"][0];
    assert!(
        loss["leader_site"].is_null() && loss["after_ns"]["count"] == 0 && ms(&loss["unavailable_ns"]) > 1000,
        "{loss}"
    );
}

#[test]
fn every_round_of_multi_paxos_begins_with_its_planned_leader() {
    let flags = "--system multi-paxos --sites california+virginia+ireland --leader-site california --load open:100 \
                 --keys 10 --warmup 200ms --measure 500ms --rounds 16";
    let printed = predict_in(temp_dir().path(), FAST, flags).exits(0).never_says("measured again").json();
    assert_eq!(Vec::from_iter(cells(&printed).iter().map(|cell| &cell["leader_site"])), ["california"; 16]);
}

#[test]
fn a_leader_that_cannot_last_gives_no_row_under_its_site() {
    // The backups suspect a primary that needs a round trip, and replace it.
    let flags = "--system pbft --sites virginia+ireland+california+tokyo --leader-site virginia --load open:50 \
                 --option pbft.view_timeout_ms=60 --option pbft.status_interval_ms=20 --warmup 0s --measure 1s";
    let printed = predict_in(temp_dir().path(), FAST, flags).exits(3).says("measured again (2 of 2)").json();
    let untested = printed["untested"][0].as_str().unwrap();
    assert!(cells(&printed).is_empty() && untested.contains("instead of replica 0 at virginia"), "{printed}");
}
