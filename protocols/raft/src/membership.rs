//! Who votes: the configurations in a log, and their quorums (Raft §6; thesis §4.2.1, §4.3).

use qlab_kernel::{Index, NodeId, NodeSet, mutant, wire};

/// A configuration of the cluster. A replica uses the latest one in its log, committed or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The voters; in a joint configuration the new ones.
    pub voters: NodeSet,
    /// The old voters in a joint configuration, and otherwise empty.
    pub outgoing: NodeSet,
    /// Replicas that receive the log, but count in no quorum.
    pub learners: NodeSet,
}

wire!(struct Membership { voters, outgoing, learners });

impl Membership {
    /// These voters alone.
    #[must_use]
    pub const fn of(voters: NodeSet) -> Self {
        Self { voters, outgoing: NodeSet::EMPTY, learners: NodeSet::EMPTY }
    }

    /// Whether every decision needs a majority of the old voters and a majority of the new ones.
    #[must_use]
    pub const fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `node` counts in a quorum.
    #[must_use]
    pub(crate) fn has_voter(&self, node: NodeId) -> bool {
        self.voters.union(self.outgoing).contains(node)
    }

    /// The replicas that receive the log.
    #[must_use]
    pub const fn replicas(&self) -> NodeSet {
        self.voters.union(self.outgoing).union(self.learners)
    }

    /// Whether `nodes` can elect a leader or commit an entry.
    #[must_use]
    pub const fn is_quorum(&self, nodes: NodeSet) -> bool {
        self.voters.has_majority_in(nodes) && (!self.is_joint() || self.outgoing.has_majority_in(nodes))
    }
}

impl std::fmt::Display for Membership {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_joint() {
            write!(f, "{} and ", self.outgoing)?;
        }
        write!(f, "{}", self.voters)?;
        if self.learners.is_empty() { Ok(()) } else { write!(f, " with learners {}", self.learners) }
    }
}

/// The configurations of a log, each with the index from which it holds. They stay when their entries leave memory, because a snapshot
/// that is still being written or sent needs the one at its index. A restart drops those before the latest snapshot.
#[derive(Debug)]
pub(crate) struct Memberships {
    /// Holds before the first of `later`. It is committed: the initial configuration, or that of a snapshot.
    base: Membership,
    later: Vec<(Index, Membership)>,
}

impl Memberships {
    pub(crate) const fn new(initial: Membership) -> Self {
        Self { base: initial, later: Vec::new() }
    }

    /// The configuration in use.
    pub(crate) fn latest(&self) -> Membership {
        self.later.last().map_or(self.base, |(_, membership)| *membership)
    }

    /// Whether the configuration in use is among the entries up to `commit`.
    pub(crate) fn is_committed(&self, commit: Index) -> bool {
        self.later.last().is_none_or(|(index, _)| *index <= commit)
    }

    /// The configuration of the log up to `index`, which must not be before the latest snapshot that was installed or recovered.
    pub(crate) fn at(&self, index: Index) -> Membership {
        self.later.iter().rfind(|(from, _)| *from <= index).map_or(self.base, |(_, membership)| *membership)
    }

    /// The configuration that the entry at `index` holds, if it holds one.
    pub(crate) fn in_entry(&self, index: Index) -> Option<Membership> {
        let latest = self.later.iter().rfind(|(from, _)| *from <= index);
        latest.filter(|(from, _)| *from == index).map(|(_, membership)| *membership)
    }

    /// The entry at `index` is now the last one of the log. The configurations of the entries that it replaces no longer count.
    pub(crate) fn put(&mut self, index: Index, membership: Option<Membership>) {
        let removed_from = mutant!(index, "raft: a configuration outlives its entry", Index(u64::MAX));
        self.later.retain(|(from, _)| *from < removed_from);
        self.later.extend(membership.map(|membership| (index, membership)));
    }

    /// A snapshot with this configuration replaces the entries up to `index`, and if `replaces_log` all later ones, too.
    pub(crate) fn restore(&mut self, index: Index, membership: Membership, replaces_log: bool) {
        self.later.retain(|(from, _)| *from > index && !replaces_log);
        self.base = mutant!(membership, "raft: a snapshot does not restore its configuration", self.base);
    }
}
