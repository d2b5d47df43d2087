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
        mutant!("caspaxos: a promise is sent before it is durable", {
            if from != self.instances.seat.me {
                return self.instances.send_early(from, place, Step::Promise { ballot, accepted });
            }
        });
        self.instances.answer(from, place, Step::Promise { ballot, accepted });
    }

    pub(super) fn on_accept(&mut self, from: NodeId, key: &[u8], ballot: Ballot, state: &State) {
        // Even a full replica accepts, because the proposer has admitted the commands and waits for a quorum.
        mutant!("caspaxos: a full acceptor ignores proposals", {
            if from != self.instances.seat.me && self.instances.lacks_space(state, &self.config.limits) {
                return;
            }
        });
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
        }
        mutant!("caspaxos: an acceptor accepts a state without promising the next ballot", {
            if from != self.instances.seat.me {
                return self.instances.answer(from, place, Step::Accepted { ballot });
            }
        });
        // The proposer's next ballot needs no phase 1 (§2.2.1). A repeated proposal needs this promise, too: a record can end
        // between an accept and its promise, and a crash can lose the next record.
        if self.instances.registers.get(place).promised < successor(ballot) {
            self.instances.promise(place, successor(ballot));
        }
        mutant!("caspaxos: an accepted state is acknowledged before it is durable", {
            if from != self.instances.seat.me {
                return self.instances.send_early(from, place, Step::Accepted { ballot });
            }
        });
        self.instances.answer(from, place, Step::Accepted { ballot });
    }
}
