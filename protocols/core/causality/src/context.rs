//! Puts and gets of a store that keeps concurrent values. Clients exchange a context with each value: a version vector that covers what they know of the key
//! (DeCandia et al. 2007, §4.4).
//!
//! A get returns all current values and a context, which covers these values and all that they replaced. The answer to a put
//! contains the dot of the write. A client collects both in a [`ClientContext`] and sends it with its next put of the key. The put
//! replaces the values that the context covers, and no others. A client that knows nothing of the key sends an empty context, so
//! its value becomes a sibling of the existing ones.
//!
//! A version vector cannot cover a write without the earlier ones of its replica, which the client may not know: other
//! clients have made them, an answer was lost, or the replica has skipped their numbers. So a [`Put`] also carries single dots.
//!
//! A context travels with the command and not in the session, so a client may use a context that another client has read.
//!
//! ```text
//! value of a put   := kind u8 (0 deletion, 1 value), version vector, value
//!                   | kind u8 (2 deletion, 3 value), version vector, count, (replica u16, counter)*, value
//! outcome of a put := status u8, dot u64 (counter · 2¹⁶ + replica)
//! result of a get  := version vector, (value_bytes u32, value)*
//! ```

use std::ops::Range;

use bytes::Bytes;
use qlab_kernel::eventual::Version;
use qlab_kernel::{NodeId, Reader, Wire, WireError, mutant};

use crate::dotted::Context;
use crate::{Dot, VectorClock, varint};

/// The highest dot counter that is valid in a context. No replica lives long enough to reach it, and counting on from it cannot overflow.
const COUNT_MAX: u64 = (1 << 48) - 1;

/// Ranges of replaced writes that a client remembers. With more gaps than these, some are for good.
const RANGES_MAX: usize = 8;

/// The bits of a put's kind.
const HAS_VALUE: u8 = 1;
const HAS_DOTS: u8 = 2;

/// The content of a put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    /// The writes that this one replaces.
    pub context: Context,
    /// The value to write; `None` deletes the key.
    pub value: Option<Bytes>,
}

impl Put {
    /// The value of a put command with this content.
    #[must_use]
    pub fn encoded(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode_put(&mut bytes, &self.context.vector, self.context.dots.iter(), self.value.as_deref());
        bytes
    }

    /// Decodes the value of a put command.
    pub fn decode(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let kind = reader.u8()?;
        if kind > HAS_VALUE | HAS_DOTS {
            return Err(WireError::Invalid { what: "kind of a put", value: kind.into() });
        }
        let (vector, mut dots) = (VectorClock::decode(&mut reader)?, Vec::new());
        if kind & HAS_DOTS != 0 {
            for _ in 0..varint::take(&mut reader, "number of dots")? {
                dots.push(Dot::take(&mut reader)?);
            }
        }
        mutant!("causal context: single dots are ignored", dots = Vec::new());
        let value = (kind & HAS_VALUE != 0).then(|| reader.take_rest());
        reader.finish()?;
        Ok(Self { context: Context::new(vector, dots), value })
    }

    /// Whether the replicas of a cluster of this size can have created the context.
    #[must_use]
    pub fn has_valid_context(&self, replicas: usize) -> bool {
        let Context { vector, dots } = &self.context;
        vector.len() <= replicas
            && (0..replicas).all(|node| vector.get(NodeId(node as u16)) <= COUNT_MAX)
            && dots.iter().all(|dot| usize::from(dot.node.0) < replicas && dot.count <= COUNT_MAX)
    }
}

/// Appends the value of a put command. A `value` of `None` deletes the key.
fn encode_put<'a>(
    bytes: &mut Vec<u8>,
    vector: &VectorClock,
    dots: impl ExactSizeIterator<Item = &'a Dot>,
    value: Option<&[u8]>,
) {
    let kind = if value.is_some() { HAS_VALUE } else { 0 };
    bytes.push(if dots.len() > 0 { kind | HAS_DOTS } else { kind });
    vector.encode(bytes);
    if dots.len() > 0 {
        varint::put(bytes, dots.len() as u64);
        for dot in dots {
            dot.put(bytes);
        }
    }
    bytes.extend_from_slice(value.unwrap_or_default());
}

/// The result of a get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reading {
    /// Covers the current values and all that they replaced.
    pub context: VectorClock,
    /// The current values: none if the key is absent, several if they were written concurrently.
    pub values: Vec<Bytes>,
}

impl Reading {
    /// Decodes the result of a get command.
    pub fn decode(bytes: Bytes) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let context = VectorClock::decode(&mut reader)?;
        let mut values = Vec::new();
        while reader.left() > 0 {
            values.push(reader.take_bytes("value", qlab_kernel::command::VALUE_BYTES_MAX)?);
        }
        Ok(Self { context, values })
    }
}

/// The number in the outcome of a put: the dot of the write.
#[must_use]
pub fn dot_number(dot: Dot) -> u64 {
    dot.count << 16 | u64::from(dot.node.0)
}

/// The version of the write whose outcome has this number.
#[must_use]
pub const fn version_of(number: u64) -> Version {
    Version { writer: NodeId(number as u16), count: number >> 16 }
}

/// What a client knows of a key: the values that it has read and its own writes. `W` identifies one of its writes.
#[derive(Clone, Debug)]
pub struct ClientContext<W> {
    covered: VectorClock,
    /// Own writes that `covered` does not include yet: a version vector that covers a dot also covers all earlier dots of the same
    /// replica, and the client may not have read their values.
    uncovered: Vec<(Dot, W)>,
    /// Such writes that are replaced. The vector covers them too once the answers before them have arrived.
    replaced: Vec<(NodeId, Range<u64>)>,
}

impl<W> Default for ClientContext<W> {
    fn default() -> Self {
        Self { covered: VectorClock::new(), uncovered: Vec::new(), replaced: Vec::new() }
    }
}

impl<W> ClientContext<W> {
    /// Appends the value of the next put command of the key. A `value` of `None` deletes the key.
    pub fn put(&self, bytes: &mut Vec<u8>, value: Option<&[u8]>) {
        encode_put(bytes, &self.covered, self.uncovered.iter().map(|(dot, _)| dot), value);
    }

    /// The own writes that [`put`](Self::put) names by their dots.
    pub fn single_writes(&self) -> impl Iterator<Item = &W> {
        self.uncovered.iter().map(|(_, write)| write)
    }

    /// Forgets the single writes that an acknowledged put has named. Otherwise puts grow with each write.
    pub fn forget_replaced(&mut self, is_replaced: impl Fn(&W) -> bool) {
        for (Dot { node, count }, _) in self.uncovered.extract_if(.., |(_, write)| is_replaced(write)) {
            let mut counts = count..count + 1;
            let touches = |(of, it): &mut (NodeId, Range<u64>)| {
                *of == node && (it.end == count || it.start == count + 1)
            };
            for (_, other) in self.replaced.extract_if(.., touches) {
                counts = counts.start.min(other.start)..counts.end.max(other.end);
            }
            self.replaced.push((node, counts));
            self.replaced.truncate(RANGES_MAX);
        }
    }

    /// The version vector of the next put. It may lack own writes, which [`put`](Self::put) adds.
    #[must_use]
    pub const fn covered(&self) -> &VectorClock {
        &self.covered
    }

    /// Adds the context of a read. Own writes that it covers have been read, or were replaced.
    pub fn add_read(&mut self, context: &VectorClock) {
        self.covered.merge(context);
        self.uncovered.retain(|(dot, _)| dot.count > self.covered.get(dot.node));
    }

    /// Adds an acknowledged put, whose outcome had this number. Calls `cover` with each own write that the context covers from now on.
    pub fn add_write(&mut self, number: u64, write: W, mut cover: impl FnMut(W)) {
        let Version { writer: node, count } = version_of(number);
        let dot = Dot { node, count };
        self.uncovered.push((dot, write));
        let Self { covered, uncovered, replaced } = self;
        loop {
            let is_next = |node, count| count <= covered.get(node) + 1;
            if let Some(next) = uncovered.iter().position(|(dot, _)| is_next(dot.node, dot.count)) {
                let (dot, write) = uncovered.swap_remove(next);
                covered.raise(dot.node, dot.count);
                cover(write);
            } else if let Some(next) = replaced.iter().position(|(node, counts)| is_next(*node, counts.start))
            {
                let (node, counts) = replaced.swap_remove(next);
                covered.raise(node, counts.end - 1);
            } else {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn invalid_contexts_are_rejected() {
        let is_valid =
            |context: &VectorClock| Put { context: context.clone().into(), value: None }.has_valid_context(3);
        let mut context = VectorClock::new();
        assert!(is_valid(&context));
        context.raise(NodeId(2), COUNT_MAX);
        assert!(is_valid(&context));
        context.raise(NodeId(1), COUNT_MAX + 1);
        assert!(!is_valid(&context), "the counter is above COUNT_MAX");
        let mut context = VectorClock::new();
        context.raise(NodeId(3), 1);
        assert!(!is_valid(&context), "replica 3 does not exist");
        assert!(Put::decode(Bytes::from_static(b"\x00\x01?!")).is_err(), "a deletion has no value");
    }

    #[test]
    fn context_covers_own_writes_once_all_earlier_writes_of_the_replica_are_covered() {
        let number = |node: u16, count: u64| dot_number(Dot { node: NodeId(node), count });
        let mut context = ClientContext::default();
        let mut covered = Vec::new();
        context.add_write(number(1, 2), "b", |write| covered.push(write));
        context.add_write(number(1, 4), "d", |write| covered.push(write));
        assert_eq!((context.covered(), &covered[..]), (&VectorClock::new(), &[][..]));
        context.add_write(number(1, 1), "a", |write| covered.push(write));
        assert_eq!((context.covered().get(NodeId(1)), &covered[..]), (2, &["a", "b"][..]));
        let mut read = VectorClock::new();
        read.raise(NodeId(1), 4);
        context.add_read(&read);
        assert!(context.uncovered.is_empty());
        assert_eq!(context.covered(), &read);
    }

    #[test]
    fn a_put_names_the_own_writes_after_a_gap_until_they_are_replaced() {
        let dot = |count| Dot { node: NodeId(1), count };
        let covered = |context: &ClientContext<u64>, value| {
            let mut bytes = Vec::new();
            context.put(&mut bytes, value);
            let put = Put::decode(bytes.into()).unwrap();
            assert_eq!(put.value.as_deref(), value);
            assert_eq!([put.has_valid_context(1), put.has_valid_context(2)], [false, true]);
            Vec::from_iter((1..10).filter(|count| put.context.covers(dot(*count))))
        };
        let mut context = ClientContext::default();
        [1, 7, 3].into_iter().for_each(|count| context.add_write(dot_number(dot(count)), count, drop));
        assert_eq!([covered(&context, None), covered(&context, Some(b"value"))], [[1, 3, 7]; 2]);
        context.forget_replaced(|count| *count == 3);
        assert_eq!(covered(&context, None), [1, 7]);
        context.add_write(dot_number(dot(2)), 2, drop);
        assert_eq!(context.covered().get(NodeId(1)), 3, "a late answer closes the gap");
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(0_u8..4, 0..60)) {
            if let Ok(put) = Put::decode(bytes.clone().into()) {
                // Dots may come in any order, and repeatedly.
                if bytes[0] & HAS_DOTS == 0 {
                    prop_assert_eq!(put.encoded(), bytes.clone());
                }
                let _ = put.has_valid_context(3);
                prop_assert_eq!(Put::decode(put.encoded().into()), Ok(put));
            }
            let _ = Reading::decode(bytes.into());
        }
    }
}
