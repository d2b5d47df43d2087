//! Times that the next fault or the end of the window has cut off. Their values are lower bounds.

use super::{Part, Quantity};
use crate::{Cell, FaultEffect};

use crate::spread::Spread;

/// The lower bound of a time after one fault; `None` if it was not cut off.
pub(super) type Bound = fn(&FaultEffect) -> Option<u64>;

pub(super) fn of_silence(fault: &FaultEffect) -> Option<u64> {
    fault.unavailable_ns.filter(|_| fault.is_cut_off)
}

pub(super) fn of_protocol_part(fault: &FaultEffect) -> Option<u64> {
    fault.protocol_ns().filter(|_| fault.is_cut_off)
}

pub(super) fn of_degradation(fault: &FaultEffect) -> Option<u64> {
    fault.degraded_ns.filter(|ns| *ns > 0 && fault.recovered_ns.is_none())
}

/// Where no bound is stored, any time may be the true one.
pub(super) fn of_recovery(fault: &FaultEffect) -> Option<u64> {
    (fault.can_recover() && fault.recovered_ns.is_none()).then(|| fault.recovered_min_ns.unwrap_or(0))
}

/// The rounds of a time that was cut off in some of them.
pub(crate) struct Bounded {
    /// With the lower bounds in place of the unknown times.
    pub(crate) spread: Spread,
    /// Whether the median stays the same however long those times are.
    pub(crate) is_median_exact: bool,
}

impl Bounded {
    /// Whether the range of the rounds says anything. A lower bound of 0 does not.
    pub(crate) fn has_range(&self) -> bool {
        0.0 < self.spread.min && self.spread.min < self.spread.max
    }
}

impl Quantity {
    /// The lower bound of a time that was cut off in this round; `None` if it was not. Without a part, it is
    /// the highest bound of any fault.
    pub fn lower_bound(&self, round: &Cell) -> Option<f64> {
        let (bound, mut highest_ns) = (self.definition().bound?, None);
        for (at, fault) in round.faults.iter().enumerate() {
            if self.part.as_ref().is_none_or(|part| *part == Part::Fault(at)) {
                highest_ns = highest_ns.max(bound(fault));
            }
        }
        highest_ns.map(|ns| ns as f64)
    }

    /// For the time after one fault. `None` unless it was cut off in a round, and some round says anything.
    pub(crate) fn bounded(&self, rounds: &[&Cell]) -> Option<Bounded> {
        let (mut exact, mut bounds) = (Vec::new(), Vec::new());
        for round in rounds {
            match self.lower_bound(round) {
                Some(bound) => bounds.push(bound),
                None => exact.extend(self.of(round)),
            }
        }
        if bounds.is_empty() {
            return None;
        }
        let spread = Spread::of(exact.iter().chain(&bounds).copied()).filter(|it| it.max > 0.0)?;
        let if_endless = Spread::of(exact.iter().copied().chain(bounds.iter().map(|_| f64::MAX)))?;
        Some(Bounded { spread, is_median_exact: if_endless.median <= spread.median })
    }
}
