//! The instances that a replica holds, in one row for each owner.

use std::collections::VecDeque;
use std::ops::Range;

use qlab_kernel::{Lsn, NodeId, Time};
use qlab_parts::own_sessions::Client;

use crate::ids::{Ballot, Id, Prefix};
use crate::record::{Decision, Floor, Proposal, Vote};

/// All instances that are not discarded. Each of `floor.discarded`, `committed`, `known` and `named` covers the one before.
#[derive(Debug, Default)]
pub(crate) struct Instances {
    rows: Vec<VecDeque<Option<Box<Instance>>>>,
    pub(crate) floor: Floor,
    pub(crate) committed: Prefix,
    /// Instances whose keys are known: the proposal has arrived, or the instance is a no-op.
    pub(crate) known: Prefix,
    /// Instances that are known to exist.
    pub(crate) named: Prefix,
    /// Memory of the instances.
    bytes: usize,
    /// `Bounds::ahead_instances`.
    ahead_max: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Instance {
    pub(crate) proposal: Option<Proposal>,
    /// `bal`: the highest ballot that the replica has joined.
    pub(crate) promised: Ballot,
    pub(crate) vote: Vote,
    /// Set once the instance is committed.
    pub(crate) decision: Option<Decision>,
    pub(crate) first_record: Option<Lsn>,
    /// The writes of the proposal, sorted by place and then by position.
    pub(crate) writes: Vec<Write>,
    /// Number of registers in which the instance is pending.
    pub(crate) pending: usize,
    /// Whether the commit survives any crash, and the keys of all dependencies are known.
    pub(crate) is_ready: bool,
    /// Whether a `Waiting` step has named the instance.
    pub(crate) has_many_votes: bool,
    /// The latest stage in which the recovery of the promised ballot has asked this replica; 0 if it has not.
    pub(crate) recovery_stage: u8,
    /// Ticks for which the instance has stayed uncommitted in that ballot and stage.
    pub(crate) ticks: u64,
    /// The client of each write, by position, unless the write was skipped. Empty except in the incarnation that proposed the instance.
    pub(crate) clients: Vec<Option<Client>>,
    pub(crate) proposed_at: Time,
}

/// One write of a proposal.
#[derive(Debug)]
pub(crate) struct Write {
    /// The place of its register.
    pub(crate) place: usize,
    /// Its number in the batch, from 0.
    pub(crate) position: usize,
    /// Its bytes in the batch.
    pub(crate) bytes: Range<usize>,
}

impl Instances {
    pub(crate) fn new(owners: usize, ahead_max: u64) -> Self {
        Self { rows: (0..owners).map(|_| VecDeque::new()).collect(), ahead_max, ..Self::default() }
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the instance can be held: its owner exists, and it is neither discarded nor too far ahead.
    pub(crate) fn admits(&self, id: Id) -> bool {
        self.position(id).is_some() && id.number() <= self.committed.end(id.owner()) + self.ahead_max
    }

    pub(crate) fn get(&self, id: Id) -> Option<&Instance> {
        let (row, at) = self.position(id)?;
        self.rows[row].get(at)?.as_deref()
    }

    /// An instance that must be held.
    pub(crate) fn held(&self, id: Id) -> &Instance {
        self.get(id).expect("the instance is held")
    }

    /// An instance that must not be discarded. It is created if necessary.
    pub(crate) fn entry(&mut self, id: Id) -> &mut Instance {
        let (row, at) = self.position(id).expect("the instance is not discarded");
        let row = &mut self.rows[row];
        if row.len() <= at {
            row.resize_with(at + 1, || None);
            self.named.insert(id);
        }
        row[at].get_or_insert_with(|| {
            self.bytes += size_of::<Instance>();
            Box::default()
        })
    }

    fn position(&self, id: Id) -> Option<(usize, usize)> {
        let row = usize::from(id.owner().0);
        let at = id.number().checked_sub(self.floor.discarded.end(id.owner()) + 1)?;
        (row < self.rows.len()).then_some((row, at as usize))
    }

    pub(crate) fn decision(&self, id: Id) -> Option<&Decision> {
        self.get(id)?.decision.as_ref()
    }

    pub(crate) fn set_proposal(&mut self, id: Id, proposal: Proposal, writes: Vec<Write>) {
        let instance = self.entry(id);
        assert!(instance.proposal.is_none(), "a proposal is stored once");
        (instance.proposal, instance.writes) = (Some(proposal), writes);
        self.bytes += self.held(id).proposal_bytes();
    }

    /// The instances of an owner in `prefix` that are not committed here.
    pub(crate) fn uncommitted(&self, owner: NodeId, prefix: &Prefix) -> impl Iterator<Item = Id> {
        let ids =
            (self.committed.end(owner) + 1..=prefix.end(owner)).map(move |number| Id::new(owner, number));
        ids.take(self.ahead_max as usize).filter(|id| self.decision(*id).is_none())
    }

    /// Extends `known` and `committed` as far as the owner's row allows.
    pub(crate) fn advance(&mut self, owner: NodeId) {
        let next = |prefix: &Prefix| Id::new(owner, prefix.end(owner) + 1);
        while self.get(next(&self.known)).is_some_and(|it| it.proposal.is_some() || it.decision.is_some()) {
            self.known.insert(next(&self.known));
        }
        while self.decision(next(&self.committed)).is_some() {
            self.committed.insert(next(&self.committed));
        }
    }

    /// Removes an instance and all earlier ones of its owner.
    pub(crate) fn discard_up_to(&mut self, id: Id) {
        let Some((row, at)) = self.position(id) else { return };
        let row = &mut self.rows[row];
        for instance in row.drain(..row.len().min(at + 1)).flatten() {
            self.bytes -= size_of::<Instance>() + instance.proposal_bytes();
        }
        for prefix in [&mut self.floor.discarded, &mut self.committed, &mut self.known, &mut self.named] {
            prefix.insert(id);
        }
        self.advance(id.owner());
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Id, &Instance)> {
        (0..).map(NodeId).zip(&self.rows).flat_map(|(owner, row)| {
            let numbered = (self.floor.discarded.end(owner) + 1..).zip(row);
            numbered.filter_map(move |(number, it)| Some((Id::new(owner, number), it.as_deref()?)))
        })
    }
}

impl Instance {
    /// The initial dependencies. The proposal must be known.
    pub(crate) fn initial(&self) -> &Prefix {
        &self.proposal.as_ref().expect("the proposal is known").initial
    }

    /// The committed dependencies.
    pub(crate) fn dependencies(&self) -> Option<&Prefix> {
        self.decision.as_ref()?.dependencies()
    }

    /// Whether the decision needs a proposal that has not arrived.
    pub(crate) fn lacks_proposal_for(&self, decision: &Decision) -> bool {
        self.proposal.is_none() && *decision != Decision::NoOp
    }

    /// The places of its registers, each once.
    pub(crate) fn places(&self) -> impl Iterator<Item = usize> {
        self.writes.chunk_by(|a, b| a.place == b.place).map(|writes| writes[0].place)
    }

    /// Its writes of one register in order, each with its client if that waits here.
    pub(crate) fn writes_of(&self, place: usize) -> impl Iterator<Item = (Option<Client>, &[u8])> {
        let batch = self.proposal.as_ref().map_or(&[][..], |proposal| proposal.writes.bytes());
        at_place(&self.writes, place)
            .map(|write| (self.clients.get(write.position).copied().flatten(), &batch[write.bytes.clone()]))
    }

    /// Removes the clients that wait for its writes of one register.
    pub(crate) fn take_clients(&mut self, place: usize) -> impl Iterator<Item = Client> {
        let Self { writes, clients, .. } = self;
        at_place(writes, place).filter_map(|write| clients.get_mut(write.position)?.take())
    }

    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        self.places().any(|place| other.writes_of(place).next().is_some())
    }

    pub(crate) fn proposal_bytes(&self) -> usize {
        self.proposal.as_ref().map_or(0, |proposal| proposal.writes.len()) + size_of_val(&self.writes[..])
    }
}

fn at_place(writes: &[Write], place: usize) -> impl Iterator<Item = &Write> {
    let first = writes.partition_point(|write| write.place < place);
    writes[first..].iter().take_while(move |write| write.place == place)
}
