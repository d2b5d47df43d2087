//! Linearizable reads that write nothing to the log: confirmed by a quorum, or under a leader lease (Paxos Made Live §5.2).
//!
//! The leader answers a read from its own state when three conditions hold:
//!
//! 1. It knows everything that was chosen before its election: every slot reported in its phase 1 is chosen again.
//! 2. It has applied every chosen value.
//! 3. No quorum of phase 1 had promised a later ballot when the read arrived.
//!
//! For the third condition, enough acceptors must reply to a heartbeat that was sent after the read arrived: so many that every
//! quorum of phase 1 contains one of them, and that one had promised no later ballot. Under a lease, their replies to a recent
//! heartbeat suffice, because these acceptors promise no other ballot yet.

use qlab_kernel::{Effects, Time, mutant};

use super::config::Reads;
use super::{MultiPaxos, Role};

impl MultiPaxos {
    /// Answers the reads that are confirmed. A flush calls it after `apply`, so every chosen value is applied.
    pub(super) fn answer_reads(&mut self, now: Time, effects: &mut Effects<Self>) {
        // Any set of this many replicas intersects every quorum of phase 1.
        let intersecting_quorum = self.seat.members.len() + 1 - self.quorums.phase_1;
        let Role::Leader(leader) = &mut self.role else { return };
        let answered = leader.answered_by(intersecting_quorum);
        mutant!("multi-paxos: a leader answers reads without confirming its leadership", answered = u64::MAX);
        leader.requests.reads.confirm(now, answered);
        let inherited_are_chosen = self.chosen >= leader.inherited_last();
        mutant!(READS_BEFORE_CHOSEN, inherited_are_chosen = true);
        if !inherited_are_chosen {
            return;
        }
        assert_eq!(self.applied, self.chosen, "reads are answered after every chosen value is applied");
        let lease = self.election_timer.lease(self.config.clock_drift_ppm);
        let by_lease = self.config.reads == Reads::Lease && leader.requests.reads.has_lease(now, lease);
        let confirmed_round = if by_lease { u64::MAX } else { answered };
        leader.requests.reads.answer(confirmed_round, effects);
    }
}
