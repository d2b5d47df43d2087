//! The queries of the lock service.

use std::borrow::Cow;

use super::register::Register;
use super::{ClaimState, Command, FOUND, LockId, Locks, NOT_FOUND, NOT_HELD, OwnerId, Refused, outcome_of};
use crate::Value;

pub(super) fn answer<'a>(locks: &'a Locks, query: &[u8]) -> Value<'a> {
    match Command::parse(query) {
        Ok(Command::Wait { owner, lock }) => wait(locks, owner, lock),
        Ok(Command::Read { register }) => read(locks.register(register)),
        _ => Value::MALFORMED,
    }
}

/// Whether the query is a *wait* for a claim that is in a queue.
pub(super) fn is_pending(locks: &Locks, query: &[u8]) -> bool {
    let Ok(Command::Wait { owner, lock }) = Command::parse(query) else { return false };
    matches!(locks.claim_state(owner, lock), Ok(Some(ClaimState::Waits(..))))
}

fn wait(locks: &Locks, owner: OwnerId, id: LockId) -> Value<'_> {
    let outcome = match locks.claim_state(owner, id) {
        Ok(Some(claim_state)) => outcome_of(claim_state),
        Ok(None) => return Value::of(NOT_HELD),
        Err(Refused(status)) => return Value::of(status),
    };
    Value { status: outcome.status, bytes: Cow::Owned(outcome.number.to_le_bytes().to_vec()) }
}

fn read(register: Option<&Register>) -> Value<'_> {
    let Some(register) = register else { return Value::of(NOT_FOUND) };
    let bytes = [&register.token.0.to_le_bytes()[..], &register.value].concat();
    Value { status: FOUND, bytes: Cow::Owned(bytes) }
}
