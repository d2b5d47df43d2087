//! The table of a comparison with one row for each system.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{DIFFERS, change, interval};
use crate::analysis::{
    comparison::{Change, Comparison, Figure, shift::Finding},
    rows::order,
};
use crate::tables::layout::{Layout, number, word};

const HEADINGS: [&str; 6] = ["system", "result", "metric", "cell", "change", "95% CI"];

impl Comparison {
    /// Each system with the figure that says most about it. Those that are worse come first.
    pub(super) fn by_system(&self) -> Layout {
        let mut figures = Vec::from_iter(self.figures.iter().filter(|it| it.judges()));
        figures.sort_by_cached_key(|it| {
            // Of the figures without a result, the first in the tables of a run is the main one.
            let size = if it.rank() < Rank::Open { (1e3 * it.deciding().value.abs()) as i64 } else { 0 };
            (
                it.rank(),
                it.relative.is_none(),
                it.quantity.nature(),
                it.quantity.clone(),
                Reverse(size),
                order(&it.cell),
            )
        });
        let mut places = BTreeMap::new();
        for (place, figure) in figures.iter().enumerate() {
            places.entry(&figure.system).or_insert(place);
        }
        let mut chosen = Vec::from_iter(places.into_values().map(|place| figures[place]));
        chosen.sort_by_key(|it| (it.rank(), it.is_of_floor()));
        let mut caption = self.label();
        if chosen.iter().any(|it| it.relative.is_some()) {
            caption = format!(
                "{caption} ÷: the metric was first divided by that of another system in the same run, usually the unreplicated one."
            )
            .trim_start()
            .to_owned();
        }
        let row = |it: &&Figure| {
            let (shift, mark) = (it.deciding(), if it.relative.is_some() { " ÷" } else { "" });
            let result = match it.rank() {
                Rank::Unproven => "may be worse",
                Rank::Moved => DIFFERS,
                Rank::Worse | Rank::Better | Rank::Open => shift.finding.name(),
            };
            vec![
                word(&it.system),
                word(result),
                word(it.quantity.name() + mark),
                word(&it.cell),
                number(change(shift.value)),
                number(interval(shift, it)),
            ]
        };
        Layout {
            headings: HEADINGS.map(String::from).into(),
            rows: chosen.iter().map(row).collect(),
            caption,
        }
    }
}

/// How much a figure says about its system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Worse,
    Unproven,
    Better,
    Open,
    /// It has no base, and the host may have changed it.
    Moved,
}

impl Figure {
    fn rank(&self) -> Rank {
        match self.change {
            Change::Worse => Rank::Worse,
            _ if self.is_unexplained => Rank::Unproven,
            Change::Better => Rank::Better,
            Change::None if matches!(self.deciding().finding, Finding::Worse | Finding::Better) => {
                Rank::Moved
            }
            Change::None => Rank::Open,
        }
    }
}
