//! Authentication: signatures of replicas and clients, and clients' authenticators.
//!
//! A [`Keyring`] holds the keys of one replica: its own secret, the public keys of all replicas and clients, and a key shared
//! with each client. A [`Prover`] holds the keys of one client. Both support two schemes:
//!
//! - Ed25519 and keyed BLAKE3, for processes;
//! - a *simulated* scheme, in which a signature is a hash keyed with a secret that every verifier knows, too. It costs a
//!   hundredth, but every verifier can forge signatures, so only simulations may use it.

#![forbid(unsafe_code)]

mod coefficients;
mod fixed_key;
#[cfg(feature = "mutants")]
mod mutants;
mod prover;
mod statement;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use ed25519_zebra::{SigningKey, VerificationKey, VerificationKeyBytes, batch};
use qlab_kernel::{NodeId, mutant};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use coefficients::Coefficients;
use fixed_key::FixedKey;

pub use prover::{MAC_BYTES, Prover};
use prover::{is_equal, mac};
pub use statement::{Digest, Hasher, SIGNATURE_BYTES, Signature, Statement, request_statement};

/// Number of signatures from which verifying a batch is cheaper than verifying each by itself.
const BATCH_MIN: usize = 4;

/// How clients authenticate their requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Authentication {
    /// A client sends one MAC for each replica (OSDI '99 §5.2).
    Macs,
    /// A client signs its requests.
    Signatures,
}

/// The owner of a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signer {
    /// A replica.
    Replica(NodeId),
    /// A client, by its place in the list of clients.
    Client(u16),
}

/// A signature to verify.
#[derive(Clone, Copy, Debug)]
pub struct Claim {
    /// The presumed signer.
    pub signer: Signer,
    /// The signed statement.
    pub statement: Statement,
    /// The signature over `statement`.
    pub signature: Signature,
}

/// The keys are invalid or do not belong together: distribute them again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// A public key is not a point on the curve.
    #[error("the public key of {owner} {place} is not a valid Ed25519 key; distribute the keys again")]
    NotAKey {
        /// `replica` or `client`.
        owner: &'static str,
        /// Its place in the list.
        place: usize,
    },
    /// The secret does not belong to this replica's public key.
    #[error("the secret key of replica {0} does not match its public key; distribute the keys again")]
    NotMine(NodeId),
}

/// The keys of a client, as one replica holds them.
#[derive(Clone, Debug)]
pub struct ClientKeys {
    /// The client's public key.
    pub public: [u8; 32],
    /// The MAC key that the client shares with this replica.
    pub mac: [u8; 32],
}

/// One replica's keys; cheap to clone.
#[derive(Clone)]
pub struct Keyring(Arc<Scheme>);

enum Scheme {
    Ed25519 {
        me: NodeId,
        secret: Box<SigningKey>,
        replicas: Vec<FixedKey>,
        clients: Vec<(VerificationKey, [u8; 32])>,
    },
    Simulated {
        replicas: Vec<[u8; 32]>,
        clients: Vec<SimulatedClient>,
    },
}

#[derive(Clone)]
struct SimulatedClient {
    secret: [u8; 32],
    /// One MAC key for each replica.
    macs: Vec<[u8; 32]>,
}

/// The public key that belongs to a secret.
#[must_use]
pub fn public_key(secret: &[u8; 32]) -> [u8; 32] {
    VerificationKeyBytes::from(&SigningKey::from_bytes(secret)).into()
}

impl Keyring {
    /// The keys of replica `me`: its `secret`, the public keys of all replicas in the order of their ids, and the keys of all
    /// clients in order.
    pub fn new(
        me: NodeId,
        secret: &[u8; 32],
        replicas: &[[u8; 32]],
        clients: &[ClientKeys],
    ) -> Result<Self, KeyError> {
        let key = |owner, place, bytes: &[u8; 32]| {
            VerificationKey::try_from(*bytes).map_err(|_| KeyError::NotAKey { owner, place })
        };
        if replicas.get(usize::from(me.0)) != Some(&public_key(secret)) {
            return Err(KeyError::NotMine(me));
        }
        let replicas = replicas.iter().enumerate();
        let clients = clients.iter().enumerate();
        Ok(Self(Arc::new(Scheme::Ed25519 {
            me,
            secret: Box::new(SigningKey::from_bytes(secret)),
            replicas: replicas
                .map(|(place, bytes)| key("replica", place, bytes).map(FixedKey::new))
                .collect::<Result<_, _>>()?,
            clients: clients
                .map(|(place, keys)| Ok((key("client", place, &keys.public)?, keys.mac)))
                .collect::<Result<_, _>>()?,
        })))
    }

    /// All keys of a simulation, whose replicas share this keyring.
    #[must_use]
    pub fn simulated(replicas: usize, clients: usize, seed: u64) -> Self {
        let secret = |kind: &str, owner: usize, verifier: usize| -> [u8; 32] {
            let mut hasher = blake3::Hasher::new_derive_key("qlab-pbft simulated secret");
            hasher.update(&seed.to_le_bytes()).update(kind.as_bytes());
            hasher.update(&(owner as u64).to_le_bytes()).update(&(verifier as u64).to_le_bytes());
            hasher.finalize().into()
        };
        let client = |place| SimulatedClient {
            secret: secret("client", place, 0),
            macs: (0..replicas).map(|replica| secret("mac", place, replica)).collect(),
        };
        Self(Arc::new(Scheme::Simulated {
            replicas: (0..replicas).map(|place| secret("replica", place, 0)).collect(),
            clients: (0..clients).map(client).collect(),
        }))
    }

    /// The keys of a client in a simulation. Panics if the keyring is not a simulated one, or has no such client.
    #[must_use]
    pub fn prover(&self, client: u16, authentication: Authentication) -> Prover {
        let Scheme::Simulated { clients, .. } = &*self.0 else {
            panic!("only a simulated keyring contains the secrets of clients")
        };
        let keys = clients[usize::from(client)].clone();
        match authentication {
            Authentication::Macs => Prover::macs(keys.macs),
            Authentication::Signatures => Prover::simulated(keys.secret),
        }
    }

    /// Signs as `me`, which must be the replica that owns this keyring.
    #[must_use]
    pub fn sign(&self, me: NodeId, statement: &Statement) -> Signature {
        match &*self.0 {
            Scheme::Ed25519 { me: owner, secret, .. } => {
                assert_eq!(me, *owner, "a replica signs only with its own keyring");
                Signature(secret.sign(&statement.0).to_bytes())
            }
            Scheme::Simulated { replicas, .. } => {
                simulated_signature(&replicas[usize::from(me.0)], statement)
            }
        }
    }

    /// Whether a signature is valid. Signers without a key in this keyring have no valid signatures.
    #[must_use]
    pub fn verify(&self, claim: &Claim) -> bool {
        match &*self.0 {
            Scheme::Ed25519 { replicas, clients, .. } => match claim.signer {
                Signer::Replica(node) => replicas
                    .get(usize::from(node.0))
                    .is_some_and(|key| key.verify(&claim.statement, &claim.signature)),
                Signer::Client(client) => clients.get(usize::from(client)).is_some_and(|(key, _)| {
                    key.verify(&claim.signature.0.into(), &claim.statement.0).is_ok()
                }),
            },
            Scheme::Simulated { replicas, clients } => {
                let secret = match claim.signer {
                    Signer::Replica(node) => replicas.get(usize::from(node.0)),
                    Signer::Client(client) => clients.get(usize::from(client)).map(|client| &client.secret),
                };
                secret.is_some_and(|secret| simulated_signature(secret, &claim.statement) == claim.signature)
            }
        }
    }

    /// Whether each signature is valid: the same result that [`Self::verify`] gives, regardless of the other claims.
    #[must_use]
    pub fn verify_all(&self, claims: &[Claim]) -> Vec<bool> {
        mutant!(FIRST_SIGNATURE, { return crate::mutants::verify_first(self, claims) });
        if suit_a_batch(claims) && self.verify_batch(claims) {
            return vec![true; claims.len()];
        }
        claims.iter().map(|claim| self.verify(claim)).collect()
    }

    /// Whether all signatures are valid, verified as one batch. Always false in the simulated scheme, which has no batches.
    fn verify_batch(&self, claims: &[Claim]) -> bool {
        let Scheme::Ed25519 { replicas, clients, .. } = &*self.0 else { return false };
        let mut verifier = batch::Verifier::new();
        for claim in claims {
            let Some(key) = public(replicas, clients, claim.signer) else { return false };
            let key = VerificationKeyBytes::from(*key);
            verifier.queue((key, claim.signature.0.into(), &claim.statement.0));
        }
        verifier.verify(Coefficients::of(claims)).is_ok()
    }

    /// Whether `proof` shows replica `me` that the request behind `statement` comes from `client`.
    #[must_use]
    pub fn proves(
        &self,
        me: NodeId,
        authentication: Authentication,
        client: u16,
        statement: &Statement,
        proof: &[u8],
    ) -> bool {
        match authentication {
            Authentication::Macs => {
                let key = self.mac_key(me, client);
                let at = usize::from(me.0) * MAC_BYTES;
                let given = proof.get(at..at + MAC_BYTES);
                key.zip(given).is_some_and(|(key, given)| is_equal(&mac(key, statement), given))
            }
            Authentication::Signatures => <[u8; SIGNATURE_BYTES]>::try_from(proof).is_ok_and(|signature| {
                let signature = Signature(signature);
                self.verify(&Claim { signer: Signer::Client(client), statement: *statement, signature })
            }),
        }
    }

    /// The MAC that `client` makes for replica `me`, who has the same key; `None` if the client is unknown.
    #[must_use]
    pub fn mac(&self, me: NodeId, client: u16, statement: &Statement) -> Option<[u8; MAC_BYTES]> {
        self.mac_key(me, client).map(|key| mac(key, statement))
    }

    fn mac_key(&self, me: NodeId, client: u16) -> Option<&[u8; 32]> {
        match &*self.0 {
            Scheme::Ed25519 { clients, .. } => clients.get(usize::from(client)).map(|(_, mac)| mac),
            Scheme::Simulated { clients, .. } => {
                clients.get(usize::from(client))?.macs.get(usize::from(me.0))
            }
        }
    }
}

/// Whether a batch is the cheaper way. It multiplies each key only once, so the table of a replica's key gains only on its first signature.
fn suit_a_batch(claims: &[Claim]) -> bool {
    let replicas = claims.iter().fold(0_u64, |seen, claim| match claim.signer {
        Signer::Replica(node) => seen | 1_u64.unbounded_shl(node.0.into()),
        Signer::Client(_) => seen,
    });
    claims.len() - replicas.count_ones() as usize >= BATCH_MIN
}

fn public<'a>(
    replicas: &'a [FixedKey],
    clients: &'a [(VerificationKey, [u8; 32])],
    signer: Signer,
) -> Option<&'a VerificationKey> {
    match signer {
        Signer::Replica(node) => replicas.get(usize::from(node.0)).map(|key| &key.public),
        Signer::Client(client) => clients.get(usize::from(client)).map(|(key, _)| key),
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if matches!(*self.0, Scheme::Ed25519 { .. }) { "Ed25519" } else { "simulated" };
        write!(f, "Keyring({scheme})")
    }
}

fn simulated_signature(secret: &[u8; 32], statement: &Statement) -> Signature {
    let mut signature = [0; SIGNATURE_BYTES];
    blake3::Hasher::new_keyed(secret).update(&statement.0).finalize_xof().fill(&mut signature);
    Signature(signature)
}
