//! Change functions (§2.2): what the commands of clients do to the state of a register.

use bytes::Bytes;
use qlab_kernel::command::{
    ABSENT, APPENDED, DELETED, FOUND, MISMATCH, STORED, SWAPPED, TOO_LARGE, VALUE_BYTES_MAX,
};
use qlab_kernel::{Command, Outcome, mutant};

use super::{Applied, State};
use crate::Ballot;

/// Maximum number of commands in one change. Further ones wait for the next change. The state of a register contains the outcomes of
/// the last change of each replica.
pub(crate) const CHANGE_COMMANDS_MAX: usize = 128;

impl State {
    /// The outcomes of a change, if it is part of this state and the last one of its replica.
    pub(crate) fn outcomes(&self, change: Ballot) -> Option<&[Outcome]> {
        let applied = self.applied.iter().find(|applied| applied.change == change)?;
        Some(&applied.outcomes)
    }

    /// This state with a change, which consists of writes and reads (`None`). A change that is already part of the state is not applied again.
    pub(crate) fn with<'a>(
        mut self,
        change: Ballot,
        writes: impl Iterator<Item = Option<&'a Bytes>>,
    ) -> Self {
        let is_applied = self.outcomes(change).is_some();
        mutant!("caspaxos: a repeated change is applied twice", is_applied = false);
        if !is_applied {
            let outcomes = writes.map(|write| match write {
                Some(write) => apply(write, &mut self.value),
                // A read, which is answered from the state that is chosen.
                None => Outcome::of(FOUND),
            });
            let outcomes = outcomes.collect();
            // The replica knows the outcomes of its earlier changes: it makes one change of a register at a time.
            self.applied.retain(|applied| applied.change.node != change.node);
            self.applied.iter_mut().for_each(Applied::drop_implied_outcomes);
            self.applied.push(Applied { change, outcomes });
        }
        self
    }
}

impl Applied {
    fn drop_implied_outcomes(&mut self) {
        if self.outcomes.iter().all(|outcome| matches!(outcome.status, STORED | FOUND)) {
            self.outcomes = Vec::new();
        }
    }
}

/// Applies a write to a value.
fn apply(command: &Bytes, value: &mut Option<Bytes>) -> Outcome {
    let (status, new) = match Command::parse(command).expect("only well-formed commands are admitted") {
        Command::Get { .. } => unreachable!("a get is not a write"),
        Command::Put { value: new, .. } => (STORED, Some(command.slice_ref(new))),
        Command::Delete { .. } if value.is_none() => return Outcome::of(ABSENT),
        Command::Delete { .. } => (DELETED, None),
        Command::CompareAndSet { expected, .. } if value.as_deref() != expected => {
            return Outcome::of(MISMATCH);
        }
        Command::CompareAndSet { value: new, .. } => (SWAPPED, Some(command.slice_ref(new))),
        Command::Append { value: end, .. } => return append(end, value),
    };
    *value = new;
    Outcome::of(status)
}

fn append(end: &[u8], value: &mut Option<Bytes>) -> Outcome {
    let new = [value.as_deref().unwrap_or_default(), end].concat();
    if new.len() > VALUE_BYTES_MAX {
        return Outcome::of(TOO_LARGE);
    }
    let number = new.len() as u64;
    *value = Some(new.into());
    Outcome { status: APPENDED, number }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::{NodeId, Term};

    fn change(round: u64, node: u16) -> Ballot {
        Ballot { round: Term(round), node: NodeId(node), incarnation: 1 }
    }

    fn with(state: State, change: Ballot, command: Command<'_>) -> State {
        let bytes = command.to_bytes();
        state.with(change, [Some(&Bytes::from(bytes))].into_iter())
    }

    fn outcome(state: &State, change: Ballot) -> (u8, u64) {
        let outcomes = state.outcomes(change).expect("the state contains the change");
        (outcomes[0].status, outcomes[0].number)
    }

    #[test]
    fn each_command_has_its_outcome_and_effect() {
        let key = b"key";
        let steps = [
            (Command::Delete { key }, (ABSENT, 0), None),
            (Command::CompareAndSet { key, expected: Some(b"a"), value: b"b" }, (MISMATCH, 0), None),
            (Command::CompareAndSet { key, expected: None, value: b"b" }, (SWAPPED, 0), Some("b")),
            (Command::Append { key, value: b"cd" }, (APPENDED, 3), Some("bcd")),
            (Command::Append { key, value: &[0; VALUE_BYTES_MAX] }, (TOO_LARGE, 0), Some("bcd")),
            (Command::Put { key, value: b"e" }, (STORED, 0), Some("e")),
            (Command::Delete { key }, (DELETED, 0), None),
        ];
        let mut state = State::default();
        for (round, (command, expected, value)) in (1..).zip(steps) {
            state = with(state, change(round, 0), command);
            assert_eq!(outcome(&state, change(round, 0)), expected, "{command:?}");
            assert_eq!(state.value.as_deref(), value.map(str::as_bytes), "{command:?}");
        }
    }

    #[test]
    fn a_change_is_applied_once_and_its_outcomes_are_kept_until_the_next_change_of_the_replica() {
        let put = |value| Command::Put { key: b"key", value };
        let first = with(State::default(), change(1, 0), put(b"first"));
        let second = with(first, change(2, 1), put(b"second"));
        assert_eq!(with(second.clone(), change(1, 0), put(b"first")), second);
        let third = with(second, change(3, 0), put(b"third"));
        assert!(third.outcomes(change(1, 0)).is_none() && third.outcomes(change(2, 1)).is_some());
    }

    #[test]
    fn a_later_change_drops_only_outcomes_that_do_not_depend_on_the_state() {
        let (put, delete) = (Command::Put { key: b"key", value: b"" }, Command::Delete { key: b"key" });
        let mixed = [put, delete].map(|command| Bytes::from(command.to_bytes()));
        let state = State::default().with(change(1, 0), mixed.iter().map(Some));
        let state = with(with(state, change(2, 1), put), change(3, 2), put);
        assert_eq!(state.applied.iter().map(|it| it.outcomes.len()).collect::<Vec<_>>(), [2, 0, 1]);
    }
}
