//! All that rounds and searches need of processes, hosts and clocks.

use std::time::Duration;

use super::job::{Job, Measured, Row};
use super::results::Results;
use crate::plan::{Plan, Point};

/// Makes measurements: with [clusters](super::clusters), or in tests from a script.
pub(super) trait Measurer {
    /// Why a point cannot be measured on the hosts of this run, as a remark.
    fn obstacle(&self, point: &Point) -> Option<String>;

    /// Measures one job without a pause. `results` gets only remarks, because not every such row is stored.
    fn continuous(&mut self, plan: &Plan, job: &Job, results: &mut Results<'_>) -> anyhow::Result<Measured>;

    /// Measures jobs in turns of this length. It adds each row to `results` as soon as its cluster has ended,
    /// so a later failure does not lose it. A job without a complete cycle has no row, unless its guarantee
    /// was violated.
    fn interleaved(
        &mut self,
        plan: &Plan,
        jobs: &[&Job],
        length: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<Vec<Option<Row>>>;

    /// Says how often the next measurements were made before with a wrong leader.
    fn set_repeats(&mut self, repeats: u32);

    /// Waits until earlier measurements can no longer raise a latency.
    fn wait_for_rest(&mut self);

    /// Waits until the connections to all hosts work, and forgets their earlier trouble.
    fn reconnect(&mut self) -> anyhow::Result<()>;

    /// How a connection to a host has broken or stalled since [`reconnect`](Self::reconnect), if one has.
    fn take_trouble(&mut self) -> Option<String>;
}
