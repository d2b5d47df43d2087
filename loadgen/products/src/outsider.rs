//! What describes a system from outside.

use std::sync::Arc;
use std::time::Duration;

use qlab_system::{About, Options};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::client::{Client, Pending};
use crate::contact::Contact;
use crate::product::Product;

/// A system that is not part of the laboratory.
#[derive(Debug)]
pub struct Outsider {
    /// The properties that all systems have.
    pub about: About,
    /// What its processes are.
    pub members: Members,
    /// Whether its client can put several operations into one request.
    pub packs: bool,
    /// Describes its options, if it has any.
    pub schema: Option<fn(&mut SchemaGenerator) -> Schema>,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    /// All operations are linearizable.
    Linearizable,
    /// Writes are linearizable, and reads may be stale.
    Ordered,
}

/// Which settings a product has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Settings {
    /// Those that come closest to the laboratory's own systems.
    #[default]
    Comparable,
    /// The product's own.
    Defaults,
}

/// Reads the options of a system.
pub(crate) fn read<T: DeserializeOwned>(options: &Options) -> Result<T, String> {
    T::deserialize(options.clone()).map_err(|error| error.message().to_owned())
}
