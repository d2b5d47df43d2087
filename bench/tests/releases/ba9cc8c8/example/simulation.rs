//! What the simulator must know: configurations, and an invariant beside those of every system.

use std::time::Duration;

use qlab_engine::laws::{Laws, ObservedBurst, Verdict, broken};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::{Mutant, mutant};
use qlab_engine::{Description, Subject};
use qlab_kernel::Lsn;
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::chain::{Chain, Config};

const DURABLE_EVERYWHERE: &str = "H1 an executed entry is durable on all replicas";

impl Subject for Chain {
    type Laws = DurableEverywhere;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = &[mutant("chain: an entry is sent early", &["H1"])];

    fn config(chance: &mut Pcg32, _nodes: usize) -> Config {
        Config {
            window_entries: 1 << chance.random_range(0..6),
            retry_interval: Duration::from_millis(chance.random_range(10..200)),
        }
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
        broken(DURABLE_EVERYWHERE, what)
    }
}

#[cfg(feature = "mutants")]
#[test]
fn the_invariant_finds_the_seeded_bug() {
    let mut matrix = qlab_engine::mutants::Matrix::default();
    Chain::MUTANTS.iter().for_each(|mutant| matrix.search(mutant));
    assert!(matrix.failures.is_empty(), "{:#?}", matrix.failures);
}
