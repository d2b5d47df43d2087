//! What speaks against a figure. Tables, charts and sentences take their marks from here.

use crate::analysis::quantity::Quantity;
use crate::format::pauses::has_set;
use crate::{Cell, Validity, Verdict};

/// In ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubt {
    None,
    Suspect,
    /// Pauses of a host machine have set this quantile.
    Paused,
    Invalid,
    /// This verdict does not hold.
    Verdict(Verdict),
}

impl Doubt {
    /// That of the worst of these rounds.
    pub(crate) fn of(cells: &[&Cell]) -> Self {
        let verdicts = cells.iter().filter(|it| !it.verdict.holds()).map(|it| Self::Verdict(it.verdict));
        verdicts.chain(cells.iter().map(|it| Self::beside_verdict(it.validity))).max().unwrap_or(Self::None)
    }

    /// That of one figure as the median of these rounds, beside the doubt about the rounds themselves.
    pub(crate) fn of_figure(quantity: &Quantity, cells: &[&Cell]) -> Self {
        let known = cells.iter().filter(|cell| quantity.of(cell).is_some());
        let paused = known.clone().filter(|cell| quantity.is_paused(cell)).count();
        if paused > 0 && 2 * paused >= known.count() { Self::Paused } else { Self::None }
    }

    /// That of a quantile of the merged histograms of these rounds, which a single round can set.
    pub(crate) fn of_merged(quantity: &Quantity, cells: &[&Cell], merged_ns: f64) -> Self {
        let added_ns = cells.iter().filter_map(|cell| quantity.added_by_pauses_ns(cell)).max();
        if has_set(added_ns, merged_ns) { Self::Paused } else { Self::None }
    }

    /// For a table that has a column of verdicts.
    pub(crate) const fn beside_verdict(validity: Validity) -> Self {
        [Self::None, Self::Suspect, Self::Invalid][validity as usize]
    }

    pub(crate) fn is_result(self) -> bool {
        self <= Self::Suspect
    }

    pub(crate) fn name(self) -> Option<&'static str> {
        match self {
            Self::None => None,
            Self::Suspect => Some("suspect"),
            Self::Paused => Some("paused"),
            Self::Invalid => Some(Validity::Invalid.name()),
            Self::Verdict(verdict) => Some(verdict.name()),
        }
    }

    /// What follows a name or a figure in a text.
    pub(crate) fn remark(self) -> String {
        self.name().map(|name| format!(" ({name})")).unwrap_or_default()
    }

    /// The same in a table, whose caption explains the question mark.
    pub(crate) fn mark(self) -> String {
        if self == Self::Suspect { "?".to_owned() } else { self.remark() }
    }
}
