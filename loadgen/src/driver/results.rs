//! Enters the ends of operations into the recorder, the history and the counters.

use qlab_kernel::eventual::KeyTag;
use qlab_trace::CommandId;

use super::Counters;
use super::lane::Op;
use super::lock_owners::Granted;
use crate::groups::Groups;
use crate::history::{ABSENT, End, FOREIGN, History, Kind, NEVER, Operation, Processes, key_bytes};
use crate::mix::Class;
use crate::recorder::{Recorder, Times};
use crate::share::Share;
use crate::sizes::ValueSizes;
use crate::trace::Trace;
use crate::window::Window;

/// The results of a run.
#[derive(Debug)]
pub(crate) struct Results {
    pub(crate) recorder: Recorder,
    pub(crate) trace: Trace,
    pub(crate) history: History,
    pub(crate) counters: Counters,
    pub(crate) processes: Processes,
    /// The writes of one key in so many are tracked; of none if it is 0.
    pub(crate) tracked_one_in: u32,
    /// Whether writes have silences of their own. Replicas that distrust their leader may answer reads without it.
    pub(crate) watches_writes: bool,
    groups: Groups,
    /// `None` unless the values are a mix.
    mix: Option<ValueSizes>,
}

impl Results {
    pub(crate) fn new(share: Share, groups: Groups, sizes: &ValueSizes) -> Self {
        Self {
            recorder: Recorder::new(Window::NONE, 1),
            trace: Trace::new(Window::NONE),
            history: History::default(),
            counters: Counters::default(),
            processes: Processes::new(share),
            tracked_one_in: 0,
            watches_writes: false,
            groups,
            mix: sizes.is_mix().then(|| sizes.clone()),
        }
    }

    /// The operation was answered; `value` is what it wrote or read.
    pub(crate) fn answered(&mut self, op: &Op, value: u64, end: End, now_ns: u64) {
        self.enter(op, value, end, now_ns);
        self.processes.give_back(op.process);
        if !op.is_rereading() {
            self.count(op, end, op.class == Class::Read && value == ABSENT, now_ns);
            if end != End::Failed {
                self.count_size(op, value, now_ns);
            }
        }
    }

    /// An operation counts for the largest value that it has written or read, and for none if it had no value.
    fn count_size(&mut self, op: &Op, value: u64, now_ns: u64) {
        let Some(mix) = self.mix.as_ref().filter(|_| !op.deletes) else { return };
        let read = if op.class == Class::ReadModifyWrite { op.expected } else { ABSENT };
        let ids = [value, read].into_iter().filter(|id| ![ABSENT, FOREIGN].contains(id));
        if let Some(part) = ids.map(|id| mix.part_of(id)).max() {
            self.recorder.sized(part, op.intended_ns, now_ns);
        }
    }

    /// An answer to the operation's present command has arrived. Operations of several commands are not traced.
    pub(crate) fn trace(&mut self, command: CommandId, op: &Op, now_ns: u64) {
        if matches!(op.class, Class::Read | Class::Write) && !op.is_rereading() {
            self.trace.answered(command, times(op, now_ns), op.attempt_ns);
        }
    }

    /// A write was acknowledged with this number in its outcome.
    pub(crate) fn track(&mut self, op: &Op, number: u64, now_ns: u64) {
        if self.tracked_one_in > 0 && KeyTag::of(&key_bytes(op.key)).is_sampled(self.tracked_one_in) {
            self.recorder.track(op.key, number, times(op, now_ns));
        }
    }

    /// A lock was granted.
    pub(crate) fn acquired(&mut self, op: &Op, token: u64, granted: Granted, now_ns: u64) {
        let Op { started_ns: sent_ns, key, process, .. } = *op;
        let (kind, end, expected) = (Kind::Acquire, End::Ok, granted.until_ns);
        self.history.push(Operation {
            sent_ns,
            completed_ns: now_ns,
            value: token,
            expected,
            key,
            process,
            kind,
            end,
        });
        granted.left.into_iter().for_each(|left| self.recorder.handed_over(left.at_ns, left.dead, now_ns));
    }

    /// A lock was released, or could not be acquired.
    pub(crate) fn lock_ended(&mut self, op: &Op, end: End, now_ns: u64) {
        self.processes.give_back(op.process);
        self.count(op, end, false, now_ns);
    }

    /// The holder of a lock died. Its process is never used again.
    pub(crate) fn died(&mut self, op: &Op, now_ns: u64) {
        self.count(op, End::Ok, false, now_ns);
    }

    fn count(&mut self, op: &Op, end: End, is_empty_read: bool, now_ns: u64) {
        if end == End::Failed {
            self.counters.errors += 1;
            self.recorder.failed(op.class, times(op, now_ns));
        } else {
            self.counters.completed += 1;
            self.recorder.answered(op.class, times(op, now_ns), end == End::Mismatch || is_empty_read);
            self.note_write(op, true, now_ns);
            self.trace.completed(self.counters.completed, times(op, now_ns));
            if self.groups != Groups::ONE {
                self.recorder.completed_in(self.groups.of_key(op.key), now_ns);
            }
        }
    }

    fn note_write(&mut self, op: &Op, is_answered: bool, now_ns: u64) {
        if self.watches_writes && op.class != Class::Lock && op.kind != Kind::Get {
            self.recorder.write_ended(self.groups.of_key(op.key), op.sent_ns..now_ns, is_answered);
        }
    }

    /// The reading half of a read-modify-write was answered; the operation goes on.
    pub(crate) fn read_half(&mut self, op: &Op, value: u64, now_ns: u64) {
        self.enter(op, value, End::Ok, now_ns);
    }

    /// The operation was sent and is given up. Its process is never used again.
    pub(crate) fn unknown(&mut self, op: &Op, now_ns: u64) {
        let value = if op.kind == Kind::Get { ABSENT } else { op.value };
        if op.class != Class::Lock {
            self.enter(op, value, End::Unknown, NEVER);
        }
        if op.is_rereading() {
            return;
        }
        self.counters.unknown += 1;
        self.note_write(op, false, now_ns);
        self.recorder.unknown(op.class, times(op, now_ns));
        // A read has the id of its place on the tape, too. So operations without an answer count for all sizes by their shares.
        self.count_size(op, op.value, now_ns);
    }

    /// The operation's present command was never sent and never will be.
    pub(crate) fn never_sent(&mut self, op: &Op, now_ns: u64) {
        self.processes.give_back(op.process);
        if op.is_rereading() {
            return;
        }
        if op.started_ns == 0 || matches!(op.class, Class::Read | Class::Write) {
            self.unsent(op.class, op.value, op.intended_ns, now_ns);
        } else {
            // An operation of several commands stopped half way: its outcome is unknown.
            self.counters.unknown += 1;
            self.recorder.unknown(op.class, times(op, now_ns));
            self.count_size(op, op.value, now_ns);
        }
    }

    /// An arrival was due and never sent. `id` is that of its place on the tape.
    pub(crate) fn unsent(&mut self, class: Class, id: u64, intended_ns: u64, now_ns: u64) {
        self.counters.unsent += 1;
        self.recorder.unsent(class, intended_ns, now_ns);
        if let Some(mix) = &self.mix {
            self.recorder.sized(mix.part_of(id), intended_ns, now_ns);
        }
    }

    fn enter(&mut self, op: &Op, value: u64, end: End, completed_ns: u64) {
        let Op { sent_ns, key, process, kind, .. } = *op;
        let (value, expected) = if op.deletes { (ABSENT, op.value) } else { (value, op.expected) };
        self.history.push(Operation { sent_ns, completed_ns, value, expected, key, process, kind, end });
    }
}

fn times(op: &Op, completed_ns: u64) -> Times {
    Times { intended_ns: op.intended_ns, sent_ns: op.started_ns, completed_ns }
}
