//! The frames that a service writes its answers to.

use bytes::Bytes;
use qlab_kernel::client::{ANSWER_HEADER_BYTES, AnswerBuilder, Form};
use qlab_kernel::limits::FRAME_BYTES_MAX;
use qlab_kernel::{Burst, Index, Reply, ReplyBody, Sequence, SessionId};

/// Answers share a frame up to this size. A client sees none of them before the frame's end, so on a slow link
/// it would take a long frame for silence.
pub const SHARED_FRAME_BYTES: usize = 128 << 10;
/// Bytes of an outcome in an answer.
const OUTCOME_BYTES: usize = 9;
/// Bytes of a value in an answer, before the value itself.
const VALUE_HEADER_BYTES: usize = 5;

/// The clients that this replica answers.
pub trait Answers {
    /// Returns the frame for the client that uses `session`, with room for `bytes` more within [`FRAME_BYTES_MAX`]. An
    /// implementation first sends a frame that has less room. An answer begun in the frame may grow until the next call.
    ///
    /// `None` if that client is not connected here or cannot take more answers. Its commands are executed all the same, but their
    /// answers are not encoded.
    fn room(&mut self, session: SessionId, bytes: usize) -> Option<&mut AnswerBuilder>;

    /// The same for an answer that begins with this command, and comes from the state after this entry.
    fn room_for(
        &mut self,
        (session, _): (SessionId, Sequence),
        _: Index,
        bytes: usize,
    ) -> Option<&mut AnswerBuilder> {
        self.room(session, bytes)
    }

    /// The ordered reads of a session whose long values it wants as digests.
    fn digested(&self, _session: SessionId) -> Digested {
        Digested::default()
    }

    /// Counts bytes that are hashed for an answer as if they were in it. Returns false if the client cannot take so many.
    fn charge(&mut self, _session: SessionId, _bytes: usize) -> bool {
        true
    }
}

/// The ordered reads of a session for which another replica sends the long values. There are such reads while the session's last request
/// has asked for digests. One that has come with a proof gets values, whatever follows it. A change of the leader must reset this.
#[derive(Clone, Copy, Debug, Default)]
pub struct Digested {
    is_wanted: bool,
    /// The first number after those that have asked for values.
    from: Sequence,
}

impl Digested {
    /// The commands of a request have come in this form.
    #[must_use]
    pub fn after(self, burst: &Burst<'_>, form: Form) -> Self {
        let end = Sequence(burst.first.0.saturating_add(burst.count.into()));
        match form {
            Form::Values => Self { is_wanted: false, from: self.from.max(end) },
            Form::Digests => Self { is_wanted: true, ..self },
        }
    }

    pub(crate) fn form(self, number: Sequence) -> Form {
        if self.is_wanted && self.from <= number { Form::Digests } else { Form::Values }
    }
}

/// No client is connected: the service encodes no answers. For followers, replays, and simulations that only compare states.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoClients;

impl Answers for NoClients {
    fn room(&mut self, _: SessionId, _: usize) -> Option<&mut AnswerBuilder> {
        None
    }
}

/// Answers to one connection, cut into frames.
#[derive(Debug, Default)]
pub struct Frames {
    builder: AnswerBuilder,
    full: Vec<Bytes>,
}

impl Frames {
    /// Takes the frames packed so far.
    pub fn take(&mut self) -> impl Iterator<Item = Bytes> {
        if !self.builder.is_empty() {
            self.full.push(self.builder.finish());
        }
        self.full.drain(..)
    }
}

impl Answers for Frames {
    fn room(&mut self, _: SessionId, bytes: usize) -> Option<&mut AnswerBuilder> {
        if self.builder.len() + bytes > FRAME_BYTES_MAX {
            self.full.push(self.builder.finish());
        }
        Some(&mut self.builder)
    }
}

/// Packs the replies of a protocol that has no state machine. Consecutive replies of one session share a header.
pub fn pack(replies: impl Iterator<Item = Reply>, answers: &mut impl Answers) {
    let mut replies = replies.peekable();
    while let Some(first) = replies.next() {
        let Some(answer) = answers.room(first.session, ANSWER_HEADER_BYTES + body_bytes(&first.body)) else {
            continue;
        };
        match first.body {
            ReplyBody::Written(_) => answer.begin_written(first.session, first.sequence, Index::ZERO),
            ReplyBody::Found { .. } => answer.begin_values(first.session, first.sequence, Index::ZERO),
        }
        let mut last = first;
        push(answer, &last.body);
        while let Some(next) = replies.next_if(|next| {
            follows(&last, next) && answer.len() + body_bytes(&next.body) <= SHARED_FRAME_BYTES
        }) {
            push(answer, &next.body);
            last = next;
        }
    }
}

fn follows(last: &Reply, next: &Reply) -> bool {
    let same_kind = std::mem::discriminant(&last.body) == std::mem::discriminant(&next.body);
    // The opening of a session has an answer of its own, as it is not a command.
    same_kind && last.session == next.session && last.sequence.0 > 0 && last.sequence.next() == next.sequence
}

fn push(answer: &mut AnswerBuilder, body: &ReplyBody) {
    match body {
        ReplyBody::Written(outcome) => answer.push_outcome(*outcome),
        ReplyBody::Found { status, value } => answer.push_value(*status, value),
    }
}

fn body_bytes(body: &ReplyBody) -> usize {
    match body {
        ReplyBody::Written(_) => OUTCOME_BYTES,
        ReplyBody::Found { value, .. } => item_bytes(value.len()),
    }
}

/// Bytes of an answer with `count` outcomes.
#[must_use]
pub const fn outcomes_bytes(count: usize) -> usize {
    ANSWER_HEADER_BYTES + count * OUTCOME_BYTES
}

/// Bytes that a value of `len` bytes adds to an answer.
#[must_use]
pub const fn item_bytes(len: usize) -> usize {
    VALUE_HEADER_BYTES + len
}

/// Bytes of an answer with one value of `len` bytes.
#[must_use]
pub const fn value_bytes(len: usize) -> usize {
    ANSWER_HEADER_BYTES + item_bytes(len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::client::{AnswerBody, answers};
    use qlab_kernel::{Lsn, Outcome, Sequence};

    struct ConnectedClients(AnswerBuilder);

    impl Answers for ConnectedClients {
        fn room(&mut self, session: SessionId, _: usize) -> Option<&mut AnswerBuilder> {
            (session.0 < 10).then_some(&mut self.0)
        }
    }

    fn reply(session: u64, sequence: u64, body: ReplyBody) -> Reply {
        Reply { session: SessionId(session), sequence: Sequence(sequence), after: Lsn::ZERO, body }
    }

    #[test]
    fn consecutive_replies_of_one_session_share_a_header() {
        let written = |session, sequence| reply(session, sequence, ReplyBody::Written(Outcome::of(3)));
        let found = |sequence| {
            reply(1, sequence, ReplyBody::Found { status: 6, value: Bytes::from_static(b"value") })
        };
        let replies = [
            written(1, 0),
            written(1, 1),
            written(1, 2),
            written(11, 3),
            written(1, 4),
            written(2, 5),
            found(6),
            found(7),
        ];
        let mut clients = ConnectedClients(AnswerBuilder::new());
        pack(replies.into_iter(), &mut clients);
        let frame = clients.0.finish();
        let read: Vec<(u64, u64, u32, bool)> = answers(&frame)
            .map(|answer| answer.unwrap())
            .map(|a| (a.session.0, a.first.0, a.count, matches!(a.body, AnswerBody::Written(_))))
            .collect();
        let expected = [(1, 0, 1, true), (1, 1, 2, true), (1, 4, 1, true), (2, 5, 1, true), (1, 6, 2, false)];
        assert_eq!(read, expected);
    }

    #[test]
    fn computed_sizes_match_the_encoded_answers() {
        let mut builder = AnswerBuilder::new();
        builder.begin_written(SessionId(1), Sequence(1), Index(1));
        builder.push_outcome(Outcome::of(0));
        builder.push_outcome(Outcome::of(0));
        assert_eq!(builder.finish().len(), outcomes_bytes(2));
        builder.begin_values(SessionId(1), Sequence(1), Index(1));
        builder.push_value(0, b"four");
        assert_eq!(builder.len(), value_bytes(4));
        builder.push_value(0, b"seventeen");
        assert_eq!(builder.finish().len(), value_bytes(4) + item_bytes(9));
    }
}
