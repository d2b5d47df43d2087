//! Keeps the writes of one measurement out of the latencies of the next.
//!
//! A virtual disk may stall all syncs for about 100 ms, up to two seconds after heavy writing has ended. One such stall sets the 99th
//! percentile of a short measurement at a low rate. The steps of a search do not wait, because a rate that fails is measured again.

use std::time::Duration;

use qlab_report::{Cell, Durability};

use crate::run::plan::Point;

/// Fewest bytes of values, on all replicas together, that count as heavy writing.
const HEAVY_BYTES: f64 = 32e6;
const REST: Duration = Duration::from_millis(2_500);

/// When the disk has rested. Times count from the beginning of the run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DiskRest {
    until: Duration,
}

impl DiskRest {
    /// Notes a measurement that has ended `now`.
    pub(super) fn note(&mut self, cell: &Cell, now: Duration) {
        let writes = cell.judged_ops as f64 * (1.0 - cell.read_fraction);
        let bytes = writes * cell.value_bytes as f64 * f64::from(cell.replicas);
        if cell.durability != Durability::Memory && bytes >= HEAVY_BYTES {
            self.until = now + REST;
        }
    }

    /// How long to wait before this point is measured.
    pub(super) fn left_for(self, point: &Point, now: Duration) -> Duration {
        let shows_latency = point.load.rate_per_s().is_some() && point.objective.is_none();
        if shows_latency { self.until.saturating_sub(now) } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::plan::{Draft, Scalar};

    #[test]
    fn only_an_open_loop_waits_and_only_after_heavy_writing() {
        let left = |judged_ops, load: &str| {
            let (mut rest, mut draft) = (DiskRest::default(), Draft::one_cell());
            let cell = Cell {
                judged_ops,
                value_bytes: 256,
                replicas: 3,
                durability: Durability::Fdatasync,
                ..Cell::default()
            };
            rest.note(&cell, Duration::from_secs(10));
            draft.set("load", vec![Scalar::Text(load.into())]);
            rest.left_for(&draft.finish().unwrap().points[0], Duration::from_secs(11)).as_millis()
        };
        assert_eq!(
            [left(200_000, "open:100"), left(200_000, "closed:8"), left(2_000, "open:100")],
            [1_500, 0, 0]
        );
    }
}
