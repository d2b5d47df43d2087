//! Misbehaviour that does not depend on the protocol.

use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::{Batch, Commit, Effects, Input, Lsn, NodeId, Outgoing, Protocol, Request, SessionId, Time};
use qlab_keys::Digest;
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::request::Requests;

/// The commands in a message, if it passes on a client's request.
pub type Relayed<M> = fn(&M) -> Option<&Batch>;

/// Drops the messages for which the function is true: those that only a leader sends.
#[derive(Debug)]
pub struct Silent<M>(pub fn(&M) -> bool);

impl<P: Protocol> Byzantine<P> for Silent<P::Message> {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<P>, _: &mut Pcg32) {
        let sends: Vec<_> = effects.take_sends().filter(|outgoing| !self.0(&outgoing.message)).collect();
        for Outgoing { to, after, message } in sends {
            if after == Lsn::ZERO { effects.send_early(to, message) } else { effects.send(to, message) }
        }
    }
}

/// Delays each request until shortly before the timeout of replicas that received it at once.
#[derive(Debug)]
pub struct Slow<M> {
    delay: Duration,
    relayed: Relayed<M>,
}

impl<M> Slow<M> {
    /// `margin` of the timeout is left for the agreement itself.
    pub fn within(timeout: Duration, margin: Duration, relayed: Relayed<M>) -> Self {
        Self { delay: timeout - margin, relayed }
    }
}

impl<P: Protocol> Byzantine<P> for Slow<P::Message> {
    fn delay(&self, input: &Input<P::Message>) -> Duration {
        if commands_of(input, self.relayed).is_some() { self.delay } else { Duration::ZERO }
    }

    fn rewrite(&mut self, _: Time, _: &mut Effects<P>, _: &mut Pcg32) {}
}

/// Drops the requests of the session from which the first request arrives.
#[derive(Debug)]
pub struct Censoring<M> {
    censored: Option<SessionId>,
    relayed: Relayed<M>,
}

impl<M> Censoring<M> {
    /// `relayed` finds the requests that peers relay, so that those are dropped too.
    pub const fn new(relayed: Relayed<M>) -> Self {
        Self { censored: None, relayed }
    }
}

impl<P: Protocol> Byzantine<P> for Censoring<P::Message> {
    fn receive(&mut self, input: Input<P::Message>) -> Option<Input<P::Message>> {
        let bursts = commands_of(&input, self.relayed).into_iter().flat_map(Batch::bursts);
        let sessions: Vec<SessionId> = bursts.map(|burst| burst.session).collect();
        self.censored = self.censored.or(sessions.first().copied());
        let is_censored = self.censored.is_some_and(|censored| sessions.contains(&censored));
        (!is_censored).then_some(input)
    }

    fn rewrite(&mut self, _: Time, _: &mut Effects<P>, _: &mut Pcg32) {}
}

/// The commands of an input, if it is a request of a client or one that another replica passes on.
pub fn commands_of<M>(input: &Input<M>, relayed: Relayed<M>) -> Option<&Batch> {
    match input {
        Input::Request { request: Request::Write(batch) | Request::Read(batch), .. } => Some(batch),
        Input::Message { message, .. } => relayed(message),
        _ => None,
    }
}

/// Replaces each message to be sent by the result of `change`, and sends the results without waiting for the disk.
pub fn edit<P: Protocol>(
    effects: &mut Effects<P>,
    mut change: impl FnMut(NodeId, P::Message) -> Option<P::Message>,
) {
    let sends: Vec<_> = effects.take_sends().collect();
    for Outgoing { to, message, .. } in sends {
        if let Some(message) = change(to, message) {
            effects.send_early(to, message);
        }
    }
}

/// A random digest.
pub fn any_digest(chance: &mut Pcg32) -> Digest {
    Digest(std::array::from_fn(|_| chance.random()))
}

/// The same requests, each with one bit of its proof flipped.
pub fn with_invalid_proofs(requests: &Requests, chance: &mut Pcg32) -> Requests {
    Requests::new(requests.iter().map(|it| it.with_proof(corrupted(it.proof(), chance))).collect())
}

/// The same bytes with one bit flipped.
pub fn corrupted(bytes: &[u8], chance: &mut Pcg32) -> Bytes {
    let mut bytes = bytes.to_vec();
    let place = chance.random_range(0..bytes.len().max(1));
    bytes.get_mut(place).into_iter().for_each(|byte| *byte ^= 1);
    bytes.into()
}

/// Executes nothing for one entry in five.
pub fn skip_entries(effects: &mut Effects<impl Protocol>, chance: &mut Pcg32) {
    let commits: Vec<Commit> = effects.take_commits().collect();
    for commit in commits {
        effects.commit(match commit {
            Commit::Apply { index, .. } if chance.random_ratio(1, 5) => {
                Commit::Apply { index, batch: Batch::default() }
            }
            Commit::Tentative { index, view, .. } if chance.random_ratio(1, 5) => {
                Commit::Tentative { index, batch: Batch::default(), view }
            }
            other => other,
        });
    }
}
