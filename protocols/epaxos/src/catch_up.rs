//! A replica fetches the commits that it has missed, or copies a peer's registers if the peer has discarded them.
//!
//! The copy is no snapshot: both replicas keep executing. Each register is a state in the one order of its key, and its version says which
//! instances it reflects. So the receiver keeps the later state of each. After the last register, its store reflects all instances that the
//! peer had discarded before the first, and it discards them too. It keeps its votes and promises for all other instances.
//!
//! An answer may take many timeouts, if each of its messages takes less than one. A fetch is repeated only when its answer stops arriving.
//! The peer ignores the repeated fetch while that answer is under way, which equals a lost message. So does an owner that
//! leaves out an instance whose proposal is still under way. On its full link, a second copy would only delay the first.
//!
//! A replica whose syncs take longer than a timeout is silent for that long, and its peers report it as disconnected. So it also fetches from
//! such peers, and a copy continues while answers arrive. The argument above holds for any peer and any duration of a copy.

use qlab_kernel::path::Fate;
use qlab_kernel::{Event, Index, NodeId, mutant};

use crate::ids::{Id, Prefix};
use crate::record::{Floor, Record, RegisterCopy};
use crate::step::{Piece, Step};
use crate::ticks::TIMEOUT_TICKS;
use crate::{EPaxos, Effects};

/// Unanswered fetches after which a copy is given up, if its peer sends reports and gets none.
const UNANSWERED_MAX: u32 = 3;

/// The fetch in progress.
#[derive(Debug)]
pub(crate) struct CatchUp {
    peer: NodeId,
    /// Identifies the last fetch.
    round: u64,
    /// Contains the fetched instances. Steps about later instances are no part of the answer.
    offered: Prefix,
    /// Ticks since the last part of an answer.
    ticks: u64,
    copy: Option<Copying>,
}

#[derive(Debug)]
struct Copying {
    /// The peer's incarnation and floor at the first register.
    incarnation: u32,
    floor: Floor,
    next_place: u64,
    /// Fetches since the last piece.
    unanswered: u32,
}

/// Where the answer to a fetch begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Instance(Option<Id>),
    Place(u64),
}

impl CatchUp {
    /// Whether a step about this instance may be part of the answer.
    pub(crate) fn awaits(&self, from: NodeId, id: Id) -> bool {
        from == self.peer && self.copy.is_none() && self.offered.contains(id)
    }

    /// Duplicates also restart the timeout, because the answer may wait behind them.
    pub(crate) fn on_step(&mut self, from: NodeId, step: &Step) {
        let is_offered = step.id().is_some_and(|id| self.offered.contains(id));
        if from == self.peer && (is_offered || matches!(step, Step::Registers { .. })) {
            self.ticks = 0;
        }
    }
}

impl EPaxos {
    pub(crate) fn retry_catch_up(&mut self) {
        match &mut self.catch_up {
            Some(catch_up) if catch_up.ticks < TIMEOUT_TICKS => catch_up.ticks += 1,
            _ => self.fetch(),
        }
    }

    pub(crate) fn on_fetched(&mut self, round: u64) {
        if self.catch_up.as_ref().is_some_and(|catch_up| catch_up.round == round) {
            self.fetch();
        }
    }

    /// Continues a copy, or asks the peer that is furthest ahead. Connected peers come first.
    fn fetch(&mut self) {
        let (round, connected) = (self.incarnation.next_round(), self.peers.connected());
        if let Some(mut catch_up) = self.catch_up.take()
            && let Some(copy) = &mut catch_up.copy
            && self.peers.iter().any(|peer| peer.node == catch_up.peer && peer.reports())
            && (connected.contains(catch_up.peer)
                || mutant!(copy.unanswered < UNANSWERED_MAX, ENDLESS_COPY, false))
        {
            copy.unanswered += 1;
            self.send(catch_up.peer, Step::FetchRegisters { round, place: copy.next_place });
            self.catch_up = Some(CatchUp { round, ticks: 0, ..catch_up });
            return;
        }
        let offers = self.peers.iter().filter(|peer| peer.reports()).map(|peer| {
            let missing = |owner| {
                self.instances.uncommitted(owner, &peer.overdue).take(self.config.bounds.fetched_instances)
            };
            (peer, self.seat.members.iter().flat_map(missing).collect::<Vec<_>>())
        });
        if let Some((peer, mut ids)) = offers
            .filter(|(_, ids)| !ids.is_empty())
            .max_by_key(|(peer, ids)| (connected.contains(peer.node), ids.len()))
        {
            // An answer may end early, and execution needs the oldest instances of all owners.
            ids.sort_by_key(|id| id.number() - self.instances.committed.end(id.owner()));
            let (peer, offered) = (peer.node, peer.overdue.clone());
            self.send(peer, Step::Fetch { round, ids });
            self.catch_up = Some(CatchUp { peer, round, offered, ticks: 0, copy: None });
        }
    }

    pub(crate) fn on_fetch(&mut self, from: NodeId, round: u64, ids: &[Id], effects: &Effects) {
        if !self.begin_answer(from, Start::Instance(ids.first().copied()), effects) {
            return;
        }
        if ids.iter().any(|id| self.instances.floor.discarded.contains(*id)) {
            return self.send_registers(from, round, 0);
        }
        let mut bytes = 0;
        for id in ids {
            if self.is_under_way(from, *id, effects) {
                continue;
            }
            self.send_commit(from, *id);
            bytes += self.instances.get(*id).map_or(0, |instance| instance.proposal_bytes());
            if bytes >= self.config.bounds.answer_records * self.config.limits.record_bytes() {
                break;
            }
        }
        self.send(from, Step::Fetched { round });
    }

    pub(crate) fn on_fetch_registers(&mut self, from: NodeId, round: u64, place: u64, effects: &Effects) {
        if self.begin_answer(from, Start::Place(place), effects) {
            self.send_registers(from, round, place as usize);
        }
    }

    /// Whether the first proposal of an own instance is still on its way to a peer.
    fn is_under_way(&self, to: NodeId, id: Id, effects: &Effects) -> bool {
        let own = self.instances.get(id).filter(|_| id.owner() == self.seat.me);
        own.is_some_and(|instance| effects.path(to).fate(instance.proposed_at) == Fate::UnderWay)
    }

    /// Returns false if the same answer is still under way.
    fn begin_answer(&mut self, to: NodeId, start: Start, effects: &Effects) -> bool {
        if let Some((last, sent_at)) = self.last_answers.get(&to)
            && *last == start
            && effects.path(to).fate(*sent_at) == Fate::UnderWay
        {
            return false;
        }
        self.last_answers.insert(to, (start, self.now));
        true
    }

    fn send_registers(&mut self, to: NodeId, round: u64, mut place: usize) {
        for _ in 0..self.config.bounds.answer_records {
            let copies = self.store.copies(place, self.config.limits.record_bytes());
            let (incarnation, floor) = (self.incarnation.number(), self.instances.floor.clone());
            let next = place + copies.len();
            let is_last = next >= self.store.registers.places();
            let piece = Piece { incarnation, place: place as u64, copies, is_last, floor };
            self.send(to, Step::Registers { piece });
            if is_last {
                break;
            }
            place = next;
        }
        self.send(to, Step::Fetched { round });
    }

    pub(crate) fn on_registers(&mut self, from: NodeId, piece: Piece, effects: &mut Effects) {
        let Some(catch_up) = self.catch_up.as_mut().filter(|it| it.peer == from) else { return };
        let Piece { incarnation, place, copies, is_last, floor } = piece;
        catch_up.copy.take_if(|copy| copy.incarnation < incarnation);
        if catch_up.copy.is_none() && place == 0 && !self.instances.committed.covers(&floor.discarded) {
            catch_up.copy = Some(Copying { incarnation, floor: floor.clone(), next_place: 0, unanswered: 0 });
        }
        // A late piece of an earlier copy may lack instances that the first piece declares as discarded.
        let is_next = |copy: &&mut Copying| {
            (copy.incarnation, copy.next_place) == (incarnation, place)
                && floor.discarded.covers(&copy.floor.discarded)
        };
        let Some(copy) = catch_up.copy.as_mut().filter(is_next) else { return };
        copy.unanswered = 0;
        copy.next_place += copies.len() as u64;
        let complete = catch_up.copy.take_if(|_| is_last);
        copies.iter().for_each(|copy| self.merge(copy));
        self.write(Record::Registers(copies), effects);
        if let Some(Copying { floor, .. }) = complete {
            self.raise_floor(&floor);
            self.write(Record::Floor(floor), effects);
            effects.event(Event::Installed(Index::ZERO));
        }
    }

    fn merge(&mut self, copy: &RegisterCopy) {
        let place = self.store.merge(copy);
        while let Some(id) = self.store.registers.get(place).pending_in(&copy.executed) {
            self.skip(id, place);
        }
        self.execute_register(place);
    }

    /// Discards instances that all registers reflect.
    pub(crate) fn raise_floor(&mut self, floor: &Floor) {
        let covered =
            self.instances.iter().filter(|(id, it)| floor.discarded.contains(*id) && it.pending > 0);
        let pending: Vec<_> =
            covered.flat_map(|(id, it)| it.places().map(move |place| (id, place))).collect();
        pending.iter().for_each(|(id, place)| self.skip(*id, *place));
        self.attempts.retain(|id, _| !floor.discarded.contains(*id));
        self.proposing.uncommitted.retain(|id| !floor.discarded.contains(*id));
        self.instances.floor.no_ops.join(&floor.no_ops);
        floor.discarded.ends().for_each(|id| self.instances.discard_up_to(id));
        self.seat.members.iter().for_each(|owner| self.unblock(owner));
        pending.into_iter().for_each(|(_, place)| self.execute_register(place));
    }
}
