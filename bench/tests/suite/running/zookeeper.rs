//! A ZooKeeper that already runs: its connections and its sessions.

use super::servers::{Servers, four_letters};
use crate::End;

const LOAD: &str = "--load open:100 --warmup 100ms --measure 300ms --keys 20 --json";

#[test]
#[ignore = "needs the products"]
fn a_load_leaves_connections_to_other_clients_and_no_session_open() {
    let mut servers = Servers::new();
    let usual = servers.zookeeper("4lw.commands.whitelist=srvr,mntr");
    let raised = servers.zookeeper("maxClientCnxns=100");
    let readable = servers.zookeeper("maxClientCnxns=30\n4lw.commands.whitelist=srvr,conf");
    let run = |endpoints: &dyn std::fmt::Display, connections: u32| {
        let flags =
            format!("run --system zookeeper --endpoints {endpoints} --connections {connections} {LOAD}");
        servers.plain(&flags).end()
    };
    for (address, connections) in [(usual, 200), (usual, 55), (readable, 16)] {
        run(&address, connections)
            .exits(1)
            .says("connections from this address (maxClientCnxns")
            .says("lower --connections");
    }
    let cell = run(&raised, 70).exits(0).row();
    assert!(cell["replicas"] == 1 && cell["durability"] == "unknown", "{cell}");
    run(&format!("{usual},{raised}"), 4).exits(1).says("belong to different clusters");

    run(&usual, 16).exits(0);
    // A session that is not closed stays for six seconds.
    let report = four_letters(usual, "mntr");
    assert!(report.contains("zk_global_sessions\t0\n") && report.contains("zk_znode_count\t5\n"), "{report}");
}
