//! Whether a row is a valid measurement, and the reasons for doubt.
//!
//! In a cell with faults, the effects of the faults are the measurement. There, steadiness and errors are checked before the
//! first fault. The generator's lag is checked at its median, because its tail consists of operations that waited for an
//! unavailable system.
//!
//! In turns, a busy or drifting machine meets all rows alike, and widens the intervals of their ratios. There, a row is steady unless it
//! falls behind an open loop in most turns, or a continuous window contradicts its turns. Late requests and silences of disturbed cycles stay in its figures, and give it no mark.

mod silence;

use std::time::Duration;

use qlab_loadgen::recorder::{Recorder, Slice};
use qlab_report::analysis::capacity::GOODPUT_MIN;
use qlab_report::analysis::disturbance::noise_share;
use qlab_report::format::numbers::nanoseconds;
use qlab_report::format::quantiles::samples;
use qlab_report::format::turn::Turn;
use qlab_report::{Cell, FaultEffect, Reason, Validity, Verdict};

use crate::common::processors::FOREIGN_SHARE_MAX;
use crate::measure::Measurement;
use crate::measure::effects::undisturbed_slices;

/// Share of one processor above which the generator's thread is busy. In a closed loop, it then counts as the bottleneck.
const GENERATOR_CPU_SHARE_MAX: f64 = 0.9;
/// The median lag above which a busy generator is the bottleneck of an open loop. It can be busy and still on time.
const GENERATOR_LAG_NS_MAX: u64 = 1_000_000;
/// Share of the time above which a full window of the generator has set the p99, or the throughput.
const HELD_SHARE_MAX: f64 = 0.01;
/// Errors and unknown outcomes per operation above which a row is suspect.
const ERROR_SHARE_SUSPECT: f64 = 0.001;
/// Errors and unknown outcomes per operation above which a row is invalid.
const ERROR_SHARE_INVALID: f64 = 0.01;
/// Fewest samples for a 99th percentile that rests on at least ten of them.
const SAMPLES_MIN: u64 = 1000;
/// Difference between the first and the last third of the window above which it was not steady.
const DRIFT_MAX: f64 = 0.2;
/// Operations that may be in progress at the edge of a window or slice, however low the rate is.
const IN_PROGRESS_MAX: u64 = 3;
/// Round trips between sites that an undisturbed operation may take.
const OPERATION_ROUND_TRIPS: u32 = 4;
/// Factor by which the median response time may grow from the first to the last third of the window.
const GROWTH_MAX: f64 = 2.0;
/// A growth by less is no reason for doubt, whatever the factor: small virtual machines often pause for 10 to 20 ms.
const GROWTH_NS_MIN: u64 = 20_000_000;
/// Largest error of the host machines' clocks, as a share of the median response or of another time that they measured.
const CLOCK_ERROR_MAX: f64 = 0.1;
/// Mean number of concurrent values of a key above which a remark explains them.
const SIBLINGS_MAX: f64 = 2.0;
/// Longest delay of a fault that is no reason for doubt.
const FAULT_LATE_NS_MAX: u64 = 100_000_000;
/// The reasons that also apply where the figures are those of a probe, and not those of clients.
const OF_EVERY_ROW: [Reason; 4] = [Reason::MachineBusy, Reason::Clock, Reason::Unchecked, Reason::Stopped];

/// The facts that determine the validity of a row.
pub struct Facts<'a> {
    /// The measurement.
    pub measured: &'a Measurement,
    /// The effects of its faults; empty without faults.
    pub faults: &'a [FaultEffect],
    /// Whether the load is an open loop.
    pub is_open_loop: bool,
    /// Whether the row measures how a system serves its clients.
    pub is_service: bool,
    /// Whether the row is a step of a search, which must know if the load generator was delayed.
    pub(crate) is_searched: bool,
    /// Whether its load is `saturate`.
    pub(crate) saturates: bool,
    /// The longest round trip between its sites. A system that orders one batch in each may be silent for so long.
    pub(crate) round_trip: Duration,
    /// Whether a kernel grants smaller socket buffers than the transport asks for.
    pub(crate) has_small_buffers: bool,
    /// The operations that the windows of a load generator hold.
    pub(crate) room: u64,
    /// The longest time for which the load holds an arrival back on purpose.
    pub(crate) gather_ns: u64,
}

/// The validity of a row, and the reasons for doubt.
pub fn validity(facts: &Facts<'_>) -> (Validity, Vec<Reason>) {
    let outcome = &facts.measured.outcome;
    let (total, window) = (outcome.recorder.total(), outcome.recorder.span());
    let failed = facts.failed_share();
    let generator_share = outcome.busiest_cpu_ns as f64 / facts.measured.window.length.as_nanos() as f64;
    let answered = samples(total.answered, outcome.counters.operations_per_request());
    let verdict = facts.measured.judgement.verdict;
    let is_noisy =
        !facts.is_searched && facts.measured.window.counted_turns().any(|turn| turn.noise.is_some());
    let doubts = [
        (
            generator_share > GENERATOR_CPU_SHARE_MAX && (!facts.is_open_loop || facts.lags())
                || is_held_back(facts.measured),
            Reason::GeneratorBound,
        ),
        (facts.is_late() && !is_noisy, Reason::LateSend),
        (!facts.is_steady(), Reason::NotSteady),
        (failed > ERROR_SHARE_SUSPECT, Reason::Errors),
        (answered < SAMPLES_MIN, Reason::LowSamples),
        (
            facts.measured.window.is_continuous()
                && noise_share(&facts.measured.interference, facts.measured.probed_stolen_share)
                    > Some(FOREIGN_SHARE_MAX)
                || facts.overflows_small_buffers(),
            Reason::MachineBusy,
        ),
        (clock_error(facts.measured).is_some() || has_vague_clocks(facts.measured), Reason::Clock),
        (facts.faults.iter().any(is_missed), Reason::FaultMissed),
        (matches!(verdict, Verdict::Unknown | Verdict::Unchecked), Reason::Unchecked),
        (silence::is_doubt(facts, is_noisy), Reason::Silence),
        (outcome.stopped, Reason::Stopped),
        (outcome.handed_over_ns.is_some_and(|at_ns| at_ns < window.end_ns), Reason::JudgeBusy),
        (falls_behind(facts.measured), Reason::FallsBehind),
    ];
    let applies = |reason: &Reason| facts.is_service || OF_EVERY_ROW.contains(reason);
    let reasons: Vec<Reason> =
        doubts.into_iter().filter_map(|(doubt, reason)| doubt.then_some(reason)).filter(applies).collect();
    let is_invalid = facts.is_service && failed > ERROR_SHARE_INVALID
        || reasons.iter().any(|reason| matches!(reason, Reason::Unchecked | Reason::Stopped));
    let validity = match reasons.is_empty() {
        _ if is_invalid => Validity::Invalid,
        true => Validity::Valid,
        false => Validity::Suspect,
    };
    (validity, reasons)
}

/// Whether the generator's window of unanswered requests was full although the system had no long queue.
fn is_held_back(measured: &Measurement) -> bool {
    let recorder = &measured.outcome.recorder;
    recorder.held_ns() as f64 > HELD_SHARE_MAX * recorder.window().len_ns() as f64
}

/// Adds a doubt that another measurement of the run has raised.
pub(crate) fn mark(cell: &mut Cell, reason: Reason) {
    if !cell.reasons.contains(&reason) {
        cell.reasons.push(reason);
    }
    if cell.validity == Validity::Valid {
        cell.validity = Validity::Suspect;
    }
}

/// Whether the time until a write is visible grows, or would grow without the pauses between turns.
fn falls_behind(measured: &Measurement) -> bool {
    measured.probed.visibility.as_ref().is_some_and(|it| it.grows || measured.window.needs_pauses)
}

/// Whether the clocks of the replicas' host machines are too uncertain for the times that the probe measured.
fn has_vague_clocks(measured: &Measurement) -> bool {
    measured.probe_clock_error.is_some_and(|share| share > CLOCK_ERROR_MAX)
}

/// Figures for the reasons that no column of a row explains.
pub fn remarks(cell: &Cell, measured: &Measurement) -> Vec<String> {
    let silence = silence::remark(cell, measured);
    let clock = clock_error(measured).map(|error_ns| {
        let error = nanoseconds(error_ns as f64);
        format!("the clocks of the load generators are known to within {error}: the verdict ignores the order of operations that are closer")
    });
    let siblings =
        cell.freshness.values_per_read.filter(|count| *count > SIBLINGS_MAX && cell.read_fraction <= 0.0);
    let siblings = siblings.map(|count| {
        format!(
            "each key holds {count:.1} concurrent values at the end, and every write sends all of them. Use more keys, add reads \
             with --read-fraction, or set dynamo.conflicts = \"last-writer-wins\" in a plan"
        )
    });
    let held = is_held_back(measured).then(|| {
        "the load generator had as many unanswered requests as it allows, so the system may take a higher load".to_owned()
    });
    silence.into_iter().chain(held).chain(clock).chain(siblings).collect()
}

/// The uncertainty of the load generators' clocks, if it is long compared with the median response.
fn clock_error(measured: &Measurement) -> Option<u64> {
    let response = measured.outcome.recorder.total().response;
    let median_ns = response.value_at_quantile(0.5) as f64;
    measured.clock_error_ns.filter(|error_ns| *error_ns as f64 > CLOCK_ERROR_MAX * median_ns)
}

/// The slices before the first fault.
fn undisturbed(measured: &Measurement) -> &[Slice] {
    let recorder = &measured.outcome.recorder;
    &recorder.slices()[..undisturbed_slices(&measured.strikes, recorder).min(recorder.slices().len())]
}

impl Facts<'_> {
    fn recorder(&self) -> &Recorder {
        &self.measured.outcome.recorder
    }

    /// Share of the operations that did not succeed.
    fn failed_share(&self) -> f64 {
        let (failed, offered) = if self.faults.is_empty() {
            let total = self.recorder().total();
            (total.errors + total.unknown + total.unsent, total.offered())
        } else {
            let undisturbed = undisturbed(self.measured);
            let errors: u64 = undisturbed.iter().map(|slice| slice.errors).sum();
            // An operation of the last slices may still have waited when the fault struck. If it is not sent again, as with products, the fault
            // makes its outcome unknown.
            let in_progress = 1
                + (OPERATION_ROUND_TRIPS * self.round_trip)
                    .as_nanos()
                    .div_ceil(self.recorder().slice_ns().into()) as usize;
            let unknown: u64 = undisturbed.iter().rev().skip(in_progress).map(|slice| slice.unknown).sum();
            (errors + unknown, undisturbed.iter().map(|slice| slice.offered).sum())
        };
        failed as f64 / offered.max(1) as f64
    }

    /// Faults fill buffers of any size.
    fn overflows_small_buffers(&self) -> bool {
        self.has_small_buffers
            && self.faults.is_empty()
            && self.measured.interference.dropped_datagrams > Some(0)
    }

    /// Whether the generator has not kept up with its schedule.
    fn lags(&self) -> bool {
        self.recorder().total().lag.value_at_quantile(0.5).saturating_sub(self.gather_ns)
            > GENERATOR_LAG_NS_MAX
    }

    /// Whether the generator sent requests later than they were due, for reasons of its own.
    fn is_late(&self) -> bool {
        let total = self.recorder().total();
        let added = self.measured.pauses.added_by_pauses_ns;
        // Any other fault, and a burst that fills windows, hold requests back for reasons of the system.
        let is_free = self.faults.iter().all(FaultEffect::is_overload)
            && 2 * self.measured.outcome.counters.in_flight_max < self.room;
        let (quantile, paused_ns) =
            if self.faults.is_empty() || is_free { (0.99, added.p99) } else { (0.5, added.p50) };
        let explained_ns = self.gather_ns + paused_ns.unwrap_or(0);
        let [lag_ns, response_ns] = [&total.lag, &total.response]
            .map(|times| times.value_at_quantile(quantile).saturating_sub(explained_ns));
        self.is_open_loop && lag_ns * 2 > response_ns
    }

    /// Whether throughput was constant and kept up with the offered load, and whether the latency did not grow.
    fn is_steady(&self) -> bool {
        if !self.measured.window.is_continuous() {
            let keeps_up = |(turn, slice): &(&Turn, &Slice)| {
                let share = 1.0 - turn.deferred_ns as f64 / turn.length_ns as f64;
                share * (slice.completed + IN_PROGRESS_MAX) as f64 >= GOODPUT_MIN * slice.offered as f64
            };
            let slices = self.recorder().slices();
            let window = &self.measured.window;
            return !self.is_open_loop
                || 2 * window.counted_turns().zip(slices).filter(keeps_up).count() >= slices.len()
                    && !window.has_growing_queue();
        }
        let (completed, offered) = if self.faults.is_empty() {
            let total = self.recorder().total();
            (total.completed, total.offered())
        } else {
            let sum = |of: fn(&Slice) -> u64| undisturbed(self.measured).iter().map(of).sum::<u64>();
            (sum(|slice| slice.completed), sum(|slice| slice.offered))
        };
        let slices = undisturbed(self.measured);
        if !self.is_open_loop {
            return !drifts(slices, |_| 0);
        }
        let keeps_up = (completed + IN_PROGRESS_MAX) as f64 >= GOODPUT_MIN * offered as f64;
        keeps_up && !drifts(slices, |slice| slice.offered) && !latency_grows(slices)
    }
}

/// Whether the throughputs of the first and the last third differ by more than the operations that were `due` in them explain.
fn drifts(slices: &[Slice], due: fn(&Slice) -> u64) -> bool {
    let third = slices.len() / 3;
    let sum = |slices: &[Slice], of: fn(&Slice) -> u64| slices.iter().map(of).sum::<u64>() as f64;
    let (first, last) = (&slices[..third], &slices[slices.len() - third..]);
    let completed = |slices| sum(slices, |slice| slice.completed);
    let unexplained = (completed(first) - sum(first, due) - completed(last) + sum(last, due)).abs();
    unexplained > (DRIFT_MAX * completed(first).max(completed(last))).max(IN_PROGRESS_MAX as f64)
}

/// Whether the median response time grew, as it does while a queue grows.
fn latency_grows(slices: &[Slice]) -> bool {
    let median_ns = |slices: &[Slice]| {
        let responses = slices.iter().map(|slice| slice.response.clone());
        responses.reduce(|all, slice| all + slice).map_or(0, |all| all.value_at_quantile(0.5))
    };
    let third = slices.len() / 3;
    let (first_ns, last_ns) = (median_ns(&slices[..third]), median_ns(&slices[slices.len() - third..]));
    last_ns as f64 > GROWTH_MAX * first_ns as f64 && last_ns - first_ns > GROWTH_NS_MIN
}

fn is_missed(fault: &FaultEffect) -> bool {
    fault.at_ns.is_none_or(|at_ns| at_ns > fault.due_ns + FAULT_LATE_NS_MAX)
}

#[cfg(test)]
mod tests {
    use qlab_loadgen::driver::Counters;
    use qlab_loadgen::mix::Class;
    use qlab_loadgen::recorder::Times;
    use qlab_loadgen::run::Outcome;
    use qlab_loadgen::window::Window;
    use qlab_report::Freshness;

    use super::silence::SILENCE_NS_MAX;
    use super::*;
    use crate::measure::effects::{Loop, effects};
    use crate::measure::nemesis::Strike;
    use crate::measure::window;
    use crate::plan::Schedule;
    use crate::workloads::verdict::Judgement;

    const SLICE_NS: u64 = 100_000_000;

    /// For each slice, the number of operations that were meant to start in it, and how many of them were answered at once. The
    /// others are answered at the end of the window. A fault strikes after the sixth slice with this delay, or never.
    fn measured(slices: &[(u64, u64)], strike_late_ns: Option<Option<u64>>) -> Measurement {
        let window = Window { start_ns: 0, end_ns: slices.len() as u64 * SLICE_NS };
        let mut recorder = Recorder::new(window, SLICE_NS);
        for (slice, (offered, answered)) in (0..).zip(slices) {
            for number in 0..*offered {
                let intended_ns = slice * SLICE_NS + number * SLICE_NS / offered;
                let completed_ns = if number < *answered { intended_ns + 1_000 } else { window.end_ns - 1 };
                let times = Times { intended_ns, sent_ns: intended_ns + 10, completed_ns };
                recorder.answered(Class::Write, times, false);
            }
        }
        let schedule: Schedule = "kill-leader@600ms/100ms".parse().unwrap();
        let strike = |late_ns: Option<u64>| {
            let mut strike = Strike::planned(schedule.faults()[0]);
            strike.at_ns = late_ns.map(|late_ns| 6 * SLICE_NS + late_ns);
            strike
        };
        Measurement {
            memory_peaks: Vec::new(),
            pauses: Default::default(),
            leaders: Vec::new(),
            wrong_leader: None,
            prediction: None,
            window: window::Window { length: Duration::from_nanos(window.len_ns()), ..Default::default() },
            by_site: Vec::new(),
            sample: Vec::new(),
            claims: Default::default(),
            has_left_keys: false,
            clock_error_ns: None,
            outcome: Outcome { verified: true, ..Outcome::empty(recorder) },
            explained: None,
            profile: Default::default(),
            interference: Default::default(),
            probed_stolen_share: None,
            strikes: strike_late_ns.map(strike).into_iter().collect(),
            judgement: Judgement {
                witness: None,
                history: None,
                verdict: Verdict::Linearizable,
                judged_ops: 1,
                explanation: String::new(),
            },
            freshness: Freshness::default(),
            probed: Default::default(),
            probe_clock_error: None,
            remarks: Vec::new(),
        }
    }

    fn facts(measured: &Measurement) -> Facts<'_> {
        Facts {
            measured,
            faults: &[],
            is_open_loop: true,
            is_service: true,
            is_searched: false,
            saturates: false,
            round_trip: Duration::ZERO,
            has_small_buffers: false,
            room: 0,
            gather_ns: 0,
        }
    }

    fn reasons(measured: &Measurement) -> Vec<Reason> {
        let faults = effects(&measured.strikes, &measured.outcome.recorder, Loop::Open { round_trip_ns: 0 });
        validity(&Facts { faults: &faults, ..facts(measured) }).1
    }

    #[test]
    fn datagrams_that_small_socket_buffers_have_dropped_are_a_doubt() {
        let is_doubted = |has_small_buffers, dropped| {
            let mut measured = measured(&[(200, 200); 6], None);
            measured.interference.dropped_datagrams = Some(dropped);
            validity(&Facts { has_small_buffers, ..facts(&measured) }).1.contains(&Reason::MachineBusy)
        };
        assert_eq!([is_doubted(true, 1), is_doubted(true, 0), is_doubted(false, 1)], [true, false, false]);
    }

    #[test]
    fn stolen_time_is_a_doubt_only_if_a_fixed_probe_loses_it_too() {
        let is_doubted = |foreign, stolen, probed_stolen_share| {
            let mut measured = Measurement { probed_stolen_share, ..measured(&[(200, 200); 6], None) };
            (measured.interference.foreign_share, measured.interference.stolen_share) =
                (Some(foreign), Some(stolen));
            reasons(&measured).contains(&Reason::MachineBusy)
        };
        assert!(!is_doubted(0.1, 0.08, Some(0.02)));
        assert!(is_doubted(0.1, 0.08, Some(0.06)) && is_doubted(0.14, 0.08, Some(0.0)));
    }

    /// Six slices with answers, then six without.
    fn outage() -> Vec<(u64, u64)> {
        let mut slices = vec![(200, 200); 6];
        slices.extend([(200, 0); 6]);
        slices
    }

    #[test]
    fn a_silence_in_turns_is_a_doubt_unless_the_witness_saw_noise_in_its_cycle() {
        let is_doubted = |stalled_noise, other_noise| {
            let turn = |max_ns, noise| Turn { max_ns: Some(max_ns), length_ns: 1, noise, ..Turn::default() };
            let all = vec![turn(SILENCE_NS_MAX, stalled_noise), turn(1, other_noise)];
            let mut silent = measured(&[(0, 0); 6], None);
            silent.window.turns = Some(window::Turns { all, ..Default::default() });
            validity(&Facts { is_open_loop: false, ..facts(&silent) }).1.contains(&Reason::Silence)
        };
        let noise = Some(qlab_report::format::turn::Noise::Hypervisor);
        assert_eq!(
            [is_doubted(None, None), is_doubted(None, noise), is_doubted(noise, None)],
            [true, true, false]
        );
    }

    #[test]
    fn only_the_first_response_of_a_saturating_turn_may_take_twice_the_median() {
        // One turn of 300 ms, whose responses come at these times.
        let is_doubted = |completed_ms: &[u64], response_ms: u64, saturates: bool| {
            let mut waves = measured(&[(0, 0); 3], None);
            for completed_ns in completed_ms.repeat(1_000).iter().map(|ms| ms * 1_000_000) {
                let intended_ns = completed_ns.saturating_sub(response_ms * 1_000_000);
                let times = Times { intended_ns, sent_ns: intended_ns, completed_ns };
                waves.outcome.recorder.answered(Class::Write, times, false);
            }
            let all = vec![Turn { length_ns: 3 * SLICE_NS, ..Turn::default() }];
            waves.window.turns = Some(window::Turns { all, ..Default::default() });
            validity(&Facts { is_open_loop: false, saturates, ..facts(&waves) }).1.contains(&Reason::Silence)
        };
        assert!(!is_doubted(&[299], 160, true));
        assert!(is_doubted(&[299], 140, true) && is_doubted(&[299], 160, false));
        assert!(is_doubted(&[10, 298, 299], 160, true), "a stall after the first response");
    }

    #[test]
    fn a_latency_that_grows_during_the_measurement_makes_a_row_suspect() {
        // The response time of each of 12,000 operations in 60 slices, by its number.
        let reasons_with = |response_ns: fn(u64) -> u64| {
            let mut measured = measured(&[(0, 0); 60], None);
            for number in 0..12_000 {
                let intended_ns = number * 60 * SLICE_NS / 12_000;
                let times = Times {
                    intended_ns,
                    sent_ns: intended_ns,
                    completed_ns: intended_ns + response_ns(number),
                };
                measured.outcome.recorder.answered(Class::Write, times, false);
            }
            reasons(&measured)
        };
        assert_eq!(reasons_with(|_| 2_000_000), []);
        assert_eq!(
            reasons_with(|number| 10_000_000 + 5_000 * number),
            [Reason::NotSteady],
            "from 10 to 70 ms"
        );
        assert_eq!(reasons_with(|number| 2_000_000 + 1_000 * number), [], "from 2 to 14 ms");
        assert_eq!(reasons_with(|number| 70_000_000 - 5_000 * number), [], "it sinks");
    }

    #[test]
    fn the_effects_of_a_fault_do_not_make_a_row_suspect() {
        assert_eq!(reasons(&measured(&outage(), Some(Some(0)))), []);
        let without_fault = reasons(&measured(&outage(), None));
        assert_eq!(
            without_fault,
            [Reason::NotSteady, Reason::Silence],
            "without a fault the same outage makes the row suspect"
        );
    }

    #[test]
    fn throughput_must_be_steady_before_the_first_fault() {
        let mut slices = outage();
        (slices[0], slices[1]) = ((200, 100), (200, 100));
        assert_eq!(reasons(&measured(&slices, Some(Some(0)))), [Reason::NotSteady]);
    }

    #[test]
    fn arrivals_that_vary_do_not_make_the_system_unsteady() {
        let arrivals = [14, 12, 15, 11, 9, 10, 8, 12, 7, 9, 6, 8].map(|count| (count, count));
        assert_eq!(reasons(&measured(&arrivals, None)), [Reason::LowSamples]);
    }

    #[test]
    fn late_and_missed_faults_are_reported() {
        let undisturbed = [(200, 200); 12];
        assert_eq!(reasons(&measured(&undisturbed, Some(Some(FAULT_LATE_NS_MAX)))), []);
        assert_eq!(
            reasons(&measured(&undisturbed, Some(Some(FAULT_LATE_NS_MAX + 1)))),
            [Reason::FaultMissed]
        );
        assert_eq!(reasons(&measured(&undisturbed, Some(None))), [Reason::FaultMissed]);
    }

    #[test]
    fn failures_count_only_before_the_first_fault_and_not_if_they_wait_when_it_strikes() {
        let after = |slice: u64, end: fn(&mut Recorder, Class, Times), lasts_ns: u64| {
            let mut measured = measured(&[(200, 200); 12], Some(Some(0)));
            for sent_ns in (slice * SLICE_NS..).take(20) {
                let times = Times { intended_ns: sent_ns, sent_ns, completed_ns: sent_ns + lasts_ns };
                end(&mut measured.outcome.recorder, Class::Write, times);
            }
            reasons(&measured)
        };
        assert_eq!(after(2, Recorder::failed, 1), [Reason::Errors]);
        assert_eq!(after(6, Recorder::failed, 1), []);
        assert_eq!(after(4, Recorder::unknown, 3 * SLICE_NS), [Reason::Errors]);
        assert_eq!(after(5, Recorder::unknown, 2 * SLICE_NS), []);
    }

    #[test]
    fn operations_of_one_request_are_one_sample() {
        let with_requests = |load_requests| {
            let mut measured = measured(&[(200, 200); 12], None);
            measured.outcome.counters =
                Counters { load_requests, load_commands: 2400, ..Counters::default() };
            reasons(&measured)
        };
        assert_eq!((with_requests(1000), with_requests(999)), (vec![], vec![Reason::LowSamples]));
    }

    #[test]
    fn a_long_time_without_answers_is_reported() {
        let mut slices = vec![(2000, 2000); 12];
        slices[4] = (1000, 0);
        assert_eq!(reasons(&measured(&slices, None)), [Reason::Silence]);
        assert_eq!(reasons(&measured(&[(2000, 2000); 12], None)), []);
    }

    #[test]
    fn a_system_that_answers_nothing_is_reported() {
        let mut measured = measured(&[(0, 0); 12], None);
        let is_silence = |measured: &Measurement| reasons(measured).contains(&Reason::Silence);
        let closed = Facts { is_open_loop: false, ..facts(&measured) };
        assert!(
            validity(&closed).1.contains(&Reason::Silence),
            "a closed loop offers nothing while it waits"
        );
        let distant = Facts { round_trip: 2 * measured.window.length, ..closed };
        assert!(!validity(&distant).1.contains(&Reason::Silence), "no round trip has passed");
        assert_eq!(reasons(&measured), [Reason::LowSamples], "nothing was due in an open loop");
        let times = Times { intended_ns: 0, sent_ns: 0, completed_ns: 9 };
        measured.outcome.recorder.answered(Class::Write, times, false);
        assert!(!is_silence(&measured), "a single answer leaves a long gap by chance");
        for intended_ns in 1..1000 {
            measured.outcome.recorder.unsent(Class::Write, intended_ns, 13 * SLICE_NS);
        }
        assert!(is_silence(&measured), "an open loop continues to offer operations");
    }

    #[test]
    fn a_row_whose_load_ended_early_is_invalid() {
        let mut measured = measured(&[(200, 200); 12], None);
        measured.outcome.stopped = true;
        assert_eq!(validity(&facts(&measured)), (Validity::Invalid, vec![Reason::Stopped]));
    }

    #[test]
    fn judging_during_the_window_is_reported() {
        let judged_since = |since_ns| {
            let mut measured = measured(&[(200, 200); 12], None);
            measured.outcome.handed_over_ns = Some(since_ns);
            reasons(&measured)
        };
        assert_eq!(judged_since(12 * SLICE_NS - 1), [Reason::JudgeBusy]);
        assert_eq!(judged_since(12 * SLICE_NS), []);
    }

    #[test]
    fn processor_time_of_other_programs_is_reported() {
        let with_foreign = |share| {
            let mut measured = measured(&[(200, 200); 12], None);
            measured.interference.foreign_share = Some(share);
            reasons(&measured)
        };
        assert_eq!(with_foreign(FOREIGN_SHARE_MAX), []);
        assert_eq!(with_foreign(0.5), [Reason::MachineBusy]);
    }
}
