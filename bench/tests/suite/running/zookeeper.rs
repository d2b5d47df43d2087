//! A ZooKeeper that already runs: its connections and its sessions.

use super::servers::{Servers, expect_failure, four_letters, succeeded};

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
        servers.plain(&flags).output().unwrap()
    };
    for (address, connections) in [(usual, 200), (usual, 55), (readable, 16)] {
        expect_failure(
            run(&address, connections),
            &["connections from this address (maxClientCnxns", "lower --connections"],
        );
    }
    let (printed, _) = succeeded(run(&raised, 70));
    let cell = &printed["cells"][0];
    assert!(cell["replicas"] == 1 && cell["durability"] == "unknown", "{cell}");
    expect_failure(run(&format!("{usual},{raised}"), 4), &["belong to different clusters"]);

    succeeded(run(&usual, 16));
    // A session that is not closed stays for six seconds.
    let report = four_letters(usual, "mntr");
    assert!(report.contains("zk_global_sessions\t0\n") && report.contains("zk_znode_count\t5\n"), "{report}");
}
