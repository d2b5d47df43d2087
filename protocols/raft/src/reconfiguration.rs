//! How a leader changes the voters: learners, joint consensus, and its own removal (Raft §6; thesis §4.2, §4.3).
//!
//! A change takes up to three entries. The leader appends each only after the one before it is committed.
//!
//! 1. The replicas that join become learners. They receive the log, and the cluster does not wait for them.
//! 2. Once they have caught up, and a majority of the new voters has too and still answers, a joint configuration holds the old and the new voters.
//!    It is in use at once and cannot be withdrawn, so without that majority it would stop the cluster.
//! 3. The new voters stand alone. Any leader that finds a committed joint configuration appends this entry.
//!
//! A leader that is not among the new voters leads until the third entry is committed, without counting itself. Then it asks one of
//! them to take over, and steps down when it learns of the next term. If that takes half of the shortest election timeout, it chooses a
//! successor again: the first one may have failed. It appends nothing meanwhile. If the first one is only slow, the two can split
//! the vote, which costs an election timeout.
//!
//! A learner that never catches up, or new voters without a majority that answers, hold a change up until another one is requested. A follower
//! that is removed is not told: it continues to ask for votes, and [`election`](crate::election) ignores it.

use std::time::Duration;

use qlab_kernel::{Batch, Effects, Index, NodeSet, Time, mutant};

use crate::membership::Membership;
use crate::message::Entry;
use crate::peer::Peer;
use crate::{Raft, Role};

/// A change that a leader was asked for.
#[derive(Debug)]
pub(crate) struct Change {
    voters: NodeSet,
    /// The last entry when the learners' current round of catching up began, and that time.
    round: Option<(Index, Time)>,
}

impl Change {
    /// Whether the learners and a quorum, which all hold the entries up to `matched`, have caught up. They catch up in rounds, each to the end that
    /// the log had when it began. After a round shorter than `timeout`, they lack too little to delay a commit for long (thesis §4.2.1).
    fn have_caught_up(&mut self, now: Time, matched: Index, last: Index, timeout: Duration) -> bool {
        let (goal, began) = *self.round.get_or_insert((last, now));
        if matched >= goal && (now < began + timeout || matched == last) {
            return true;
        }
        if matched >= goal {
            self.round = Some((last, now));
        }
        false
    }
}

impl Raft {
    /// Replaces the change that this leader works on.
    pub(crate) fn on_change_members(&mut self, voters: NodeSet) {
        let is_valid = !voters.is_empty() && voters.difference(self.seat.members).is_empty();
        if let Role::Leader(leader) = &mut self.role
            && is_valid
            && leader.change.as_ref().is_none_or(|change| change.voters != voters)
        {
            leader.change = Some(Change { voters, round: None });
        }
    }

    /// Appends the next configuration of a change, if one is due.
    pub(crate) fn reconfigure(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let is_committed = self.memberships.is_committed(self.commit);
        mutant!("raft: a configuration follows one that is not committed", is_committed = true);
        if !is_committed || !leader.has_committed_in_term(self.commit) || leader.handover.is_active() {
            return;
        }
        if self.is_outside() {
            mutant!("raft: a leader that is removed continues to lead", { return });
            return self.on_yield(now, None);
        }
        let Some(next) = self.next_membership(now) else { return };
        let entry = Entry { term: self.term, batch: Batch::default() };
        self.write_entry(self.log.last_index().next(), entry, Some(next), effects);
        if let Role::Leader(leader) = &mut self.role {
            leader.replicate_to(next.replicas().without(self.seat.me), now, self.log.last_index());
        }
    }

    /// The configuration after the current one, which is committed.
    fn next_membership(&mut self, now: Time) -> Option<Membership> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let current = self.memberships.latest();
        if current.is_joint() {
            return Some(Membership::of(current.voters));
        }
        let wanted = leader.change.as_ref()?.voters;
        let learners = wanted.difference(current.voters);
        if learners != current.learners {
            return Some(Membership { learners, ..current });
        }
        let joint = Membership { outgoing: current.voters, ..Membership::of(wanted) };
        if !leader.has_quorum(joint, |peer| peer.is_responsive(now, self.config.election_timeout_max)) {
            return None;
        }
        let of_learners = leader.peers().iter().filter(|peer| learners.contains(peer.node));
        let last = self.log.last_index();
        let matched = of_learners.map(|peer: &Peer| peer.matched).min().unwrap_or(last);
        // A voter that the new majority needs may be as far behind as a learner.
        let matched = matched.min(leader.quorum_of(last, joint, |peer| peer.matched));
        let timeout = self.config.election_timeout_min;
        leader.change.take_if(|change| change.have_caught_up(now, matched, last, timeout))?;
        mutant!(NO_JOINT_CONFIGURATION, joint = Membership::of(wanted));
        (wanted != current.voters).then_some(joint)
    }

    /// Whether this replica has no vote: it is a learner or a spare, or it is being removed or has been.
    pub(crate) fn is_outside(&self) -> bool {
        !self.memberships.latest().has_voter(self.seat.me)
    }
}
