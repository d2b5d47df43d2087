//! Restart from the journal: the records are replayed in order.
//!
//! The journal may have released early records. So the first entry found can have any index, and an older snapshot may be
//! incomplete. Neither matters: the newest complete snapshot and every entry after it are always present (see `snapshot`), and
//! they replace whatever was rebuilt from older records.

use qlab_kernel::{Batch, Effects, Index, Lsn, NodeId, Seat, Term, Time, mutant};
use qlab_parts::snapshot::{Assembly, Chunk};
use qlab_parts::{ElectionTimer, Images, Snapshot};

use crate::log::Log;
use crate::membership::{Membership, Memberships};
use crate::message::{Entry, Place};
use crate::record::Record;
use crate::replication::PendingReplies;
use crate::{Config, Raft, Role};

pub(crate) fn recover(
    seat: Seat,
    config: &Config,
    now: Time,
    records: impl Iterator<Item = (Lsn, Record)>,
    effects: &mut Effects<Raft>,
) -> Raft {
    let mut found = Found::new(config.initial_membership(seat.members));
    for (lsn, record) in records {
        found.replay(lsn, record);
    }
    let Found { term, voted_for, vote_lsn, mut log, memberships, snapshot, .. } = found;
    log.mark_durable(effects.last());
    let start = snapshot.as_ref().map_or(Index::ZERO, |snapshot| snapshot.index);
    assert!(log.base().index <= start, "the journal lacks entries {} to {}", start.next(), log.base().index);
    let images = Images::recover(seat, snapshot, config.snapshot_log_bytes as u64, effects);
    mutant!("raft: a restarted replica forgets its vote", voted_for = None);
    let commit = mutant!(start, "raft: a restarted replica treats its log as committed", log.last_index());
    Raft {
        seat,
        config: config.clone(),
        term,
        voted_for,
        vote_lsn,
        log,
        memberships,
        durable: effects.last(),
        commit,
        applied: start,
        role: Role::Follower,
        leader: None,
        election_timer: ElectionTimer::new(
            seat,
            config.election_timeout_min,
            config.election_timeout_max,
            now,
        ),
        ignored_term: Term::ZERO,
        blocks_candidate: false,
        probes_stepwise: false,
        pending_replies: PendingReplies::default(),
        received: Index::ZERO,
        images,
    }
}

struct Found {
    term: Term,
    voted_for: Option<NodeId>,
    vote_lsn: Lsn,
    log: Log,
    initial: Membership,
    memberships: Memberships,
    assembly: Assembly,
    snapshot: Option<Snapshot>,
}

impl Found {
    fn new(initial: Membership) -> Self {
        Self {
            term: Term::ZERO,
            voted_for: None,
            vote_lsn: Lsn::ZERO,
            log: Log::default(),
            initial,
            memberships: Memberships::new(initial),
            assembly: Assembly::default(),
            snapshot: None,
        }
    }

    fn replay(&mut self, lsn: Lsn, record: Record) {
        match record {
            Record::Vote { term, voted_for } => {
                (self.term, self.voted_for, self.vote_lsn) = (term, voted_for, lsn)
            }
            Record::Append { index, entry } => self.append(index, entry, None, lsn),
            Record::Configure { index, term, membership } => {
                let membership =
                    mutant!(Some(membership), "raft: a restart forgets the configurations in the log", None);
                self.append(index, Entry { term, batch: Batch::default() }, membership, lsn);
            }
            Record::Snapshot { chunk, replaces_log } => self.add_chunk(&chunk, replaces_log, self.initial),
            Record::SnapshotEnd { chunk, replaces_log, membership } => {
                self.add_chunk(&chunk, replaces_log, membership);
            }
        }
    }

    fn append(&mut self, index: Index, entry: Entry, membership: Option<Membership>, lsn: Lsn) {
        if index <= self.log.base().index || index > self.log.last_index().next() {
            self.log = Log::starting_at(index);
        }
        self.log.put(index, entry, lsn);
        self.memberships.put(index, membership);
    }

    fn add_chunk(&mut self, chunk: &Chunk, replaces_log: bool, membership: Membership) {
        let Some(snapshot) = self.assembly.add(chunk) else { return };
        let place = Place { index: snapshot.index, term: snapshot.term };
        self.log.forget_up_to(place, replaces_log);
        self.memberships.restore(snapshot.index, membership, replaces_log);
        self.snapshot = Some(snapshot);
    }
}
