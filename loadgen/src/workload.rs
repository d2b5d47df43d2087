//! Operations of a load: on a key-value store, or on the lock service.

use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The service that operations use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Workload {
    /// Operations on the keys of a store, in the proportions of a mix.
    #[default]
    Store,
    /// Operations on locks: each acquires one lock exclusively, waits for its turn, and releases the lock at once. That takes two
    /// commands, one after the other, and one query for each wait. Keys number the locks; the mix is ignored.
    Locks(LockLoad),
}

/// Parameters of a load on locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockLoad {
    /// How long an owner lives without a renewal. Each operation has an owner to itself while it lasts.
    pub lease: Duration,
    /// Every n-th holder dies while it holds its lock, which becomes free when the lease ends; `None` for no deaths.
    pub deaths_every: Option<NonZeroU64>,
}

/// What an operation does if its lock is held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Acquisition {
    /// It waits in the lock's queue.
    #[default]
    Queue,
    /// It ends without the lock.
    Try,
}
