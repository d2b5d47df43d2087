//! Attacks on the state: wrong checkpoints, snapshot chunks and request bodies, and wrong answers to clients.

use qlab_bft::byzantine::{corrupted, skip_entries, with_invalid_proofs};
use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Time};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::{Forger, any_digest, edit};
use crate::Pbft;
use crate::message::{Message, PrePrepare};

/// Signs checkpoints with random digests, and sends wrong snapshot chunks and hashes.
#[derive(Debug)]
pub struct WrongState {
    forger: Forger,
}

impl WrongState {
    /// Signs with the keys of `forger`.
    #[must_use]
    pub const fn new(forger: Forger) -> Self {
        Self { forger }
    }
}

impl Byzantine<Pbft> for WrongState {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        edit(effects, |_, message| {
            if chance.random_bool(0.3) {
                return Some(message);
            }
            Some(match message {
                Message::Checkpoint { seq, .. } => self.forger.checkpoint(seq, any_digest(chance)),
                Message::Stable(mut stable) => {
                    stable.digest = any_digest(chance);
                    Message::Stable(stable)
                }
                Message::State { mut chunk } => {
                    chunk.bytes = corrupted(&chunk.bytes, chance);
                    Message::State { chunk }
                }
                Message::StateHashes { seq, offset, digests } => {
                    let digests = digests.iter().map(|_| any_digest(chance)).collect();
                    Message::StateHashes { seq, offset, digests }
                }
                other => other,
            })
        });
    }
}

/// Invalidates the clients' proofs in the requests that it proposes or relays, and sends empty request bodies.
#[derive(Debug)]
pub struct WrongBodies {
    forger: Forger,
}

impl WrongBodies {
    /// Signs with the keys of `forger`.
    #[must_use]
    pub const fn new(forger: Forger) -> Self {
        Self { forger }
    }
}

impl Byzantine<Pbft> for WrongBodies {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        edit(effects, |_, message| {
            if chance.random_bool(0.5) {
                return Some(message);
            }
            Some(match message {
                Message::Body { seq, .. } => Message::Body { seq, requests: Requests::null() },
                Message::PrePrepare(PrePrepare { view, seq, requests, .. })
                    if self.forger.primary(view) == self.forger.me =>
                {
                    Message::PrePrepare(PrePrepare {
                        view,
                        seq,
                        requests: with_invalid_proofs(&requests, chance),
                    })
                }
                Message::Relay(request) => {
                    Message::Relay(request.with_proof(corrupted(request.proof(), chance)))
                }
                other => other,
            })
        });
    }
}

/// Executes nothing for some committed entries. From then on its answers to clients and its snapshots are wrong.
#[derive(Debug)]
pub struct WrongAnswers;

impl Byzantine<Pbft> for WrongAnswers {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        skip_entries(effects, chance);
    }
}
