//! One figure of one row in two runs: which part of its change is the system's own, and what the rule makes of that part.

use super::base::name_of_base;
use super::measured::{Measured, ROUNDS_MIN, side};
use super::shift::Shift;
use super::tolerances::Kind;
use crate::Cell;
use crate::analysis::{
    quantity::{Nature, Quantity},
    ratios::{FLOOR, Side, floor_of},
    rule::{Change, Outcome, Tolerance, Widening},
};
use crate::spread::Spread;

/// The numbers of rounds that an answer advises. A run has at most 100.
const ADVISED_ROUNDS: [usize; 10] = [5, 6, 8, 10, 12, 16, 20, 30, 50, 100];

/// One figure of one system in one cell.
#[derive(Clone, Debug)]
pub struct Figure {
    pub(crate) cell: String,
    pub(crate) system: String,
    pub(crate) quantity: Quantity,
    /// The rule by which it is judged in its row. What is computed follows the nature of its quantity.
    pub(crate) rule: Nature,
    /// `None` if its rule decides nothing.
    pub(crate) kind: Option<Kind>,
    pub(crate) absolute: Shift,
    /// The system or the cell that is its base, and the change of the ratio.
    pub(crate) relative: Option<(String, Shift)>,
    /// Whether it is of a floor that only shows the speed of the host.
    pub(crate) is_gauge: bool,
    /// Whether it is of a product that has not changed, beside the systems under test.
    pub(super) is_unchanged: bool,
    /// The logarithms by which the host has changed the floors; `None` without floors.
    pub(crate) host: Option<Spread>,
    /// The number of metrics whose intervals hold together with its own.
    pub(crate) among: usize,
    pub(super) chosen: Widening,
}

/// The rule of a figure in a row that both runs have, and its kind.
pub(super) fn classify(
    own: &Cell,
    base: Option<Side<'_>>,
    quantity: &Quantity,
    runs: [&Measured<'_>; 2],
) -> (Nature, Option<Kind>) {
    let is_of_queue = quantity.times().is_some() && has_other_queue(own, base, runs);
    let rule = if is_of_queue { Nature::Context } else { quantity.nature_in(own) };
    // One operation at a time shares nothing, unless a store exchanges its writes in rounds. A mix is drawn by chance, and a program
    // may send messages by a timer.
    let is_exact = own.load == "closed:1"
        && own.freshness.promise.is_none()
        && own.fault_schedule.is_none()
        && own.read_fraction.fract() == 0.0
        && floor_of(&own.system) == FLOOR;
    (rule, Kind::of(quantity, rule, is_exact))
}

/// Whether the runs have chosen different queues for the load `saturate`, in a row or in its base. Its latencies follow that queue.
pub(super) fn has_other_queue(own: &Cell, base: Option<Side<'_>>, runs: [&Measured<'_>; 2]) -> bool {
    let differs = |side| {
        let [before, after] = runs.map(|run| run.rounds_of(side).next().map(|it| it.outstanding));
        before.zip(after).is_some_and(|(before, after)| before != after)
    };
    own.is_saturating() && base.into_iter().chain([side(own)]).any(differs)
}

impl Figure {
    /// `None` if a run lacks it.
    pub(super) fn of(
        own: &Cell,
        base: Option<Side<'_>>,
        quantity: Quantity,
        runs: [&Measured<'_>; 2],
    ) -> Option<Self> {
        let (side, (rule, kind)) = (side(own), classify(own, base, &quantity, runs));
        let rounds_min = runs[0].rounds_min(side).max(runs[1].rounds_min(side));
        let lowering = |side| runs[1].lowering(side) - runs[0].lowering(side);
        let mut absolute = Shift::of(&runs.map(|run| run.values(side, &quantity)), &quantity, rounds_min)?;
        if kind == Some(Kind::Count) {
            absolute.make_exact();
        }
        let mut relative = None;
        if let Some(base) = base.filter(|_| quantity.nature() == Nature::Speed)
            && let Some(mut shift) =
                Shift::of_ratios(&runs.map(|run| run.ratios(side, base, &quantity)), &quantity, rounds_min)
            && (shift.has_interval() || !absolute.has_interval())
        {
            if quantity.is_capacity() {
                shift.lowering = lowering(side) - lowering(base);
            }
            relative = Some((name_of_base(side, base).to_owned(), shift));
        }
        if quantity.is_capacity() {
            absolute.lowering = lowering(side);
        }
        Some(Self {
            cell: own.cell.clone(),
            system: own.system.clone(),
            quantity,
            rule,
            kind,
            absolute,
            relative,
            is_gauge: false,
            is_unchanged: false,
            host: None,
            among: 1,
            chosen: Widening::default(),
        })
    }

    /// What it counts for the exit code; `None` if it decides nothing. A change that may be the host's proves nothing.
    pub fn outcome(&self) -> Option<Outcome> {
        let shown = match self.kind.filter(|_| !self.is_gauge)? {
            Kind::Secondary => self.tolerance().judge_secondary(&self.own_change(self.deciding()))?,
            _ => self.shown(),
        };
        Some(match shown {
            Outcome::Worse if !self.is_attributable() => Outcome::CannotTell,
            Outcome::Better if !self.is_attributable() => Outcome::Passed,
            _ => shown,
        })
    }

    /// What the rule makes of its own change.
    pub(crate) fn shown(&self) -> Outcome {
        self.tolerance().judge(&self.own_change(self.deciding()))
    }

    /// What the rule makes of one of its shifts as it stands. A figure that is not primary has the tolerance of a throughput here.
    pub(crate) fn outcome_of(&self, shift: &Shift) -> Outcome {
        let kind = match self.kind {
            _ if self.rule == Nature::Cost => Kind::Count,
            Some(Kind::Secondary) | None => Kind::Throughput,
            Some(kind) => kind,
        };
        self.tolerance_of(kind).judge(&shift.change(self.among))
    }

    pub(crate) fn tolerance(&self) -> Tolerance {
        self.tolerance_of(self.kind.unwrap_or(Kind::Throughput))
    }

    /// A difference within the precision of the figure is no loss.
    fn tolerance_of(&self, kind: Kind) -> Tolerance {
        let Tolerance { threshold, margin } = kind.tolerance(self.chosen).of(self.quantity.better());
        let precision = self.absolute.share_of(self.quantity.slack());
        Tolerance { threshold: threshold.max(precision), margin: margin.max(precision) }
    }

    /// Its deciding shift without the part of the host. A ratio has none. A speed follows the host, and timers make up an unknown part of
    /// any other time, so the host may have changed that by anything from nothing to as much as the floors.
    pub(crate) fn own_change(&self, deciding: &Shift) -> Change {
        let (change, host) =
            (deciding.change(self.among), self.host.unwrap_or(Spread { median: 0.0, min: 0.0, max: 0.0 }));
        match self.quantity.nature() {
            _ if self.relative.is_some() => change,
            Nature::Cost | Nature::Context => change,
            Nature::Speed => change.map(|it| it - host.median),
            Nature::Wait | Nature::Failure | Nature::Detail => {
                change.map(|it| it - it.clamp(host.min.min(0.0), host.max.max(0.0)))
            }
        }
    }

    /// Whether its own change can only be the system's doing. Near a system's capacity, a slightly slower host multiplies a latency, so a
    /// speed needs a base under the same load.
    pub(crate) fn is_attributable(&self) -> bool {
        let by_nature = match self.quantity.nature() {
            Nature::Speed => self.relative.is_some(),
            Nature::Wait => self.host.is_some(),
            Nature::Failure | Nature::Cost => true,
            Nature::Detail | Nature::Context => false,
        };
        by_nature && !self.is_gauge && !self.is_unchanged
    }

    /// Whether it is undecided, and its estimate is a loss beyond the threshold.
    pub(crate) fn may_be_worse(&self) -> bool {
        let change = self.own_change(self.deciding());
        self.outcome() == Some(Outcome::CannotTell) && change.loss(change.value) > self.tolerance().threshold
    }

    /// The rounds of each run that would decide it, if the change and the spread stayed as they are. `None` if it is decided, and if no
    /// run can have enough.
    pub(crate) fn rounds_needed(&self) -> Option<usize> {
        let deciding = Some(self.deciding()).filter(|_| self.outcome() == Some(Outcome::CannotTell))?;
        if !deciding.has_interval() {
            return Some(ROUNDS_MIN);
        }
        let decides =
            |rounds: &usize| match self.tolerance().judge(&self.own_change(&deciding.with_rounds(*rounds))) {
                Outcome::Worse => self.is_attributable(),
                outcome => outcome != Outcome::CannotTell,
            };
        ADVISED_ROUNDS.into_iter().filter(|rounds| *rounds > deciding.rounds).find(decides)
    }

    pub(crate) fn is_of_floor(&self) -> bool {
        self.system == floor_of(&self.system)
    }

    /// Whether a loss as large as its margin must be ruled out, unless it is a gauge.
    pub(crate) fn is_primary(&self) -> bool {
        self.kind.is_some_and(|kind| kind != Kind::Secondary)
    }

    /// Whether it is a time or a rate with enough rounds for an interval.
    pub(crate) fn is_tested(&self) -> bool {
        self.quantity.is_tested() && self.deciding().has_interval()
    }

    /// The relative change if it has one, otherwise the absolute one.
    pub(crate) fn deciding(&self) -> &Shift {
        self.relative.as_ref().map_or(&self.absolute, |(_, shift)| shift)
    }
}
