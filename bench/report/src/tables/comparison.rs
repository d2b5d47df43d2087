//! A comparison in words, as tables and as JSON.

mod answer;
mod preface;
mod systems;

use serde_json::{Value, json};

pub use self::preface::Preface;
use crate::analysis::{
    comparison::{Comparison, Figure, shift::Shift, tolerances::Kind},
    quantity::{Better, Nature},
    ratios::floor_of,
    rule::Outcome,
};
use crate::format::{numbers::ratio, origin::Origin};
use crate::statistics::percent;
use crate::tables::{
    layout::{Entry, Layout, number, word},
    markdown::{plain, table_of_text},
    notes::paragraph,
    table::render,
};

/// The result of a figure that has changed, and does not judge the system.
const DIFFERS: &str = "differs";
const HEADINGS: [&str; 6] = ["system", "metric", "before", "after", "change", "result"];

/// The answer and the tables with a row for each system, for a terminal of this width or for a pipe. `has_all` adds all figures.
pub fn text(comparison: &Comparison, width: Option<u16>, has_all: bool) -> String {
    let mut text = paragraph(&comparison.answer(), width) + "\n";
    text.extend(comparison.by_system().iter().map(|layout| render(layout, width) + "\n"));
    if has_all {
        text.extend(
            comparison.by_cell().iter().map(|(cell, layout)| format!("{cell}\n{}\n", render(layout, width))),
        );
    }
    text.extend(comparison.notes(has_all).iter().map(|text| paragraph(text, width)));
    text
}

/// The same as Markdown.
pub fn markdown(comparison: &Comparison, has_all: bool) -> String {
    let mut text = format!("**{}**\n\n", plain(&comparison.answer()));
    text.extend(comparison.by_system().iter().map(|layout| table_of_text(layout) + "\n"));
    if has_all {
        let tables = comparison.by_cell();
        text.extend(
            tables.iter().map(|(cell, layout)| format!("### {}\n\n{}\n", plain(cell), table_of_text(layout))),
        );
    }
    text.extend(comparison.notes(has_all).iter().map(|note| format!("- {}\n", plain(note))));
    text
}

/// The same for programs, with the figures that have changed first. A change is a share: 1 means twice as much.
pub fn json(comparison: &Comparison) -> Value {
    let shift = |figure: &Figure, it: &Shift| {
        let outcome = figure.outcome_of(it);
        let is_only_different = figure.quantity.better() == Better::Neither && outcome.is_change();
        json!({
            "before": it.values[0],
            "after": it.values[1],
            "change": it.value().exp_m1(),
            "interval": it.interval().map(|ends| ends.map(f64::exp_m1)),
            "p": it.p(figure.among),
            "result": if is_only_different { DIFFERS } else { name(outcome) }.to_lowercase(),
            "rounds_needed": figure.rounds_needed().filter(|_| std::ptr::eq(it, figure.deciding())),
        })
    };
    let figure = |it: &Figure| {
        json!({
            "cell": it.cell,
            "system": it.system,
            "figure": it.quantity.id(),
            "is_exact": it.kind == Some(Kind::Count),
            "rule": it.quantity.rule(),
            "rule_in_row": it.rule.name(),
            "result": it.outcome().map(|it| name(it).to_lowercase()),
            "threshold": it.kind.map(|_| it.tolerance().threshold),
            "margin": it.kind.map(|_| it.tolerance().margin),
            "is_worse": it.outcome() == Some(Outcome::Worse),
            "is_unexplained": it.may_be_worse(),
            "absolute": shift(it, &it.absolute),
            "base": it.relative.as_ref().map(|(base, _)| base),
            "relative": it.relative.as_ref().map(|(_, relative)| shift(it, relative)),
        })
    };
    let origin = |it: &Origin| json!({ "predicted": it.cluster().is_some(), "cluster": it.cluster() });
    let [before, after] = comparison.origins.each_ref().map(origin);
    let mut figures = Vec::from_iter(&comparison.figures);
    figures.sort_by_cached_key(|it| it.outcome().filter(|it| it.is_change()).unwrap_or(Outcome::Passed));
    json!({
        "origins": { "before": before, "after": after },
        "answer": comparison.answer(),
        "worse": comparison.count(Outcome::Worse),
        "better": comparison.count(Outcome::Better),
        "undecided": comparison.count(Outcome::CannotTell),
        "notes": comparison.notes(true),
        "not_compared": comparison.left_out,
        "not_tested": comparison.gaps,
        "figures": Vec::from_iter(figures.into_iter().map(figure)),
    })
}

impl Comparison {
    /// A table of all figures for each cell; the cell with the gravest outcome first.
    fn by_cell(&self) -> Vec<(&str, Layout)> {
        let mut cells = Vec::from_iter(self.figures.chunk_by(|a, b| a.cell == b.cell));
        cells.sort_by_cached_key(|figures| figures.iter().map(Figure::rank).min());
        let table = |figures: &[Figure]| Layout {
            headings: HEADINGS.map(String::from).into(),
            rows: figures.iter().flat_map(Figure::rows).collect(),
            caption: self.label(),
        };
        cells.into_iter().map(|figures| (&figures[0].cell[..], table(figures))).collect()
    }
}

impl Figure {
    /// Lower if it says more about its system.
    fn rank(&self) -> (Outcome, bool) {
        (self.outcome().unwrap_or(Outcome::Passed), !self.may_be_worse())
    }

    /// Its outcome in a word, or whether it differs if it decides nothing.
    fn result(&self) -> &'static str {
        match self.outcome() {
            _ if self.may_be_worse() => "may be worse",
            Some(outcome) => name(outcome),
            None => self.difference(self.deciding()),
        }
    }

    fn difference(&self, shift: &Shift) -> &'static str {
        if self.outcome_of(shift).is_change() { DIFFERS } else { "" }
    }

    /// The row of its absolute change, and that of its relative one.
    fn rows(&self) -> Vec<Vec<Entry>> {
        let row = |names: [&str; 2], shift: &Shift, form: fn(f64) -> String, result: Entry| {
            // Adding 0 removes the sign of a negative zero.
            let exact = format!("{:+.1} %", (1e3 * shift.value().exp_m1()).round() / 10.0 + 0.0);
            let is_count = self.quantity.nature() == Nature::Cost && shift.value().is_finite();
            let detail = if self.is_primary() && !is_count { interval(shift) } else { String::new() };
            let changed = number(if is_count { exact } else { change(shift.value()) }).above(detail);
            names
                .map(word)
                .into_iter()
                .chain(shift.values.map(form).map(number))
                .chain([changed, result])
                .collect()
        };
        let needed = self.rounds_needed().map(|rounds| format!("needs {rounds} rounds"));
        let result = word(self.result()).above(needed.unwrap_or_default());
        let absolute = |result| {
            row([&self.system, &self.quantity.name_of_median()], &self.absolute, self.quantity.form(), result)
        };
        let Some((base, shift)) = &self.relative else { return vec![absolute(result)] };
        let base = format!("÷ {}", if base == floor_of(base) { "baseline" } else { base });
        vec![absolute(word(self.difference(&self.absolute))), row(["", &base], shift, ratio, result)]
    }
}

const fn name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Worse => "WORSE",
        Outcome::CannotTell => "cannot tell",
        Outcome::Better => "BETTER",
        Outcome::Passed => "passed",
    }
}

/// Empty with too few rounds.
fn interval(shift: &Shift) -> String {
    let ends = |[low, high]: [f64; 2]| format!("{:+.0} to {}", 100.0 * low.exp_m1(), percent(high));
    shift.interval().map(ends).unwrap_or_default()
}

/// The logarithm of a ratio, in words.
pub(crate) fn change(value: f64) -> String {
    if value == f64::INFINITY { "from 0".to_owned() } else { percent(value) }
}
