//! The results in answers: what a client learns from them, and what it records in the history.

use bytes::Bytes;
use qlab_causality::context::Reading;
use qlab_checker::{ABSENT, Operation};
use qlab_kernel::client::{Answer, AnswerBody};
use qlab_kernel::command::TAKEN;
use qlab_kernel::ids::Generation;
use qlab_kernel::{Outcome, Time};
use qlab_machines::kv;

use super::pending_request::{PendingRequest, number_of};
use super::{Client, SharedClientState, appends};

/// A value that no client wrote.
const UNWRITTEN_VALUE: u64 = qlab_checker::PLAIN_NUMBER_MAX;

impl Client {
    /// Records the results in an answer. After the last one, the place is free.
    pub(super) fn record_results(
        &mut self,
        place: usize,
        now: Time,
        answer: &Answer<'_>,
        shared: &mut SharedClientState,
    ) {
        let mut pending = self.pending[place].take().expect("a request is pending in this place");
        if let (true, AnswerBody::Written(outcomes)) = (pending.is_opening(), answer.body) {
            return match outcomes.iter().next() {
                Some(outcome) => self.opened(&pending, outcome, shared),
                None => self.pending[place] = Some(pending),
            };
        }
        let skipped = pending.first.0.saturating_sub(answer.first.0) as usize;
        let commands = pending.commands_of(answer);
        let mut operations = std::mem::take(&mut pending.operations);
        let answered = operations[commands].iter_mut();
        match answer.body {
            AnswerBody::Written(outcomes) => {
                for (operation, outcome) in answered.zip(outcomes.iter().skip(skipped)) {
                    if let Some(operation) = operation.take() {
                        self.written(&pending, operation, now, outcome, shared);
                    }
                }
            }
            AnswerBody::Values(values) => {
                for (operation, (status, value)) in answered.zip(values.iter().skip(skipped)) {
                    if let Some(operation) = operation.take() {
                        let read = self.found(operation.key, status, value, shared);
                        let operation = Operation { value: read, ..operation };
                        shared.history.push(operation.during(pending.invoked.0, now.0));
                    }
                }
            }
            AnswerBody::Refused(_) | AnswerBody::Moved(_) => {}
        }
        if operations.iter().any(Option::is_some) {
            self.pending[place] = Some(PendingRequest { operations, ..pending });
        }
    }

    fn opened(&mut self, pending: &PendingRequest, outcome: Outcome, shared: &mut SharedClientState) {
        if outcome.status == Outcome::OPENED {
            self.is_open = true;
            self.home = pending.to.unwrap_or(self.next_replica);
        } else {
            self.generation = Generation(outcome.number);
            self.renew_session(shared);
        }
    }

    fn written(
        &mut self,
        pending: &PendingRequest,
        operation: Operation,
        now: Time,
        outcome: Outcome,
        shared: &mut SharedClientState,
    ) {
        let invoked = pending.invoked;
        match outcome.status {
            kv::STORED | kv::DELETED | kv::SWAPPED | kv::APPENDED => {
                self.note_seen(operation.key, operation.value);
                if shared.service.contexts {
                    let context = &mut self.contexts[operation.key as usize];
                    context.forget_replaced(|answered_at| *answered_at < invoked);
                    context.add_write(outcome.number, now, drop);
                }
                shared.history.push(operation.during(invoked.0, now.0));
            }
            // There was nothing to delete: the key is absent either way.
            kv::ABSENT => shared.history.push(operation.during(invoked.0, now.0)),
            kv::MISMATCH | TAKEN => shared.history.push(operation.failed_during(invoked.0, now.0)),
            // It is unknown whether the command was ever executed.
            _ => {
                shared.history.push(operation.unknown_since(invoked.0));
                shared.expired += 1;
                let is_evicted = outcome.status == Outcome::EXPIRED && pending.was_open;
                if is_evicted && self.sessions <= shared.quota {
                    shared.evicted = Some(pending.session);
                }
                if pending.session == self.session {
                    self.renew_session(shared);
                }
            }
        }
    }

    /// The number of the value that a read returned.
    fn found(&mut self, key: u64, status: u8, value: &[u8], shared: &mut SharedClientState) -> u64 {
        let value_bytes = shared.traffic.value_bytes;
        let read = match status {
            _ if shared.service.contexts => self.read_siblings(key, value, value_bytes),
            kv::ABSENT => ABSENT,
            kv::FOUND if shared.appends.as_ref().is_some_and(|it| it.key == key) => {
                appends::id_of(value, &mut shared.history)
            }
            kv::FOUND => number_of(value, value_bytes).unwrap_or(UNWRITTEN_VALUE),
            _ => UNWRITTEN_VALUE,
        };
        self.note_seen(key, read);
        read
    }

    /// Adds the context of a read. The history gets one of the values only, because such histories are not checked.
    fn read_siblings(&mut self, key: u64, bytes: &[u8], value_bytes: usize) -> u64 {
        let Ok(Reading { context, values }) = Reading::decode(Bytes::copy_from_slice(bytes)) else {
            return UNWRITTEN_VALUE;
        };
        self.contexts[key as usize].add_read(&context);
        let number = |value: &Bytes| number_of(value, value_bytes).unwrap_or(UNWRITTEN_VALUE);
        values.iter().map(number).max().unwrap_or(ABSENT)
    }

    fn note_seen(&mut self, key: u64, value: u64) {
        // Write-once registers are never compared with, so that values of new ones are not kept.
        if let Some(seen) = self.seen.get_mut(key as usize) {
            *seen = value;
        }
    }
}
