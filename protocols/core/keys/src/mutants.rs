//! Names and wrong code of the seeded bugs that do not fit in the line of their rule.

use crate::{Claim, Keyring};

pub(crate) const FIRST_SIGNATURE: &str =
    "pbft: a batch of signatures is accepted if the first signature is valid";

pub(crate) fn verify_first(keys: &Keyring, claims: &[Claim]) -> Vec<bool> {
    vec![claims.first().is_some_and(|claim| keys.verify(claim)); claims.len()]
}
