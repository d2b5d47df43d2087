//! The places of a turn's parties in the queue of the [coordinator](crate::agent::barrier).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Agent;
use crate::agent::barrier::Ticket;

/// The turns of all clusters are numbered in the order in which they are asked for.
static TURNS: AtomicU64 = AtomicU64::new(0);

/// Those of one turn.
pub struct Tickets {
    coordinator: Arc<Agent>,
    pub(crate) turn: u64,
    replica_hosts: usize,
    generators: usize,
}

impl Tickets {
    /// A new turn with so many parties.
    pub(crate) fn new(coordinator: Arc<Agent>, replica_hosts: usize, generators: usize) -> Self {
        Self { coordinator, turn: TURNS.fetch_add(1, Ordering::Relaxed), replica_hosts, generators }
    }

    /// For the host with this number among those of the replicas.
    pub(crate) fn of_replicas(&self, number: usize, host: &Agent) -> Ticket {
        self.ticket(number, Some(host))
    }

    /// For the generator with this number. `None` is this host.
    pub(crate) fn of_generator(&self, number: usize, host: Option<&Agent>) -> Ticket {
        self.ticket(self.replica_hosts + number, host)
    }

    /// About how far the coordinator's clock is ahead.
    pub(crate) fn ahead_ns(&self) -> u64 {
        self.coordinator.ahead_ns()
    }

    fn ticket(&self, party: usize, host: Option<&Agent>) -> Ticket {
        let Self { turn, replica_hosts, generators, .. } = *self;
        Ticket { coordinator: self.coordinator.coordinator_for(host), turn, party, replica_hosts, generators }
    }
}
