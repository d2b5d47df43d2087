//! Clusters that already run. The tests start them with the products' own programs, with TLS and passwords.

mod clean;
mod etcd;
mod servers;
mod valkey;
mod zookeeper;

use std::fs;
use std::net::TcpListener;

use self::servers::{PASSWORD, Servers, TLS, free_addresses};
use crate::{End, qlab, qlab_in, temp_dir, wait_until};

#[test]
#[ignore = "needs the products"]
fn etcd_with_certificates_and_users_holds_exactly_its_own_keys_afterwards() {
    let (mut servers, addresses) = (Servers::new(), free_addresses::<6>());
    let (clients, peers) = addresses.split_at(3);
    let cluster =
        (0..).zip(peers).map(|(at, peer)| format!("m{at}=http://{peer}")).collect::<Vec<_>>().join(",");
    for (at, (client, peer)) in clients.iter().zip(peers).enumerate() {
        servers.start(&format!(
            "etcd --name m{at} --initial-cluster {cluster} --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
             --listen-client-urls https://{client} --advertise-client-urls https://{client} \
             --cert-file own.pem --key-file own.key --trusted-ca-file ca.pem --client-cert-auth"
        ));
    }
    let urls = clients.iter().map(|client| format!("https://{client}")).collect::<Vec<_>>().join(",");
    let etcdctl = format!("etcdctl --endpoints {urls} {TLS}");
    wait_until("etcd", || servers.sh(&format!("{etcdctl} endpoint health")).is_ok());
    let set_up = format!(
        "for key in 00000001 app/qlab- app/qlab-0/1 app/z; do {etcdctl} put $key own; done
         {etcdctl} user add root:root; {etcdctl} user grant-role root root; {etcdctl} user add me:{PASSWORD}; {etcdctl} role add app
         {etcdctl} role grant-permission app --prefix readwrite app/; {etcdctl} user grant-role me app; {etcdctl} auth enable"
    );
    servers.sh(&set_up).unwrap();
    let common = format!("--system etcd --endpoints {urls} --user me");
    let listing = format!("{etcdctl} --user root:root get --from-key '' | tr -cd '[:print:]'");
    servers.expect_untouched(&format!("{common} {TLS} --key-prefix app/qlab-"), "linearizable", &listing);
    let cases = [
        (TLS, "choose a --key-prefix"),
        (&format!("{TLS} --password-file wrong"), "check --user and the password"),
        ("--cacert ca.pem", "--cert and --key"),
        ("--cacert other.pem --cert own.pem --key own.key", "with --cacert"),
        ("--cacert ca.pem --cert own.pem --key ca.key", "do not make a pair"),
    ];
    servers.expect_refusals(&common, &cases);
    servers.expect_refusals(
        "--system etcd --user me --endpoints",
        &[(&clients[0].to_string(), "whether it needs TLS")],
    );
}

#[test]
#[ignore = "needs the products"]
fn valkey_with_certificates_and_a_password_holds_exactly_its_own_keys_afterwards() {
    let (mut servers, [address]) = (Servers::new(), free_addresses());
    servers.start(&format!(
        "valkey-server --bind 127.0.0.1 --port 0 --tls-port {} --tls-cert-file own.pem --tls-key-file own.key --tls-ca-cert-file ca.pem \
         --requirepass {PASSWORD} --appendonly yes --appendfsync always",
        address.port()
    ));
    let cli = format!("valkey-cli -e -p {} --tls {TLS} --pass {PASSWORD}", address.port());
    wait_until("Valkey", || servers.sh(&format!("{cli} mset 00000001 own qlab-0/1 own")).is_ok());
    let common = format!("--system valkey --endpoints {address}");
    servers.expect_untouched(&format!("{common} {TLS}"), "ordered", &format!("{cli} keys '*' | sort"));
    let cases = [
        (&format!("{TLS} --password-file wrong")[..], "the password"),
        ("--cacert ca.pem", "--cert and --key"),
    ];
    servers.expect_refusals(&common, &cases);
}

#[test]
#[ignore = "needs the products"]
fn an_outage_of_a_running_cluster_is_reported() {
    let mut servers = Servers::new();
    let (address, cli) = servers.valkey("");
    let flags =
        format!("--system valkey --option valkey.settings=defaults --endpoints {address} --measure 5s");
    let child = servers.qlab(&flags).env_remove("QLAB_PASSWORD").spawn().unwrap();
    servers.await_load(&format!("{cli} keys '*'"));
    servers.sh(&format!("sleep 0.5; {cli} client pause 1500")).unwrap();
    let printed = child.end().json();
    let outage = &printed["cells"][0]["faults"][0];
    assert!(
        outage["kind"] == "outage" && outage["unavailable_ns"].as_u64() > Some(1_000_000_000),
        "{printed}"
    );
    assert_eq!(servers.sh(&format!("{cli} dbsize")).unwrap(), "0\n");
}

#[test]
#[ignore = "needs the products"]
fn a_cluster_that_could_not_be_cleaned_gets_no_load() {
    let mut servers = Servers::new();
    let users = format!(
        "--user limited on '>{PASSWORD}' '~*' +@all -@dangerous --user keeper on '>{PASSWORD}' '~*' +@all -del"
    );
    let [(first, cli), (second, _)] = [(); 2].map(|()| servers.valkey(&users));
    let cases = [
        (&format!("{first},{second} --user limited")[..], "name the members of one valkey cluster only"),
        (&format!("{first} --user keeper"), "cannot remove keys under qlab-"),
        (&format!("{first} --user limited"), "cannot read its maxmemory-policy"),
    ];
    servers.expect_refusals("--system valkey --option valkey.settings=defaults --endpoints", &cases);
    assert_eq!(servers.sh(&format!("{cli} dbsize")).unwrap(), "0\n");
}

#[test]
#[ignore = "needs the products"]
fn zookeeper_with_certificates_and_a_user_holds_exactly_its_own_nodes_afterwards() {
    let (mut servers, [plain, secure]) = (Servers::new(), free_addresses());
    let config = format!(
        "dataDir=./data\nadmin.enableServer=false\nclientPortAddress=127.0.0.1\nclientPort={}\nsecureClientPortAddress=127.0.0.1\n\
         secureClientPort={}\nserverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\nssl.keyStore.location=both.pem\n\
         ssl.trustStore.location=ca.pem\nssl.hostnameVerification=false\n",
        plain.port(),
        secure.port()
    );
    fs::write(servers.dir.path().join("zoo.cfg"), config).unwrap();
    // Debian's jar does not name all that TLS needs.
    let jars = ["zookeeper", "netty-codec", "netty-resolver", "netty-transport-native-unix-common"];
    let jars = jars.map(|jar| format!("/usr/share/java/{jar}.jar")).join(":");
    let java = format!("java -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp {jars}");
    servers.start(&format!("{java} org.apache.zookeeper.server.quorum.QuorumPeerMain ./zoo.cfg"));
    let cli = format!("{java} org.apache.zookeeper.ZooKeeperMain -server {plain}");
    wait_until("ZooKeeper", || std::net::TcpStream::connect(secure).is_ok());
    servers.sh(&format!("printf 'addauth digest me:{PASSWORD}\ncreate /app own auth::cdw,world:anyone:r\ncreate /app/qlab-0\n' | {cli}")).unwrap();
    let common = format!("--system zookeeper --endpoints {secure} --user me --key-prefix /app/qlab-");
    let listing = format!("printf 'addauth digest me:{PASSWORD}\nls -R /app\n' | {cli} | grep ^/");
    servers.expect_untouched(&format!("{common} {TLS}"), "ordered", &listing);
    let cases = [
        (&format!("{TLS} --password-file wrong")[..], "permission denied"),
        ("--cacert ca.pem", "--cert and --key"),
    ];
    servers.expect_refusals(&common, &cases);
}

#[test]
fn no_program_that_a_run_starts_inherits_the_password() {
    let out = temp_dir();
    let seen = out.path().join("environment");
    let script = format!("sh -c 'env > {}' {{host}}", seen.display());
    for flags in [
        "--hosts 127.0.0.1 --replicas 1 --system raft --launcher",
        "--system maelstrom --replicas 1 --program",
    ] {
        let mut command = qlab(&format!("run {flags} \"{script}\""), out.path());
        command.env("QLAB_PASSWORD", PASSWORD).env("KEPT", "yes").end().fails();
        let environment = fs::read_to_string(&seen).unwrap();
        assert!(environment.contains("KEPT=yes") && !environment.contains(PASSWORD), "{flags}");
        fs::remove_file(&seen).unwrap();
    }
}

#[test]
fn wrong_flags_and_endpoints_are_refused_with_the_cause() {
    let (out, [closed]) = (temp_dir(), free_addresses());
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    for (flags, reason) in [
        (format!("{closed} --system valkey"), "check its address and port"),
        (format!("{} --system etcd", silent.local_addr().unwrap()), "no answer for"),
        (format!("{closed} --system raft"), "name the one system that runs there: etcd, zookeeper, valkey"),
        (format!("{closed} --system etcd --faults kill-leader@1s"), "injects no faults"),
        (format!("{closed} --system etcd --user me:{PASSWORD}"), "--user takes only a name"),
        (format!("redis://me:{PASSWORD},x@{closed} --system valkey"), "must not contain a user"),
        (format!("{closed},password={PASSWORD} --system valkey"), "must not contain a user"),
        (format!("{closed} --system etcd --user me"), "--user needs a password"),
        (format!("{closed} --system etcd --cacert /dev/null"), "no certificate in PEM"),
        (format!("{closed} --system valkey --key-prefix a*"), "only letters"),
        (format!("{closed},{closed} --system etcd"), "listed twice"),
        (format!("{closed}/1,localhost:1/2 --system valkey"), "different databases"),
        (format!("{closed}/1 --system etcd"), "leave out the part after the port"),
        (format!("{closed} --system etcd --allow-eviction"), "leave out --allow-eviction"),
        (format!("{closed} --system etcd --overload"), "leave out --overload"),
        (format!("{closed} --system etcd --wait-for-hosts 1s"), "--hosts"),
        (format!("{closed} --system etcd --replicas 3"), "cannot be used with"),
        (format!("{closed} --system etcd --max-rate 1k"), "closed:64 has no fixed rate"),
        (format!("{closed} --system etcd --max-rate 1k --load open:500,open:30k"), "offers up to 30000"),
        (
            format!("{closed} --system etcd --max-rate 1k --load open:600 --faults overload@1s"),
            "offers up to 1200",
        ),
        (format!("{closed} --system etcd --max-rate 50 --load capacity:p99=1s"), "at least 100"),
        (format!("{closed} --system etcd --max-rate 10 --load open:10"), "lower --keys"),
    ] {
        qlab_in(out.path(), &format!("run --endpoints {flags}")).fails().says(reason).never_says(PASSWORD);
    }
}
