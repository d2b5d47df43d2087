//! Restart from the journal: the records are replayed in order.
//!
//! The journal may have released its oldest records, so an old snapshot may be incomplete. This does not matter: the newest
//! complete snapshot, the promise, and every accept in a slot that the snapshot does not cover are always present (see
//! `compaction`).

use std::collections::BTreeMap;

use qlab_kernel::{Effects, Index, Lsn, Seat, Time, mutant};
use qlab_parts::snapshot::Assembly;
use qlab_parts::{ElectionTimer, Images, Snapshot};

use super::agreement::Following;
use super::catch_up::CatchUp;
use super::decisions::Decisions;
use super::learning::Learning;
use super::omni::BallotElection;
use super::record::Record;
use super::slots::Slots;
use super::{Config, MultiPaxos, Role};
use crate::Ballot;

pub(crate) fn recover(
    seat: Seat,
    config: &Config,
    now: Time,
    records: impl Iterator<Item = (Lsn, Record)>,
    effects: &mut Effects<MultiPaxos>,
) -> MultiPaxos {
    let mut found = Found::default();
    for (lsn, record) in records {
        found.replay(lsn, record);
    }
    let Found { promised, promise_lsn, slots, snapshot, last_decision, .. } = found;
    mutant!("multi-paxos: a restarted replica forgets its promise", promised = Ballot::ZERO);
    mutant!("multi-paxos: a restarted replica forgets accepted values", slots = Slots::after(slots.base()));
    let start = snapshot.as_ref().map_or(Index::ZERO, |snapshot| snapshot.index);
    let mut chosen = start;
    while chosen < last_decision && slots.get(chosen.next()).is_some() {
        chosen = chosen.next();
    }
    let replicas = seat.members.len();
    let images = Images::recover(seat, snapshot, config.snapshot_log_bytes as u64, effects);
    MultiPaxos {
        seat,
        config: config.clone(),
        quorums: config.quorums(replicas),
        promised,
        promise_lsn,
        seen: promised,
        slots,
        durable: effects.last(),
        chosen,
        applied: start,
        decisions: Decisions::after(chosen),
        role: Role::Follower,
        fetched: BTreeMap::new(),
        sent_values: BTreeMap::new(),
        leader: None,
        election_timer: ElectionTimer::new(
            seat,
            config.election_timeout_min,
            config.election_timeout_max,
            now,
        ),
        omni: BallotElection::new(config.election, promised, now),
        following: Following::default(),
        learning: Learning::default(),
        catch_up: CatchUp::default(),
        images,
    }
}

#[derive(Default)]
struct Found {
    promised: Ballot,
    promise_lsn: Lsn,
    slots: Slots,
    /// The last slot with a record of its chosen value: see `decisions`.
    last_decision: Index,
    assembly: Assembly,
    snapshot: Option<Snapshot>,
}

impl Found {
    fn replay(&mut self, lsn: Lsn, record: Record) {
        match record {
            Record::Promise { ballot } => (self.promised, self.promise_lsn) = (ballot, lsn),
            Record::Accept { ballot, index, batch } => {
                if ballot == Ballot::CHOSEN {
                    self.last_decision = index;
                }
                if index > self.slots.base() {
                    self.slots.accept(index, ballot, batch, lsn);
                }
            }
            Record::Image { chunk } => {
                if let Some(snapshot) = self.assembly.add(&chunk) {
                    self.slots.remove_up_to(snapshot.index);
                    self.snapshot = Some(snapshot);
                }
            }
        }
    }
}
