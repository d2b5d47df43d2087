//! The system under test, behind one interface. Its [capabilities](crate::plan::Capabilities) say what it can do, and plans refuse the rest.
//!
//! | module | what it holds |
//! |---|---|
//! | [`fleet`] | the laboratory's own replicas |
//! | `started` | the members of a product that the laboratory starts |
//! | `borrowed` | a product that already runs |
//! | `routed` | the nodes of a program that speaks Maelstrom's protocol |
//! | `administration` | calls to the members of a product, from the host machine of the load |
//! | `meters` | what the members of a product count themselves |
//! | `stations` | the host machines of replicas and members |
//! | [`disturbance`] | what faults do to links and disks |
//! | [`used`] | the resources that a replica has used |

pub(crate) mod administration;
pub(crate) mod borrowed;
pub mod disturbance;
pub mod fleet;
mod meters;
mod routed;
mod started;
mod stations;
pub mod used;

use std::sync::Arc;
use std::time::Duration;

use qlab_host::control::{Observation, Order, Status};
use qlab_host::trace::Trace;
use qlab_probes::effort::Effort;
use qlab_products::client::{Failure, Pending, in_time};
use qlab_products::contact::{Contact, Endpoint};
use qlab_products::steward::State;
use qlab_report::format::cell::Server;
use qlab_report::{Cell, Durability, Interference};
use qlab_system::Behaviour;
use tokio::runtime::Runtime;

use self::borrowed::Borrowed;
use self::disturbance::Disturbance;
use self::routed::Routed;
use self::started::Started;
pub use self::stations::Stations;
use self::used::Used;
use crate::agent::generator::Target;
use crate::agent::{ProcessName, Signal};
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::hosts::clock::Clocks;
use crate::plan::Point;
use crate::trial::Trial;
use crate::workloads::program::Clients;

/// Interval between checks of a condition that is awaited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A cluster that serves. Dropping it ends what the laboratory has started.
pub trait Cluster {
    /// How load generators reach it.
    fn target(&self) -> Target;

    /// Number of replicas, whatever their condition.
    fn replicas(&self) -> usize;

    /// For each group, the present status of every replica that serves, in the order of their numbers. Those of a system from outside have
    /// only a number and a leader.
    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>>;

    /// Resources that every replica has used so far, for all its groups; none if that is unknown.
    fn used(&mut self) -> anyhow::Result<Vec<Used>>;

    /// The work of its processes since the last call. With `patience`, it first waits at most so long for them to rest.
    fn effort(&mut self, _patience: Option<Duration>) -> anyhow::Result<Effort> {
        anyhow::bail!("the processes of this cluster cannot be watched")
    }

    /// The host machines of its replicas, if the laboratory can start them on others.
    fn stations(&mut self) -> Option<&mut Stations> {
        None
    }

    /// Stops the time of its replicas on this host machine, if they are the laboratory's own. Nothing may be outstanding.
    fn stand_still(&mut self) -> anyhow::Result<()> {
        Ok(())
    }

    /// Lets that time go on.
    fn resume(&mut self) -> anyhow::Result<()> {
        Ok(())
    }

    /// Called when the window begins, and when it ends.
    fn note_edge(&mut self) {}

    /// Kills, pauses or continues the processes of a replica.
    fn signal(&mut self, node: usize, signal: Signal) -> anyhow::Result<()>;

    /// Starts a killed replica again, with its data, without waiting.
    fn begin_restart(&mut self, node: usize) -> anyhow::Result<()>;

    /// Replaces the condition of the links and disks. It also applies to replicas that restart later.
    fn disturb(&mut self, _disturbance: &Disturbance) -> anyhow::Result<()> {
        anyhow::bail!("the links and disks of this cluster cannot be disturbed")
    }

    /// Advances the restart of a killed replica as far as possible without waiting; returns whether it serves.
    fn restarted(&mut self, node: usize) -> anyhow::Result<bool>;

    /// Fails if a replica has ended unexpectedly.
    fn expect_alive(&mut self) -> anyhow::Result<()>;

    /// The interference on the other host machines of the replicas since the last call.
    fn interference(&mut self) -> anyhow::Result<Interference> {
        Ok(Interference::default())
    }

    /// The ids of its processes on this host machine that the laboratory has not started.
    fn foreign_processes(&self) -> &[i32] {
        &[]
    }

    /// Has the replicas carry out an instruction, if they take any.
    fn instruct(&mut self, _instruction: Instruction) -> anyhow::Result<()> {
        anyhow::bail!("the replicas of this cluster take no instructions")
    }

    /// The observations of every process that serves, since the last call.
    fn observations(&mut self) -> anyhow::Result<Vec<(ProcessName, Vec<Observation>)>> {
        Ok(Vec::new())
    }

    /// The trace of every process that serves.
    fn traces(&mut self) -> anyhow::Result<Vec<(ProcessName, Trace)>> {
        Ok(Vec::new())
    }

    /// Lets the clients of the check read every replica once.
    fn read_all(&mut self) -> Vec<Result<(), Failure>> {
        Vec::new()
    }

    /// What the members of a product have counted between the two edges of the window.
    fn server(&self) -> Option<Server> {
        None
    }

    /// What its replicas have said about themselves.
    fn claims(&self) -> Claims {
        Claims::default()
    }

    /// Ends what the laboratory has started, and removes what it has written.
    fn stop(self: Box<Self>) -> anyhow::Result<()>;
}

/// What the laboratory can tell its own replicas.
#[derive(Clone, Debug)]
pub enum Instruction {
    /// An order for one process.
    Order(ProcessName, Order),
    /// The replica with this number begins a Byzantine behaviour in all groups, or ends it.
    Behave(usize, Option<Behaviour>),
    /// All report the versions of one key in so many, also after a restart.
    Track(u32),
    /// All begin or end their traces. One that restarts meanwhile begins a new one.
    Trace(bool),
    /// The condition of the links outside faults: an [`Order::Link`].
    UsualLinks(Order),
    /// So many threads keep the processors of each host machine busy, until the cluster ends.
    Spin(u32),
    /// All faults are over: from now on, questions wait for every replica.
    WaitForAll,
}

/// Polls `done` until it returns a value; returns `None` after `timeout`.
pub fn until<C: Cluster + ?Sized, T>(
    cluster: &mut C,
    timeout: Duration,
    interrupt: &Interrupt,
    mut done: impl FnMut(&mut C) -> anyhow::Result<Option<T>>,
) -> anyhow::Result<Option<T>> {
    let waited = Stopwatch::start();
    while waited.elapsed() < timeout {
        anyhow::ensure!(!interrupt.is_requested(), "interrupted");
        cluster.expect_alive()?;
        if let Some(found) = done(cluster)? {
            return Ok(Some(found));
        }
        wait(POLL_INTERVAL);
    }
    Ok(None)
}

/// What the replicas of a system from outside say about themselves.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    /// The version of their program.
    pub version: Option<String>,
    /// What a write survives, if the plan cannot know it.
    pub durability: Option<Durability>,
    /// What was seen of it, if it already runs.
    pub seen: Option<Seen>,
}

/// What was seen of a cluster that already runs.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// The number of its members, if it says so.
    pub members: Option<u32>,
    /// Whether it lost its leader during the measurement.
    pub has_lost_leader: bool,
    /// Whether a replica lost the link to its primary.
    pub(crate) has_lost_replica: bool,
    /// Whether members may run on this host machine whose processes were not found, and so count as other programs.
    pub has_hidden_processes: bool,
    /// What the user should know of the cluster.
    pub notes: Vec<String>,
    /// What happened to it during the measurement.
    pub events: Vec<String>,
    /// Why it must get no further load, if it must not.
    pub alarm: Option<String>,
}

impl Claims {
    /// Lets the row of a cluster that already runs state only what the cluster has said.
    pub fn correct(&self, cell: &mut Cell) {
        if let Some(seen) = &self.seen {
            cell.replicas = seen.members.unwrap_or(0);
            cell.set_durability(self.durability);
        }
    }
}

/// Starts the cluster of a measurement, unless the user interrupts. `clocks` are those of its host machines, and `clients` those of its
/// check.
pub fn start(
    trial: &Trial<'_>,
    clocks: &Clocks,
    clients: Option<Arc<Clients>>,
) -> anyhow::Result<Box<dyn Cluster>> {
    let point = trial.point;
    Ok(match (point.system.product(), &point.running) {
        (Some(product), Some(running)) => Box::new(Borrowed::claim(trial, product, running)?),
        (Some(product), None) => Box::new(Started::start(trial, product)?),
        (None, _) if point.system.is_routed() => Box::new(Routed::start(trial, clients)?),
        (None, _) => Box::new(fleet::start(trial, clocks)?),
    })
}

/// What a client must know of a system from outside at these endpoints.
fn contact(point: &Point, endpoints: Vec<Endpoint>) -> Contact {
    Contact {
        system: point.system.name().to_owned(),
        options: point.options(),
        endpoints,
        ..Contact::default()
    }
}

/// The statuses of the members of a product that have reported these states.
fn statuses(states: &[(u16, State)]) -> Vec<Vec<Status>> {
    let leaders = states.iter().filter(|(_, state)| state.leads);
    let leader = leaders.max_by_key(|(_, state)| state.term).map(|(node, _)| *node);
    let status = |(node, state): &(u16, State)| Status {
        node: *node,
        leader: leader.filter(|_| state.has_leader),
        ..Status::default()
    };
    vec![states.iter().map(status).collect()]
}

/// Lets the thread of a measurement call a system from outside.
struct Caller(Runtime);

impl Caller {
    fn new() -> std::io::Result<Self> {
        qlab_loadgen::offer::runtime().map(Self)
    }

    /// Makes all calls at once, and waits for their results.
    fn all<T: Send + 'static>(
        &self,
        time_max: Duration,
        calls: impl Iterator<Item = impl Future<Output = Result<T, Failure>> + Send + 'static>,
    ) -> Vec<Result<T, Failure>> {
        // In boxes, so that the code of a task is compiled once for each type of result.
        let tasks =
            Vec::from_iter(calls.map(|call| self.0.spawn(in_time(time_max, Box::pin(call) as Pending<T>))));
        tasks.into_iter().map(|task| self.0.block_on(task).expect("a client does not panic")).collect()
    }
}
