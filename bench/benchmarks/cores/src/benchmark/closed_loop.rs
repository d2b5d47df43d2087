//! The benchmarks `core/SYSTEM/closed:N`. One iteration completes N operations.

use std::time::Duration;

use criterion::{Criterion, SamplingMode, Throughput};
use qlab_node::systems;
use qlab_os::clock::monotonic_ns;
use qlab_system::Keys;

use crate::{Cost, Harness, Load};

pub(super) const KEYS: u32 = 10_000;
pub(super) const OUTSTANDING: [u32; 3] = [1, 64, 4096];
/// Registers that are written once would fill the memory, so their cluster is replaced after so many
/// operations.
const WRITE_ONCE_OPERATIONS_MAX: u64 = 1 << 20;

/// One system under one load.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Case {
    pub(super) system: &'static str,
    pub(super) outstanding: u32,
}

/// The running cluster of a case.
pub(super) struct ClosedLoop {
    case: Case,
    harness: Harness,
    is_write_once: bool,
    operations: u64,
}

impl ClosedLoop {
    pub(super) fn start(case: Case) -> Self {
        let load = Load { keys: KEYS, outstanding: case.outstanding, read_fraction: 0.5 };
        let mut harness = Harness::start(case.system, load, monotonic_ns);
        // The first answers include the cost of filling the pipeline.
        harness.run(case.outstanding.into());
        harness.take_cost();
        let is_write_once = systems::about(case.system).is_ok_and(|about| about.keys == Keys::WriteOnce);
        Self { case, harness, is_write_once, operations: 0 }
    }

    /// Completes at least as many operations as are outstanding. The cost is in nanoseconds.
    pub(super) fn iterate(&mut self) -> Cost {
        if self.is_write_once && self.operations >= WRITE_ONCE_OPERATIONS_MAX {
            *self = Self::start(self.case);
        }
        self.harness.run(self.case.outstanding.into());
        let cost = self.harness.take_cost();
        self.operations += cost.operations;
        cost
    }

    /// The time of the replicas for so many iterations. Answers come in batches, so it is scaled to their
    /// number.
    fn time_of(&mut self, iterations: u64) -> Duration {
        let operations = iterations * u64::from(self.case.outstanding);
        let mut cost = Cost::default();
        while cost.operations < operations {
            cost += self.iterate();
        }
        Duration::from_nanos((cost.per_operation() * operations as f64) as u64)
    }
}

/// Returns the cases that criterion has run.
pub(super) fn measure(criterion: &mut Criterion) -> Vec<Case> {
    let mut selected = Vec::new();
    for system in crate::systems() {
        let mut group = criterion.benchmark_group(format!("core/{system}"));
        // Short samples would miss periodic work, such as snapshots.
        group.sampling_mode(SamplingMode::Flat);
        for outstanding in OUTSTANDING {
            let case = Case { system, outstanding };
            let mut running = None;
            group.throughput(Throughput::Elements(outstanding.into()));
            group.bench_function(format!("closed:{outstanding}"), |bencher| {
                let running = running.get_or_insert_with(|| ClosedLoop::start(case));
                bencher.iter_custom(|iterations| running.time_of(iterations));
            });
            if running.is_some() {
                selected.push(case);
            }
        }
        group.finish();
    }
    selected
}
