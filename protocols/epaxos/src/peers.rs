//! What the peers have committed, and which of them are connected. Only progress depends on the second.

use qlab_kernel::{NodeId, NodeSet};

use crate::ids::{Id, Prefix};
use crate::step::Step;
use crate::ticks::TIMEOUT_TICKS;

/// The largest back-off of an owner, in timeouts. It limits how long a slow owner blocks the keys of its instance.
const OWNER_BACK_OFF_MAX: u64 = 32;
/// Ticks after which a back-off is halved. The slowest owner proposes again sooner.
const DECAY_TICKS: u64 = 4 * OWNER_BACK_OFF_MAX * TIMEOUT_TICKS;
/// Ticks for which a connection or a fetch counts as recent. They bridge the silence of a peer during a slow sync.
const RECENT_TICKS: u64 = 8 * TIMEOUT_TICKS;

#[derive(Debug)]
pub(crate) struct Peers(Vec<Peer>);

#[derive(Debug, Default)]
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    /// Instances whose commits are durable there.
    committed: Prefix,
    /// The same at the end of the last tick. Newer commits are probably still on their way to this replica.
    pub(crate) overdue: Prefix,
    pub(crate) discarded: Prefix,
    /// Whether a message of it has arrived since this replica started.
    has_sent: bool,
    /// Ticks since its last step, apart from those of reads.
    silent_ticks: u64,
    /// Ticks since it was last connected.
    disconnected_ticks: u64,
    /// Ticks since its last fetch.
    fetch_ticks: Option<u64>,
    /// Ticks since its last proposal or commit of an instance of its own.
    work_ticks: Option<u64>,
    /// Whether it gets the reports of this replica.
    receives: bool,
    has_majority: bool,
    /// Further timeouts before the first recovery of its instances, and the ticks since their last increase.
    back_off: u64,
    back_off_ticks: u64,
}

impl Peers {
    /// Peers count as connected until a timeout has passed.
    pub(crate) fn new(nodes: NodeSet) -> Self {
        Self(nodes.iter().map(|node| Peer { node, receives: true, ..Peer::default() }).collect())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Peer> {
        self.0.iter()
    }

    fn get_mut(&mut self, node: NodeId) -> &mut Peer {
        self.0.iter_mut().find(|peer| peer.node == node).expect("the replica is a peer")
    }

    /// Returns whether this is the first message of the peer since this replica started.
    pub(crate) fn on_message(&mut self, from: NodeId) -> bool {
        !std::mem::replace(&mut self.get_mut(from).has_sent, true)
    }

    /// A report may wait behind other steps, so these count too. Reads do not: they continue while the peer's disk is stalled.
    pub(crate) fn on_step(&mut self, from: NodeId, step: &Step) {
        if !matches!(step, Step::Read { .. } | Step::ReadOk { .. }) {
            self.get_mut(from).silent_ticks = 0;
        }
        if matches!(step, Step::Proposal { id, .. } | Step::Commit { id, .. } if id.owner() == from) {
            self.get_mut(from).work_ticks = Some(0);
        }
        if matches!(step, Step::Fetch { .. } | Step::FetchRegisters { .. }) {
            self.get_mut(from).fetch_ticks = Some(0);
        }
    }

    pub(crate) fn on_progress(
        &mut self,
        from: NodeId,
        committed: &Prefix,
        discarded: &Prefix,
        receives: bool,
        has_majority: bool,
    ) {
        let peer = self.get_mut(from);
        peer.committed.join(committed);
        peer.discarded.join(discarded);
        (peer.receives, peer.has_majority) = (receives, has_majority);
    }

    /// A proposal of this owner has become a no-op.
    pub(crate) fn on_no_op(&mut self, owner: NodeId) {
        if let Some(peer) = self.0.iter_mut().find(|peer| peer.node == owner && peer.can_commit()) {
            (peer.back_off, peer.back_off_ticks) = (OWNER_BACK_OFF_MAX.min(2 * peer.back_off + 1), 0);
        }
    }

    pub(crate) fn back_off(&self, owner: NodeId) -> u64 {
        match self.iter().find(|peer| peer.node == owner && peer.can_commit()) {
            Some(peer) if peer.work_ticks.is_some_and(|ticks| ticks < TIMEOUT_TICKS) => OWNER_BACK_OFF_MAX,
            Some(peer) => peer.back_off,
            None => 0,
        }
    }

    pub(crate) fn tick(&mut self) {
        for peer in &mut self.0 {
            peer.disconnected_ticks = if peer.is_connected() { 0 } else { peer.disconnected_ticks + 1 };
            peer.fetch_ticks = peer.fetch_ticks.map(|ticks| ticks + 1);
            peer.work_ticks = peer.work_ticks.map(|ticks| ticks + 1);
            peer.silent_ticks += 1;
            peer.overdue.join(&peer.committed);
            peer.back_off_ticks += 1;
            if peer.back_off_ticks.is_multiple_of(DECAY_TICKS) {
                peer.back_off /= 2;
            }
        }
    }

    /// The peers with a link that works in both directions.
    pub(crate) fn connected(&self) -> NodeSet {
        self.select(Peer::is_connected)
    }

    pub(crate) fn recently_connected(&self) -> NodeSet {
        self.select(|peer| peer.is_connected() || peer.disconnected_ticks < RECENT_TICKS)
    }

    /// The peers that are connected or have fetched recently.
    pub(crate) fn awaited(&self) -> NodeSet {
        self.select(|peer| peer.is_connected() || peer.fetch_ticks.is_some_and(|ticks| ticks < RECENT_TICKS))
    }

    /// The peers that have committed this instance and all earlier ones of its owner.
    pub(crate) fn holders(&self, id: Id) -> NodeSet {
        self.select(|peer| peer.committed.contains(id))
    }

    fn select(&self, is_wanted: impl Fn(&Peer) -> bool) -> NodeSet {
        self.iter().filter(|peer| is_wanted(peer)).map(|peer| peer.node).collect()
    }
}

impl Peer {
    pub(crate) const fn reports(&self) -> bool {
        self.silent_ticks < TIMEOUT_TICKS
    }

    const fn is_connected(&self) -> bool {
        self.reports() && self.receives
    }

    const fn can_commit(&self) -> bool {
        self.is_connected() && self.has_majority
    }
}
