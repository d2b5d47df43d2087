//! The acceptor of every instance (Paxos Made Simple §2.2): promises, accepts, and replies to readers.

use bytes::Bytes;
use qlab_kernel::{NodeId, mutant};

use super::{Paxos, Step, Value};
use crate::Ballot;
use crate::registers::Place;

impl Paxos {
    pub(super) fn on_prepare(&mut self, from: NodeId, key: &[u8], ballot: Ballot) {
        let place = self.instances.registers.get_or_create(key);
        let register = self.instances.registers.get(place);
        if let Some(value) = register.decided() {
            return self.send_decided(from, place, value.clone());
        }
        let promised = register.promised;
        if ballot < promised {
            return self.instances.answer(from, place, Step::Rejected { ballot, promised });
        }
        let accepted = register.accepted.clone();
        if ballot > promised {
            self.instances.promise(place, ballot);
        }
        let promise = Step::Promise { ballot, accepted };
        mutant!(EARLY_PROMISE, { return self.instances.answer_early(from, place, promise) });
        self.instances.answer(from, place, promise);
    }

    pub(super) fn on_accept(&mut self, from: NodeId, key: &[u8], ballot: Ballot, value: Value) {
        // Even a full replica accepts: only its own register shows that it has used the first ballot.
        mutant!(FULL_PROPOSER if self.instances.refuses_own(from, &value, &self.config.limits), { return });
        let place = self.instances.registers.get_or_create(key);
        let register = self.instances.registers.get(place);
        if let Some(value) = register.decided() {
            return self.send_decided(from, place, value.clone());
        }
        let promised = register.promised;
        let is_below = mutant!(ballot < promised, REJECTS_PROMISED, ballot <= promised);
        mutant!("paxos: an acceptor accepts a ballot below its promise", is_below = false);
        if is_below {
            return self.instances.answer(from, place, Step::Rejected { ballot, promised });
        }
        if register.accepted.as_ref().is_none_or(|accepted| accepted.ballot != ballot) {
            self.instances.accept(place, ballot, value);
        }
        mutant!(EARLY_ACK, { return self.instances.answer_early(from, place, Step::Accepted { ballot }) });
        self.instances.answer(from, place, Step::Accepted { ballot });
    }

    pub(super) fn on_ask(&mut self, from: NodeId, key: &Bytes, round: u64) {
        match self.instances.decided(key) {
            Some((place, value)) => self.send_decided(from, place, value.clone()),
            None => self.instances.answer_reader(from, key, round),
        }
    }

    fn send_decided(&mut self, to: NodeId, place: Place, value: Value) {
        if to != self.instances.seat.me {
            // Early: a chosen value stays chosen, whatever this replica loses in a crash.
            self.instances.send_early(to, place, Step::Decided { value });
        }
    }
}
