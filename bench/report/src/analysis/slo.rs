//! Whether each row has met its SLO, in all its rounds.

use crate::analysis::{doubt::Doubt, quantity::Quantity, view::View};
use crate::format::place::LOAD;
use crate::format::slo::SloTerm;
use crate::{Cell, Place, Validity};

/// The result of a row, the gravest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Compliance {
    Missed,
    /// A fault never struck, or the verdict is not the expected one.
    NotTested,
    Met,
}

/// A row with an SLO, or a search with bounds.
pub(crate) struct Bounded<'a> {
    pub(crate) first: &'a Cell,
    pub(crate) place: Place,
    /// Empty for a search.
    pub(crate) load: &'a str,
    pub(crate) doubt: Doubt,
    pub(crate) compliance: Compliance,
    /// Each term in its worst round; the one with the least margin first.
    pub(crate) terms: Vec<SloTerm>,
}

pub(crate) fn all<'v>(view: &'v View<'_>) -> Vec<Bounded<'v>> {
    let mut all = Vec::new();
    for row in view.fixed().iter().filter(|row| !row.first.slo.is_empty()) {
        let terms = worst_first(row.cells.iter().flat_map(|it| it.slo.clone()).collect());
        let compliance = match compliance(&terms[0]) {
            _ if row.validity == Validity::Invalid => Compliance::Missed,
            Compliance::Met if row.cells.iter().any(|it| !it.is_as_expected()) => Compliance::NotTested,
            compliance => compliance,
        };
        let first = row.first;
        all.push(Bounded {
            first,
            place: first.place.without(LOAD),
            load: &first.load,
            doubt: row.doubt(),
            compliance,
            terms,
        });
    }
    for capacity in view.capacities() {
        let Some(first) = capacity.ends().into_iter().find(|it| !it.slo.is_empty()) else { continue };
        let judged = |term: &SloTerm| {
            let value = term.quantity().and_then(|it| it.at_capacity(capacity));
            SloTerm { value, is_met: Some(value.is_some_and(|it| term.allows(it))), ..term.clone() }
        };
        let (place, terms) = (capacity.place.clone(), worst_first(first.slo.iter().map(judged).collect()));
        all.push(Bounded {
            first,
            place,
            load: "",
            doubt: Doubt::None,
            compliance: compliance(&terms[0]),
            terms,
        });
    }
    all
}

impl SloTerm {
    pub(crate) fn quantity(&self) -> Option<Quantity> {
        Quantity::named(self.figure.as_ref()?)
    }
}

pub(crate) const fn compliance(term: &SloTerm) -> Compliance {
    match term.is_met {
        Some(false) => Compliance::Missed,
        None => Compliance::NotTested,
        Some(true) => Compliance::Met,
    }
}

/// Each term once. A miss without a margin is the worst one, and a bound of 0 that is met says least.
fn worst_first(mut terms: Vec<SloTerm>) -> Vec<SloTerm> {
    let margin =
        |it: &SloTerm| it.margin().unwrap_or(if it.is_met == Some(true) { f64::MAX } else { f64::MIN });
    let excess = |it: &SloTerm| it.value.map_or(f64::MAX, |value| (value - it.bound).abs());
    terms.sort_by(|a, b| {
        compliance(a)
            .cmp(&compliance(b))
            .then(margin(a).total_cmp(&margin(b)))
            .then(excess(b).total_cmp(&excess(a)))
    });
    let mut known = std::collections::BTreeSet::new();
    terms.retain(|it| known.insert(it.term.clone()));
    terms
}
