//! A numbered sequence of commands, and the state of each.
//!
//! A session has two lanes, writes and reads, each with its own id and numbers. Therefore both form bursts without gaps, and a
//! refusal identifies its lane. The slots form a ring that starts at the lowest unanswered number; the slot of an answer is found
//! by subtraction.

use std::collections::VecDeque;

use qlab_kernel::limits::SESSION_WINDOW;
use qlab_kernel::{Sequence, SessionId};

use crate::history::Kind;
use crate::mix::Class;

/// An outstanding operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Op {
    /// Intended start.
    pub(crate) intended_ns: u64,
    /// When its first command was first sent, or held back by the window; 0 before.
    pub(crate) started_ns: u64,
    /// When its present command was first sent; 0 before.
    pub(crate) sent_ns: u64,
    /// When its present command was last sent.
    pub(crate) attempt_ns: u64,
    /// Id of the value to write.
    pub(crate) value: u64,
    /// Id of the value that a compare-and-set expects.
    pub(crate) expected: u64,
    /// The key's number.
    pub(crate) key: u32,
    /// The process that runs it, in the history.
    pub(crate) process: u32,
    /// The class under which it is measured.
    pub(crate) class: Class,
    /// Kind of its present command.
    pub(crate) kind: Kind,
    /// Whether it has a place in a lock's queue.
    pub(crate) queued: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Never sent.
    Queued,
    /// Sent; an answer is awaited.
    Sent,
    /// Sent, and to be sent again.
    Parked,
    /// Answered or given up.
    Done,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    op: Op,
    state: State,
}

/// The commands of one id from the lowest unanswered number on.
#[derive(Debug)]
pub(crate) struct Lane {
    id: SessionId,
    /// Number of the first slot: everything below is answered or given up.
    base: u64,
    slots: VecDeque<Slot>,
    /// Index of the first slot that was never sent.
    fresh: usize,
    /// The highest number that was answered.
    answered: u64,
    /// Number of slots to be sent again.
    parked: usize,
    /// No waiting command was last sent before this time.
    oldest_attempt_ns: u64,
}

impl Lane {
    pub(crate) fn new(id: SessionId) -> Self {
        Self {
            id,
            base: 1,
            slots: VecDeque::new(),
            fresh: 0,
            answered: 0,
            parked: 0,
            oldest_attempt_ns: u64::MAX,
        }
    }

    pub(crate) fn id(&self) -> SessionId {
        self.id
    }

    /// Slots in use: commands that wait, and answered ones above the lowest that waits.
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// All numbers below this one are answered or given up.
    pub(crate) fn settled(&self) -> Sequence {
        Sequence(self.base)
    }

    /// Gives a command the next number; it is sent with the next pack.
    pub(crate) fn push(&mut self, op: Op) {
        self.slots.push_back(Slot { op, state: State::Queued });
    }

    /// Whether a command that was never sent fits into the window.
    pub(crate) fn has_fresh(&self) -> bool {
        self.fresh < self.slots.len().min(SESSION_WINDOW as usize)
    }

    /// Whether an answer to any command is awaited.
    pub(crate) fn has_sent(&self) -> bool {
        // The first slot is never done.
        self.fresh > 0
    }

    /// Whether an answer to this number is awaited.
    pub(crate) fn awaits(&mut self, number: Sequence) -> bool {
        self.sent_slot(number).is_some()
    }

    /// Takes the operation with this number, which has been answered; `None` if no answer to it is awaited.
    pub(crate) fn take(&mut self, number: Sequence) -> Option<Op> {
        let slot = self.sent_slot(number)?;
        let was_parked = slot.state == State::Parked;
        slot.state = State::Done;
        let op = slot.op;
        self.answered = self.answered.max(number.0);
        self.parked -= usize::from(was_parked);
        self.settle();
        Some(op)
    }

    /// Marks up to `count` commands from number `first` on to be sent again; returns how many were marked.
    pub(crate) fn park(&mut self, first: Sequence, count: u32) -> usize {
        let last = first.0.saturating_add(count.into()).min(self.base + self.fresh as u64);
        let mut parked = 0;
        for number in first.0.max(self.base)..last {
            if let Some(slot) = self.sent_slot(Sequence(number)).filter(|slot| slot.state == State::Sent) {
                slot.state = State::Parked;
                parked += 1;
            }
        }
        self.parked += parked;
        parked
    }

    /// Earliest start of the operations that have not ended; [`u64::MAX`] if none has started.
    pub(crate) fn since_ns(&self) -> u64 {
        let waiting = self.slots.iter().filter(|slot| slot.state != State::Done);
        waiting.map(|slot| slot.op.started_ns).filter(|at_ns| *at_ns > 0).min().unwrap_or(u64::MAX)
    }

    /// Marks every command that awaits an answer to be sent again.
    pub(crate) fn park_all(&mut self) {
        self.park(Sequence(self.base), u32::MAX);
    }

    /// Calls `send` with the number and the operation of every command that is due: the parked ones if `again`, then the new ones
    /// up to `window` beyond the last answered one. Returns how many were sent for the first time, and how many again.
    pub(crate) fn send_due(
        &mut self,
        now_ns: u64,
        again: bool,
        window: u64,
        mut send: impl FnMut(Sequence, &Op),
    ) -> (u64, u64) {
        let mut resent = 0;
        if again && self.parked > 0 {
            resent = self.resend(now_ns, &mut send);
        }
        let overtaken = (self.answered + 1).saturating_sub(self.base);
        let end = self.slots.len().min((overtaken + window).min(SESSION_WINDOW) as usize);
        let first = self.fresh;
        for at in first..end {
            let slot = &mut self.slots[at];
            slot.state = State::Sent;
            slot.op.sent_ns = now_ns;
            slot.op.attempt_ns = now_ns;
            if slot.op.started_ns == 0 {
                slot.op.started_ns = now_ns;
            }
            send(Sequence(self.base + at as u64), &slot.op);
        }
        // Those that the window holds back wait for the replica, not for the load generator.
        let held = self.slots.range_mut(end..).rev().take_while(|slot| slot.op.started_ns == 0);
        held.for_each(|slot| slot.op.started_ns = now_ns);
        if end > first {
            self.fresh = end;
            self.oldest_attempt_ns = self.oldest_attempt_ns.min(now_ns);
        }
        (end.saturating_sub(first) as u64, resent)
    }

    /// Parks every command last sent before `attempt_ns`. Gives up every command first sent before `sent_ns` and passes it to
    /// `lost`. Returns how many were parked.
    pub(crate) fn expire(&mut self, attempt_ns: u64, sent_ns: u64, mut lost: impl FnMut(Op)) -> usize {
        if self.oldest_attempt_ns >= attempt_ns.max(sent_ns) {
            return 0;
        }
        let (mut expired, mut oldest_attempt_ns) = (0, u64::MAX);
        for slot in self.slots.range_mut(..self.fresh).filter(|slot| slot.state != State::Done) {
            if slot.op.sent_ns < sent_ns {
                self.parked -= usize::from(slot.state == State::Parked);
                slot.state = State::Done;
                lost(slot.op);
                continue;
            }
            if slot.state == State::Sent && slot.op.attempt_ns < attempt_ns {
                slot.state = State::Parked;
                expired += 1;
            }
            // A parked command can still be given up, which depends on its first send.
            let awaited_ns = if slot.state == State::Parked { slot.op.sent_ns } else { slot.op.attempt_ns };
            oldest_attempt_ns = oldest_attempt_ns.min(awaited_ns);
        }
        self.parked += expired;
        self.oldest_attempt_ns = oldest_attempt_ns;
        self.settle();
        expired
    }

    /// Gives up every command that was sent and has no answer, and passes it to `lost`.
    pub(crate) fn give_up_sent(&mut self, lost: impl FnMut(Op)) {
        self.expire(0, u64::MAX, lost);
    }

    /// Continues under another id, from number 1. Commands that were sent must have been given up before.
    pub(crate) fn renumber(&mut self, id: SessionId) {
        assert_eq!(self.fresh, 0, "a command that was sent under the old id would be sent under the new one");
        self.id = id;
        self.answered = 0;
        self.base = 1;
    }

    /// Takes out the operations whose present command was never sent.
    pub(crate) fn drain_fresh(&mut self) -> impl Iterator<Item = Op> {
        self.slots.drain(self.fresh..).map(|slot| slot.op)
    }

    fn resend(&mut self, now_ns: u64, send: &mut impl FnMut(Sequence, &Op)) -> u64 {
        let parked = self.slots.range_mut(..self.fresh).enumerate();
        for (at, slot) in parked.filter(|(_, slot)| slot.state == State::Parked) {
            slot.state = State::Sent;
            slot.op.attempt_ns = now_ns;
            send(Sequence(self.base + at as u64), &slot.op);
        }
        std::mem::take(&mut self.parked) as u64
    }

    fn sent_slot(&mut self, number: Sequence) -> Option<&mut Slot> {
        let at = usize::try_from(number.0.checked_sub(self.base)?).ok()?;
        if at >= self.fresh {
            return None;
        }
        Some(&mut self.slots[at]).filter(|slot| slot.state != State::Done)
    }

    fn settle(&mut self) {
        while self.slots.front().is_some_and(|slot| slot.state == State::Done) {
            self.slots.pop_front();
            self.base += 1;
            self.fresh -= 1;
        }
    }
}
