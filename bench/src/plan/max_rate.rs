//! `--max-rate`: a limit for the rates of all loads of a plan.

use super::{Load, Plan, Point};

/// The lowest rate of a search, in operations per second.
pub(crate) const RATE_PER_S_MIN: f64 = 100.0;
/// Longest time that writing every key may take at the limit, in seconds. A load generator allows five minutes.
const SWEEP_S_MAX: f64 = 240.0;

impl Plan {
    /// Sets the limit. The error names a load that could exceed it.
    pub fn limit_rates(&mut self, max_per_s: f64) -> Result<(), String> {
        self.points.iter().filter(|point| point.has_load()).try_for_each(|point| check(point, max_per_s))?;
        self.max_rate_per_s = Some(max_per_s);
        Ok(())
    }
}

fn check(point: &Point, max_per_s: f64) -> Result<(), String> {
    let (load, factor) = (point.load, point.faults.peak_factor());
    match (load, load.rate_per_s().map(|per_s| factor * per_s)) {
        (Load::Capacity(_), _) if max_per_s < RATE_PER_S_MIN => {
            Err(format!("a search needs at least {RATE_PER_S_MIN} per second"))
        }
        (Load::Offered(_) | Load::Saturate | Load::Relative { .. }, None) => {
            Err(format!("the load {load} has no fixed rate: choose one such as open:{max_per_s}"))
        }
        (_, Some(per_s)) if per_s > max_per_s => {
            Err(format!("the load {load} offers up to {per_s} per second: lower it"))
        }
        _ if point.running.is_some()
            && f64::from(point.keys) * f64::from(point.generators) > SWEEP_S_MAX * max_per_s =>
        {
            Err(format!(
                "writing {} keys at this rate would take more than {SWEEP_S_MAX} s: lower --keys",
                point.keys
            ))
        }
        _ => Ok(()),
    }
}
