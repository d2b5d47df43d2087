//! A node's knowledge of the entries of every writer: Scuttlebutt's state (van Renesse, Dumitriu, Gough, Thomas, "Efficient
//! reconciliation and flow control for anti-entropy protocols", 2008), extended with deletion.
//!
//! A writer numbers its entries with versions, and only the newest entry of a key counts. Entries are sent in the order of their
//! versions, so two numbers describe a node's knowledge of a writer: all entries up to `version`, except the tombstones up to
//! `collected`, which are removed. A node that missed a deletion whose tombstone the sender has collected discards the writer's
//! entries and receives them again from the beginning. Therefore (`collected`, `version`) never decreases in lexicographic order,
//! though `version` may (S3), and deleted entries never come back (C6).
//!
//! An entry that a later one replaced is no longer sent. A node that received only a part of a writer's entries may therefore
//! hold older entries of some keys than another node with the same `version`, until it receives the rest. If the writer and all
//! nodes with the rest are gone, the rest never arrives. Summaries therefore carry a fingerprint, and nodes with equal versions
//! but different entries amend each other: the newer entry of a key wins, and an entry that may have been deleted does not count.

mod writer_entries;

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::Actor;
use crate::delta::encoded_bytes;
use crate::delta::{DELTA_HEADER_BYTES, Delta, Entry};
use crate::digest::{Digest, Summary};
use crate::key::Key;

use writer_entries::WriterEntries;

/// Maximum number of writers whose entries a node stores. Every life of every node is a writer.
pub(crate) const WRITERS_MAX: usize = 1 << 16;
/// The entries of all writers, in bounded memory.
#[derive(Debug)]
pub struct Store {
    entries_by_writer: BTreeMap<Actor, WriterEntries>,
    bytes: usize,
    bytes_max: usize,
}

impl Store {
    /// An empty store of at most `bytes_max` bytes, overhead included.
    #[must_use]
    pub const fn new(bytes_max: usize) -> Self {
        Self { entries_by_writer: BTreeMap::new(), bytes: 0, bytes_max }
    }

    /// Bytes in memory, overhead included.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Number of known writers.
    #[must_use]
    pub fn writers(&self) -> usize {
        self.entries_by_writer.len()
    }

    /// The summaries of all known writers.
    pub fn summaries(&self) -> impl Iterator<Item = Summary> {
        self.entries_by_writer.iter().map(|(origin, writer_entries)| writer_entries.summary(*origin))
    }

    /// The summary of a writer.
    #[must_use]
    pub fn summary(&self, origin: Actor) -> Summary {
        self.entries_by_writer
            .get(&origin)
            .map_or(Summary::unknown(origin), |writer_entries| writer_entries.summary(origin))
    }

    /// The value that `origin` wrote under `key`, if there is one.
    #[must_use]
    pub fn value(&self, origin: Actor, key: &Key) -> Option<&Bytes> {
        self.entries_by_writer.get(&origin)?.value(key)
    }

    /// All entries, by writer and then by version.
    pub fn entries(&self) -> impl Iterator<Item = (Actor, &Entry)> {
        self.entries_by_writer
            .iter()
            .flat_map(|(origin, writer_entries)| writer_entries.entries().map(|entry| (*origin, entry)))
    }

    /// Writes an entry of this node's own, or a tombstone if `value` is `None`. Returns its version; `None` if the store is full.
    pub fn write(&mut self, me: Actor, key: Key, value: Option<Bytes>) -> Option<u64> {
        let version = self.summary(me).version + 1;
        self.put(me, Entry { version, key, value }).then_some(version)
    }

    /// Collects this node's own tombstones up to `version`.
    pub fn collect_tombstones(&mut self, me: Actor, version: u64) {
        if let Some(writer_entries) = self.entries_by_writer.get_mut(&me) {
            self.bytes -= writer_entries.collect_tombstones(version);
        }
    }

    /// The digest of up to `writers_max` writers from `from` on.
    #[must_use]
    pub fn digest(&self, from: Actor, writers_max: usize) -> Digest {
        let mut rest = self.entries_by_writer.range(from..);
        let summaries =
            rest.by_ref().take(writers_max).map(|(origin, writer_entries)| writer_entries.summary(*origin));
        Digest { from, summaries: summaries.collect(), until: rest.next().map(|(origin, _)| *origin) }
    }

    /// The writers in the digest's range of which this node knows more or different entries, each with the sender's summary.
    #[must_use]
    pub fn updates_for(&self, digest: &Digest) -> Vec<Summary> {
        let until = digest.until.map_or(Bound::Unbounded, Bound::Excluded);
        let known = self.entries_by_writer.range((Bound::Included(digest.from), until));
        let theirs =
            known.map(|(origin, writer_entries)| (digest.summary(*origin), writer_entries.summary(*origin)));
        let is_useful =
            |(theirs, ours): &(Summary, Summary)| ours.has_updates_for(theirs) || ours.differs_from(theirs);
        theirs.filter(is_useful).map(|(theirs, _)| theirs).collect()
    }

    /// The writers in the digest of which its sender knows more or different entries, each with this node's summary.
    #[must_use]
    pub(crate) fn wanted_from(&self, digest: &Digest) -> Vec<Summary> {
        let pairs = digest.summaries.iter().map(|theirs| (theirs, self.summary(theirs.origin)));
        let is_useful =
            |(theirs, ours): &(&Summary, Summary)| theirs.has_updates_for(ours) || theirs.differs_from(ours);
        pairs.filter(is_useful).map(|(_, ours)| ours).collect()
    }

    /// The entries that a node with the summaries `theirs` lacks, in at most `bytes_max` bytes: writer by writer, each in the
    /// order of versions. Of a writer with equal versions but different entries, a range of entries that `salt` selects.
    #[must_use]
    pub fn deltas(&self, theirs: &[Summary], salt: u64, bytes_max: usize) -> Vec<Delta> {
        let mut deltas = Vec::new();
        let mut left = bytes_max;
        for summary in theirs {
            if left < DELTA_HEADER_BYTES {
                break;
            }
            let Some(writer_entries) = self.entries_by_writer.get(&summary.origin) else { continue };
            let space = left - DELTA_HEADER_BYTES;
            let delta = if writer_entries.summary(summary.origin).differs_from(summary) {
                Some(writer_entries.delta_of_range(summary.origin, salt, space))
            } else {
                writer_entries.delta_for(summary, space)
            };
            if let Some(delta) = delta {
                left -= DELTA_HEADER_BYTES + delta.entries.iter().map(encoded_bytes).sum::<usize>();
                deltas.push(delta);
            }
        }
        deltas
    }

    /// Applies a delta that continues the known entries or amends them, and ignores any other. Returns the new entries.
    pub fn apply(&mut self, delta: Delta) -> Vec<Entry> {
        let ours = self.summary(delta.origin);
        let Some(is_restart) = ours.accepts(&delta) else { return Vec::new() };
        if !self.entries_by_writer.contains_key(&delta.origin) && self.entries_by_writer.len() >= WRITERS_MAX
        {
            return Vec::new();
        }
        let writer_entries = self.entries_by_writer.entry(delta.origin).or_default();
        if is_restart {
            self.bytes -= writer_entries.restart(delta.collected);
        }
        let origin = delta.origin;
        let (mut fresh, all) = self.append(&delta);
        if all {
            let writer_entries = self.entries_by_writer.get_mut(&origin).expect("the writer was added above");
            writer_entries.advance(delta.version);
            self.bytes -= writer_entries.collect_tombstones(delta.collected);
        }
        self.amend(&delta, &mut fresh);
        let now = self.summary(origin);
        assert!(
            (now.collected, now.version) >= (ours.collected, ours.version),
            "S3: the knowledge of {origin} decreased from {ours:?} to {now:?}"
        );
        fresh
    }

    /// Amends the entries if the sender has collected the same tombstones. Adds the new entries to `fresh`.
    fn amend(&mut self, delta: &Delta, fresh: &mut Vec<Entry>) {
        let writer_entries = self
            .entries_by_writer
            .get_mut(&delta.origin)
            .expect("an accepted delta belongs to a known writer");
        if writer_entries.summary(delta.origin).collected != delta.collected {
            return;
        }
        self.bytes -= writer_entries.drop_deleted(delta);
        for entry in &delta.entries {
            if writer_entries.lacks(entry) && self.bytes + entry.memory_bytes() <= self.bytes_max {
                self.bytes += entry.memory_bytes();
                self.bytes -= writer_entries.store(entry.clone());
                fresh.push(entry.clone());
            }
        }
    }

    /// Appends the new entries. Returns them, and whether all of them fitted. The stored entries are a prefix in any case.
    fn append(&mut self, delta: &Delta) -> (Vec<Entry>, bool) {
        let known = self.summary(delta.origin).version;
        let mut fresh = Vec::new();
        let follows = |entry: &Entry| (known + 1..=delta.version).contains(&entry.version);
        for entry in delta.entries.iter().filter(|entry| follows(entry)) {
            if !self.put(delta.origin, entry.clone()) {
                return (fresh, false);
            }
            fresh.push(entry.clone());
        }
        (fresh, true)
    }

    fn put(&mut self, origin: Actor, entry: Entry) -> bool {
        if self.bytes + entry.memory_bytes() > self.bytes_max {
            return false;
        }
        self.bytes += entry.memory_bytes();
        self.bytes -= self.entries_by_writer.entry(origin).or_default().put(entry);
        true
    }

    /// Panics if the count of bytes is wrong or above its limit.
    pub fn check(&self) {
        let bytes: usize = self.entries_by_writer.values().map(WriterEntries::check).sum();
        assert_eq!(bytes, self.bytes, "the store counts its bytes wrongly");
        assert!(
            self.bytes <= self.bytes_max,
            "the store holds {} bytes, but its limit is {}",
            self.bytes,
            self.bytes_max
        );
    }
}
