//! Entries, and the deltas in which they travel.

use bytes::Bytes;
use qlab_kernel::fields::{List, OptionalValue};
use qlab_kernel::{Reader, Sink, Wire, WireError};

use crate::Actor;
use crate::key::Key;

/// Memory that an entry takes besides its key and value, in bytes: roughly the nodes of two trees.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The newest value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Number of the entry among those of its writer, from 1.
    pub version: u64,
    /// Key of the entry.
    pub key: Key,
    /// `None` marks a tombstone.
    pub value: Option<Bytes>,
}

impl Entry {
    pub(crate) fn memory_bytes(&self) -> usize {
        ENTRY_OVERHEAD_BYTES + self.key.name.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

impl Wire for Entry {
    fn encode(&self, sink: &mut impl Sink) {
        self.version.encode(sink);
        self.key.encode(sink);
        OptionalValue::encode(&self.value, sink);
    }
    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let version = reader.u64()?;
        if version == 0 {
            return Err(WireError::Invalid { what: "version", value: 0 });
        }
        let key = Key::decode(reader)?;
        let present = reader.bool("presence of a value")?;
        let value = if present { Some(reader.take_bytes("value", VALUE_BYTES_MAX)?) } else { None };
        Ok(Self { version, key, value })
    }
}

/// Maximum bytes of a value in any configuration.
pub const VALUE_BYTES_MAX: usize = 64 << 10;

/// All entries of one writer with versions after `after` and up to `version`. Shares of objects with later versions may follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delta {
    /// The writer.
    pub origin: Actor,
    /// The sender has collected the tombstones up to this version.
    pub collected: u64,
    /// The version that the receiver must already know.
    pub after: u64,
    /// The version that the receiver knows after it has applied the delta.
    pub version: u64,
    /// The entries, in the order of their versions.
    pub entries: Vec<Entry>,
}

/// Bytes of a delta without entries.
pub(crate) const DELTA_HEADER_BYTES: usize = 6 + 3 * 8 + 4;

impl Wire for Delta {
    fn encode(&self, sink: &mut impl Sink) {
        self.origin.encode(sink);
        for version in [self.collected, self.after, self.version] {
            version.encode(sink);
        }
        List::<{ usize::MAX }>::encode(&self.entries, sink);
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let origin = Actor::decode(reader)?;
        let (collected, after, version) = (reader.u64()?, reader.u64()?, reader.u64()?);
        let count = reader.u32()?;
        let mut entries = Vec::new();
        let mut last = after;
        for _ in 0..count {
            let entry = Entry::decode(reader)?;
            if entry.version <= last {
                return Err(WireError::Invalid { what: "order of versions", value: entry.version });
            }
            last = entry.version;
            entries.push(entry);
        }
        if version < after {
            return Err(WireError::Invalid { what: "version of a delta", value: version });
        }
        Ok(Self { origin, collected, after, version, entries })
    }
}

/// Bytes that a value takes on the wire.
#[must_use]
pub fn encoded_bytes(value: &impl Wire) -> usize {
    let mut tally = Tally(0);
    value.encode(&mut tally);
    tally.0
}

struct Tally(usize);

impl Sink for Tally {
    fn put(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }
}
