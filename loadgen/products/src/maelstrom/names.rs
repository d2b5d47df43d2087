//! The options of a program, and the names of its nodes.

use qlab_system::Options;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The options of a program.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The name of the first node.
    pub first_node: Names,
    /// The time of every message between two nodes, or between a node and a service. Distances and faults add to it.
    pub delay_ms: u16,
    /// The time without requests after the load, in which sets and counters must converge. Maelstrom waits 10 s, and its own examples send
    /// their state every 5 s.
    pub quiet_ms: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self { first_node: Names::N0, delay_ms: 0, quiet_ms: 12_000 }
    }
}

impl Config {
    /// Reads the options.
    pub fn of(options: &Options) -> Result<Self, String> {
        crate::outsider::read(options)
    }
}

/// How nodes are named.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Names {
    /// Nodes are n0, n1, …, as Maelstrom names them.
    #[default]
    N0,
    /// Nodes are n1, n2, …, as in the examples of its protocol.
    N1,
}

impl Names {
    /// The names that these options choose.
    pub fn chosen(options: &Options) -> Result<Self, String> {
        Config::of(options).map(|config| config.first_node)
    }

    /// The name of the node with this number, which counts from 0.
    #[must_use]
    pub fn of(self, node: usize) -> String {
        format!("n{}", node + self.first())
    }

    /// The number of the node with this name.
    pub(super) fn node(self, name: &str) -> Option<usize> {
        name.strip_prefix('n')?.parse::<usize>().ok()?.checked_sub(self.first())
    }

    /// The number in the name of the first node.
    pub(super) const fn first(self) -> usize {
        match self {
            Self::N0 => 0,
            Self::N1 => 1,
        }
    }

    /// Says that a name is not that of one of these nodes, and which option would make it one.
    pub(super) fn unknown(self, name: &str, nodes: usize) -> String {
        let other = if self == Self::N0 { Self::N1 } else { Self::N0 };
        let advice = other.node(name).filter(|node| *node < nodes).map(|_| {
            format!("; if the program counts from {0}, add --option maelstrom.first_node={0}", other.of(0))
        });
        format!(
            "addressed {name:?}, which is neither a node nor a client: the nodes are {} to {}{}",
            self.of(0),
            self.of(nodes.saturating_sub(1)),
            advice.unwrap_or_default()
        )
    }
}
