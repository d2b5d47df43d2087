//! Whole runs with many connections, and with the datagrams of Ethernet.

use crate::row;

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
