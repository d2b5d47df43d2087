//! Proposers that compete for a register take turns.
//!
//! Back-offs alone let one proposer keep a busy register. It skips phase 1 and its back-off stays short,
//! while those of its rivals grow. Two rules prevent that:
//!
//! 1. A proposer does not begin phase 1 while its own acceptor has promised a rival's ballot and awaits that
//!    rival's state. It begins when the state arrives, or after the retry interval.
//! 2. It skips one round for each rejection since its last decision. So of the proposers that begin together,
//!    the one that has lost most often has the highest ballot.
//!
//! Safety depends on neither, because a proposer may prepare any higher ballot of its own at any time. A
//! failed rival delays each phase 1 by at most the retry interval. Random back-offs still end the remaining
//! conflicts.

use qlab_kernel::{Term, Time};

use super::{CasPaxos, successor};
use crate::Ballot;
use crate::attempts::Phase;
use crate::registers::Place;

impl CasPaxos {
    /// Returns true if phase 1 must wait for a rival. The attempt's timeout then begins it.
    pub(super) fn yield_to_rival(&mut self, now: Time, place: Place) -> bool {
        let register = self.instances.registers.get(place);
        let settled = register.accepted.as_ref().map_or(Ballot::ZERO, |accepted| successor(accepted.ballot));
        let has_rival = register.promised > settled && register.promised.node != self.instances.seat.me;
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return false };
        let until = attempt.yields_until.take().unwrap_or(now + self.config.retry_interval);
        if !has_rival || now >= until {
            return false;
        }
        (attempt.phase, attempt.yields_until) = (Phase::BackingOff, Some(until));
        self.instances.attempts.set_alarm(place, until);
        true
    }

    /// The acceptor has accepted a state, so a proposer that waits for it may begin.
    pub(super) fn end_yielding(&mut self, place: Place) {
        if self.instances.attempts.get(place).is_some_and(|attempt| attempt.yields_until.is_some()) {
            self.instances.attempts.set_alarm(place, Time(0));
        }
    }

    /// The ballot of the next phase 1.
    pub(super) fn next_ballot(&self, place: Place) -> Ballot {
        let rejections = self.instances.attempts.get(place).map_or(0, |attempt| attempt.rejections);
        let ballot = self.instances.next_ballot(place, Ballot::ZERO);
        Ballot { round: Term(ballot.round.0 + u64::from(rejections)), ..ballot }
    }
}
