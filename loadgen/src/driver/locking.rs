//! Operations on locks: open an owner if there is none, renew its lease if that is old, acquire the lock, wait for it, release
//! it.

use qlab_kernel::Outcome;
use qlab_machines::lock;

use super::Driver;
use super::lane::Op;
use crate::audit::{Check, is_audit_key};
use crate::history::{End, Kind};
use crate::workload::Acquisition;

impl Driver {
    /// Processes the answer to a command of a lock operation, given as status and number.
    pub(super) fn lock_answered(
        &mut self,
        number: usize,
        mut op: Op,
        (status, value): (u8, u64),
        now_ns: u64,
    ) {
        let Some(lock_owners) = &mut self.lock_owners else {
            return self.wrongly_answered(number, &op, now_ns);
        };
        match (op.kind, status) {
            (Kind::Open, lock::OPENED) => lock_owners.open(&op, lock::OwnerId(value)),
            (Kind::Renew, lock::RENEWED) => lock_owners.renew(&op),
            (Kind::Acquire | Kind::Await, lock::GRANTED) => return self.granted(number, op, value, now_ns),
            (Kind::Acquire | Kind::Await, lock::QUEUED) => {
                op.queued = true;
                self.auditor.tally.passed(Check::Contest);
            }
            (Kind::Acquire, lock::TAKEN) if lock_owners.acquisition == Acquisition::Try => {
                self.auditor.tally.passed(Check::Contest);
                return self.lock_ended(number, &op, End::Mismatch, now_ns);
            }
            (Kind::Release, lock::RELEASED) => return self.lock_ended(number, &op, End::Ok, now_ns),
            // The owner's lease ended before the release was executed. The next operation of this process opens another owner.
            (Kind::Release, lock::NOT_HELD | lock::NO_OWNER) => {
                lock_owners.forget(&op);
                return self.lock_ended(number, &op, End::Mismatch, now_ns);
            }
            // The owner's lease ended while the operation waited, so its place in the queue is lost.
            (Kind::Renew | Kind::Acquire | Kind::Await, lock::NO_OWNER | lock::NOT_HELD) => {
                lock_owners.forget(&op);
                op.queued = false;
            }
            (_, lock::FULL | Outcome::MALFORMED) => {
                return self.lock_ended(number, &op, End::Failed, now_ns);
            }
            _ => return self.wrongly_answered(number, &op, now_ns),
        }
        let kind = lock_owners.next_kind(&op, now_ns);
        self.enqueue(number, Op { kind, sent_ns: 0, ..op });
    }

    fn granted(&mut self, number: usize, op: Op, token: u64, now_ns: u64) {
        let Some(lock_owners) = &mut self.lock_owners else { return };
        let granted = lock_owners.grant(&op, now_ns);
        if !is_audit_key(op.key) {
            self.auditor.tally.passed(Check::Grant);
        }
        self.results.acquired(&op, token, granted, now_ns);
        if granted.dies {
            self.results.died(&op, now_ns);
            self.ended(number);
        } else {
            self.enqueue(number, Op { kind: Kind::Release, value: token, sent_ns: 0, ..op });
        }
    }

    fn lock_ended(&mut self, number: usize, op: &Op, end: End, now_ns: u64) {
        self.results.lock_ended(op, end, now_ns);
        self.ended(number);
    }
}
