//! Valkey 8.1 or newer: one primary and its replicas. No replica replaces a primary that fails.

mod client;
mod link;
mod resp;
mod steward;

use std::net::IpAddr;
use std::num::NonZeroU64;
use std::time::Duration;

use qlab_system::{About, Keys, Leader, Options};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::client::Connection;
use crate::client::Failure;
use crate::contact::{Contact, DATABASE};
use crate::outsider::{Guarantee, Members, Outsider, Settings, Setup, read};
use crate::product::{Launch, Member, Product, Site, is_on_path, words};

/// The system `valkey`.
pub static VALKEY: Outsider = Outsider {
    about: About {
        name: "valkey",
        tolerates: "crashes of replicas, but not of the primary",
        replicas: 3,
        leader: Leader::Elected,
        quorum_round_trips: 1,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it has recipes for locks, which are not measured"),
    },
    packs: false,
    members: Members::Product(Product {
        installation: "conda-forge: micromamba install valkey-server",
        is_installed: || is_on_path("valkey-server"),
        default_port: 6379,
        ports: 1,
        serves_at_leader: true,
        leftover: "every write stays in the append-only files, until they are rewritten",
        limit: "limit of memory",
        usual_limit_bytes: None,
        keeps_history: false,
        // The allocator rounds up by at most a quarter.
        stored_bytes: |bytes| bytes + bytes / 4 + 128,
        // Each of its two links has a buffer of 16 KiB for replies, and its state.
        connection_bytes: Some(48 << 10),
        no_space: "OOM ",
        recovery: "To make room, raise its maxmemory or remove keys",
        tuning: &["rewrite_min_bytes"],
        meters: None,
        launch,
        open: |contact, member| {
            Box::pin(async move { Ok(Connection::to_administer(contact, member).await? as _) })
        },
    }),
    schema: Some(Config::json_schema),
    setup,
    connect: |contact, member| Box::pin(async move { Ok(Connection::open(contact, member).await? as _) }),
};

/// The options of Valkey.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// With the comparable settings, members sync every write, and a client waits with `WAITAOF` until a majority has. With the defaults,
    /// members keep no log, and the primary answers without waiting for replicas.
    settings: Settings,
    /// The member that answers reads.
    reads: Reads,
    /// What the history is checked for. Valkey does not promise linearizable reads.
    guarantee: Guarantee,
    /// Size below which a member does not rewrite its log: `auto-aof-rewrite-min-size`, by default 64 MiB. A larger log needs fewer
    /// rewrites, but more disk, and a restart takes longer.
    rewrite_min_bytes: Option<NonZeroU64>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            settings: Settings::Comparable,
            reads: Reads::Primary,
            guarantee: Guarantee::Ordered,
            rewrite_min_bytes: None,
        }
    }
}

/// The member that answers reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Reads {
    /// The primary.
    Primary,
    /// A replica, whose state may be stale.
    Replica,
}

impl Config {
    /// The options in a contact, which may also name a database.
    fn of(contact: &Contact) -> Result<Self, Failure> {
        let mut options = contact.options.clone();
        options.remove(DATABASE);
        read(&options).map_err(Failure::Refused)
    }
}

fn setup(options: &Options) -> Result<Setup, String> {
    let Config { settings, guarantee, rewrite_min_bytes, .. } = read(options)?;
    if settings == Settings::Defaults && rewrite_min_bytes.is_some() {
        return Err("with the default settings, members keep no log: leave out rewrite_min_bytes".into());
    }
    Ok(Setup { guarantee, is_synced: settings == Settings::Comparable, warmup: Duration::ZERO })
}

/// The first member is the primary.
fn launch(member: &Member, site: &Site<'_>, listen: IpAddr) -> Result<Launch, String> {
    let options: Config = read(&member.options)?;
    let (own, primary) = (member.addresses[member.number][0], member.addresses[0][0]);
    // By default, a primary accepts clients of its own host machine only, and waits 5 s before it sends its state to a replica.
    let mut command = words(&format!(
        "valkey-server --bind {listen} --port {} --protected-mode no --repl-diskless-sync-delay 0 --set-proc-title no --dir",
        own.port()
    ));
    command.push(site.dir.display().to_string());
    if member.number > 0 {
        command.extend(words(&format!("--replicaof {} {}", primary.ip(), primary.port())));
    }
    if options.settings == Settings::Comparable {
        command.extend(words("--appendonly yes --appendfsync always --save"));
        command.push(String::new());
    }
    if let Some(bytes) = options.rewrite_min_bytes {
        command.extend(words(&format!("--auto-aof-rewrite-min-size {bytes}")));
    }
    Ok(Launch { command, ..Launch::default() })
}
