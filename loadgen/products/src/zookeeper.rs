//! Apache ZooKeeper 3.5 or newer.
//!
//! A key is a node below the prefix. Connections are distributed over the members, as those of its own clients are.

mod client;
mod session;
mod steward;

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use qlab_system::{About, Keys, Leader, Options};
use schemars::JsonSchema;
use serde::Deserialize;

use self::client::Connection;
use self::steward::Administration;
use crate::outsider::{Guarantee, Members, Outsider, Settings, Setup, read};
use crate::product::{Launch, Member, Product, Site, is_on_path, words};

/// Where Debian installs the server, and a library that writes its log.
const DEBIAN_JARS: [&str; 2] = ["/usr/share/java/zookeeper.jar", "/usr/share/java/slf4j-simple.jar"];
/// The variable that names an unpacked release, which is used instead.
const HOME: &str = "ZOOKEEPER_HOME";

/// The system `zookeeper`.
pub(crate) static ZOOKEEPER: Outsider = Outsider {
    about: About {
        name: "zookeeper",
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::Elected,
        quorum_round_trips: 1,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it has recipes for locks, which are not measured"),
    },
    packs: false,
    members: Members::Product(Product {
        installation: "Debian: apt install zookeeper; or set ZOOKEEPER_HOME to the folder of a release",
        is_installed: || is_on_path("java") && class_path().is_some(),
        default_port: 2181,
        ports: 3,
        serves_at_leader: false,
        leftover: "every write stays in the transaction logs, until they are purged",
        limit: "heap",
        // That of zkServer.sh.
        usual_limit_bytes: Some(1000 << 20),
        keeps_history: false,
        stored_bytes: |bytes| bytes + 512,
        connection_bytes: None,
        no_space: "quota exceeded",
        recovery: "To make room, remove nodes, or raise its heap or the quota of the path",
        tuning: &["quick_compiler", "parallel_gc", "worker_threads", "commit_batch_max"],
        meters: None,
        launch,
        open: |contact, member| Box::pin(async move { Ok(Administration::new(contact, member) as _) }),
    }),
    schema: Some(Config::json_schema),
    setup,
    connect: |contact, member| Box::pin(async move { Ok(Connection::open(contact, member).await? as _) }),
};

/// The options of ZooKeeper.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// With the comparable settings, a client sends `sync` before each read, and members notice a silent leader after 1 s. With the
    /// defaults, a member answers reads from its own state, and notices a silent leader after 10 s.
    settings: Settings,
    /// What the history is checked for. ZooKeeper does not promise linearizable reads, even after `sync`.
    guarantee: Guarantee,
    /// Additional warm-up of members that the laboratory starts, in which Java compiles their code.
    warmup_ms: u32,
    /// Whether Java uses only its quick compiler: `-XX:TieredStopAtLevel=1`. Members are warm sooner, but their final code is slower.
    quick_compiler: bool,
    /// Whether Java uses the collector that favours throughput over short pauses: `-XX:+UseParallelGC`.
    parallel_gc: bool,
    /// Threads for sockets, and for committed requests: `nio.numWorkerThreads` and `commitProcessor.numWorkerThreads`. The defaults assume
    /// that a member has all processors. With 0, the calling threads do that work.
    worker_threads: Option<u8>,
    /// Most commits that a member processes before it turns to reads: `commitProcessor.maxCommitBatchSize`, by default 1.
    commit_batch_max: Option<NonZeroU32>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            settings: Settings::Comparable,
            guarantee: Guarantee::Ordered,
            warmup_ms: 10_000,
            quick_compiler: false,
            parallel_gc: false,
            worker_threads: None,
            commit_batch_max: None,
        }
    }
}

fn setup(options: &Options) -> Result<Setup, String> {
    let Config { guarantee, warmup_ms, .. } = read(options)?;
    Ok(Setup { guarantee, is_synced: true, warmup: Duration::from_millis(warmup_ms.into()) })
}

fn class_path() -> Option<String> {
    match std::env::var_os(HOME).map(|home| PathBuf::from(home).join("lib")) {
        Some(jars) => {
            Some(std::path::absolute(jars).ok().filter(|jars| jars.is_dir())?.join("*").display().to_string())
        }
        None => Path::new(DEBIAN_JARS[0]).is_file().then(|| DEBIAN_JARS.join(":")),
    }
}

fn launch(member: &Member, site: &Site<'_>, listen: IpAddr) -> Result<Launch, String> {
    let options: Config = read(&member.options)?;
    let ticks = match options.settings {
        Settings::Comparable => "tickTime=200\ninitLimit=100\nmaxSessionTimeout=40000",
        // Those of zoo_sample.cfg.
        Settings::Defaults => "tickTime=2000\ninitLimit=10",
    };
    let client = member.addresses[member.number][0];
    let mut config = format!(
        "{ticks}\nsyncLimit=5\ndataDir=./data\nclientPortAddress={listen}\nclientPort={}\nmaxClientCnxns=0\nadmin.enableServer=false\n",
        client.port()
    );
    for (number, own) in member.addresses.iter().enumerate() {
        // A member listens at the address of its own entry.
        let quorum = if number == member.number { SocketAddr::new(listen, own[1].port()) } else { own[1] };
        config += &format!("server.{}={quorum}:{}\n", number + 1, own[2].port());
    }
    // The size of the heap is that of zkServer.sh. Performance data would stay in /tmp after a kill.
    let mut command = words("java -Xmx1000m -XX:-UsePerfData -Dorg.slf4j.simpleLogger.defaultLogLevel=warn");
    command.extend(tuning(&options));
    command.extend([
        "-cp".to_owned(),
        class_path().ok_or("it is not installed")?,
        "org.apache.zookeeper.server.quorum.QuorumPeerMain".to_owned(),
        site.dir.join("zoo.cfg").display().to_string(),
    ]);
    let files = vec![("zoo.cfg", config), ("data/myid", format!("{}\n", member.number + 1))];
    Ok(Launch { command, files, ..Launch::default() })
}

/// Flags of Java.
fn tuning(options: &Config) -> impl Iterator<Item = String> {
    let workers =
        |pool| options.worker_threads.map(|count| format!("-Dzookeeper.{pool}.numWorkerThreads={count}"));
    let flags = [
        options.quick_compiler.then(|| "-XX:TieredStopAtLevel=1".to_owned()),
        options.parallel_gc.then(|| "-XX:+UseParallelGC".to_owned()),
        workers("nio"),
        workers("commitProcessor"),
        options
            .commit_batch_max
            .map(|count| format!("-Dzookeeper.commitProcessor.maxCommitBatchSize={count}")),
    ];
    flags.into_iter().flatten()
}
