//! The library's messages as letters.

use omnipaxos::messages::Message;
use omnipaxos::messages::ballot_leader_election::{
    BLEMessage, HeartbeatMsg, HeartbeatReply, HeartbeatRequest,
};
use omnipaxos::messages::sequence_paxos::{
    AcceptDecide, AcceptSync, Accepted, Decide, NotAccepted, PaxosMessage, PaxosMsg, Prepare, PrepareReq,
    Promise,
};
use omnipaxos::storage::SnapshotType;
use omnipaxos::util::{LogSync, SequenceNumber};
use qlab_kernel::{Index, Lane, NodeId, wire};
use qlab_parts::Snapshot;

use super::storage::{Item, Prefix, Round};
use crate::library::{id_of, node_of};
use crate::links::{Letter, Post};
use crate::store::Entry;

/// The number of the only configuration.
pub(super) const CONFIGURATION: u32 = 1;

/// A [`LogSync`] whose suffix follows the entry `after`. The letter's entries are those of its snapshot, then those of the suffix.
#[derive(Clone, Copy, Debug)]
pub struct Sync {
    after: Index,
    /// Whether the snapshot is complete, and the number of its entries.
    snapshot: Option<(bool, u64)>,
}

wire!(struct Sync { after, snapshot });

/// The library's messages, with its own names. `place` is a sequence number.
#[derive(Clone, Debug)]
pub enum Head {
    HeartbeatRequest {
        round: u32,
    },
    /// `last` is the sender's last entry.
    HeartbeatReply {
        round: u32,
        ballot: Round,
        leader: Round,
        happy: bool,
        last: Index,
    },
    PrepareReq {
        n: Round,
    },
    Prepare {
        n: Round,
        n_accepted: Round,
        decided: Index,
        accepted: Index,
    },
    Promise {
        n: Round,
        n_accepted: Round,
        decided: Index,
        accepted: Index,
        sync: Option<Sync>,
    },
    AcceptSync {
        n: Round,
        place: (u64, u64),
        decided: Index,
        sync: Sync,
    },
    /// The entries follow the entry `after`.
    AcceptDecide {
        n: Round,
        place: (u64, u64),
        decided: Index,
        after: Index,
    },
    Accepted {
        n: Round,
        accepted: Index,
    },
    NotAccepted {
        n: Round,
    },
    Decide {
        n: Round,
        place: (u64, u64),
        decided: Index,
    },
    /// The adapter's own: the receiver is to become the leader.
    TakeOver,
}

wire!(enum Head {
    0 => HeartbeatRequest { round },
    1 => HeartbeatReply { round, ballot, leader, happy, last },
    2 => PrepareReq { n },
    3 => Prepare { n, n_accepted, decided, accepted },
    4 => Promise { n, n_accepted, decided, accepted, sync },
    5 => AcceptSync { n, place, decided, sync },
    6 => AcceptDecide { n, place, decided, after },
    7 => Accepted { n, accepted },
    8 => NotAccepted { n },
    9 => Decide { n, place, decided },
    10 => TakeOver,
});

const fn index(length: usize) -> Index {
    Index(length as u64)
}

const fn length(index: Index) -> usize {
    index.0 as usize
}

fn items(after: Index, entries: Vec<Entry>) -> Vec<Item> {
    (after.0 + 1..)
        .zip(entries)
        .map(|(index, entry)| Item { index: Index(index), batch: entry.batch })
        .collect()
}

fn encode_sync(sync: LogSync<Item>, entries: &mut Vec<Entry>, image: &mut Option<Snapshot>) -> Sync {
    let snapshot = sync.decided_snapshot.map(|snapshot| {
        let is_complete = matches!(snapshot, SnapshotType::Complete(_));
        let (SnapshotType::Complete(prefix) | SnapshotType::Delta(prefix)) = snapshot;
        *image = prefix.image;
        entries.extend(prefix.items.into_iter().map(Item::into_entry));
        (is_complete, entries.len() as u64)
    });
    entries.extend(sync.suffix.into_iter().map(Item::into_entry));
    Sync { after: index(sync.sync_idx), snapshot }
}

fn decode_sync(
    Sync { after, snapshot }: Sync,
    entries: Vec<Entry>,
    image: Option<Snapshot>,
) -> LogSync<Item> {
    let in_snapshot = snapshot.map_or(0, |(_, count)| count);
    let mut items = items(Index(after.0 - in_snapshot), entries);
    let suffix = items.split_off(in_snapshot as usize);
    let decided_snapshot = snapshot.map(|(is_complete, _)| {
        let prefix = Prefix { image, items };
        if is_complete { SnapshotType::Complete(prefix) } else { SnapshotType::Delta(prefix) }
    });
    LogSync { decided_snapshot, suffix, sync_idx: length(after), stopsign: None }
}

/// `last` is this replica's last entry.
pub(super) fn encode(message: Message<Item>, last: Index) -> Post<Head> {
    let to = node_of(message.get_receiver()).expect("a message has a receiver");
    let (mut entries, mut snapshot) = (Vec::new(), None);
    let place = |number: SequenceNumber| (number.session, number.counter);
    let head = match message {
        Message::BLE(BLEMessage { msg: HeartbeatMsg::Request(it), .. }) => {
            Head::HeartbeatRequest { round: it.round }
        }
        Message::BLE(BLEMessage { msg: HeartbeatMsg::Reply(it), .. }) => Head::HeartbeatReply {
            round: it.round,
            ballot: it.ballot.into(),
            leader: it.leader.into(),
            happy: it.happy,
            last,
        },
        Message::SequencePaxos(PaxosMessage { msg, .. }) => match msg {
            PaxosMsg::PrepareReq(it) => Head::PrepareReq { n: it.n.into() },
            PaxosMsg::Prepare(it) => Head::Prepare {
                n: it.n.into(),
                n_accepted: it.n_accepted.into(),
                decided: index(it.decided_idx),
                accepted: index(it.accepted_idx),
            },
            PaxosMsg::Promise(it) => Head::Promise {
                n: it.n.into(),
                n_accepted: it.n_accepted.into(),
                decided: index(it.decided_idx),
                accepted: index(it.accepted_idx),
                sync: it.log_sync.map(|sync| encode_sync(sync, &mut entries, &mut snapshot)),
            },
            PaxosMsg::AcceptSync(it) => Head::AcceptSync {
                n: it.n.into(),
                place: place(it.seq_num),
                decided: index(it.decided_idx),
                sync: encode_sync(it.log_sync, &mut entries, &mut snapshot),
            },
            PaxosMsg::AcceptDecide(it) => {
                let after = Index(it.entries[0].index.0 - 1);
                entries.extend(it.entries.into_iter().map(Item::into_entry));
                Head::AcceptDecide {
                    n: it.n.into(),
                    place: place(it.seq_num),
                    decided: index(it.decided_idx),
                    after,
                }
            }
            PaxosMsg::Accepted(it) => Head::Accepted { n: it.n.into(), accepted: index(it.accepted_idx) },
            PaxosMsg::NotAccepted(it) => Head::NotAccepted { n: it.n.into() },
            PaxosMsg::Decide(it) => {
                Head::Decide { n: it.n.into(), place: place(it.seq_num), decided: index(it.decided_idx) }
            }
            other => panic!("only a leader proposes, and each replica compacts by itself: {other:?}"),
        },
    };
    let (lane, is_early) = match head {
        Head::HeartbeatRequest { .. } | Head::HeartbeatReply { .. } | Head::TakeOver => (Lane::Control, true),
        Head::Accepted { .. } | Head::NotAccepted { .. } => (Lane::Control, false),
        Head::PrepareReq { .. } | Head::Prepare { .. } | Head::Promise { .. } => (Lane::Bulk, false),
        Head::AcceptSync { .. } | Head::AcceptDecide { .. } | Head::Decide { .. } => (Lane::Bulk, true),
    };
    Post { to, lane, is_early, letter: Letter { head, entries, snapshot } }
}

pub(super) fn decode(
    from: NodeId,
    to: NodeId,
    Letter { head, entries, snapshot }: Letter<Head>,
) -> Message<Item> {
    let (from, to) = (id_of(from), id_of(to));
    let number = |(session, counter)| SequenceNumber { session, counter };
    let msg = match head {
        Head::HeartbeatRequest { round } => {
            return Message::BLE(BLEMessage {
                from,
                to,
                msg: HeartbeatMsg::Request(HeartbeatRequest { round }),
            });
        }
        Head::HeartbeatReply { round, ballot, leader, happy, .. } => {
            let reply = HeartbeatReply { round, ballot: ballot.into(), leader: leader.into(), happy };
            return Message::BLE(BLEMessage { from, to, msg: HeartbeatMsg::Reply(reply) });
        }
        Head::TakeOver => panic!("the adapter keeps its own message"),
        Head::PrepareReq { n } => PaxosMsg::PrepareReq(PrepareReq { n: n.into() }),
        Head::Prepare { n, n_accepted, decided, accepted } => PaxosMsg::Prepare(Prepare {
            n: n.into(),
            n_accepted: n_accepted.into(),
            decided_idx: length(decided),
            accepted_idx: length(accepted),
        }),
        Head::Promise { n, n_accepted, decided, accepted, sync } => PaxosMsg::Promise(Promise {
            n: n.into(),
            n_accepted: n_accepted.into(),
            decided_idx: length(decided),
            accepted_idx: length(accepted),
            log_sync: sync.map(|sync| decode_sync(sync, entries, snapshot)),
        }),
        Head::AcceptSync { n, place, decided, sync } => PaxosMsg::AcceptSync(AcceptSync {
            n: n.into(),
            seq_num: number(place),
            decided_idx: length(decided),
            log_sync: decode_sync(sync, entries, snapshot),
        }),
        Head::AcceptDecide { n, place, decided, after } => PaxosMsg::AcceptDecide(AcceptDecide {
            n: n.into(),
            seq_num: number(place),
            decided_idx: length(decided),
            entries: items(after, entries),
        }),
        Head::Accepted { n, accepted } => {
            PaxosMsg::Accepted(Accepted { n: n.into(), accepted_idx: length(accepted) })
        }
        Head::NotAccepted { n } => PaxosMsg::NotAccepted(NotAccepted { n: n.into() }),
        Head::Decide { n, place, decided } => {
            PaxosMsg::Decide(Decide { n: n.into(), seq_num: number(place), decided_idx: length(decided) })
        }
    };
    Message::SequencePaxos(PaxosMessage { from, to, msg })
}
