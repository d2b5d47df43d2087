//! Random coefficients for the batch verification of signatures.

use std::convert::Infallible;

use rand::rand_core::utils::next_word_via_fill;
use rand::{TryCryptoRng, TryRng};

use super::{Claim, Signer};

/// The random coefficients of a batch, derived from a hash of the whole batch. No signer can know them before all signatures are
/// fixed, and replicas need no source of randomness.
pub(super) struct Coefficients(blake3::OutputReader);

impl Coefficients {
    pub(super) fn of(claims: &[Claim]) -> Self {
        let mut hasher = blake3::Hasher::new_derive_key("qlab-pbft batch verification");
        for claim in claims {
            let (kind, place) = match claim.signer {
                Signer::Replica(node) => (0_u8, node.0),
                Signer::Client(client) => (1, client),
            };
            hasher.update(&[kind]).update(&place.to_le_bytes());
            hasher.update(&claim.statement.0).update(&claim.signature.0);
        }
        Self(hasher.finalize_xof())
    }
}

impl TryRng for Coefficients {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        next_word_via_fill(self)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        next_word_via_fill(self)
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.0.fill(bytes);
        Ok(())
    }
}

impl TryCryptoRng for Coefficients {}
