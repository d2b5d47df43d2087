//! The votes on one command.

use std::collections::BTreeMap;

use qlab_kernel::client::{Form, long_value_digest};
use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_kernel::{Index, NodeId, NodeSet, Term, mutant};

use super::unordered::Tally;

/// The highest rank of a vote.
const RANK_MAX: u32 = 20;

/// One replica's result for a command, borrowed from its frame.
#[derive(Debug)]
pub(super) struct ReplicaResult<'a> {
    pub(super) index: Index,
    /// The view in which the replica executed the command tentatively; `None` if the command is committed.
    pub(super) view: Option<Term>,
    pub(super) status: u8,
    pub(super) body: ResultBody<'a>,
}

#[derive(Debug)]
pub(super) enum ResultBody<'a> {
    /// The result of a write.
    Number(u64),
    /// The result of a query.
    Value(&'a [u8]),
    /// That of a query with a long value.
    Digest([u8; 32]),
}

impl<'a> ResultBody<'a> {
    /// `None` for a digest of the wrong length.
    pub(super) fn of_read(bytes: &'a [u8], form: Form) -> Option<Self> {
        match form {
            Form::Values => Some(long_value_digest(bytes).map_or(Self::Value(bytes), Self::Digest)),
            Form::Digests => bytes.try_into().ok().map(Self::Digest),
        }
    }
}

/// The results that the replicas returned for one command.
#[derive(Debug, Default)]
pub(super) struct Slot {
    /// The first result. Correct replicas return no other, so the usual case allocates no list.
    first: Option<CountedResult>,
    /// Results that differ from the first. Each has a voter.
    others: Vec<CountedResult>,
    busy: NodeSet,
    is_answered: bool,
    is_asked: bool,
    /// The first attempt of a read, while it waits for unordered answers.
    pub(super) unordered: Option<Tally>,
    /// The entry of each replica's latest vote of each rank.
    ranked: BTreeMap<(NodeId, u32), Index>,
    /// The replica whose long value is kept until digests confirm it.
    pub(super) replier: Option<NodeId>,
    kept: Option<Box<Kept>>,
    /// Whether enough replicas have agreed on a digest in this attempt, but not on the kept value.
    lacks_value: bool,
}

/// The replier's latest long value.
#[derive(Debug)]
struct Kept {
    digest: [u8; 32],
    value: Box<[u8]>,
}

/// A result, and the replicas that returned it.
#[derive(Debug)]
struct CountedResult {
    index: Index,
    view: Option<Term>,
    status: u8,
    body: Body,
    voters: NodeSet,
    /// The voters that have returned nothing since.
    newest_of: NodeSet,
}

#[derive(Debug, PartialEq, Eq)]
enum Body {
    Number(u64),
    Value(Box<[u8]>),
    /// That of a long value.
    Digest([u8; 32]),
}

impl Slot {
    /// The client sends the command. Returns whether it does so for the first time. If the command was answered before, the client
    /// did not receive that answer, and voting starts again.
    pub(super) fn ask(&mut self) -> bool {
        if self.is_answered {
            *self = Self { is_asked: true, ..Self::default() };
        }
        !std::mem::replace(&mut self.is_asked, true)
    }

    /// A result is accepted, and no further one counts.
    pub(super) fn close(&mut self) {
        *self = Self { is_answered: true, is_asked: true, ..Self::default() };
    }

    pub(super) const fn is_answered(&self) -> bool {
        self.is_answered
    }

    /// The command is sent again. Returns whether the last attempt has lacked only a value.
    pub(super) fn end_attempt(&mut self) -> bool {
        let unordered = self.unordered.take();
        std::mem::take(&mut self.lacks_value) || unordered.is_some_and(|tally| tally.lacks_value())
    }

    /// Counts a replica's result, unless the slot is closed. Returns whether enough replicas have returned the same one: `matching`
    /// (f + 1) for committed results, 2f + 1 if some are tentative.
    pub(super) fn vote(&mut self, from: NodeId, result: &ReplicaResult<'_>, matching: usize) -> bool {
        if self.is_answered {
            return false;
        }
        self.count(from, result);
        mutant!("votes: a client accepts the result of a single replica", matching = 1);
        self.is_accepted(from, matching)
    }

    pub(super) fn keep(&mut self, digest: [u8; 32], value: &[u8]) {
        self.kept = (value.len() <= VALUE_BYTES_MAX).then(|| Box::new(Kept { digest, value: value.into() }));
    }

    /// Enough replicas agree on this digest. Returns its value if that is kept.
    pub(super) fn await_value(&mut self, digest: &[u8; 32]) -> Option<&[u8]> {
        let kept = self.kept.as_ref().filter(|kept| kept.digest == *digest);
        self.lacks_value = kept.is_none();
        kept.map(|kept| &*kept.value)
    }

    /// The replicas that have returned a result; `None` once one is accepted.
    pub(super) fn voters(&self) -> Option<NodeSet> {
        let voters = self.first.iter().chain(&self.others).map(|counted| counted.voters);
        (!self.is_answered).then(|| voters.fold(NodeSet::EMPTY, NodeSet::union))
    }

    /// Counts a replica that is busy. Returns true when `matching` replicas are busy, and then starts to count again.
    pub(super) fn is_busy(&mut self, from: NodeId, matching: usize) -> bool {
        if self.is_answered {
            return false;
        }
        self.busy.insert(from);
        let enough = self.busy.len() >= matching;
        if enough {
            self.busy = NodeSet::EMPTY;
        }
        enough
    }

    /// Whether enough replicas agree with the newest result of `from`.
    fn is_accepted(&self, from: NodeId, matching: usize) -> bool {
        let results = || self.first.iter().chain(&self.others);
        let newest =
            results().find(|counted| counted.newest_of.contains(from)).expect("its vote was counted");
        let agreeing =
            || results().filter(|counted| std::ptr::eq(*counted, newest) || counted.agrees_with(newest));
        let committed = agreeing().find(|counted| counted.view.is_none());
        let committed = committed.map_or(0, |counted| counted.voters.len());
        // A replica that reports the command as committed also supports those that executed it tentatively, in whatever view.
        let tentative =
            agreeing().filter(|counted| counted.view.is_some()).map(|counted| counted.voters.len());
        let needed = mutant!(2 * matching - 1, "votes: f + 1 tentative answers are enough", matching);
        committed >= matching || tentative.max().is_some_and(|voters| voters + committed >= needed)
    }

    /// Adds a replica's vote in place of those for the same entry and of the same rank.
    fn count(&mut self, from: NodeId, result: &ReplicaResult<'_>) {
        let outranked = self.rank(from, result.index);
        let mut is_known = false;
        for counted in self.first.iter_mut().chain(&mut self.others) {
            if !is_known && counted.matches(result) {
                counted.voters.insert(from);
                counted.newest_of.insert(from);
                is_known = true;
            } else {
                counted.newest_of.remove(from);
                if counted.index == result.index || Some(counted.index) == outranked {
                    counted.voters.remove(from);
                }
            }
        }
        self.drop_unsupported();
        if !is_known {
            self.add(CountedResult::new(from, result));
        }
    }

    /// Notes the rank of a replica's new vote. Returns the entry of its last one with that rank.
    fn rank(&mut self, from: NodeId, index: Index) -> Option<Index> {
        let previous =
            self.first.iter().chain(&self.others).find(|counted| counted.newest_of.contains(from))?;
        let rank = (previous.index.0 ^ index.0).checked_ilog2()?.min(RANK_MAX);
        self.ranked.insert((from, rank), index)
    }

    fn drop_unsupported(&mut self) {
        self.first.take_if(|counted| counted.voters.is_empty());
        if !self.others.is_empty() {
            self.others.retain(|counted| !counted.voters.is_empty());
        }
    }

    fn add(&mut self, counted: CountedResult) {
        if self.first.is_none() {
            self.first = Some(counted);
        } else {
            self.others.push(counted);
        }
    }
}

impl CountedResult {
    fn new(from: NodeId, result: &ReplicaResult<'_>) -> Self {
        let body = match result.body {
            ResultBody::Number(number) => Body::Number(number),
            ResultBody::Value(value) => Body::Value(value.into()),
            ResultBody::Digest(digest) => Body::Digest(digest),
        };
        let ReplicaResult { index, view, status, .. } = *result;
        let voters = [from].into_iter().collect();
        Self { index, view, status, body, voters, newest_of: voters }
    }

    /// Whether both have the same content. Their views may differ.
    fn agrees_with(&self, other: &Self) -> bool {
        (self.index, self.status, &self.body) == (other.index, other.status, &other.body)
    }

    fn matches(&self, result: &ReplicaResult<'_>) -> bool {
        let body = match (&self.body, &result.body) {
            (Body::Number(known), ResultBody::Number(number)) => known == number,
            (Body::Value(known), ResultBody::Value(value)) => **known == **value,
            (Body::Digest(known), ResultBody::Digest(digest)) => known == digest,
            _ => false,
        };
        body && (self.index, self.view, self.status) == (result.index, result.view, result.status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of a read whose value changes with each entry.
    fn result(index: u64, view: Option<Term>) -> ReplicaResult<'static> {
        ReplicaResult { index: Index(index), view, status: 0, body: ResultBody::Number(index) }
    }

    #[test]
    fn a_command_in_every_entry_is_accepted_despite_lost_answers_and_delays_of_many_attempts() {
        for view in [None, Some(Term(0))] {
            let mut slot = Slot::default();
            let is_accepted = (0..1_000).any(|time| {
                if time % 10 == 0 {
                    slot.ask();
                }
                // Replica n is 35 n entries late, and its first 3 n answers are lost.
                let mut arrivals = (0..3).filter(|node| time >= 38 * node);
                arrivals.any(|node| slot.vote(NodeId(node as u16), &result(time - 35 * node, view), 2))
            });
            assert!(is_accepted, "{view:?}");
        }
    }

    #[test]
    fn one_replica_neither_fills_the_slot_nor_counts_twice() {
        let mut slot = Slot::default();
        for time in 0..1_000_u64 {
            if time % 10 == 0 {
                slot.ask();
            }
            assert!(!slot.vote(
                NodeId(0),
                &result(
                    time.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (time % 64),
                    (time % 3 > 0).then_some(Term(time))
                ),
                2
            ));
            assert!(slot.first.iter().chain(&slot.others).count() <= RANK_MAX as usize + 2);
        }
    }
}
