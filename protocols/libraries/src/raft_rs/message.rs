//! The library's messages as letters. Its protobuf encoding would copy every entry.

use bytes::Bytes;
use qlab_kernel::fields::Value;
use qlab_kernel::{Batch, Lane, Term, wire};
use qlab_parts::Snapshot;
use raft::eraftpb::{self, Message, MessageType};

use crate::links::Letter;
use crate::store::Entry;

/// The kinds that replicas send here, by their numbers in a head.
const KINDS: [MessageType; 10] = [
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgSnapshot,
    MessageType::MsgTimeoutNow,
];

/// The fields of [`Message`] that these kinds use.
#[derive(Clone, Debug)]
pub struct Head {
    kind: u8,
    term: u64,
    log_term: u64,
    index: u64,
    commit: u64,
    commit_term: u64,
    reject: bool,
    reject_hint: u64,
    context: Bytes,
}

wire!(struct Head { kind, term, log_term, index, commit, commit_term, reject, reject_hint, context: Value });

pub(super) fn entry_of(entry: eraftpb::Entry) -> Entry {
    Entry { term: Term(entry.term), batch: Batch::trusted(entry.data) }
}

pub(super) fn library_entry(index: u64, entry: &Entry) -> eraftpb::Entry {
    eraftpb::Entry { index, term: entry.term.0, data: entry.batch.bytes().clone(), ..Default::default() }
}

pub(super) fn encode(message: Message, snapshot: Option<Snapshot>) -> (Lane, Letter<Head>) {
    let Message {
        msg_type,
        term,
        log_term,
        index,
        commit,
        commit_term,
        reject,
        reject_hint,
        context,
        entries,
        ..
    } = message;
    let kind = KINDS.iter().position(|kind| *kind == msg_type).expect("no other kind is caused") as u8;
    let head = Head { kind, term, log_term, index, commit, commit_term, reject, reject_hint, context };
    let is_bulk = matches!(msg_type, MessageType::MsgAppend | MessageType::MsgSnapshot);
    let lane = if is_bulk { Lane::Bulk } else { Lane::Control };
    (lane, Letter { head, entries: entries.into_iter().map(entry_of).collect(), snapshot })
}

/// Without its addresses and its snapshot; `None` for an unknown kind.
pub(super) fn decode(letter: &mut Letter<Head>) -> Option<Message> {
    let Head { kind, term, log_term, index, commit, commit_term, reject, reject_hint, .. } = letter.head;
    let entries =
        (index + 1..).zip(&letter.entries).map(|(index, entry)| library_entry(index, entry)).collect();
    let (msg_type, context) = (*KINDS.get(usize::from(kind))?, std::mem::take(&mut letter.head.context));
    Some(Message {
        msg_type,
        term,
        log_term,
        index,
        commit,
        commit_term,
        reject,
        reject_hint,
        context,
        entries,
        ..Message::default()
    })
}
