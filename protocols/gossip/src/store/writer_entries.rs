//! One writer's entries, by key and by version.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_kernel::mutant;

use super::{Delta, Entry};
use crate::Actor;
use crate::delta::encoded_bytes;
use crate::digest::Summary;
use crate::key::{Key, Kind};

/// The known entries of one writer.
#[derive(Debug, Default)]
pub(super) struct WriterEntries {
    collected: u64,
    version: u64,
    /// Sum of the hashes of the versions in `entries`.
    fingerprint: u64,
    entries: BTreeMap<u64, Entry>,
    /// The version of each key's newest entry.
    versions: BTreeMap<Key, u64>,
}

impl WriterEntries {
    pub(super) const fn summary(&self, origin: Actor) -> Summary {
        let Self { collected, version, fingerprint, .. } = *self;
        Summary { origin, collected, version, fingerprint }
    }

    pub(super) fn value(&self, key: &Key) -> Option<&Bytes> {
        self.entries[self.versions.get(key)?].value.as_ref()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// Adds the next entry. Returns the bytes freed.
    pub(super) fn put(&mut self, entry: Entry) -> usize {
        assert!(entry.version > self.version, "entries are added in the order of their versions");
        self.version = entry.version;
        if self.is_newer(&entry) { self.store(entry) } else { entry.memory_bytes() }
    }

    /// Whether an entry that does not continue the known ones is missing here. Shares of objects are never deleted. A writer's
    /// own value may have been deleted in two cases: the tombstones of its version are already collected, or its version is later
    /// than the known ones.
    pub(super) fn lacks(&self, entry: &Entry) -> bool {
        let may_be_deleted = entry.version <= self.collected || entry.version > self.version;
        self.is_newer(entry) && (entry.key.kind != Kind::Own || !may_be_deleted)
    }

    fn is_newer(&self, entry: &Entry) -> bool {
        self.versions.get(&entry.key).is_none_or(|held| *held < entry.version)
    }

    /// Stores an entry in place of any other of its key. Returns the bytes freed.
    pub(super) fn store(&mut self, entry: Entry) -> usize {
        let replaced = self.versions.get(&entry.key).copied();
        let freed = replaced.map_or(0, |version| self.remove(version));
        self.fingerprint = self.fingerprint.wrapping_add(version_hash(entry.version));
        self.versions.insert(entry.key.clone(), entry.version);
        self.entries.insert(entry.version, entry);
        freed
    }

    /// Drops values that a node with the same knowledge does not hold: they were deleted, and their tombstones are collected.
    /// Returns the bytes freed.
    pub(super) fn drop_deleted(&mut self, delta: &Delta) -> usize {
        // This function would remove the entries that these mutants let in, and no test would detect the mutants.
        mutant!("gossip: entries reappear after their tombstones are collected", { return 0 });
        mutant!("gossip: entries are accepted from nodes that collected fewer tombstones", { return 0 });
        let last = delta.version.min(self.collected);
        if delta.after >= last {
            return 0;
        }
        let is_listed = |version: u64| delta.entries.iter().any(|entry| entry.version == version);
        let held = self.entries.range(delta.after + 1..=last);
        let deleted = held.filter(|(version, entry)| entry.key.kind == Kind::Own && !is_listed(**version));
        let deleted: Vec<u64> = deleted.map(|(version, _)| *version).collect();
        deleted.into_iter().map(|version| self.remove(version)).sum()
    }

    /// Records that all entries up to `version` are known.
    pub(super) fn advance(&mut self, version: u64) {
        let known = self.version;
        self.version =
            mutant!(known.max(version), "gossip: a writer's known version can decrease", known.min(version));
    }

    /// Collects the tombstones up to `version`. Returns the bytes freed.
    pub(super) fn collect_tombstones(&mut self, version: u64) -> usize {
        if version <= self.collected {
            return 0;
        }
        self.collected = version;
        let deleted = self.entries.range(..=version).filter(|(_, entry)| entry.value.is_none());
        let deleted: Vec<u64> = deleted.map(|(version, _)| *version).collect();
        deleted.into_iter().map(|version| self.remove(version)).sum()
    }

    /// Prepares to receive the writer's entries again from the beginning, because deletions up to `collected` may have been
    /// missed: drops everything that can be deleted. Shares of objects stay, though their versions are now later than the known
    /// one. Returns the bytes freed.
    pub(super) fn restart(&mut self, collected: u64) -> usize {
        let own = self.entries.iter().filter(|(_, entry)| entry.key.kind == Kind::Own);
        let own: Vec<u64> = own.map(|(version, _)| *version).collect();
        let freed = own.into_iter().map(|version| self.remove(version)).sum();
        (self.collected, self.version) = (collected, 0);
        freed
    }

    /// The entries that a node with `theirs` lacks, as far as they fit into `bytes_max`.
    pub(super) fn delta_for(&self, theirs: &Summary, bytes_max: usize) -> Option<Delta> {
        let ours = self.summary(theirs.origin);
        if !ours.has_updates_for(theirs) {
            return None;
        }
        let after = if ours.requires_restart_of(theirs) { 0 } else { theirs.version };
        let (origin, version) = (theirs.origin, after.max(self.version));
        let empty = Delta { origin, collected: self.collected, after, version, entries: Vec::new() };
        let known = self.entries.range(after + 1..).take_while(|(at, _)| **at <= version);
        let delta = fill(empty, known, bytes_max);
        // A restart without entries would make the receiver drop its entries and give it none.
        let is_useful = !delta.entries.is_empty() || delta.version == after.max(self.version);
        is_useful.then_some(delta)
    }

    /// All entries in a range of versions that `salt` selects, as far as they fit into `bytes_max`. The range has no gaps, so a
    /// receiver with the same knowledge detects which entries only it holds.
    pub(super) fn delta_of_range(&self, origin: Actor, salt: u64, bytes_max: usize) -> Delta {
        let first = salt.checked_rem(self.entries.len() as u64).unwrap_or_default() as usize;
        let before = first.checked_sub(1).and_then(|at| self.entries.keys().nth(at));
        let before = before.copied().unwrap_or_default();
        let after = before.min(self.version);
        let delta =
            Delta { origin, collected: self.collected, after, version: self.version, entries: Vec::new() };
        fill(delta, self.entries.range(before + 1..), bytes_max)
    }

    fn remove(&mut self, version: u64) -> usize {
        let entry = self.entries.remove(&version).expect("an entry with this version exists");
        self.fingerprint = self.fingerprint.wrapping_sub(version_hash(version));
        self.versions.remove(&entry.key);
        entry.memory_bytes()
    }

    /// Panics if the two maps differ. Returns the bytes held.
    pub(super) fn check(&self) -> usize {
        assert_eq!(self.entries.len(), self.versions.len(), "every key has exactly one entry");
        let sum = self.entries.keys().fold(0_u64, |sum, version| sum.wrapping_add(version_hash(*version)));
        assert_eq!(sum, self.fingerprint, "the fingerprint does not match the entries");
        let ahead = self.entries.range(self.version + 1..);
        let own = ahead.filter(|(_, entry)| entry.key.kind == Kind::Own).count();
        assert_eq!(own, 0, "an entry that can be deleted is later than version {}", self.version);
        self.entries.values().map(Entry::memory_bytes).sum()
    }
}

/// Adds these entries to a delta, as far as they fit.
fn fill<'a>(
    mut delta: Delta,
    entries: impl Iterator<Item = (&'a u64, &'a Entry)>,
    bytes_max: usize,
) -> Delta {
    let mut left = bytes_max;
    for (_, entry) in entries {
        let bytes = encoded_bytes(entry);
        if bytes > left {
            let last = delta.entries.last().map_or(delta.after, |last| last.version);
            delta.version = delta.version.min(last);
            break;
        }
        left -= bytes;
        delta.entries.push(entry.clone());
    }
    delta
}

/// Hash of a version in which every bit depends on all bits of the version (the finaliser of SplitMix64; Steele, Lea, Flood,
/// 2014).
const fn version_hash(version: u64) -> u64 {
    let mixed = (version ^ version >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ mixed >> 31
}
