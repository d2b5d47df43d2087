//! The effects of faults as a table: one row per cell, system and fault, over all repeats.

use std::collections::BTreeSet;

use crate::View;
use crate::analysis::{
    quantity::{Part, Quantity, Section},
    rows::Row,
};
use crate::format::{
    metrics::{CELL, FAULT, RECOVERED, STRUCK_AT, SYSTEM, VICTIM},
    numbers::{ABSENT, range},
};
use crate::tables::{
    builder::{Extent, MetricTable, Table, median_of, ranged},
    layout::{Entry, Layout, number, word},
};
use crate::{FaultEffect, TRANSFER_LEADER, spread::Spread};

/// The fault at one place of a line, in the repeats that have it.
pub(super) struct Fault<'a> {
    pub(super) line: &'a Row<'a>,
    /// In the schedule.
    pub(super) place: usize,
    repeats: Vec<&'a FaultEffect>,
}

/// The table of the faults of a run's cells; `None` if there were none.
pub(crate) fn layout(view: &View<'_>) -> Option<Layout> {
    Some(table(view, Extent::Whole)?.layout)
}

pub(crate) fn table(view: &View<'_>, extent: Extent) -> Option<MetricTable> {
    // The overloads of a search for a capacity are in its own table.
    let lines = view.fixed();
    let mut faults = Fault::all(lines);
    faults.sort_by_key(|it| (&it.line.first.cell, &it.line.first.system));
    let repeats = faults.iter().map(|it| it.repeats.len()).max()?;
    // A brief table has no names of cells if system and fault identify each row.
    let names = BTreeSet::from_iter(faults.iter().map(|it| (&it.line.first.system, it.kind())));
    let table = Table::of(&faults)
        .column(CELL, |it| word(&it.line.first.cell))
        .only_if(extent == Extent::Whole || names.len() < faults.len())
        .column(SYSTEM, |it| word(&it.line.first.system))
        .column(FAULT, |it| word(it.kind()))
        .figures([Quantity::of_metric(STRUCK_AT)], Fault::entry)
        .column(VICTIM, |it| number(Vec::from_iter(it.repeats.iter().copied().map(replica)).join(" ")))
        .figures(view.columns(Section::Faults), Fault::entry)
        .failures(Fault::failed);
    Some(table.finished(extent, |it| it.line.validity, caption(&faults, repeats, extent == Extent::Whole)))
}

fn caption(faults: &[Fault<'_>], repeats: usize, is_whole: bool) -> String {
    let any = |is: fn(&FaultEffect) -> bool| faults.iter().flat_map(|it| &it.repeats).any(|it| is(it));
    let shows_bound = |it: &Fault<'_>| {
        let times = Quantity::listed().map(|time| time.at(Part::Fault(it.place)));
        let mut bounded = times.filter_map(|time| time.bounded(&it.line.cells));
        bounded.any(|time| !time.is_median_exact || is_whole && time.has_range())
    };
    let has_groups = faults.iter().any(|it| it.line.first.groups() > 1);
    let parts = [
        (
            is_whole && any(|it| it.kind == TRANSFER_LEADER),
            "replica: 0→1 if 0 handed leadership over to 1, 0→failed if the first election chose no successor",
        ),
        (!has_groups, "unavailable: longest time without a response"),
        (has_groups, "unavailable: longest time without a response from the worst group"),
        (
            is_whole && any(|it| it.client_ns.is_some()),
            "clients' part: until a request reached a replica that could serve it",
        ),
        (
            true,
            "below half: of the throughput before the first fault; recovered: until backlog and latency were normal",
        ),
        (faults.iter().any(shows_bound), "≥: cut off by the next fault or the end of the window"),
        (any(|it| it.answered.is_some()), "meanwhile: throughput from when it struck until it was over"),
        (
            any(|it| !it.is_change() && it.caught_up_ns.is_some()),
            "caught up: from the restart until the replica had executed the others' log",
        ),
        (
            is_whole && any(FaultEffect::is_overload),
            "drained after: from the end of an overload until its backlog was gone; p99 after it: from then on",
        ),
        (
            any(FaultEffect::is_change),
            "caught up: until the new replica voted; p99: of the operations due before the first fault, and until this one was over",
        ),
    ];
    let text = Vec::from_iter(parts.iter().filter(|it| it.0).map(|it| it.1)).join("; ");
    if repeats == 1 { text } else { format!("{text}, {}", median_of(repeats, is_whole)) }
}

impl<'a> Fault<'a> {
    pub(super) fn all(lines: &'a [Row<'a>]) -> Vec<Self> {
        let mut faults = Vec::new();
        for line in lines {
            let at = |place: usize| Self {
                line,
                place,
                repeats: line.cells.iter().filter_map(|it| it.faults.get(place)).collect(),
            };
            faults.extend((0..).map(at).take_while(|it| !it.repeats.is_empty()));
        }
        faults
    }

    pub(super) fn kind(&self) -> &'a str {
        &self.repeats[0].kind
    }

    pub(super) fn is_overload(&self) -> bool {
        self.repeats[0].is_overload()
    }

    pub(super) fn failed(&self) -> u64 {
        self.repeats.iter().map(|it| it.failed).sum()
    }

    pub(super) fn can_recover(&self) -> bool {
        self.repeats.iter().any(|it| it.can_recover())
    }

    pub(super) fn median(&self, quantity: &Quantity) -> Option<f64> {
        quantity.at(Part::Fault(self.place)).joined(&self.line.cells)
    }

    /// Whether the median is only known to be at least what `figure` says.
    pub(super) fn is_lower_bound(&self, quantity: &Quantity) -> bool {
        quantity.at(Part::Fault(self.place)).bounded(&self.line.cells).is_some_and(|it| !it.is_median_exact)
    }

    /// The median has the lower bounds of the times that were cut off, and leaves out other repeats without a value. `None` if no
    /// repeat has either.
    pub(super) fn figure(&self, quantity: &Quantity) -> Option<Entry> {
        let (own, rounds) = (quantity.at(Part::Fault(self.place)), &self.line.cells);
        let Some(bounded) = own.bounded(rounds) else {
            return rounds.iter().any(|round| own.of(round).is_some()).then(|| ranged(&own, rounds));
        };
        let (Spread { median, min, max }, form) = (bounded.spread, own.form_in_column());
        let sign = if bounded.is_median_exact { "" } else { "≥ " };
        let range = range(min, max, form);
        let has_range = bounded.has_range() && !range.is_empty();
        let detail = if has_range { format!("≥ {range}") } else { String::new() };
        Some(number(format!("{sign}{}", form(median))).above(detail))
    }

    /// The number of repeats without a value stands beside the median.
    pub(super) fn entry(&self, quantity: &Quantity) -> Entry {
        let none = match quantity.metric() {
            STRUCK_AT => "missed",
            RECOVERED if self.can_recover() => "not",
            _ => ABSENT,
        };
        let Some(entry) = self.figure(quantity) else { return number(none) };
        let (own, all) = (quantity.at(Part::Fault(self.place)), self.repeats.len());
        let known = self.line.cells.iter().filter_map(|round| own.of(round)).count();
        if known == all { entry } else { entry.followed_by(&format!(" ({none} {}/{all})", all - known)) }
    }
}

/// The replica that the fault affected. For a leadership transfer, the old leader and the new one; for a change, the replicas that went and came.
fn replica(fault: &FaultEffect) -> String {
    match (fault.node, fault.successor) {
        (None, None) => ABSENT.to_owned(),
        (None, Some(added)) => format!("→{added}"),
        (Some(node), Some(successor)) => format!("{node}→{successor}"),
        (Some(node), None) if fault.kind == TRANSFER_LEADER => format!("{node}→failed"),
        (Some(node), None) => node.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::format::metrics::MEANWHILE;
    use crate::tables::{figures, latex, markdown};
    use crate::testing::{assert_golden, cell, fault, fault_run};

    #[test]
    fn the_table_of_faults_matches_its_golden_files() {
        let (mut cells, _) = fault_run();
        let missed = FaultEffect { kind: fault().kind, ..FaultEffect::default() };
        let links =
            FaultEffect { kind: "loss".into(), node: None, unavailable_ns: Some(4_000_000), ..fault() };
        cells.iter_mut().for_each(|cell| cell.faults.extend([missed.clone(), links.clone()]));
        let layout = layout(&View::of(&cells)).unwrap();
        assert_golden("faults.md", &markdown::table(&layout));
        assert_golden("faults.txt", &crate::tables::table::render(&layout, None));
    }

    #[test]
    fn failed_operations_are_in_the_rows_of_their_cell_and_their_fault_even_in_brief_tables() {
        let (mut cells, _) = fault_run();
        assert_ne!(Layout::of(&View::of(&cells)).headings.last().unwrap(), "failed");
        (cells[0].errors, cells[0].unknown, cells[0].faults[0].failed) = (100, 20, 120);
        for extent in [Extent::Whole, Extent::Brief] {
            for table in [
                figures::all(&View::of(&cells), extent).layout,
                table(&View::of(&cells), extent).unwrap().layout,
            ] {
                assert_eq!(
                    (&table.headings.last().unwrap()[..], table.row(0).pop()),
                    ("failed", Some("120"))
                );
            }
        }
    }

    #[test]
    fn a_system_has_not_recovered_only_if_its_throughput_before_is_known() {
        let recovered = |degraded_ns| {
            let faults = vec![FaultEffect { degraded_ns, recovered_ns: None, ..fault() }, fault()];
            layout(&View::of(&[Cell { faults, ..cell() }])).unwrap().rows[0][7].value.clone()
        };
        assert_eq!([recovered(Some(1)), recovered(None)], ["not", ABSENT]);
    }

    #[test]
    fn throughput_during_faults_has_a_column_only_if_it_was_recorded() {
        let (mut cells, _) = fault_run();
        assert!(!layout(&View::of(&cells)).unwrap().headings.contains(&MEANWHILE.heading.to_owned()));
        cells[0].faults[0].answered = Some(174);
        cells[1].faults[0].answered = Some(348);
        let layout = layout(&View::of(&cells)).unwrap();
        assert_eq!(layout.headings.last().map(String::as_str), Some(MEANWHILE.heading));
        // Over the 348 ms that it lasted.
        let entry = layout.rows[0].last().unwrap();
        assert_eq!((&entry.value[..], &entry.detail[..]), ("750 (– 1/3)", "500–1k"));
    }

    #[test]
    fn throughput_during_a_fault_ends_with_the_load() {
        let (at_ns, until_ns) = (Some(1_000_000_000), Some(9_000_000_000));
        let faults = vec![FaultEffect { at_ns, until_ns, answered: Some(3_000), ..fault() }];
        let layout = layout(&View::of(&[Cell { faults, measure_ms: 7_000, ..cell() }])).unwrap();
        assert_eq!(layout.rows[0].last().unwrap().value, "500");
    }

    #[test]
    fn a_leadership_transfer_shows_both_leaders_or_its_failure() {
        let (mut cells, _) = fault_run();
        cells.iter_mut().for_each(|cell| TRANSFER_LEADER.clone_into(&mut cell.faults[0].kind));
        (cells[0].faults[0].successor, cells[2].faults[0].successor) = (Some(2), Some(1));
        let layout = layout(&View::of(&cells)).unwrap();
        assert_eq!(layout.rows[0][4].value, "1→2 1→failed 0→1");
        assert!(layout.caption.starts_with("replica: 0→1 if 0 handed leadership over to 1"));
    }

    #[test]
    fn a_change_of_the_voters_shows_both_replicas_the_time_to_catch_up_and_the_tail() {
        let change = FaultEffect {
            kind: "replace-follower".into(),
            successor: Some(3),
            caught_up_ns: Some(900_000_000),
            p99_before_ns: Some(2_000_000),
            p99_meanwhile_ns: Some(5_000_000),
            ..fault()
        };
        let table = layout(&View::of(&[Cell { faults: vec![change], ..cell() }])).unwrap();
        assert_eq!((table.row(0)[4], &table.row(0)[8..]), ("1→3", &["900 ms", "2 ms", "5 ms"][..]));
    }

    #[test]
    fn tables_without_ranges_count_the_rounds_without_a_recovery() {
        let cells = [Some(7), None, Some(19)]
            .map(|recovered_ns| Cell { faults: vec![FaultEffect { recovered_ns, ..fault() }], ..cell() });
        let (whole, brief) =
            (layout(&View::of(&cells)).unwrap(), table(&View::of(&cells), Extent::Brief).unwrap().layout);
        for text in [markdown::table(&brief), latex::table(&whole)] {
            assert!(text.contains("ns (not 1/3)"), "{text}");
        }
    }

    /// The table of rounds with outages of so many seconds, each of which may have been cut off.
    fn of_outages(rounds: &[(u64, bool)]) -> Layout {
        with_extent(rounds, Extent::Whole)
    }

    fn with_extent(rounds: &[(u64, bool)], extent: Extent) -> Layout {
        let round = |&(seconds, is_cut_off): &(u64, bool)| {
            let ns = Some(seconds * 1_000_000_000);
            let (recovered_ns, recovered_min_ns) = if is_cut_off { (None, ns) } else { (ns, None) };
            let effect = FaultEffect {
                unavailable_ns: ns,
                degraded_ns: ns,
                recovered_ns,
                is_cut_off,
                recovered_min_ns,
                retries: Some(seconds),
                ..fault()
            };
            Cell { faults: vec![effect], ..cell() }
        };
        table(&View::of(&Vec::from_iter(rounds.iter().map(round))), extent).unwrap().layout
    }

    #[test]
    fn a_median_that_depends_on_a_time_that_was_cut_off_is_a_lower_bound() {
        let half = of_outages(&[(2, false), (4, true), (2, false), (4, true)]);
        assert_eq!(half.row(0)[5..8], ["≥ 3 s", "≥ 3 s", "≥ 3 s (not 2/4)"]);
        assert!(half.caption.contains("≥: cut off"), "{}", half.caption);
        assert_eq!(of_outages(&[(4, true)]).row(0)[5..8], ["≥ 4 s", "≥ 4 s", "≥ 4 s (not 1/1)"]);
        let shortest_is_cut_off = of_outages(&[(1, true), (2, false), (3, false)]);
        assert_eq!(shortest_is_cut_off.row(0)[5], "≥ 2 s");
    }

    #[test]
    fn a_median_below_all_times_that_were_cut_off_is_exact() {
        let table = of_outages(&[(1, false), (4, true), (2, false)]);
        assert_eq!(table.row(0)[5..8], ["2 s", "2 s", "2 s (not 1/3)"]);
        assert_eq!(table.rows[0][5].detail, "≥ 1–4 s");
        assert!(!of_outages(&[(1, false), (2, false)]).caption.contains('≥'));
    }

    #[test]
    fn retries_are_shown_even_in_brief_tables() {
        for extent in [Extent::Brief, Extent::Whole] {
            let table = with_extent(&[(1, false), (5, false), (2, false)], extent);
            assert_eq!(
                (&table.headings.last().unwrap()[..], table.row(0).pop()),
                ("client\nretries", Some("2"))
            );
        }
    }

    #[test]
    fn a_run_without_faults_has_no_table_of_faults() {
        assert_eq!(layout(&View::of(&[cell()])), None);
    }
}
