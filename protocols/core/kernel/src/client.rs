//! The messages between clients and replicas.
//!
//! A client sends one frame for each [`Request`], and a replica answers with frames of answers. Both consist of bursts, so that
//! one header serves many commands.
//!
//! ```text
//! request frame := kind u8 (0 write, 1 read), batch, proof (the rest; empty unless the protocol tolerates Byzantine replicas)
//! answer frame  := answer*
//! answer        := kind u8, session u64, first u64, index u64, view u64, count u32, body_bytes u32, body
//!   written (0) := (status u8, number u64)                 count times
//!   values  (1) := (status u8, value_bytes u32, value)     count times
//!   refused (2) := reason u8 (0 not leader, 1 busy, 2 conflict), leader u16 (65535 unknown)
//!   moved   (3) := the same; session, first, index and count are 0
//!   unordered values (4), unordered digests (5), digests (6) := as values
//! ```
//!
//! `view` is 0 if the commands' entry is committed. Otherwise the entry was executed tentatively in view `view - 1`.
//!
//! A read that is to be answered without ordering it has its [`Form`] in place of the proof. That replica then answers
//! the session's ordered reads in the same form, until it gets a request with a proof, or the leader changes.
//!
//! `refused` names commands that were not executed: the client sends them again with the same numbers, to the leader or later.
//! `moved` says that this replica does not lead any more: the client sends its unanswered commands to another replica.
//!
//! Where every replica answers, a frame of the single byte 2 asks one to withhold its answers, and 3 to send them again.

use bytes::{BufMut, Bytes, BytesMut};

use crate::knob::Knob;
use crate::limits::{FRAME_BYTES_MAX, PROOF_BYTES_MAX};
use crate::wire::{Reader, Sink, Wire, WireError, le_u32, le_u64};
use crate::{Batch, Burst, Index, NodeId, Outcome, Refusal, Request, Sequence, SessionId, Term};

const WRITTEN: u8 = 0;
const VALUES: u8 = 1;
const REFUSED: u8 = 2;
const MOVED: u8 = 3;
const UNORDERED_VALUES: u8 = 4;
const UNORDERED_DIGESTS: u8 = 5;
const DIGESTS: u8 = 6;
/// Bytes of an answer before its body.
pub const ANSWER_HEADER_BYTES: usize = 41;
/// Offsets of fields in the header.
const VIEW_AT: usize = 25;
const COUNT_AT: usize = 33;
const OUTCOME_BYTES: usize = 9;
const UNKNOWN_LEADER: u16 = u16::MAX;

/// Longest value that is compared whole, in bytes. At 256 bytes, digests cost as much CPU time as they save.
const SHORT_VALUE_BYTES_MAX: Knob = Knob { usual: 1024, tiny: 4 };

/// How a replica answers a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// With its values.
    Values,
    /// With the [digest](long_value_digest) in place of each long value.
    Digests,
}

impl Form {
    /// What follows the request in its frame. Every proof is longer.
    #[must_use]
    pub const fn suffix(self) -> &'static [u8] {
        match self {
            Self::Values => &[],
            Self::Digests => &[1],
        }
    }

    /// The form that these bytes after a request name; `None` if they are a proof.
    #[must_use]
    pub fn of_suffix(suffix: &[u8]) -> Option<Self> {
        [Self::Values, Self::Digests].into_iter().find(|form| form.suffix() == suffix)
    }
}

/// The BLAKE3 hash by which clients compare a long value; `None` for a short one.
#[must_use]
#[inline]
pub fn long_value_digest(value: &[u8]) -> Option<[u8; 32]> {
    is_long_value(value).then(|| blake3::hash(value).into())
}

/// Whether a value has such a digest.
#[must_use]
#[inline]
pub fn is_long_value(value: &[u8]) -> bool {
    value.len() > SHORT_VALUE_BYTES_MAX.get()
}

impl Wire for Request {
    fn encode(&self, sink: &mut impl Sink) {
        let (kind, batch) = match self {
            Self::Write(batch) => (0_u8, batch),
            Self::Read(batch) => (1, batch),
        };
        kind.encode(sink);
        batch.encode(sink);
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let kind = reader.u8()?;
        let batch = Batch::decode(reader)?;
        if batch.is_empty() {
            // An empty request would take a place in queues that are bounded by bytes, and it has no session to answer.
            return Err(WireError::Invalid { what: "bytes of a request", value: 0 });
        }
        match kind {
            0 => Ok(Self::Write(batch)),
            1 => Ok(Self::Read(batch)),
            other => Err(WireError::Invalid { what: "request kind", value: other.into() }),
        }
    }
}

/// Splits a request frame into the request and the proof of the client's identity.
pub fn split_request(frame: Bytes) -> Result<(Request, Bytes), WireError> {
    let mut reader = Reader::new(frame);
    let request = Request::decode(&mut reader)?;
    let proof = reader.take_rest();
    if proof.len() > PROOF_BYTES_MAX {
        return Err(WireError::TooLong { what: "proof", bytes: proof.len(), limit_bytes: PROOF_BYTES_MAX });
    }
    Ok((request, proof))
}

/// The commands of a request frame, without decoding it. Any other frame has none.
#[must_use]
pub fn commands_of_request(frame: &[u8]) -> usize {
    let [0 | 1, a, b, c, d, rest @ ..] = frame else { return 0 };
    rest.get(..u32::from_le_bytes([*a, *b, *c, *d]) as usize).map_or(0, crate::batch::announced_commands)
}

/// One answer, borrowed from its frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer<'a> {
    /// Session of the answered commands.
    pub session: SessionId,
    /// The number of the first command answered; the others follow without a gap.
    pub first: Sequence,
    /// Number of commands.
    pub count: u32,
    /// The last entry applied when the answer was made; for writes, the entry that contains them.
    pub index: Index,
    /// The view in which the entry was executed tentatively; `None` if it is committed.
    pub tentative_in: Option<Term>,
    /// Whether it answers reads that were not ordered.
    pub is_unordered: bool,
    /// What its values are.
    pub form: Form,
    /// The results, or the reason why there are none.
    pub body: AnswerBody<'a>,
}

/// The content of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerBody<'a> {
    /// The writes were executed, now or earlier.
    Written(Outcomes<'a>),
    /// The queries' results.
    Values(Values<'a>),
    /// The commands were refused.
    Refused(Refusal),
    /// This replica does not lead any more. Names the leader, if known.
    Moved(Option<NodeId>),
}

/// The outcomes of a burst of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcomes<'a>(&'a [u8]);

impl<'a> Outcomes<'a> {
    /// One outcome for each command, in order.
    pub fn iter(&self) -> impl Iterator<Item = Outcome> + use<'a> {
        self.0.chunks_exact(OUTCOME_BYTES).map(|bytes| Outcome { status: bytes[0], number: le_u64(bytes, 1) })
    }
}

/// The results of a burst of queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Values<'a>(&'a [u8]);

impl<'a> Values<'a> {
    /// A status and a value for each query, in order.
    pub fn iter(&self) -> impl Iterator<Item = (u8, &'a [u8])> + use<'a> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (status, value, after) = split_value(rest)?;
            rest = after;
            Some((status, value))
        })
    }
}

/// The answers of a frame, in order. Stops after the first malformed one.
pub fn answers(frame: &[u8]) -> impl Iterator<Item = Result<Answer<'_>, WireError>> {
    let mut rest = frame;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let answer = split_answer(rest);
        rest = answer.as_ref().map_or(&[], |(_, after)| after);
        Some(answer.map(|(answer, _)| answer))
    })
}

fn split_answer(bytes: &[u8]) -> Result<(Answer<'_>, &[u8]), WireError> {
    let left = bytes.len();
    if left < ANSWER_HEADER_BYTES {
        return Err(WireError::Short { wanted: ANSWER_HEADER_BYTES, left });
    }
    let count = le_u32(bytes, COUNT_AT);
    let body_bytes = le_u32(bytes, COUNT_AT + 4) as usize;
    let Some(body) = bytes[ANSWER_HEADER_BYTES..].get(..body_bytes) else {
        return Err(WireError::Short { wanted: body_bytes, left: left - ANSWER_HEADER_BYTES });
    };
    let answer = Answer {
        session: SessionId(le_u64(bytes, 1)),
        first: Sequence(le_u64(bytes, 9)),
        count,
        index: Index(le_u64(bytes, 17)),
        tentative_in: le_u64(bytes, VIEW_AT).checked_sub(1).map(Term),
        is_unordered: matches!(bytes[0], UNORDERED_VALUES | UNORDERED_DIGESTS),
        form: if matches!(bytes[0], DIGESTS | UNORDERED_DIGESTS) { Form::Digests } else { Form::Values },
        body: answer_body(bytes[0], count as usize, body)?,
    };
    Ok((answer, &bytes[ANSWER_HEADER_BYTES + body_bytes..]))
}

fn answer_body(kind: u8, count: usize, body: &[u8]) -> Result<AnswerBody<'_>, WireError> {
    let malformed = WireError::Invalid { what: "length of an answer's body", value: body.len() as u64 };
    match kind {
        WRITTEN if count.checked_mul(OUTCOME_BYTES) == Some(body.len()) => {
            Ok(AnswerBody::Written(Outcomes(body)))
        }
        VALUES | DIGESTS | UNORDERED_VALUES | UNORDERED_DIGESTS => {
            let mut rest = body;
            for _ in 0..count {
                rest = split_value(rest).ok_or_else(|| malformed.clone())?.2;
            }
            if rest.is_empty() { Ok(AnswerBody::Values(Values(body))) } else { Err(malformed) }
        }
        REFUSED | MOVED if body.len() == 3 => {
            let leader = u16::from_le_bytes([body[1], body[2]]);
            let leader = (leader != UNKNOWN_LEADER).then_some(NodeId(leader));
            match (kind, body[0]) {
                (REFUSED, 0) => Ok(AnswerBody::Refused(Refusal::NotLeader(leader))),
                (REFUSED, 1) => Ok(AnswerBody::Refused(Refusal::Busy)),
                (REFUSED, 2) => Ok(AnswerBody::Refused(Refusal::Conflict)),
                (MOVED, 0) => Ok(AnswerBody::Moved(leader)),
                (_, other) => Err(WireError::Invalid { what: "refusal", value: other.into() }),
            }
        }
        WRITTEN | REFUSED | MOVED => Err(malformed),
        other => Err(WireError::Invalid { what: "answer kind", value: other.into() }),
    }
}

fn split_value(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    if bytes.len() < 5 {
        return None;
    }
    let len = le_u32(bytes, 1) as usize;
    let value = bytes[5..].get(..len)?;
    Some((bytes[0], value, &bytes[5 + len..]))
}

/// Packs the answers to one client into frames.
#[derive(Debug, Default)]
pub struct AnswerBuilder {
    bytes: BytesMut,
    answer_at: usize,
}

impl AnswerBuilder {
    /// An empty builder.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether nothing is packed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Bytes packed so far. Take the frame before it outgrows [`FRAME_BYTES_MAX`].
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Begins the answer to writes numbered from `first` that are in entry `index`.
    pub fn begin_written(&mut self, session: SessionId, first: Sequence, index: Index) {
        self.begin(WRITTEN, session, first, index);
    }

    /// Marks the answer just begun as one from an entry that was executed tentatively in `view`.
    pub fn mark_tentative(&mut self, view: Term) {
        let at = self.answer_at + VIEW_AT;
        self.bytes[at..at + 8].copy_from_slice(&(view.0 + 1).to_le_bytes());
    }

    /// Adds the next write's outcome.
    pub fn push_outcome(&mut self, outcome: Outcome) {
        self.bytes.extend_from_slice(&[outcome.status]);
        self.bytes.extend_from_slice(&outcome.number.to_le_bytes());
        self.grow(1, OUTCOME_BYTES);
    }

    /// Begins the answer to queries numbered from `first`, from a state that includes entry `index`.
    pub fn begin_values(&mut self, session: SessionId, first: Sequence, index: Index) {
        self.begin(VALUES, session, first, index);
    }

    /// Marks the answer to queries just begun as one to an unordered read, with results in this form.
    pub fn mark_unordered(&mut self, form: Form) {
        self.bytes[self.answer_at] = match form {
            Form::Values => UNORDERED_VALUES,
            Form::Digests => UNORDERED_DIGESTS,
        };
    }

    /// Marks the answer to ordered queries just begun as one with digests.
    pub fn mark_digests(&mut self) {
        self.bytes[self.answer_at] = DIGESTS;
    }

    /// Adds the next query's result.
    pub fn push_value(&mut self, status: u8, value: &[u8]) {
        self.bytes.put_u8(status);
        self.bytes.put_u32_le(u32::try_from(value.len()).expect("values are far below 4 GiB"));
        self.bytes.put_slice(value);
        self.grow(1, 5 + value.len());
    }

    /// Refuses a whole burst.
    pub fn refuse(&mut self, burst: &Burst<'_>, refusal: Refusal) {
        self.refuse_numbers(burst.session, burst.first, burst.count, refusal);
    }

    /// Refuses `count` commands numbered from `first`.
    pub fn refuse_numbers(&mut self, session: SessionId, first: Sequence, count: u32, refusal: Refusal) {
        self.begin(REFUSED, session, first, Index::ZERO);
        let (reason, leader) = match refusal {
            Refusal::NotLeader(leader) => (0, leader),
            Refusal::Busy => (1, None),
            Refusal::Conflict => (2, None),
        };
        self.put_refusal(count, reason, leader);
    }

    /// Announces that this replica does not lead any more.
    pub fn moved(&mut self, leader: Option<NodeId>) {
        self.begin(MOVED, SessionId::ZERO, Sequence::ZERO, Index::ZERO);
        self.put_refusal(0, 0, leader);
    }

    /// Returns the frame. The builder is empty again and keeps its spare capacity.
    #[must_use]
    pub fn finish(&mut self) -> Bytes {
        assert!(
            self.bytes.len() <= FRAME_BYTES_MAX,
            "a frame of {} bytes exceeds its limit",
            self.bytes.len()
        );
        self.bytes.split().freeze()
    }

    fn begin(&mut self, kind: u8, session: SessionId, first: Sequence, index: Index) {
        self.answer_at = self.bytes.len();
        let mut header = [kind; ANSWER_HEADER_BYTES];
        header[1..].copy_from_slice([session.0, first.0, index.0, 0, 0].map(u64::to_le_bytes).as_flattened());
        self.bytes.extend_from_slice(&header);
    }

    fn put_refusal(&mut self, count: u32, reason: u8, leader: Option<NodeId>) {
        self.bytes.put_u8(reason);
        self.bytes.put_u16_le(leader.map_or(UNKNOWN_LEADER, |node| node.0));
        self.grow(count, 3);
    }

    fn grow(&mut self, count: u32, body_bytes: usize) {
        let header = &mut self.bytes[self.answer_at..];
        let count = le_u32(header, COUNT_AT) + count;
        let body_bytes = le_u32(header, COUNT_AT + 4) as usize + body_bytes;
        header[COUNT_AT..COUNT_AT + 4].copy_from_slice(&count.to_le_bytes());
        let body_bytes = u32::try_from(body_bytes).expect("frames are far below 4 GiB");
        header[COUNT_AT + 4..ANSWER_HEADER_BYTES].copy_from_slice(&body_bytes.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BatchBuilder;
    use proptest::prelude::*;

    #[test]
    fn the_commands_of_a_request_are_counted_over_its_bursts_but_not_in_its_proof() {
        let mut batch = BatchBuilder::new();
        for (session, count) in [(7, 3), (8, 2)] {
            batch.begin(SessionId(session), Sequence(1), Sequence(1));
            (0..count).for_each(|_| batch.push_bytes(b"command"));
        }
        let frame = [&Request::Read(batch.finish()).to_bytes()[..], &[1; 64]].concat();
        assert_eq!([&frame[..], &frame[..40], b""].map(commands_of_request), [5, 0, 0]);
    }

    #[test]
    fn answers_of_every_kind_are_decoded_as_encoded() {
        let mut batch = BatchBuilder::new();
        batch.begin(SessionId(7), Sequence(3), Sequence(1));
        batch.push_bytes(b"x");
        batch.push_bytes(b"y");
        let batch = batch.finish();
        let burst = batch.bursts().next().unwrap();

        let mut builder = AnswerBuilder::new();
        builder.begin_written(SessionId(7), Sequence(1), Index(5));
        builder.mark_tentative(Term(0));
        builder.push_outcome(Outcome { status: 0, number: 11 });
        builder.push_outcome(Outcome { status: 1, number: 12 });
        builder.begin_values(SessionId(8), Sequence(9), Index(6));
        builder.push_value(0, b"value");
        builder.push_value(1, b"");
        builder.refuse(&burst, Refusal::NotLeader(Some(NodeId(2))));
        builder.refuse(&burst, Refusal::Busy);
        builder.moved(None);
        let frame = builder.finish();
        let read: Vec<Answer<'_>> = answers(&frame).map(Result::unwrap).collect();

        let AnswerBody::Written(outcomes) = read[0].body else { panic!("{read:?}") };
        assert_eq!(outcomes.iter().map(|o| (o.status, o.number)).collect::<Vec<_>>(), [(0, 11), (1, 12)]);
        assert_eq!(
            (read[0].session, read[0].first, read[0].count, read[0].index),
            (SessionId(7), Sequence(1), 2, Index(5))
        );
        let AnswerBody::Values(values) = read[1].body else { panic!("{read:?}") };
        assert_eq!(values.iter().collect::<Vec<_>>(), [(0, &b"value"[..]), (1, &b""[..])]);
        assert_eq!((read[0].tentative_in, read[1].tentative_in), (Some(Term(0)), None));
        assert_eq!(read[2].body, AnswerBody::Refused(Refusal::NotLeader(Some(NodeId(2)))));
        assert_eq!((read[2].first, read[2].count), (Sequence(3), 2));
        assert_eq!(read[3].body, AnswerBody::Refused(Refusal::Busy));
        assert_eq!(read[4].body, AnswerBody::Moved(None));
    }

    #[test]
    fn requests_with_an_empty_batch_are_refused() {
        for request in [Request::Write(Batch::default()), Request::Read(Batch::default())] {
            let mut bytes = Vec::new();
            request.encode(&mut bytes);
            assert!(Request::decode_all(bytes.into()).is_err());
        }
    }

    proptest! {
        #[test]
        fn decoders_do_not_panic_on_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            for answer in answers(&bytes).flatten() {
                match answer.body {
                    AnswerBody::Written(outcomes) => prop_assert_eq!(outcomes.iter().count(), answer.count as usize),
                    AnswerBody::Values(values) => prop_assert_eq!(values.iter().count(), answer.count as usize),
                    AnswerBody::Refused(_) | AnswerBody::Moved(_) => {}
                }
            }
            if let Ok((request, proof)) = split_request(bytes.clone().into()) {
                let mut again = Vec::new();
                request.encode(&mut again);
                again.extend_from_slice(&proof);
                prop_assert_eq!(again, bytes);
            }
        }
    }
}
