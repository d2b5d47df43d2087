//! [`Gossip`] in the simulator.

use std::time::Duration;

use qlab_engine::internal::Reach;
use qlab_engine::laws::{Laws, ObservedBurst, Verdict, Violation};
use qlab_engine::{Schedule, Subject};
use qlab_kernel::{NodeId, Time};
use rand_pcg::Pcg32;

use super::gossip::Gossip;
use crate::Config;
use crate::simulation::laws::gossip::GossipLaws;
use crate::simulation::{CONVERGENCE_TIMEOUT, THINK_MAX_MIN, node_config, operate};

impl Subject for Gossip {
    type Laws = GossipLaws;

    const REACH: Reach = Reach::SLOWNESS;

    const ACTS: bool = true;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        node_config(chance)
    }

    fn convergence_timeout(_: &Config) -> Duration {
        CONVERGENCE_TIMEOUT
    }

    /// There are no clients. Writes are less frequent than rounds, so that they can be told apart.
    fn adapt(schedule: &mut Schedule) {
        schedule.clients = 0;
        schedule.conditions.think_max = schedule.conditions.think_max.max(THINK_MAX_MIN);
    }

    fn act(core: &mut Self, now: Time, chance: &mut Pcg32) {
        operate(core.node_mut(), now, chance);
    }
}

impl Laws<Gossip> for GossipLaws {
    fn new(nodes: usize, _: &Config) -> Self {
        Self::of(nodes)
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Gossip>) -> Verdict {
        self.check_incarnations(burst.node, burst.core.node())
    }

    fn missing(&mut self, replicas: &[(NodeId, Time, &Gossip)]) -> Result<Option<String>, Violation> {
        self.compare(&replicas.iter().map(|(id, _, core)| (*id, core.node())).collect::<Vec<_>>())
    }
}
