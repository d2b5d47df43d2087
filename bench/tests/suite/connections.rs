//! Whole runs with many connections, with the datagrams of Ethernet, and with each congestion controller.

use crate::{cells, qlab_in, row, run, temp_dir};

#[test]
fn more_connections_than_a_table_of_the_default_size_has_sessions_lose_no_operation() {
    let flags = "--system unreplicated --durability memory --keys 100 --connections 4200 --load open:2000";
    // After a timeout, a client connects again. Thousands of handshakes would delay the others in turn.
    let cell = row(&format!("{flags} --client-timeout 10s --warmup 0s --measure 1s"));
    assert!(cell["verdict"] == "linearizable" && cell["errors"] == 0 && cell["unknown"] == 0, "{cell}");
}

#[test]
fn a_row_names_its_datagrams_and_does_not_count_memory_that_was_only_warmed() {
    // Replicas expect far more writes of a closed loop than this one makes.
    let flags = "--system raft --replicas 1 --keys 100 --value-bytes 1024 --load closed:256 \
                 --option raft.batching=false --option raft.window_entries=1";
    let cell = row(&format!("{flags} --datagram-bytes 1452 --warmup 0s --measure 500ms"));
    assert!(cell["verdict"] == "linearizable" && cell["switches"]["datagram_bytes"] == "1452", "{cell}");
    assert!(cell["memory_peak_bytes"].as_u64().unwrap() < 128 << 20, "{cell}");
}

#[test]
fn a_list_of_congestion_controllers_gives_a_row_for_each() {
    let flags = "--system raft --keys 100 --load open:500 --warmup 0s --measure 300ms";
    let dir = temp_dir();
    let printed = run(&format!("{flags} --congestion newreno,Cubic,BBR"), dir.path());
    assert_eq!(cells(&printed).len(), 3);
    for (name, switch) in [("newreno", None), ("cubic", Some("cubic")), ("bbr", Some("bbr"))] {
        let cell = cells(&printed).iter().find(|it| it["cell"] == format!("cell/congestion={name}")).unwrap();
        assert_eq!(cell["switches"]["congestion"].as_str(), switch);
        assert!(cell["verdict"] == "linearizable" && cell["congested_share"].is_f64(), "{cell}");
    }
}

#[test]
fn an_unknown_congestion_controller_and_one_for_a_product_are_refused() {
    let refused = |flags: &str| qlab_in(temp_dir().path(), &format!("run --dry-run {flags}")).exits(2);
    refused("--system raft --congestion vegas").says("choose one of newreno, cubic, bbr");
    refused("--system etcd --congestion bbr").says("congestion");
}
