//! The load of a measurement, as its generators need it.

use std::num::NonZeroU64;
use std::time::Duration;

use qlab_loadgen::arrivals::{Load as Offered, Surge};
use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::run::Spec;

use crate::cluster::fleet::CLIENT;
use crate::common::{machine, resources};
use crate::measure::probes::spread::tracked_one_in;
use crate::plan::{CLOSED_LOOP_PER_S, Load, Point};
use crate::trial::Trial;
use crate::workloads::LastReads;

/// Duration of the load after the window, so that the window's last operations meet the same load as its first. It is
/// longer if the orders that read the replicas at that edge take long.
const COOLDOWN: Duration = Duration::from_millis(300);
/// Length of a slice; shorter if the window would have fewer than `SLICES_MIN`.
const SLICE_MAX: Duration = Duration::from_secs(1);
const SLICES_MIN: u32 = 6;
/// Length of a slice in runs with faults: short enough to time the effects of each fault.
pub(crate) const FAULT_SLICE: Duration = Duration::from_millis(100);
const CONNECT_TIME_MAX: Duration = Duration::from_secs(20);
const GIVE_UP: Duration = Duration::from_secs(10);

/// The load of a measurement.
pub fn spec(trial: &Trial<'_>) -> Spec {
    let (point, warmup) = (trial.point, trial.point.warmup(trial.plan.warmup));
    let load = match point.load {
        Load::Offered(load) => load,
        Load::Saturate => Offered::Closed { outstanding: *point.outstanding_range().start() },
        Load::Capacity(_) | Load::Relative { .. } => unreachable!("a run gives these their rates"),
    };
    let (workload, has_faults) = (point.workload(), !point.faults.is_empty());
    let surges = point.faults.overloads().map(|(fault, factor)| Surge {
        start_ns: nanoseconds(warmup + fault.start),
        length_ns: nanoseconds(fault.duration),
        factor,
    });
    let timeout = point.client_timeout();
    // Clients outwait the loss of a majority. Otherwise operations from before the fault would count as failures of an undisturbed system.
    let losses: Duration = point.faults.losses().map(|(fault, _)| fault.duration).sum();
    // No update of a study is due at an edge of the window, so the window has the planned number.
    let half_gap = point
        .load
        .rate_per_s()
        .filter(|_| point.is_study())
        .map(|per_s| Duration::from_secs_f64(0.5 / per_s));
    Spec {
        client: CLIENT,
        load,
        surges: surges.collect(),
        gather_ns: NonZeroU64::new(1000 * point.gather_us),
        workload: workload.operations().service,
        acquisition: point.machine.acquisition,
        audit: point.audit(warmup),
        mix: point.mix,
        keys: point.keys,
        key_distribution: point.key_distribution,
        values: point.values.clone(),
        sessions: point.connections as usize,
        window: point.window().into(),
        slowdown: point.slowdown(),
        pack: point.pack,
        preload: point.preloads(),
        verify: point.verifies(),
        settle: if let LastReads::EveryKey { after } = workload.last_reads() {
            after
        } else {
            Duration::ZERO
        },
        tracked_one_in: tracked_one_in(trial),
        contexts: point.system.has_contexts(),
        warmup: warmup + half_gap.unwrap_or_default().min(trial.measure() / 2),
        measure: trial.measure(),
        cooldown: if point.is_study() {
            Duration::ZERO
        } else {
            COOLDOWN + point.reading_time() + 2 * trial.control_round_trip()
        },
        slice: if has_faults { FAULT_SLICE } else { slice(trial.measure()) },
        connect_timeout: CONNECT_TIME_MAX,
        timeout,
        give_up: GIVE_UP.max(2 * timeout) + losses,
        seed: trial.seed(),
        entropy: u64::from(std::process::id()),
        first_value_id: 1,
        history_operations_max: resources::operations_max(machine::memory_limit_bytes()),
        ..Spec::default()
    }
}

/// A warning before a run that will end early because all its operations must be known at once and do not fit into memory.
pub fn warning(point: &Point, spec: &Spec) -> Option<String> {
    let rate_per_s = match spec.load {
        Offered::Open { rate_per_s, .. } => rate_per_s,
        Offered::Closed { .. } => CLOSED_LOOP_PER_S,
    };
    let seconds = spec.history_operations_max as f64 / rate_per_s;
    let why = match point.workload().needs_whole_history() {
        _ if !point.has_load() => return None,
        true => point.system.name(),
        false if !point.generator_places.is_empty() => "a load from other hosts",
        false => return None,
    };
    ((spec.warmup + spec.measure + point.faults.added_load()).as_secs_f64() > seconds).then(|| {
        format!(
            "{why} can only be judged with all operations of the run in memory, where {} fit: the load will end after \
             {seconds:.0} s at {rate_per_s:.0} operations per second; choose a shorter window or a lower rate",
            spec.history_operations_max
        )
    })
}

/// The length of a slice. It is rounded up, so that no remainder makes a slice of its own.
fn slice(measure: Duration) -> Duration {
    SLICE_MAX.min(Duration::from_nanos(nanoseconds(measure).div_ceil(u64::from(SLICES_MIN))))
}
