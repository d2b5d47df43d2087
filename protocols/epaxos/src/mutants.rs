//! The names of the seeded bugs, and wrong code that does not fit into one line.

use crate::instances::Instance;
use crate::record::Vote;

pub(crate) const SINGLE_BALLOT: &str = "epaxos: one ballot stands for the promise and the vote";
pub(crate) const SMALL_FAST_QUORUM: &str = "epaxos: the fast quorum is one too small";
pub(crate) const IGNORED_CONFLICT: &str = "epaxos: a recovery ignores conflicting instances";
pub(crate) const IGNORED_DISCARDED: &str = "epaxos: a recovery ignores discarded instances";
pub(crate) const EARLY_EXECUTION: &str = "epaxos: an instance is executed before its dependencies";
pub(crate) const EARLY_FAST_COMMIT: &str = "epaxos: a fast commit is executed before it is durable";
pub(crate) const REUSED_NUMBER: &str = "epaxos: a restart uses reserved numbers again";
pub(crate) const LOCAL_READ: &str = "epaxos: a read waits for no peer";
pub(crate) const ENDLESS_COPY: &str = "epaxos: a replica with a slow disk begins its copy again and again";
pub(crate) const UNLIMITED_INSTANCES: &str = "epaxos: a replica that lags keeps every new instance";

/// As in the specification of 2013, a vote is reported with the ballot that the replica had joined last.
pub(crate) fn merge_ballots(instance: &mut Instance) {
    if let Vote::Accepted { ballot, .. } = &mut instance.vote {
        *ballot = instance.promised;
    }
}
