//! How a world differs from the usual one.

use qlab_kernel::{NodeId, Protocol};
use qlab_machines::MachineKind;
use qlab_system::Byzantine;
use rand_pcg::Pcg32;

/// Draws the Byzantine behaviour of a replica in a cluster of this size.
pub type DrawBehaviour<S> =
    fn(NodeId, usize, &<S as Protocol>::Config, &mut Pcg32) -> Option<Box<dyn Byzantine<S>>>;

/// How a world differs from one of correct replicas: for Byzantine wrappers, and for worlds that must fail.
pub struct Setup<S: Protocol> {
    /// The replicated state machine, for systems that have a log.
    pub machine: MachineKind,
    /// Replaces the configuration that the seed draws.
    pub config: Option<S::Config>,
    /// Number of replicas that run as twins: two processes under the same identity, each with its own disk. Unless
    /// `byzantine_replicas` is given, the seed may draw more.
    pub twins: usize,
    /// Whether a replica whose disk was replaced by an empty one rejoins under its identity.
    pub rejoins_empty: bool,
    /// Clocks run apart this many times faster than the configuration allows.
    pub drift_factor: u32,
    /// Changes the effects of single replicas. All laws apply to them, unlike to the Byzantine replicas in `byzantine_replicas`.
    pub byzantine: fn(NodeId) -> Option<Box<dyn Byzantine<S>>>,
    /// Number of Byzantine replicas, if the system tolerates them. `None` draws a number that it tolerates.
    pub byzantine_replicas: Option<usize>,
    /// Draws their behaviours.
    pub draw_behaviour: DrawBehaviour<S>,
    /// Number of clients that violate the protocol, if the system tolerates them. `None` draws up to two.
    pub byzantine_clients: Option<usize>,
    /// Whether the system's own laws are checked. Without them, a bug must lead to different histories, wrong answers or a stall.
    pub checks_own_laws: bool,
    /// Whether the world's events are logged.
    pub records_trace: bool,
}
