//! The acceptor of every register (§2.2): promises and accepts.

use qlab_kernel::{NodeId, mutant};

use super::{CasPaxos, State, Step, successor};
use crate::Ballot;
use crate::record::Stored;
use crate::registers::Place;

impl CasPaxos {
    pub(super) fn on_prepare(&mut self, from: NodeId, key: &[u8], ballot: Ballot) {
        let Some(place) = self.place_for(from, key, 0) else { return };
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
        let Some(place) = self.place_for(from, key, state.size_bytes()) else { return };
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

    /// The register of a key in a step. `None` if there is no room for the step: it is then ignored, as if it were lost. A replica
    /// always has room for its own proposals, because it admitted their commands. Otherwise it could use a ballot twice.
    fn place_for(&mut self, from: NodeId, key: &[u8], value_bytes: usize) -> Option<Place> {
        let has_room =
            self.instances.registers.weight_bytes() + value_bytes <= self.config.limits.store_bytes_max;
        if has_room || from == self.instances.seat.me {
            return Some(self.instances.registers.get_or_create(key));
        }
        let place = self.instances.registers.place(key)?;
        let held = self.instances.registers.get(place).accepted.as_ref();
        let held_bytes = held.map_or(0, |accepted| accepted.value.size_bytes());
        (value_bytes <= held_bytes).then_some(place)
    }
}
