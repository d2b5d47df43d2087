//! Linearizable reads that write nothing to the log: batched ReadIndex and leader leases (thesis §6.4).
//!
//! The leader answers a read from its own state when three conditions hold:
//!
//! 1. It has committed an entry of its own term, so that it knows every committed entry.
//! 2. It has applied every committed entry.
//! 3. No other replica led when the read arrived.
//!
//! For the third condition, ReadIndex waits until a majority has replied to a heartbeat that was sent after the read arrived. A
//! lease relies on a majority that replied to a recent heartbeat and refuses to vote for another candidate meanwhile.
//!
//! The majority is a quorum of the leader's latest configuration, which intersects the quorum of the first later leader. A lease also
//! outlasts changes: new voters decide alone only after a majority of them has acknowledged the joint configuration. If that entry was
//! appended after the heartbeat, this majority heard from the leader later, and refuses to vote for longer. If it was appended before,
//! a majority of the new voters confirmed that heartbeat.

use qlab_kernel::{Effects, Time, mutant};

use crate::config::Reads;
use crate::{Raft, Role};

impl Raft {
    /// Answers the reads that are confirmed. A flush calls it after `apply`, so every committed entry is applied.
    pub(crate) fn answer_reads(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        // The leader itself counts as having replied to every round, so a cluster of one replica needs no reply.
        let answered = leader.quorum_of(u64::MAX, self.memberships.latest(), |peer| peer.window.round());
        leader.requests.reads.confirm(now, answered);
        // Until the first entry of its term is committed, a leader may not know every committed entry (thesis §6.4, step 1).
        let has_committed_in_term = leader.has_committed_in_term(self.commit);
        if !mutant!(has_committed_in_term, "raft: a leader answers reads before its first commit", true) {
            return;
        }
        assert_eq!(self.applied, self.commit, "reads are answered after every committed entry is applied");
        let drift_ppm = mutant!(self.config.clock_drift_ppm, "raft: leases ignore clock drift", 0);
        let lease = self.election_timer.lease(drift_ppm);
        let by_lease = self.config.reads == Reads::Lease && leader.requests.reads.has_lease(now, lease);
        let confirmed_round = if by_lease { u64::MAX } else { answered };
        mutant!("raft: a leader answers reads without confirming its leadership", confirmed_round = u64::MAX);
        leader.requests.reads.answer(confirmed_round, effects);
    }
}
