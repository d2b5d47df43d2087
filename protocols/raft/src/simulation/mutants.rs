//! Raft, and the parts that all systems share: reads, snapshots and sessions.

use std::time::Duration;

use qlab_engine::mutants::{LEADERS_CHANGE, Mutant, mutant};
use qlab_kernel::mutants::active;
use qlab_kernel::{NodeId, NodeSet};

use super::MEMBERSHIP;
use crate::membership::Membership;
use crate::{Config, Raft, Reads};

const LASTING_FAULTS: &str = "L requests are answered while faults last, if the promised links work";
const LEADER_STAYS: &str = "L a correct leader on a timely network is not deposed";

pub(crate) const MUTANTS: &[Mutant<Raft>] = &[
    // Elections.
    mutant("raft: a voter accepts a candidate whose log is not up to date", &["R4"]),
    mutant(EARLY_VOTE, &["R11"]),
    mutant(VOLATILE_VOTE, &["R11", "L"]),
    mutant("raft: a replica votes for several candidates in one term", &["R1", "R11"]),
    mutant("raft: a candidate counts pre-votes as votes", &["R10", "R1", "R4", "panic"]),
    mutant("raft: half the votes are enough", &["R10", "R1", "R4", "R6", "panic"])
        .under(LEADERS_CHANGE)
        .within(500),
    mutant(NO_STEP_DOWN, &["R1", "panic"]),
    mutant("raft: a restarted replica forgets its vote", &["R8", "R11"]),
    mutant("raft: pre-votes count as support of a leader", &[LASTING_FAULTS]).under("one-way").within(1_500),
    mutant("raft: heartbeat replies do not count as support of a leader", &[LEADER_STAYS]).under("none"),
    // Replication.
    mutant("raft: a leader commits entries of earlier terms by counting replicas", &["R6"]),
    mutant(HALF_IS_QUORUM, &["R6"]),
    mutant("raft: a leader counts its own entries before they are durable", &["R6"]),
    mutant("raft: every received entry truncates the log", &["R16", "R12", "R6", "panic"]),
    mutant("raft: every received entry truncates the uncommitted log", &["R12", "R6", "panic"]),
    mutant("raft: a follower keeps a conflicting entry", &["R12", "R6", "G5"]),
    mutant("raft: entries are compared by index alone", &["R12", "R6", "G5"]),
    mutant(EARLY_MATCH, &["R12", "R6"]),
    mutant(RECEIVED_IS_DURABLE, &["R12", "R6"]),
    mutant("raft: a follower acknowledges one entry more than it holds", &["R12", "R6"]),
    mutant(RECEIVED_STAYS, &["R12", "R6", "L", "panic"]).under(LEADERS_CHANGE).with(long_tails).within(1_500),
    mutant(ALL_LOGS_MATCH, &["R12", "R6"]),
    mutant("raft: heartbeats commit entries that may conflict", &["R7", "R6", "G5"]).under(LEADERS_CHANGE),
    mutant(NO_ENTRY_OF_TERM, &["L"]),
    mutant("raft: a restarted replica treats its log as committed", &["R6", "R7"]),
    // Reads.
    mutant("raft: a leader answers reads without confirming its leadership", &["R13"])
        .under("partition,pause"),
    mutant("raft: a leader answers reads before its first commit", &["R13"]),
    mutant("reads: a round that began before a read confirms it", &["R13"])
        .under("pause,partition")
        .with(Config::default)
        .within(1_500),
    mutant(STALE_REPLIES, &["R13"]).under("replay,transfer,partition").with(Config::default).within(1_500),
    mutant("reads: a lease never expires", &["R13"]).under("partition,pause").with(lease),
    mutant("reads: a lease stays valid during a leadership transfer", &["R13"])
        .under("transfer,one-way")
        .with(long_leases)
        .within(800),
    mutant("raft: leases ignore clock drift", &["R13"])
        .under("clock-drift,partition")
        .with(lease)
        .within(500),
    mutant("raft: voters ignore that a leader is active", &["R13"])
        .under("partial")
        .with(long_leases)
        .within(1500),
    // Snapshots.
    mutant("raft: a snapshot replaces the log even without a conflict", &["R15", "R12", "R6", "R8", "panic"])
        .under("kill,power-loss,replay,duplicate,partition")
        .with(images)
        .within(1_500),
    mutant("raft: a snapshot does not replace a conflicting log", &["R15", "R12", "R7", "G5", "L"])
        .under(LEADERS_CHANGE)
        .with(images)
        .within(1_500),
    mutant("raft: the journal releases entries above the snapshot", &["R8", "panic"]),
    mutant("raft: the journal releases the latest vote", &["R8", "R11"]),
    mutant(UNSENT_CHUNKS, &["L"]).with(long_transfers).under("kill,partition,power-loss").within(10_000),
    // Leadership transfers.
    mutant(WRITES_DURING_HANDOVER, &["L"]).under("transfer"),
    // Changes of the voters.
    mutant(OLD_VOTERS_COMMIT, &["R6"]).of_variant(MEMBERSHIP),
    mutant(NEW_VOTERS_COMMIT, &["R6"]).of_variant(MEMBERSHIP),
    mutant(NEW_VOTERS_ELECT, &["R10"]).of_variant(MEMBERSHIP).within(1_500),
    mutant(LEARNERS_COUNT, &["R6"]).of_variant(MEMBERSHIP),
    mutant(NO_JOINT_CONFIGURATION, &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a configuration follows one that is not committed", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a configuration outlives its entry", &["R10"]).of_variant(MEMBERSHIP).within(500),
    mutant("raft: a restart forgets the configurations in the log", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a snapshot does not restore its configuration", &["R10"]).of_variant(MEMBERSHIP),
    mutant(LATEST_CONFIGURATION, &["R10"]).of_variant(MEMBERSHIP),
    mutant(REMOVED_LEADER_COUNTS, &["R6"]).of_variant(MEMBERSHIP),
    mutant("raft: a leader that is removed continues to lead", &["L"]).of_variant(MEMBERSHIP),
    mutant("raft: a replica without a vote never becomes a candidate", &["L"])
        .of_variant(MEMBERSHIP)
        .within(3_000),
    // Sessions.
    mutant("sessions: all clients share one quota", &["G3"]),
    mutant("sessions: a delayed request reopens an evicted session", &["G3"])
        .under("loss,duplicate,replay,delay")
        .within(8_000),
    mutant("sessions: a repeated request is executed again", &["G3", "G1"]),
    mutant("sessions: a snapshot does not contain the sessions", &["G3", "R15", "G1"]),
    mutant("sessions: a request with an acknowledged reply is executed again", &["G3", "G1"]).within(500),
    mutant("sessions: an old request receives the reply of the newest request", &["G3"]),
    mutant("sessions: a request of an unknown session opens that session", &["G3"]),
];

/// Clocks can drift by 50 %, and elections follow each other quickly, so that a lease has little margin.
fn lease() -> Config {
    Config {
        reads: Reads::Lease,
        clock_drift_ppm: 500_000,
        election_timeout_max: Duration::from_millis(160),
        ..Config::default()
    }
}

/// A lease lasts as long as the shortest election timeout, and a replaced leader learns late that it was replaced.
fn long_leases() -> Config {
    Config { clock_drift_ppm: 0, heartbeat_interval: Duration::from_millis(70), ..lease() }
}

/// Each request is an entry and many are in flight, so that conflicting logs differ in many entries.
fn long_tails() -> Config {
    Config { batching: false, window_entries: 64, ..Config::default() }
}

/// A follower that lags needs a snapshot of many chunks.
fn long_transfers() -> Config {
    Config { snapshot_log_bytes: 300, retained_log_bytes: 0, snapshot_chunk_bytes: 64, ..Config::default() }
}

/// A snapshot after every few entries.
fn images() -> Config {
    Config { snapshot_log_bytes: 300, retained_log_bytes: 0, ..long_tails() }
}

pub(crate) const STALE_REPLIES: &str = "raft: a leader counts heartbeat replies of earlier terms";
pub(crate) const EARLY_VOTE: &str = "raft: a vote is sent before it is durable";
pub(crate) const NEW_VOTERS_ELECT: &str = "raft: the new voters alone elect under a joint configuration";
pub(crate) const NO_STEP_DOWN: &str = "raft: a leader does not step down when it learns of a later term";
pub(crate) const RECEIVED_STAYS: &str =
    "raft: entries from an earlier leader are assumed to match the new leader's log";
pub(crate) const VOLATILE_VOTE: &str = "raft: a vote is not written to the journal";
pub(crate) const ALL_LOGS_MATCH: &str = "raft: a new leader assumes that all logs match its own";
pub(crate) const RECEIVED_IS_DURABLE: &str =
    "raft: a leader treats entries that a follower received as durable";
pub(crate) const UNSENT_CHUNKS: &str =
    "raft: a leader ignores replies about snapshot chunks that it did not send";
pub(crate) const NO_JOINT_CONFIGURATION: &str =
    "raft: the new voters take over without a joint configuration";
pub(crate) const NO_ENTRY_OF_TERM: &str = "raft: a new leader does not append an entry of its own term";
pub(crate) const EARLY_MATCH: &str = "raft: entries are acknowledged before they are durable";
pub(crate) const WRITES_DURING_HANDOVER: &str =
    "raft: a leader appends new writes while its successor is being elected";
pub(crate) const HALF_IS_QUORUM: &str = "raft: quorum is half";
pub(crate) const OLD_VOTERS_COMMIT: &str = "raft: the old voters alone commit under a joint configuration";
pub(crate) const NEW_VOTERS_COMMIT: &str = "raft: the new voters alone commit under a joint configuration";
pub(crate) const REMOVED_LEADER_COUNTS: &str = "raft: a leader that is removed counts its own copy";
pub(crate) const LEARNERS_COUNT: &str = "raft: learners count in a majority";
pub(crate) const LATEST_CONFIGURATION: &str = "raft: a snapshot holds the latest configuration";

/// Whether the leader `me` takes `reached` for a quorum, with the active bug.
pub(crate) fn wrong_quorum(is_quorum: bool, membership: Membership, reached: NodeSet, me: NodeId) -> bool {
    if active(HALF_IS_QUORUM) {
        return reached.len() >= (membership.voters.len() / 2).max(1);
    }
    if active(NEW_VOTERS_COMMIT) {
        return membership.voters.has_majority_in(reached);
    }
    let voters = membership.voters.union([me].into_iter().collect());
    let has_learners = !membership.learners.is_empty();
    is_quorum
        || active(OLD_VOTERS_COMMIT) && membership.outgoing.has_majority_in(reached)
        || active(REMOVED_LEADER_COUNTS) && Membership { voters, ..membership }.is_quorum(reached)
        || active(LEARNERS_COUNT) && has_learners && membership.replicas().has_majority_in(reached)
}
