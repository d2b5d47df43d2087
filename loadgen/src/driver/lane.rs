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
    /// Id of the value to write, or of the deletion.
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
    /// Whether its put deletes the key.
    pub(crate) deletes: bool,
}

impl Op {
    /// Whether it is a write that was refused and counted, and whose client now reads the key. That read is not measured.
    pub(crate) fn is_rereading(&self) -> bool {
        (self.class, self.kind) == (Class::Write, Kind::Get)
    }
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
    /// The lowest unanswered number when it was first sent.
    settled: u64,
}

/// What a lane may send now.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Allowance {
    /// Whether parked commands are due.
    pub(crate) again: bool,
    /// New commands beyond the last answered one.
    pub(crate) window: u64,
    /// If the connection is probing, when it came up. The lane then sends one parked command, and one new one
    /// since that time.
    pub(crate) probing_since_ns: Option<u64>,
}

/// A command that is sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Due<'a> {
    pub(crate) number: Sequence,
    /// All numbers below this one are answered or given up.
    pub(crate) settled: Sequence,
    pub(crate) op: &'a Op,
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
    /// Those of them that are reads after a conflict. Ordering one is part of its protocol, and no retry.
    conflicts: usize,
    /// The latest time at which an answered command was first sent. The answer to a retry says nothing about
    /// the commands before it: it may be that to the first copy, or the retry may have taken another way.
    answered_sent_ns: u64,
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
            conflicts: 0,
            answered_sent_ns: 0,
        }
    }

    pub(crate) fn id(&self) -> SessionId {
        self.id
    }

    /// Slots in use: commands that wait, and answered ones above the lowest that waits.
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Gives a command the next number; it is sent with the next pack.
    pub(crate) fn push(&mut self, op: Op) {
        self.slots.push_back(Slot { op, state: State::Queued, settled: 0 });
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
        self.answered_sent_ns = self.answered_sent_ns.max(op.sent_ns);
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

    /// So many of the parked commands are unordered reads that have ended in a conflict.
    pub(crate) const fn note_conflicts(&mut self, count: usize) {
        self.conflicts += count;
    }

    /// Earliest start of the operations that have not ended; [`u64::MAX`] if none has started.
    pub(crate) fn since_ns(&self) -> u64 {
        let waiting = self.slots.iter().filter(|slot| slot.state != State::Done);
        waiting.map(|slot| slot.op.started_ns).filter(|at_ns| *at_ns > 0).min().unwrap_or(u64::MAX)
    }

    /// When the oldest unanswered command was first sent; [`u64::MAX`] if there is none.
    pub(crate) fn first_sent_ns(&self) -> u64 {
        if self.has_sent() { self.slots[0].op.sent_ns } else { u64::MAX }
    }

    /// Marks every command that awaits an answer to be sent again.
    pub(crate) fn park_all(&mut self) {
        self.park(Sequence(self.base), u32::MAX);
    }

    /// Calls `send` with every command that is due: parked ones first. Returns how many were sent for the first
    /// time, and how many again.
    pub(crate) fn send_due(
        &mut self,
        now_ns: u64,
        allowance: Allowance,
        mut send: impl FnMut(Due<'_>),
    ) -> (u64, u64) {
        let mut resent = 0;
        if allowance.again && self.parked > 0 {
            resent = self.resend(now_ns, allowance.probing_since_ns.is_some(), &mut send);
            let ordered = self.conflicts.min(resent as usize);
            (resent, self.conflicts) = (resent - ordered as u64, self.conflicts - ordered);
        }
        self.conflicts = self.conflicts.min(self.parked);
        let overtaken = (self.answered + 1).saturating_sub(self.base);
        let mut end = self.slots.len().min((overtaken + allowance.window).min(SESSION_WINDOW) as usize);
        let first = self.fresh;
        if let Some(since_ns) = allowance.probing_since_ns {
            let has_probed = first > 0 && self.slots[first - 1].op.sent_ns >= since_ns;
            end = end.min(first + usize::from(!has_probed));
        }
        for at in first..end {
            let slot = &mut self.slots[at];
            (slot.state, slot.settled) = (State::Sent, self.base);
            slot.op.sent_ns = now_ns;
            slot.op.attempt_ns = now_ns;
            if slot.op.started_ns == 0 {
                slot.op.started_ns = now_ns;
            }
            send(Due { number: Sequence(self.base + at as u64), settled: Sequence(self.base), op: &slot.op });
        }
        // Those that are held back wait for the replica, not for the load generator.
        let held = self.slots.range_mut(end..).rev().take_while(|slot| slot.op.started_ns == 0);
        held.for_each(|slot| slot.op.started_ns = now_ns);
        self.fresh = end.max(first);
        (end.saturating_sub(first) as u64, resent)
    }

    /// The earliest time at which a command that is not parked was last sent; [`u64::MAX`] if there is none.
    pub(crate) fn oldest_attempt_ns(&self) -> u64 {
        let mut oldest_ns = u64::MAX;
        for slot in self.slots.range(..self.fresh) {
            // Commands are first sent in the order of their numbers.
            if slot.op.sent_ns >= oldest_ns {
                break;
            }
            if slot.state == State::Sent {
                oldest_ns = oldest_ns.min(slot.op.attempt_ns);
            }
        }
        oldest_ns
    }

    /// Commands that were last sent before this time were overtaken by one that is answered.
    pub(crate) const fn overtaken_before_ns(&self) -> u64 {
        self.answered_sent_ns
    }

    /// Parks the first `count_max` commands that were last sent before `attempt_ns`. Returns how many.
    pub(crate) fn park_before(&mut self, attempt_ns: u64, count_max: usize) -> usize {
        let mut parked = 0;
        for slot in self.slots.range_mut(..self.fresh) {
            if parked == count_max || slot.op.sent_ns >= attempt_ns {
                break;
            }
            if slot.state == State::Sent && slot.op.attempt_ns < attempt_ns {
                slot.state = State::Parked;
                parked += 1;
            }
        }
        self.parked += parked;
        parked
    }

    /// Gives up every command that was first sent before `sent_ns`, and passes it to `lost`.
    pub(crate) fn give_up_before(&mut self, sent_ns: u64, mut lost: impl FnMut(Op)) {
        while self.has_sent() && self.slots[0].op.sent_ns < sent_ns {
            self.parked -= usize::from(self.slots[0].state == State::Parked);
            self.slots[0].state = State::Done;
            lost(self.slots[0].op);
            self.settle();
        }
    }

    /// Gives up every command that was sent and has no answer, and passes it to `lost`.
    pub(crate) fn give_up_sent(&mut self, lost: impl FnMut(Op)) {
        self.give_up_before(u64::MAX, lost);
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

    /// Probes take turns, so that a command which cannot be answered does not hold the others back.
    fn resend(&mut self, now_ns: u64, is_probe: bool, send: &mut impl FnMut(Due<'_>)) -> u64 {
        let mut due = 0..self.fresh;
        if is_probe {
            let parked = due.clone().filter(|at| self.slots[*at].state == State::Parked);
            let at = parked.min_by_key(|at| self.slots[*at].op.attempt_ns).expect("a command is parked");
            due = at..at + 1;
        }
        let mut resent = 0;
        for at in due {
            let slot = &mut self.slots[at];
            if slot.state != State::Parked {
                continue;
            }
            // Byzantine fault-tolerant replicas recognise a copy by its bytes, so the first retry has those of
            // the original. Later ones must say what is settled: a host reserves room for the next answer.
            let settled = if slot.op.attempt_ns == slot.op.sent_ns { slot.settled } else { self.base };
            (slot.state, slot.op.attempt_ns) = (State::Sent, now_ns);
            send(Due { number: Sequence(self.base + at as u64), settled: Sequence(settled), op: &slot.op });
            resent += 1;
        }
        self.parked -= resent;
        resent as u64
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
