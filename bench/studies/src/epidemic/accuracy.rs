//! How often SWIM wrongly takes live nodes for dead when messages are lost: measured and expected.

use qlab_gossip::Config;

use super::{Network, World};

/// Results of probes among nodes that are all alive.
#[derive(Clone, Copy, Debug)]
pub struct Errors {
    /// Probes, one for each node and period.
    pub probes: u64,
    /// Probes without an answer.
    pub unanswered: u64,
    /// Times that a live node was declared dead, each after it had time to refute the suspicion.
    pub declared_dead: u64,
}

/// Runs this many periods of the default configuration, in which all nodes are alive.
#[must_use]
pub fn errors(nodes: usize, loss_percent: u32, periods: u32, seed: u64) -> Errors {
    let config = Config::default();
    let time = config.probe_interval * periods;
    let mut world = World::new(nodes, config, Network { loss_percent, ..Network::RELIABLE }, seed, false);
    world.run(time);
    let mut errors = Errors { probes: 0, unanswered: 0, declared_dead: 0 };
    for node in world.running() {
        let counters = node.membership().counters();
        errors.probes += counters.probes;
        errors.unanswered += counters.unanswered;
        errors.declared_dead += counters.declared_dead;
    }
    errors
}

/// Expected share of unanswered probes of live nodes, if a message arrives with probability q. The ping or its answer is lost
/// with probability 1 − q². At least one of the four messages through a proxy is lost with 1 − q⁴, and for all k proxies with (1
/// − q⁴)ᵏ. The result is the product (SWIM §3.1, where q is the share of live nodes).
#[must_use]
pub fn expected_unanswered(loss_percent: u32, proxies: i32) -> f64 {
    let q = 1.0 - f64::from(loss_percent) / 100.0;
    (1.0 - q.powi(2)) * (1.0 - q.powi(4)).powi(proxies)
}
