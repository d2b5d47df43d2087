//! What each number of independent groups gains and costs, and which number of a sweep is the best.

use serde::Serialize;

use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{ratios::Compared, rows::Row};
use crate::format::{
    groups::{Busiest, GROUPS},
    metrics::{
        BUSIEST_GROUP, BUSIEST_JOURNAL, BUSIEST_LINK, BUSIEST_MACHINE, BUSIEST_PROCESS, BUSIEST_SENDER, CELL,
        FSYNCS, GROUP_LEADERS, MESSAGES, SYSTEM,
    },
    numbers::{ABSENT, bytes, count, or_absent, ratio},
};
use crate::tables::{
    builder::{Extent, Table, legend},
    layout::{Entry, Layout, number, word},
    ranking::certainty,
    ratio_table::ends,
    what_if::{Figure, is_plain},
};
use crate::{Cell, Reason};

/// From this use on, a measured processor is named as the bottleneck.
const PROCESSOR_SATURATED: f64 = 0.85;
/// The same for a journal, which pauses between two syncs even if it is the bottleneck.
const JOURNAL_SATURATED: f64 = 0.7;
/// The same for a link, which also carries headers and acknowledgements.
const LINK_SATURATED: f64 = 0.8;

/// The best of the rows of one system that differ only in their numbers of groups.
#[derive(Clone, Debug, Serialize)]
pub struct Sweep {
    system: String,
    /// Without the number of groups.
    cell: String,
    figure: Figure,
    /// The fewest groups that no other number beats beyond doubt. Without intervals, the number with the best figure.
    best_groups: u32,
    /// The figure with these groups.
    value: f64,
    /// The lowest number of the sweep that has a result.
    fewest_groups: u32,
    /// The figure with the best number ÷ that with the lowest.
    ratio: f64,
    /// The numbers whose rows are no results, and which are therefore not ranked.
    unranked_groups: Vec<u32>,
}

/// The rows of one system that differ only in their numbers of groups, the fewest first.
struct Series<'a> {
    view: &'a View<'a>,
    name: String,
    figure: Figure,
    lines: Vec<Row<'a>>,
}

/// The rows that are compared, with one for each search; none unless one has several groups.
fn comparable(view: &View<'_>) -> Vec<Cell> {
    if view.cells().all(|cell| cell.groups() == 1) {
        return Vec::new();
    }
    view.summarised().into_iter().filter(|cell| cell.is_service() && is_plain(cell)).collect()
}

impl<'a> Series<'a> {
    fn all(view: &'a View<'a>) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for line in view.rows().iter().cloned() {
            let name = line.first.place.without(GROUPS).name(&line.first.load);
            match all.iter_mut().find(|it| it.name == name && it.system() == line.first.system) {
                Some(series) => series.lines.push(line),
                None => all.push(Self { view, name, figure: Figure::of(line.first), lines: vec![line] }),
            }
        }
        all.retain(|series| series.lines.iter().any(|line| line.first.groups() > 1));
        all.iter_mut().for_each(|series| series.lines.sort_by_key(|line| line.first.groups()));
        all.sort_by_cached_key(|it| {
            (it.lines[0].first.order_at(&it.lines[0].first.place.without(GROUPS)), it.system())
        });
        all
    }

    fn system(&self) -> &'a str {
        &self.lines[0].first.system
    }

    fn value(&self, line: &Row<'_>) -> Option<f64> {
        let metric = self.figure.metric();
        metric.typical(&Vec::from_iter(line.cells.iter().filter_map(|cell| metric.comparable(cell))))
    }

    /// The rows that may be compared, with their figures.
    fn results(&self) -> impl Iterator<Item = (&Row<'a>, f64)> {
        let results = self.lines.iter().filter(|line| line.doubt().is_result());
        results.filter_map(|line| Some((line, self.value(line).filter(|it| *it > 0.0)?)))
    }

    fn compared(&self, line: &Row<'_>, base: &Row<'_>) -> Option<Compared> {
        self.view.compared(line, base, self.figure.metric())
    }

    /// With the fewest groups that have a result; `None` for that row itself, and for a row that is no result.
    fn against_fewest(&self, line: &Row<'_>) -> Option<Compared> {
        let mut results = self.results().map(|(line, _)| line);
        let base = results.next()?;
        self.compared(results.find(|it| it.first.cell == line.first.cell)?, base)
    }

    /// `None` unless two numbers have results without a fault.
    fn best(&self) -> Option<&Row<'a>> {
        self.results().nth(1).filter(|(line, _)| line.first.fault_schedule.is_none())?;
        let sign = if self.figure.metric() == Quantity::P50 { -1.0 } else { 1.0 };
        let (top, _) = self.results().max_by(|a, b| (sign * a.1).total_cmp(&(sign * b.1)))?;
        let is_beaten = |line: &Row<'_>| {
            let others = self.results().filter(|(other, _)| other.first.cell != line.first.cell);
            let mut ratios = others.filter_map(|(other, _)| self.compared(other, line));
            ratios.any(|it| match it.interval() {
                Some(_) => it.separates() && it.value().is_some_and(|ratio| sign * ratio.ln() > 0.0),
                None => line.first.cell != top.first.cell,
            })
        };
        Some(self.results().map(|(line, _)| line).find(|line| !is_beaten(line)).unwrap_or(top))
    }

    fn sweep(&self) -> Option<Sweep> {
        let best = self.best()?;
        let is_ranked = |groups: &u32| self.results().any(|(line, _)| line.first.groups() == *groups);
        Some(Sweep {
            system: self.system().to_owned(),
            cell: self.name.clone(),
            figure: self.figure,
            best_groups: best.first.groups(),
            value: self.value(best)?,
            fewest_groups: self.results().next()?.0.first.groups(),
            ratio: self.against_fewest(best).and_then(|it| it.value()).unwrap_or(1.0),
            unranked_groups: self
                .lines
                .iter()
                .map(|it| it.first.groups())
                .filter(|it| !is_ranked(it))
                .collect(),
        })
    }

    /// The best number, its gain and its price. `place` follows the system's name.
    fn sentence(&self, place: &str) -> Option<String> {
        let (Sweep { system, figure, best_groups, value, fewest_groups, ratio: times, .. }, best) =
            (self.sweep()?, self.best()?);
        let (fewest, _) = self.results().next()?;
        let (words, value) = (figure.words(), figure.form()(value));
        let gain = match self.against_fewest(best) {
            Some(it) => format!(", {times:.2} times that with {fewest_groups}{}", certainty(&it)),
            None => ", and no higher number is shown to be better".to_owned(),
        };
        let mut said = format!(
            " The best number of groups for {system}{place} is {best_groups}: a {words} of {value}{gain}."
        );
        let price = [(FSYNCS, "syncs"), (MESSAGES, "messages")].into_iter().filter_map(|(metric, name)| {
            let (own, before) = (best.value(metric).filter(|it| *it > 0.0)?, fewest.value(metric)?);
            Some(format!("{} {name} instead of {}", count(own), count(before)))
        });
        let price = Vec::from_iter(price.filter(|_| best_groups != fewest_groups));
        if !price.is_empty() {
            said += &format!(" An operation then takes {}.", price.join(" and "));
        }
        Some(said)
    }
}

/// One for each system and cell with results for several numbers of groups.
pub fn sweeps(view: &View<'_>) -> Vec<Sweep> {
    Series::all(&View::of(&comparable(view))).iter().filter_map(Series::sweep).collect()
}

/// The best numbers of groups. Each sentence begins with a space.
pub(super) fn sentences(view: &View<'_>) -> String {
    const DETAILED_MAX: usize = 2;
    const CELLS_MAX: usize = 4;
    let summaries = comparable(view);
    let view = &View::of(&summaries);
    let mut all = Series::all(view);
    let unranked = match all.iter().filter_map(Series::sweep).map(|it| it.unranked_groups.len()).sum() {
        0 => String::new(),
        1 => " One row is no result, so its number of groups is not ranked.".to_owned(),
        rows => format!(" {rows} rows are no results, so their numbers of groups are not ranked."),
    };
    all.retain(|series| series.best().is_some());
    let by_cell = Vec::from_iter(all.chunk_by(|a, b| a.name == b.name));
    let place = |it: &Series<'_>| if by_cell.len() > 1 { format!(" in {}", it.name) } else { String::new() };
    let listed = |of_cell: &&[Series<'_>]| {
        let best = of_cell
            .iter()
            .filter_map(Series::sweep)
            .map(|it| format!("{} for {}", it.best_groups, it.system));
        format!(" The best number of groups{} is {}.", place(&of_cell[0]), Vec::from_iter(best).join(", "))
    };
    let said: String = match (all.len(), by_cell.len()) {
        (..=DETAILED_MAX, _) => all.iter().filter_map(|it| it.sentence(&place(it))).collect(),
        (_, ..=CELLS_MAX) => by_cell.iter().map(listed).collect(),
        _ => " The table of groups marks the best number for each system.".to_owned(),
    };
    let has_intervals = |it: &Series<'_>| {
        it.lines.iter().filter_map(|line| it.against_fewest(line)).all(|it| it.interval().is_some())
    };
    let doubt = if all.len() > DETAILED_MAX && !all.iter().all(has_intervals) {
        " Without intervals, this ranks nothing."
    } else {
        ""
    };
    said + doubt + &unranked
}

/// `None` unless a row has several groups. Only the whole table marks the best numbers, and says how the load is spread.
pub(crate) fn layout(view: &View<'_>, extent: Extent) -> Option<Layout> {
    let (summaries, is_whole) = (comparable(view), extent == Extent::Whole);
    let view = &View::of(&summaries);
    let all = Series::all(view);
    let first = all.first()?;
    let rows =
        Vec::from_iter(all.iter().flat_map(|series| series.lines.iter().map(move |line| (series, line))));
    let is_mixed = all.iter().any(|it| it.figure != first.figure);
    let groups = |(series, line): &(&Series<'_>, &Row<'_>)| {
        let is_best = is_whole && series.best().is_some_and(|best| best.first.cell == line.first.cell);
        number(format!("{}{}", if is_best { "best: " } else { "" }, line.first.groups()))
    };
    let figure = |(series, line): &(&Series<'_>, &Row<'_>)| {
        let entry = line.marked(number(or_absent(series.value(line), series.figure.form())));
        if is_mixed { entry.above(series.figure.words().to_owned()) } else { entry }
    };
    let against_fewest = |(series, line): &(&Series<'_>, &Row<'_>)| match series.against_fewest(line) {
        Some(it) => number(or_absent(it.value(), ratio)).above(it.interval().map(ends).unwrap_or_default()),
        None => number(ABSENT),
    };
    let table = Table::of(&rows)
        .column(CELL, |(series, _)| word(&series.name))
        .only_if(all.iter().any(|it| it.name != first.name))
        .column(SYSTEM, |(series, _)| word(series.system()))
        .titled("groups", groups)
        .titled(if is_mixed { "figure" } else { first.figure.words() }, figure)
        .titled("÷ fewest\ngroups", against_fewest)
        .if_known()
        .column(FSYNCS, |(_, line)| line.bare(FSYNCS))
        .if_known()
        .column(MESSAGES, |(_, line)| line.bare(MESSAGES))
        .if_known()
        .column(BUSIEST_GROUP, |(_, line)| line.bare(BUSIEST_GROUP))
        .only_if(is_whole)
        .titled("bottleneck", |(_, line)| word(bottleneck(line)));
    if !is_whole {
        return Some(table.layout(String::new()));
    }
    let table = table
        .column(BUSIEST_SENDER, |(_, line)| number(or_absent(line.value(BUSIEST_SENDER), bytes)))
        .if_known()
        .column(GROUP_LEADERS, |(_, line)| leaders(line))
        .if_known();
    let mut caption = "Each group orders only its own keys, so there is no order between groups".to_owned();
    if all.iter().any(|it| it.best().is_some()) {
        caption += ". best: the fewest groups that no other number beats by the 95% CI of their ratio, or the best value if there is no interval";
    }
    if rows.iter().any(|(_, line)| !leaders(line).value.is_empty()) {
        caption += ". groups led: by replica 0, replica 1 and so on, in each round";
    }
    Some(table.layout(caption + "." + legend(view.cells())))
}

/// That of the model, or else the measured part that is saturated.
fn bottleneck(line: &Row<'_>) -> String {
    if let Some(prediction) = &line.cells[0].prediction {
        return prediction.bottleneck.as_ref().map_or(ABSENT, |it| &it.sentence).to_owned();
    }
    if line.cells.iter().any(|cell| cell.reasons.contains(&Reason::GeneratorBound)) {
        return "the load generator".to_owned();
    }
    if Figure::of(line.first) == Figure::P50Ns && line.doubt().is_result() {
        return "keeps up".to_owned();
    }
    let [machine, process, link, journal] =
        [BUSIEST_MACHINE, BUSIEST_PROCESS, BUSIEST_LINK, BUSIEST_JOURNAL].map(|it| line.value(it));
    saturated(Busiest { machine, process, link, journal, ..Busiest::default() })
}

/// A journal comes last, because it syncs without a pause whenever writes arrive during a sync.
fn saturated(Busiest { machine, process, link, journal, .. }: Busiest) -> String {
    let parts = [
        ("a link", link, LINK_SATURATED),
        ("all cores", machine, PROCESSOR_SATURATED),
        ("one group's threads", process, PROCESSOR_SATURATED),
        ("a journal's syncs", journal, JOURNAL_SATURATED),
    ];
    let mut known =
        parts.into_iter().filter_map(|(name, share, limit)| Some((name, share?, limit))).peekable();
    let otherwise = if known.peek().is_some() { "nothing is saturated" } else { ABSENT };
    let found = known.find(|(_, share, limit)| share >= limit);
    found.map_or(otherwise.to_owned(), |(name, share, _)| format!("{name}: {:.0} %", 100.0 * share))
}

/// How many groups each replica leads: `0+3+1`. Rounds that end alike stand once.
fn leaders(line: &Row<'_>) -> Entry {
    let mut ends: Vec<String> = Vec::new();
    for round in line.cells.iter().filter(|it| !it.group_leaders.is_empty()) {
        let leaders = || round.group_leaders.iter().flatten().map(|it| u32::from(*it));
        let replicas = leaders().map(|it| it + 1).fold(round.replicas, u32::max);
        let led = (0..replicas).map(|replica| leaders().filter(|it| *it == replica).count().to_string());
        ends.push(Vec::from_iter(led).join("+"));
    }
    if ends.iter().all(|it| *it == ends[0]) {
        ends.truncate(1);
    }
    word(ends.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Verdict,
        testing::name_at,
        testing::{cell_of, searched},
    };

    fn in_groups(groups: u32, mut cell: Cell) -> Cell {
        cell.switches.extend((groups > 1).then(|| (GROUPS.to_owned(), groups.to_string())));
        cell
    }

    fn rounds(system: &str, groups: u32, per_s: &[f64]) -> Vec<Cell> {
        let round = |(round, per_s): (u32, &f64)| {
            let cell = cell_of(system, round, *per_s).named(format!("cell/groups={groups}"));
            in_groups(groups, Cell { fsyncs_per_op: Some(0.01 * f64::from(groups)), ..cell })
        };
        (1..).zip(per_s).map(round).collect()
    }

    fn best(cells: &[Cell]) -> Vec<u32> {
        sweeps(&View::of(cells)).iter().map(|it| it.best_groups).collect()
    }

    #[test]
    fn more_groups_are_best_only_if_their_interval_beats_fewer() {
        let cells = [
            rounds("raft", 16, &[205.0, 190.0, 215.0]),
            rounds("raft", 1, &[100.0, 101.0, 99.0]),
            rounds("raft", 4, &[200.0, 201.0, 199.0]),
        ]
        .concat();
        assert_eq!(best(&cells), [4]);
        let said = sentences(&View::of(&cells));
        assert!(
            said.starts_with(
                " The best number of groups for raft is 4: a throughput of 200, 2.00 times that with 1 (95% CI"
            ),
            "{said}"
        );
        assert!(said.contains("0.040 syncs instead of 0.010"), "{said}");
        let table = layout(&View::of(&cells), Extent::Whole).unwrap();
        assert_eq!([0, 1, 2].map(|row| table.row(row)[1]), ["1", "best: 4", "16"]);
        assert!(table.caption.contains("no order between groups"));
        let brief = layout(&View::of(&cells), Extent::Book).unwrap();
        assert_eq!((brief.row(1)[1], brief.row(1)[3]), ("4", table.row(1)[3]));
    }

    #[test]
    fn a_noisy_row_with_the_best_median_does_not_hide_a_certain_gain() {
        let per_s = [(1, [100.0, 101.0, 99.0]), (4, [200.0, 201.0, 199.0]), (16, [400.0, 90.0, 210.0])];
        assert_eq!(best(&per_s.map(|(groups, per_s)| rounds("raft", groups, &per_s)).concat()), [4]);
    }

    #[test]
    fn a_row_that_is_no_result_is_never_the_best() {
        let mut cells =
            [rounds("raft", 1, &[100.0]), rounds("raft", 2, &[150.0]), rounds("raft", 4, &[900.0])].concat();
        cells[2].verdict = Verdict::Violated;
        assert_eq!(best(&cells), [2]);
        let said = sentences(&View::of(&cells));
        assert!(said.contains("which ranks nothing") && said.contains("One row is no result"), "{said}");
        assert_eq!(best(&cells[1..]), [0; 0], "one result is no sweep");
    }

    #[test]
    fn each_system_has_its_own_best_number() {
        let of = |(system, per_s)| [rounds(system, 1, &[100.0]), rounds(system, 2, &[per_s])].concat();
        let cells = [("raft", 200.0), ("abd", 50.0), ("pbft", 150.0)].map(of).concat();
        let said = " The best number of groups is 1 for abd, 2 for pbft, 2 for raft. Without intervals, this ranks nothing.";
        assert_eq!(sentences(&View::of(&cells)), said);
    }

    #[test]
    fn searches_are_ranked_by_their_capacities() {
        let at = |(groups, per_s, p99_ms): (u32, f64, u64)| {
            let name = name_at(&format!("capacity/groups={groups}"), &format!("open:{per_s}"), false);
            in_groups(groups, searched(per_s, p99_ms).named(name))
        };
        let cells = [(1, 1e3, 1), (1, 2e3, 90), (2, 2e3, 5), (2, 4e3, 90)].map(at);
        let [sweep] = &sweeps(&View::of(&cells))[..] else { panic!("{:?}", sweeps(&View::of(&cells))) };
        assert_eq!(
            (sweep.figure, sweep.best_groups, sweep.value.round(), sweep.ratio),
            (Figure::CapacityPerS, 2, 2_828.0, 2.0)
        );
    }

    #[test]
    fn rows_of_one_group_have_no_table() {
        let cells = rounds("raft", 1, &[100.0]);
        assert!(
            layout(&View::of(&cells), Extent::Whole).is_none() && sentences(&View::of(&cells)).is_empty()
        );
    }

    #[test]
    fn the_groups_of_each_replica_are_counted() {
        let mut cells = rounds("raft", 4, &[100.0]);
        let group_leaders = vec![Some(1), Some(1), None, Some(1)];
        cells[0].group_leaders = group_leaders;
        assert_eq!(layout(&View::of(&cells), Extent::Whole).unwrap().row(0).last(), Some(&"0+3+0"));
    }

    #[test]
    fn a_full_machine_is_named_before_what_waits_for_it() {
        let named = |machine, process, journal| {
            saturated(Busiest {
                machine: Some(machine),
                process: Some(process),
                journal: Some(journal),
                ..Busiest::default()
            })
        };
        assert_eq!(named(0.9, 0.9, 0.9), "all cores: 90 %");
        assert_eq!(named(0.2, 0.9, 0.9), "one group's threads: 90 %");
        assert_eq!(named(0.2, 0.3, 0.8), "a journal's syncs: 80 %");
        assert_eq!(named(0.2, 0.3, 0.1), "nothing is saturated");
        assert_eq!(
            saturated(Busiest { link: Some(0.9), journal: Some(0.9), ..Busiest::default() }),
            "a link: 90 %"
        );
        assert_eq!(saturated(Busiest::default()), ABSENT);
    }
}
