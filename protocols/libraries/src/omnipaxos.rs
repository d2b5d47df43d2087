//! The crate `omnipaxos`: Sequence Paxos with ballot leader election.
//!
//! The library takes every write for durable when the call returns. So its messages wait for the journal, with two exceptions. Heartbeats
//! promise nothing. And a leader's entries and decisions leave at once, so that all disks work in parallel. That is safe because the
//! library decides an entry only on a follower's `Accepted`, which it gets only when the leader's own copy is durable. A leader that
//! restarts uses a higher ballot.
//!
//! The library has no read index. A read waits for an entry that was appended after it arrived, and decided in the same ballot: a write,
//! or else an empty entry.
//!
//! It repeats no `AcceptDecide`, `Accepted` or `Decide`, and must be told of a broken connection. So a leader's heartbeats name its
//! last entry, and a follower that stays behind it calls `reconnected`.
//!
//! A replica that has promised the ballot of a candidate that then restarts can never follow a leader with a lower one, and the library
//! lets that leader stay: see `tests/omnipaxos.rs`. Such a replica calls `try_become_leader`. So does one that its leader asks to take over.

mod message;
mod storage;

use std::collections::VecDeque;
use std::time::Duration;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message;
use omnipaxos::{ClusterConfig, ServerConfig};
use qlab_kernel::{Batch, Index, Lane, NodeId, NodeSet, Seat, Term, Time};

use self::message::Head;
use self::storage::{Item, Rounds, Storage, priority};
use crate::Config;
use crate::library::{Library, Output, Role, Status, Surroundings, id_of, next_tick, node_of};
use crate::links::{Letter, Post};
use crate::store::SharedStore;

/// Rounds of heartbeats in the shortest election timeout. The library replaces a leader after two or three.
const ROUNDS_PER_TIMEOUT: u32 = 2;
/// Rounds after which a missing message counts as lost.
const RESEND_ROUNDS: u32 = 4;

/// A replica of the crate `omnipaxos`.
pub struct OmniPaxos {
    node: omnipaxos::OmniPaxos<Item, Storage>,
    store: SharedStore<Rounds>,
    me: NodeId,
    round: Duration,
    round_at: Time,
    /// `None` after the first round of heartbeats.
    first_round: Option<FirstRound>,
    /// Messages that the library has not got yet: acknowledgements that wait for this leader's disk, and promises.
    held: Vec<(NodeId, Letter<Head>)>,
    outgoing: Vec<Message<Item>>,
    /// The peer that is to be asked to take over.
    successor: Option<NodeId>,
    /// The rounds of reads of this leader, each with its entry.
    barriers: VecDeque<(u64, Index)>,
    /// Whether this burst has appended an entry.
    has_proposed: bool,
    /// The last entry that the leader has named.
    announced: Index,
    /// The decided and the accepted entries, and since when they have not changed.
    progress: ((usize, usize), Time),
    /// Rounds with an answer from a leader below this replica's promise, since the owner of that promise last answered with it.
    stranded_rounds: u32,
}

/// Holds the first heartbeats until their peers are connected. If they were lost, every replica would campaign after the second round.
struct FirstRound {
    /// The messages of the start, to the peers that are not connected yet.
    unsent: Vec<Message<Item>>,
    members: usize,
    /// When the wait for a quorum ends. Until its first round is over, a replica tells its peers that it is happy, which blocks their elections.
    until: Time,
}

impl Library for OmniPaxos {
    const NAME: &'static str = "omnipaxos";
    const VERSION: &'static str = "omnipaxos 0.2.4";
    const NEEDS_ORDER: bool = true;
    type State = Rounds;
    type Head = Head;

    fn start(seat: Seat, config: &Config, now: Time, store: SharedStore<Rounds>) -> Self {
        let nodes = seat.members.iter().map(id_of).collect();
        let cluster =
            ClusterConfig { configuration_id: message::CONFIGURATION, nodes, flexible_quorum: None };
        let server = ServerConfig {
            pid: id_of(seat.me),
            leader_priority: priority(id_of(seat.me)),
            election_tick_timeout: 1,
            resend_message_tick_timeout: RESEND_ROUNDS.into(),
            // The library joins the entries of a burst in one message anyway, and the journal in one sync.
            batch_size: 1,
            buffer_size: 64,
            ..ServerConfig::default()
        };
        let round = config.election_timeout_min / ROUNDS_PER_TIMEOUT;
        let mut node =
            cluster.build_for_server(server, Storage::new(store.clone())).expect("the options were checked");
        let mut unsent = Vec::new();
        node.take_outgoing_messages(&mut unsent);
        Self {
            node,
            store,
            me: seat.me,
            round,
            round_at: now + round,
            first_round: Some(FirstRound { unsent, members: seat.members.len(), until: now }),
            held: Vec::new(),
            outgoing: Vec::new(),
            successor: None,
            barriers: VecDeque::new(),
            has_proposed: false,
            announced: Index::ZERO,
            progress: ((0, 0), now),
            stranded_rounds: 0,
        }
    }

    fn receive(&mut self, _: Time, from: NodeId, letter: Letter<Head>) {
        match letter.head {
            Head::Accepted { .. } | Head::Promise { .. } => return self.held.push((from, letter)),
            Head::TakeOver if self.leader() == Some(from) => return self.node.try_become_leader(),
            Head::TakeOver => return,
            Head::HeartbeatReply { ballot, leader, happy, last, .. } => {
                let promise = self.node.get_promise();
                if Ballot::from(ballot) == promise {
                    (self.announced, self.stranded_rounds) = (last, 0);
                } else if happy && ballot == leader && Ballot::from(ballot) < promise {
                    self.stranded_rounds += 1;
                }
            }
            _ => {}
        }
        self.node.handle_incoming(message::decode(from, self.me, letter));
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.round_at)
    }

    fn advance(&mut self, now: Time, surroundings: &Surroundings<'_, Head>) -> Status {
        for (from, letter) in std::mem::take(&mut self.held) {
            match letter.head {
                Head::Accepted { accepted, .. } if !self.store.borrow().is_durable_up_to(accepted) => {
                    self.held.push((from, letter));
                }
                // It is repeated until the answer has arrived, and each copy would cause another answer.
                Head::Promise { .. } if surroundings.links.is_sending(from) => {}
                _ => self.node.handle_incoming(message::decode(from, self.me, letter)),
            }
        }
        self.begin_first_round(now, surroundings);
        if self.round_at <= now {
            self.first_round = None;
            self.round_at = next_tick(self.round_at, self.round, now);
            self.node.tick();
            self.watch_progress(now, surroundings);
            if self.node.get_current_leader() == Some((id_of(self.me), true)) {
                self.stranded_rounds = 0;
            } else if self.stranded_rounds >= RESEND_ROUNDS {
                self.stranded_rounds = 0;
                self.node.try_become_leader();
            }
        }
        let promise = self.node.get_promise();
        let role = match self.node.get_current_leader() {
            Some((leader, true)) if leader == id_of(self.me) => Role::Leader { is_ready: true },
            Some((leader, false)) if leader == id_of(self.me) => Role::Candidate,
            _ => Role::Follower(self.leader()),
        };
        if !matches!(role, Role::Leader { .. }) {
            self.barriers.clear();
        }
        Status { term: Term(promise.n.into()), role, committed: Index(self.node.get_decided_idx() as u64) }
    }

    fn propose(&mut self, entries: Vec<Batch>) {
        for batch in entries {
            let index = self.last().next();
            self.node.append(Item { index, batch }).expect("the members do not change");
        }
        self.has_proposed = true;
    }

    fn confirm(&mut self, round: u64) {
        if !self.has_proposed {
            self.propose(vec![Batch::default()]);
        }
        self.barriers.push_back((round, self.last()));
    }

    fn hand_over(&mut self, to: NodeId) {
        self.successor = Some(to);
    }

    fn compact(&mut self, index: Index) {
        self.node.snapshot(Some(index.0 as usize), true).expect("applied entries are decided");
        self.store.borrow_mut().forget(index);
    }

    fn flush(&mut self, output: &mut Output<Head>) {
        self.has_proposed = false;
        let (decided, last) = (Index(self.node.get_decided_idx() as u64), self.last());
        while let Some(barrier) = self.barriers.pop_front_if(|(_, index)| *index <= decided) {
            output.confirmed.push(barrier);
        }
        self.node.take_outgoing_messages(&mut self.outgoing);
        output.posts.extend(self.outgoing.drain(..).map(|message| message::encode(message, last)));
        if let Some(to) = self.successor.take() {
            // Early: it promises nothing.
            output.posts.push(Post {
                to,
                lane: Lane::Control,
                is_early: true,
                letter: Letter::of(Head::TakeOver),
            });
        }
    }
}

impl OmniPaxos {
    fn leader(&self) -> Option<NodeId> {
        node_of(self.node.get_promise().pid)
    }

    fn last(&self) -> Index {
        Index(self.node.get_accepted_idx() as u64)
    }

    /// Sends the first messages to the peers that have connected. The time of the round begins when these are a quorum, or a
    /// while after the first of them.
    fn begin_first_round(&mut self, now: Time, surroundings: &Surroundings<'_, Head>) {
        let Some(FirstRound { unsent, members, until }) = &mut self.first_round else { return };
        let receiver = |message: &Message<Item>| node_of(message.get_receiver()).expect("it is a member");
        let unreached = NodeSet::from_iter(unsent.iter().map(receiver)).len();
        if unreached + 1 == *members {
            *until = now + self.round * RESEND_ROUNDS;
        }
        if 2 * unreached >= *members && now < *until {
            self.round_at = now + self.round;
        }
        self.outgoing
            .extend(unsent.extract_if(.., |message| (surroundings.path)(receiver(message)).is_connected));
    }

    /// Has a follower's log synchronised again if it lacks something, and nothing has happened for a while.
    fn watch_progress(&mut self, now: Time, surroundings: &Surroundings<'_, Head>) {
        let Some(leader) = self.leader().filter(|leader| *leader != self.me) else { return };
        let reached = (self.node.get_decided_idx(), self.node.get_accepted_idx());
        let is_waiting =
            reached.0 < self.announced.0 as usize && self.store.borrow().is_durable_up_to(self.last());
        let since = self.progress.1.max(surroundings.links.part_arrived_at(leader).unwrap_or_default());
        if reached != self.progress.0 || !is_waiting {
            self.progress = (reached, now);
        } else if since + self.round * RESEND_ROUNDS <= now {
            self.progress = (reached, now);
            self.node.reconnected(id_of(leader));
        }
    }
}
