//! The members of a cluster: keys and addresses of the replicas, keys of the clients.

use std::net::SocketAddr;

use qlab_kernel::{NodeId, NodeSet};

use crate::Fingerprint;

/// Maximum length of a cluster's name in bytes.
pub(crate) const CLUSTER_BYTES_MAX: usize = 64;

/// Why a roster is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RosterError {
    /// The name does not fit into a protocol name on the wire.
    #[error("cluster name {0:?} must have 1 to {CLUSTER_BYTES_MAX} graphic ASCII characters")]
    Name(String),
    /// Two replicas have the same number.
    #[error("replica number {0} is listed twice; give each replica its own number")]
    NumberTaken(NodeId),
    /// The number of a replica is above 63.
    #[error("replica number {0} is out of range: expected 0 to 63")]
    NumberOutOfRange(NodeId),
    /// Two members have the same key.
    #[error("key {0} is listed twice; give each replica and each client its own key")]
    KeyTaken(Fingerprint),
}

/// Number, key and address of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaEntry {
    /// Number of the replica, 0 to 63.
    pub node: NodeId,
    /// Fingerprint of its public key.
    pub fingerprint: Fingerprint,
    /// The address at which it listens.
    pub address: SocketAddr,
}

/// The role that a connection's key proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The replica with this number.
    Replica(NodeId),
    /// The client at this position in the roster's list of clients.
    Client(usize),
}

/// The replicas and clients of a cluster. Fixed for the lifetime of an endpoint.
#[derive(Clone, Debug)]
pub struct Roster {
    cluster: String,
    replicas: Vec<ReplicaEntry>,
    clients: Vec<Fingerprint>,
}

impl Roster {
    /// Checks the name, and that every replica number and every key occurs once.
    pub fn new(
        cluster: impl Into<String>,
        replicas: Vec<ReplicaEntry>,
        clients: Vec<Fingerprint>,
    ) -> Result<Self, RosterError> {
        let roster = Self { cluster: cluster.into(), replicas, clients };
        roster.check_name()?;
        roster.check_numbers()?;
        roster.check_keys()?;
        Ok(roster)
    }

    /// The cluster's name: part of the protocol names on the wire, so that clusters never mix.
    #[must_use]
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// All replicas, in the order in which they were given.
    #[must_use]
    pub fn replicas(&self) -> &[ReplicaEntry] {
        &self.replicas
    }

    /// The numbers of all replicas.
    #[must_use]
    pub fn members(&self) -> NodeSet {
        self.replicas.iter().map(|replica| replica.node).collect()
    }

    /// The replica with this number.
    #[must_use]
    pub fn replica(&self, node: NodeId) -> Option<&ReplicaEntry> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    /// The role of a key; `None` if the roster does not list it.
    #[must_use]
    pub fn role(&self, fingerprint: Fingerprint) -> Option<Role> {
        let replica = self.replicas.iter().find(|replica| replica.fingerprint == fingerprint);
        replica
            .map(|replica| Role::Replica(replica.node))
            .or_else(|| self.clients.iter().position(|client| *client == fingerprint).map(Role::Client))
    }

    fn check_name(&self) -> Result<(), RosterError> {
        let fits = (1..=CLUSTER_BYTES_MAX).contains(&self.cluster.len());
        let graphic = self.cluster.bytes().all(|byte| byte.is_ascii_graphic());
        if fits && graphic { Ok(()) } else { Err(RosterError::Name(self.cluster.clone())) }
    }

    fn check_numbers(&self) -> Result<(), RosterError> {
        let mut numbers = NodeSet::EMPTY;
        for ReplicaEntry { node, .. } in &self.replicas {
            if usize::from(node.0) >= NodeSet::CAPACITY {
                return Err(RosterError::NumberOutOfRange(*node));
            }
            if !numbers.insert(*node) {
                return Err(RosterError::NumberTaken(*node));
            }
        }
        Ok(())
    }

    fn check_keys(&self) -> Result<(), RosterError> {
        let replicas = self.replicas.iter().map(|replica| replica.fingerprint);
        let mut keys: Vec<Fingerprint> = replicas.chain(self.clients.iter().copied()).collect();
        keys.sort_unstable();
        let twice = keys.windows(2).find(|pair| pair[0] == pair[1]);
        twice.map_or(Ok(()), |pair| Err(RosterError::KeyTaken(pair[0])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(node: u16, key: u8) -> ReplicaEntry {
        let address = SocketAddr::from(([127, 0, 0, 1], 1000 + node));
        ReplicaEntry { node: NodeId(node), fingerprint: Fingerprint::of(&[key]), address }
    }

    #[test]
    fn roster_returns_the_role_of_each_key() {
        let roster = Roster::new("c", vec![entry(0, 0), entry(2, 2)], vec![Fingerprint::of(&[9])]).unwrap();
        assert_eq!(roster.role(Fingerprint::of(&[2])), Some(Role::Replica(NodeId(2))));
        assert_eq!(roster.role(Fingerprint::of(&[9])), Some(Role::Client(0)));
        assert_eq!(roster.role(Fingerprint::of(&[7])), None);
    }

    #[test]
    fn ambiguous_rosters_are_refused() {
        let twice = Roster::new("c", vec![entry(1, 0), entry(1, 1)], vec![]);
        assert_eq!(twice.unwrap_err(), RosterError::NumberTaken(NodeId(1)));
        let shared = Roster::new("c", vec![entry(0, 5)], vec![Fingerprint::of(&[5])]);
        assert_eq!(shared.unwrap_err(), RosterError::KeyTaken(Fingerprint::of(&[5])));
        let far = Roster::new("c", vec![entry(64, 0)], vec![]);
        assert_eq!(far.unwrap_err(), RosterError::NumberOutOfRange(NodeId(64)));
        for name in ["", "two words", &"x".repeat(65)] {
            assert_eq!(Roster::new(name, vec![], vec![]).unwrap_err(), RosterError::Name(name.to_owned()));
        }
    }
}
