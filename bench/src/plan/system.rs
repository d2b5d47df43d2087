//! The systems that a plan can name.

use std::{fmt, str::FromStr};

use qlab_checker::Model;
use qlab_node::entry::Entry;
use qlab_node::systems::{GossipStore, Raft, Unreplicated};
use qlab_system::{About, Counter, Formulas, Keys, Leader, System as _};

use super::gossip::STUDY_KEYS;
use crate::registry::{self, Registry};

/// The parameters that every system has.
const COMMON_KEYS: [&str; 4] = ["system", "replicas", "durability", "expected"];

/// A system that can be measured: one of the laboratory's, or the program `etcd`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct System(&'static About);

const ETCD: About = About {
    name: registry::ETCD,
    tolerates: "crashes of fewer than half",
    replicas: 3,
    leader: Leader::Elected,
    quorum_round_trips: 1,
    keys: Keys::Registers,
    tolerates_byzantine: false,
    no_locks: Some("it has locks of its own, which are not measured"),
};

impl System {
    /// The program `etcd`, if it is installed.
    pub const ETCD: Self = Self(&ETCD);
    /// The system of a plan that names none.
    pub const DEFAULT: Self = Self(&Raft::ABOUT);
    /// The unreplicated server, with which replication is compared.
    pub const FLOOR: Self = Self(&Unreplicated::ABOUT);
    /// The store that gossips.
    pub const GOSSIP: Self = Self(&GossipStore::ABOUT);

    /// The faults that the system with this name tolerates, in words; empty for an unknown system.
    pub fn tolerates(name: &str) -> String {
        name.parse().map_or_else(|_| String::new(), |Self(about)| about.tolerates.to_owned())
    }

    /// All systems.
    pub fn all() -> impl Iterator<Item = Self> {
        Registry::installed().entries().iter().map(|entry| Self(entry.about)).chain([Self::ETCD])
    }

    /// The names of all systems.
    pub fn names() -> Vec<&'static str> {
        Self::all().map(Self::name).collect()
    }

    /// The name on the command line, in plans and in tables.
    pub const fn name(self) -> &'static str {
        self.0.name
    }

    /// The properties that distinguish it.
    pub const fn about(self) -> &'static About {
        self.0
    }

    /// Its entry in the registry; `None` for etcd.
    pub fn entry(self) -> Option<&'static Entry> {
        Registry::installed().entry(self.name())
    }

    /// What a write takes by its own formulas.
    pub fn formulas(self) -> Formulas {
        self.entry().map_or(Formulas::NONE, |entry| entry.formulas)
    }

    /// The counters that it declares.
    pub fn counters(self) -> &'static [Counter] {
        self.entry().map_or(&[], |entry| entry.counters)
    }

    /// The data type behind each key.
    pub fn model(self) -> Model {
        if self.writes_once() { Model::WriteOnce } else { Model::Kv }
    }

    /// Whether a key can be written only once.
    pub fn writes_once(self) -> bool {
        self.0.keys == Keys::WriteOnce
    }

    /// Whether writes carry the context of an earlier read, and reads return several values. Such a system is not linearizable.
    pub fn has_contexts(self) -> bool {
        self.0.keys == Keys::Siblings
    }

    /// Whether a parameter of a cell has a meaning for it, in a study of gossip or elsewhere.
    pub(super) fn has(self, key: &str, is_study: bool) -> bool {
        match self.0.keys {
            Keys::Nothing => COMMON_KEYS.contains(&key),
            _ => !is_study || STUDY_KEYS.contains(&key) || COMMON_KEYS.contains(&key),
        }
    }

    /// Whether one of its replicas leads the others.
    pub fn has_leader(self) -> bool {
        self.0.leader != Leader::None
    }
}

impl FromStr for System {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = qlab_input::name(text, Self::all(), |system| system.name());
        known.ok_or_else(|| format!("unknown system {text:?}; choose one of {}", Self::names().join(", ")))
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
