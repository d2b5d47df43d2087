//! Four or seven replicas, and their clients.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use qlab_bft::request::{ClientRequest, Requests};
use qlab_driver::cluster::Cluster;
use qlab_kernel::{Batch, Commit, Index, Input, NodeId, NodeSet, Request, Sequence, SessionId, Term, Ticket};
use qlab_keys::{Authentication, Keyring, MAC_BYTES, Prover};
use qlab_pbft::message::{NewView, PrePrepare, Proposal, Report, StableCheckpoint, ViewChange};
use qlab_pbft::{Config, Message, Pbft, Record};

pub(crate) const REPLICAS: usize = 4;
pub(crate) const CLIENTS: usize = 4;
pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) struct World {
    cluster: Cluster<Pbft>,
    pub(crate) config: Config,
    next_sequence: u64,
}

impl Deref for World {
    type Target = Cluster<Pbft>;

    fn deref(&self) -> &Cluster<Pbft> {
        &self.cluster
    }
}

impl DerefMut for World {
    fn deref_mut(&mut self) -> &mut Cluster<Pbft> {
        &mut self.cluster
    }
}

pub(crate) fn config() -> Config {
    Config { batch_delay: Duration::ZERO, ..Config::new(Keyring::simulated(REPLICAS, CLIENTS, 7)) }
}

/// Clients sign their requests.
pub(crate) fn signed() -> Config {
    Config { authentication: Authentication::Signatures, ..config() }
}

impl World {
    pub(crate) fn new(config: Config) -> Self {
        Self { cluster: Cluster::new(REPLICAS, &config), config, next_sequence: 1 }
    }

    /// Seven replicas, of which two may be faulty.
    pub(crate) fn of_seven(config: Config) -> Self {
        let config = Config { keys: Keyring::simulated(7, CLIENTS, 7), ..config };
        Self { cluster: Cluster::new(7, &config), config, next_sequence: 1 }
    }

    pub(crate) fn core(&self, place: usize) -> &Pbft {
        self.members[place].core()
    }

    /// The entries that a replica has executed since it started, without null requests.
    pub(crate) fn executed(&self, place: usize) -> Vec<Batch> {
        let write = |commit: &Commit| match commit {
            Commit::Apply { batch, .. } if !batch.is_empty() => Some(batch.clone()),
            _ => None,
        };
        self.members[place].commits.iter().filter_map(write).collect()
    }

    /// Whether these replicas have executed at least so many entries since they started, without null requests.
    pub(crate) fn have_executed(&self, mut places: impl Iterator<Item = usize>, entries: usize) -> bool {
        places.all(|place| self.executed(place).len() >= entries)
    }

    /// Number of commands that a replica has executed since it started.
    pub(crate) fn commands(&self, place: usize) -> usize {
        self.executed(place).iter().map(Batch::commands).sum()
    }

    pub(crate) fn receive(&mut self, place: usize, from: u16, message: Message) {
        self.members[place].give(Input::Message { from: NodeId(from), message });
    }

    pub(crate) fn prover(&self, client: u16) -> Prover {
        self.config.keys.prover(client, self.config.authentication)
    }

    /// A new write of a client, with its proof.
    pub(crate) fn write(&mut self, client: u16) -> (Request, Bytes) {
        self.next_sequence += 1;
        let request = Request::Write(batch(client, self.next_sequence, b"x"));
        let proof = self.prover(client).prove(&request);
        (request, proof)
    }

    /// A vote without a checkpoint, as a Byzantine replica can make it.
    pub(crate) fn vote(&self, voter: u16, view: u64, reports: Vec<Report>) -> Arc<ViewChange> {
        let sign = |statement: &_| self.config.keys.sign(NodeId(voter), statement);
        Arc::new(ViewChange::signed(Term(view), NodeId(voter), StableCheckpoint::default(), reports, sign))
    }

    /// A replica gets the vote of a peer, without a checkpoint.
    pub(crate) fn give_vote(&mut self, place: usize, voter: u16, view: u64, reports: Vec<Report>) {
        let vote = self.vote(voter, view, reports);
        self.receive(place, voter, Message::ViewChange(vote));
    }

    /// Whether a replica asks for the requests of an entry, in the messages that have not left yet.
    pub(crate) fn fetches(&self, place: usize) -> bool {
        self.members[place].sends.iter().any(|sent| matches!(sent.message, Message::FetchBody { .. }))
    }

    /// The last vote in a replica's journal.
    pub(crate) fn last_vote(&self, place: usize) -> &ViewChange {
        let mut records = self.members[place].journal.iter().rev();
        let vote =
            records.find_map(|(_, record)| if let Record::Voted(vote) = record { Some(vote) } else { None });
        vote.expect("the replica has voted")
    }

    /// A new-view message that names these votes.
    pub(crate) fn new_view(&self, signer: u16, view: u64, votes: &[Arc<ViewChange>]) -> Message {
        let names = votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        let sign = |statement: &_| self.config.keys.sign(NodeId(signer), statement);
        Message::NewView(Arc::new(NewView::signed(Term(view), names, sign)))
    }

    /// A client sends a new write to one replica.
    pub(crate) fn write_to(&mut self, place: usize, client: u16) {
        let request = self.write(client);
        self.ask(place, request);
    }

    /// Clients send a new write each to one replica. The replicas become idle after each write.
    pub(crate) fn write_in_turn(&mut self, place: usize, clients: impl IntoIterator<Item = u16>) {
        for client in clients {
            self.write_to(place, client);
            self.settle();
        }
    }

    /// A client sends a new write to all replicas.
    pub(crate) fn write_to_all(&mut self, client: u16) {
        let request = self.write(client);
        self.ask_all(request);
    }

    /// A client sends a request to one replica.
    pub(crate) fn ask(&mut self, place: usize, (request, proof): (Request, Bytes)) {
        self.members[place].give(Input::Request { ticket: Ticket(9), request, proof });
    }

    /// A client sends a request to all replicas.
    pub(crate) fn ask_all(&mut self, (request, proof): (Request, Bytes)) {
        for place in 0..self.members.len() {
            self.ask(place, (request.clone(), proof.clone()));
        }
    }

    /// Lets time pass until this holds, at most so long.
    pub(crate) fn run_until(&mut self, limit: Duration, holds: impl Fn(&Self) -> bool) {
        let end = self.members[0].now + limit;
        while !holds(self) {
            assert!(self.members[0].now < end, "the condition is false after {limit:?}: {}", self.summary());
            self.pass(Duration::from_millis(10));
        }
    }

    /// One line for each replica.
    pub(crate) fn summary(&self) -> String {
        let line = |place| {
            let (core, records) = (self.core(place), self.members[place].journal.len());
            let (view, active, stable, executed) =
                (core.view(), core.is_active(), core.stable(), core.executed());
            format!("\n{place}: {view} active {active} stable {stable} executed {executed} records {records}")
        };
        (0..self.members.len()).map(line).collect()
    }
}

/// A proposal of a Byzantine primary.
pub(crate) fn proposal(view: u64, seq: u64, request: ClientRequest) -> PrePrepare {
    PrePrepare { view: Term(view), seq: Index(seq), requests: Requests::new(vec![request]) }
}

/// The report that a proposal is prepared.
pub(crate) fn prepared(PrePrepare { view, seq, requests }: &PrePrepare) -> Report {
    Report {
        seq: *seq,
        prepared: Some(Proposal { view: *view, digest: *requests.digest() }),
        pre_prepared: Vec::new(),
    }
}

/// So many writers: all clients, over and over.
pub(crate) fn clients(count: usize) -> impl Iterator<Item = u16> {
    (0..CLIENTS as u16).cycle().take(count)
}

/// A copy of the proof in which only some MACs are intact.
pub(crate) fn partly_valid(proof: &[u8], is_valid: impl Fn(usize) -> bool) -> Bytes {
    let mut proof = proof.to_vec();
    proof.chunks_mut(MAC_BYTES).enumerate().filter(|(at, _)| !is_valid(*at)).for_each(|(_, mac)| mac.fill(0));
    proof.into()
}

pub(crate) fn as_received((request, proof): (Request, Bytes)) -> ClientRequest {
    ClientRequest::new(request, proof).unwrap()
}

/// Loses the messages for which `is_lost` is true.
pub(crate) fn lose(world: &mut World, is_lost: impl Fn(NodeId, NodeId, &Message) -> bool + 'static) {
    world.network = Box::new(move |from, to, message| (!is_lost(from, to, &message)).then_some(message));
}

pub(crate) fn batch(client: u16, sequence: u64, command: &[u8]) -> Batch {
    Batch::of(SessionId::owned(client, 1), Sequence(sequence), &[command])
}

/// Replicas that hear only what a test gives them.
pub(crate) fn alone() -> World {
    let mut world = World::new(config());
    world.settle();
    world.disconnected = NodeSet::first(4);
    world
}

/// Replica 3 enters a view whose plan has so many entries.
pub(crate) fn enter(world: &mut World, view: u64, entries: u64) {
    let stable = world.core(3).stable().0;
    let reports = Vec::from_iter(
        (stable + 1..=entries).map(|seq| prepared(&proposal(view - 1, seq, as_received(world.write(2))))),
    );
    let votes = [0, 1, 2].map(|voter| world.vote(voter, view, reports.clone()));
    let primary = (view % 4) as u16;
    let new_view = world.new_view(primary, view, &votes);
    world.receive(3, primary, new_view);
    votes.into_iter().for_each(|vote| world.receive(3, primary, Message::ViewChange(vote)));
    world.settle();
    assert_eq!((world.core(3).view(), world.core(3).is_active()), (Term(view), true));
}
