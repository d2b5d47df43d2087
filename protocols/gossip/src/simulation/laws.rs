//! The invariants across replicas: C2, C6 and S1 of membership and objects, and E1 … E4 of the store.

pub(crate) mod adds;
pub mod gossip;
pub mod gossip_store;
