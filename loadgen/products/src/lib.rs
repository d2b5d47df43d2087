//! Systems that are not part of the laboratory: how they are started, and their clients.
//!
//! Each is an [`Outsider`]: its properties as data, and a few functions. The load generator has one adapter for all
//! [clients](client::Client), and the laboratory one kind of cluster for each kind of [`Members`]. To add a product, write a module like
//! [`valkey`], and list it in [`ALL`] and in the module `internal`, which holds what a cluster that already runs needs.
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
pub mod product;
mod stream;
pub mod valkey;
pub mod zookeeper;

use std::sync::Arc;
use std::time::Duration;

use qlab_system::{About, Options};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::client::{Client, Pending};
use crate::contact::Contact;
use crate::product::Product;

/// All systems from outside.
pub static ALL: [&Outsider; 5] =
    [&etcd::ETCD, &zookeeper::ZOOKEEPER, &valkey::VALKEY, &maelstrom::PROGRAM, &maelstrom::FLOOR];

/// The system from outside with this name.
#[must_use]
pub fn find(name: &str) -> Option<&'static Outsider> {
    ALL.into_iter().find(|outsider| outsider.about.name == name)
}

/// A system that is not part of the laboratory.
#[derive(Debug)]
pub struct Outsider {
    /// The properties that all systems have.
    pub about: About,
    /// What its processes are.
    pub members: Members,
    /// Reads its options. The error names the valid ones.
    pub setup: fn(&Options) -> Result<Setup, String>,
    /// Opens a connection to the endpoint with this index.
    pub connect: fn(Arc<Contact>, usize) -> Pending<Arc<dyn Client>>,
}

impl Outsider {
    /// The product, if it is one.
    #[must_use]
    pub const fn product(&self) -> Option<&Product> {
        if let Members::Product(product) = &self.members { Some(product) } else { None }
    }
}

/// What the processes of a system are. That determines what the laboratory can do to them.
#[derive(Debug)]
pub enum Members {
    /// Servers with a network of their own. They may run on other host machines, or already run. Those that the laboratory starts can be
    /// killed and paused.
    Product(Product),
    /// Processes of the user's program, on this host machine. The laboratory routes their messages, so it can also cut and delay them.
    Program,
    /// One process of the laboratory in place of such a program.
    Floor,
}

/// What follows from the options of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// What its history is checked for.
    pub guarantee: Guarantee,
    /// Whether an acknowledged write is synced to disks. Otherwise it may be in memory only.
    pub is_synced: bool,
    /// Load that members need after their start, in addition to the warm-up of the plan.
    pub warmup: Duration,
}

/// What a history is checked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    /// All operations are linearizable.
    Linearizable,
    /// Writes are linearizable, and reads may be stale.
    Ordered,
}

/// Which settings a product has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Settings {
    /// Those that come closest to the laboratory's own systems.
    #[default]
    Comparable,
    /// The product's own.
    Defaults,
}

/// Reads the options of a system.
fn read<T: DeserializeOwned>(options: &Options) -> Result<T, String> {
    T::deserialize(options.clone()).map_err(|error| error.message().to_owned())
}
