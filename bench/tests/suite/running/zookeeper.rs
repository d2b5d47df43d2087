//! A ZooKeeper that already runs: its connections, its sessions and the ACLs of a run.

use super::servers::{JAVA, PASSWORD, Servers, four_letters};
use crate::{End, wait_until};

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

#[test]
#[ignore = "needs the products"]
fn only_the_user_of_a_run_can_reach_its_nodes_and_remove_them() {
    let mut servers = Servers::new();
    let address = servers.zookeeper("");
    let client = |user: &str, commands: &str| {
        let script = format!(
            "printf 'addauth digest {user}:{PASSWORD}\n{commands}\n' | {JAVA} org.apache.zookeeper.ZooKeeperMain -server {address} 2>&1 || true"
        );
        servers.sh(&script).unwrap()
    };
    let nodes = || {
        let listed = client("me", "ls -R /");
        Vec::from_iter(listed.lines().filter(|line| line.starts_with("/qlab-")).map(str::to_owned))
    };
    let qlab = |arguments: &str| {
        let mut command = servers.plain(&format!("{arguments} --system zookeeper --endpoints {address}"));
        command.env("QLAB_PASSWORD", PASSWORD);
        command
    };
    let mut run = qlab("run --user me --keys 1 --load open:20 --measure 100s").spawn().unwrap();
    wait_until("the nodes of the prefix and of a key", || nodes().len() > 1);
    run.kill().unwrap();
    run.wait().unwrap();

    let left = nodes();
    let commands = left.iter().map(|it| format!("get {it}\nset {it} x\nls {it}\ncreate {it}/foreign\n"));
    let said = client("other", &String::from_iter(commands));
    assert_eq!(said.matches("Insufficient permission").count(), 4 * left.len(), "{said}");
    qlab("clean --user other").end().exits(1).says("pass the --user and the password of their runs");
    assert_eq!(nodes(), left);
    qlab("clean --user me").end().exits(0).prints("removed");
    assert_eq!(nodes(), [""; 0]);
}
