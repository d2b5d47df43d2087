//! Messages between Dynamo replicas.

use bytes::Bytes;
use qlab_kernel::fields::Key;
use qlab_kernel::{Reader, Sink, Wire, WireError, wire};
use qlab_parts::steps::{self, Steps};

use super::content::{State, state_bytes};
use super::digest::{CHILDREN, Digest};

/// Steps of one or more operations, sent together.
pub type Message = Steps<Step>;

/// Maximum number of keys in a `Bucket` step.
pub(crate) const BUCKET_KEYS_MAX: usize = 1024;

/// A request, an answer or a report. `round` identifies the request and is unique per sender, across restarts; an answer repeats it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Asks for the state of a key.
    Ask {
        /// Identifies the request.
        round: u64,
        /// The key.
        key: Bytes,
        /// Digest of a state that the sender knows: a replica with the same state does not send it.
        known: Digest,
    },
    /// Answers [`Step::Ask`]: the replica durably holds the state that the sender knows.
    Same {
        /// Round of the request.
        round: u64,
    },
    /// Answers [`Step::Ask`]: the replica durably holds another state. As the answer to a delta in
    /// [`Step::Store`], it has an empty state and says that earlier writes are missing.
    Told {
        /// Round of the request.
        round: u64,
        /// The state held; empty without one.
        state: State,
    },
    /// Requests that the receiver joins this state to its own. A full replica does not answer an empty one.
    Store {
        /// Identifies the request.
        round: u64,
        /// The key.
        key: Bytes,
        /// The state to join, or the delta of one write.
        state: State,
    },
    /// Answers [`Step::Store`]: the joined state is durable.
    Stored {
        /// Round of the request.
        round: u64,
        /// The key.
        key: Bytes,
    },
    /// Begins a comparison of a range. A receiver with the same root does not answer.
    Root {
        /// Number of the range.
        range: u16,
        /// The root of the sender's Merkle tree.
        root: Digest,
    },
    /// The children of a node, sent because the node differs.
    Branch {
        /// Number of the range.
        range: u16,
        /// Level of the node; the root has level 0.
        level: u8,
        /// Position of the node in its level.
        index: u16,
        /// Digests of the children. Boxed, because the other steps are frequent and small.
        children: Box<[Digest; CHILDREN]>,
    },
    /// The digests of the keys in a bucket, sent because the bucket differs.
    Bucket {
        /// Number of the range.
        range: u16,
        /// Position of the bucket in the last level of the tree.
        bucket: u16,
        /// Whether this answers a `Bucket` step of the receiver.
        is_answer: bool,
        /// Keys with the digests of their states, deleted keys included.
        keys: Vec<(Bytes, Digest)>,
    },
}

/// Upper bound of a step's size without keys, states and lists of digests, in bytes.
const STEP_BYTES: usize = 32;
const DIGEST_BYTES: usize = 16;

impl steps::Step for Step {
    fn bytes_max(&self) -> usize {
        STEP_BYTES
            + match self {
                Self::Ask { key, .. } => key.len() + DIGEST_BYTES,
                Self::Told { state, .. } => state_bytes(state),
                Self::Store { key, state, .. } => key.len() + state_bytes(state),
                Self::Stored { key, .. } => key.len(),
                Self::Same { .. } | Self::Root { .. } => 0,
                Self::Branch { .. } => CHILDREN * DIGEST_BYTES,
                Self::Bucket { keys, .. } => keys.iter().map(|(key, _)| 2 + key.len() + DIGEST_BYTES).sum(),
            }
    }

    fn is_bulk(&self) -> bool {
        matches!(self, Self::Told { .. } | Self::Store { .. } | Self::Bucket { .. })
    }
}

wire!(enum Step {
    0 => Ask { round, key: Key, known },
    1 => Same { round },
    2 => Told { round, state },
    3 => Store { round, key: Key, state },
    4 => Stored { round, key: Key },
    5 => Root { range, root },
    6 => Branch { range, level, index, children: Children },
    7 => Bucket { range, bucket, is_answer, keys: BucketKeys },
});

/// The encoding of [`Step::Branch::children`].
struct Children;

impl Children {
    fn encode(children: &[Digest; CHILDREN], sink: &mut impl Sink) {
        children.iter().for_each(|child| child.encode(sink));
    }

    fn decode(reader: &mut Reader) -> Result<Box<[Digest; CHILDREN]>, WireError> {
        let mut children = Box::new([Digest::default(); CHILDREN]);
        for child in children.iter_mut() {
            *child = Digest::decode(reader)?;
        }
        Ok(children)
    }
}

/// The encoding of [`Step::Bucket::keys`].
struct BucketKeys;

impl BucketKeys {
    fn encode(keys: &[(Bytes, Digest)], sink: &mut impl Sink) {
        u16::try_from(keys.len()).expect("at most BUCKET_KEYS_MAX keys").encode(sink);
        for (key, digest) in keys {
            Key::encode(key, sink);
            digest.encode(sink);
        }
    }

    fn decode(reader: &mut Reader) -> Result<Vec<(Bytes, Digest)>, WireError> {
        let count = usize::from(reader.u16()?);
        if count > BUCKET_KEYS_MAX {
            return Err(WireError::Invalid { what: "keys of a bucket", value: count as u64 });
        }
        (0..count).map(|_| Ok((Key::decode(reader)?, Digest::decode(reader)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::content::tests::any_state;
    use super::*;
    use proptest::prelude::*;
    use qlab_parts::steps::Step as _;

    fn any_key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(any::<u8>(), 0..12).prop_map(Bytes::from)
    }

    fn any_digest() -> impl Strategy<Value = Digest> {
        any::<u128>().prop_map(Digest)
    }

    fn any_step() -> impl Strategy<Value = Step> {
        let round = any::<u64>;
        let node = || (any::<u16>(), any::<u16>());
        let keys = prop::collection::vec((any_key(), any_digest()), 0..4);
        prop_oneof![
            (round(), any_key(), any_digest()).prop_map(|(round, key, known)| Step::Ask {
                round,
                key,
                known
            }),
            round().prop_map(|round| Step::Same { round }),
            (round(), any_state()).prop_map(|(round, state)| Step::Told { round, state }),
            (round(), any_key(), any_state()).prop_map(|(round, key, state)| Step::Store {
                round,
                key,
                state
            }),
            (round(), any_key()).prop_map(|(round, key)| Step::Stored { round, key }),
            (any::<u16>(), any_digest()).prop_map(|(range, root)| Step::Root { range, root }),
            (node(), any::<u8>(), prop::array::uniform16(any_digest())).prop_map(
                |((range, index), level, children)| Step::Branch {
                    range,
                    level,
                    index,
                    children: Box::new(children)
                }
            ),
            (node(), any::<bool>(), keys).prop_map(|((range, bucket), is_answer, keys)| Step::Bucket {
                range,
                bucket,
                is_answer,
                keys
            }),
        ]
    }

    proptest! {
        #[test]
        fn decoding_returns_the_encoded_message(steps in prop::collection::vec(any_step(), 1..6)) {
            let message = Message { steps };
            let bytes = message.to_bytes();
            prop_assert!(bytes.len() <= 4 + message.steps.iter().map(Step::bytes_max).sum::<usize>());
            prop_assert_eq!(Message::decode_all(bytes.into()), Ok(message));
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(0_u8..9, 0..100)) {
            if let Ok(message) = Message::decode_all(bytes.clone().into()) {
                let again = message.to_bytes();
                prop_assert_eq!(again, bytes);
            }
        }
    }
}
