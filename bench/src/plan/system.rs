//! The systems that a plan can name.

use std::{fmt, str::FromStr};

use qlab_checker::Model;
use qlab_node::entry::Entry;
use qlab_node::systems::{Clock, GossipStore, Raft, Unreplicated};
use qlab_products::product::Product;
use qlab_products::{Members, Outsider, maelstrom};
use qlab_system::{About, Counter, Formulas, Keys, Leader, System as _};

use super::gossip::STUDY_KEYS;
use super::{BETWEEN_NODES, Sites};
use crate::common::flags::{self, Names};
use crate::registry::{self, Registry};

/// The parameters that every system has.
const COMMON_KEYS: [&str; 7] = ["system", "replicas", "tolerate", "durability", "disk", "expected", "slo"];

/// What the laboratory can do with a cluster, besides loading it, and killing and pausing the replicas that it has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// Its links can be cut and delayed.
    pub links: bool,
    /// Its replicas take [instructions](crate::cluster::Instruction), and report their traces and the hashes of their states.
    pub instructions: bool,
    /// Its replicas can run on other host machines.
    pub other_hosts: bool,
    /// It takes requests in Maelstrom's protocol, also those without keys.
    pub any_request: bool,
}

/// A system that can be measured: one of the registry, or one from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct System(&'static About);

impl System {
    /// The system of a plan that names none.
    pub const DEFAULT: Self = Self(&Raft::ABOUT);
    /// The unreplicated server, with which replication is compared.
    pub const FLOOR: Self = Self(&Unreplicated::ABOUT);
    /// The user's program, in Maelstrom's protocol.
    pub const PROGRAM: Self = Self(&maelstrom::PROGRAM.about);
    /// The node that only answers, with which such a program is compared.
    pub const PROGRAM_FLOOR: Self = Self(&maelstrom::FLOOR.about);
    /// The store that gossips.
    pub const GOSSIP: Self = Self(&GossipStore::ABOUT);
    /// Synchronised clocks.
    pub(super) const CLOCKS: Self = Self(&Clock::ABOUT);

    /// All systems.
    pub fn all() -> impl Iterator<Item = Self> {
        let own = Registry::installed().entries().map(|entry| entry.about);
        own.chain(qlab_products::ALL.map(|outsider| &outsider.about)).map(Self)
    }

    /// The names of all systems.
    pub fn names() -> Vec<&'static str> {
        Self::all().map(Self::name).collect()
    }

    /// Reads one of those from a flag.
    pub fn parser() -> Names {
        flags::names(Self::names()).with_advice(registry::advice_on_library)
    }

    /// The name on the command line, in plans and in tables.
    pub const fn name(self) -> &'static str {
        self.0.name
    }

    /// The properties that distinguish it.
    pub const fn about(self) -> &'static About {
        self.0
    }

    /// Its entry in the registry; `None` for a system from outside.
    pub fn entry(self) -> Option<&'static Entry> {
        Registry::installed().entry(self.name())
    }

    /// Its description, if it is a system from outside.
    pub fn outsider(self) -> Option<&'static Outsider> {
        qlab_products::find(self.name())
    }

    /// Its description, if it is a product with servers of its own.
    pub fn product(self) -> Option<&'static Product> {
        self.outsider()?.product()
    }

    /// What the laboratory can do with its cluster.
    pub fn capabilities(self) -> Capabilities {
        let none = Capabilities { links: false, instructions: false, other_hosts: false, any_request: false };
        match self.outsider().map(|outsider| &outsider.members) {
            None => Capabilities { links: true, instructions: true, other_hosts: true, ..none },
            Some(Members::Product(_)) => Capabilities { other_hosts: true, ..none },
            Some(Members::Program | Members::Floor) => {
                Capabilities { links: true, any_request: true, ..none }
            }
        }
    }

    /// Whether its replicas speak Maelstrom's protocol, through the laboratory's router.
    pub fn is_routed(self) -> bool {
        self.outsider().is_some_and(|outsider| matches!(outsider.members, Members::Program | Members::Floor))
    }

    /// The single server with which it is compared.
    pub fn floor(self) -> Self {
        if self.is_routed() { Self::PROGRAM_FLOOR } else { Self::FLOOR }
    }

    /// Whether it has compare-and-set.
    pub fn swaps(self) -> bool {
        self.entry().is_none_or(|entry| entry.swaps)
    }

    /// What a write takes by its own formulas.
    pub fn formulas(self) -> Formulas {
        self.entry().map_or(Formulas::NONE, |entry| entry.formulas)
    }

    /// The counters that it declares.
    pub fn counters(self) -> &'static [Counter] {
        let of_router: &[Counter] = if self == Self::PROGRAM { &[BETWEEN_NODES] } else { &[] };
        self.entry().map_or(of_router, |entry| entry.counters)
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
            _ if key == "program" => self == Self::PROGRAM,
            _ if key == Sites::LEADER => self.has_leader() && self.outsider().is_none(),
            _ if ["datagram_bytes", "congestion"].contains(&key) => self.outsider().is_none(),
            // Values are numbers, and a node says itself what they survive.
            _ if self.is_routed() => !["value_bytes", "durability", "spin_us"].contains(&key),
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
        if let Some(advice) = registry::advice_on_library(text) {
            return Err(advice);
        }
        let known = qlab_input::name(text, Self::all(), |system| system.name());
        known.ok_or_else(|| format!("unknown system {text:?}; choose one of {}", Self::names().join(", ")))
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
