//! Dotted version vectors: which of several written values are still current (Preguiça, Baquero, Almeida, Fonte and
//! Gonçalves, "Dotted Version Vectors", 2010; Almeida et al., "Scalable and Accurate Causality Tracking for Eventually
//! Consistent Stores", 2014).
//!
//! A write has a *dot*: the replica that accepted it, and its number there. For each key a replica keeps the values that no known
//! write has replaced, each with its dot, and one version vector that covers every dot ever known. A covered dot without a value
//! has been replaced, so a replaced value needs no other memory. Version vectors alone cannot distinguish two clients' concurrent
//! writes through one replica from two successive writes; dots can.
//!
//! A client may also replace a single write without the earlier ones of its replica. If that write has not
//! arrived yet, the vector cannot cover it. Its dot is then kept beside the vector until the vector does, as in
//! the causal contexts of Almeida, Shoker and Baquero ("Delta State Replicated Data Types", 2018).
//!
//! A *delta*, from the same paper, is the state that consists of one write and of what that write replaces. Its
//! context does not cover its value. It may be joined only to a state that knows the earlier writes of its replica.

use qlab_kernel::{NodeId, Reader, Sink, Wire, WireError, mutant};

use crate::varint;
use crate::vector::{COUNT_MAX, Order, PROCESSES_MAX, VectorClock};

/// Maximum number of siblings after a write. Clients that write without reading accumulate siblings.
pub const SIBLINGS_MAX: usize = 256;

/// Identifies a write: the `count`th that `node` accepted for its key, from 1. No dot is used twice: a replica that lost its disk
/// comes back under another number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The replica that accepted the write.
    pub node: NodeId,
    /// Number of the write at this replica.
    pub count: u64,
}

impl Dot {
    pub(crate) fn put(self, sink: &mut impl Sink) {
        self.node.encode(sink);
        varint::put(sink, self.count);
    }

    pub(crate) fn take(reader: &mut Reader) -> Result<Self, WireError> {
        Ok(Self { node: NodeId::decode(reader)?, count: varint::take(reader, "dot")? })
    }
}

/// The writes that a client knows: those that a version vector covers, and single ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    pub(crate) vector: VectorClock,
    /// In order.
    pub(crate) dots: Vec<Dot>,
}

impl Context {
    /// The writes of a vector, and those of the dots.
    pub fn new(vector: VectorClock, dots: impl IntoIterator<Item = Dot>) -> Self {
        let mut dots = Vec::from_iter(dots);
        dots.sort_unstable();
        dots.dedup();
        Self { vector, dots }
    }

    /// Whether it has this write.
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        covers(&self.vector, dot) || self.dots.binary_search(&dot).is_ok()
    }
}

impl From<VectorClock> for Context {
    fn from(vector: VectorClock) -> Self {
        Self { vector, dots: Vec::new() }
    }
}

/// The write was refused: read the key, and write with the context that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the key already has {SIBLINGS_MAX} concurrent values; read it, then write with the context that was read"
)]
pub struct TooManySiblings;

/// All current values of one key, and a context that covers the replaced ones. A deletion is also a value, which the store
/// defines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Siblings<V> {
    /// Covers the dot of every known write.
    context: VectorClock,
    /// In the order of their dots, each of which `context` covers.
    /// None lies in place, so that a `V` can contain siblings itself.
    values: Vec<(Dot, V)>,
    /// Replaced writes that `context` does not cover, in order.
    ahead: Box<[Dot]>,
}

impl<V> Default for Siblings<V> {
    fn default() -> Self {
        Self { context: VectorClock::new(), values: Vec::new(), ahead: Box::default() }
    }
}

impl<V> Siblings<V> {
    /// The causal context of a read. A client must pass it along when it writes.
    #[must_use]
    pub const fn context(&self) -> &VectorClock {
        &self.context
    }

    /// The current values: several if they were written concurrently.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &V> {
        self.values.iter().map(|(_, value)| value)
    }

    /// The current values with their dots, in the order of the dots.
    pub fn dotted(&self) -> impl ExactSizeIterator<Item = (Dot, &V)> {
        self.values.iter().map(|(dot, value)| (*dot, value))
    }

    /// Whether a write is known, its value current or replaced.
    #[must_use]
    pub fn knows(&self, dot: Dot) -> bool {
        covers(&self.context, dot) || self.ahead.binary_search(&dot).is_ok()
    }

    /// The writes that were replaced before they arrived, and that the context does not cover yet.
    #[must_use]
    pub fn ahead(&self) -> &[Dot] {
        &self.ahead
    }

    /// Reserves the numbers of `node` up to `count`: no later write receives one of them. A store that discards keys and their
    /// contexts needs this, or two writes could share a dot. None of these numbers may belong to a value that is current on
    /// another replica and not held here.
    pub fn skip(&mut self, node: NodeId, count: u64) {
        self.context.raise(node, count);
        self.update_ahead(&[]);
    }

    /// Drops every value except the one with this dot, as if its write had replaced them all. This is for stores that resolve
    /// conflicts themselves.
    pub fn keep_only(&mut self, dot: Dot) {
        self.values.retain(|(held, _)| *held == dot);
    }

    /// A write at `node` by a client that has `seen` a context. It replaces the values that `seen` covers, and no others. Of the
    /// writes that have not arrived, a state remembers at most [`SIBLINGS_MAX`]; further ones become siblings.
    pub fn write(&mut self, node: NodeId, seen: &Context, value: V) -> Result<Dot, TooManySiblings> {
        let unread = self.values.iter().filter(|(dot, _)| !seen.covers(*dot)).count();
        if unread >= SIBLINGS_MAX {
            return Err(TooManySiblings);
        }
        mutant!(KEEPS_READ_VALUES, { return Ok(self.add(node, value)) });
        self.values.retain(|(dot, _)| !seen.covers(*dot));
        self.context.merge(&seen.vector);
        let dot = self.add(node, value);
        // Dots that the vector covers now take no room.
        self.update_ahead(&[]);
        let unknown = seen.dots.iter().copied().filter(|dot| !self.knows(*dot));
        self.update_ahead(&Vec::from_iter(unknown.take(SIBLINGS_MAX.saturating_sub(self.ahead.len()))));
        Ok(dot)
    }

    /// The delta of the write that has made this state, whose client had `seen` this.
    #[must_use]
    pub fn delta(&self, dot: Dot, seen: &Context) -> Self
    where
        V: Clone,
    {
        let values = Vec::from_iter(self.values.iter().filter(|(held, _)| *held == dot).cloned());
        let is_replaced = |other: &Dot| *other != dot && !covers(&seen.vector, *other) && self.knows(*other);
        Self {
            context: seen.vector.clone(),
            values,
            ahead: seen.dots.iter().copied().filter(is_replaced).collect(),
        }
    }

    /// Whether this is a [delta](Self::delta): it has one value, which its context does not cover.
    #[must_use]
    pub fn is_delta(&self) -> bool {
        matches!(self.values[..], [(dot, _)] if !covers(&self.context, dot))
    }

    /// Whether the earlier writes of a delta's replica are known here, or are replaced by it.
    #[must_use]
    pub fn precedes(&self, delta: &Self) -> bool {
        let known = |node| self.context.get(node).max(delta.context.get(node));
        delta.values.iter().all(|(dot, _)| dot.count - 1 <= known(dot.node))
    }

    /// Merges the state of another replica. This is commutative, associative and idempotent. A value is dropped only if `other`
    /// knows its dot and has replaced it.
    pub fn join(&mut self, other: &Self)
    where
        V: Clone,
    {
        self.values.retain(|(dot, _)| !other.knows(*dot) || other.holds(*dot));
        for (dot, value) in &other.values {
            let is_new = !self.knows(*dot);
            mutant!(RESTORES_REPLACED, is_new = self.values.iter().all(|(held, _)| held != dot));
            if is_new {
                self.values.push((*dot, value.clone()));
            }
        }
        self.values.sort_unstable_by_key(|(dot, _)| *dot);
        self.context.merge(&other.context);
        if let [(dot, _)] = other.values[..] {
            // That of a delta is not covered yet.
            self.context.raise(dot.node, dot.count);
        }
        self.update_ahead(&other.ahead);
    }

    /// Whether joining `other` would change nothing.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        matches!(other.context.compare(&self.context), Order::Before | Order::Equal)
            && other.ahead.iter().all(|dot| self.knows(*dot))
            && (!other.is_delta() || covers(&self.context, other.values[0].0))
            && self.values.iter().all(|(dot, _)| !other.knows(*dot) || other.holds(*dot))
    }

    /// Becomes equal to `other`. Values whose dots both hold stay. `copy` makes each of the others, and may use up a replaced one.
    pub fn copy_from(&mut self, other: &Self, mut copy: impl FnMut(&V, Option<V>) -> V) {
        let mut replaced = None;
        for at in (0..self.values.len()).rev() {
            if !other.holds(self.values[at].0) {
                replaced = Some(self.values.remove(at).1);
            }
        }
        for (at, (dot, value)) in other.values.iter().enumerate() {
            if self.values.get(at).is_none_or(|(held, _)| held != dot) {
                self.values.insert(at, (*dot, copy(value, replaced.take())));
            }
        }
        if self.values.len() == 1 {
            self.values.shrink_to_fit();
        }
        self.context.clone_from(&other.context);
        self.ahead.clone_from(&other.ahead);
    }

    /// Adds replaced writes, and keeps those that the context does not cover.
    fn update_ahead(&mut self, replaced: &[Dot]) {
        if self.ahead.is_empty() && replaced.is_empty() {
            return;
        }
        let mut ahead = [&self.ahead, replaced].concat();
        ahead.retain(|dot| !covers(&self.context, *dot));
        ahead.sort_unstable();
        ahead.dedup();
        self.ahead = ahead.into();
    }

    fn add(&mut self, node: NodeId, value: V) -> Dot {
        let mut dot = Dot { node, count: self.context.tick(node) };
        // A forged context has named it, so other replicas would drop the value.
        while self.ahead.binary_search(&dot).is_ok() {
            dot.count = self.context.tick(node);
        }
        let at = self.values.partition_point(|(before, _)| *before < dot);
        self.values.reserve_exact(1);
        self.values.insert(at, (dot, value));
        dot
    }

    fn holds(&self, dot: Dot) -> bool {
        self.values.binary_search_by_key(&dot, |(held, _)| *held).is_ok()
    }
}

fn fits_vector(dot: Dot) -> bool {
    usize::from(dot.node.0) < PROCESSES_MAX && dot.count <= COUNT_MAX
}

#[inline]
fn covers(context: &VectorClock, dot: Dot) -> bool {
    dot.count <= context.get(dot.node)
}

/// Encoding: `context, count, (node, number, value)*, (node, number)*`. The dots without a value are those that
/// the context does not cover. Each part is in the order of dots, so equal states have equal bytes. A
/// delta has its value as `(node, 0, number, value)`.
impl<V: Wire> Wire for Siblings<V> {
    fn encode(&self, sink: &mut impl Sink) {
        self.context.encode(sink);
        varint::put(sink, (self.values.len() + self.ahead.len()) as u64);
        for (dot, value) in &self.values {
            if covers(&self.context, *dot) {
                dot.put(sink);
            } else {
                Dot { count: 0, ..*dot }.put(sink);
                varint::put(sink, dot.count);
            }
            value.encode(sink);
        }
        self.ahead.iter().for_each(|dot| dot.put(sink));
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let context = VectorClock::decode(reader)?;
        let count = varint::take(reader, "number of siblings")?;
        // The input may claim any number, and most keys have one value.
        let mut values = Vec::with_capacity(1);
        let mut ahead = Vec::new();
        for _ in 0..count {
            let mut dot = Dot::take(reader)?;
            let last_value = values.last().map(|(last, _)| *last);
            let is_in_place;
            if dot.count == 0 {
                dot.count = varint::take(reader, "dot")?;
                let is_first = values.is_empty() && ahead.is_empty();
                is_in_place = is_first && !covers(&context, dot) && fits_vector(dot);
                values.push((dot, V::decode(reader)?));
            } else if covers(&context, dot) {
                // The value of a delta is its only one.
                is_in_place =
                    ahead.is_empty() && last_value.is_none_or(|last| last < dot && covers(&context, last));
                values.push((dot, V::decode(reader)?));
            } else {
                is_in_place = ahead.last().is_none_or(|last| *last < dot);
                ahead.push(dot);
            }
            if !is_in_place {
                return Err(WireError::Invalid { what: "dot", value: dot.count });
            }
        }
        Ok(Self { context, values, ahead: ahead.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(0);
    const B: NodeId = NodeId(1);

    fn values(siblings: &Siblings<u64>) -> Vec<u64> {
        siblings.values().copied().collect()
    }

    #[test]
    fn concurrent_writes_through_one_replica_create_siblings() {
        let mut at_a = Siblings::default();
        at_a.write(A, &Context::default(), 1).unwrap();
        let read = at_a.context().clone();
        at_a.write(A, &read.clone().into(), 2).unwrap();
        at_a.write(A, &read.clone().into(), 3).unwrap();
        assert_eq!(
            values(&at_a),
            [2, 3],
            "both writes replace the value that was read, and neither replaces the other"
        );
    }

    #[test]
    fn a_write_replaces_the_values_that_its_client_read_at_another_replica() {
        let (mut at_a, mut at_b) = (Siblings::default(), Siblings::default());
        at_a.write(A, &Context::default(), 1).unwrap();
        at_b.write(B, &at_a.context().clone().into(), 2).unwrap();
        at_b.join(&at_a);
        assert_eq!(values(&at_b), [2]);
        at_a.join(&at_b);
        assert_eq!(at_a, at_b);
    }

    #[test]
    fn writes_without_a_read_are_refused_at_the_sibling_limit_until_a_client_reads() {
        let mut at_a = Siblings::default();
        let blind = VectorClock::new();
        for value in 0..SIBLINGS_MAX as u64 {
            at_a.write(A, &blind.clone().into(), value).unwrap();
        }
        assert_eq!(at_a.write(A, &blind.clone().into(), 0), Err(TooManySiblings));
        let read = at_a.context().clone();
        at_a.write(A, &read.clone().into(), 7).unwrap();
        assert_eq!(values(&at_a), [7]);
    }

    #[test]
    fn encoded_siblings_are_decoded_unchanged_and_invalid_dots_are_refused() {
        let mut at_a = Siblings::default();
        at_a.write(A, &Context::default(), 1_u64).unwrap();
        at_a.write(B, &Context::default(), 2).unwrap();
        assert_eq!(Siblings::decode_all(at_a.to_bytes().into()), Ok(at_a.clone()));
        let mut disordered = at_a.clone();
        disordered.values.swap(0, 1);
        let mut uncovered = at_a;
        uncovered.values[1].0.count = 2;
        for wrong in [disordered, uncovered] {
            assert!(Siblings::<u64>::decode_all(wrong.to_bytes().into()).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_single_write_is_replaced_without_the_earlier_ones_even_before_it_arrives() {
        let (mut at_a, mut at_b) = (Siblings::default(), Siblings::default());
        at_a.write(A, &Context::default(), 1).unwrap();
        let second = at_a.write(A, &Context::default(), 2).unwrap();
        at_b.write(B, &Context::new(VectorClock::new(), [second]), 3).unwrap();
        assert_eq!(at_b.ahead(), [second]);
        let early = at_b.clone();
        at_b.join(&at_a);
        at_a.join(&early);
        assert_eq!((values(&at_a), at_a.ahead()), (vec![1, 3], &[][..]));
        assert_eq!(at_a, at_b);
    }

    #[test]
    fn a_state_remembers_a_bounded_number_of_writes_that_never_arrive() {
        let mut state = Siblings::default();
        for first in [1, 1001] {
            let forged = (first..first + 1000).map(|count| Dot { node: B, count });
            state.write(A, &Context::new(VectorClock::new(), forged), first).unwrap();
        }
        assert_eq!(state.ahead().len(), SIBLINGS_MAX);
        let mut at_b = state.clone();
        at_b.write(B, &state.context().clone().into(), 7).unwrap();
        state.join(&at_b);
        assert_eq!((values(&state), state.ahead()), (vec![7], &[][..]));
    }

    #[test]
    fn a_write_has_room_for_its_single_dots_if_its_vector_covers_the_remembered_ones() {
        let (mut state, mut vector) = (Siblings::default(), VectorClock::new());
        let dots = (2..).take(SIBLINGS_MAX).map(|count| Dot { node: B, count });
        state.write(A, &Context::new(vector.clone(), dots), 1).unwrap();
        vector.raise(B, 1000);
        let single = Dot { node: B, count: 1002 };
        state.write(A, &Context::new(vector, [single]), 2).unwrap();
        assert_eq!(state.ahead(), [single]);
    }

    #[test]
    fn a_delta_has_one_value_and_follows_only_the_earlier_writes_of_its_replica() {
        let mut at_a = Siblings::default();
        let first = at_a.write(A, &Context::default(), 1_u64).unwrap();
        let early = at_a.clone();
        at_a.write(A, &Context::default(), 2).unwrap();
        let (mut at_b, seen) = (at_a.clone(), Context::new(VectorClock::new(), [first]));
        let dot = at_a.write(A, &seen, 3).unwrap();
        let delta = Siblings::decode_all(at_a.delta(dot, &seen).to_bytes().into()).unwrap();
        assert_eq!((delta.is_delta(), at_a.is_delta(), values(&delta)), (true, false, vec![3]));
        assert_eq!(
            [early.precedes(&delta), at_b.precedes(&delta), at_b.includes(&delta)],
            [false, true, false]
        );
        at_b.join(&delta);
        assert_eq!((&at_b, at_b.includes(&delta)), (&at_a, true));
    }

    proptest::proptest! {
        #[test]
        fn includes_agrees_with_join_and_copies_are_equal(steps in proptest::collection::vec((0_usize..3, 0_usize..3, 0..5), 0..30)) {
            let mut states: [Siblings<u64>; 3] = Default::default();
            for (value, (at, other, action)) in (0..).zip(steps) {
                let (other, state) = (states[other].clone(), &mut states[at]);
                let (mut joined, mut copy) = (state.clone(), state.clone());
                joined.join(&other);
                copy.copy_from(&other, |value, _| *value);
                assert_eq!((state.includes(&other), &copy), (joined == *state, &other));
                let mut reversed = other.clone();
                reversed.join(state);
                assert_eq!(Siblings::decode_all(reversed.to_bytes().into()), Ok(joined.clone()));
                match (action, state.values.last()) {
                    (0, Some(&(last, _))) => state.keep_only(last),
                    (1, _) => *state = joined,
                    (2, _) => {
                        let seen = Context::new(VectorClock::new(), other.dotted().last().map(|(dot, _)| dot));
                        let mut before = state.clone();
                        let dot = state.write(NodeId(at as u16), &seen, value).unwrap();
                        assert!(before.precedes(&state.delta(dot, &seen)));
                        before.join(&state.delta(dot, &seen));
                        assert_eq!(&before, state);
                    }
                    _ => _ = state.write(NodeId(at as u16), &other.context().clone().into(), value).unwrap(),
                }
            }
        }
    }
}
