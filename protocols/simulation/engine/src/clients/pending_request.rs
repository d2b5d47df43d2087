//! A request in flight: its content, and which of its commands an answer refers to.

use std::ops::Range;

use qlab_causality::context::ClientContext;
use qlab_checker::{ABSENT, Function, Operation};
use qlab_kernel::client::Answer;
use qlab_kernel::ids::Generation;
use qlab_kernel::{Batch, BatchBuilder, Command, NodeId, Request, Sequence, SessionId, Time};

/// Attempts in which a request is repeated whole.
const WHOLE_ATTEMPTS: u32 = 8;

#[derive(Debug)]
pub(super) struct PendingRequest {
    pub(super) session: SessionId,
    /// Sequence number of its first command; zero for the opening of a session.
    pub(super) first: Sequence,
    pub(super) request: Request,
    /// Its commands; `None` for those that are answered.
    pub(super) operations: Vec<Option<Operation>>,
    pub(super) invoked: Time,
    /// Whether the session was open when this was asked.
    pub(super) was_open: bool,
    /// The replica that opened the session, if no other replica knows it.
    pub(super) home: Option<NodeId>,
    /// The replica that was asked last; `None` if all of them were.
    pub(super) to: Option<NodeId>,
    pub(super) attempts: u32,
    /// Whether it was redirected since its last timeout.
    pub(super) is_redirected: bool,
    /// Changes with every attempt, so that only the timeout of the newest one counts.
    pub(super) attempt_number: u64,
}

/// How commands are encoded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writing<'a> {
    /// Bytes of each value.
    pub(super) value_bytes: usize,
    /// The causal context of each key, if writes carry it.
    pub(super) contexts: Option<&'a [ClientContext<Time>]>,
}

impl PendingRequest {
    /// Opens a session.
    pub(super) fn opening(now: Time, session: SessionId, generation: Generation) -> Self {
        Self {
            session,
            first: Sequence::ZERO,
            request: Request::Write(Batch::opening(session, generation)),
            operations: Vec::new(),
            invoked: now,
            was_open: false,
            home: None,
            to: None,
            attempts: 0,
            is_redirected: false,
            attempt_number: 0,
        }
    }

    /// A request with these operations, which all read or all write. Their sequence numbers begin at `first`.
    pub(super) fn new(
        now: Time,
        session: SessionId,
        (first, settled): (Sequence, Sequence),
        operations: Vec<Operation>,
        writing: Writing<'_>,
    ) -> Self {
        let mut builder = BatchBuilder::new();
        builder.begin(session, first, settled);
        for operation in &operations {
            builder.push_bytes(&writing.command(operation));
        }
        let batch = builder.finish();
        let reads = operations.iter().all(|operation| operation.function == Function::Get);
        let request = if reads { Request::Read(batch) } else { Request::Write(batch) };
        let operations = operations.into_iter().map(Some).collect();
        Self { first, request, operations, ..Self::opening(now, session, Generation::ZERO) }
    }

    /// Lets a read that was repeated often begin at its first unanswered command. All its answers may exceed what a replica sends at once.
    pub(super) fn narrow(&mut self) {
        let (Request::Read(batch), WHOLE_ATTEMPTS..) = (&self.request, self.attempts) else { return };
        let answered = self.operations.iter().take_while(|operation| operation.is_none()).count();
        let (first, mut builder) = (Sequence(self.first.0 + answered as u64), BatchBuilder::new());
        for burst in batch.bursts() {
            builder.begin(self.session, first, burst.settled);
            burst
                .commands()
                .filter(|(sequence, _)| *sequence >= first)
                .for_each(|(_, it)| builder.push_bytes(it));
        }
        self.request = Request::Read(builder.finish());
    }

    pub(super) const fn is_opening(&self) -> bool {
        self.first.0 == 0
    }

    /// Whether an answer refers to one of its commands, or to the session that it opens.
    pub(super) fn is_answered_by(&self, answer: &Answer<'_>) -> bool {
        let is_answered = if self.is_opening() {
            answer.first == Sequence::ZERO
        } else {
            !self.commands_of(answer).is_empty()
        };
        answer.session == self.session && is_answered
    }

    /// The commands that an answer refers to.
    pub(super) fn commands_of(&self, answer: &Answer<'_>) -> Range<usize> {
        let place = |number: u64| {
            let offset = usize::try_from(number.saturating_sub(self.first.0)).unwrap_or(usize::MAX);
            offset.min(self.operations.len())
        };
        place(answer.first.0)..place(answer.first.0 + u64::from(answer.count))
    }
}

impl Writing<'_> {
    fn command(self, operation: &Operation) -> Vec<u8> {
        let key = &operation.key.to_le_bytes()[..];
        let (value, expected) = (self.value(operation.value), self.value(operation.expected));
        let expected = (operation.expected != ABSENT).then_some(&expected[..]);
        match (operation.function, self.contexts) {
            (Function::Get, _) => Command::Get { key }.to_bytes(),
            (function, Some(contexts)) => {
                let mut put = Vec::new();
                contexts[operation.key as usize].put(&mut put, (function == Function::Put).then_some(&value));
                Command::Put { key, value: &put }.to_bytes()
            }
            (Function::Append, None) => {
                Command::Append { key, value: operation.value.to_string().as_bytes() }.to_bytes()
            }
            (Function::Delete, None) => Command::Delete { key }.to_bytes(),
            (Function::Cas, None) => Command::CompareAndSet { key, expected, value: &value }.to_bytes(),
            _ => Command::Put { key, value: &value }.to_bytes(),
        }
    }

    /// The encoding of a value: its number, padded with zeros.
    fn value(self, number: u64) -> Vec<u8> {
        let mut bytes = number.to_le_bytes().to_vec();
        bytes.resize(self.value_bytes, 0);
        bytes
    }
}

/// The number of a value; `None` if no client can have written these bytes.
pub(super) fn number_of(value: &[u8], value_bytes: usize) -> Option<u64> {
    let (number, rest) = value.split_first_chunk()?;
    (value.len() == value_bytes && rest.iter().all(|byte| *byte == 0)).then(|| u64::from_le_bytes(*number))
}
