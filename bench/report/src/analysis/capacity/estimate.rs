//! A capacity with its confidence interval, from all windows of its searches. All values are logarithms of rates.
//!
//! Near the capacity, a rate passes in one window and fails in the next. So a round gives the boundary that the fewest of its windows
//! contradict, and a stray result far from it does not move it. Rounds have fresh clusters, and the interval is Student's over them.
//! Rounds that agree still leave the boundary anywhere between two rates, so the interval is never narrower than that gap. One round has
//! only the gap.

use super::{Capacity, Obstacle, Search, is_confirmation};
use crate::Cell;
use crate::analysis::{interval::CONFIDENCE, objective::Objective};
use crate::statistics::{Estimate, student};

/// The usual distance between two rates of a search: 12 %.
const STEP: f64 = std::f64::consts::LN_10 / 20.0;

/// Where the windows of one round change from passing to failing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Boundary {
    value: f64,
    /// The distance between the two rates beside it.
    gap: f64,
}

/// One measurement of a rate.
#[derive(Clone, Copy)]
struct Window {
    rate: f64,
    has_passed: bool,
}

impl Boundary {
    /// `None` unless a window has passed and another has failed. A short window counts only above all confirmations of its round.
    /// Failures below the lowest rate that passed do not count: a system that batches is late at low rates. Nor do
    /// failures through pauses.
    pub(super) fn of(cells: &[&Cell], objective: Objective) -> Option<Self> {
        let confirmations = cells.iter().filter(|cell| is_confirmation(cell));
        let confirmed_per_s = confirmations.filter_map(|cell| cell.offered_per_s).reduce(f64::max);
        let passes = cells.iter().filter(|cell| Obstacle::of(cell, objective).is_none());
        let lowest_per_s = passes.filter_map(|cell| cell.offered_per_s).reduce(f64::min);
        let mut windows = Vec::new();
        for cell in cells.iter().filter(|cell| cell.offered_per_s >= lowest_per_s) {
            let obstacle = Obstacle::of(cell, objective);
            let counts = is_confirmation(cell) || cell.offered_per_s > confirmed_per_s;
            if counts && !matches!(obstacle, Some(Obstacle::Unchecked | Obstacle::Pauses)) {
                windows.push(Window { rate: cell.offered_per_s?.ln(), has_passed: obstacle.is_none() });
            }
        }
        Self::between(&windows)
    }

    fn between(windows: &[Window]) -> Option<Self> {
        if windows.iter().all(|it| it.has_passed) || windows.iter().all(|it| !it.has_passed) {
            return None;
        }
        let mut rates = Vec::from_iter(windows.iter().map(|it| it.rate));
        rates.sort_by(f64::total_cmp);
        rates.dedup();
        let rates = [&[rates[0] - STEP], &rates[..], &[rates[rates.len() - 1] + STEP]].concat();
        let contradictions =
            |pair: &&[f64]| windows.iter().filter(|it| it.has_passed != (it.rate <= pair[0])).count();
        let fewest = rates.windows(2).map(|pair| contradictions(&pair)).min()?;
        let best = Vec::from_iter(rates.windows(2).filter(|pair| contradictions(pair) == fewest));
        // Each gap stands for its middle. Beside a rate that both passed and failed, a wide gap counts as one step.
        let (lowest, highest) = (best.first()?, best.last()?);
        let gap = best.iter().map(|pair| pair[1] - pair[0]).reduce(f64::min)?;
        let value = match best.len() {
            1 => f64::midpoint(lowest[0], lowest[1]),
            _ => f64::midpoint(lowest[1], highest[0]),
        };
        Some(Self { value, gap })
    }
}

impl Search<'_> {
    pub(crate) fn boundary_per_s(&self) -> Option<f64> {
        Some(self.boundary?.value.exp())
    }
}

impl Capacity<'_> {
    /// `None` if a round has no boundary, and if the system was not the limit in most rounds.
    pub(crate) fn estimate(&self) -> Option<Estimate> {
        let (Estimate { value, interval }, lowering) = (self.of_searches()?, self.lowering());
        let low = interval.start().min(if lowering > 0.0 { value - lowering - STEP / 2.0 } else { value });
        Some(Estimate { value: value - lowering, interval: low..=*interval.end() })
    }

    /// Whether the interval of its estimate is a confidence interval.
    pub(crate) fn has_confidence(&self) -> bool {
        self.rounds() > 1 && self.of_searches().is_some()
    }

    /// By how much the estimate lies below that of the searches, to stay half a step below a rate at which the curve is late.
    pub(crate) fn lowering(&self) -> f64 {
        let both = self.of_searches().zip(self.late_per_s);
        both.map_or(0.0, |(searched, late_per_s)| (searched.value - late_per_s.ln() + STEP / 2.0).max(0.0))
    }

    fn of_searches(&self) -> Option<Estimate> {
        let limited = self.searches.iter().filter(|search| search.failed_per_s().is_some()).count();
        let boundaries: Vec<Boundary> =
            self.searches.iter().map(|search| search.boundary).collect::<Option<_>>()?;
        (2 * limited > self.searches.len()).then(|| mean(&boundaries))
    }
}

fn mean(rounds: &[Boundary]) -> Estimate {
    let (count, freedom) = (rounds.len() as f64, rounds.len() - 1);
    let value = rounds.iter().map(|it| it.value).sum::<f64>() / count;
    let mut half_width = rounds.iter().map(|it| it.gap).sum::<f64>() / count / 2.0;
    if freedom > 0 {
        let variance = rounds.iter().map(|it| (it.value - value).powi(2)).sum::<f64>() / freedom as f64;
        half_width = half_width.max(student::quantile(CONFIDENCE, freedom) * (variance / count).sqrt());
    }
    Estimate { value, interval: value - half_width..=value + half_width }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::capacity::capacities;
    use crate::testing::searched;

    /// The boundary of windows that passed, and of windows that failed.
    fn boundary(passed: &[f64], failed: &[f64]) -> Option<f64> {
        let window = |has_passed| move |rate: &f64| Window { rate: rate.ln(), has_passed };
        let windows = Vec::from_iter(passed.iter().map(window(true)).chain(failed.iter().map(window(false))));
        Boundary::between(&windows).map(|it| it.value.exp().round())
    }

    #[test]
    fn every_window_counts_and_a_stray_one_moves_the_boundary_little() {
        assert_eq!(boundary(&[100.0], &[121.0]), Some(110.0));
        assert_eq!(boundary(&[100.0], &[100.0, 112.0]), Some(100.0), "a second try does not erase the first");
        assert_eq!(boundary(&[50.0, 100.0], &[100.0, 200.0]), Some(100.0));
        assert_eq!(boundary(&[4.0, 8.0, 50.0, 100.0], &[4.0, 121.0]), Some(110.0));
        assert_eq!([boundary(&[100.0], &[]), boundary(&[], &[100.0])], [None, None]);
    }

    /// The interval of rounds in which this rate passed, and 1.21 times it failed.
    fn interval(passed: &[f64]) -> Option<[f64; 3]> {
        let mut cells = Vec::new();
        for (round, per_s) in (1..).zip(passed) {
            cells.extend([searched(*per_s, 1), searched(1.21 * per_s, 99)].map(|it| Cell { round, ..it }));
        }
        let Estimate { value, interval } = capacities(&cells)[0].estimate()?;
        Some([*interval.start(), value, *interval.end()].map(|it| it.exp().round()))
    }

    #[test]
    fn the_interval_is_students_over_the_rounds_and_at_least_the_gap_between_two_rates() {
        assert_eq!(interval(&[1000.0]), Some([1000.0, 1100.0, 1210.0]));
        assert_eq!(interval(&[1000.0; 4]), Some([1000.0, 1100.0, 1210.0]));
        // The logarithms have a standard error of ln 2 / √3, and t is 4.3027.
        assert_eq!(interval(&[500.0, 1000.0, 2000.0]), Some([197.0, 1100.0, 6154.0]));
    }

    #[test]
    fn rates_that_are_late_below_all_that_pass_do_not_move_the_boundary() {
        let cells =
            [(1e3, 99), (1e3, 99), (2e3, 99), (4e3, 1), (4.84e3, 99)].map(|(per_s, ms)| searched(per_s, ms));
        let boundary = capacities(&cells)[0].searches[0].boundary.unwrap();
        assert_eq!(boundary.value.exp().round(), 4_400.0);
    }
}
