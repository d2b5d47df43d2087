//! Systems that are not part of the laboratory: how they are started, and their clients.
//!
//! Each is an [`Outsider`]: its properties as data, and a few functions. The load generator has one adapter for all
//! [clients](client::Client), and the laboratory one kind of cluster for each kind of [`Members`]. To add a product, write a module like
//! [`valkey`], and add it to the list in this file.
//!
//! | module | what it holds |
//! |---|---|
//! | [`client`] | the operations of a client, and the ways in which they fail |
//! | [`contact`] | what a client must know of a cluster: endpoints, certificates, password, prefix of keys |
//! | [`product`] | how the members of a product are started, asked for their state, and cleaned |
//! | [`etcd`], [`zookeeper`], [`valkey`] | the products |
//! | [`maelstrom`] | any program that speaks Maelstrom's protocol |
//!
//! No client sends a write again that may have been executed: a repeated write could take effect twice, and the history would be wrong.

#![forbid(unsafe_code)]

pub mod client;
pub mod contact;
pub mod etcd;
#[doc(hidden)]
pub mod internal;
pub mod maelstrom;
mod outsider;
pub mod product;
mod stream;
pub mod valkey;
pub mod zookeeper;

use self::internal::Care;
pub use self::outsider::{Guarantee, Members, Outsider, Settings, Setup};

/// Each product, with what protects a cluster of it that already runs.
const PRODUCTS: [(&Outsider, &Care); 3] =
    [(&etcd::ETCD, &etcd::CARE), (&zookeeper::ZOOKEEPER, &zookeeper::CARE), (&valkey::VALKEY, &valkey::CARE)];

/// All systems from outside.
pub static ALL: [&Outsider; 5] = {
    let [(etcd, _), (zookeeper, _), (valkey, _)] = PRODUCTS;
    [etcd, zookeeper, valkey, &maelstrom::PROGRAM, &maelstrom::FLOOR]
};

/// The system from outside with this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Outsider> {
    ALL.into_iter().find(|outsider| outsider.about.name == name)
}

impl Care {
    /// That of the product with this name.
    #[must_use]
    pub fn of(system: &str) -> Option<&'static Self> {
        PRODUCTS.into_iter().find(|(product, _)| product.about.name == system).map(|(_, care)| care)
    }
}
