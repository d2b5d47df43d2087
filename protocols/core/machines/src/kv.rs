//! The key-value store.
//!
//! | command | outcome | number |
//! |---|---|---|
//! | put | [`STORED`] | revision |
//! | delete | [`DELETED`] or [`ABSENT`] | revision, or 0 |
//! | compare-and-set | [`SWAPPED`] or [`MISMATCH`] | revision, or 0 |
//! | append | [`APPENDED`] | length of the new value in bytes |
//! | a command that would exceed a limit | [`TOO_LARGE`] or [`FULL`] | 0 |
//! | a get, sent as a write; a malformed command | [`Outcome::MALFORMED`] | 0 |
//!
//! The revision is the number of commands that have changed the store, this one included. The only query is get. Its answer is
//! [`FOUND`] with the value, or [`ABSENT`] without one. Every other query is malformed.
//!
//! The values are in pages of memory that snapshots of the store share (`pages`).

use std::borrow::Cow;
use std::sync::Arc;

use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_kernel::limits::COMMAND_BYTES_MAX;
use qlab_kernel::{Command, Image, Outcome, Reader, Section, Wire, WireError};

use crate::machine::MACHINE_BYTES_MAX;
use crate::pages::{HEADER_BYTES, Pages};
use crate::{Machine, Value};

pub use qlab_kernel::command::{
    ABSENT, APPENDED, DELETED, FOUND, FULL, KEY_BYTES_MAX, MISMATCH, STORED, SWAPPED, TOO_LARGE,
};

/// Bytes of all keys and values together, with [`ENTRY_BYTES`] more for each key. The rest of a snapshot is the lengths of the pages.
pub const STORE_BYTES_MAX: usize = MACHINE_BYTES_MAX - MACHINE_BYTES_MAX / 256;
/// Bytes that an entry takes in addition to its key and its value.
pub const ENTRY_BYTES: usize = HEADER_BYTES;

// A compare-and-set contains two values.
const _: () = assert!(KEY_BYTES_MAX + 2 * VALUE_BYTES_MAX + 16 <= COMMAND_BYTES_MAX);

/// A map from keys to values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kv {
    values: Pages,
    revision: u64,
    bytes_max: usize,
}

impl Default for Kv {
    fn default() -> Self {
        Self::new(0)
    }
}

impl Machine for Kv {
    fn new(hash_key: u64) -> Self {
        Self { values: Pages::new(hash_key), revision: 0, bytes_max: STORE_BYTES_MAX }
    }

    fn apply(&mut self, command: &[u8]) -> Outcome {
        let outcome = match Command::parse(command) {
            Ok(Command::Put { key, value }) => self.put(key, value),
            Ok(Command::Delete { key }) => Ok(self.delete(key)),
            Ok(Command::CompareAndSet { key, expected, value }) => self.compare_and_set(key, expected, value),
            Ok(Command::Append { key, value }) => self.append(key, value),
            Ok(Command::Get { .. }) | Err(_) => Err(Refused(Outcome::MALFORMED)),
        };
        outcome.unwrap_or_else(|Refused(status)| Outcome::of(status))
    }

    fn query(&self, command: &[u8]) -> Value<'_> {
        match Command::parse(command) {
            Ok(Command::Get { key }) => self.get(key),
            _ => Value::MALFORMED,
        }
    }

    fn prefetch_commands(&self, commands: &[&[u8]]) {
        self.values.prefetch(commands.iter().filter_map(|command| Some(Command::parse(command).ok()?.key())));
    }

    fn capture(&self) -> Image {
        let mut header = Vec::new();
        self.revision.encode(&mut header);
        self.values.hash_key().encode(&mut header);
        self.values.capture().behind(header)
    }

    fn restore(mut sections: impl Iterator<Item = Section>) -> Result<Self, WireError> {
        let mut header = Reader::new(Arc::unwrap_or_clone(sections.next().unwrap_or_default()).into());
        let (revision, hash_key) = (header.u64()?, header.u64()?);
        header.finish()?;
        Ok(Self { values: Pages::restore(hash_key, sections)?, revision, ..Self::default() })
    }
}

/// The status of a command that changed nothing.
struct Refused(u8);

impl Kv {
    /// Number of keys.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.values.len()
    }

    /// Whether there are no keys.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.values.len() == 0
    }

    fn get(&self, key: &[u8]) -> Value<'_> {
        match self.values.get(key) {
            Some(value) => Value { status: FOUND, bytes: Cow::Borrowed(value) },
            None => Value::of(ABSENT),
        }
    }

    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<Outcome, Refused> {
        check_lengths(key, value.len())?;
        self.check_room(key, value.len())?;
        self.values.put(key, value);
        Ok(self.changed(STORED))
    }

    fn delete(&mut self, key: &[u8]) -> Outcome {
        if self.values.remove(key) { self.changed(DELETED) } else { Outcome::of(ABSENT) }
    }

    fn compare_and_set(
        &mut self,
        key: &[u8],
        expected: Option<&[u8]>,
        value: &[u8],
    ) -> Result<Outcome, Refused> {
        if self.values.get(key) != expected {
            return Err(Refused(MISMATCH));
        }
        let stored = self.put(key, value)?;
        Ok(Outcome { status: SWAPPED, ..stored })
    }

    fn append(&mut self, key: &[u8], value: &[u8]) -> Result<Outcome, Refused> {
        let len = self.values.get(key).map_or(0, <[u8]>::len) + value.len();
        check_lengths(key, len)?;
        self.check_room(key, len)?;
        self.values.append(key, value);
        Ok(Outcome { number: len as u64, ..self.changed(APPENDED) })
    }

    /// Fails if the store has no room for `value_bytes` under `key`. The old value is looked up only where its size could matter.
    fn check_room(&self, key: &[u8], value_bytes: usize) -> Result<(), Refused> {
        let bytes = self.values.bytes() + ENTRY_BYTES + key.len() + value_bytes;
        let old_bytes = |key| self.values.get(key).map_or(0, |old| ENTRY_BYTES + key.len() + old.len());
        if bytes <= self.bytes_max || bytes - old_bytes(key) <= self.bytes_max {
            Ok(())
        } else {
            Err(Refused(FULL))
        }
    }

    fn changed(&mut self, status: u8) -> Outcome {
        self.revision += 1;
        Outcome { status, number: self.revision }
    }
}

fn check_lengths(key: &[u8], value_bytes: usize) -> Result<(), Refused> {
    let fits = key.len() <= KEY_BYTES_MAX && value_bytes <= VALUE_BYTES_MAX;
    if fits { Ok(()) } else { Err(Refused(TOO_LARGE)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(store: &mut Kv, command: Command<'_>) -> (u8, u64) {
        let outcome = store.apply(&command.to_bytes());
        (outcome.status, outcome.number)
    }

    fn get(store: &Kv, key: &[u8]) -> (u8, Vec<u8>) {
        let value = store.query(&Command::Get { key }.to_bytes());
        (value.status, value.bytes.into_owned())
    }

    #[test]
    fn each_command_has_its_documented_effect_and_outcome() {
        let mut store = Kv::default();
        assert_eq!(get(&store, b"a"), (ABSENT, vec![]));
        assert_eq!(run(&mut store, Command::Delete { key: b"a" }), (ABSENT, 0));
        assert_eq!(run(&mut store, Command::Put { key: b"a", value: b"one" }), (STORED, 1));
        assert_eq!(get(&store, b"a"), (FOUND, b"one".to_vec()));
        assert_eq!(run(&mut store, Command::Put { key: b"a", value: b"two" }), (STORED, 2));
        assert_eq!(run(&mut store, Command::Append { key: b"a", value: b"fold" }), (APPENDED, 7));
        assert_eq!(get(&store, b"a"), (FOUND, b"twofold".to_vec()));
        assert_eq!(run(&mut store, Command::Append { key: b"b", value: b"" }), (APPENDED, 0));
        assert_eq!(get(&store, b"b"), (FOUND, vec![]));
        assert_eq!(run(&mut store, Command::Delete { key: b"a" }), (DELETED, 5));
        assert_eq!(get(&store, b"a"), (ABSENT, vec![]));
    }

    #[test]
    fn compare_and_set_distinguishes_an_absent_value_from_an_empty_one() {
        let swap = |expected, value| Command::CompareAndSet { key: b"k", expected, value };
        let mut store = Kv::default();
        assert_eq!(run(&mut store, swap(Some(b""), b"x")), (MISMATCH, 0));
        assert_eq!(run(&mut store, swap(None, b"")), (SWAPPED, 1));
        assert_eq!(run(&mut store, swap(None, b"x")), (MISMATCH, 0));
        assert_eq!(run(&mut store, swap(Some(b""), b"x")), (SWAPPED, 2));
        assert_eq!(run(&mut store, swap(Some(b"y"), b"z")), (MISMATCH, 0));
        assert_eq!(get(&store, b"k"), (FOUND, b"x".to_vec()));
    }

    #[test]
    fn keys_and_values_that_are_too_large_are_refused_and_change_nothing() {
        let (key, value) = (vec![b'k'; KEY_BYTES_MAX], vec![b'v'; VALUE_BYTES_MAX]);
        let (long_key, long_value) = ([&key[..], b"k"].concat(), [&value[..], b"v"].concat());
        let mut store = Kv::default();
        assert_eq!(run(&mut store, Command::Put { key: &long_key, value: b"" }), (TOO_LARGE, 0));
        assert_eq!(run(&mut store, Command::Append { key: &long_key, value: b"" }), (TOO_LARGE, 0));
        assert_eq!(run(&mut store, Command::Put { key: &key, value: &long_value }), (TOO_LARGE, 0));
        let swap = Command::CompareAndSet { key: &key, expected: None, value: &long_value };
        assert_eq!(run(&mut store, swap), (TOO_LARGE, 0));
        assert_eq!(store, Kv::default());
        assert_eq!(run(&mut store, Command::Put { key: &key, value: &value }), (STORED, 1));
        assert_eq!(run(&mut store, Command::Append { key: &key, value: b"v" }), (TOO_LARGE, 0));
        assert_eq!(get(&store, &key), (FOUND, value));
        assert_eq!(get(&store, &long_key), (ABSENT, vec![]));
    }

    #[test]
    fn a_full_store_refuses_new_bytes_until_a_key_is_deleted() {
        let mut store = Kv { bytes_max: ENTRY_BYTES + 2, ..Kv::default() };
        assert_eq!(run(&mut store, Command::Put { key: b"k", value: b"xy" }), (FULL, 0));
        assert_eq!(run(&mut store, Command::Put { key: b"k", value: b"x" }), (STORED, 1));
        assert_eq!(run(&mut store, Command::Append { key: b"k", value: b"y" }), (FULL, 0));
        assert_eq!(run(&mut store, Command::Put { key: b"k", value: b"xy" }), (FULL, 0));
        assert_eq!(run(&mut store, Command::Put { key: b"k", value: b"z" }), (STORED, 2));
        assert_eq!(run(&mut store, Command::Put { key: b"", value: b"" }), (FULL, 0));
        assert_eq!(run(&mut store, Command::Delete { key: b"k" }), (DELETED, 3));
        assert_eq!(run(&mut store, Command::Put { key: b"", value: b"xy" }), (STORED, 4));
    }

    #[test]
    fn a_get_sent_as_a_write_and_a_put_sent_as_a_query_are_malformed() {
        let mut store = Kv::default();
        assert_eq!(run(&mut store, Command::Get { key: b"k" }), (Outcome::MALFORMED, 0));
        let mut put = Vec::new();
        Command::Put { key: b"k", value: b"v" }.encode(&mut put);
        assert_eq!(store.query(&put), Value::MALFORMED);
        assert_eq!(store, Kv::default());
    }
}
