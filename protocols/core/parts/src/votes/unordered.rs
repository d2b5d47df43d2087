//! The votes on a read that is not ordered (Castro and Liskov, OSDI '99, §5.1).
//!
//! The client asks at least 2f + 1 replicas, its *readers*, and accepts a result that 2f + 1 have returned, from whichever entries. The
//! leader is the *replier*: it sends long values, and the others their digests. It can delay clients anyway, so no other replica gains that
//! power. If it withholds a value, all readers send values for a while. Another value is no fault yet, because a correct leader is often
//! ahead of the others. The ordered attempt shows whether it lies.
//!
//! The attempt ends in a *conflict* once no result can get 2f + 1 votes. Among correct replicas that takes a write to the same key, which some
//! have executed and others have not. If 2f + 1 have answered and disagree, the other readers may be faulty, so they get only as long again
//! as the read has taken. Every later attempt is ordered, and needs only f + 1 answers. So neither a silent replica nor one that a primary has
//! cut off can keep a read from its answer.

use std::time::Duration;

use qlab_kernel::client::{Form, long_value_digest};
use qlab_kernel::{Index, NodeId, NodeSet, Time, mutant};

/// The share of conflicts above which reads are ordered at once. Each conflict costs both kinds of read, and keeps a busy client from
/// choosing its readers.
const CONFLICT_SHARE_MAX: f32 = 0.05;
/// Weight of the latest attempt in that share. Conflicts come in bursts, while a replica lags.
const LATEST_WEIGHT: f32 = 1.0 / 512.0;
/// So many reads are then ordered, before the client tries again.
const ORDERED_READS: u32 = 8192;
/// Reads without a replier after its first failure. They double with each further one.
const DISTRUSTED_READS: u64 = 256;
/// The shortest wait for the last readers: about the time that a busy process waits for a processor.
const GRACE_MIN: Duration = Duration::from_millis(2);

/// Where an unordered read goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Readers {
    /// The replicas that get it.
    pub replicas: NodeSet,
    /// The one that sends long values; `None` if all do.
    pub replier: Option<NodeId>,
}

impl Readers {
    /// The form in which a replica is to answer.
    #[must_use]
    pub fn form(&self, replica: NodeId) -> Form {
        if self.replier.is_none_or(|replier| replier == replica) { Form::Values } else { Form::Digests }
    }
}

/// What a client has learnt from its unordered reads.
#[derive(Debug, Default)]
pub(super) struct Experience {
    conflict_share: f32,
    /// The reads that are still to be ordered at once.
    ordered_reads: u32,
    /// How often a replier has failed, and the reads that still go without one.
    failures: u32,
    distrusted_reads: u64,
}

impl Experience {
    /// The readers of the next read; `None` if it should be ordered at once. A session needs one attempt under each leader, which asks
    /// the backups for digests.
    pub(super) fn readers(
        &mut self,
        replicas: NodeSet,
        leader: Option<NodeId>,
        has_attempted: bool,
    ) -> Option<Readers> {
        if self.has_many_conflicts() && has_attempted {
            self.ordered_reads -= 1;
            return None;
        }
        self.distrusted_reads = self.distrusted_reads.saturating_sub(1);
        let replier = leader.filter(|leader| replicas.contains(*leader) && self.distrusted_reads == 0);
        Some(Readers { replicas, replier })
    }

    pub(super) const fn has_many_conflicts(&self) -> bool {
        self.ordered_reads > 0
    }

    /// An attempt has ended.
    pub(super) fn note(&mut self, is_conflict: bool) {
        if !self.has_many_conflicts() {
            self.conflict_share += (f32::from(is_conflict) - self.conflict_share) * LATEST_WEIGHT;
            if self.conflict_share > CONFLICT_SHARE_MAX {
                (self.conflict_share, self.ordered_reads) = (0.0, ORDERED_READS);
            }
        }
    }

    /// The replier has not sent a value on whose digest enough replicas agree.
    pub(super) fn distrust_replier(&mut self) {
        if self.distrusted_reads == 0 {
            self.distrusted_reads = DISTRUSTED_READS << self.failures.min(16);
            self.failures += 1;
        }
    }
}

/// The answers to one read. Only the first of each reader counts.
#[derive(Debug)]
pub(super) struct Tally {
    readers: Readers,
    /// 2f + 1.
    needed: usize,
    sent: Time,
    pub(super) answered: NodeSet,
    results: Vec<Counted>,
}

#[derive(Debug)]
struct Counted {
    status: u8,
    /// That of a long value.
    digest: Option<[u8; 32]>,
    /// A long value is kept only if it comes from the replier, or completes the votes.
    value: Option<Box<[u8]>>,
    /// The lowest that a voter has named.
    index: Index,
    voters: usize,
}

/// One replica's result, borrowed from its frame.
pub(super) struct Vote<'a> {
    pub(super) index: Index,
    pub(super) status: u8,
    pub(super) form: Form,
    pub(super) bytes: &'a [u8],
}

/// How an attempt has ended.
pub(super) enum End<'a> {
    Accepted { index: Index, status: u8, value: &'a [u8] },
    Conflict,
}

impl Tally {
    /// `matching` is f + 1.
    pub(super) fn new(readers: Readers, matching: usize, sent: Time) -> Self {
        let needed = mutant!(2 * matching - 1, "votes: f + 1 unordered answers are enough", matching);
        Self { readers, needed, sent, answered: NodeSet::EMPTY, results: Vec::new() }
    }

    /// Counts a result, or with `None` a refusal. Returns whether exactly 2f + 1 readers have now answered.
    pub(super) fn count(&mut self, from: NodeId, vote: Option<&Vote<'_>>) -> bool {
        if !self.readers.replicas.contains(from) || !self.answered.insert(from) {
            return false;
        }
        if let Some(vote) = vote {
            self.add(from, vote);
        }
        self.answered.len() == self.needed
    }

    fn add(&mut self, from: NodeId, &Vote { index, status, form, bytes }: &Vote<'_>) {
        let (digest, value) = match form {
            Form::Values => (long_value_digest(bytes), Some(bytes)),
            Form::Digests
                if self.readers.form(from) == form
                    && let Ok(digest) = bytes.try_into() =>
            {
                (Some(digest), None)
            }
            Form::Digests => return,
        };
        let is_equal = |it: &Counted| {
            let is_same = it.digest == digest && (digest.is_some() || it.value.as_deref() == value);
            it.status == status
                && mutant!(is_same, "votes: unordered results match although their values differ", true)
        };
        let place = self.results.iter().position(is_equal).unwrap_or_else(|| {
            self.results.push(Counted { status, digest, value: None, index, voters: 0 });
            self.results.len() - 1
        });
        let counted = &mut self.results[place];
        (counted.voters, counted.index) = (counted.voters + 1, counted.index.min(index));
        let is_kept = digest.is_none() || self.readers.replier == Some(from) || counted.voters >= self.needed;
        if is_kept && counted.value.is_none() {
            counted.value = value.map(Box::from);
        }
    }

    /// The result that 2f + 1 readers have returned.
    fn agreed(&self) -> Option<&Counted> {
        self.results.iter().find(|counted| counted.voters >= self.needed)
    }

    /// Whether only the value is missing, in an attempt that has not been accepted.
    pub(super) fn lacks_value(&self) -> bool {
        self.agreed().is_some()
    }

    /// `None` while the attempt goes on.
    pub(super) fn end(&self) -> Option<End<'_>> {
        let open = self.readers.replicas.difference(self.answered);
        let most = self.results.iter().map(|counted| counted.voters).max().unwrap_or(0);
        match self.agreed() {
            Some(&Counted { index, status, value: Some(ref value), .. }) => {
                Some(End::Accepted { index, status, value })
            }
            Some(_) if self.readers.replier.is_some_and(|replier| open.contains(replier)) => None,
            None if most + open.len() >= self.needed => None,
            _ => Some(End::Conflict),
        }
    }

    /// Until when the last readers may answer, if 2f + 1 have just done so. `None` if these agree.
    pub(super) fn grace(&self, now: Time) -> Option<Time> {
        self.agreed().is_none().then(|| now + now.since(self.sent).max(GRACE_MIN))
    }
}

#[cfg(test)]
mod tests;
