//! An etcd that already runs: its quota, its tokens, its members and its leader.

use std::net::SocketAddr;
use std::process::Command;

use serde_json::Value;

use super::servers::{PASSWORD, Servers, etcd_member, free_addresses, proxy};
use crate::hosts::{LOGIN, hosts};
use crate::{End, Ended, entries, list, wait_until};

const QUOTA_BYTES: u64 = 8_000_000;
const RECOVERY: [&str; 3] = ["etcdctl compact", "etcdctl defrag", "etcdctl alarm disarm"];

/// One member of etcd.
struct Member<'a>(&'a Servers, SocketAddr);

impl Member<'_> {
    fn ctl(&self, arguments: &str) -> Result<String, String> {
        self.0.sh(&format!("etcdctl --endpoints {} {arguments}", self.1))
    }

    fn status(&self) -> Value {
        serde_json::from_str::<Value>(&self.ctl("endpoint status -w json").unwrap()).unwrap()[0]["Status"]
            .take()
    }

    fn leads(&self) -> bool {
        let status = self.status();
        status["leader"] == status["header"]["member_id"]
    }

    fn run(&self, flags: &str) -> Command {
        self.0.plain(&format!("run --system etcd --endpoints {} --warmup 300ms --json {flags}", self.1))
    }

    fn await_load(&self, flags: &str) {
        self.0.await_load(&format!("etcdctl --endpoints {} {flags} get --prefix --keys-only qlab-", self.1));
    }

    /// Expects that the cluster has no keys and no alarm, and that about half of its quota is free.
    fn expect_unharmed(&self) {
        assert_eq!(self.ctl("get --prefix --keys-only ''").unwrap() + &self.ctl("alarm list").unwrap(), "");
        let status = self.status();
        assert!(status["dbSize"].as_u64().unwrap() < QUOTA_BYTES * 52 / 100, "{status}");
    }
}

fn with_small_quota(servers: &mut Servers) -> Member<'_> {
    let [address] = servers.etcd(&format!("--quota-backend-bytes {QUOTA_BYTES}"));
    Member(servers, address)
}

#[test]
#[ignore = "needs the products"]
fn a_load_or_a_preload_that_would_fill_the_quota_writes_nothing() {
    let mut servers = Servers::new();
    let etcd = with_small_quota(&mut servers);
    for flags in [
        "--load open:200 --value-bytes 16k --measure 4s --keys 50",
        "--read-fraction 1 --value-bytes 1k --keys 10k",
    ] {
        etcd.run(flags).end().exits(1).says("stopped at its budget, before").says("quota of 8 MB");
    }
    assert_eq!(etcd.status()["header"]["revision"], 1);
}

#[test]
#[ignore = "needs the products"]
fn a_closed_loop_stops_at_the_budget_also_with_generators_on_other_host_machines() {
    let mut servers = Servers::new();
    let etcd = with_small_quota(&mut servers);
    let hosts = hosts(etcd.0.dir.path(), LOGIN);
    // The outstanding writes alone are twice the quota.
    let flags = format!(
        "--load closed:128 --value-bytes 128KiB --keys 4 --measure 60s --generators 2 --hosts {hosts}"
    );
    etcd.run(&flags).end().exits(1).says("stopped at its budget, during the load");
    etcd.expect_unharmed();
}

#[test]
#[ignore = "needs the products"]
fn the_measurements_of_a_run_share_one_budget_also_after_it_is_resumed() {
    let mut servers = Servers::new();
    let etcd = with_small_quota(&mut servers);
    // Each measurement leaves 1.3 MB of revisions.
    let flags = "--load open:20 --read-fraction 1 --value-bytes 16k --keys 80 --measure 100ms --repeats 10";
    etcd.run(flags).end().exits(1).says("stopped at its budget").says("the rows measured before are in");
    let runs = etcd.0.dir.path().join("qlab-results/runs");
    let run = (0..3).fold(runs, |dir, _| entries(&dir).remove(0));
    etcd.0.plain(&format!("run --resume {}", run.display())).end().exits(1).says("stopped at its budget");
    etcd.expect_unharmed();
}

#[test]
#[ignore = "needs the products"]
fn a_run_stops_when_another_client_fills_the_space_of_its_budget() {
    let mut servers = Servers::new();
    let etcd = with_small_quota(&mut servers);
    let child = etcd.run("--load open:10 --keys 10 --measure 60s").spawn().unwrap();
    etcd.await_load("");
    // In small steps: the file can grow by several times a value, and must not reach the quota itself.
    etcd.0.sh("yes | head -c 100000 > value").unwrap();
    while etcd.status()["dbSize"].as_u64().unwrap() < QUOTA_BYTES * 55 / 100 {
        etcd.ctl("put own < value").unwrap();
    }
    child.end().exits(1).says("stopped at its budget, because a member has grown");
}

#[test]
#[ignore = "needs the products"]
fn a_quota_that_cannot_be_read_is_stated_or_the_first_error_for_lack_of_space_ends_the_run() {
    let mut servers = Servers::new();
    let etcd = with_small_quota(&mut servers);
    let hidden = Member(etcd.0, proxy(etcd.1, ["/metrics", "/nothing"]));
    let flags = "--load closed:4 --value-bytes 128KiB --keys 4 --measure 60s";
    hidden.run(&format!("{flags} --quota 8MB")).end().exits(1).says("stopped at its budget");
    etcd.expect_unharmed();

    let expect_advice = |ended: Ended| RECOVERY.into_iter().fold(ended.exits(1), Ended::says);
    expect_advice(hidden.run(flags).end()).says("no space left, so qlab stopped at once");
    assert_eq!(etcd.ctl("get --prefix --keys-only ''").unwrap(), "");
    expect_advice(etcd.run(flags).end()).says("refuses all writes");

    // The advice works.
    let compact = format!("compact --physical {}", etcd.status()["header"]["revision"]);
    [&compact, "defrag --cluster", "alarm disarm"].iter().for_each(|step| _ = etcd.ctl(step).unwrap());
    let ended = hidden.run("--load open:50 --keys 4 --measure 200ms").end().exits(0);
    assert!(ended.says("does not name its quota: qlab assumes 2.15 GB").row()["server"].is_null());
}

#[test]
#[ignore = "needs the products"]
fn tokens_that_expire_or_become_old_fail_no_operation() {
    let mut servers = Servers::new();
    servers.sh("printf test-only > key").unwrap();
    // Without syncs, a busy disk cannot cause the outage that this test would blame on a token.
    let [address] = servers
        .etcd("--unsafe-no-fsync --bcrypt-cost 4 --auth-token jwt,priv-key=key,sign-method=HS256,ttl=2s");
    let etcd = Member(&servers, address);
    for step in [&format!("user add root:{PASSWORD}"), "user grant-role root root", "auth enable"] {
        etcd.ctl(step).unwrap();
    }
    let mut run = etcd.run("--user root --load open:200/constant --read-fraction 0.5 --measure 5s --keys 50");
    let (child, root) =
        (run.env("QLAB_PASSWORD", PASSWORD).spawn().unwrap(), format!("--user root:{PASSWORD}"));
    etcd.await_load(&root);
    let revision = || {
        etcd.ctl(&format!("{root} get x -w json")).map_or(0, |answer| {
            serde_json::from_str::<Value>(&answer).unwrap()["header"]["revision"].as_u64().unwrap()
        })
    };
    wait_until("the measured window", || revision() > 120);
    wait_until("a new user", || etcd.ctl(&format!("{root} user add colleague:other")).is_ok());
    let cell = child.end().exits(0).never_says("with the error").row();
    assert!(cell["verdict"] == "linearizable" && cell["errors"] == 0 && cell["unknown"] == 0, "{cell}");
    assert_eq!(cell["refusals"], 0, "{cell}");
    assert!(list(&cell["faults"]).is_empty(), "an outage: {cell}");
}

#[test]
#[ignore = "needs the products"]
fn a_row_has_the_members_of_the_cluster_and_no_durability_and_a_lost_leader_is_reported() {
    let mut servers = Servers::new();
    let (three, [alone]) = (servers.etcd::<3>(""), servers.etcd("--max-txn-ops 2"));
    let mut members = three.map(|address| Member(&servers, address));
    members.sort_by_key(Member::leads);
    let [follower, _, leader] = &members;
    let child = follower.run("--load open:100 --keys 10 --measure 4s").spawn().unwrap();
    // The preload and the warm-up write about 40 times.
    wait_until("the window", || follower.status()["header"]["revision"].as_u64() > Some(120));
    leader
        .ctl(&format!("move-leader {:x}", follower.status()["header"]["member_id"].as_u64().unwrap()))
        .unwrap();
    let ended = child.end().exits(0).says("has 3 members, and --endpoints names 1");
    let printed = ended.says("lost its leader").json();
    let cell = &printed["cells"][0];
    assert!(cell["replicas"] == 3 && cell["durability"] == "unknown", "{cell}");
    let server = &cell["server"];
    assert!(server["leader_changes"] == 1 && server["cpu_ns"].as_u64() > Some(0), "{server}");
    assert!(
        server["sync_mean_ns"].as_u64() > Some(0) && server["commit_p99_ns"].as_u64() > Some(0),
        "{server}"
    );
    servers.sh(&format!("grep ,3,unknown, {}/cells.csv", printed["run_dir"])).unwrap();
    let report = servers.plain(&format!("report {}", printed["run_dir"])).end();
    assert!(report.stderr.contains("lost its leader during the measurement (term"));
    assert!(report.stdout.contains("From the /metrics of etcd"));
    assert!(report.stdout.contains("unknown") && !report.stdout.contains("memory"));

    let run = |endpoints: String, flags| {
        servers.plain(&format!("run --system etcd --endpoints {endpoints} --keys 200 {flags}")).end()
    };
    run(format!("{},{alone}", leader.1), "").exits(1).says("belong to different clusters");
    let packed = run(alone.to_string(), "--pack 64 --connections 1 --warmup 0s --measure 200ms");
    packed.says("lower --pack");
    // Behind two proxies, the leader answers twice. The preload on one connection would make long transactions.
    let [first, second] = [(); 2].map(|()| proxy(alone, ["same", "same"]));
    let flags = "--load open:50 --connections 1 --warmup 0s --measure 200ms --json";
    let ended = run(format!("{first},{second}"), flags).exits(0).never_says("lost its leader");
    assert_eq!(ended.row()["replicas"], 1);
}

#[test]
#[ignore = "needs the products"]
fn a_learner_gets_no_load() {
    let mut servers = Servers::new();
    let ([voter], [learner, peer]) = (servers.etcd("--bcrypt-cost 4"), free_addresses());
    let added = Member(&servers, voter)
        .ctl(&format!("member add learner --learner --peer-urls http://{peer}"))
        .unwrap();
    let cluster = added.lines().find_map(|line| line.strip_prefix("ETCD_INITIAL_CLUSTER=")).unwrap();
    let member = etcd_member("learner", learner, peer);
    servers.start(&format!("{member} --initial-cluster {cluster} --initial-cluster-state existing"));
    wait_until("the learner", || Member(&servers, learner).ctl("endpoint status").is_ok());
    for step in [&format!("user add root:{PASSWORD}"), "user grant-role root root", "auth enable"] {
        Member(&servers, voter).ctl(step).unwrap();
    }
    let flags = format!("--system etcd --endpoints {learner},{voter} --user root --measure 200ms");
    let ended = servers.qlab(&flags).end().exits(0).says(&format!("{learner} is a learner"));
    assert_eq!(ended.row()["replicas"], 2);
}
