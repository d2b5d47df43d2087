//! Canonical encoding: counted lists in strictly ascending order, which decoding checks.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_kernel::wire::put_bytes;
use qlab_kernel::{Reader, Sink, Wire, WireError};

use super::ELEMENT_BYTES_MAX;

pub(super) fn put_count(sink: &mut impl Sink, count: usize) {
    u32::try_from(count).expect("frames limit a state to fewer than 2^32 items").encode(sink);
}

/// Reads a count and that many pairs, whose keys must ascend strictly. Each pair takes bytes, so the length of the input bounds
/// the work.
pub(super) fn take_map<K: Ord, V>(
    reader: &mut Reader,
    what: &'static str,
    take: impl Fn(&mut Reader) -> Result<(K, V), WireError>,
) -> Result<BTreeMap<K, V>, WireError> {
    let count = reader.u32()?;
    let mut pairs: Vec<(K, V)> = Vec::new();
    for at in 0..count {
        let pair = take(reader)?;
        if pairs.last().is_some_and(|last| last.0 >= pair.0) {
            return Err(WireError::Invalid { what, value: at.into() });
        }
        pairs.push(pair);
    }
    Ok(pairs.into_iter().collect())
}

/// An element of at most [`ELEMENT_BYTES_MAX`] bytes, after its length.
pub(super) struct Element;

impl Element {
    pub(super) fn encode(element: &Bytes, sink: &mut impl Sink) {
        put_bytes(sink, element);
    }

    pub(super) fn decode(reader: &mut Reader) -> Result<Bytes, WireError> {
        reader.take_bytes("element", ELEMENT_BYTES_MAX)
    }
}

/// Reads a number that must not be zero.
pub(super) fn take_positive(reader: &mut Reader, what: &'static str) -> Result<u64, WireError> {
    match reader.u64()? {
        0 => Err(WireError::Invalid { what, value: 0 }),
        number => Ok(number),
    }
}
