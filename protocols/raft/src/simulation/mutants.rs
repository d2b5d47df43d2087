//! Raft, and the parts that all systems share: reads, snapshots and sessions.

use std::time::Duration;

use qlab_engine::mutants::{LEADERS_CHANGE, Mutant, mutant};

use super::MEMBERSHIP;
use crate::{Config, Raft, Reads};

const LASTING_FAULTS: &str = "L requests are answered while faults last, if the promised links work";
const LEADER_STAYS: &str = "L a correct leader on a timely network is not deposed";

pub(crate) const MUTANTS: &[Mutant<Raft>] = &[
    // Elections.
    mutant("raft: a voter accepts a candidate whose log is not up to date", &["R4"]),
    mutant("raft: a vote is sent before it is durable", &["R11"]),
    mutant("raft: a vote is not written to the journal", &["R11", "L"]),
    mutant("raft: a replica votes for several candidates in one term", &["R1", "R11"]),
    mutant("raft: a candidate counts pre-votes as votes", &["R10", "R1", "R4", "panic"]),
    mutant("raft: half the votes are enough", &["R10", "R1", "R4", "R6", "panic"])
        .under(LEADERS_CHANGE)
        .within(500),
    mutant("raft: a leader does not step down when it learns of a later term", &["R1", "panic"]),
    mutant("raft: a restarted replica forgets its vote", &["R8", "R11"]),
    mutant("raft: pre-votes count as support of a leader", &[LASTING_FAULTS]).under("one-way").within(1_500),
    mutant("raft: heartbeat replies do not count as support of a leader", &[LEADER_STAYS]).under("none"),
    // Replication.
    mutant("raft: a leader commits entries of earlier terms by counting replicas", &["R6"]),
    mutant("raft: quorum is half", &["R6"]),
    mutant("raft: a leader counts its own entries before they are durable", &["R6"]),
    mutant("raft: every received entry truncates the log", &["R16", "R12", "R6", "panic"]),
    mutant("raft: every received entry truncates the uncommitted log", &["R12", "R6", "panic"]),
    mutant("raft: a follower keeps a conflicting entry", &["R12", "R6", "G5"]),
    mutant("raft: entries are compared by index alone", &["R12", "R6", "G5"]),
    mutant("raft: entries are acknowledged before they are durable", &["R12", "R6"]),
    mutant("raft: a leader treats entries that a follower received as durable", &["R12", "R6"]),
    mutant("raft: a follower acknowledges one entry more than it holds", &["R12", "R6"]),
    mutant(
        "raft: entries from an earlier leader are assumed to match the new leader's log",
        &["R12", "R6", "L", "panic"],
    )
    .under(LEADERS_CHANGE)
    .with(long_tails)
    .within(1_500),
    mutant("raft: a new leader assumes that all logs match its own", &["R12", "R6"]),
    mutant("raft: heartbeats commit entries that may conflict", &["R7", "R6", "G5"]).under(LEADERS_CHANGE),
    mutant("raft: a new leader does not append an entry of its own term", &["L"]),
    mutant("raft: a restarted replica treats its log as committed", &["R6", "R7"]),
    // Reads.
    mutant("raft: a leader answers reads without confirming its leadership", &["R13"])
        .under("partition,pause"),
    mutant("raft: a leader answers reads before its first commit", &["R13"]),
    mutant("reads: a round that began before a read confirms it", &["R13"])
        .under("pause,partition")
        .with(Config::default)
        .within(1_500),
    mutant("raft: a leader counts heartbeat replies of earlier terms", &["R13"])
        .under("replay,transfer,partition")
        .with(Config::default)
        .within(1_500),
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
    mutant("raft: a leader ignores replies about snapshot chunks that it did not send", &["L"])
        .under("kill,partition,power-loss")
        .within(2_500),
    // Leadership transfers.
    mutant("raft: a leader appends new writes while its successor is being elected", &["L"])
        .under("transfer"),
    // Changes of the voters.
    mutant("raft: the old voters alone commit under a joint configuration", &["R6"]).of_variant(MEMBERSHIP),
    mutant("raft: the new voters alone commit under a joint configuration", &["R6"]).of_variant(MEMBERSHIP),
    mutant("raft: the new voters alone elect under a joint configuration", &["R10"])
        .of_variant(MEMBERSHIP)
        .within(1_500),
    mutant("raft: learners count in a majority", &["R6"]).of_variant(MEMBERSHIP),
    mutant("raft: the new voters take over without a joint configuration", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a configuration follows one that is not committed", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a configuration outlives its entry", &["R10"]).of_variant(MEMBERSHIP).within(500),
    mutant("raft: a restart forgets the configurations in the log", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a snapshot does not restore its configuration", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a snapshot holds the latest configuration", &["R10"]).of_variant(MEMBERSHIP),
    mutant("raft: a leader that is removed counts its own copy", &["R6"]).of_variant(MEMBERSHIP),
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

/// A snapshot after every few entries.
fn images() -> Config {
    Config { snapshot_log_bytes: 300, retained_log_bytes: 0, ..long_tails() }
}
