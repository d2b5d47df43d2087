//! The tables of a comparison with one row for each system: its throughput, and the figure that says most about it.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{change, interval};
use crate::analysis::{
    comparison::{Comparison, Figure},
    quantity::Quantity,
    rule::Outcome,
};
use crate::format::numbers::{count, ratio};
use crate::tables::{
    builder::Table,
    layout::{Layout, number, word},
};

const ON_RATIOS: &str = "÷: first divided by the baseline of the same round.";

impl Comparison {
    pub(super) fn by_system(&self) -> Vec<Layout> {
        let throughputs = self.throughputs();
        let gravest = self.gravest(throughputs.is_some());
        throughputs.into_iter().chain(gravest).collect()
    }

    /// Of several closed loops of a system, it has that with the gravest outcome, or else with the highest throughput.
    fn throughputs(&self) -> Option<Layout> {
        let mut figures =
            Vec::from_iter(self.figures.iter().filter(|it| it.quantity == *Quantity::THROUGHPUT));
        figures.sort_by_cached_key(|it| (it.rank(), Reverse(it.absolute.values[0] as u64)));
        let mut figures = first_of_each_system(figures);
        figures.sort_by_key(|it| (!it.is_gauge, Reverse(it.absolute.values[0] as u64)));
        let cell = &figures.first()?.cell;
        let has_one_cell = figures.iter().all(|it| it.cell == *cell);
        let of_ratio = |run: usize| {
            move |it: &&Figure| {
                number(it.relative.as_ref().map(|(_, it)| ratio(it.values[run])).unwrap_or_default())
            }
        };
        let has_ratios = figures.iter().any(|it| it.relative.is_some());
        let table = Table::of(&figures)
            .titled("system", |it| word(&it.system))
            .titled("cell", |it| word(&it.cell))
            .only_if(!has_one_cell)
            .titled("ops/s\nbefore", |it| number(count(it.absolute.values[0])))
            .titled("ops/s\nafter", |it| number(count(it.absolute.values[1])))
            .titled("÷\nbefore", of_ratio(0))
            .if_known()
            .titled("÷\nafter", of_ratio(1))
            .if_known()
            .titled("change", |it| number(mark(it).trim_start().to_owned() + &change(it.deciding().value())))
            .titled("95% CI", |it| number(interval(it.deciding())))
            .if_known()
            .titled("result", |it| word(if it.is_gauge { "baseline" } else { it.result() }));
        let subject = if has_one_cell { format!("Throughput in {cell}.") } else { "Throughput.".to_owned() };
        Some(table.layout(self.caption(&subject, has_ratios)))
    }

    /// Beside a table of the throughputs, it has only the systems with a figure that has not simply passed.
    fn gravest(&self, has_throughputs: bool) -> Option<Layout> {
        let is_shown =
            |it: &&Figure| it.outcome().is_some_and(|it| it != Outcome::Passed || !has_throughputs);
        let mut figures = Vec::from_iter(self.figures.iter().filter(is_shown));
        figures.sort_by_cached_key(|it| {
            (it.rank(), it.kind, Reverse((1e3 * it.deciding().value().abs()) as i64))
        });
        let figures = first_of_each_system(figures);
        let has_ratios = !has_throughputs && figures.iter().any(|it| it.relative.is_some());
        let table = Table::of(&figures)
            .titled("system", |it| word(&it.system))
            .titled("result", |it| word(it.result()))
            .titled("metric", |it| word(it.quantity.name() + mark(it).trim_end()))
            .titled("cell", |it| word(&it.cell))
            .titled("change", |it| number(change(it.deciding().value())))
            .titled("95% CI", |it| number(interval(it.deciding())));
        (!figures.is_empty())
            .then(|| table.layout(self.caption("The gravest metric of each system.", has_ratios)))
    }

    fn caption(&self, subject: &str, has_ratios: bool) -> String {
        [&self.label()[..], subject, if has_ratios { ON_RATIOS } else { "" }].join(" ").trim().to_owned()
    }
}

fn first_of_each_system(mut figures: Vec<&Figure>) -> Vec<&Figure> {
    let mut systems = BTreeSet::new();
    figures.retain(|it| systems.insert(&it.system));
    figures
}

/// Marks the change of a ratio.
const fn mark(figure: &Figure) -> &'static str {
    if figure.relative.is_some() { " ÷ " } else { "" }
}
