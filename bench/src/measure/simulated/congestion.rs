//! Congestion controllers and windows between distant sites.

use qlab_report::Cell;
use qlab_report::format::congestion::limiting_share;
use qlab_transport::STREAM_WINDOW_BYTES;

use super::{FAST, simulate};

const ROUND_TRIP_S: f64 = 0.08;

/// The row of a cell whose sites `a`, `b` and `c` are 80 ms apart.
fn distant(measure: &str, cell: &str) -> Cell {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("far.toml");
    std::fs::write(&file, "a = { b = 80, c = 80 }\nb = { c = 80 }\n").unwrap();
    simulate(FAST, 1, measure, &format!("distances = '{}'\nsites = 'a+b+c'\n{cell}", file.display())).row
}

fn with_loss(congestion: &str) -> Cell {
    let load = "keys = 2000\ndatagram_bytes = 1452\nload = 'open:5k'\nfaults = 'loss:1%@500ms/5s'";
    distant("6s", &format!("system = 'raft'\ncongestion = '{congestion}'\n{load}"))
}

#[test]
fn bbr_keeps_up_with_distance_and_loss() {
    let row = with_loss("bbr");
    assert!(row.response_ns.p99.unwrap() <= 500_000_000, "{:?}", row.response_ns);
    assert_eq!(limiting_share(&row), None);
}

#[test]
fn a_row_that_losses_limit_says_that_its_congestion_window_was_full() {
    for congestion in ["newreno", "cubic"] {
        let row = with_loss(congestion);
        assert!(row.response_ns.p99.unwrap() > 500_000_000, "{congestion}: {:?}", row.response_ns);
        assert!(limiting_share(&row) > Some(0.5), "{congestion}: {:?}", limiting_share(&row));
    }
}

#[test]
fn clients_have_the_chosen_controller_and_measure_their_windows() {
    // Only the clients send much. The deep loop overflows the queue before the server's link.
    let narrow = FAST.replace("10 Gbit/s", "100 Mbit/s");
    let share = |congestion: &str, outstanding: u32| {
        let load = format!("keys = 20\nconnections = 1\nvalue_bytes = 65536\nload = 'closed:{outstanding}'");
        let run = simulate(
            &narrow,
            1,
            "3s",
            &format!("system = 'unreplicated'\ncongestion = '{congestion}'\n{load}"),
        );
        let of_clients = run.measured.outcome.recorder.congested_ns() as f64 / 3e9;
        let of_row = run.row.congested_share.unwrap();
        assert!((of_row - of_clients).abs() < 0.05, "{congestion}: {of_clients}, {of_row}");
        of_clients
    };
    let [short, new_reno, cubic] = [share("newreno", 4), share("newreno", 64), share("cubic", 64)];
    assert!(short < 0.01 && new_reno > 0.5 && cubic > 0.5, "{short}, {new_reno}, {cubic}");
    assert!(new_reno.to_bits() != cubic.to_bits(), "the same controller gives the same run");
}

#[test]
fn a_distant_cluster_carries_more_than_the_smallest_window_in_a_round_trip() {
    for system in ["raft", "multi-paxos"] {
        let row = distant(
            "1s",
            &format!("system = '{system}'\nkeys = 200\nvalue_bytes = 4096\nload = 'closed:4096'"),
        );
        let round_trip_bytes = row.throughput_per_s.unwrap() * 4096.0 * ROUND_TRIP_S;
        // That is more than the default of the system's own window, too.
        assert!(round_trip_bytes > 2.0 * f64::from(STREAM_WINDOW_BYTES), "{system}: {round_trip_bytes}");
        assert_eq!(limiting_share(&row), None, "{system}");
    }
}

#[test]
fn a_read_between_distant_sites_takes_little_more_than_one_round_trip() {
    for (system, per_s) in [("raft", 2_000), ("raft", 100), ("multi-paxos", 2_000), ("multi-paxos", 100)] {
        let cell = format!("system = '{system}'\nkeys = 10\nread_fraction = 1.0\nload = 'open:{per_s}'");
        let longest_ns = distant("3s", &cell).response_ns.max.unwrap();
        assert!((80_000_000..93_000_000).contains(&longest_ns), "{cell}: {longest_ns}");
    }
}
