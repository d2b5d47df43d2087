//! `qlab clean`.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Child;

use rustix::process::{Pid, Signal, kill_process};

use super::servers::Servers;
use crate::{End, text, wait_until};

/// Prefixes that look like those of runs: one with a user's marker, and one of an earlier release, which has none.
const ALIKE: &str = "qlab-0123456789abcdef-1";
const EARLIER: &str = "qlab-fedcba9876543210-2";

/// A run that does not end by itself.
struct Endless {
    child: Child,
    prefix: String,
}

/// Lists all keys of a cluster in order.
type Listing<'a> = &'a dyn Fn() -> Vec<String>;

impl Endless {
    /// Returns once its keys are written. It only reads, so it gets no further ones.
    fn start(servers: &Servers, flags: &str, count: usize, keys: Listing<'_>) -> Self {
        let (before, run) = (
            keys(),
            format!(
                "run {flags} --load open:20 --read-fraction 1 --keys {count} --connections 2 --measure 200s"
            ),
        );
        let mut endless = Self { child: servers.plain(&run).spawn().unwrap(), prefix: String::new() };
        wait_until("the keys of a run", || {
            let mut new = keys();
            new.retain(|key| key.contains("/0") && before.binary_search(key).is_err());
            endless.prefix = new.first().map_or("", |key| key.split_once('/').unwrap().0).to_owned();
            new.len() == count
        });
        endless
    }
}

impl Drop for Endless {
    fn drop(&mut self) {
        let _ = self.child.kill();
        self.child.wait().unwrap();
    }
}

fn expect_only_the_keys_of_a_killed_run_to_go(
    servers: &Servers,
    (system, address, options): (&str, SocketAddr, &str),
    put: &dyn Fn(&str),
    keys: Listing<'_>,
) {
    let cluster = format!("--system {system} --endpoints {address}");
    let clean = |flags: &str| servers.plain(&format!("clean {cluster} {flags}")).end();
    for key in [format!("{ALIKE}/claim"), format!("{ALIKE}/00000001"), format!("{EARLIER}/00000001")] {
        put(&key);
    }
    // More keys than one step of a removal takes.
    let killed = Endless::start(servers, &format!("{cluster} {options}"), 2100, keys).prefix.clone();
    let intruder = format!("{killed}/00000010.mine");
    put(&intruder);
    let mut alive = Endless::start(servers, &format!("{cluster} {options}"), 10, keys);

    let mut expected = keys();
    let dry = servers.plain(&format!("clean {cluster} --dry-run --unmarked {ALIKE}/")).spawn().unwrap();
    clean(&format!("--unmarked {EARLIER}/"))
        .prints(&format!("{killed}/: removed 2100 keys"))
        .prints(&format!("{EARLIER}/: removed 1 keys"))
        .prints(&format!("{}/: left, because its run is alive", alive.prefix))
        .prints(&format!("{ALIKE}/: left, because it has no marker"));
    dry.end().prints(&format!("{ALIKE}/: would be removed"));
    expected.retain(|key| {
        *key == intruder || !(key.starts_with(&format!("{killed}/")) || key.starts_with(EARLIER))
    });
    assert_eq!(keys(), expected);
    clean("--unmarked qlab-").exits(1).says("found no run with the prefix");

    kill_process(Pid::from_child(&alive.child), Signal::TERM).unwrap();
    alive.child.wait().unwrap();
    expected.retain(|key| !key.starts_with(&alive.prefix));
    assert_eq!(keys(), expected);
}

fn sorted_words(printed: &str) -> Vec<String> {
    let mut words: Vec<String> = printed.split_whitespace().map(str::to_owned).collect();
    words.sort();
    words
}

#[test]
#[ignore = "needs the products"]
fn only_the_keys_of_a_killed_run_are_removed_from_etcd() {
    let mut servers = Servers::new();
    let [address] = servers.etcd("");
    let cli = |arguments: &str| servers.sh(&format!("etcdctl --endpoints {address} {arguments}")).unwrap();
    let (put, keys) = (
        |key: &str| _ = cli(&format!("put {key} mine")),
        || sorted_words(&cli("get --prefix --keys-only ''")),
    );
    expect_only_the_keys_of_a_killed_run_to_go(&servers, ("etcd", address, ""), &put, &keys);
}

#[test]
#[ignore = "needs the products"]
fn only_the_keys_of_a_killed_run_are_removed_from_valkey() {
    let mut servers = Servers::new();
    let (address, cli) = servers.valkey("");
    let cli = |arguments: &str| servers.sh(&format!("{cli} {arguments}")).unwrap();
    let (put, keys) = (|key: &str| _ = cli(&format!("set {key} mine")), || sorted_words(&cli("keys '*'")));
    let cluster = ("valkey", address, "--option valkey.settings=defaults");
    expect_only_the_keys_of_a_killed_run_to_go(&servers, cluster, &put, &keys);
}

#[test]
#[ignore = "needs the products"]
fn only_the_nodes_of_a_killed_run_are_removed_from_zookeeper() {
    let mut servers = Servers::new();
    let address = servers.zookeeper("");
    let put = |key: &str| {
        let mut session = Session::open(address);
        [key.split_once('/').unwrap().0, key].into_iter().for_each(|node| session.create(node));
    };
    let keys = || {
        let (mut session, mut keys) = (Session::open(address), String::new());
        for parent in session.children("").iter().filter(|parent| *parent != "zookeeper") {
            keys.extend(session.children(parent).iter().map(|child| format!("{parent}/{child} ")));
            keys += &format!("{parent} ");
        }
        sorted_words(&keys)
    };
    expect_only_the_keys_of_a_killed_run_to_go(&servers, ("zookeeper", address, ""), &put, &keys);
}

/// A session with ZooKeeper, whose own client takes seconds to start. Paths are without their first slash, and errors are ignored.
struct Session(TcpStream);

/// Bytes after their length.
fn buffer(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    [&(bytes.as_ref().len() as u32).to_be_bytes(), bytes.as_ref()].concat()
}

impl Session {
    fn open(address: SocketAddr) -> Self {
        let mut session = Self(TcpStream::connect(address).unwrap());
        // Version and last transaction, the timeout, and no earlier session.
        session.exchange(&[&[0; 12], &30_000_u32.to_be_bytes(), &[0; 8], &buffer([0; 16])]);
        session
    }

    fn exchange(&mut self, fields: &[&[u8]]) -> Vec<u8> {
        self.0.write_all(&buffer(fields.concat())).unwrap();
        take_buffer(&mut self.0)
    }

    fn create(&mut self, path: &str) {
        let (request, anyone) = ([0, 0, 0, 1, 0, 0, 0, 1], [0, 0, 0, 1, 0, 0, 0, 31]);
        self.exchange(&[
            &request,
            &buffer(format!("/{path}")),
            &buffer("mine"),
            &anyone,
            &buffer("world"),
            &buffer("anyone"),
            &[0; 4],
        ]);
    }

    fn children(&mut self, path: &str) -> Vec<String> {
        let answer = self.exchange(&[&[0, 0, 0, 1, 0, 0, 0, 8], &buffer(format!("/{path}")), &[0]]);
        // The names follow the header and their number.
        let mut names = answer.get(20..).unwrap_or_default();
        std::iter::from_fn(|| (!names.is_empty()).then(|| text(&take_buffer(&mut names)).to_owned()))
            .collect()
    }
}

fn take_buffer(source: &mut impl Read) -> Vec<u8> {
    let mut len = [0; 4];
    source.read_exact(&mut len).unwrap();
    let mut bytes = vec![0; u32::from_be_bytes(len) as usize];
    source.read_exact(&mut bytes).unwrap();
    bytes
}
