//! Effects of each fault on clients: the time without answers, the time with low throughput, and the time until recovery.
//!
//! The effects of a fault are counted from its strike to the next strike that is planned after its end, or to the end of the window. [`FaultEffect`] defines them.
//! With several groups, the time without answers is that of the worst one. The other effects are those on all together.

mod normality;
mod promptness;

use std::ops::Range;

use qlab_loadgen::answers::Answers;
use qlab_loadgen::recorder::{Recorder, Silence, Slice};
use qlab_loadgen::window::Window;
use qlab_report::format::quantiles::is_known;
use qlab_report::format::recovery::{DEGRADED_SHARE, Recovery, State};
use qlab_report::{FaultEffect, OUTAGE};

pub use self::promptness::Loop;
use crate::measure::nemesis::Strike;
use crate::plan::Kind;

/// Standard deviations by which chance alone may lower the number of Poisson arrivals in a slice.
const CHANCE_DEVIATIONS: f64 = 4.0;

/// A stall that begins later than this after the end of a fault is not its effect.
const AFTERMATH_NS: u64 = 500_000_000;

/// The shortest time without answers that is an outage.
const OUTAGE_NS_MIN: u64 = 500_000_000;
/// The precision of the times of answers, with a margin.
const EDGE_NS: u64 = 2_000_000;
/// Answers that would have arrived in that time, at least: at a low rate, silence is no outage.
const OUTAGE_ANSWERS_MIN: f64 = 20.0;

/// The effects of each fault.
pub fn effects(strikes: &[Strike], recorder: &Recorder, kind: Loop) -> Vec<FaultEffect> {
    if strikes.is_empty() { Vec::new() } else { Trace::of(recorder, kind).effects(strikes) }
}

/// The longest outage of a measurement without planned faults, such as that of a network link; `None` if there was none.
pub fn outage(recorder: &Recorder, kind: Loop) -> Option<FaultEffect> {
    Trace::of(recorder, kind).outage()
}

/// Adds the parts of the outage, the lower bounds and the retries to `faults`, which are the [`effects`] of `strikes` or the [`outage`].
/// `client_ns` gives the clients' part of a silence.
pub(super) fn describe_outages(
    faults: &mut [FaultEffect],
    strikes: &[Strike],
    recorder: &Recorder,
    kind: Loop,
    client_ns: impl Fn(&Silence) -> Option<u64>,
) {
    let (trace, window) = (Trace::of(recorder, kind), recorder.window());
    let first_ns = faults.iter().filter_map(|fault| Some(window.start_ns + fault.at_ns?)).min();

    for (place, fault) in faults.iter_mut().enumerate() {
        let span = match strikes.get(place) {
            Some(strike) => span(strike, strikes, window),
            None => fault.at_ns.map(|at_ns| (window.start_ns + at_ns, window.end_ns)),
        };
        let (Some(whole), Some(first_ns)) = (span, first_ns) else {
            continue;
        };
        let reach_ns = reach_ns(whole, strikes);
        let span = trace.own_span(whole, reach_ns, fault.recovered_ns);
        let (silence, is_planned) = (recorder.longest_silence(span.0, span.1), place < strikes.len());
        fault.client_ns = client_ns(&silence).filter(|_| is_planned);
        fault.retries = Some(recorder.retries(trace.slices(whole)));
        if fault.recovered_ns.is_none() {
            fault.is_cut_off = silence.time_ns.end == span.1;
            fault.recovered_min_ns = trace.recovered_min_ns(fault, first_ns, span, reach_ns);
        }
    }
}

/// The time in which the effects of a fault are counted; `None` if it did not strike in the window, which may have been cut short.
fn span(strike: &Strike, all: &[Strike], window: Window) -> Option<(u64, u64)> {
    let later =
        all.iter().filter(|other| other.fault.start >= strike.fault.end() && other.at_ns > strike.at_ns);
    let horizon_ns = later.filter_map(|other| other.at_ns).min().unwrap_or(window.end_ns);
    strike.at_ns.filter(|at_ns| window.contains(*at_ns)).map(|at_ns| (at_ns, horizon_ns))
}

/// The time until which the faults that last during a span can begin to have effects.
fn reach_ns(span: (u64, u64), all: &[Strike]) -> u64 {
    let struck = all.iter().filter(|strike| strike.at_ns.is_some_and(|at_ns| at_ns < span.1));
    if struck.clone().any(|strike| strike.is_behind) {
        return span.1;
    }
    let last_ns =
        struck.filter_map(|strike| strike.at_ns.max(strike.until_ns).max(strike.caught_up_ns)).max();
    last_ns.unwrap_or(span.0) + AFTERMATH_NS
}

/// Whole slices before the first strike; all of them if there is none.
pub fn undisturbed_slices(strikes: &[Strike], recorder: &Recorder) -> usize {
    let window = recorder.window();
    let first_ns = strikes.iter().filter_map(|strike| strike.at_ns).min().unwrap_or(window.end_ns);
    whole_slices(window, recorder.slice_ns(), first_ns)
}

/// Whole slices of a window before a moment.
fn whole_slices(window: Window, slice_ns: u64, before_ns: u64) -> usize {
    let before_ns = before_ns.min(window.end_ns);
    usize::try_from(before_ns.saturating_sub(window.start_ns) / slice_ns)
        .expect("the number of slices is limited")
}

/// Throughput and answers of the load.
struct Trace<'a> {
    window: Window,
    slice_ns: u64,
    /// Operations answered in each slice.
    completed: Vec<u64>,
    /// Operations due in each slice.
    offered: Vec<u64>,
    /// The slices themselves, for their response times.
    slices: &'a [Slice],
    answers: &'a Answers,
    /// The longest time without an answer between two moments, and the part of the load that got none.
    silence: Box<dyn Fn(u64, u64) -> (Range<u64>, f64) + 'a>,
    kind: Loop,
}

impl<'a> Trace<'a> {
    fn of(recorder: &'a Recorder, kind: Loop) -> Self {
        Self {
            window: recorder.window(),
            slice_ns: recorder.slice_ns(),
            completed: recorder.slices().iter().map(|slice| slice.completed).collect(),
            offered: recorder.slices().iter().map(|slice| slice.offered).collect(),
            slices: recorder.slices(),
            answers: recorder.answers(),
            silence: Box::new(|from_ns, to_ns| {
                let silence = recorder.longest_silence(from_ns, to_ns);
                let share = recorder.share_of(&silence);
                (silence.time_ns, share)
            }),
            kind,
        }
    }

    fn outage(&self) -> Option<FaultEffect> {
        let (silence, share) = (self.silence)(self.window.start_ns, self.window.end_ns);
        let length_ns = silence.end - silence.start;
        // No whole slice precedes a silence that begins after the first answers of the first one.
        let mean_offered = self.offered.iter().sum::<u64>() as f64 / self.offered.len().max(1) as f64;
        let usual =
            self.usual(silence.start).or((silence.start > self.window.start_ns).then_some(mean_offered))?;
        let missing = share * usual * length_ns as f64 / self.slice_ns as f64;
        let (span, shares) = ((silence.start, self.window.end_ns), self.shares(silence.start, usual));
        let at_ns = silence.start - self.window.start_ns;
        (length_ns >= OUTAGE_NS_MIN && missing >= OUTAGE_ANSWERS_MIN).then(|| FaultEffect {
            kind: OUTAGE.to_owned(),
            due_ns: at_ns,
            at_ns: Some(at_ns),
            until_ns: Some(at_ns + length_ns),
            // Of other groups. Ticks at the edges may have answers from outside the silence.
            answered: Some(self.answers.count(silence.start + EDGE_NS, silence.end - EDGE_NS)),
            unavailable_ns: Some(length_ns),
            // Slices are long without planned faults, so an outage can lie within two of them.
            degraded_ns: Some(self.degraded_ns(span, &shares).max(length_ns)),
            recovered_ns: self
                .recovered_ns(span, silence.end + AFTERMATH_NS, &self.states(silence.start, &shares))
                .map(|ns| ns.max(length_ns)),
            ..FaultEffect::default()
        })
    }

    fn effects(&self, strikes: &[Strike]) -> Vec<FaultEffect> {
        let first_ns = strikes.iter().filter_map(|strike| strike.at_ns).min();
        strikes.iter().map(|strike| self.effect(strike, first_ns, strikes)).collect()
    }

    /// `first_ns` is the time of the first strike.
    fn effect(&self, strike: &Strike, first_ns: Option<u64>, all: &[Strike]) -> FaultEffect {
        let span = span(strike, all, self.window);
        let shares = first_ns.and_then(|first_ns| Some(self.shares(first_ns, self.usual(first_ns)?)));
        let recovered_ns = span.and_then(|span| match strike.fault.kind {
            Kind::Overload(_) => self.drained_ns(first_ns?, span, strike.until_ns?),
            _ => self.recovered_ns(span, reach_ns(span, all), &self.states(first_ns?, shares.as_ref()?)),
        });
        let unavailable_ns = span
            .map(|span| self.own_span(span, reach_ns(span, all), recovered_ns))
            .map(|(at_ns, until_ns)| (self.silence)(at_ns, until_ns).0)
            .map(|it| it.end - it.start);
        let since_start = |at_ns: u64| at_ns.saturating_sub(self.window.start_ns);
        FaultEffect {
            kind: strike.fault.kind.to_string(),
            due_ns: u64::try_from(strike.fault.start.as_nanos()).unwrap_or(u64::MAX),
            node: strike.at_ns.and(strike.node()).and_then(|node| u32::try_from(node).ok()),
            successor: strike.successor.and_then(|node| u32::try_from(node).ok()),
            at_ns: strike.at_ns.map(since_start),
            until_ns: strike.until_ns.map(since_start),
            answered: strike
                .at_ns
                .zip(strike.until_ns)
                .map(|(at_ns, until_ns)| self.answers.count(at_ns, until_ns)),
            unavailable_ns,
            degraded_ns: span.zip(shares.as_ref()).map(|(span, shares)| self.degraded_ns(span, shares)),
            recovered_ns: recovered_ns.and(recovered_ns.max(unavailable_ns)),
            caught_up_ns: strike
                .caught_up_ns
                .zip(strike.restarted_ns.or(strike.at_ns))
                .map(|(caught_up_ns, from_ns)| caught_up_ns.saturating_sub(from_ns)),
            p99_before_ns: span.and(first_ns).and_then(|first_ns| self.p99_before_ns(first_ns)),
            // With the slice in which the fault ended.
            p99_meanwhile_ns: strike
                .at_ns
                .zip(strike.until_ns)
                .and_then(|(at_ns, until_ns)| self.p99_ns((at_ns, until_ns + self.slice_ns))),
            p99_after_ns: span.zip(recovered_ns).filter(|_| strike.fault.kind.is_overload()).and_then(
                |(span, recovered_ns)| {
                    let drained_ns = (span.0 + recovered_ns).max(strike.until_ns?);
                    self.p99_ns((drained_ns + self.slice_ns, span.1))
                },
            ),
            ..FaultEffect::default()
        }
    }

    /// Without the operations that may still have been in progress when the first fault struck.
    fn p99_before_ns(&self, first_ns: u64) -> Option<u64> {
        let distance_ns = if let Loop::Open { round_trip_ns } = self.kind { 2 * round_trip_ns } else { 0 };
        self.p99_ns((self.window.start_ns, first_ns.saturating_sub(self.slice_ns + distance_ns)))
    }

    /// The 99th percentile of the response times of the operations that were due in the slices of a span; `None` if they are too few.
    fn p99_ns(&self, span: (u64, u64)) -> Option<u64> {
        let responses = self.slices.get(self.slices(span))?.iter().map(|slice| slice.response.clone());
        let all = responses.reduce(|all, slice| all + slice)?;
        is_known(all.len(), 990).then(|| all.value_at_quantile(0.99))
    }

    /// Time from the start of an overload, which ended at `ended_ns`, until the backlog was at most twice its p90 before the first fault;
    /// `None` if that was not reached. 0 if the overload left no more.
    fn drained_ns(&self, first_ns: u64, span: (u64, u64), ended_ns: u64) -> Option<u64> {
        let backlogs = self.answers.backlogs();
        let count_until = |until_ns| backlogs.partition_point(|(at_ns, _)| *at_ns <= until_ns);
        let mut before =
            Vec::from_iter(backlogs[..count_until(first_ns)].iter().map(|(_, backlog)| *backlog));
        before.sort_unstable();
        let usual = 2 * before.get(before.len() * 9 / 10).copied().unwrap_or(0);
        let after = &backlogs[count_until(ended_ns.min(span.1)).checked_sub(1)?..count_until(span.1)];
        let (at_ns, _) = after.iter().find(|(_, backlog)| *backlog <= usual)?;
        Some(if *at_ns <= ended_ns { 0 } else { at_ns - span.0 })
    }

    /// Mean number of operations in a slice before the first fault; `None` if there were none.
    fn usual(&self, first_ns: u64) -> Option<f64> {
        let undisturbed =
            &self.completed[..whole_slices(self.window, self.slice_ns, first_ns).min(self.completed.len())];
        let mean = undisturbed.iter().sum::<u64>() as f64 / undisturbed.len() as f64;
        (mean > 0.0).then_some(mean)
    }

    /// The throughput of each slice, as a share of the usual one. Where chance can explain a low number of answers, the share of the
    /// slice's operations that were answered promptly counts, if it is higher.
    fn shares(&self, first_ns: u64, usual: f64) -> Vec<f64> {
        let undisturbed = whole_slices(self.window, self.slice_ns, first_ns);
        let prompt = promptness::shares(self.slices, undisturbed, self.slice_ns, self.kind);
        let fewest_by_chance = usual - CHANCE_DEVIATIONS * usual.sqrt();
        let share = |(slice, completed): (usize, &u64)| {
            let prompt = prompt.get(slice).filter(|_| *completed as f64 >= fewest_by_chance);
            (*completed as f64 / usual).max(prompt.copied().unwrap_or(0.0))
        };
        self.completed.iter().enumerate().map(share).collect()
    }

    fn degraded_ns(&self, span: (u64, u64), shares: &[f64]) -> u64 {
        let degraded = self.slices(span).filter(|slice| shares[*slice] < DEGRADED_SHARE);
        // The span may begin within its first slice.
        (degraded.count() as u64 * self.slice_ns).min(span.1 - span.0)
    }

    /// The state of each slice. A closed loop has no backlog, and its latency follows from its throughput, of which `shares` has the course.
    fn states(&self, first_ns: u64, shares: &[f64]) -> Vec<State> {
        let undisturbed = whole_slices(self.window, self.slice_ns, first_ns).min(self.slices.len());
        let states = normality::states(self.slices, undisturbed, self.slice_ns, self.kind);
        if states.is_empty() { shares.iter().copied().map(State::of).collect() } else { states }
    }

    /// What begins after `reach_ns` undoes no recovery.
    fn recovery(&self, span: (u64, u64), reach_ns: u64, states: &[State]) -> Recovery {
        let mut states = states[self.slices(span)].to_vec();
        let within_reach = self.slices((span.0, reach_ns)).len();
        for state in states.iter_mut().skip(within_reach).skip_while(|state| **state == State::Degraded) {
            *state = State::Impaired.min(*state);
        }
        Recovery::of(&states)
    }

    fn recovered_ns(&self, span: (u64, u64), reach_ns: u64, states: &[State]) -> Option<u64> {
        match self.recovery(span, reach_ns, states) {
            Recovery::At(slice) => Some(self.since_strike_ns(span, slice)),
            Recovery::NotBefore(_) => None,
        }
    }

    /// The part of a span in which a silence is due to its fault: within its reach, and until the end of the first normal slice.
    fn own_span(&self, span: (u64, u64), reach_ns: u64, recovered_ns: Option<u64>) -> (u64, u64) {
        let end_ns = recovered_ns.map_or(span.1, |ns| reach_ns.max(span.0 + ns + self.slice_ns));
        (span.0, end_ns.min(span.1))
    }

    /// The earliest time of a recovery that the span does not show; `None` without a usual throughput.
    fn recovered_min_ns(
        &self,
        fault: &FaultEffect,
        first_ns: u64,
        span: (u64, u64),
        reach_ns: u64,
    ) -> Option<u64> {
        match &fault.kind[..] {
            OUTAGE => fault.unavailable_ns,
            _ if fault.is_overload() => Some(self.since_strike_ns(span, self.slices(span).len())),
            _ => {
                let states = self.states(first_ns, &self.shares(first_ns, self.usual(first_ns)?));
                let (Recovery::At(slice) | Recovery::NotBefore(slice)) =
                    self.recovery(span, reach_ns, &states);
                fault.unavailable_ns.max(Some(self.since_strike_ns(span, slice)))
            }
        }
    }

    /// Time from the strike to the start of one of the span's slices.
    fn since_strike_ns(&self, span: (u64, u64), slice: usize) -> u64 {
        let slice = self.slices(span).start + slice;
        (self.window.start_ns + slice as u64 * self.slice_ns).saturating_sub(span.0)
    }

    /// The slices from that of the strike to the last whole one before the horizon.
    fn slices(&self, (at_ns, until_ns): (u64, u64)) -> Range<usize> {
        let index = |ns| whole_slices(self.window, self.slice_ns, ns).min(self.completed.len());
        index(at_ns)..index(until_ns)
    }
}

#[cfg(test)]
mod tests;
