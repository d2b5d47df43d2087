//! The signatures of a replica and the proofs of its clients. Each operation is counted.

use std::cell::Cell;

use qlab_kernel::{NodeId, Readings};
use qlab_keys::{Authentication, Claim, Keyring, SIGNATURE_BYTES, Signature, Signer, Statement};
use qlab_system::Counter;

use crate::request::ClientRequest;

/// Counts of cryptographic operations: the computing cost of Byzantine fault tolerance.
#[derive(Clone, Debug, Default)]
pub struct Work {
    signed: Cell<u64>,
    verified: Cell<u64>,
    proofs: Cell<u64>,
}

impl Work {
    /// Signatures made.
    #[must_use]
    pub fn signed(&self) -> u64 {
        self.signed.get()
    }

    /// Signatures verified, alone or in batches.
    #[must_use]
    pub fn verified(&self) -> u64 {
        self.verified.get()
    }

    /// Client proofs that were checked one by one: MACs or signatures.
    #[must_use]
    pub fn proofs(&self) -> u64 {
        self.proofs.get()
    }
}

/// The keys of one replica at work.
#[derive(Debug)]
pub struct Authenticator {
    me: NodeId,
    keys: Keyring,
    clients: Authentication,
    work: Work,
}

impl Authenticator {
    /// The counters that results show, in the order of [`counters`](Self::counters).
    pub const COUNTERS: [Counter; 3] = [
        Counter { name: "signatures", meaning: "signatures made" },
        Counter { name: "verifications", meaning: "signatures verified, alone or in batches" },
        Counter { name: "proofs", meaning: "proofs of clients that were checked one by one" },
    ];

    /// The authenticator of replica `me`. `clients` is how clients prove their requests.
    pub fn new(me: NodeId, keys: &Keyring, clients: Authentication) -> Self {
        Self { me, keys: keys.clone(), clients, work: Work::default() }
    }

    /// Signs as this replica.
    pub fn sign(&self, statement: &Statement) -> Signature {
        self.work.signed.update(|count| count + 1);
        self.keys.sign(self.me, statement)
    }

    /// Verifies the claims as one batch, and returns a verdict for each.
    pub fn verify_all(&self, claims: &[Claim]) -> Vec<bool> {
        self.work.verified.update(|count| count + claims.len() as u64);
        self.keys.verify_all(claims)
    }

    /// Whether all claims are valid.
    pub fn are_valid(&self, claims: &[Claim]) -> bool {
        self.verify_all(claims).into_iter().all(|good| good)
    }

    /// Whether the proof of a request is valid at this replica. A MAC may be invalid at others.
    pub fn is_proved(&self, request: &ClientRequest) -> bool {
        self.work.proofs.update(|count| count + 1);
        self.work.verified.update(|count| count + u64::from(self.clients == Authentication::Signatures));
        self.keys.proves(self.me, self.clients, request.client(), request.digest(), request.proof())
    }

    /// The requests whose proofs are invalid at this replica. Signatures are verified as one batch.
    pub fn unproved<'a>(&self, requests: impl Iterator<Item = &'a ClientRequest>) -> Vec<&'a ClientRequest> {
        if self.clients == Authentication::Macs {
            return requests.filter(|request| !self.is_proved(request)).collect();
        }
        let (requests, claims): (Vec<_>, Vec<_>) = requests.map(|request| (request, signed(request))).unzip();
        let verdicts = requests.into_iter().zip(self.verify_all(&claims));
        verdicts.filter(|(_, good)| !good).map(|(request, _)| request).collect()
    }

    /// A copy whose MAC for this replica is valid. The caller must know that the request comes from its client.
    pub fn with_valid_mac(&self, request: &ClientRequest) -> Option<ClientRequest> {
        request.with_mac(self.me, &self.keys.mac(self.me, request.client(), request.digest())?)
    }

    /// The operations since the start.
    pub const fn work(&self) -> &Work {
        &self.work
    }

    /// The values of [`COUNTERS`](Self::COUNTERS).
    pub fn counters(&self) -> Vec<(&'static str, u64)> {
        let counts = [self.work.signed(), self.work.verified(), self.work.proofs()];
        Self::COUNTERS.iter().map(|counter| counter.name).zip(counts).collect()
    }

    /// Reports the signatures made and verified, as one sum.
    pub fn readings(&self) -> Readings {
        Readings { signatures: Some(self.work.signed() + self.work.verified()), ..Readings::default() }
    }
}

/// A signed request as a claim to verify. A proof of the wrong length becomes an invalid signature.
fn signed(request: &ClientRequest) -> Claim {
    let signature =
        <[u8; SIGNATURE_BYTES]>::try_from(&request.proof()[..]).unwrap_or([0xff; SIGNATURE_BYTES]);
    Claim {
        signer: Signer::Client(request.client()),
        statement: *request.digest(),
        signature: Signature(signature),
    }
}
