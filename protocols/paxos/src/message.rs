//! Messages between replicas of registers: the steps of many instances of Paxos in one message.

use bytes::Bytes;
use qlab_kernel::fields::Key;
use qlab_kernel::{NodeId, Wire, mutant, wire};
use qlab_parts::steps::{self, Steps};

use crate::Ballot;
use crate::record::{Accepted, ITEM_BYTES, Stored};

/// A protocol step of one register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step<V> {
    /// Phase 1a.
    Prepare {
        /// The proposer's ballot.
        ballot: Ballot,
    },
    /// Phase 1b: the acceptor accepts nothing below `ballot` any more.
    Promise {
        /// The ballot promised.
        ballot: Ballot,
        /// The accepted value of the highest ballot, if any.
        accepted: Option<Accepted<V>>,
    },
    /// Phase 2a.
    Accept {
        /// The proposer's ballot.
        ballot: Ballot,
        /// The value.
        value: V,
    },
    /// Phase 2b: the value of this ballot is accepted and durable. In CASPaxos, the [next ballot](crate::cas::successor) is
    /// promised, too.
    Accepted {
        /// The ballot.
        ballot: Ballot,
    },
    /// The acceptor neither promises nor accepts, because it has promised a higher ballot.
    Rejected {
        /// The rejected ballot.
        ballot: Ballot,
        /// The promised ballot.
        promised: Ballot,
    },
    /// A reader asks what the acceptor has accepted.
    Ask {
        /// Identifies the question. It is unique per sender, across restarts.
        round: u64,
    },
    /// Reply to [`Step::Ask`].
    Told {
        /// `round` of the question.
        round: u64,
        /// The accepted value of the highest ballot, if any. It is durable. CASPaxos reports only the clients' value of a state.
        accepted: Option<Accepted<V>>,
    },
    /// Single-decree Paxos: the value accepted in this ballot is chosen. An acceptor that accepted a value in this ballot now
    /// knows the decision.
    Chosen {
        /// The ballot.
        ballot: Ballot,
    },
    /// Single-decree Paxos: reply to any question about a decided instance. This value is chosen.
    Decided {
        /// The value.
        value: V,
    },
}

impl<V: Stored> Step<V> {
    /// The value that the step carries, if any.
    #[must_use]
    pub const fn value(&self) -> Option<&V> {
        match self {
            Self::Promise { accepted: Some(accepted), .. } | Self::Told { accepted: Some(accepted), .. } => {
                Some(&accepted.value)
            }
            Self::Accept { value, .. } | Self::Decided { value } => Some(value),
            _ => None,
        }
    }

    /// Whether the step is for an acceptor.
    pub(crate) const fn is_question(&self) -> bool {
        matches!(self, Self::Prepare { .. } | Self::Accept { .. } | Self::Ask { .. })
    }

    /// Whether a correct replica `from` can have sent this step to `me`.
    pub(crate) fn is_sound(&self, from: NodeId, me: NodeId) -> bool {
        mutant!("paxos: two proposers use the same ballot", { return true });
        mutant!("caspaxos: two proposers use the same ballot", { return true });
        match self {
            Self::Prepare { ballot } | Self::Accept { ballot, .. } => {
                ballot.node == from && ballot.is_proposable()
            }
            Self::Promise { ballot, accepted } => {
                let below = |accepted: &Accepted<V>| accepted.ballot <= *ballot;
                ballot.node == me && accepted.as_ref().is_none_or(below)
            }
            Self::Accepted { ballot } => ballot.node == me,
            Self::Rejected { ballot, promised } => {
                ballot.node == me && promised > ballot && promised.is_proposable()
            }
            Self::Told { accepted, .. } => {
                accepted.as_ref().is_none_or(|accepted| accepted.ballot.is_proposable())
            }
            Self::Chosen { ballot } => ballot.is_proposable(),
            Self::Ask { .. } | Self::Decided { .. } => true,
        }
    }
}

/// A step and the key of its register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyedStep<V> {
    /// The key.
    pub key: Bytes,
    /// The step.
    pub step: Step<V>,
}

/// Steps of many registers, in the order in which the receiver handles them.
pub type Message<V> = Steps<KeyedStep<V>>;

impl<V: Stored> steps::Step for KeyedStep<V> {
    fn bytes_max(&self) -> usize {
        ITEM_BYTES + self.key.len() + self.step.value().map_or(0, V::size_bytes)
    }

    fn kind(&self) -> &'static str {
        self.step.kind_name()
    }

    // Values can be long, and small messages should not wait behind them.
    fn is_bulk(&self) -> bool {
        self.step.value().is_some()
    }
}

wire!(enum Step<V> {
    0 => Prepare { ballot },
    1 => Promise { ballot, accepted },
    2 => Accept { ballot, value },
    3 => Accepted { ballot },
    4 => Rejected { ballot, promised },
    5 => Ask { round },
    6 => Told { round, accepted },
    7 => Chosen { ballot },
    8 => Decided { value },
});
wire!(struct KeyedStep<V> { key: Key, step });

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::cas::state::tests::any_state;
    use crate::single::Value;
    use proptest::prelude::*;
    use qlab_kernel::{Sequence, SessionId, Term, Wire};
    use qlab_parts::steps::Step as _;

    pub(crate) fn any_ballot() -> impl Strategy<Value = Ballot> {
        (any::<u64>(), any::<u16>(), any::<u32>()).prop_map(|(round, node, incarnation)| Ballot {
            round: Term(round),
            node: NodeId(node),
            incarnation,
        })
    }

    pub(crate) fn any_bytes() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(any::<u8>(), 0..20).prop_map(Bytes::from)
    }

    fn any_value() -> impl Strategy<Value = Value> {
        (any::<u64>(), any::<u64>(), any_bytes()).prop_map(|(session, sequence, bytes)| Value {
            session: SessionId(session),
            sequence: Sequence(sequence),
            bytes,
        })
    }

    pub(crate) fn any_accepted<V: Stored>(
        value: impl Strategy<Value = V>,
    ) -> impl Strategy<Value = Accepted<V>> {
        (any_ballot(), value).prop_map(|(ballot, value)| Accepted { ballot, value })
    }

    fn any_message<V: Stored>(value: impl Strategy<Value = V> + Clone) -> impl Strategy<Value = Message<V>> {
        let accepted = || prop::option::of(any_accepted(value.clone()));
        let step = prop_oneof![
            any_ballot().prop_map(|ballot| Step::Prepare { ballot }),
            (any_ballot(), accepted()).prop_map(|(ballot, accepted)| Step::Promise { ballot, accepted }),
            (any_ballot(), value.clone()).prop_map(|(ballot, value)| Step::Accept { ballot, value }),
            any_ballot().prop_map(|ballot| Step::Accepted { ballot }),
            (any_ballot(), any_ballot()).prop_map(|(ballot, promised)| Step::Rejected { ballot, promised }),
            any::<u64>().prop_map(|round| Step::Ask { round }),
            (any::<u64>(), accepted()).prop_map(|(round, accepted)| Step::Told { round, accepted }),
            any_ballot().prop_map(|ballot| Step::Chosen { ballot }),
            value.clone().prop_map(|value| Step::Decided { value }),
        ];
        let steps = (any_bytes(), step).prop_map(|(key, step)| KeyedStep { key, step });
        prop::collection::vec(steps, 1..6).prop_map(|steps| Message { steps })
    }

    fn check_encoding<V: Stored>(message: &Message<V>) {
        let bytes = message.to_bytes();
        assert!(bytes.len() <= 4 + message.steps.iter().map(KeyedStep::bytes_max).sum::<usize>());
        assert_eq!(Message::decode_all(bytes.into()).as_ref(), Ok(message));
    }

    proptest! {
        #[test]
        fn encoded_messages_are_decoded_unchanged(
            of_values in any_message(any_value().boxed()), of_states in any_message(any_state().boxed()),
        ) {
            check_encoding(&of_values);
            check_encoding(&of_states);
        }

        #[test]
        fn arbitrary_bytes_do_not_make_the_decoder_panic(bytes in prop::collection::vec(0_u8..9, 0..100)) {
            if let Ok(message) = Message::<crate::cas::State>::decode_all(bytes.clone().into()) {
                let encoded = message.to_bytes();
                prop_assert_eq!(encoded, bytes);
            }
        }
    }
}
