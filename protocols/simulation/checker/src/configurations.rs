//! The set of configurations that a search has visited.

/// A set of word sequences, kept exactly and without an allocation for each.
///
/// All sequences lie in one vector, and a hash table with linear probing finds them. Fingerprints would take less memory, but a
/// collision could turn a legal history into a violation.
///
/// The set is emptied when its memory is full.
pub(crate) struct Configurations {
    memory_bytes_max: usize,
    words: Vec<u64>,
    /// Start of each sequence, with its hash, so that the table can grow without reading the sequences.
    entries: Vec<Entry>,
    /// The hash table: the index of an entry plus one, or 0. Its length is a power of two, and at most half of it is in use.
    places: Vec<u32>,
}

struct Entry {
    start: usize,
    hash: u64,
}

/// Length of the smallest table.
const PLACES_MIN: usize = 64;

impl Configurations {
    /// An empty set that takes at most `memory_bytes_max`, apart from a table of the smallest length.
    pub(crate) fn new(memory_bytes_max: usize) -> Self {
        Configurations { memory_bytes_max, words: Vec::new(), entries: Vec::new(), places: Vec::new() }
    }

    /// Adds `words`. Returns false if the set already contains them.
    pub(crate) fn insert(&mut self, words: &[u64]) -> bool {
        if self.memory_bytes_after(words.len()) > self.memory_bytes_max {
            *self = Self::new(self.memory_bytes_max);
        }
        if self.places.len() < 2 * (self.entries.len() + 1) {
            self.grow();
        }
        let hash = hash(words);
        let mut place = self.home(hash);
        while let Some(number) = self.places[place].checked_sub(1) {
            let number = number as usize;
            if self.entries[number].hash == hash && self.sequence(number) == words {
                return false;
            }
            place = (place + 1) & (self.places.len() - 1);
        }
        self.entries.push(Entry { start: self.words.len(), hash });
        self.words.extend_from_slice(words);
        self.places[place] =
            u32::try_from(self.entries.len()).expect("the memory limit allows fewer than 2³² configurations");
        true
    }

    /// Maximum memory while a sequence of this length is added, in bytes: a full vector is copied to one of twice the length.
    fn memory_bytes_after(&self, length: usize) -> usize {
        let grown = |used: usize, more: usize, capacity: usize| {
            if used + more > capacity { capacity + (2 * capacity).max(used + more) } else { capacity }
        };
        let words = grown(self.words.len(), length, self.words.capacity());
        let entries = grown(self.entries.len(), 1, self.entries.capacity());
        let places = if self.places.len() < 2 * (self.entries.len() + 1) {
            3 * self.places.len()
        } else {
            self.places.len()
        };
        size_of::<u64>() * words + size_of::<Entry>() * entries + size_of::<u32>() * places
    }

    fn sequence(&self, number: usize) -> &[u64] {
        let end = self.entries.get(number + 1).map_or(self.words.len(), |next| next.start);
        &self.words[self.entries[number].start..end]
    }

    fn home(&self, hash: u64) -> usize {
        hash as usize & (self.places.len() - 1)
    }

    fn grow(&mut self) {
        let places = PLACES_MIN.max(2 * self.places.len());
        self.places.clear();
        self.places.resize(places, 0);
        for number in 0..self.entries.len() {
            let mut place = self.home(self.entries[number].hash);
            while self.places[place] != 0 {
                place = (place + 1) & (places - 1);
            }
            self.places[place] = number as u32 + 1;
        }
    }
}

/// Multiply-and-fold hash, word by word. The sequences come from this crate, so the hash need not resist attacks.
fn hash(words: &[u64]) -> u64 {
    let fold = |hash: u64, word: &u64| {
        let product = u128::from(hash ^ word) * 0x9E37_79B9_7F4A_7C15;
        (product >> 64) as u64 ^ product as u64
    };
    words.iter().fold(words.len() as u64 ^ 0x243F_6A88_85A3_08D3, fold)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg64Mcg;

    use super::*;

    #[test]
    fn insert_agrees_with_a_standard_set() {
        let mut random = Pcg64Mcg::seed_from_u64(1);
        let (mut configurations, mut reference) = (Configurations::new(usize::MAX), HashSet::new());
        for _ in 0..20_000 {
            let length = random.random_range(0..4);
            let words: Vec<u64> = (0..length).map(|_| random.random_range(0..20)).collect();
            assert_eq!(configurations.insert(&words), reference.insert(words));
        }
    }

    #[test]
    fn all_configurations_are_discarded_when_the_memory_is_full() {
        let mut configurations = Configurations::new(100_000);
        let mut forgotten = 0;
        for number in 0..100_000 {
            assert!(configurations.insert(&[number, 1, 2]));
            assert!(configurations.memory_bytes_after(0) <= 200_000);
            forgotten += u64::from(configurations.entries.len() == 1);
        }
        assert!(forgotten > 10, "{forgotten}");
        assert!(!configurations.insert(&[99_999, 1, 2]));
    }
}
