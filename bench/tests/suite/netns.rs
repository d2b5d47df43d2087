//! `scripts/netns.sh`, in namespaces of the test's own.

use std::process::Command;

use crate::End;

/// Runs a shell script as root, with an empty network and an empty `/run`. `$0` is `netns.sh`.
fn isolated(script: &str) -> Command {
    let script = format!("mount -t tmpfs none /run; mkdir /run/lock; {script}");
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "--net", "sh", "-ec", &script]);
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/netns.sh"));
    command
}

#[test]
fn the_script_removes_only_the_namespaces_and_the_bridge_that_it_made() {
    let probe = isolated("ip netns add probe; ip link add probe type bridge").output();
    if !probe.is_ok_and(|output| output.status.success()) {
        assert!(
            std::env::var_os("CI").is_none(),
            "network namespaces need the programs ip and unshare, and the right to use them"
        );
        eprintln!("skipped: this user cannot make network namespaces");
        return;
    }
    let script = r#"
        ip netns add qlab2
        "$0" 2 true || echo refused
        ip netns delete qlab2
        ip link add qlab0 type bridge
        "$0" 2 true || echo refused
        ip link delete qlab0
        "$0" 2 sh -c 'kill -KILL $PPID' || echo killed
        "$0" 2 echo ran
        ip netns list
        ip link show type bridge"#;
    let ended = isolated(script).end().says("ip netns delete qlab2").says("ip link delete qlab0");
    assert_eq!(ended.stdout, "refused\nrefused\nkilled\nran\n", "{ended}");
}
