//! The state of a node in a membership view, and the precedence of states.

use qlab_kernel::{NodeId, wire};

use crate::Life;

/// Maximum number of rumours in one message.
pub const RUMOURS_PER_MESSAGE_MAX: usize = 8;

/// SWIM's incarnation number. Only the node itself raises it: with every life, and to object to a suspicion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// The node's life.
    pub life: Life,
    /// Number of suspicions to which the node has objected in this life. A restart begins a new life, so this count need not be
    /// durable.
    pub objections: u32,
}

impl Incarnation {
    /// The incarnation with which every node starts its first life.
    pub const FIRST: Self = Self::of(Life::FIRST);

    /// The first incarnation of a life.
    #[must_use]
    pub const fn of(life: Life) -> Self {
        Self { life, objections: 0 }
    }

    /// The next incarnation in the same life.
    #[must_use]
    pub const fn raised(self) -> Self {
        Self { life: self.life, objections: self.objections.saturating_add(1) }
    }
}

/// Health of a node. The order of the variants is their precedence within an incarnation (SWIM §4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Health {
    /// The node acknowledges probes.
    Alive,
    /// The node did not acknowledge a probe.
    Suspect,
    /// The suspected node did not object in time.
    Dead,
}

/// The state of a node in a membership view. The greater state wins, so a table of states is itself a join-semilattice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberState {
    /// The incarnation that the state is about. A later incarnation wins, whatever the health.
    pub incarnation: Incarnation,
    /// Health of the node in this incarnation.
    pub health: Health,
}

impl MemberState {
    /// The initial state of every node.
    pub const FIRST: Self = Self::alive(Incarnation::FIRST);

    /// The state that a node announces of itself.
    #[must_use]
    pub const fn alive(incarnation: Incarnation) -> Self {
        Self { incarnation, health: Health::Alive }
    }
}

/// A membership update that travels along with messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rumour {
    /// The node that the update is about.
    pub node: NodeId,
    /// Its new state.
    pub state: MemberState,
}

impl Rumour {
    /// Bytes on the wire.
    pub const BYTES: usize = 11;
}

wire!(struct Incarnation { life, objections });
wire!(enum Health { 0 => Alive, 1 => Suspect, 2 => Dead });
wire!(struct MemberState { incarnation, health });
wire!(struct Rumour { node, state });
