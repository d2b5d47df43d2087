//! What happens in one step of a cluster, for diagrams.

use qlab_kernel::NodeId;

/// Who sends or receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// There is one.
    Client,
    /// By its number.
    Replica(NodeId),
}

/// A message, or one part of a message that has several.
#[derive(Clone, Debug)]
pub struct Sent {
    /// The sender.
    pub from: Party,
    /// The receiver.
    pub to: Party,
    /// Its name in the protocol's code, such as `PrePrepare`.
    pub kind: String,
}

/// The messages and syncs that are under way at the same time.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// Those among the replicas, and with the client.
    pub messages: Vec<Sent>,
    /// The replicas that wait for a record of their own.
    pub syncs: Vec<NodeId>,
}

impl Sent {
    pub(crate) fn between(from: NodeId, to: NodeId, kind: &str) -> Self {
        Self { from: Party::Replica(from), to: Party::Replica(to), kind: kind.to_owned() }
    }
}
