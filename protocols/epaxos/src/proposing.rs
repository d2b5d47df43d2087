//! New instances: `Submit`, with batching and pipelining.
//!
//! A proposal leaves before the owner's record of it is durable, which saves one sync in turn. A crash can then make the owner forget an
//! instance that peers know. Three rules make that safe:
//!
//! 1. The owner proposes only numbers below a durable reservation, and continues above it after a restart. So an instance has one proposal.
//! 2. After a restart, all reserved instances count as conflicts with everything. So the owner still reports each instance that it ever
//!    proposed, on which `validation` relies. It recovers the reserved instances. The last one was never proposed and becomes a no-op, so the
//!    peers come to report the same conflicts.
//! 3. The owner's vote takes effect only through an accept or a fast commit. Both wait for the disk.
//!
//! A reservation is renewed when only the spare numbers are left, and then has twice as many. They follow the demand, up to the window,
//! because each costs a recovery after a restart. The rules hold for a reservation of any size.
//!
//! An owner proposes only if it was connected to each replica of a majority in the last eight timeouts. Otherwise its instance would block its
//! keys at the peers that it reaches, become a no-op, and return in the next instance. The connections need not overlap, because peers with
//! slow syncs are silent in turns. A start counts as a connection to all. Safety does not depend on when an owner proposes.
//!
//! One conflict sends a whole instance on the slow path. So writes of keys that another owner is writing get instances of their
//! own, while the window has some to spare. No argument depends on which writes share an instance.
//!
//! A complete batch gains nothing by waiting for the window, and with slow syncs, the default window would set the throughput. So such a
//! batch may exceed that window while the links to a majority are clear. That equals a larger window, on which no rule depends.
//!
//! Without syncs, a power failure can lose a reservation, and safety with it. The owner still skips the numbers that it knows to be used, so
//! that it keeps running and the clients' history shows the loss.

use std::collections::BTreeSet;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Batch, Lsn, NodeId, mutant};
use qlab_parts::own_sessions::Client;

use crate::attempt::{Attempt, Stage};
use crate::config::WINDOW_INSTANCES_MAX;
use crate::ids::{Ballot, Id};
use crate::record::{Change, Proposal, Record};
use crate::requests::{Queue, items, parse_write};
use crate::step::{Question, Step};
use crate::{EPaxos, Effects};

/// Spare numbers of an idle owner, if its window is that large.
const SPARE_NUMBERS_MIN: usize = 16;
/// The room in the window from which contended keys get their own instances. With less, batching matters more.
const SPARE_INSTANCES_MIN: Knob = Knob { usual: 8, tiny: 1 };

#[derive(Debug, Default)]
pub(crate) struct Proposing {
    queue: Queue,
    /// Writes that will probably conflict.
    contended: Queue,
    /// The instances of this incarnation that fill the window.
    pub(crate) uncommitted: BTreeSet<Id>,
    /// The number of the last own instance.
    last: u64,
    /// The last reservation, its record, and the last reservation that is durable.
    pub(crate) reserved: u64,
    record: Lsn,
    usable: u64,
}

impl Proposing {
    fn batches(&self) -> usize {
        self.queue.batches() + self.contended.batches()
    }
}

impl EPaxos {
    pub(crate) fn queue_write(&mut self, client: Client, write: &[u8]) {
        let taken = self.proposing.uncommitted.len() + self.proposing.batches();
        let is_apart = taken + SPARE_INSTANCES_MIN.get() < self.config.window() && self.is_contended(write);
        let queue = if is_apart { &mut self.proposing.contended } else { &mut self.proposing.queue };
        queue.push(client, write, self.config.batch_bytes);
    }

    fn is_contended(&self, write: &[u8]) -> bool {
        let register = parse_write(write).ok().and_then(|command| self.store.registers.find(command.key()));
        register.is_some_and(|register| register.queues().any(|queue| queue[0].owner() != self.seat.me))
    }

    /// Gives up the numbers that earlier incarnations have reserved.
    pub(crate) fn abandon_reservation(&mut self) {
        mutant!(REUSED_NUMBER, { self.proposing.reserved = self.instances.named.end(self.seat.me) });
        self.proposing.last = self.proposing.reserved;
        let last = Id::new(self.seat.me, self.proposing.last);
        self.instances.floor.no_ops.insert(last);
        self.instances.named.insert(last);
    }

    pub(crate) fn propose(&mut self, effects: &mut Effects) {
        let complete_max = self.window_of_complete_batches(effects);
        while self.proposing.batches() > 0
            && self.proposing.uncommitted.len()
                < if self.proposing.queue.batches() > 1 { complete_max } else { self.config.window() }
            && self.peers.recently_connected().len() + 1 >= self.quorums.slow
            && !self.is_full()
            && let Some(id) = self.next_id(effects)
        {
            let Proposing { queue, contended, .. } = &mut self.proposing;
            // That starves no write: `contended` grows only while the window has room for both queues.
            let (writes, clients) = if contended.is_empty() { queue.pop() } else { contended.pop() };
            self.submit(id, writes, clients, effects);
        }
    }

    /// The links are known only as they were before the burst, so one burst adds at most one window.
    fn window_of_complete_batches(&self, effects: &Effects) -> usize {
        let (window, own) = (self.config.window(), &self.proposing);
        if self.config.window_instances.is_some() || own.queue.batches() <= 1 {
            return window;
        }
        let is_clear = |peer: &NodeId| effects.path(*peer).is_clear(self.now, Duration::ZERO);
        if self.seat.peers().iter().filter(is_clear).count() + 1 < self.quorums.slow {
            return window;
        }
        WINDOW_INSTANCES_MAX.min(own.uncommitted.len() + window)
    }

    /// Takes the next number, if it is reserved. Renews the reservation in time.
    fn next_id(&mut self, effects: &mut Effects) -> Option<Id> {
        let own = &mut self.proposing;
        own.last = own.last.max(self.instances.named.end(self.seat.me));
        let demand = SPARE_NUMBERS_MIN.max(own.uncommitted.len() + own.batches());
        let window = self.config.window().max(own.uncommitted.len());
        let (next, spare) = (own.last + 1, window.min(demand) as u64);
        if own.record <= self.journal.durable {
            own.usable = own.reserved;
            if own.reserved <= next + spare {
                own.reserved = next + 2 * spare;
                own.record = effects.persist(Record::Reserved(own.reserved));
            }
        }
        let id = Id::new(self.seat.me, next);
        (next < own.usable && self.instances.admits(id)).then(|| {
            own.last = next;
            id
        })
    }

    fn submit(&mut self, id: Id, writes: Batch, clients: Vec<Client>, effects: &mut Effects) {
        let located = self.locate(&writes);
        let proposal = Proposal { writes, initial: self.conflicts(&located) };
        let lsn = self.write(Record::Changed { id, change: Change::Proposal(proposal.clone()) }, effects);
        let instance = self.instances.entry(id);
        let clients = clients.into_iter().map(Some).collect();
        (instance.first_record, instance.clients, instance.proposed_at) = (Some(lsn), clients, self.now);
        self.index(id, proposal.clone(), located);
        self.proposing.uncommitted.insert(id);
        self.counts.instances += 1;
        let initial = proposal.initial.clone();
        self.attempts.insert(id, Attempt::new(Stage::PreAccepting(initial.clone()), self.now));
        // Early: see the rules of this module.
        self.broadcast_early(&Step::Proposal { id, proposal });
        self.broadcast_early(&Step::Ask { id, ballot: Ballot::FIRST, question: Question::PreAccept });
        // The owner's vote needs no record of its own: a recovery that reaches the owner counts no pre-accepts.
        self.on_pre_accepted(self.seat.me, id, &initial, effects);
    }

    /// An instance has become a no-op. Writes whose clients wait here go into a new instance.
    pub(crate) fn propose_again(&mut self, id: Id) {
        let instance = self.instances.entry(id);
        let Some(proposal) = &instance.proposal else { return };
        for (client, write) in instance.clients.drain(..).zip(items(&proposal.writes)) {
            let Some(client) = client else { continue };
            self.proposing.queue.push(client, write, self.config.batch_bytes);
        }
    }
}
