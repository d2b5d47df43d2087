//! The acceptor of every register (§2.2): promises and accepts.

use qlab_kernel::{NodeId, mutant};

use super::{CasPaxos, State, Step, successor};
use crate::Ballot;

impl CasPaxos {
    pub(super) fn on_prepare(&mut self, from: NodeId, key: &[u8], ballot: Ballot) {
        let place = self.instances.registers.get_or_create(key);
        let register = self.instances.registers.get(place);
        let promised = register.promised;
        if ballot < promised {
            return self.instances.answer(from, place, Step::Rejected { ballot, promised });
        }
        let accepted = register.accepted.clone();
        if ballot > promised {
            self.instances.promise(place, ballot);
        }
        let promise = Step::Promise { ballot, accepted };
        mutant!(CAS_EARLY_PROMISE, { return self.instances.answer_early(from, place, promise) });
        self.instances.answer(from, place, promise);
    }

    pub(super) fn on_accept(&mut self, from: NodeId, key: &[u8], ballot: Ballot, state: State) {
        // Even a full replica accepts, because the proposer has admitted the commands and waits for a quorum.
        mutant!(FULL_ACCEPTOR if self.instances.refuses_peer(from, &state, &self.config.limits), { return });
        let place = self.instances.registers.get_or_create(key);
        let register = self.instances.registers.get(place);
        // A repeated proposal is confirmed again, although a higher ballot is promised since.
        if register.accepted_in() != ballot {
            let promised = register.promised;
            let is_below = ballot < promised;
            mutant!("caspaxos: an acceptor accepts a ballot below its promise", is_below = false);
            if is_below {
                return self.instances.answer(from, place, Step::Rejected { ballot, promised });
            }
            self.instances.accept(place, ballot, state);
            if from != self.instances.seat.me {
                self.end_yielding(place);
            }
        }
        // The proposer's next ballot needs no phase 1 (§2.2.1). A repeated proposal needs this promise, too: a record can end
        // between an accept and its promise, and a crash can lose the next record.
        let promises = self.instances.registers.get(place).promised < successor(ballot);
        mutant!(NO_NEXT_PROMISE, promises = promises && from == self.instances.seat.me);
        if promises {
            self.instances.promise(place, successor(ballot));
        }
        let accepted = Step::Accepted { ballot };
        mutant!(CAS_EARLY_ACK, { return self.instances.answer_early(from, place, accepted) });
        self.instances.answer(from, place, accepted);
    }
}
