//! A Valkey that already runs: its memory, its modes, its syncs and its password.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use laboratory::common::clock::Stopwatch;

use super::servers::{PASSWORD, Servers, free_addresses, proxy};
use crate::{End, cells, wait_until};

const UNSYNCED: &str = "--option valkey.settings=defaults";
const SHORT: &str = "--load open:100 --keys 20 --measure 200ms";

fn run(servers: &Servers, endpoints: impl std::fmt::Display, flags: &str) -> Command {
    servers.plain(&format!("run --system valkey --endpoints {endpoints} --warmup 100ms --json {flags}"))
}

/// Starts a server of 12 MB with this policy, and stores 5,000 values of 1 kB in it.
fn half_full(servers: &mut Servers, policy: &str) -> (SocketAddr, String) {
    let (address, cli) = servers.valkey(&format!("--maxmemory 12mb --maxmemory-policy {policy}"));
    let script = "for key = 1, 5000 do redis.call('set', 'user:' .. key, string.rep('x', 1000)) end";
    servers.sh(&format!("{cli} eval \"{script}\" 0")).unwrap();
    (address, cli)
}

fn keys(servers: &Servers, cli: &str) -> u64 {
    servers.sh(&format!("{cli} dbsize")).unwrap().trim().parse().unwrap()
}

/// A number in the answer to `INFO`.
fn figure(servers: &Servers, cli: &str, name: &str) -> u64 {
    servers.sh(&format!("{cli} info | sed -n 's/^{name}://p'")).unwrap().trim().parse().unwrap()
}

/// Starts a replica, and waits until it follows its primary.
fn replica_of(servers: &mut Servers, primary: SocketAddr, cli: &str) -> (SocketAddr, String) {
    servers.sh(&format!("{cli} config set repl-diskless-sync-delay 0")).unwrap();
    let (address, own) = servers.valkey(&format!("--replicaof 127.0.0.1 {}", primary.port()));
    wait_until("the replica", || {
        servers.sh(&format!("{own} info")).unwrap().contains("master_link_status:up")
    });
    (address, own)
}

/// Expects that a server from [`half_full`] was never beyond 80 %, and has refused no write.
fn expect_within_budget(servers: &Servers, cli: &str) {
    let peak = figure(servers, cli, "used_memory_peak");
    assert!(peak <= (12 << 20) * 80 / 100, "{peak}");
    assert!(!servers.sh(&format!("{cli} info errorstats")).unwrap().contains("OOM"));
    assert_eq!(keys(servers, cli), 5000);
}

#[test]
#[ignore = "needs the products"]
fn connections_and_the_backlog_count_towards_the_budget() {
    let mut servers = Servers::new();
    let (address, cli) = half_full(&mut servers, "noeviction");
    let output = run(&servers, address, &format!("{UNSYNCED} {SHORT} --connections 400")).end();
    output.exits(1).says("before this measurement wrote anything").says("for connections");
    replica_of(&mut servers, address, &cli);
    let output = run(&servers, address, &format!("{UNSYNCED} --keys 50 --value-bytes 4096")).end();
    output.exits(1).says("before this measurement wrote anything").says("for the backlog");
    // These writes fill only a small part of the backlog.
    let ended = run(&servers, address, &format!("{UNSYNCED} {SHORT}")).end();
    ended.exits(0).says("has little room").never_says("lost its link");
    expect_within_budget(&servers, &cli);
}

#[test]
#[ignore = "needs the products"]
fn memory_that_no_estimate_has_stops_the_load_within_the_budget() {
    let mut servers = Servers::new();
    let (address, cli) = half_full(&mut servers, "noeviction");
    // The server keeps a copy of every command for this client, which reads nothing.
    let mut monitor = TcpStream::connect(address).unwrap();
    monitor.write_all(b"MONITOR\r\n").unwrap();
    let flags = format!("{UNSYNCED} --keys 20 --value-bytes 4096 --measure 60s");
    run(&servers, address, &flags).end().exits(1).says("stopped at its budget, because");
    expect_within_budget(&servers, &cli);
}

#[test]
#[ignore = "needs the products"]
fn a_replica_that_the_load_throws_out_is_reported() {
    let mut servers = Servers::new();
    let (primary, cli) =
        servers.valkey("--repl-backlog-size 16kb --client-output-buffer-limit 'replica 32kb 0 0'");
    let (replica, _) = replica_of(&mut servers, primary, &cli);
    let flags = format!("{UNSYNCED} {SHORT} --value-bytes 64KiB");
    let ended = run(&servers, format!("{primary},{replica}"), &flags).end();
    ended.exits(0).says("a replica of valkey lost its link");
}

#[test]
#[ignore = "needs the products"]
fn no_operation_fails_when_the_server_closes_the_idle_links() {
    let mut servers = Servers::new();
    let (address, cli) = servers.valkey("");
    let flags = format!("{UNSYNCED} --keys 20 --load closed:8 --connections 2 --measure 3s");
    let mut child = run(&servers, format!("{address}/3"), &flags).spawn().unwrap();
    servers.await_load(&format!("{cli} -n 3 keys '*'"));
    // As the server's `timeout` does, but without closing a busy link if the host machine stalls.
    let close = format!(
        "{cli} client list | sed -n 's/^id=\\([0-9]*\\) .* age=[2-9] .*cmd=select .*/client kill id \\1/p' | {cli}"
    );
    let mut closed = 0;
    wait_until("the end of the run", || {
        closed += servers.sh(&close).unwrap().matches('1').count();
        child.try_wait().unwrap().is_some()
    });
    assert!(closed > 0);
    let cell = child.end().exits(0).row();
    // The last reads find their keys only if the new links have selected the database.
    assert!(cell["errors"] == 0 && cell["unknown"] == 0 && cell["verdict"] == "ordered", "{cell}");
}

#[test]
#[ignore = "needs the products"]
fn a_cache_is_refused_unless_it_may_lose_keys() {
    let mut servers = Servers::new();
    let (address, cli) = half_full(&mut servers, "allkeys-lru");
    let flags = format!("{UNSYNCED} --workload a --keys 10000 --load open:500 --measure 200ms");
    run(&servers, address, &flags).end().exits(1).says("allkeys-lru").says("--allow-eviction");
    assert_eq!(keys(&servers, &cli), 5000);
    run(&servers, address, &format!("{flags} --allow-eviction")).end().says("valkey evicted");
}

#[test]
#[ignore = "needs the products"]
fn a_server_that_does_not_evict_keeps_room_for_its_other_clients() {
    let mut servers = Servers::new();
    let (address, cli) = half_full(&mut servers, "noeviction");
    for (flags, when) in
        [("--keys 10000", "before"), ("--keys 10 --key-distribution fresh --load closed:4", "")]
    {
        let output =
            run(&servers, address, &format!("{UNSYNCED} --value-bytes 1k --measure 60s {flags}")).end();
        output.exits(1).says(&format!("stopped at its budget, {when}"));
    }
    assert!(
        keys(&servers, &cli) == 5000
            && !servers.sh(&format!("{cli} info errorstats")).unwrap().contains("OOM")
    );

    // Values that replace others take no further space, although these are more than the limit together.
    let flags = format!("{UNSYNCED} --value-bytes 16k --keys 10 --connections 2 --load open:500/constant");
    run(&servers, address, &format!("{flags} --measure 2s")).end().exits(0);

    let child = run(&servers, address, &format!("{flags} --measure 15s")).spawn().unwrap();
    servers.await_load(&format!("{cli} keys 'qlab*'"));
    servers.sh(&format!("{cli} config set maxmemory 1mb")).unwrap();
    child.end().exits(1).says("no space left, so qlab stopped at once").says("raise its maxmemory");
    assert_eq!(keys(&servers, &cli), 5000);
}

#[test]
#[ignore = "needs the products"]
fn in_cluster_mode_one_shard_with_all_slots_is_measured_and_keeps_no_key() {
    let (mut servers, [bus]) = (Servers::new(), free_addresses());
    let (address, cli) = servers.valkey(&format!(
        "--cluster-enabled yes --cluster-port {} --cluster-require-full-coverage no --appendonly yes",
        bus.port()
    ));
    servers.sh(&format!("{cli} cluster addslotsrange 0 16000")).unwrap();
    wait_until("the shard", || {
        servers.sh(&format!("{cli} cluster info")).unwrap().contains("cluster_state:ok")
    });
    run(&servers, address, SHORT).end().exits(1).says("one shard must have all slots");
    servers.sh(&format!("{cli} cluster addslotsrange 16001 16383")).unwrap();
    let ended = run(&servers, address, "--load open:100 --measure 1s --keys 50").end().exits(0);
    assert_eq!(keys(&servers, &cli), 0);
    // It syncs once a second.
    assert_eq!(ended.says("set appendfsync always").row()["durability"], "unknown");
}

#[test]
#[ignore = "needs the products"]
fn a_row_has_the_durability_and_the_members_that_the_servers_report() {
    let mut servers = Servers::new();
    let users = format!("--user limited on '>{PASSWORD}' '~*' +@all -@dangerous");
    let (primary, cli) = servers
        .valkey(&format!("--appendonly yes --appendfsync always --repl-diskless-sync-delay 0 {users}"));
    let (replica, _) = servers.valkey(&format!("--replicaof 127.0.0.1 {}", primary.port()));
    wait_until("the replica", || {
        servers.sh(&format!("{cli} info replication")).unwrap().contains("state=online")
    });
    let (alone, _) = servers.valkey("");
    for (endpoints, flags, expected) in [
        (primary.to_string(), "", (2, "fdatasync")),
        (format!("{replica},{primary}"), UNSYNCED, (2, "unknown")),
        (alone.to_string(), UNSYNCED, (1, "memory")),
        (primary.to_string(), "--user limited --password-file password --allow-eviction", (0, "unknown")),
    ] {
        servers.sh(&format!("echo {PASSWORD} > password")).unwrap();
        let cell = run(&servers, &endpoints, &format!("{SHORT} {flags}")).end().exits(0).row();
        assert!(
            cell["replicas"] == expected.0 && cell["durability"] == expected.1,
            "{endpoints} {flags}: {cell}"
        );
    }
    let apart = run(&servers, format!("{replica},{alone}"), UNSYNCED).end();
    apart.exits(1).says("belong to different clusters");

    let flags = format!("{UNSYNCED} --load open:50 --keys 20 --measure 2s");
    let child = run(&servers, format!("{primary},{replica}"), &flags).spawn().unwrap();
    servers.await_load(&format!("{cli} keys '*'"));
    servers.sh(&format!("{cli} failover")).unwrap();
    child.end().says("valkey lost its leader");
}

#[test]
#[ignore = "needs the products"]
fn servers_that_cannot_take_the_load_are_refused_with_the_reason() {
    let mut servers = Servers::new();
    let (address, cli) = servers.valkey("--rename-command AUTH '' --maxclients 60");
    let (older, [sentinel]) = (proxy(address, ["IFEQ", "IFXX"]), free_addresses());
    servers.sh(&format!("printf 'bind 127.0.0.1\\nport {}\\n' > sentinel.conf", sentinel.port())).unwrap();
    servers.start("valkey-server sentinel.conf --sentinel");
    wait_until("the Sentinel", || servers.sh(&format!("valkey-cli -e -p {} ping", sentinel.port())).is_ok());
    for (endpoint, flags, reason) in [
        (address.to_string(), "--connections 25", "accepts 60 clients (maxclients)"),
        (older.to_string(), "--workload f", "from version 8.1"),
        (format!("{address},{older}"), "", "lead to the same server"),
        (sentinel.to_string(), "", "it is a Sentinel"),
        (format!("{address}/99"), "", "choose another number"),
    ] {
        run(&servers, endpoint, &format!("{UNSYNCED} {flags}")).end().exits(1).says(reason).never_says("TLS");
    }
    // The server repeats the arguments of an unknown command, and cuts off long ones.
    let output = run(&servers, address, UNSYNCED).env("QLAB_PASSWORD", PASSWORD.repeat(20)).end();
    output.exits(1).says("it takes no password").never_says(PASSWORD);
    assert!(
        !servers.sh(&format!("{cli} info commandstats")).unwrap().contains("cmdstat_del"),
        "nothing was written"
    );
}

#[test]
#[ignore = "needs the products"]
fn the_endpoints_choose_the_database() {
    let mut servers = Servers::new();
    let (address, cli) = servers.valkey("");
    for database in [0, 3] {
        let mut command = run(&servers, format!("redis://{address}/{database}"), UNSYNCED);
        let child = command.args("--load open:50 --keys 20 --measure 2s".split(' ')).spawn().unwrap();
        servers.await_load(&format!("{cli} -n {database} keys '*'"));
        child.end().exits(0);
        assert_eq!(keys(&servers, &format!("{cli} -n {database}")), 0);
    }
}

#[test]
#[ignore = "needs the products"]
fn no_rate_exceeds_the_limit_and_an_overload_must_be_asked_for() {
    let mut servers = Servers::new();
    let (address, _) = servers.valkey("");
    let waited = Stopwatch::start();
    run(&servers, address, &format!("{UNSYNCED} --load open:50 --measure 100ms --keys 1000 --max-rate 500"))
        .end()
        .exits(0);
    assert!(waited.elapsed() > Duration::from_secs(4), "writing and reading every key takes 2 s each");

    let search = format!("{UNSYNCED} --load capacity:p50=5s --measure 1s --keys 20 --max-rate 600");
    for flag in ["", "--overload"] {
        let ended = run(&servers, address, &format!("{search} {flag}")).end().exits(0);
        let (printed, notes) = (ended.json(), ended.stderr);
        let cells = cells(&printed);
        let offered = |cell: &serde_json::Value| {
            cell["offered_per_s"].as_f64().unwrap() * if cell["fault_schedule"].is_null() { 1.0 } else { 2.0 }
        };
        assert!(offered(&cells[0]) == 560.0 && cells.iter().all(|cell| offered(cell) <= 600.0), "{printed}");
        // On a busy host machine, the capacity may be so low that its overload is within the limit.
        let has_tried = notes.contains("no overload is measured")
            || cells.iter().any(|cell| !cell["fault_schedule"].is_null());
        assert_eq!(has_tried, !flag.is_empty(), "{notes}");
    }
}
