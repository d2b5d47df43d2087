//! What the simulator must know: configurations, and an invariant beside those of every system.

use std::time::Duration;

use qlab_kernel::Lsn;
use qlab_simulator::Subject;
use qlab_simulator::laws::{Laws, ObservedBurst, Verdict, Violation};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::chain::{Chain, Config};

const DURABLE_EVERYWHERE: &str = "H1 an executed entry is durable on all replicas";

impl Subject for Chain {
    type Laws = DurableEverywhere;

    fn config(chance: &mut Pcg32, _nodes: usize) -> Config {
        Config {
            window_entries: 1 << chance.random_range(0..6),
            retry_interval: Duration::from_millis(chance.random_range(10..200)),
        }
    }

    fn convergence_timeout(_: &Config) -> Duration {
        Duration::from_secs(10)
    }

    /// No replica may lose its disk, because nothing repairs the chain.
    fn faulty_max(_nodes: usize, _: &Config) -> usize {
        0
    }
}

/// The last durable record of each replica.
pub struct DurableEverywhere(Vec<Lsn>);

impl Laws<Chain> for DurableEverywhere {
    fn new(nodes: usize, _: &Config) -> Self {
        Self(vec![Lsn::ZERO; nodes])
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.0[process] = durable;
        Ok(())
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Chain>) -> Verdict {
        let executed = burst.core.executed();
        let Some(lagging) = self.0.iter().position(|durable| durable.0 < executed.0) else { return Ok(()) };
        let what =
            format!("replica {} executed entry {executed}, which replica {lagging} may lose", burst.node);
        Err(Violation { law: DURABLE_EVERYWHERE, what })
    }
}

#[cfg(all(test, feature = "mutants"))]
mod tests {
    use qlab_simulator::campaign::schedule;
    use qlab_simulator::{Setup, attempt};

    use super::*;

    #[test]
    fn the_invariant_holds_and_finds_the_seeded_bug() {
        let broken_law = || {
            let world = |seed| {
                attempt(&schedule::<Chain>(seed, "swarm".parse().unwrap()), &Setup::<Chain>::default())
            };
            (0..20).find_map(|seed| world(seed).violation).map(|violation| violation.law)
        };
        assert_eq!(broken_law(), None);
        qlab_kernel::mutants::activate(Some("chain: an entry is passed on before it is durable"));
        assert_eq!(broken_law(), Some(DURABLE_EVERYWHERE));
    }
}
