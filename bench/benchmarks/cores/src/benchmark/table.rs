//! The systems side by side.
//!
//! Criterion measures the last system a minute after the first, and a machine's speed can change meanwhile.
//! So the table has a measurement of its own, in which the systems of a column are interleaved.

use std::fmt;
use std::time::Duration;

use qlab_os::clock::monotonic_ns;

use super::closed_loop::{Case, ClosedLoop, KEYS, OUTSTANDING};
use crate::{Cost, systems};

/// Measured turns of each case. A third as many precede them, as a warm-up.
pub(super) const CYCLES: u32 = 12;
const TURN: Duration = Duration::from_millis(50);

pub(super) struct Table {
    costs_ns: Vec<(Case, Cost)>,
}

impl Table {
    pub(super) fn measure(cases: &[Case], cycles: u32) -> Self {
        let mut costs_ns = Vec::new();
        for outstanding in OUTSTANDING {
            let column: Vec<_> = cases.iter().copied().filter(|it| it.outstanding == outstanding).collect();
            let mut loops: Vec<_> = column.iter().copied().map(ClosedLoop::start).collect();
            interleave(&mut loops, cycles / 3);
            costs_ns.extend(column.into_iter().zip(interleave(&mut loops, cycles)));
        }
        Self { costs_ns }
    }

    fn time_us(&self, wanted: Case) -> Option<f64> {
        let (_, cost) = self.costs_ns.iter().find(|(case, _)| *case == wanted)?;
        Some(cost.per_operation() / 1000.0)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "Mean µs per operation in all replicas together: values of 256 B, half reads, {KEYS} keys."
        )?;
        writeln!(f, "Measured again, with the systems interleaved in turns of {} ms.\n", TURN.as_millis())?;
        write!(f, "{:<13}", "system")?;
        for outstanding in OUTSTANDING {
            write!(f, "{:>13}", format!("closed:{outstanding}"))?;
        }
        writeln!(f)?;
        for system in systems() {
            let times = OUTSTANDING.map(|outstanding| self.time_us(Case { system, outstanding }));
            if times.iter().all(Option::is_none) {
                continue;
            }
            write!(f, "{system:<13}")?;
            for time in times {
                match time {
                    Some(time) => write!(f, "{time:>13.2}")?,
                    None => write!(f, "{:>13}", "-")?,
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

fn interleave(loops: &mut [ClosedLoop], cycles: u32) -> Vec<Cost> {
    let mut costs = vec![Cost::default(); loops.len()];
    for _ in 0..cycles {
        for (running, cost) in loops.iter_mut().zip(&mut costs) {
            let end_ns = monotonic_ns() + TURN.as_nanos() as u64;
            loop {
                *cost += running.iterate();
                if monotonic_ns() >= end_ns {
                    break;
                }
            }
        }
    }
    costs
}
