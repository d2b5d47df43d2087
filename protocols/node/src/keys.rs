//! The keys of the replicas and clients of a system that tolerates Byzantine replicas, derived from their identities.

use std::fmt;

use qlab_host::config::Config;
use qlab_host::keys::signing_secret;
use qlab_kernel::NodeId;
use qlab_keys::{Authentication, ClientKeys, KeyError, Keyring, Prover};
use qlab_parts::Votes;
use qlab_parts::parcel::Limits;
use qlab_system::ClientRules;
use qlab_transport::{Fingerprint, Identity};
use serde::{Deserialize, Serialize};

const CODES: &str = "quorumlab 2026-11 secret behind the codes of a replica's clients";

/// The credentials of a client of a Byzantine system, in which neither the client nor any single replica is trusted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Credentials {
    secrets: Secrets,
    replicas: usize,
    /// Replicas that must give the same answer.
    matching: usize,
    /// Whether replicas answer reads without ordering them.
    unordered_reads: bool,
    parcel_limits: Limits,
}

/// What a client authenticates its requests with.
#[derive(Clone, Serialize, Deserialize)]
enum Secrets {
    /// One for each replica, which shares it.
    Macs(Vec<[u8; 32]>),
    /// Its own.
    Signing([u8; 32]),
}

impl Credentials {
    /// The credentials of `client` for these replicas.
    #[must_use]
    pub fn new(
        (rules, parcel_limits): (ClientRules, Limits),
        replicas: &[Identity],
        client: &Identity,
    ) -> Self {
        let ClientRules { authentication, matching, unordered_reads } = rules;
        let secrets = match authentication {
            Authentication::Macs => Secrets::Macs(
                replicas.iter().map(|replica| code_key(replica, client.fingerprint())).collect(),
            ),
            Authentication::Signatures => Secrets::Signing(signing_secret(client)),
        };
        Self { secrets, replicas: replicas.len(), matching, unordered_reads, parcel_limits }
    }

    /// Decides which answers count: those that enough replicas gave.
    #[must_use]
    pub fn votes(&self) -> Votes {
        Votes::new(self.replicas, self.matching).with_unordered_reads(self.unordered_reads)
    }

    /// How many requests may share a proof.
    #[must_use]
    pub const fn parcel_limits(&self) -> Limits {
        self.parcel_limits
    }

    /// Authenticates the client's requests.
    #[must_use]
    pub fn prover(&self) -> Prover {
        match &self.secrets {
            Secrets::Macs(codes) => Prover::macs(codes.clone()),
            Secrets::Signing(secret) => Prover::signing(secret),
        }
    }
}

/// Without the secrets.
impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secrets")
    }
}

/// A replica's keys, from its identity and from the public keys in its configuration.
pub(crate) fn keyring(config: &Config, identity: &Identity) -> Result<Keyring, KeyError> {
    let replicas: Vec<[u8; 32]> = config.replica_keys.iter().map(|key| key.to_bytes()).collect();
    let clients = config.clients.iter().zip(&config.client_keys);
    let clients: Vec<ClientKeys> = clients
        .map(|(client, key)| ClientKeys { public: key.to_bytes(), mac: code_key(identity, *client) })
        .collect();
    Keyring::new(NodeId(config.node), &signing_secret(identity), &replicas, &clients)
}

/// The key that a replica shares with a client. The replica derives it by itself; the client must be given it.
fn code_key(replica: &Identity, client: Fingerprint) -> [u8; 32] {
    blake3::keyed_hash(&replica.derive(CODES), client.to_string().as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use qlab_host::keys::PublicKey;
    use qlab_kernel::{Batch, Protocol, Request, Sequence, SessionId};
    use qlab_keys::request_statement;
    use qlab_pbft::Pbft;
    use qlab_system::System;

    use super::*;
    use crate::options;

    fn config(node: u16, replicas: &[Identity], client: &Identity) -> Config {
        Config {
            emulated_disk: None,
            cluster: "keys".into(),
            node,
            system: Pbft::NAME.into(),
            options: toml::Table::new(),
            machine: "kv".into(),
            identity: "unused".into(),
            listen: ([127, 0, 0, 1], 0).into(),
            replicas: replicas.iter().map(Identity::fingerprint).collect(),
            clients: vec![client.fingerprint()],
            replica_keys: replicas.iter().map(PublicKey::of).collect(),
            client_keys: vec![PublicKey::of(client)],
            data: "unused".into(),
            durability: "memory".into(),
            loses_unsynced: false,
            spares: 0,
            first_start: true,
            seed: 7,
            hash_key: 0,
            emulated_link: false,
            distances: qlab_host::config::Distances::default(),
            round_trip_us: 0,
            spin_us: 0,
            oscillator: qlab_host::clock::Oscillator::default(),
            sizing: qlab_host::config::Sizing::default(),
        }
    }

    fn request() -> Request {
        Request::Write(Batch::of(SessionId::owned(0, 5), Sequence(1), &[b"x"]))
    }

    #[test]
    fn every_replica_accepts_the_proof_of_a_client_and_rejects_that_of_a_stranger() {
        let replicas: Vec<Identity> = (0..4).map(|_| Identity::generate().unwrap()).collect();
        let (client, stranger) = (Identity::generate().unwrap(), Identity::generate().unwrap());
        for (name, authentication) in
            [("macs", Authentication::Macs), ("signatures", Authentication::Signatures)]
        {
            let options = toml::Table::from_iter([("authentication".to_owned(), name.into())]);
            let rules = Pbft::client_rules(&options::read::<Pbft>(&options).unwrap(), 4).unwrap();
            let proof = |client: &Identity| -> Bytes {
                let credentials = Credentials::new((rules, Limits::NONE), &replicas, client);
                assert_eq!(credentials.votes().matching(), 2);
                credentials.prover().prove(&request())
            };
            for (node, identity) in (0..).zip(&replicas) {
                let ring = keyring(&config(node, &replicas, &client), identity).unwrap();
                let accepts = |proof: &Bytes| {
                    ring.proves(NodeId(node), authentication, 0, &request_statement(&request()), proof)
                };
                assert!(accepts(&proof(&client)), "{name}");
                assert!(!accepts(&proof(&stranger)), "{name}");
            }
        }
    }

    #[test]
    fn a_replica_with_the_identity_of_another_replica_gets_no_keyring() {
        let replicas: Vec<Identity> = (0..4).map(|_| Identity::generate().unwrap()).collect();
        let config = config(1, &replicas, &replicas[0]);
        assert!(keyring(&config, &replicas[2]).is_err());
        let key = PublicKey::of(&replicas[1]);
        assert_eq!(key.to_string().parse(), Ok(key));
        assert!("abc".parse::<PublicKey>().is_err());
    }
}
