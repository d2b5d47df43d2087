//! The state of a register.

use bytes::Bytes;
use qlab_kernel::fields::{OptionalValue, ShortList};
use qlab_kernel::{Outcome, wire};
use qlab_parts::copies::keep;
use qlab_parts::prefetch::{prefetch, prefetch_value};

use super::change::CHANGE_COMMANDS_MAX;
use crate::Ballot;
use crate::record::Stored;

/// Maximum number of replicas.
const REPLICAS_MAX: usize = 64;
/// Maximum bytes of an [`Applied`] without its outcomes.
const APPLIED_BYTES: usize = 16;
/// Bytes of an outcome.
const OUTCOME_BYTES: usize = 9;
#[cfg(feature = "simulation")]
pub(crate) const APPLIED_BYTES_MAX: usize = APPLIED_BYTES + CHANGE_COMMANDS_MAX * OUTCOME_BYTES;

/// What a register holds: the clients' value, and the last change of each replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The value; `None` if the key is absent.
    pub value: Option<Bytes>,
    /// The last change of each replica that has changed the register, the newest one last.
    pub applied: Vec<Applied>,
}

/// A change that is part of a state. Its replica finds it there if it does not know whether its proposal succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Identifies the change: the ballot in which it was first proposed.
    pub change: Ballot,
    /// The outcome of each command of the change. A later change empties the list if all commands are puts and reads.
    pub outcomes: Vec<Outcome>,
}

impl Stored for State {
    fn size_bytes(&self) -> usize {
        let applied = |applied: &Applied| APPLIED_BYTES + OUTCOME_BYTES * applied.outcomes.len();
        self.value.as_ref().map_or(0, Bytes::len) + self.applied.iter().map(applied).sum::<usize>()
    }

    fn copied(&self) -> Self {
        let value = self.value.as_ref().map(|value| Bytes::copy_from_slice(value));
        Self { value, applied: self.applied.clone() }
    }

    fn copy_from(&mut self, other: &Self) {
        self.value = other.value.as_ref().map(|value| keep(value, self.value.take()));
        self.applied.truncate(other.applied.len());
        for (mine, theirs) in self.applied.iter_mut().zip(&other.applied) {
            mine.change = theirs.change;
            mine.outcomes.clone_from(&theirs.outcomes);
            mine.outcomes.shrink_to_fit();
        }
        self.applied.extend_from_slice(&other.applied[self.applied.len()..]);
    }

    fn prefetch(states: &[&Self]) {
        states.iter().for_each(|state| prefetch(&state.applied[..]));
        states.iter().for_each(|state| prefetch_value(state.value.as_ref()));
        states.iter().flat_map(|state| &state.applied).for_each(|applied| prefetch(&applied.outcomes[..]));
    }
}

wire!(struct Applied { change, outcomes: ShortList<CHANGE_COMMANDS_MAX> });
wire!(
    struct State {
        value: OptionalValue,
        applied: ShortList<REPLICAS_MAX>,
    }
);

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::message::tests::{any_ballot, any_bytes};
    use proptest::prelude::*;

    pub(crate) fn any_state() -> impl Strategy<Value = State> {
        let outcome = (any::<u8>(), any::<u64>()).prop_map(|(status, number)| Outcome { status, number });
        let applied = (any_ballot(), prop::collection::vec(outcome, 0..4))
            .prop_map(|(change, outcomes)| Applied { change, outcomes });
        (prop::option::of(any_bytes()), prop::collection::vec(applied, 0..4))
            .prop_map(|(value, applied)| State { value, applied })
    }
}
