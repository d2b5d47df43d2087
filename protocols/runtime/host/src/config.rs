//! The configuration of a replica.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use qlab_journal::SEGMENT_BYTES_DEFAULT;
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_kernel::{NodeId, NodeSet, Seat};
use qlab_os::model::Disk;
use qlab_transport::{Fingerprint, Tuning};
use serde::{Deserialize, Serialize};

use crate::clock::Oscillator;
use crate::keys::PublicKey;

/// A replica's configuration: a JSON file. Unknown keys are errors.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The cluster's name, 1 to 64 graphic ASCII characters. Replicas refuse connections from clusters with another name.
    pub cluster: String,
    /// Number of this replica, from 0.
    pub node: u16,
    /// The name of the protocol.
    pub system: String,
    /// The protocol's options, as in a plan. They must be equal on all replicas.
    #[serde(default)]
    pub options: toml::Table,
    /// The state machine that is replicated: `kv` or `locks`.
    pub machine: String,
    /// The file with this replica's key, as PEM.
    pub identity: PathBuf,
    /// The address to listen on; port 0 lets the system choose.
    pub listen: SocketAddr,
    /// Fingerprints of the replicas' keys, by replica number.
    pub replicas: Vec<Fingerprint>,
    /// Fingerprints of the clients' keys.
    pub clients: Vec<Fingerprint>,
    /// The replicas' public signing keys, by replica number. Byzantine systems need them.
    #[serde(default)]
    pub replica_keys: Vec<PublicKey>,
    /// The clients' public signing keys, in the order of `clients`. Byzantine systems need them.
    #[serde(default)]
    pub client_keys: Vec<PublicKey>,
    /// Folder of the journal.
    pub data: PathBuf,
    /// `fdatasync`, `buffered` or `memory`.
    pub durability: String,
    /// The disk whose times its syncs take; `None` for the real one. `data` should then be on a file system in memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub emulated_disk: Option<Disk>,
    /// Whether what the replica has not synced ends with its process, as in a power failure.
    #[serde(default)]
    pub loses_unsynced: bool,
    /// Number of replicas, the last ones, that wait outside the cluster until a change of the voters adds them.
    #[serde(default)]
    pub spares: u16,
    /// Whether this is the replica's first start. A later start without the journal is refused: the replica no longer knows its
    /// promises and votes, so it may join the cluster again only under a new identity.
    pub first_start: bool,
    /// Seed of the replica's random choices.
    pub seed: u64,
    /// Secret for hashing the keys that clients choose, in the state machine. It is equal on all replicas, and clients do not
    /// know it.
    pub hash_key: u64,
    /// Whether the links to other replicas can be disturbed at run time.
    #[serde(default)]
    pub emulated_link: bool,
    /// The distances to the other replicas and to clients, which `emulated_link` makes possible; by default all are near.
    #[serde(default)]
    pub distances: Distances,
    /// The longest round trip within the cluster, emulated or real, in microseconds. The longer it is, the more commands may wait.
    #[serde(default)]
    pub round_trip_us: u64,
    /// Microseconds for which an idle replica looks for news before it sleeps. This saves the time of waking up, and keeps a
    /// processor busy.
    #[serde(default)]
    pub spin_us: u64,
    /// The clock that the replica reads: by default the host's, without an error.
    #[serde(default)]
    pub oscillator: Oscillator,
    /// Its sessions, connections, memory and processors.
    #[serde(default)]
    pub sizing: Sizing,
}

impl Config {
    /// The replica's identity in its cluster.
    #[must_use]
    pub fn seat(&self) -> Seat {
        Seat { me: NodeId(self.node), members: NodeSet::first(self.replicas.len()), seed: self.seed }
    }
}

/// Times that the datagrams of a replica take to their destinations, in one direction, in microseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Distances {
    /// To each replica, by number; empty if all are near.
    pub replicas_us: Vec<u64>,
    /// To clients: all other addresses.
    pub clients_us: u64,
}

/// How a replica is fitted to a measurement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Sizing {
    /// Sessions that the service remembers. The number must be equal on all replicas, and at each start.
    pub sessions: usize,
    /// The largest datagram that the replica takes; `None` for all that the path carries.
    pub datagram_bytes: Option<u16>,
    /// The congestion controller and the windows of its connections.
    pub tuning: Tuning,
    /// Memory that the replica takes from the kernel before its first start, so that the load causes no page faults.
    pub warm_bytes: u64,
    /// Whether it may be started again. If not, a modelled or emulated disk keeps no contents.
    pub may_restart: bool,
    /// The only processors that it uses; none for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cores: Vec<usize>,
    /// What its journal reserves at a time.
    pub segment_bytes: u64,
    /// The bandwidth of its emulated link, for all that it sends.
    pub link_bytes_per_s: Option<u64>,
    /// The time that its datagrams take to each of n sites of clients. A client with the port p is at site p mod n.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_delays: Vec<Duration>,
}

impl Default for Sizing {
    fn default() -> Self {
        Self {
            sessions: SESSIONS_MAX,
            datagram_bytes: None,
            tuning: Tuning::default(),
            warm_bytes: 0,
            may_restart: true,
            cores: Vec::new(),
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            link_bytes_per_s: None,
            client_delays: Vec::new(),
        }
    }
}
