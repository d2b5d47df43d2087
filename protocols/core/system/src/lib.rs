//! How a protocol describes itself to the laboratory, by implementing [`System`] in its own crate.
//!
//! | module | holds |
//! |---|---|
//! | `about` | [`About`]: name, guarantee, leader and keys |
//! | [`formulas`] | what a write costs by a protocol's own formula |
//! | [`distance`] | options that suit distant replicas |
//! | `byzantine` | [`Byzantine`]: replicas that violate the protocol |

#![forbid(unsafe_code)]

mod about;
mod byzantine;
pub mod distance;
pub mod formulas;

use std::time::Duration;

use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_kernel::eventual::Version;
use qlab_kernel::{Protocol, Seat};
use qlab_keys::{Authentication, Keyring};
use qlab_parts::Configuration;
use qlab_parts::parcel;

pub use about::{About, Keys, Leader, OptionsError};
pub use byzantine::{Behaviour, Byzantine, SendsBeforeSync};
pub use distance::Options;
pub use formulas::Formulas;

/// A protocol that can be chosen by name. The options that a plan may set are the fields of its configuration.
pub trait System: Protocol<Config: Configuration> {
    /// The properties of the system.
    const ABOUT: About;

    /// The version of code that is not part of quorumlab, such as a library's, or the commit of your protocol. Results record it.
    const VERSION: Option<&'static str> = None;

    /// What a write takes by its own formulas.
    const FORMULAS: Formulas = Formulas::NONE;

    /// Whether clients can replace a value by compare-and-set, which a read-modify-write needs.
    const SWAPS: bool = matches!(Self::ABOUT.keys, Keys::Store);

    /// Those of its [counters](Protocol::counters) that results show. Each must never fall.
    const COUNTERS: &'static [Counter] = &[];

    /// The options that [`formulas`](Self::formulas) accounts for. Nothing is expected of a cell that sets any other one.
    const OPTIONS_IN_FORMULAS: &'static [&'static str] = &[];

    /// Its formulas with this configuration.
    fn formulas(_config: &Self::Config) -> Formulas {
        Self::FORMULAS
    }

    /// Whether replicas lead in turn without any fault. Then no role lasts, and clients send each request to all replicas.
    fn rotates_leader(_config: &Self::Config) -> bool {
        false
    }

    /// Gives a replica its keys. Only systems that tolerate Byzantine replicas have keys.
    fn set_keys(_config: &mut Self::Config, _keys: Keyring) {}

    /// Makes the last `spares` replicas wait outside the cluster until a [change](Protocol::change_members) adds them. Only systems whose
    /// members can change have this function.
    const SET_SPARES: Option<fn(&mut Self::Config, usize)> = None;

    /// What its clients must do. A system has such rules exactly if it tolerates Byzantine replicas.
    fn client_rules(_config: &Self::Config, _replicas: usize) -> Option<ClientRules> {
        None
    }

    /// How many requests of such a client may [share a proof](qlab_parts::parcel). The core gets them as one request.
    fn parcel_limits(_config: &Self::Config) -> parcel::Limits {
        parcel::Limits::NONE
    }

    /// Begins a Byzantine behaviour of a replica in a measured run; `None` if the system does not have this one.
    fn misbehave(
        _behaviour: Behaviour,
        _seat: Seat,
        _config: &Self::Config,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        None
    }

    /// Options that suit places with this longest round-trip time. The defaults suit replicas in one data centre.
    fn options_for_distance(_round_trip: Duration) -> Options {
        Options::new()
    }

    /// Most peers that a replica waits for before it answers. Only a system whose options choose its quorums needs more than its formula.
    fn awaited_peers(_config: &Self::Config, replicas: usize) -> usize {
        (Self::FORMULAS.awaited_peers)(&Self::ABOUT, replicas)
    }

    /// The largest value that it stores with so many replicas.
    fn value_bytes_max(_config: &Self::Config, _replicas: usize) -> usize {
        VALUE_BYTES_MAX
    }

    /// What a store that is not linearizable promises with this configuration; `None` for all other systems.
    fn eventual(_config: &Self::Config, _replicas: usize) -> Option<Eventual> {
        None
    }
}

/// The promise of an eventually consistent store, and what the laboratory must know to check it.
#[derive(Clone, Copy, Debug)]
pub struct Eventual {
    /// The promise in words.
    pub promise: &'static str,
    /// Whether the write with the latest timestamp wins. Otherwise concurrent values are kept side by side.
    pub last_writer_wins: bool,
    /// Whether a read reflects every write that was acknowledged before it was sent.
    pub reads_see_writes: bool,
    /// Replicas that store each key.
    pub copies: usize,
    /// Number of these that every read consults.
    pub read_quorum: usize,
    /// Time for which a write may wait before it is sent to another replica.
    pub spread_interval: Duration,
    /// Time within which replicas that differ begin to repair that.
    pub repair_interval: Duration,
    /// The version of the write whose outcome has this number.
    pub version_of: fn(u64) -> Version,
}

/// A counter of a protocol. Results have its growth during the measurement, summed over the replicas.
///
/// If there is a counter `WHOLE`, tables show `PART_of_WHOLE` as a share of it, and the microseconds `TIME_us_of_WHOLE` as a mean time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counter {
    /// Its name in [`Protocol::counters`]: lower-case letters, digits and underscores.
    pub name: &'static str,
    /// What it counts, in words.
    pub meaning: &'static str,
}

/// What a client does if it trusts no single replica, and if the replicas do not trust it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientRules {
    /// How it authenticates its requests. A replica checks that with [`Keyring::proves`].
    pub authentication: Authentication,
    /// Replicas that must give the same answer. More than one needs [`Protocol::EVERY_REPLICA_ANSWERS`].
    pub matching: usize,
    /// Whether it asks the replicas to answer reads without ordering them.
    pub unordered_reads: bool,
}
