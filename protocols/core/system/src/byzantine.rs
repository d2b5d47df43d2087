//! Byzantine replicas: wrappers that change the inputs and effects of a correct replica. Protocols have no hooks for them.

use std::time::Duration;

use qlab_kernel::{Effects, Input, Outgoing, Protocol, Time};
use rand_pcg::Pcg32;

/// Changes the inputs and the effects of a correct replica.
pub trait Byzantine<P: Protocol> {
    /// How long a replica process holds this input back, before [`receive`](Self::receive) gets it. Held inputs keep their order.
    /// Simulations ignore this, because their network delays inputs.
    fn delay(&self, _input: &Input<P::Message>) -> Duration {
        Duration::ZERO
    }

    /// Takes an input before the replica does. Returns the input to pass on, or `None` to drop it.
    fn receive(&mut self, input: Input<P::Message>) -> Option<Input<P::Message>> {
        Some(input)
    }

    /// Adds, drops or changes effects, after each flush.
    fn rewrite(&mut self, now: Time, effects: &mut Effects<P>, chance: &mut Pcg32);
}

/// Sends messages before their records are durable: acknowledgements without a sync.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendsBeforeSync;

impl<P: Protocol> Byzantine<P> for SendsBeforeSync {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<P>, _: &mut Pcg32) {
        let sends: Vec<Outgoing<P::Message>> = effects.take_sends().collect();
        for Outgoing { to, message, .. } in sends {
            effects.send_early(to, message);
        }
    }
}

/// What a Byzantine replica does in a measured run.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::EnumCount,
    strum::VariantArray,
)]
#[strum(serialize_all = "lowercase")]
pub enum Behaviour {
    /// When it leads, it proposes nothing; its votes are correct.
    Silent,
    /// It delays requests by almost the timeout after which a leader is replaced.
    Slow,
    /// When it leads, it sends one proposal to half of the other replicas and another to the rest, both valid. It votes for
    /// every proposal.
    Equivocating,
    /// It ignores the first session from which it receives a request, even if other replicas relay the requests.
    Censoring,
    /// Half of its signatures are invalid, and half of the requests that it passes on have a corrupted client proof.
    Forging,
}

impl Behaviour {
    /// The name in orders.
    pub fn name(self) -> &'static str {
        self.into()
    }
}
