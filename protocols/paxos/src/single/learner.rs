//! The learner of every instance: answers waiting commands and sends decisions to the other replicas.

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Time};

use super::{Paxos, Step, Value};
use crate::Ballot;
use crate::registers::Place;

/// Once this many decisions are pending, they are sent without waiting any longer.
const UNSENT_DECISIONS_MAX: Knob = Knob { usual: 1024, tiny: 1 };

impl Paxos {
    /// Stores the chosen value and answers the commands that wait for it.
    pub(super) fn learn(&mut self, place: Place, value: &Value, effects: &mut Effects<Self>) {
        self.instances.registers.accept(place, Ballot::CHOSEN, value);
        let Some(attempt) = self.instances.attempts.remove(place) else { return };
        self.waiting -= attempt.commands.waiting.len();
        for waiting in &attempt.commands.waiting {
            // Early: the value is durable on a quorum, whatever this replica loses in a crash.
            effects.reply_early(waiting.client.0, waiting.client.1, waiting.answer(value));
        }
    }

    /// The value accepted in `ballot` is chosen. A replica that did not accept it in that ballot learns the value when it asks.
    pub(super) fn on_chosen(&mut self, place: Place, ballot: Ballot, effects: &mut Effects<Self>) {
        let accepted = self.instances.registers.get(place).accepted.as_ref();
        if let Some(accepted) = accepted.filter(|accepted| accepted.ballot == ballot) {
            let value = accepted.value.clone();
            self.learn(place, &value, effects);
        }
    }

    /// Schedules the decision to be sent to the other replicas.
    pub(super) fn queue_decision(&mut self, now: Time, place: Place, ballot: Ballot) {
        self.unsent_decisions.push((place, ballot));
        if self.send_decisions_at.is_none() {
            self.send_decisions_at = Some(now + self.config.decision_interval);
        }
    }

    /// Sends the pending decisions to the other replicas if that is due.
    pub(super) fn send_decisions(&mut self, now: Time) {
        if self.unsent_decisions.len() < UNSENT_DECISIONS_MAX.get()
            && self.send_decisions_at.is_none_or(|at| now < at)
        {
            return;
        }
        self.send_decisions_at = None;
        for (place, ballot) in std::mem::take(&mut self.unsent_decisions) {
            for peer in self.instances.seat.peers().iter() {
                // Early: a chosen value stays chosen, whatever this replica loses in a crash.
                self.instances.send_early(peer, place, Step::Chosen { ballot });
            }
        }
    }
}
