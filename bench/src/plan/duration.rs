//! About how long a plan takes. The speeds are those of two cores. The time for a system to answer a backlog is unknown, and is left out.

use std::time::Duration;

use qlab_loadgen::arrivals::Load as Offered;

use super::{Load, Plan, Point};
use crate::workloads::LastReads;

/// The pause between a heavy measurement and one of latency. With the start of the replicas and the warm-up, it covers the stalls that
/// follow the first.
pub(crate) const REST: Duration = Duration::from_millis(3_500);
/// Fewest bytes of values, on all replicas together, that make a measurement heavy.
pub(crate) const HEAVY_BYTES: f64 = 32e6;
/// About how many measurements a search for a capacity takes in the first round, and in each later one.
const SEARCH_FIRST: u32 = 14;
const SEARCH_LATER: u32 = 3;
/// About how many measurements confirm a capacity.
const CONFIRMATIONS: f64 = 4.0;
/// About how many closed loops are tried to saturate a system.
const SATURATION_STEPS: f64 = 10.0;
/// Seconds between two turns.
const SWITCH_S: f64 = 0.04;
/// Seconds in turns for each process of a further group. Such clusters start alone, and need more sittings.
const FURTHER_PROCESS_S: f64 = 0.4;
/// Seconds to start and end a cluster and to cool down, further ones for each replica, and further ones for a system from outside.
const START_S: f64 = 0.7;
const REPLICA_START_S: f64 = 0.02;
const OUTSIDER_START_S: f64 = 1.5;
/// Round trips between sites until the clients have found a leader.
const START_ROUND_TRIPS: f64 = 4.0;
/// Operations that a saturated cluster applies in a second, all replicas together. Protocols with signatures and systems from outside are
/// slower by these factors.
const APPLIED_PER_S: f64 = 300e3;
const BYZANTINE_FACTOR: f64 = 3.0;
const OUTSIDER_FACTOR: f64 = 15.0;
/// Bytes of values that all replicas together store in a second.
const STORED_BYTES_PER_S: f64 = 400e6;
/// Operations outstanding while every key is written or read once.
const SWEEP_OUTSTANDING: f64 = 1024.0;
/// The least time of one operation, in seconds.
const OPERATION_S: f64 = 0.5e-3;
/// Operations that the checker judges in a second.
const JUDGED_PER_S: f64 = 2e6;

impl Plan {
    /// About how long the plan takes, without simulated worlds.
    pub fn duration(&self) -> Duration {
        let (mut now_s, mut rested_s) = (0.0_f64, 0.0);
        for slot in self.schedule() {
            let point = &self.points[slot.point];
            let measure = point.measure(self.measure);
            let load_s = (point.warmup(self.warmup) + measure).as_secs_f64();
            let whole_s =
                |load_s| point.overhead_s() + load_s + point.expected_per_s() * load_s / JUDGED_PER_S;
            let one_s = whole_s(load_s);
            if point.objective.is_some() {
                let saturates =
                    self.points.iter().any(|it| it.system == point.system && it.load == Load::Saturate);
                // A search rests about once in each round.
                now_s += one_s
                    * f64::from(if slot.round == 1 && !saturates { SEARCH_FIRST } else { SEARCH_LATER })
                    + REST.as_secs_f64();
                if point.running.is_none() && point.doubled.is_none() {
                    now_s +=
                        whole_s((point.warmup(self.warmup) + super::point::OVERLOAD_MEASURE).as_secs_f64());
                }
                if let Some(window) = self.confirm {
                    let load_s = (point.warmup(self.warmup) + window).as_secs_f64();
                    now_s += CONFIRMATIONS * (whole_s(load_s) + REST.as_secs_f64());
                }
            } else if !point.subject.is_simulated() {
                let turn = self.turn_of(point);
                if point.load == Load::Saturate && (slot.round == 1 || self.precision.is_some()) {
                    now_s += SATURATION_STEPS * turn.map_or(one_s, |turn| turn.as_secs_f64() / 2.0);
                }
                if let Some(turn) = turn {
                    // Clusters start side by side, and have no cool-down.
                    now_s += one_s - START_S + SWITCH_S * measure.div_duration_f64(turn);
                    if slot.round == 1 && point.needs_continuous_window() {
                        now_s += load_s;
                    }
                    now_s += FURTHER_PROCESS_S * f64::from(point.all_processes() - point.processes());
                    continue;
                }
                now_s = if point.load.is_closed() { now_s } else { now_s.max(rested_s) } + one_s;
                let writes = (point.expected_per_s() * load_s + point.swept_keys())
                    * (1.0 - point.mix.read_fraction());
                if writes * point.stored_bytes() >= HEAVY_BYTES {
                    rested_s = now_s + REST.as_secs_f64();
                }
            }
        }
        let planned = Duration::from_secs_f64(now_s);
        self.max_time.map_or(planned, |most| if self.precision.is_some() { most } else { planned.min(most) })
    }
}

impl Point {
    /// The time of a measurement without its load, in seconds.
    fn overhead_s(&self) -> f64 {
        let started = f64::from(self.started_replicas() * u32::from(self.groups));
        let of_outsider =
            if self.system.outsider().is_some() && started > 0.0 { OUTSIDER_START_S } else { 0.0 };
        let sweeps_s = self.swept_keys() / self.rate_per_s(SWEEP_OUTSTANDING);
        let quiet_s = match self.workload().last_reads() {
            LastReads::EveryNode { after } => (self.reading_time() + after).as_secs_f64(),
            LastReads::EveryKey { .. } | LastReads::Nothing => 0.0,
        };
        START_S
            + started * REPLICA_START_S
            + of_outsider
            + START_ROUND_TRIPS * self.round_trip_s()
            + sweeps_s
            + quiet_s
    }

    /// The operations that write every key before the load, and read it afterwards.
    fn swept_keys(&self) -> f64 {
        if self.preloads() { 2.0 * f64::from(self.keys) } else { 0.0 }
    }

    /// The operations per second of its load.
    pub(super) fn expected_per_s(&self) -> f64 {
        let saturated_per_s = self.rate_per_s(f64::MAX);
        match self.load {
            _ if !self.has_load() => 0.0,
            Load::Offered(Offered::Closed { outstanding }) => self.rate_per_s(outstanding.into()),
            Load::Saturate => saturated_per_s,
            load => load.rate_per_s().unwrap_or(saturated_per_s / 2.0).min(saturated_per_s),
        }
    }

    /// The operations per second if so many are outstanding.
    fn rate_per_s(&self, outstanding: f64) -> f64 {
        let factor = match self.system.outsider() {
            Some(_) => OUTSIDER_FACTOR,
            None if self.system.about().tolerates_byzantine => BYZANTINE_FACTOR,
            None => 1.0,
        };
        let by_processors = APPLIED_PER_S / factor / f64::from(self.replicas.max(1));
        by_processors
            .min(STORED_BYTES_PER_S / self.stored_bytes())
            .min(outstanding / (OPERATION_S + self.round_trip_s()))
    }

    /// The bytes of one value on all replicas.
    fn stored_bytes(&self) -> f64 {
        f64::from(self.values.mean()) * f64::from(self.replicas.max(1))
    }

    fn round_trip_s(&self) -> f64 {
        self.round_trip().as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use qlab_report::Run;
    use qlab_report::format::congestion::limiting_share;

    use crate::plan::Draft;

    #[test]
    fn the_estimate_for_each_published_run_is_within_a_factor_of_one_and_a_half() {
        let runs = Run::read_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../results")).unwrap();
        assert!(runs.len() > 10);
        for Run { dir, manifest, cells } in runs {
            let text = std::fs::read_to_string(dir.join("plan.toml")).unwrap();
            let plan = Draft::parse("plan.toml", &text).and_then(Draft::finish).unwrap();
            let ratio = manifest.finished.duration_since(manifest.started).as_secs_f64()
                / plan.duration().as_secs_f64();
            let is_simulated = plan.points.iter().any(|point| point.subject.is_simulated());
            // A prediction takes as long as its threads compute, which a dry run says.
            let is_predicted = cells[0].prediction.is_some();
            // Behind a full congestion window, a backlog grows. The estimate leaves out the time to drain it.
            let congested = cells.iter().filter_map(limiting_share).count();
            let most = if is_predicted || 2 * congested > cells.len() { f64::INFINITY } else { 1.5 };
            assert!(is_simulated || (1.0 / 1.5..=most).contains(&ratio), "{}: {ratio}", plan.name);
        }
    }
}
