//! A library as a protocol: it takes requests while the library leads, and applies what the library has committed.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;

use qlab_kernel::{
    Batch, Effects, Event, Index, Input, Lane, Lsn, NodeId, Protocol, Refusal, Request, Seat, Term, Time,
};
use qlab_parts::intake::Requests;

use crate::Config;
use crate::library::{Library, Output, Role, Status, Surroundings};
use crate::links::{Links, Message, Post};
use crate::store::{Record, SharedStore, Store};

/// The bytes of waiting requests, and the waiting reads, beyond which a leader is busy.
const INTAKE_LIMITS: (usize, usize) = (64 << 20, 1 << 16);

/// A replica of the library `L`.
pub struct Adapter<L: Library> {
    library: L,
    store: SharedStore<L::State>,
    links: Links<L::Head>,
    seat: Seat,
    config: Config,
    /// As of the last burst.
    term: Term,
    role: Role,
    requests: Requests,
    /// The rounds of reads in this replica's earlier terms. For the library, numbers go on after them.
    earlier_rounds: u64,
    /// The last entry and the bytes of each uncommitted proposal, and the sum of the bytes.
    proposals: VecDeque<(Index, usize)>,
    proposed_bytes: usize,
    output: Output<L::Head>,
    /// The last entry that the library was told to compact.
    compacted: Index,
}

impl<L: Library> fmt::Debug for Adapter<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {:?} in term {}", L::NAME, self.seat.me, self.role, self.term)
    }
}

impl<L: Library> Protocol for Adapter<L> {
    const NAME: &'static str = L::NAME;
    type Config = Config;
    type Message = Message<L::Head>;
    type Record = Record<L::State>;

    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Self::Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        let store = Rc::new(RefCell::new(Store::recover(seat, config, records, effects)));
        Self {
            library: L::start(seat, config, now, Rc::clone(&store)),
            store,
            links: Links::new(seat, config, now),
            seat,
            config: config.clone(),
            term: Term::ZERO,
            role: Role::Follower(None),
            requests: Requests::default(),
            earlier_rounds: 0,
            proposals: VecDeque::new(),
            proposed_bytes: 0,
            output: Output { posts: Vec::new(), confirmed: Vec::new() },
            compacted: Index::ZERO,
        }
    }

    fn step(&mut self, now: Time, input: Input<Self::Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, .. } if !self.seat.peers().contains(from) => {
                effects.event(Event::Misbehaved(from))
            }
            Input::Message { from, message } => {
                if let Some(letter) = self.links.receive(now, from, message) {
                    self.library.receive(now, from, letter);
                }
            }
            Input::Request { ticket, request, .. } if self.leads() => {
                self.requests.push(ticket, request, INTAKE_LIMITS, effects);
            }
            Input::Request { ticket, request: Request::Write(batch) | Request::Read(batch), .. } => {
                effects.refuse(ticket, batch, Refusal::NotLeader(self.leader()));
            }
            Input::Durable(lsn) => {
                self.store.borrow_mut().synced(lsn, effects);
                self.library.synced();
            }
            Input::Captured { index, image } => {
                self.store.borrow_mut().captured(index, image);
                self.library.captured();
                // The library may have ignored a compaction beyond the snapshot that it knew.
                self.compacted = Index::ZERO;
            }
            Input::Yield { to } if self.leads() => {
                let is_wanted =
                    |peer: &NodeId| to.is_none_or(|to| to == *peer) && effects.path(*peer).is_connected;
                if let Some(successor) = self.seat.peers().iter().find(is_wanted) {
                    self.library.hand_over(successor);
                }
            }
            Input::Timeout | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        let surroundings = Surroundings { links: &self.links, path: &|peer| effects.path(peer) };
        let status = self.library.advance(now, &surroundings);
        self.follow(status, effects);
        self.store.borrow_mut().apply(status.committed, effects);
        if self.role == (Role::Leader { is_ready: true }) {
            self.propose(status.committed, effects);
            if self.requests.reads.want_round(now) {
                self.library.confirm(self.earlier_rounds + self.requests.reads.begin_round(now));
            }
        }
        self.compact();
        self.library.flush(&mut self.output);
        self.answer_reads(now, effects);
        self.store.borrow_mut().persist(effects);
        self.send(now, effects);
        // Last, so that no message waits for its records.
        self.store.borrow_mut().write_snapshot(effects);
    }

    fn deadline(&self) -> Option<Time> {
        let round = self.requests.reads.overlap_at().filter(|_| self.role == Role::Leader { is_ready: true });
        [self.library.deadline(), self.links.deadline(), round].into_iter().flatten().min()
    }

    fn leader(&self) -> Option<NodeId> {
        match self.role {
            Role::Follower(leader) => leader,
            Role::Candidate => None,
            Role::Leader { .. } => Some(self.seat.me),
        }
    }

    fn backlog(&self) -> usize {
        self.requests.backlog()
    }

    fn check(&self) {
        assert!(self.leads() || self.backlog() == 0, "only a leader keeps requests");
    }
}

impl<L: Library> Adapter<L> {
    const fn leads(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
    }

    /// Takes over the library's role, and reports what has changed.
    fn follow(&mut self, Status { term, role, .. }: Status, effects: &mut Effects<Self>) {
        let (led, former_term, former_role) = (self.leads(), self.term, self.role);
        (self.term, self.role) = (term, role);
        let is_new_term = term != former_term;
        if led && (is_new_term || !self.leads()) {
            self.requests.refuse_all(effects);
            self.earlier_rounds += std::mem::take(&mut self.requests).reads.round();
            self.proposals.clear();
            self.proposed_bytes = 0;
            effects.event(Event::Deposed(former_term));
        }
        if role == Role::Candidate && (is_new_term || former_role != role) {
            effects.event(Event::Campaigned(term));
        }
        if self.leads() && (is_new_term || !led) {
            effects.event(Event::Elected(term));
        }
    }

    fn propose(&mut self, committed: Index, effects: &mut Effects<Self>) {
        while let Some((_, bytes)) = self.proposals.pop_front_if(|(last, _)| *last <= committed) {
            self.proposed_bytes -= bytes;
        }
        while !self.requests.writes.is_empty()
            && self.proposals.len() < self.config.window_entries
            && self.proposed_bytes < self.config.window_bytes
        {
            let entries = self.pack();
            entries.iter().for_each(|batch| effects.batches(batch));
            let bytes = entries.iter().map(Batch::len).sum();
            self.library.propose(entries);
            self.proposals.push_back((self.store.borrow().last(), bytes));
            self.proposed_bytes += bytes;
        }
    }

    /// The entries of the next proposal.
    fn pack(&mut self) -> Vec<Batch> {
        let (writes, bytes_max) = (&mut self.requests.writes, self.config.entry_bytes);
        if self.config.batching {
            return Vec::from_iter(writes.pack(bytes_max));
        }
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while bytes < bytes_max
            && let Some(request) = writes.pack_at_most(1, bytes_max)
        {
            bytes += request.len();
            entries.push(request);
        }
        entries
    }

    fn compact(&mut self) {
        let removable = self.store.borrow().removable();
        if let Some(index) = removable.filter(|index| *index > self.compacted) {
            self.compacted = index;
            self.library.compact(index);
        }
    }

    fn answer_reads(&mut self, now: Time, effects: &mut Effects<Self>) {
        let applied = self.store.borrow().applied();
        self.output.confirmed.retain(|&(round, index)| {
            let round = round.saturating_sub(self.earlier_rounds);
            self.requests.reads.confirm(now, round);
            if index <= applied {
                self.requests.reads.answer(round, effects);
            }
            index > applied
        });
    }

    fn send(&mut self, now: Time, effects: &mut Effects<Self>) {
        let store = self.store.borrow();
        for Post { to, lane, is_early, letter } in self.output.posts.drain(..) {
            let after = if is_early { Lsn::ZERO } else { store.written() };
            if lane == Lane::Bulk {
                self.links.push(to, after, letter);
            } else if store.is_durable(after) {
                // Early: it depends on no record that is missing.
                effects.send_early(to, Message::Control(letter.head));
            } else {
                effects.send(to, Message::Control(letter.head));
            }
        }
        self.links.send(now, |lsn| store.is_durable(lsn), effects);
    }
}
