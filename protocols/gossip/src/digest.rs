//! Digests: compact summaries of the entries that a node knows.

use qlab_kernel::fields::List;
use qlab_kernel::{Reader, Sink, Wire, WireError, mutant, wire};

use crate::Actor;
use crate::delta::Delta;

/// A node's knowledge of one writer: all entries up to `version`, except the tombstones up to `collected`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The writer.
    pub origin: Actor,
    /// Tombstones up to this version are collected: the keys that they deleted are absent.
    pub collected: u64,
    /// The highest version known.
    pub version: u64,
    /// Hash of the versions of the entries held. Nodes with equal `collected` and `version` may hold different entries: an entry
    /// that a later one replaced is no longer sent, and the later one may not have fitted into the message.
    pub fingerprint: u64,
}

/// Bytes of a summary on the wire.
pub(crate) const SUMMARY_BYTES: usize = 30;

impl Summary {
    /// The summary of a writer of which nothing is known.
    #[must_use]
    pub const fn unknown(origin: Actor) -> Self {
        Self { origin, collected: 0, version: 0, fingerprint: 0 }
    }

    /// Whether a node with `theirs` may lack a deletion whose tombstone is collected here. It must then receive the writer's
    /// entries again from the beginning.
    #[must_use]
    pub(crate) const fn requires_restart_of(&self, theirs: &Self) -> bool {
        self.collected > theirs.collected && self.collected > theirs.version
    }

    /// Whether a node with this summary has updates for a node with `theirs`.
    #[must_use]
    pub(crate) fn has_updates_for(&self, theirs: &Self) -> bool {
        self.collected > theirs.collected || (self.version > theirs.version && self.may_continue(theirs))
    }

    /// Whether both summaries cover the same versions but different entries. Each node then amends the other.
    #[must_use]
    pub(crate) fn differs_from(&self, theirs: &Self) -> bool {
        let same = (self.collected, self.version) == (theirs.collected, theirs.version);
        mutant!("gossip: nodes with equal versions do not compare their entries", same = false);
        same && self.fingerprint != theirs.fingerprint
    }

    /// Whether a node with `theirs` may continue with the entries of this node. A node that receives a writer's entries again
    /// from the beginning must not, until it has caught up, accept entries from a node that has collected fewer tombstones. These
    /// entries may include deleted ones whose tombstones no node sends any more.
    fn may_continue(&self, theirs: &Self) -> bool {
        mutant!("gossip: entries are accepted from nodes that collected fewer tombstones", { return true });
        self.collected >= theirs.collected || theirs.version >= theirs.collected
    }

    /// How `delta` applies to this summary: it starts the writer's entries from the beginning (`Some(true)`), continues them
    /// (`Some(false)`), or does not apply (`None`).
    #[must_use]
    pub fn accepts(&self, delta: &Delta) -> Option<bool> {
        let Delta { origin, collected, version, .. } = *delta;
        let theirs = Self { collected, version, ..Self::unknown(origin) };
        if theirs.requires_restart_of(self) {
            let is_restart =
                mutant!(true, "gossip: entries reappear after their tombstones are collected", false);
            return (delta.after == 0).then_some(is_restart);
        }
        (delta.after <= self.version && theirs.may_continue(self)).then_some(false)
    }
}

wire!(struct Summary { origin, collected, version, fingerprint });

/// A node's knowledge of all writers from `from` on and before `until`. It knows nothing of a writer in this range that is not
/// listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The first writer of the range.
    pub from: Actor,
    /// The summaries, in ascending order of their writers.
    pub summaries: Vec<Summary>,
    /// The first writer after the range; `None` if the range has no end.
    pub until: Option<Actor>,
}

impl Digest {
    /// The summary of a writer in the range.
    #[must_use]
    pub fn summary(&self, origin: Actor) -> Summary {
        let at = self.summaries.binary_search_by_key(&origin, |summary| summary.origin);
        at.map_or(Summary::unknown(origin), |at| self.summaries[at])
    }
}

impl Wire for Digest {
    fn encode(&self, sink: &mut impl Sink) {
        self.from.encode(sink);
        Summaries::encode(&self.summaries, sink);
        self.until.encode(sink);
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let digest = Self {
            from: Actor::decode(reader)?,
            summaries: Summaries::decode(reader)?,
            until: Option::decode(reader)?,
        };
        let (first, last) = (digest.summaries.first(), digest.summaries.last());
        let ordered = first.is_none_or(|first| first.origin >= digest.from)
            && digest.until.is_none_or(|until| until > digest.from)
            && last.is_none_or(|last| digest.until.is_none_or(|until| last.origin < until));
        if ordered {
            Ok(digest)
        } else {
            Err(WireError::Invalid { what: "range of a digest", value: digest.summaries.len() as u64 })
        }
    }
}

/// The encoding of a list of summaries, whose writers must ascend.
pub(crate) struct Summaries;

impl Summaries {
    pub(crate) fn encode(summaries: &[Summary], sink: &mut impl Sink) {
        List::<{ usize::MAX }>::encode(summaries, sink);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Vec<Summary>, WireError> {
        let summaries: Vec<Summary> = List::<{ usize::MAX }>::decode(reader)?;
        if summaries.is_sorted_by(|before, after| before.origin < after.origin) {
            Ok(summaries)
        } else {
            Err(WireError::Invalid { what: "order of writers", value: summaries.len() as u64 })
        }
    }
}
