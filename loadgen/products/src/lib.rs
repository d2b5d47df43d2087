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
//! | [`product`] | how the members of a product are started and reached, and how they run out of space |
//! | [`steward`], [`meters`] | what a member reports, and the removal of a run's keys; what it has counted |
//! | [`guard`] | keeps a load within what a cluster that already runs can take |
//! | [`etcd`], [`zookeeper`], [`valkey`] | the products |
//! | [`maelstrom`] | any program that speaks Maelstrom's protocol |
//!
//! No client sends a write again that may have been executed: a repeated write could take effect twice, and the history would be wrong.

#![forbid(unsafe_code)]

pub mod client;
pub mod contact;
pub mod etcd;
pub mod guard;
pub mod maelstrom;
pub mod meters;
mod outsider;
pub mod product;
pub mod steward;
mod stream;
pub mod valkey;
pub mod zookeeper;

pub use self::outsider::{Guarantee, Members, Outsider, Setup};
use self::product::Product;

/// All systems from outside.
pub static ALL: [&Outsider; 5] =
    [&etcd::ETCD, &zookeeper::ZOOKEEPER, &valkey::VALKEY, &maelstrom::PROGRAM, &maelstrom::FLOOR];

/// The system from outside with this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Outsider> {
    ALL.into_iter().find(|outsider| outsider.about.name == name)
}

/// The product with this name.
#[must_use]
pub fn find_product(name: &str) -> Option<&'static Product> {
    find(name)?.product()
}
