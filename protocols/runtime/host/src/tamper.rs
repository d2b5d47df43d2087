//! Byzantine replicas: a [`Tamper`] changes a correct replica's inputs and outputs.

use qlab_kernel::{Effects, Input, Protocol, Time};

/// Changes the inputs and outputs of a replica. The default methods change nothing.
pub trait Tamper<P: Protocol> {
    /// Changes the inputs of the next burst.
    fn hear(&mut self, _now: Time, _inputs: &mut Vec<Input<P::Message>>) {}

    /// Changes the effects of a burst.
    fn speak(&mut self, _now: Time, _effects: &mut Effects<P>) {}

    /// Time of the next burst that is needed even if there is no input.
    fn deadline(&self) -> Option<Time> {
        None
    }
}

/// Changes nothing: the replica is correct.
#[derive(Clone, Copy, Debug)]
pub struct Honest;

impl<P: Protocol> Tamper<P> for Honest {}
