//! The rates at which a capacity is searched: doubled until one fails, then bisected. They are preferred numbers, so that repeated
//! searches measure the same rates.
//!
//! At a higher rate more operations share each disk sync, so the latency may be lower again. If only the latency of a rate is too
//! high, the search therefore tries the doubled rate before it bisects. While no rate has passed, it goes on upwards for as long
//! as the rates are late but answered, and only then tries lower ones.
//!
//! In the first round, a rate that fails is measured again, so that
//! one stall does not end the search far too low. Later rounds begin at the capacity that the last one found, and measure each rate once.
//!
//! A gentle search is for a cluster that has other clients. It offers a higher rate only after one that passed, and never again a rate at
//! which the cluster has lost its leader.
//!
//! With `confirm = "30s"`, a search measures its result again for that long, and steps down in such windows if the rate fails. Only these
//! rows, named `confirm=30s`, can then give the capacity. `--max-rate` ends a search at that rate, and leaves out an overload above it.
//!
//! After a gentle round in which no rate passed, the next begins at the lowest rate, 100 per second. No overload follows a lost leader.

use qlab_report::Cell;
use qlab_report::analysis::capacity::Obstacle;
use qlab_report::analysis::objective::Objective;

use crate::plan::RATE_PER_S_MIN;

/// The preferred numbers of a decade, each about 12 % above the last (ISO 3, series R20).
const DECADE: [u32; 20] =
    [100, 112, 125, 140, 160, 180, 200, 224, 250, 280, 315, 355, 400, 450, 500, 560, 630, 710, 800, 900];
const _: () = assert!(DECADE[0] as f64 == RATE_PER_S_MIN);
/// Steps of a climb: six of them double the rate.
const CLIMB: usize = 6;
/// The step of the first rate, 1,000 per second.
const FIRST: usize = 20;
/// The step of the highest rate, 10 million per second.
const LAST: usize = 100;
/// Share of the offered operations below which a rate has clearly failed, and is not measured a second time.
const CLEAR_FAILURE: f64 = 0.9;

/// Share of a known saturated throughput at which the first search begins.
const SATURATED_SHARE_FIRST: f64 = 0.8;

/// A search for the highest rate that passes.
#[derive(Clone, Debug)]
pub struct Search {
    /// The step that is measured first.
    first: usize,
    /// Steps to the next rate while all rates have passed, or all have failed.
    stride: usize,
    /// The highest step that passed.
    passed: Option<usize>,
    /// The lowest step that failed.
    failed: Option<usize>,
    /// Whether the next step has failed once.
    again: bool,
    /// The step beyond the failed one that is tried once.
    beyond: Option<usize>,
    /// Whether it looks above a late rate while none has passed. One that begins near a known capacity does not.
    looks_upwards: bool,
    /// Of the steps that failed before any passed: the highest that was late but answered, and the lowest of the others.
    late: Option<usize>,
    overloaded: Option<usize>,
    /// Whether a rate that fails is measured again.
    tries_twice: bool,
    /// The lowest step that must not be measured.
    end: usize,
    is_gentle: bool,
    /// Whether the cluster has lost its leader at some rate.
    has_lost_leader: bool,
}

impl Default for Search {
    fn default() -> Self {
        Self {
            first: FIRST,
            stride: CLIMB,
            passed: None,
            failed: None,
            again: false,
            beyond: None,
            looks_upwards: true,
            late: None,
            overloaded: None,
            tries_twice: true,
            end: LAST + 1,
            is_gentle: false,
            has_lost_leader: false,
        }
    }
}

impl Search {
    /// The search of the first round, which offers at most `max_per_s`.
    pub fn new(max_per_s: Option<f64>, is_gentle: bool) -> Self {
        let end = (0..=LAST).take_while(|step| max_per_s.is_none_or(|max| rate_per_s(*step) <= max)).count();
        Self { end, is_gentle, ..Self::default() }.beginning_at(FIRST, CLIMB)
    }

    /// The same for a system with this saturated throughput. A capacity is rarely far below it, so the search saves its climb.
    #[must_use]
    pub(super) fn below_saturation(self, saturated_per_s: f64) -> Self {
        let below =
            (0..=LAST).take_while(|step| rate_per_s(*step) <= SATURATED_SHARE_FIRST * saturated_per_s);
        below.last().filter(|_| !self.is_gentle).map_or(self.clone(), |step| self.around(step))
    }

    /// The search of the next round.
    #[must_use]
    pub fn next_round(&self) -> Self {
        match self.passed {
            Some(step) => Self { tries_twice: false, ..self.around(step) },
            None => self.beginning_at(if self.is_gentle { 0 } else { FIRST }, CLIMB),
        }
    }

    /// The search that confirms this one's capacity: it begins there, and never goes higher. `None` if no rate passed.
    pub(super) fn confirmation(&self) -> Option<Self> {
        self.passed.map(|step| Self { end: self.end.min(step + 1), ..self.around(step) })
    }

    /// Takes the result of its confirmation.
    pub(super) fn adopt(&mut self, confirmation: &Self) {
        (self.passed, self.failed) = (confirmation.passed, confirmation.failed.or(self.failed));
        if confirmation.has_lost_leader {
            (self.end, self.has_lost_leader) = (confirmation.end, true);
        }
    }

    fn around(&self, step: usize) -> Self {
        self.beginning_at(step, 1)
    }

    /// A new search with the same limits.
    fn beginning_at(&self, step: usize, stride: usize) -> Self {
        let Self { end, is_gentle, tries_twice, .. } = *self;
        Self {
            first: step.min(end.saturating_sub(1)),
            stride,
            looks_upwards: stride == CLIMB && !is_gentle,
            end,
            is_gentle,
            tries_twice,
            ..Self::default()
        }
    }

    /// The next rate to measure, and whether it has failed once; `None` if the capacity is found.
    pub fn next(&self) -> Option<(f64, bool)> {
        self.step().map(|step| (rate_per_s(step), self.again))
    }

    /// The highest rate that passed.
    pub fn passed_per_s(&self) -> Option<f64> {
        self.passed.map(rate_per_s)
    }

    /// Takes the result of the next rate, at which the cluster has lost its leader. That rate is not measured again, nor any higher one.
    pub fn note_lost_leader(&mut self, cell: &Cell, objective: Objective) {
        let Some(step) = self.step() else { return };
        // As if it had failed once before.
        self.again = true;
        self.note(cell, objective);
        (self.end, self.has_lost_leader) = (step, true);
    }

    /// Whether the cluster has lost its leader in this round.
    pub const fn has_lost_leader(&self) -> bool {
        self.has_lost_leader
    }

    /// Whether no rate has passed, and a higher one than those that were late but answered was not tried for the cluster's sake.
    pub(super) const fn has_spared_higher_rates(&self) -> bool {
        self.is_gentle && self.passed.is_none() && self.late.is_some() && !self.has_lost_leader
    }

    /// The next rate has got no row. The search goes on below it.
    pub(super) fn note_missing_row(&mut self) {
        let Some(step) = self.step() else { return };
        if self.beyond.take().is_none() {
            (self.failed, self.again) = (Some(step), false);
            self.lengthen_stride(step);
        }
    }

    /// Takes the result of the next rate.
    pub fn note(&mut self, cell: &Cell, objective: Objective) {
        let Some(step) = self.step() else { return };
        let answered = cell.throughput_per_s.unwrap_or(0.0) / cell.offered_per_s.unwrap_or(1.0);
        let obstacle = Obstacle::of(cell, objective);
        if self.beyond.take().is_some() {
            match obstacle {
                None => (self.passed, self.failed) = (Some(step), self.overloaded.filter(|it| *it > step)),
                Some(obstacle) if self.passed.is_none() => self.look_above(step, obstacle, answered),
                Some(_) => {}
            }
            return;
        }
        match obstacle {
            None => {
                (self.passed, self.again) = (Some(step), false);
                self.lengthen_stride(step);
            }
            Some(
                Obstacle::Goodput
                | Obstacle::Errors
                | Obstacle::Latency
                | Obstacle::HostMachine
                | Obstacle::Pauses
                | Obstacle::Visibility,
            ) if self.tries_twice && !self.again && answered >= CLEAR_FAILURE => {
                self.again = true;
            }
            Some(obstacle) => {
                let climbs = self.passed.is_some() && self.failed.is_none() && answered >= CLEAR_FAILURE;
                let is_late =
                    matches!(obstacle, Obstacle::Latency | Obstacle::HostMachine | Obstacle::Pauses);
                let may_recover =
                    !self.is_gentle && self.first == FIRST && climbs && is_late && step + CLIMB < self.end;
                self.beyond = may_recover.then_some(step + CLIMB);
                if self.passed.is_none() {
                    self.look_above(step, obstacle, answered);
                }
                (self.failed, self.again) = (Some(step), false);
                self.lengthen_stride(step);
            }
        }
    }

    /// Takes a failure before any rate has passed, and chooses a step above the late ones: the doubled rate, or the middle of the
    /// gap to the lowest rate that was not answered.
    fn look_above(&mut self, step: usize, obstacle: Obstacle, answered: f64) {
        // Answers that come in bursts can also make the throughput unsteady.
        let is_late = matches!(
            obstacle,
            Obstacle::Latency | Obstacle::HostMachine | Obstacle::Pauses | Obstacle::Goodput
        );
        if is_late && answered >= CLEAR_FAILURE {
            self.late = self.late.max(Some(step));
        } else {
            self.overloaded = Some(self.overloaded.map_or(step, |lowest| lowest.min(step)));
        }
        let Some(late) = self.late.filter(|_| self.looks_upwards) else { return };
        let next = match self.overloaded {
            Some(overloaded) => usize::midpoint(late, overloaded),
            None => (self.end - 1).min(late + CLIMB),
        };
        self.beyond = (next > late).then_some(next);
    }

    /// The first rate of a later round says only in which direction to look.
    fn lengthen_stride(&mut self, step: usize) {
        if step != self.first {
            self.stride = CLIMB.min(2 * self.stride);
        }
    }

    fn step(&self) -> Option<usize> {
        if self.beyond.is_some() {
            return self.beyond;
        }
        match (self.passed, self.failed) {
            (None, None) => (self.first < self.end).then_some(self.first),
            (Some(passed), None) => (passed + 1 < self.end).then(|| (self.end - 1).min(passed + self.stride)),
            (None, Some(failed)) => (failed > 0).then(|| failed.saturating_sub(self.stride)),
            (Some(passed), Some(failed)) => {
                (failed.min(self.end) > passed + 1).then(|| usize::midpoint(passed, failed))
            }
        }
    }
}

fn rate_per_s(step: usize) -> f64 {
    let (decade, number) = (step / DECADE.len(), DECADE[step % DECADE.len()]);
    f64::from(number) * 10_f64.powi(decade as i32)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use qlab_report::{Quantiles, Verdict};

    use super::*;

    /// A row of a system that answers up to its capacity, with this p99.
    fn measured(offered_per_s: f64, capacity_per_s: f64) -> Cell {
        let p99 = if offered_per_s <= capacity_per_s { 1_000_000 } else { 1_000_000_000 };
        Cell {
            offered_per_s: Some(offered_per_s),
            throughput_per_s: Some(offered_per_s.min(capacity_per_s)),
            response_ns: Quantiles { p99: Some(p99), ..Quantiles::default() },
            verdict: Verdict::Linearizable,
            ..Cell::default()
        }
    }

    #[test]
    fn a_confirmation_only_steps_down_and_does_not_limit_the_next_round() {
        for (lasting_per_s, confirmed_per_s) in [(1e6, Some(100e3)), (75e3, Some(71e3)), (1.0, None)] {
            let mut search = Search::default();
            finish(&mut search, 100e3);
            let mut confirmation = search.confirmation().unwrap();
            finish(&mut confirmation, lasting_per_s);
            search.adopt(&confirmation);
            let mut next = search.next_round();
            finish(&mut next, 200e3);
            assert_eq!((search.passed_per_s(), next.passed_per_s()), (confirmed_per_s, Some(200e3)));
        }
    }

    #[test]
    fn a_known_saturation_shortens_the_first_search_unless_that_is_gentle() {
        let begun = |max_per_s, is_gentle| Search::new(max_per_s, is_gentle).below_saturation(200e3);
        let first = [begun(None, false), begun(Some(5e3), false), begun(None, true)].map(|it| it.next());
        assert_eq!(first, [160e3, 5e3, 1e3].map(|rate_per_s| Some((rate_per_s, false))));
        for capacity_per_s in [9e3, 125e3, 450e3] {
            let mut search = begun(None, false);
            finish(&mut search, capacity_per_s);
            assert_eq!(search.passed_per_s(), Some(capacity_per_s));
        }
        assert!(finish(&mut begun(None, false), 125e3) < finish(&mut Search::default(), 125e3) / 2);
    }

    #[test]
    fn in_the_first_round_a_rate_fails_only_if_it_fails_twice() {
        let mut search = Search::default();
        let objective = Objective::default();
        search.note(&measured(1_000.0, 950.0), objective);
        assert_eq!(search.next(), Some((1_000.0, true)));
        search.note(&measured(1_000.0, 1_000.0), objective);
        assert_eq!(search.next(), Some((2_000.0, false)));
        search.note(&measured(2_000.0, 1_000.0), objective);
        assert_eq!(search.next(), Some((1_400.0, false)), "half of the operations were not answered");
    }

    #[test]
    fn a_latency_that_is_too_high_only_at_a_medium_rate_does_not_end_the_climb() {
        let mut search = Search::default();
        let is_slow = |rate_per_s: f64| rate_per_s == 4_000.0 || rate_per_s > 100_000.0;
        while let Some((rate_per_s, _)) = search.next() {
            let cell = Cell {
                throughput_per_s: Some(rate_per_s),
                ..measured(rate_per_s, f64::from(!is_slow(rate_per_s)) * 1e9)
            };
            search.note(&cell, Objective::default());
        }
        assert_eq!(search.passed_per_s(), Some(100_000.0));
    }

    /// Searches a system that is late below a rate, and answers at most its capacity. Returns the rates that were offered.
    fn finish_batching(search: &mut Search, prompt_per_s: f64, capacity_per_s: f64) -> Vec<f64> {
        let mut rates = Vec::new();
        while let Some((rate_per_s, _)) = search.next() {
            let cell = measured(rate_per_s, if rate_per_s < prompt_per_s { 0.0 } else { capacity_per_s });
            search.note(
                &Cell { throughput_per_s: Some(rate_per_s.min(capacity_per_s)), ..cell },
                Objective::default(),
            );
            rates.push(rate_per_s);
        }
        rates
    }

    #[test]
    fn a_search_looks_above_rates_that_are_late_but_answered() {
        for (prompt_per_s, capacity_per_s, max_per_s, found_per_s) in [
            (1_200.0, 1e6, Some(4_000.0), Some(4_000.0)),
            (2_500.0, 1e6, Some(3_000.0), Some(2_800.0)),
            (30e3, 100e3, None, Some(100e3)),
            (2_400.0, 3_200.0, None, Some(3_150.0)),
            (600.0, 800.0, None, Some(800.0)),
            (0.0, 950.0, None, Some(900.0)),
            (f64::MAX, 50e3, None, None),
        ] {
            let mut search = Search::new(max_per_s, false);
            let rates = finish_batching(&mut search, prompt_per_s, capacity_per_s);
            assert_eq!(search.passed_per_s(), found_per_s, "{rates:?}");
            assert!(
                rates.len() < 25 && rates.iter().all(|rate| *rate <= max_per_s.unwrap_or(f64::MAX)),
                "{rates:?}"
            );
        }
    }

    #[test]
    fn a_gentle_search_spares_the_rates_above_a_late_one() {
        let mut search = Search::new(None, true);
        let rates = finish_batching(&mut search, 1_200.0, 1e6);
        assert!(search.has_spared_higher_rates() && rates.iter().all(|rate| *rate <= 1_000.0), "{rates:?}");
    }

    #[test]
    fn a_later_round_measures_each_rate_once() {
        let mut search = Search::default();
        finish(&mut search, 100e3);
        let mut search = search.next_round();
        search.note(&measured(100e3, 99e3), Objective::default());
        assert_eq!(search.next(), Some((90e3, false)));
    }

    #[test]
    fn a_search_ends_at_the_highest_rate_within_its_limit() {
        for (max_per_s, highest_per_s) in [(100.0, 100.0), (600.0, 560.0), (5_000.0, 5_000.0)] {
            let mut search = Search::new(Some(max_per_s), false);
            finish(&mut search, 1e6);
            assert_eq!(search.passed_per_s(), Some(highest_per_s));
        }
    }

    /// Searches to the end. Returns the number of measurements.
    fn finish(search: &mut Search, capacity_per_s: f64) -> usize {
        let mut measurements = 0;
        while let Some((rate_per_s, _)) = search.next() {
            search.note(&measured(rate_per_s, capacity_per_s), Objective::default());
            measurements += 1;
        }
        measurements
    }

    proptest! {
        /// Each measurement has any of these results: it passes, is late, is not answered, or passes or fails with a lost leader.
        #[test]
        fn a_gentle_search_rises_only_after_a_pass_and_stays_below_its_limits(
            max_per_s in 100.0..50e3_f64,
            results in prop::collection::vec(0..5_u8, 60),
        ) {
            let (mut search, mut results) = (Search::new(Some(max_per_s), true), results.into_iter());
            let (mut deposed_per_s, mut highest_passed_per_s) = (f64::MAX, 0.0_f64);
            let mut last: Option<(f64, bool)> = None;
            for _ in 0..4 {
                while let Some(((rate_per_s, _), result)) = search.next().zip(results.next()) {
                    prop_assert!(rate_per_s <= max_per_s && rate_per_s < deposed_per_s);
                    prop_assert!(last.is_none_or(|(before, passed)| passed || rate_per_s <= before.max(highest_passed_per_s)));
                    let passes = result == 0 || result == 3;
                    let mut cell = measured(rate_per_s, if passes { rate_per_s } else { 0.0 });
                    cell.throughput_per_s = Some(if result == 2 { 0.0 } else { rate_per_s });
                    if result >= 3 {
                        search.note_lost_leader(&cell, Objective::default());
                        deposed_per_s = rate_per_s;
                    } else {
                        search.note(&cell, Objective::default());
                    }
                    highest_passed_per_s = highest_passed_per_s.max(if passes { rate_per_s } else { 0.0 });
                    last = Some((rate_per_s, passes));
                }
                search = search.next_round();
            }
        }

        #[test]
        fn the_search_ends_at_the_capacity(capacity_per_s in 150.0..6e6_f64, change in 0.7..1.4_f64) {
            let check = |search: &Search, capacity_per_s: f64| {
                let rate = |step: Option<usize>| step.map_or(0.0, rate_per_s);
                prop_assert!(rate(search.passed) <= capacity_per_s && capacity_per_s < rate(search.failed));
                prop_assert!(rate(search.failed) <= 1.15 * rate(search.passed));
                Ok(())
            };
            let mut search = Search::default();
            prop_assert!(finish(&mut search, capacity_per_s) < 25);
            check(&search, capacity_per_s)?;
            // In the next round, the capacity has changed a little.
            let mut search = search.next_round();
            prop_assert!(finish(&mut search, change * capacity_per_s) <= 8);
            check(&search, change * capacity_per_s)?;
        }
    }
}
