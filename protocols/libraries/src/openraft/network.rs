//! The library's calls to its peers, as letters. Appends are pipelined, and heartbeats have the control lane.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::{FutureExt, Stream, StreamExt, future};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{EmptyNode, Raft, RaftNetworkFactory};
use qlab_kernel::fields::List;
use qlab_kernel::path::Fate;
use qlab_kernel::{Image, Index, Lane, NodeId, NodeSet, Time, wire};
use tokio::sync::oneshot;

use super::storage::Storage;
use super::types::{
    Place, Types, Vote, entry_of, library_entry, library_snapshot, log_id, place_of, snapshot_of,
};
use crate::library::Surroundings;
use crate::links::{Letter, Post};

/// Appends that may be unanswered at least: as many as a follower of the library queues.
const PIPELINE_MIN: usize = 64;
/// The time in which a follower writes and syncs a snapshot that has arrived.
const INSTALL_TIME_MAX: Duration = Duration::from_secs(60);

/// A call, or its answer.
#[derive(Clone, Debug)]
pub struct Head {
    call: u64,
    body: Body,
}

wire!(struct Head { call, body });

#[derive(Clone, Debug)]
enum Body {
    Call(Call),
    Answer(Answer),
}

wire!(enum Body { 0 => Call(call), 1 => Answer(answer) });

#[derive(Clone, Debug)]
enum Call {
    Append {
        vote: Vote,
        previous: Option<Place>,
        commit: Option<Place>,
    },
    /// `heir_of` is the leader that has transferred its leadership to the candidate.
    Vote {
        is_real: bool,
        vote: Vote,
        last: Option<Place>,
        heir_of: Option<Vote>,
    },
    Snapshot {
        vote: Vote,
    },
    /// It has no answer: the library would only log that.
    Transfer {
        vote: Vote,
        to: NodeId,
        last: Option<Place>,
    },
}

wire!(enum Call {
    0 => Append { vote, previous, commit },
    1 => Vote { is_real, vote, last, heir_of },
    2 => Snapshot { vote },
    3 => Transfer { vote, to, last },
});

#[derive(Clone, Debug)]
enum Answer {
    Matched {
        last: Option<Place>,
    },
    Conflict {
        previous: Place,
        hint: Vec<Place>,
    },
    /// The replica's own vote: it has refused an append, or taken a snapshot.
    Follows {
        vote: Vote,
    },
    Voted {
        vote: Vote,
        is_granted: bool,
        last: Option<Place>,
    },
}

wire!(enum Answer {
    0 => Matched { last },
    1 => Conflict { previous, hint: List<1024> },
    2 => Follows { vote },
    3 => Voted { vote, is_granted, last },
});

struct Unanswered {
    to: NodeId,
    lane: Lane,
    has_snapshot: bool,
    sent_at: Time,
    answer: oneshot::Sender<Answer>,
}

/// The calls of one replica.
pub(super) struct Calls {
    now: Time,
    last: u64,
    unanswered: BTreeMap<u64, Unanswered>,
    pub(super) posts: Vec<Post<Head>>,
}

impl Calls {
    /// Their numbers begin after `first`, which no earlier start of the replica may have come near.
    pub(super) const fn new(now: Time, first: u64) -> Self {
        Self { now, last: first, unanswered: BTreeMap::new(), posts: Vec::new() }
    }

    /// Begins a burst, and fails the calls that are lost. The library advises that over a short timeout for each.
    pub(super) fn advance(&mut self, now: Time, patience: Duration, surroundings: &Surroundings<'_, Head>) {
        self.now = now;
        self.unanswered.retain(|_, call| {
            let path = (surroundings.path)(call.to);
            if call.lane == Lane::Bulk && surroundings.links.is_sending(call.to) {
                call.sent_at = now;
            }
            if call.has_snapshot && path.fate(call.sent_at) == Fate::Arrived {
                return now < call.sent_at + INSTALL_TIME_MAX;
            }
            path.is_connected && !path.is_resend_due(now, call.sent_at, patience)
        });
    }

    /// Takes a letter. Returns the work for a call.
    pub(super) fn receive(
        calls: &Rc<RefCell<Self>>,
        (raft, members): (&Raft<Types, Storage>, NodeSet),
        from: NodeId,
        Letter { head: Head { call: number, body }, entries, snapshot }: Letter<Head>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let call = match body {
            Body::Call(call) => call,
            Body::Answer(answer) => {
                let _ = calls.borrow_mut().unanswered.remove(&number)?.answer.send(answer);
                return None;
            }
        };
        let (calls, raft) = (calls.clone(), raft.clone());
        Some(async move {
            if let Some(answer) = serve(&raft, members, Letter { head: call, entries, snapshot }).await {
                let letter = Letter::of(Head { call: number, body: Body::Answer(answer) });
                // Early: the library answers only when its writes are durable.
                calls.borrow_mut().posts.push(Post { to: from, lane: Lane::Control, is_early: true, letter });
            }
        })
    }
}

/// `None` if the call has no answer, or if the library has stopped.
async fn serve(raft: &Raft<Types, Storage>, members: NodeSet, letter: Letter<Call>) -> Option<Answer> {
    Some(match letter.head {
        Call::Append { vote, previous, commit } => {
            let first = previous.map_or(0, |(_, index)| index.0 + 1);
            let entries =
                (first..).zip(letter.entries).map(|(index, entry)| library_entry(Index(index), entry));
            let request = AppendEntriesRequest {
                vote: vote.to_library(),
                prev_log_id: previous.map(log_id),
                entries: entries.collect(),
                leader_commit: commit.map(log_id),
            };
            match raft.append_entries(request).await.ok()? {
                Ok(last) => Answer::Matched { last: last.map(place_of) },
                Err(AppendError::HigherVote(vote)) => Answer::Follows { vote: Vote::of(&vote) },
                Err(AppendError::Conflict { log_id, hint }) => {
                    let hint = hint.into_iter().flat_map(|hint| hint.log_ids).map(place_of).collect();
                    Answer::Conflict { previous: place_of(log_id), hint }
                }
            }
        }
        Call::Transfer { vote, to, last } => {
            let request = TransferLeaderRequest::new(vote.to_library(), to.0, last.map(log_id));
            let _ = raft.handle_transfer_leader(request).await;
            return None;
        }
        Call::Vote { is_real, vote, last, heir_of } => {
            let mut request = VoteRequest::new(vote.to_library(), last.map(log_id));
            request.leadership_transfer_from = heir_of.map(Vote::to_library);
            let response =
                if is_real { raft.vote(request).await } else { raft.pre_vote(request).await }.ok()?;
            let last = response.last_log_id.map(place_of);
            Answer::Voted { vote: Vote::of(&response.vote), is_granted: response.vote_granted, last }
        }
        Call::Snapshot { vote } => {
            let snapshot = library_snapshot(members, letter.snapshot?);
            Answer::Follows {
                vote: Vote::of(&raft.install_full_snapshot(vote.to_library(), snapshot).await.ok()?.vote),
            }
        }
    })
}

pub(super) struct Network {
    pub(super) calls: Rc<RefCell<Calls>>,
    pub(super) window_entries: usize,
}

impl Network {
    fn client(&self, to: u16, lane: Lane) -> Client {
        Client {
            calls: self.calls.clone(),
            to: NodeId(to),
            lane,
            // A proposal can cause a second append, with its commit.
            pipeline: (2 * self.window_entries).max(PIPELINE_MIN),
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, to: u16, _: &EmptyNode) -> Client {
        self.client(to, Lane::Bulk)
    }

    async fn new_heartbeat_client(&mut self, to: u16, _: &EmptyNode) -> Client {
        self.client(to, Lane::Control)
    }
}

pub(super) struct Client {
    calls: Rc<RefCell<Calls>>,
    to: NodeId,
    /// That of its appends.
    lane: Lane,
    pipeline: usize,
}

fn no_answer() -> Unreachable<Types> {
    Unreachable::from_string("the call or its answer is lost")
}

impl Client {
    fn call(
        &self,
        lane: Lane,
        Letter { head, entries, snapshot }: Letter<Call>,
    ) -> oneshot::Receiver<Answer> {
        let (mut calls, to, (answer, receiver)) = (self.calls.borrow_mut(), self.to, oneshot::channel());
        calls.last = calls.last.wrapping_add(1);
        let (call, sent_at) = (calls.last, calls.now);
        calls
            .unanswered
            .insert(call, Unanswered { to, lane, has_snapshot: snapshot.is_some(), sent_at, answer });
        let letter = Letter { head: Head { call, body: Body::Call(head) }, entries, snapshot };
        // Early: the library calls only when the writes that it needs are durable.
        calls.posts.push(Post { to, lane, is_early: true, letter });
        receiver
    }

    fn append(
        &self,
        request: AppendEntriesRequest<Types>,
    ) -> impl Future<Output = Result<AppendResult<Types>, RPCError<Types>>> + use<> {
        let AppendEntriesRequest { vote, mut prev_log_id, mut entries, leader_commit } = request;
        // Every replica has entry 0.
        if prev_log_id.is_none() && !entries.is_empty() {
            prev_log_id = Some(entries.remove(0).log_id);
        }
        let head = Call::Append {
            vote: Vote::of(&vote),
            previous: prev_log_id.map(place_of),
            commit: leader_commit.map(place_of),
        };
        let letter = Letter { head, entries: entries.into_iter().map(entry_of).collect(), snapshot: None };
        self.call(self.lane, letter).map(|answer| match answer {
            Ok(Answer::Matched { last }) => Ok(Ok(last.map(log_id))),
            Ok(Answer::Follows { vote }) => Ok(Err(AppendError::HigherVote(vote.to_library()))),
            Ok(Answer::Conflict { previous, hint }) => {
                let hint =
                    (!hint.is_empty()).then(|| ConflictHint::new(hint.into_iter().map(log_id).collect()));
                Ok(Err(AppendError::Conflict { log_id: log_id(previous), hint }))
            }
            Ok(Answer::Voted { .. }) | Err(_) => Err(no_answer().into()),
        })
    }

    async fn ask(
        &self,
        is_real: bool,
        request: VoteRequest<Types>,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let head = Call::Vote {
            is_real,
            vote: Vote::of(&request.vote),
            last: request.last_log_id.map(place_of),
            heir_of: request.leadership_transfer_from.as_ref().map(Vote::of),
        };
        match self.call(Lane::Control, Letter::of(head)).await {
            Ok(Answer::Voted { vote, is_granted, last }) => {
                Ok(VoteResponse::new(vote.to_library(), last.map(log_id), is_granted))
            }
            _ => Err(no_answer().into()),
        }
    }
}

impl NetStreamAppend<Types> for Client {
    fn stream_append<'s, S: Stream<Item = AppendEntriesRequest<Types>> + Unpin + 'static>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>, RPCError<Types>>>
    {
        let pipeline = self.pipeline;
        future::ok(input.map(|request| self.append(request)).buffered(pipeline).boxed_local()).boxed_local()
    }
}

impl NetVote<Types> for Client {
    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(true, request).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(false, request).await
    }
}

impl NetSnapshot<Types> for Client {
    type SnapshotData = Image;

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Image>,
        _: impl Future<Output = ReplicationClosed> + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let snapshot = Some(snapshot_of(&snapshot.meta, snapshot.snapshot));
        let letter = Letter { head: Call::Snapshot { vote: Vote::of(&vote) }, entries: Vec::new(), snapshot };
        match self.call(Lane::Bulk, letter).await {
            Ok(Answer::Follows { vote }) => Ok(SnapshotResponse::new(vote.to_library())),
            _ => Err(no_answer().into()),
        }
    }
}

impl NetTransferLeader<Types> for Client {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let (vote, to) = (Vote::of(request.from_leader()), NodeId(*request.to_node_id()));
        let last = request.last_log_id().copied().map(place_of);
        drop(self.call(Lane::Control, Letter::of(Call::Transfer { vote, to, last })));
        Ok(Ok(()))
    }
}

impl NetBackoff<Types> for Client {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}
