//! Values, tombstones, and the state of a key.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use bytes::Bytes;
use qlab_causality::{HybridTime, Siblings};
use qlab_kernel::fields::OptionalValue;
use qlab_kernel::wire;
use qlab_parts::copies::keep;
use qlab_parts::prefetch::prefetch;

/// A value or a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// Time of the write: the coordinator's wall clock, raised above the timestamps of all values that the coordinator held for
    /// the key. It matters only if the last writer wins.
    pub written_at: HybridTime,
    /// The value; `None` for a tombstone.
    pub value: Option<Bytes>,
}

/// Everything that a replica knows of a key, or the delta of one write. Clones share their memory until one of them changes, so the journal and
/// the messages to all peers use one copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State(Arc<Siblings<Content>>);

impl Deref for State {
    type Target = Siblings<Content>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for State {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(&mut self.0)
    }
}

wire!(struct State { 0 });

/// Upper bound of the encoded size of a content without its value, and of its dot, in bytes.
const CONTENT_BYTES: usize = 12 + 1 + 4 + 13;
/// Upper bound of the encoded size of a version vector's entry, in bytes.
const CLOCK_ENTRY_BYTES: usize = 10;

impl Content {
    /// Whether this is a tombstone.
    #[must_use]
    pub const fn is_deletion(&self) -> bool {
        self.value.is_none()
    }

    /// Length of the value in bytes; 0 for a tombstone.
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Bytes::len)
    }
}

impl State {
    pub(crate) fn of(siblings: Siblings<Content>) -> Self {
        Self(Arc::new(siblings))
    }

    /// This state after a delta that it [precedes](Siblings::precedes).
    pub(crate) fn with_delta(mut self, delta: &Self) -> Self {
        Siblings::join(&mut self, delta);
        self
    }

    /// Merges the state of another replica.
    pub(crate) fn join(&mut self, other: &Self) {
        if other.includes(self) {
            // The merged state is `other`, whose memory can be shared.
            self.clone_from(other);
        } else if !self.includes(other) {
            Siblings::join(self, other);
        }
    }

    /// Becomes a copy of `other` that keeps no received frame in memory.
    pub(crate) fn keep(&mut self, other: &Self) {
        self.copy_from(other, |content, replaced| Content {
            written_at: content.written_at,
            value: content.value.as_ref().map(|value| keep(value, replaced.and_then(|it| it.value))),
        });
    }

    pub(crate) fn prefetch(&self) {
        prefetch(&*self.0);
        std::hint::black_box(Arc::strong_count(&self.0));
    }

    /// The latest timestamp of its values and tombstones; zero if there are none.
    pub(crate) fn last_written_at(&self) -> HybridTime {
        self.values().map(|content| content.written_at).max().unwrap_or_default()
    }
}

/// Length of all values of a state, in bytes.
pub(crate) fn values_bytes(state: &State) -> usize {
    state.values().map(Content::value_bytes).sum()
}

/// Upper bound of a state's encoded size, in bytes.
pub(crate) fn state_bytes(state: &State) -> usize {
    values_bytes(state)
        + (state.values().len() + state.ahead().len()) * CONTENT_BYTES
        + (state.context().len() + 2) * CLOCK_ENTRY_BYTES
}

/// Whether the key is deleted: the state holds tombstones, and no values.
#[must_use]
pub(crate) fn is_tombstone(state: &State) -> bool {
    state.values().len() > 0 && state.values().all(Content::is_deletion)
}

wire!(struct Content { written_at, value: OptionalValue });

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;
    use qlab_causality::VectorClock;
    use qlab_kernel::{NodeId, Wire};

    pub(crate) fn any_state() -> impl Strategy<Value = State> {
        let value = prop::option::of(prop::collection::vec(any::<u8>(), 0..20).prop_map(Bytes::from));
        let content = (any::<(u64, u32)>(), value).prop_map(|((physical_ns, counter), value)| Content {
            written_at: HybridTime { physical_ns, counter },
            value,
        });
        prop::collection::vec((0_u16..4, any::<bool>(), content), 0..6).prop_map(|writes| {
            let mut state = State::default();
            for (node, has_read, content) in writes {
                let read = if has_read { state.context().clone() } else { VectorClock::new() };
                state
                    .write(NodeId(node), &read.clone().into(), content)
                    .expect("fewer siblings than the maximum");
            }
            state
        })
    }

    proptest! {
        #[test]
        fn encoded_states_are_not_longer_than_state_bytes(state in any_state()) {
            let bytes = state.to_bytes();
            prop_assert!(bytes.len() <= state_bytes(&state), "{} {}", bytes.len(), state_bytes(&state));
            prop_assert_eq!(State::decode_all(bytes.into()), Ok(state));
        }
    }
}
