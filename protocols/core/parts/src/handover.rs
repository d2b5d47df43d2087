//! Leadership transfer while clients continue to write (Raft thesis §3.10).
//!
//! From the order to transfer leadership until the successor leads, the leader proposes nothing new: writes wait in its
//! [`Intake`](crate::Intake). Otherwise the successor would lack entries when it asks for votes, and the voters would refuse it.
//! If the successor does not lead in time, the leader resumes.
//!
//! If the order names no successor, the leader begins a round of heartbeats. The successor is the first follower that has answered that round
//! and acknowledged all entries, so it was alive after the order. The choice affects only progress: any successor must win an election, and
//! the leader gives up its lease before it asks one.
//!
//! An entry may have been lost just before the order. No later entry reveals that, and the timeout for losses is as long as the whole
//! transfer may take. So if the reply to a later heartbeat shows that such an entry is missing, the leader sends it again at once. That is
//! safe, because the network may duplicate any message. The copy is sent after the order, so this rule repeats a slow entry only once.
//! A follower that lacks committed entries still waits for the timeout. The leader may have dropped those, and would answer a slow link with
//! a snapshot.

use qlab_kernel::{Index, NodeId, NodeSet, Time};

/// A leader's transfer of its leadership, if one is in progress.
#[derive(Debug, Default)]
pub struct Handover(Option<Attempt>);

#[derive(Debug)]
struct Attempt {
    /// `None` until it is chosen.
    successor: Option<NodeId>,
    /// The last round of heartbeats before the order.
    round: u64,
    /// Time at which the leader resumes.
    deadline: Time,
    is_asked: bool,
}

/// A follower as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct Follower {
    /// The follower.
    pub node: NodeId,
    /// The follower has acknowledged every entry up to this one.
    pub acknowledged: Index,
}

impl Handover {
    /// Whether a transfer is in progress. Until it ends, the leader proposes nothing new.
    #[must_use]
    pub const fn is_active(&self) -> bool {
        self.0.is_some()
    }

    /// Begins a transfer to `to`, unless one is in progress. If `to` is not a follower, [`choose`](Self::choose) finds the successor
    /// later. The successor has until `deadline` to acknowledge everything that the leader has proposed.
    ///
    /// `round` is the last round of heartbeats. Returns whether the leader must begin another one.
    pub fn begin(&mut self, round: u64, to: Option<NodeId>, followers: NodeSet, deadline: Time) -> bool {
        if self.is_active() || followers.is_empty() {
            return false;
        }
        let successor = to.filter(|to| followers.contains(*to));
        self.0 = Some(Attempt { successor, round, deadline, is_asked: false });
        successor.is_none()
    }

    /// Whether an entry must be repeated without a timeout if it is missing in `answered_round`. It was sent after `sent_round`.
    #[must_use]
    pub(crate) fn hurries(&self, sent_round: u64, answered_round: u64) -> bool {
        let Some(Attempt { round, is_asked: false, .. }) = self.0 else { return false };
        sent_round <= round && round < answered_round
    }

    /// Chooses the successor, if that is still open. Each follower comes with the last round that it has answered.
    pub fn choose(&mut self, last: Index, mut followers: impl Iterator<Item = (Follower, u64)>) {
        if let Some(Attempt { successor: successor @ None, round: old, .. }) = &mut self.0
            && let Some((follower, _)) = followers.find(|(it, round)| round > old && it.acknowledged == last)
        {
            *successor = Some(follower.node);
        }
    }

    /// Ends a transfer whose successor does not lead in time.
    pub fn end_if_late(&mut self, now: Time) {
        self.0.take_if(|attempt| now >= attempt.deadline);
    }

    /// Returns the successor if it must be asked now to take over. It must have acknowledged all entries up to `last`. The first
    /// request sets the time until which the successor must be elected. It is repeated with each heartbeat, as messages may be lost.
    pub fn request(
        &mut self,
        last: Index,
        mut followers: impl Iterator<Item = Follower>,
        deadline: Time,
        with_heartbeat: bool,
    ) -> Option<NodeId> {
        let attempt = self.0.as_mut()?;
        let successor = attempt.successor?;
        let has_all = followers.any(|follower| (follower.node, follower.acknowledged) == (successor, last));
        if !has_all || attempt.is_asked && !with_heartbeat {
            return None;
        }
        if !std::mem::replace(&mut attempt.is_asked, true) {
            attempt.deadline = deadline;
        }
        Some(successor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_reply_to_an_old_heartbeat_does_not_make_its_sender_the_successor() {
        let follower = |node| Follower { node: NodeId(node), acknowledged: Index(5) };
        let followers = [follower(1), follower(2)];
        let mut handover = Handover::default();
        assert!(handover.begin(29, None, NodeSet::first(3), Time(99)));
        for (rounds, successor) in [([10, 29], None), ([30, 29], Some(1)), ([30, 31], Some(1))] {
            handover.choose(Index(5), followers.into_iter().zip(rounds));
            assert_eq!(
                handover.request(Index(5), followers.into_iter(), Time(99), true),
                successor.map(NodeId)
            );
        }
    }
}
