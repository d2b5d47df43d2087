//! The work that each peer can ask for in a status interval. State transfer has a budget of its own.

use std::time::Duration;

use qlab_bft::budget::Budget;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId};

use crate::{Config, Pbft};

/// Signatures in the view-change votes and certificates of one sender. A vote has 2f + 2.
const SIGNATURES: Knob = Knob { usual: 1024, tiny: 16 };
/// New-view messages of one sender. Each can make this replica hash all votes and compute their plan.
const NEW_VIEWS: usize = 8;

#[derive(Debug)]
pub(crate) struct Budgets {
    /// What a status causes to be sent again, and the entries that a status makes this replica look at.
    pub(crate) statuses: Budget,
    pub(crate) bodies: Budget,
    pub(crate) votes: Budget,
    pub(crate) signatures: Budget,
    pub(crate) new_views: Budget,
}

impl Budgets {
    pub(crate) fn new(config: &Config) -> Self {
        let answers = || Budget::for_answers(config.snapshot_chunk_bytes);
        Self {
            statuses: answers(),
            bodies: answers(),
            votes: answers(),
            signatures: Budget::new(SIGNATURES.get()),
            new_views: Budget::new(NEW_VIEWS),
        }
    }

    pub(crate) fn renew(&mut self, interval: Duration) {
        let Self { statuses, bodies, votes, signatures, new_views } = self;
        [statuses, bodies, votes, signatures, new_views]
            .into_iter()
            .for_each(|budget| budget.renew(interval));
    }
}

impl Pbft {
    /// Answers a peer, unless it has spent this budget.
    pub(crate) fn answer_within(
        &mut self,
        budget: fn(&mut Budgets) -> &mut Budget,
        peer: NodeId,
        effects: &mut Effects<Self>,
        answer: impl FnOnce(&mut Self, &mut Effects<Self>),
    ) {
        if budget(&mut self.budgets).has_room(peer) {
            let before = effects.sends().len();
            answer(self, effects);
            budget(&mut self.budgets).charge_sent(peer, &effects.sends()[before..]);
        }
    }
}
