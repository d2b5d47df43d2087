//! A comparison in words, as a table and as JSON.

mod preface;
mod systems;

use serde_json::{Value, json};

pub use self::preface::Preface;
use crate::analysis::{
    comparison::{
        Change, Comparison, Figure, ROUNDS_MIN,
        shift::{Finding, Shift},
    },
    quantity::{Better, Nature},
    ratios::floor_of,
    rows::order,
};
use crate::format::{metrics::CELL, numbers::ratio, origin::Origin};
use crate::statistics::percent;
use crate::tables::{
    layout::{Entry, Layout, number, word},
    markdown::{plain, table_of_text},
    notes::paragraph,
    table::render,
};

/// The most rounds that a run can have.
const ROUNDS_MAX: usize = 100;
/// Changes that the answer names, of each kind.
const EXAMPLES: usize = 2;
/// The result of a figure that has changed, and does not judge the system.
const DIFFERS: &str = "differs";
const HEADINGS: [&str; 6] = ["system", "metric", "before", "after", "change", "result"];

/// What a program should make of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conclusion {
    /// Every row that both runs have was tested, and no system is shown to be worse.
    NotWorse,
    /// A system is worse, whatever the host machine did.
    Worse,
    /// A row or a figure could not be tested, or a figure is worse and the host machine may be the cause.
    Unknown,
}

/// What a program should make of it.
pub fn conclusion(comparison: &Comparison) -> Conclusion {
    if comparison.count(Change::Worse) > 0 {
        Conclusion::Worse
    } else if !comparison.gaps().is_empty()
        || !comparison.has_tested_a_system()
        || comparison.figures.iter().any(|figure| figure.is_unexplained)
    {
        Conclusion::Unknown
    } else {
        Conclusion::NotWorse
    }
}

/// The answer and a row for each system, for a terminal of this width or for a pipe. `has_all` adds all figures and notes.
pub fn text(comparison: &Comparison, width: Option<u16>, has_all: bool) -> String {
    let (tables, notes) = comparison.parts(has_all);
    let mut text =
        paragraph(&comparison.answer(), width) + "\n" + &render(&comparison.by_system(), width) + "\n";
    text.extend(tables.iter().map(|(cell, layout)| format!("{cell}\n{}\n", render(layout, width))));
    text.extend(notes.iter().map(|text| paragraph(text, width)));
    text
}

/// The same as Markdown.
pub fn markdown(comparison: &Comparison, has_all: bool) -> String {
    let (tables, notes) = comparison.parts(has_all);
    let mut text =
        format!("**{}**\n\n{}\n", plain(&comparison.answer()), table_of_text(&comparison.by_system()));
    text.extend(
        tables.iter().map(|(cell, layout)| format!("### {}\n\n{}\n", plain(cell), table_of_text(layout))),
    );
    text.extend(notes.iter().map(|note| format!("- {}\n", plain(note))));
    text
}

/// The same for programs. A change is a share: 1 means twice as much.
pub fn json(comparison: &Comparison) -> Value {
    let shift = |it: &Shift, better: Better| {
        let interval = it.interval().map(|it| [it.interval.start().exp_m1(), it.interval.end().exp_m1()]);
        let is_only_different = better == Better::Neither && it.finding.change() != Change::None;
        let result = if is_only_different { DIFFERS } else { it.finding.name() }.to_lowercase();
        json!({ "before": it.medians()[0], "after": it.medians()[1], "change": it.value.exp_m1(), "interval": interval, "p": it.p, "result": result, "rounds_needed": it.finding.rounds() })
    };
    let figure = |it: &Figure| {
        json!({
            "cell": it.cell,
            "system": it.system,
            "figure": it.quantity.id(),
            "is_exact": it.is_exact,
            "rule": it.quantity.rule(),
            "rule_in_row": it.rule.name(),
            "is_worse": it.change == Change::Worse,
            "is_unexplained": it.is_unexplained,
            "absolute": shift(&it.absolute, it.quantity.better()),
            "base": it.relative.as_ref().map(|(base, _)| base),
            "relative": it.relative.as_ref().map(|(_, relative)| shift(relative, it.quantity.better())),
        })
    };
    let origin = |it: &Origin| json!({ "predicted": it.cluster().is_some(), "cluster": it.cluster() });
    let [before, after] = comparison.scope.origins.each_ref().map(origin);
    json!({
        "origins": { "before": before, "after": after },
        "answer": comparison.answer(),
        "worse": comparison.count(Change::Worse),
        "better": comparison.count(Change::Better),
        "notes": comparison.notes(true),
        "not_compared": comparison.left_out,
        "not_tested": comparison.gaps(),
        "figures": Vec::from_iter(comparison.figures.iter().map(figure)),
    })
}

impl Comparison {
    /// Number of figures with this result.
    pub fn count(&self, change: Change) -> usize {
        self.figures.iter().filter(|figure| figure.change == change).count()
    }

    /// The result in one sentence.
    pub fn answer(&self) -> String {
        let result = self.result();
        self.origins().map(|origins| format!("{result} {origins}.")).unwrap_or(result)
    }

    /// What the systems ran on, which may have changed instead of them.
    fn hardware(&self) -> &'static str {
        let [before, after] = &self.scope.origins;
        if *before == Origin::Measured { after.hardware() } else { before.hardware() }
    }

    /// Which run is predicted, in words; `None` if both were measured.
    fn origins(&self) -> Option<String> {
        let [before, after] = &self.scope.origins;
        before.cluster().or(after.cluster())?;
        Some(format!("Before: {}; after: {}", before.words(), after.words()))
    }

    /// The same as the caption of a table; empty if both were measured.
    fn label(&self) -> String {
        self.origins()
            .map(|it| format!("{it}. A predicted p99 is that of quiet machines."))
            .unwrap_or_default()
    }

    fn result(&self) -> String {
        let gaps = Some(self.gaps().join("; ")).filter(|gaps| !gaps.is_empty());
        let is_proven = self.figures.iter().any(|it| it.change != Change::None);
        let is_open = !is_proven && conclusion(self) == Conclusion::Unknown;
        let lead = if is_open { "Cannot tell whether the code has caused these changes" } else { "Changed" };
        let result = match (self.changes(), gaps) {
            (Some(changes), Some(gaps)) => return format!("{lead}: {changes}. Not tested: {gaps}."),
            (None, Some(gaps)) => return format!("Cannot tell: {gaps}."),
            (Some(changes), None) => format!("{lead}: {changes}"),
            (None, None) => self.without_changes(),
        };
        result + if self.left_out.is_empty() { "." } else { "; some rows were not compared." }
    }

    /// What has changed, in words.
    fn changes(&self) -> Option<String> {
        let absolute = Vec::from_iter(
            self.times().map(|it| (it, &it.absolute)).filter(|(_, it)| it.finding.change() != Change::None),
        );
        let own = Vec::from_iter(
            self.figures.iter().filter(|it| it.change != Change::None).map(|it| (it, it.deciding())),
        );
        let unexplained =
            Vec::from_iter(self.figures.iter().filter(|it| it.is_unexplained).map(|it| (it, it.deciding())));
        let has_own = !own.is_empty();
        let of_systems = if own.iter().any(|(it, _)| it.relative.is_none()) {
            format!("independently of the {}, {}", self.hardware(), tally(own))
        } else if !own.is_empty() {
            format!("relative to their bases, {}", tally(own))
        } else if absolute.is_empty() && unexplained.is_empty() {
            return None;
        } else if self.has_bases() {
            "none is shown to have changed relative to its base".to_owned()
        } else {
            format!("the {} may be the cause", self.hardware())
        };
        // Without any floor, the first part has already named the times.
        let is_named = !self.has_bases() && unexplained.iter().all(|(it, _)| it.is_primary());
        let mut parts = [
            // Changes that may be worse are among the absolute ones, and say more.
            (!absolute.is_empty() && (is_named || unexplained.is_empty()))
                .then(|| format!("of {} times and rates, {}", self.times().count(), tally(absolute))),
            (!is_named && !unexplained.is_empty())
                .then(|| format!("{} may be worse, {}", unexplained.len(), examples(unexplained))),
            Some(of_systems),
        ];
        // What decides the exit code comes first.
        if has_own {
            parts.reverse();
        }
        Some(Vec::from_iter(parts.into_iter().flatten()).join("; "))
    }

    fn without_changes(&self) -> String {
        let mut open = Vec::from_iter(self.times().filter_map(|it| it.deciding().finding.rounds()));
        open.sort_unstable();
        let varies = |it: &&Figure| {
            it.quantity.nature() == Nature::Failure && it.absolute.finding != Finding::NoChange
        };
        match (open.get(open.len() / 2), self.figures.iter().find(varies)) {
            _ if !self.has_tested_a_system() => "Cannot tell: no time of a system was compared".to_owned(),
            (Some(needed), _) => format!(
                "Cannot tell: no change is shown, but {} of {} times and rates may have changed; {} in each run would decide most",
                open.len(),
                self.times().count(),
                rounds(*needed)
            ),
            (None, Some(it)) => {
                format!("Cannot tell: no change is shown, but {} varies between the rounds", it.name())
            }
            (None, None) => {
                "No change: the interval of every deciding time and rate lies within the threshold".to_owned()
            }
        }
    }

    /// The main figures and all that differ as a table, the changed ones first.
    pub fn layout(&self) -> Layout {
        let of_figure = |figure: &Figure| {
            let with_cell = |row: Vec<Entry>| [word(&figure.cell)].into_iter().chain(row).collect();
            Vec::from_iter(figure.rows().map(with_cell))
        };
        let headings = [CELL.heading].into_iter().chain(HEADINGS).map(String::from).collect();
        let caption = format!("{} {}", self.label(), self.caption()).trim_start().to_owned();
        Layout { headings, rows: self.shown().flat_map(of_figure).collect(), caption }
    }

    /// The table of each cell with the floor first, and the sentences below them.
    fn parts(&self, has_all: bool) -> (Vec<(&str, Layout)>, Vec<String>) {
        if !has_all {
            let further = format!("--all shows all {} metrics, and the thresholds.", self.figures.len());
            return (Vec::new(), self.notes(false).into_iter().chain([further]).collect());
        }
        let mut figures = Vec::from_iter(&self.figures);
        figures.sort_by_cached_key(|it| (order(&it.cell), !it.is_of_floor(), &it.system, &it.quantity));
        let table = |figures: &[&Figure]| Layout {
            headings: HEADINGS.map(String::from).into(),
            rows: figures.iter().flat_map(|figure| figure.rows()).collect(),
            caption: self.label(),
        };
        let mut cells = Vec::from_iter(figures.chunk_by(|a, b| a.cell == b.cell));
        cells.sort_by_key(|figures| figures.iter().map(|it| (it.change, !it.is_unexplained)).min());
        let notes = [self.caption()].into_iter().chain(self.notes(true));
        (cells.into_iter().map(|figures| (&figures[0].cell[..], table(figures))).collect(), notes.collect())
    }

    fn caption(&self) -> String {
        let relative = if self.has_bases() {
            " A row with ÷ has the ratio of the metric above it to a base in the same round."
        } else {
            ""
        };
        format!("Before and after are medians of the rounds. Below a change stands its 95% CI.{relative}")
    }

    fn times(&self) -> impl Iterator<Item = &Figure> + Clone {
        self.figures.iter().filter(|figure| figure.is_primary())
    }

    fn shown(&self) -> impl Iterator<Item = &Figure> {
        self.figures.iter().filter(|it| match it.quantity.nature() {
            Nature::Detail | Nature::Context => it.absolute.finding.change() != Change::None,
            _ => !it.absolute.is_nothing(),
        })
    }

    fn has_tested_a_system(&self) -> bool {
        let has_only_floors = self.left_out.is_empty() && self.figures.iter().all(Figure::is_of_floor);
        self.figures.iter().any(|figure| figure.is_tested() && (has_only_floors || !figure.is_of_floor()))
    }

    fn has_bases(&self) -> bool {
        self.figures.iter().any(|figure| figure.relative.is_some())
    }

    /// What the reader must know besides the table. `has_method` adds how the figures were compared.
    fn notes(&self, has_method: bool) -> Vec<String> {
        let hardware = self.hardware();
        let of_floor = || self.times().filter(|it| it.is_of_floor() && it.quantity.nature() == Nature::Speed);
        let lacks_floor = !self.has_bases()
            || self.times().any(|figure| {
                !figure.is_of_floor()
                    && figure.relative.is_none()
                    && figure.quantity.nature() == Nature::Speed
            });
        let without_floor = format!(
            "Without a baseline beside a system in both runs, a change of its times may be that of the {hardware}."
        );
        let on_floor = if !self.has_bases() {
            None
        } else if of_floor().any(|figure| figure.absolute.finding.change() != Change::None) {
            Some(format!(
                "The baseline moved as well: either the {hardware} or the code that all systems share has changed."
            ))
        } else if of_floor().any(|figure| figure.absolute.value.abs() > figure.threshold) {
            Some(format!(
                "The baseline may have moved as well, by the {hardware} or by the code that all systems share."
            ))
        } else {
            None
        };
        let is_batched = |it: &Figure| {
            it.quantity.nature() == Nature::Cost && !it.is_exact && it.absolute.finding != Finding::NoChange
        };
        let on_counts = format!(
            "Where operations share messages and syncs, their counts follow the speed of the {hardware}. Those of closed:1 do not."
        );
        let titled = |title: &str, lines: &[String]| {
            (!lines.is_empty()).then(|| format!("{title}: {}.", lines.join("; ")))
        };
        let on_turns = format!(
            "A ratio in turns changes by the geometric means of its rounds. Its interval holds for these two runs: another state of the {hardware} may favour another system."
        );
        let mut details = Vec::new();
        for figure in self.figures.iter().filter(|it| it.rule == Nature::Detail && !it.is_unexplained) {
            let worse = figure.relative.iter().filter(|(_, ratio)| ratio.finding == Finding::Worse);
            details.extend(worse.map(|(_, ratio)| (figure, ratio)));
        }
        let on_details = (!details.is_empty()).then(|| {
            format!(
                "Of the metrics that decide nothing, {} became worse, {}.",
                details.len(),
                examples(details)
            )
        });
        let notes = [
            on_details,
            (has_method && self.figures.iter().any(|it| it.deciding().p_of_turns.is_some()))
                .then_some(on_turns),
            on_floor,
            lacks_floor.then_some(without_floor),
            titled("Conditions of the second run", &self.scope.conditions),
            (has_method && self.figures.iter().any(is_batched)).then_some(on_counts),
            titled("Thresholds", &self.noise).filter(|_| has_method),
            titled("Not compared", &self.left_out),
        ];
        notes.into_iter().flatten().collect()
    }
}

impl Figure {
    /// Whether a change says something about the system. That of a count which follows the speed of the host machine does not.
    fn judges(&self) -> bool {
        self.is_primary() || self.change != Change::None || self.is_unexplained
    }

    fn result(&self, shift: &Shift) -> &'static str {
        if !self.judges() && shift.finding.change() != Change::None { DIFFERS } else { shift.finding.name() }
    }

    fn name(&self) -> String {
        format!("{} of {} in {}", self.quantity.name(), self.system, self.cell)
    }

    /// The row of its absolute change, and that of its relative one.
    fn rows(&self) -> impl Iterator<Item = Vec<Entry>> {
        let row = |names: [&str; 2], shift: &Shift, form: fn(f64) -> String| {
            let values = shift.medians().map(form).map(number);
            names.map(word).into_iter().chain(values).chain(entries(shift, self)).collect()
        };
        let relative = self.relative.as_ref().map(|(base, shift)| {
            row(["", &format!("÷ {}", if base == floor_of(base) { "baseline" } else { base })], shift, ratio)
        });
        [row([&self.system, &self.quantity.name_of_median()], &self.absolute, self.quantity.form())]
            .into_iter()
            .chain(relative)
    }
}

/// How many of these changes are worse and better, with examples.
fn tally(changed: Vec<(&Figure, &Shift)>) -> String {
    let worse = changed.iter().filter(|(_, shift)| shift.finding == Finding::Worse).count();
    format!("{worse} worse and {} better, {}", changed.len() - worse, examples(changed))
}

/// Names some changes: the worse ones first, and among those the failures and the main figures of the systems.
fn examples(mut changed: Vec<(&Figure, &Shift)>) -> String {
    changed.sort_by_key(|&(it, shift)| {
        (
            it.is_of_floor(),
            shift.finding.change(),
            it.quantity.nature(),
            &it.quantity,
            -(1e3 * shift.value.abs()) as i64,
        )
    });
    let named = |(it, shift): &(&Figure, &Shift)| match shift.medians() {
        [0.0, after] => format!("{} (from 0 to {})", it.name(), it.quantity.form()(after)),
        _ => format!("{} ({})", it.name(), percent(shift.value)),
    };
    let which = if changed.len() > EXAMPLES { "such as" } else { "namely" };
    format!("{which} {}", Vec::from_iter(changed.iter().take(EXAMPLES).map(named)).join(" and "))
}

/// A change with its interval, and the finding with the rounds that it needs.
fn entries(shift: &Shift, figure: &Figure) -> [Entry; 2] {
    let is_count = figure.quantity.nature() == Nature::Cost;
    let needed = shift.finding.rounds().map(|needed| format!("needs {}", rounds(needed)));
    // Adding 0 removes the sign of a negative zero.
    let exact = format!("{:+.1} %", (1e3 * shift.value.exp_m1()).round() / 10.0 + 0.0);
    let value = if is_count && shift.value.is_finite() { exact } else { change(shift.value) };
    [
        Entry { detail: interval(shift, figure), ..number(value) },
        Entry { detail: needed.unwrap_or_default(), ..word(figure.result(shift)) },
    ]
}

/// Empty for a figure that is not tested.
fn interval(shift: &Shift, figure: &Figure) -> String {
    let interval = shift.interval().filter(|_| figure.quantity.is_tested()).map(|it| &it.interval);
    interval
        .map(|it| format!("{:+.0} to {}", 100.0 * it.start().exp_m1(), percent(*it.end())))
        .unwrap_or_default()
}

/// The logarithm of a ratio, in words.
pub(crate) fn change(value: f64) -> String {
    if value == f64::INFINITY { "from 0".to_owned() } else { percent(value) }
}

fn rounds(needed: usize) -> String {
    match needed {
        ..=ROUNDS_MIN => format!("{ROUNDS_MIN} or more rounds"),
        _ if needed > ROUNDS_MAX => format!("over {ROUNDS_MAX} rounds"),
        _ => format!("{needed} rounds"),
    }
}
