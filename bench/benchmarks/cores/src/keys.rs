//! Fixed Ed25519 keys and authentication codes, for the replicas and one client.

use qlab_kernel::{NodeId, NodeSet};
use qlab_keys::{Authentication, ClientKeys, Keyring, Prover, public_key};

const CLIENT_SECRET: [u8; 32] = [255; 32];

pub(crate) fn keyring(me: NodeId, members: NodeSet) -> Keyring {
    let replicas = Vec::from_iter(members.iter().map(|node| public_key(&secret(node))));
    let client = ClientKeys { public: public_key(&CLIENT_SECRET), mac: mac(me) };
    Keyring::new(me, &secret(me), &replicas, &[client]).expect("the keys belong together")
}

pub(crate) fn prover(authentication: Authentication, members: NodeSet) -> Prover {
    match authentication {
        Authentication::Macs => Prover::macs(members.iter().map(mac).collect()),
        Authentication::Signatures => Prover::signing(&CLIENT_SECRET),
    }
}

const fn secret(node: NodeId) -> [u8; 32] {
    [node.0 as u8; 32]
}

const fn mac(node: NodeId) -> [u8; 32] {
    [128 + node.0 as u8; 32]
}
