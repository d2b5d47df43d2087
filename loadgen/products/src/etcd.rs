//! etcd 3.
//!
//! All connections lead to the leader, as those to the laboratory's own replicas do. Any other member would forward the requests.

mod channel;
mod client;
mod message;
mod metrics;
mod steward;
mod token;

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::time::Duration;

use qlab_system::{About, Keys, Leader, Options};
use schemars::JsonSchema;
use serde::Deserialize;

use self::client::Connection;
use crate::outsider::{Guarantee, Members, Outsider, Settings, Setup, read};
use crate::product::{Launch, Member, Product, Site, is_on_path, words};

/// The default quota of storage. etcd keeps every revision of a key, so a long or heavy load exceeds this.
const QUOTA_BYTES_MIN: u64 = 2 << 30;
/// A member reserves as much address space as its quota.
const QUOTA_BYTES_MAX: u64 = 64 << 30;
/// The only variable of etcd that is passed on: without it, some versions do not start on Arm.
const UNSUPPORTED_ARCH: &str = "ETCD_UNSUPPORTED_ARCH";

/// The system `etcd`.
pub static ETCD: Outsider = Outsider {
    about: About {
        name: "etcd",
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::Elected,
        quorum_round_trips: 1,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it has locks of its own, which are not measured"),
    },
    packs: true,
    members: Members::Product(Product {
        installation: "Debian: apt install etcd-server",
        is_installed: || is_on_path("etcd"),
        default_port: 2379,
        ports: 2,
        serves_at_leader: true,
        leftover: "every write stays as a revision and counts towards the quota, until the cluster is compacted",
        limit: "quota",
        usual_limit_bytes: Some(QUOTA_BYTES_MIN),
        keeps_history: true,
        // A revision has a key and a header of its own, and may leave as much of its last page unused as it fills. Large ones also
        // leave gaps between pages.
        stored_bytes: |bytes| bytes + bytes / 8 + 128 + (bytes + 128).min(4096),
        connection_bytes: None,
        no_space: "database space exceeded",
        recovery: "To make room, discard the history of all keys: `etcdctl compact REVISION` with the revision that `etcdctl endpoint status \
                   -w json` shows, then `etcdctl defrag --cluster`, and after an alarm `etcdctl alarm disarm`",
        tuning: &["snapshot_count", "gc_percent"],
        meters: Some(|contact, member| {
            Box::pin(async move { Ok(metrics::Metrics::read(&contact, member).await.reading()) })
        }),
        launch,
        open: |contact, member| Box::pin(async move { Ok(Connection::open(contact, member).await? as _) }),
    }),
    schema: Some(Config::json_schema),
    setup,
    connect: |contact, member| Box::pin(async move { Ok(Connection::open(contact, member).await? as _) }),
};

/// The options of etcd.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The comparable settings differ from the defaults in the quota: the members may fill half of the free disk, each 2 to 64 GiB.
    settings: Settings,
    /// Entries between two snapshots: `--snapshot-count`, by default 100,000 in versions 3.2 to 3.5. Fewer leave the garbage collector less
    /// to scan, but a slow follower needs a snapshot sooner.
    snapshot_count: Option<NonZeroU32>,
    /// Growth of the heap after which Go collects garbage: `GOGC`, by default 100. More trades memory for processor time.
    gc_percent: Option<NonZeroU32>,
}

fn setup(options: &Options) -> Result<Setup, String> {
    read::<Config>(options)?;
    Ok(Setup { guarantee: Guarantee::Linearizable, is_synced: true, warmup: Duration::ZERO })
}

fn launch(member: &Member, site: &Site<'_>, listen: IpAddr) -> Result<Launch, String> {
    let options: Config = read(&member.options)?;
    let Member { number, addresses, .. } = member;
    let (client, peer) = (addresses[*number][0], addresses[*number][1]);
    let [own_client, own_peer] = [client, peer].map(|it| SocketAddr::new(listen, it.port()));
    let peers: Vec<String> =
        (0..).zip(addresses).map(|(it, own)| format!("m{it}=http://{}", own[1])).collect();
    let mut command = words(&format!(
        "etcd --name m{number} --initial-cluster {} --initial-cluster-state new \
         --listen-peer-urls http://{own_peer} --initial-advertise-peer-urls http://{peer} \
         --listen-client-urls http://{own_client} --advertise-client-urls http://{client}",
        peers.join(",")
    ));
    command.push(format!("--data-dir={}", site.dir.join("data").display()));
    if options.settings == Settings::Comparable {
        // Half of the disk is left for the members' logs, and for other programs.
        let share_bytes = site.free_bytes / 2 / addresses.len() as u64;
        command
            .push(format!("--quota-backend-bytes={}", share_bytes.clamp(QUOTA_BYTES_MIN, QUOTA_BYTES_MAX)));
    }
    command.extend(options.snapshot_count.map(|count| format!("--snapshot-count={count}")));
    if let Some(percent) = options.gc_percent {
        command = [words(&format!("env GOGC={percent}")), command].concat();
    }
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let hidden_variables =
        variables.filter(|name| name.starts_with("ETCD_") && name != UNSUPPORTED_ARCH).collect();
    Ok(Launch { command, hidden_variables, ..Launch::default() })
}
