//! Signing keys. Each is derived from its owner's identity, so that a process has only one secret to keep.

use std::fmt;
use std::str::FromStr;

use qlab_transport::Identity;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const SIGNING: &str = "quorumlab 2026-11 signing secret of a replica or client";

/// The secret with which the owner of an identity signs, in Ed25519.
#[must_use]
pub fn signing_secret(identity: &Identity) -> [u8; 32] {
    identity.derive(SIGNING)
}

/// A public signing key; 64 hexadecimal digits as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublicKey([u8; 32]);

/// The text is not a public key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid public key {0:?}: expected 64 hexadecimal digits")]
pub struct PublicKeyError(String);

impl PublicKey {
    /// The public key that verifies an identity's signatures.
    #[must_use]
    pub fn of(identity: &Identity) -> Self {
        Self(qlab_keys::public_key(&signing_secret(identity)))
    }

    /// Its encoding.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 32] {
        self.0
    }
}

impl FromStr for PublicKey {
    type Err = PublicKeyError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = blake3::Hash::from_hex(text).map_err(|_| PublicKeyError(text.to_owned()))?;
        Ok(Self(bytes.into()))
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Serialize for PublicKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for PublicKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}
