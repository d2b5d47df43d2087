//! Leadership transfer while clients continue to write (Raft thesis §3.10).
//!
//! From the order to transfer leadership until the successor leads, the leader proposes nothing new: writes wait in its
//! [`Intake`](crate::Intake). Otherwise the successor would lack entries when it asks for votes, and the voters would refuse it.
//! If the successor does not lead in time, the leader resumes.

use qlab_kernel::{Index, NodeId, Time};

/// A leader's transfer of its leadership, if one is in progress.
#[derive(Debug, Default)]
pub struct Handover(Option<Attempt>);

#[derive(Debug)]
struct Attempt {
    successor: NodeId,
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
    /// When its last message arrived.
    pub last_message_at: Time,
}

impl Handover {
    /// Whether a transfer is in progress. Until it ends, the leader proposes nothing new.
    #[must_use]
    pub const fn is_active(&self) -> bool {
        self.0.is_some()
    }

    /// Begins a transfer to `to`, unless one is in progress. If `to` is not a follower, the successor is the one that has acknowledged
    /// most. Among equals it is the one whose last message is most recent, because the others may be down. The successor has until
    /// `deadline` to acknowledge everything that the leader has proposed.
    pub fn begin(&mut self, to: Option<NodeId>, followers: impl Iterator<Item = Follower>, deadline: Time) {
        self.begin_with_rounds(to, followers.map(|follower| (follower, 0)), deadline);
    }

    /// The same with the last heartbeat round that each follower has answered. It counts before the time of the last message, because
    /// a delayed message can arrive long after its sender has stopped.
    ///
    /// The choice affects only progress: any successor must win an election, and the leader gives up its lease before it asks one.
    #[doc(hidden)]
    pub fn begin_with_rounds(
        &mut self,
        to: Option<NodeId>,
        followers: impl Iterator<Item = (Follower, u64)>,
        deadline: Time,
    ) {
        if self.is_active() {
            return;
        }
        let successor = followers.max_by_key(|(follower, round)| {
            (to == Some(follower.node), follower.acknowledged, *round, follower.last_message_at)
        });
        self.0 = successor.map(|(Follower { node, .. }, _)| Attempt {
            successor: node,
            deadline,
            is_asked: false,
        });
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
        let has_all =
            followers.any(|follower| (follower.node, follower.acknowledged) == (attempt.successor, last));
        if !has_all || attempt.is_asked && !with_heartbeat {
            return None;
        }
        if !std::mem::replace(&mut attempt.is_asked, true) {
            attempt.deadline = deadline;
        }
        Some(attempt.successor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_reply_to_an_old_heartbeat_does_not_make_its_sender_the_successor() {
        let follower =
            |node, at| Follower { node: NodeId(node), acknowledged: Index(5), last_message_at: Time(at) };
        let followers = [follower(1, 10), follower(2, 20)];
        for (rounds, successor) in [([29, 10], 1), ([29, 29], 2)] {
            let mut handover = Handover::default();
            handover.begin_with_rounds(None, followers.into_iter().zip(rounds), Time(99));
            assert_eq!(
                handover.request(Index(5), followers.into_iter(), Time(99), false),
                Some(NodeId(successor))
            );
        }
    }
}
