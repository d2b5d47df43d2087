//! PBFT.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_engine::Setup;
use qlab_engine::mutants::{LEADERS_CHANGE, Mutant, mutant};
use qlab_kernel::{Effects, Index, NodeId, Seat, Term, Time};
use qlab_keys::Digest;

use super::keys;
use crate::byzantine::draw_adversary;
use crate::demands::Demands;
use crate::{Config, Message, Pbft};

/// Faults that make replicas forget what is not durable.
const RESTARTS: &str = "kill,power-loss,blackout,partition";
const PRIMARY_STAYS: &str = "L a correct leader on a timely network is not deposed";

pub(crate) const MUTANTS: &[Mutant<Pbft>] = &[
    // The three phases.
    mutant(COUNTED_TWICE, &["B4", "B1"]),
    mutant(EARLY_COMMIT, &["B4", "B11"]),
    mutant("pbft: 2f commits are enough instead of 2f + 1", &["B4", "B1"]),
    mutant("pbft: 2f - 1 prepares are enough instead of 2f", &["B3"]),
    // Views.
    mutant("pbft: a pre-prepare is accepted during a view change", &["B8", "panic"]).under(LEADERS_CHANGE),
    mutant("pbft: a batch of signatures is accepted if the first signature is valid", &["B5", "B7"]),
    mutant(ONLY_OWN_SIGNATURE, &["B5", "B6"]).within(3_000),
    mutant(OPPOSED_DIGEST, &["B5", "B6"]).within(2_000),
    mutant(UNSUPPORTED_DIGEST, &["B5", "B6"]).within(1_000),
    mutant(EARLY_NULL, &["B5", "B6"]).within(1_000),
    mutant("pbft: a view-change message omits the prepared requests", &["B6", "B16"]).under(LEADERS_CHANGE),
    mutant(SKIPPED_GAPS, &["B5"]).within(1_000),
    mutant(UNREPORTED_PLAN, &["B16"]).under(LEADERS_CHANGE),
    mutant(UNRECORDED_WORD, &["B16"]).within(1_000),
    mutant(RECALLED_IN_ANY_VIEW, &["B17"]).among("one adversary", one_adversary).within(1_000),
    mutant(RECALLED_UNPROVED, &["B17"]).among("one adversary", one_adversary).within(1_000),
    mutant(FORGOTTEN_FOR_GOOD, &["L"])
        .under("partition,blackout")
        .with(long_timeouts)
        .among("one adversary", one_adversary)
        .within(1_500),
    mutant(BELIEVED_VOTE, &[PRIMARY_STAYS]).under("none").among("one adversary", one_adversary).within(1_000),
    mutant("pbft: a lagging backup prepares against the plan of its view", &["B5"]).within(1_000),
    mutant(UNAVAILABLE_DIGEST, &["B19"]).among("one adversary", one_adversary).within(1_500),
    mutant("pbft: the view-change timeout is never doubled", &["B13"]).under(LEADERS_CHANGE),
    // Relayed requests.
    mutant(WAITS_FOR_ALL, &[PRIMARY_STAYS]).under("none").among("one adversary", one_adversary).within(1_500),
    mutant("pbft: one voucher is enough for a relayed request", &[PRIMARY_STAYS])
        .under("none")
        .among("one adversary", one_adversary)
        .within(1_500),
    // Checkpoints, restarts.
    mutant("pbft: f + 1 replicas are enough to make a checkpoint stable", &["B7"]),
    mutant("pbft: one replica is enough to confirm a part of the state", &["G5", "R15", "panic"])
        .within(2_000),
    mutant("pbft: the journal releases certificates above the stable checkpoint", &["panic"])
        .under(RESTARTS)
        .within(2_000),
    mutant("pbft: the journal releases records before the checkpoint is stable", &["L", "panic"])
        .within(2_000),
    mutant("pbft: a restarted replica can contradict its earlier prepares", &["B11"])
        .under(RESTARTS)
        .within(1_000),
    // Clients.
    mutant("votes: a client accepts the result of a single replica", &["B9", "G1", "G3"]),
    mutant("sessions: a replay reopens a session after further evictions", &["G3", "G1"])
        .under("none")
        .among("one adversary", one_adversary)
        .within(1_000),
    // Tentative execution.
    mutant("votes: f + 1 tentative answers are enough", &["B9", "B15"]),
    mutant(EARLY_EXECUTION, &["B15"]),
    // Unordered reads.
    mutant(UNAWAITED_HORIZON, &["B18"]),
    mutant(FORGOTTEN_HORIZON, &["B18"]).under(RESTARTS).within(1_000),
    mutant("votes: f + 1 unordered answers are enough", &["B9", "G1"]),
    mutant("votes: unordered results match although their values differ", &["B9", "G1"]),
];

/// Requests stay unsynced for a whole view timeout, and a stall of many minutes takes few events.
fn long_timeouts() -> Config {
    let (view_timeout, status_interval) = (Duration::from_secs(2), Duration::from_millis(500));
    Config { view_timeout, status_interval, log_window: 8, checkpoint_entries: 4, ..Config::new(keys(13)) }
}

fn one_adversary() -> Setup<Pbft> {
    Setup {
        byzantine_replicas: Some(1),
        draw_behaviour: draw_adversary,
        byzantine_clients: Some(0),
        ..Setup::default()
    }
}

pub(crate) const EARLY_COMMIT: &str = "pbft: a commit is sent before the prepared certificate is durable";
pub(crate) const EARLY_EXECUTION: &str = "pbft: an entry is executed before its certificate is durable";
pub(crate) const SKIPPED_GAPS: &str = "pbft: gaps are skipped instead of filled with null requests";
pub(crate) const OPPOSED_DIGEST: &str =
    "pbft: a plan takes a digest although another is prepared in a later view";
pub(crate) const UNSUPPORTED_DIGEST: &str =
    "pbft: a plan takes a digest that only f replicas have pre-prepared";
pub(crate) const EARLY_NULL: &str = "pbft: a plan drops an entry that is prepared in none of only 2f votes";
pub(crate) const UNREPORTED_PLAN: &str = "pbft: the digests of a plan do not count as pre-prepared";
pub(crate) const UNRECORDED_WORD: &str =
    "pbft: a prepare that rests on the word of peers does not wait for its record";
pub(crate) const RECALLED_IN_ANY_VIEW: &str =
    "pbft: a digest is recalled for a view in which its entry was not free";
pub(crate) const RECALLED_UNPROVED: &str =
    "pbft: a digest is recalled without checking the proofs of its clients";
pub(crate) const FORGOTTEN_FOR_GOOD: &str = "pbft: a pre-prepare that a crash has lost is never recalled";
pub(crate) const UNAWAITED_HORIZON: &str = "pbft: an unordered read ignores certificates of later entries";
pub(crate) const FORGOTTEN_HORIZON: &str =
    "pbft: unordered reads ignore the certificates from before a restart";
pub(crate) const BELIEVED_VOTE: &str = "pbft: a backup waits for an entry that a single vote shows";
pub(crate) const WAITS_FOR_ALL: &str = "pbft: a backup waits for relayed requests that it has not passed on";
pub(crate) const COUNTED_TWICE: &str = "pbft: two commits of the same replica are both counted";
pub(crate) const ONLY_OWN_SIGNATURE: &str = "pbft: only the voter's own signature of a vote is verified";
pub(crate) const UNAVAILABLE_DIGEST: &str =
    "pbft: a new view proposes a digest whose requests no correct replica has";

pub(crate) fn commit_early(seat: Seat, view: Term, seq: Index, digest: Digest, effects: &mut Effects<Pbft>) {
    seat.peers().iter().for_each(|peer| effects.send_early(peer, Message::Commit { view, seq, digest }));
}

pub(crate) fn earliest<'a>(received: impl Iterator<Item = &'a Demands>, since: Option<Time>) -> Option<Time> {
    received.flat_map(Demands::iter).map(|demand| demand.at).chain(since).min()
}

/// Stores a second commit of a replica under an unused id. Returns whether it was a second one.
pub(crate) fn add_again(commits: &mut BTreeMap<NodeId, Digest>, from: NodeId, digest: Digest) -> bool {
    let is_second = commits.contains_key(&from);
    if is_second {
        let unused = (0..64).map(NodeId).find(|node| !commits.contains_key(node));
        commits.insert(unused.unwrap_or(from), digest);
    }
    is_second
}
