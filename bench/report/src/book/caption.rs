//! The two sentences below a table: what its figures are, and which run they come from.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::analysis::{
    bases::with_setting,
    doubt::Doubt,
    objective::Objective,
    order::words,
    parameters::{of_load, options_in_words},
};
use crate::format::metrics::{DISK, FAILED, KEY_DISTRIBUTION};
use crate::tables::capacity::definition;
use crate::tables::layout::Layout;
use crate::{Cell, Validity};

/// Most loads that a caption lists. A table with more names them in its rows or columns.
const LOADS_MAX: usize = 3;

/// What the entries of a table are.
pub(super) enum Figures {
    /// Medians of the rounds.
    Medians,
    /// Medians of the rounds, beside ratios with their intervals.
    MediansWithRatios,
    /// One figure, and how its rounds are joined.
    Named { name: String, statistic: &'static str },
    /// Ratios to the system or the cell with this name.
    Ratios { base: String, has_intervals: bool },
    /// Capacities, and what was measured at them.
    Capacities,
    /// The table has a caption of its own.
    Captioned,
}

/// The rows behind the table of the block with these words. Its caption must not describe others.
pub(super) fn shown<'v, 'a>(words: &[&str], view: &'v View<'a>) -> Cow<'v, View<'a>> {
    view.only(|cell| match words {
        ["freshness"] => cell.freshness.promise.is_some(),
        ["settings", base] => with_setting(view.cells(), cell, base).is_some(),
        _ => true,
    })
}

impl Figures {
    /// The first sentence, for a table of these rows.
    pub(super) fn sentence(&self, table: &Layout, view: &View<'_>) -> String {
        let origin = &view.origin;
        let is = origin.cluster().map_or("is".to_owned(), |_| format!("is {}, as", origin.words()));
        let has_ranges = table.rows.iter().flatten().any(|it| !it.detail.is_empty());
        let ranges = if has_ranges { ", above their range" } else { "" };
        let rounds = rounds(view);
        let said = match self {
            Self::Medians => format!("Each number {is} the median of {rounds}{ranges}"),
            Self::MediansWithRatios => {
                format!("Each number {is} the median of {rounds}, and each ratio stands above its 95% CI")
            }
            Self::Named { name, statistic } => {
                format!("Each {name} {is} the {statistic} of {rounds}{ranges}")
            }
            Self::Ratios { base, has_intervals: false } => {
                format!("Each number {is} the median ratio to `{base}` in {rounds}{ranges}")
            }
            Self::Ratios { base, has_intervals: true } => format!(
                "Each number {is} the ratio to `{base}` in {rounds}, above its 95% CI, and has an asterisk if that excludes 1"
            ),
            Self::Capacities => format!(
                "Each capacity {is} {}; `at it` means at the highest rate that passed",
                definition(view.capacities())
            ),
            Self::Captioned => return origin.labelled(table.caption.clone()),
        };
        said + &end(table, view)
    }
}

/// The end of the first sentence.
pub(super) fn end(table: &Layout, view: &View<'_>) -> String {
    let has_mark = view.cells().any(|it| it.validity == Validity::Suspect)
        && table.rows.iter().flatten().any(|it| it.value.contains(&Doubt::Suspect.mark()));
    let mark = if has_mark { "; a question mark means that a round is suspect" } else { "" };
    let has_sum = table.headings.iter().any(|it| it == FAILED.heading);
    let sum = if has_sum { "; `failed` is the sum of all rounds" } else { "" };
    let has_pauses = table.rows.iter().flatten().any(|it| it.value.contains(&Doubt::Paused.mark()));
    let pauses =
        if has_pauses { "; `paused` means that pauses of the machine have set a number" } else { "" };
    format!("{sum}{mark}{pauses}.")
}

/// Such as `4 rounds of 2 s in turns`, or `4 to 12 rounds` if some rows end earlier.
pub(super) fn rounds(view: &View<'_>) -> String {
    let fixed = view.cells().filter(|cell| Objective::of(cell).is_none());
    let Some(last) = fixed.max_by_key(|cell| cell.round).or(view.cells().max_by_key(|cell| cell.round))
    else {
        return "no round".to_owned();
    };
    let mut rounds_of_rows = BTreeMap::new();
    for cell in view.cells().filter(|cell| Objective::of(cell).is_none()) {
        let rounds = rounds_of_rows.entry((&cell.cell, &cell.system)).or_insert(0);
        *rounds = cell.round.max(*rounds);
    }
    let rounds = match rounds_of_rows.into_values().min() {
        Some(fewest) if fewest < last.round => format!("{fewest} to {} rounds", last.round),
        _ if last.round == 1 => "one round".to_owned(),
        _ => format!("{} rounds", last.round),
    };
    let turns = if last.is_in_turns() { " in turns" } else { "" };
    let differs = |cell: &Cell| Objective::of(cell).is_none() && cell.measure_ms != last.measure_ms;
    if !last.is_service() {
        rounds
    } else if view.cells().any(differs) {
        rounds + turns
    } else {
        format!("{rounds} of {} s{turns}", last.measure_ms as f64 / 1e3)
    }
}

/// The second sentence: what all these rows share, and their verdicts. `link` leads to the rows of their run.
pub(super) fn source(view: &View<'_>, link: &str) -> String {
    let verdicts = verdicts(view);
    let options = Some(options_in_words(view.cells())).filter(|it| !it.is_empty());
    let source = match &Vec::from_iter(loads(view).into_iter().chain(shared(view)).chain(disks(view)))[..] {
        [] => format!("In [the run]({link}), {verdicts}."),
        parts => format!("[The run]({link}) has {}, and {verdicts}.", listed(parts)),
    };
    source + &options.map(|options| format!("\nOptions: `{options}`.")).unwrap_or_default()
}

/// Such as `all 40 verdicts hold`.
pub(super) fn verdicts(view: &View<'_>) -> String {
    let has_controls = view.cells().any(|cell| cell.expected.is_some());
    match (view.cells().filter(|cell| !cell.is_as_expected()).count(), view.cells.len()) {
        (0, all) if has_controls => format!("all {all} verdicts are as expected"),
        (0, all) => format!("all {all} measurements passed their consistency check"),
        (wrong, all) => format!("**only {} of {all} verdicts are as expected**", all - wrong),
    }
}

/// `a, b and c`.
pub(super) fn listed(parts: &[String]) -> String {
    match parts {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => parts.concat(),
    }
}

fn loads(view: &View<'_>) -> Option<String> {
    let fixed = view.cells().filter(|cell| Objective::of(cell).is_none() && !cell.load.is_empty());
    let loads = BTreeSet::from_iter(fixed.map(|cell| (words(&cell.load), format!("`{}`", cell.load))));
    match &Vec::from_iter(loads.into_iter().map(|it| it.1))[..] {
        [load] => Some(format!("the load {load}")),
        loads => (2..=LOADS_MAX).contains(&loads.len()).then(|| format!("the loads {}", listed(loads))),
    }
}

fn disks(view: &View<'_>) -> Option<String> {
    let disks = BTreeSet::from_iter(view.cells().filter_map(|cell| cell.switches.get(DISK.id)));
    let disks = Vec::from_iter(disks.iter().map(|disk| format!("`{disk}`")));
    (!disks.is_empty()).then(|| format!("emulated disks of {}", listed(&disks)))
}

/// The parameters of the load that are equal in all rows. Keys are chosen uniformly unless the caption says otherwise.
fn shared(view: &View<'_>) -> impl Iterator<Item = String> {
    of_load().filter_map(move |parameter| {
        let (first, others) = view.cells.split_first()?;
        let words = parameter.in_words(first)?;
        others.iter().all(|it| parameter.value(it) == parameter.value(first)).then_some(())?;
        if parameter.metric.id != KEY_DISTRIBUTION.id {
            return Some(words);
        }
        (first.key_distribution != "uniform")
            .then(|| format!("the key distribution `{}`", first.key_distribution))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::testing::cell;

    #[test]
    fn the_source_names_only_what_all_rows_share() {
        let cells = [cell(), Cell { load: "open:10".into(), keys: 8, ..cell() }];
        assert_eq!(
            source(&View::of(&cells[..1]), "x"),
            "[The run](x) has the load `closed:64`, values of 256 B, 0 % reads, 10k keys and 4 connections, and all 1 measurements passed their consistency check."
        );
        assert!(
            source(&View::of(&cells), "x")
                .contains("loads `closed:64` and `open:10`, values of 256 B, 0 % reads and 4 conn")
        );
    }

    #[test]
    fn a_violation_is_in_the_caption_unless_a_control_expects_it() {
        let violated = Cell { verdict: Verdict::Violated, ..cell() };
        assert!(source(&View::of(&[cell(), violated.clone()]), "x").contains("**only 1 of 2 verdicts"));
        let control = |cell| Cell { expected: Some(Verdict::Violated), ..cell };
        assert!(
            source(&View::of(&[cell(), control(violated)]), "x").ends_with("all 2 verdicts are as expected.")
        );
        assert!(source(&View::of(&[control(cell())]), "x").contains("**only 0 of 1 verdicts"));
    }

    #[test]
    fn rows_with_different_numbers_of_rounds_give_a_range() {
        let cells = [("raft", 1), ("raft", 2), ("abd", 1), ("abd", 2), ("abd", 3)]
            .map(|(system, round)| Cell { system: system.into(), round, ..cell() });
        assert!(rounds(&View::of(&cells)).starts_with("2 to 3 rounds"));
        assert!(rounds(&View::of(&cells[..4])).starts_with("2 rounds"));
    }

    #[test]
    fn failed_operations_are_not_called_a_median() {
        let table = Layout { headings: vec!["failed".into()], rows: Vec::new(), caption: String::new() };
        assert!(
            Figures::Medians
                .sentence(&table, &View::of(&[cell()]))
                .ends_with("; `failed` is the sum of all rounds.")
        );
    }

    #[test]
    fn settings_with_another_share_of_reads_are_not_behind_the_table() {
        let of = |name: &str, read_fraction| Cell { read_fraction, ..cell() }.named(name);
        let cells = [of("default", 0.0), of("thrifty", 0.0), of("reads", 0.95)];
        assert_eq!(shown(&["settings", "default"], &View::of(&cells)).cells, [&cells[0], &cells[1]]);
    }
}
