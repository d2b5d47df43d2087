//! Converts a measurement to a row: figures, costs per operation, and the time series behind them.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::mix::Class;
use qlab_report::format::cell::Server;
use qlab_report::format::course::Course;
use qlab_report::format::memory::MemoryReading;
use qlab_report::format::operations::Sample;
use qlab_report::format::prediction::Prediction;
use qlab_report::format::quantiles::{is_known, samples};
use qlab_report::{
    Cell, Convergence, CpuByRole, FaultEffect, Freshness, LatencyKind, LatencyRecord, Quantiles, Slice,
    Verdict,
};
use qlab_system::Counter;
use strum::IntoEnumIterator;

use crate::cluster::used::Used;
use crate::common::clock::milliseconds;
use crate::measure::effects::{Loop, describe_outages, effects, outage};
use crate::measure::expected::{expected_cost, expected_latency};
use crate::measure::validity::{Facts, validity};
use crate::measure::{Measurement, busiest, sites};
use crate::plan::{FAILED_TRIES, Load, objective_ns};
use crate::trial::Trial;

/// The row of one measurement.
pub fn cell(trial: &Trial<'_>, measured: &Measurement) -> Cell {
    let (point, recorder, window) = (trial.point, &measured.outcome.recorder, &measured.window);
    let round_trip_ns = qlab_loadgen::clock::nanoseconds(point.round_trip());
    let kind = point.load.rate_per_s().map_or(Loop::Closed, |_| Loop::Open { round_trip_ns });
    // The load of a lost site is gone, so the throughput of all sites could not recover.
    let survivors = sites::survivors(point, measured);
    let planned_faults = effects(&measured.strikes, survivors.as_ref().unwrap_or(recorder), kind);
    let (validity, reasons) = validity(&Facts {
        measured,
        faults: &planned_faults,
        is_open_loop: point.load.rate_per_s().is_some(),
        is_service: point.is_service(),
        gather_ns: 1000 * point.gather_us,
        is_searched: point.objective.is_some(),
        saturates: trial.saturates(),
        round_trip: point.round_trip(),
        has_small_buffers: trial.has_small_buffers(),
        room: (point.window() * point.connections / point.generators).into(),
    });
    let has_outage = measured.strikes.is_empty() && point.is_service() && window.is_continuous();
    let mut counters = own_counters(point.system.counters(), &window.used);
    if point.machine.tries() {
        counters.insert(FAILED_TRIES.name.to_owned(), recorder.total().mismatched);
    }
    let outstanding = match point.load {
        Load::Offered(Offered::Closed { outstanding }) if trial.saturates() => Some(outstanding),
        _ => window.turns.as_ref().and_then(|turns| Some(turns.saturation.as_ref()?.outstanding())),
    };
    let mut cell = Cell {
        interference: measured.interference,
        pauses: measured.pauses,
        memory_peak_bytes: window.used.iter().filter_map(|used| used.memory_peak_bytes).max(),
        activity: window
            .used
            .iter()
            .filter_map(|used| used.activity)
            .reduce(|sum, one| sum.join(one, u64::saturating_add)),
        counters,
        gossip: measured.probed.gossip,
        clock: measured.probed.clock,
        durability: measured.claims.durability.or(point.running.is_none().then_some(point.durability)),
        verdict: measured.judgement.verdict,
        judged_ops: measured.judgement.judged_ops,
        validity,
        reasons,
        faults: if has_outage { Vec::from_iter(outage(recorder, kind)) } else { planned_faults },
        server: window.server.filter(|server| *server != Server::default()),
        by_site: sites::figures(point, measured),
        outstanding,
        ops_per_datagram: ops_per_datagram(measured),
        busiest: busiest::of(trial, measured).rounded(),
        group_leaders: measured
            .leaders
            .iter()
            .filter(|_| point.groups > 1)
            .map(|it| it.map(|node| node as u16))
            .collect(),
        congested_share: busiest::congested_share(trial, measured).filter(|share| share.is_finite()),
        probed_stolen_share: measured.probed_stolen_share.filter(|share| share.is_finite()),
        prediction: measured.prediction.clone().map(Prediction::rounded),
        ..if point.has_load() { of_load(trial, measured) } else { trial.row() }
    };
    [cell.read_ns, cell.write_ns] = sites::reads_and_writes(recorder, cell.operations_per_request);
    let lost = if survivors.is_some() { sites::lost(point) } else { Vec::new() };
    describe_outages(
        &mut cell.faults,
        &measured.strikes,
        survivors.as_ref().unwrap_or(recorder),
        kind,
        |silence| sites::client_ns(measured, silence, |site| !lost.contains(&site)),
    );
    if let Some(turns) = &window.turns {
        cell.set_turns(turns.all.clone());
    }
    if cell.failed() > 0 {
        let slices = slices(&cell, measured);
        qlab_report::format::faults::count_failures(&mut cell, &slices);
    }
    cell
}

/// `None` unless all replicas have counted their datagrams. It is rounded, so that JSON keeps it exactly.
fn ops_per_datagram(measured: &Measurement) -> Option<f64> {
    let datagrams: u64 = measured.window.used.iter().map(|used| used.datagrams).sum::<Option<_>>()?;
    let operations = measured.outcome.recorder.total().completed;
    (datagrams > 0 && operations > 0).then(|| (1e6 * operations as f64 / datagrams as f64).round() / 1e6)
}

/// A row with the figures of the load.
fn of_load(trial: &Trial<'_>, measured: &Measurement) -> Cell {
    let total = measured.outcome.recorder.total();
    let seconds = measured.outcome.recorder.window().len_ns() as f64 / 1e9;
    let operations = total.completed as f64;
    let replicas = &measured.window.used;
    let per_op = |amount: Option<f64>| amount.filter(|_| operations > 0.0).map(|amount| amount / operations);
    let sum = |of: fn(&Used) -> Option<u64>| {
        replicas.iter().map(of).sum::<Option<u64>>().filter(|_| !replicas.is_empty())
    };
    let rate_per_s = trial.point.load.rate_per_s();
    let (counters, counters_before) = (&measured.outcome.counters, &measured.outcome.counters_before);
    let operations_per_request = counters.operations_per_request();
    let quantiles = |kind: LatencyKind, histogram: &Histogram<u64>| {
        Quantiles::of_samples(&kind.stored(histogram), samples(histogram.len(), operations_per_request))
    };
    let hand_overs = measured.outcome.recorder.hand_overs();
    let client_us = measured.outcome.cpu_ns as f64 / 1000.0;
    let replicas_us: f64 = replicas.iter().map(|used| used.cpu_us as f64).sum();
    let [leader_us, follower_us] = match trial.point.system.has_leader() && !trial.point.has_one_leader() {
        true => busiest_cpu_us(replicas),
        false => [true, false].map(|leads| mean_cpu_us(replicas, leads)),
    };
    let leader = sites::leader(measured);
    let site_of = |leader: usize| Some(trial.point.placement.as_ref()?.replicas[leader].clone());
    let expected = expected_latency(trial.point, leader);
    let expected_cost = expected_cost(trial.point);
    let visibility = measured.probed.visibility.as_ref();
    let tail = measured.explained.as_ref().and_then(|explained| explained.tail);
    // Only a linearizable history shows that a write is visible when it is answered.
    let answered_writes = (measured.judgement.verdict == Verdict::Linearizable)
        .then(|| &measured.outcome.recorder.class(Class::Write).response);
    let visible_ns = visibility.map(|it| &it.visible_ns).or(answered_writes);
    // It is rounded, so that JSON keeps it exactly.
    let futile_share = |class| {
        let record = measured.outcome.recorder.class(class);
        (record.answered > 0).then(|| (1e6 * record.mismatched as f64 / record.answered as f64).round() / 1e6)
    };
    let freshness = Freshness {
        repairs_per_op: per_op(sum(|used| used.repairs).map(|repairs| repairs as f64)),
        ..measured.freshness.clone()
    };
    Cell {
        offered_per_s: rate_per_s,
        throughput_per_s: (seconds > 0.0).then(|| operations / seconds),
        leader_site: leader.and_then(site_of),
        expected_p50_ns: expected.map(|latency| latency.as_nanos() as u64),
        response_ns: quantiles(LatencyKind::Response, &total.response),
        objective_ns: trial
            .point
            .objective
            .and_then(|objective| objective_ns(objective, &total, operations_per_request)),
        service_ns: quantiles(LatencyKind::Service, &total.service),
        lag_ns: quantiles(LatencyKind::Lag, &total.lag),
        hand_off_ns: quantiles(LatencyKind::HandOff, &hand_overs.hand_off),
        freed_ns: quantiles(LatencyKind::Freed, &hand_overs.freed),
        tail_cause: tail.map(|tail| tail.shares.ranked()[0].0),
        tail,
        errors: total.errors + total.unsent,
        unknown: total.unknown,
        retries: Some(counters.retries - counters_before.retries),
        refusals: Some(counters.busy - counters_before.busy),
        redirects: Some(counters.redirects - counters_before.redirects),
        cpu_us_per_op: per_op((!replicas.is_empty()).then_some(client_us + replicas_us)),
        cpu_us_per_op_by_role: CpuByRole {
            client: per_op(Some(client_us)),
            leader: per_op(leader_us),
            follower: per_op(follower_us),
        },
        operations_per_request,
        // The reads of a set or a counter have no single value.
        empty_reads_share: futile_share(Class::Read).filter(|_| trial.point.object_kind().is_none()),
        failed_swaps_share: futile_share(if trial.point.system.writes_once() {
            Class::Write
        } else {
            Class::ReadModifyWrite
        }),
        by_size: super::sizes::figures(
            &trial.point.values,
            &measured.outcome.recorder,
            operations_per_request,
        ),
        profile: measured.profile.figures(total.completed),
        fsyncs_per_op: per_op(sum(|used| used.syncs).map(|syncs| syncs as f64)),
        messages_per_op: per_op(sum(|used| used.messages).map(|messages| messages as f64)),
        bytes_per_op: per_op(sum(|used| used.bytes).map(|bytes| bytes as f64)),
        signatures_per_op: per_op(sum(|used| used.signatures).map(|signatures| signatures as f64)),
        expected_messages_per_op: expected_cost.map(|cost| cost.messages),
        expected_fsyncs_per_op: expected_cost.map(|cost| cost.syncs),
        expected_signatures_per_op: expected_cost.and_then(|cost| cost.signatures),
        round_trips_per_decision: round_trips_per_decision(replicas),
        visible_ns: visible_ns.map(|it| quantiles(LatencyKind::Visible, it)).unwrap_or_default(),
        convergence: Convergence {
            after_load_ns: measured.window.converged_after_ns,
            ..visibility.map(|it| it.convergence).unwrap_or_default()
        },
        // A study has no reads but the last ones.
        freshness: if trial.point.is_study() { Freshness::default() } else { freshness },
        ..trial.row()
    }
}

/// The sums of the counters that a protocol declares. One that no replica reports is left out.
fn own_counters(declared: &[Counter], used: &[Used]) -> BTreeMap<String, u64> {
    let sum =
        |name| used.iter().filter_map(|used| used.counters.get(name).copied()).reduce(u64::saturating_add);
    declared.iter().filter_map(|counter| Some((counter.name.to_owned(), sum(counter.name)?))).collect()
}

/// Mean number of round trips for a decision, if decisions are counted and there was one.
fn round_trips_per_decision(used: &[Used]) -> Option<f64> {
    let total = |of: fn(&Used) -> Option<u64>| used.iter().map(of).sum::<Option<u64>>();
    let decisions = total(|used| used.decisions).filter(|decisions| *decisions > 0)?;
    Some(total(|used| used.round_trips)? as f64 / decisions as f64)
}

/// The histograms behind a row, one for each class of operations and kind of latency.
pub fn latencies(cell: &Cell, measured: &Measurement, start: Duration) -> Vec<LatencyRecord> {
    let recorder = &measured.outcome.recorder;
    let length = Duration::from_nanos(recorder.window().len_ns());
    let of_class = |class| {
        let record = recorder.class(class);
        let histograms = [
            (LatencyKind::Response, &record.response),
            (LatencyKind::Service, &record.service),
            (LatencyKind::Lag, &record.lag),
        ];
        histograms.map(|(kind, histogram)| (class, kind, histogram))
    };
    let hand_overs = recorder.hand_overs();
    let of_locks = [
        (Class::Lock, LatencyKind::HandOff, &hand_overs.hand_off),
        (Class::Lock, LatencyKind::Freed, &hand_overs.freed),
    ];
    let visible =
        measured.probed.visibility.iter().map(|it| (Class::Write, LatencyKind::Visible, &it.visible_ns));
    let all = Class::iter().flat_map(of_class).chain(of_locks).chain(visible);
    let measured = all.filter(|(.., histogram)| !histogram.is_empty());
    let record = |(class, kind, histogram): (Class, LatencyKind, &Histogram<u64>)| LatencyRecord {
        key: cell.key(),
        class: class.name().into(),
        kind,
        start,
        length,
        histogram: kind.stored(histogram),
    };
    measured.map(record).collect()
}

/// What happened during a continuous window; `None` unless its latency is explained.
pub fn course(cell: &Cell, measured: &Measurement) -> Option<Course> {
    let course = measured
        .explained
        .as_ref()
        .filter(|explained| explained.tail.is_some() && measured.window.is_continuous())?
        .course
        .clone();
    Some(Course { system: cell.system.clone(), cell: cell.cell.clone(), round: cell.round, ..course })
}

/// The sample of the operations of a continuous window. Only the first round of a fixed load has one, and
/// later rounds in which operations failed.
pub fn sample(cell: &Cell, measured: &Measurement) -> Option<Sample> {
    let is_kept = cell.place.steps.is_empty()
        && (cell.round == 1 || cell.failed() > 0)
        && !measured.sample.is_empty()
        && measured.window.is_continuous();
    let Cell { system, cell, round, .. } = cell;
    is_kept.then(|| Sample {
        system: system.clone(),
        cell: cell.clone(),
        round: *round,
        operations: measured.sample.clone(),
    })
}

/// The memory of the replicas over time.
pub(crate) fn memory(cell: &Cell, measured: &Measurement) -> impl Iterator<Item = MemoryReading> {
    measured.memory_peaks.iter().map(|&(at, memory_peak_bytes)| MemoryReading {
        system: cell.system.clone(),
        cell: cell.cell.clone(),
        round: cell.round,
        at_ms: milliseconds(at),
        memory_peak_bytes,
    })
}

/// The time series behind a row. Each turn is a slice.
pub fn slices(cell: &Cell, measured: &Measurement) -> Vec<Slice> {
    let recorder = &measured.outcome.recorder;
    let (mut turns, mut end_ns) = (measured.window.counted_turns(), 0);
    let slices = recorder.slices().iter().map(|slice| {
        let start_ns = end_ns;
        end_ns = recorder
            .window()
            .len_ns()
            .min(start_ns + turns.next().map_or(recorder.slice_ns(), |turn| turn.length_ns));
        let quantile = |per_mille: u64| {
            let known = is_known(samples(slice.response.len(), cell.operations_per_request), per_mille);
            known.then(|| slice.response.value_at_quantile(per_mille as f64 / 1000.0))
        };
        Slice {
            system: cell.system.clone(),
            cell: cell.cell.clone(),
            round: cell.round,
            at_ms: (start_ns / 1_000_000).cast_signed(),
            // Both ends are rounded, so that the lengths add up to the window.
            length_ms: end_ns / 1_000_000 - start_ns / 1_000_000,
            operations: slice.completed,
            response_p50_ns: quantile(500),
            response_p99_ns: quantile(990),
            response_max_ns: (!slice.response.is_empty()).then(|| slice.response.max()),
            errors: Some(slice.errors),
            unknown: Some(slice.unknown),
            faults: active(&cell.faults, start_ns, end_ns),
        }
    });
    slices.collect()
}

/// The faults that last during this part of the window, or during a piece of it.
fn active(faults: &[FaultEffect], start_ns: u64, end_ns: u64) -> String {
    let lasts = |fault: &&FaultEffect| {
        fault.at_ns.is_some_and(|at_ns| at_ns < end_ns)
            && fault.until_ns.is_none_or(|until_ns| until_ns > start_ns)
    };
    faults.iter().filter(lasts).map(|fault| &fault.kind[..]).collect::<Vec<_>>().join(" ")
}

/// The processor time of the busiest replica, and the mean of the others.
fn busiest_cpu_us(used: &[Used]) -> [Option<f64>; 2] {
    let times_us = || used.iter().map(|used| used.cpu_us as f64);
    let busiest_us = times_us().reduce(f64::max);
    let of_others = |busiest_us| (times_us().sum::<f64>() - busiest_us) / (used.len() - 1) as f64;
    [busiest_us, busiest_us.filter(|_| used.len() > 1).map(of_others)]
}

fn mean_cpu_us(used: &[Used], leads: bool) -> Option<f64> {
    let of_role: Vec<f64> =
        used.iter().filter(|used| used.leads == Some(leads)).map(|used| used.cpu_us as f64).collect();
    (!of_role.is_empty()).then(|| of_role.iter().sum::<f64>() / of_role.len() as f64)
}
