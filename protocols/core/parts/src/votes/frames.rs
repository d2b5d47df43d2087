//! Packs accepted answers into frames, as replicas do: consecutive commands of one session and entry share an answer.

use bytes::Bytes;

use qlab_kernel::client::{ANSWER_HEADER_BYTES, AnswerBuilder};
use qlab_kernel::limits::FRAME_BYTES_MAX;
use qlab_kernel::{Index, Outcome, Refusal, Sequence, SessionId};

/// Most bytes of an item without its value.
const ITEM_BYTES_MAX: usize = 9;

/// The complete frames, and the one that is being packed.
#[derive(Debug, Default)]
pub(super) struct Frames {
    full: Vec<Bytes>,
    builder: AnswerBuilder,
    run: Option<Run>,
}

/// The answer that is being packed, and the next command that can join it.
#[derive(Debug, PartialEq, Eq)]
struct Run {
    session: SessionId,
    next: Sequence,
    index: Index,
    is_written: bool,
}

impl Frames {
    pub(super) fn push_outcome(
        &mut self,
        session: SessionId,
        number: Sequence,
        index: Index,
        outcome: Outcome,
    ) {
        self.make_room(0);
        if !self.continues(Run { session, next: number, index, is_written: true }) {
            self.builder.begin_written(session, number, index);
        }
        self.builder.push_outcome(outcome);
    }

    pub(super) fn push_value(
        &mut self,
        session: SessionId,
        number: Sequence,
        index: Index,
        status: u8,
        value: &[u8],
    ) {
        self.make_room(value.len());
        if !self.continues(Run { session, next: number, index, is_written: false }) {
            self.builder.begin_values(session, number, index);
        }
        self.builder.push_value(status, value);
    }

    /// Refuses `count` commands; 0 refuses the session's opening.
    pub(super) fn refuse(&mut self, session: SessionId, first: Sequence, count: u32, refusal: Refusal) {
        self.make_room(0);
        self.run = None;
        self.builder.refuse_numbers(session, first, count, refusal);
    }

    /// Appends everything packed to `frames`.
    pub(super) fn take(&mut self, frames: &mut Vec<Bytes>) {
        self.close();
        frames.append(&mut self.full);
    }

    fn make_room(&mut self, value_bytes: usize) {
        if self.builder.len() + ANSWER_HEADER_BYTES + ITEM_BYTES_MAX + value_bytes > FRAME_BYTES_MAX {
            self.close();
        }
    }

    fn close(&mut self) {
        self.run = None;
        if !self.builder.is_empty() {
            self.full.push(self.builder.finish());
        }
    }

    /// Whether an item continues the answer that is being packed. Either way, the next item is compared with this one.
    fn continues(&mut self, run: Run) -> bool {
        let continues = self.run.as_ref() == Some(&run);
        self.run = Some(Run { next: run.next.next(), ..run });
        continues
    }
}
