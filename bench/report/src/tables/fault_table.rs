//! The effects of faults as a table: one row per cell, system and fault, over all repeats.

use std::collections::BTreeMap;

use crate::analysis::objective::Objective;
use crate::format::{
    extras::Extras,
    metrics::{
        CAUGHT_UP, CELL, CLIENT_PART, DEGRADED, FAULT, MEANWHILE, Metric, P99_BEFORE, P99_MEANWHILE,
        PROTOCOL_PART, RECOVERED, STRUCK_AT, SYSTEM, UNAVAILABLE, VICTIM,
    },
    numbers::{ABSENT, count, nanoseconds, range},
    outage::Outage,
};
use crate::tables::{
    layout::{Entry, Layout, number, word},
    metric_table::MetricTable,
};
use crate::{Cell, FaultEffect, TRANSFER_LEADER, spread::Spread};

/// Identifies a fault over all repeats: the cell, the system, and the fault's index.
type Key<'a> = (&'a str, &'a str, usize);
/// A fault, and the row that has it.
type Repeat<'a> = (&'a FaultEffect, &'a Cell);

/// The table of the faults of a run's cells; `None` if there were none.
pub fn layout(cells: &[Cell]) -> Option<Layout> {
    Some(table(cells)?.layout)
}

pub(crate) fn table(cells: &[Cell]) -> Option<MetricTable> {
    let mut faults: BTreeMap<Key<'_>, Vec<Repeat<'_>>> = BTreeMap::new();
    // The overloads of a search for a capacity are in its own table.
    for cell in cells.iter().filter(|cell| Objective::of(cell).is_none()) {
        for (number, fault) in cell.faults.iter().enumerate() {
            faults.entry((&cell.cell, &cell.system, number)).or_default().push((fault, cell));
        }
    }
    let repeats = faults.values().map(Vec::len).max()?;
    let of_repeats =
        if repeats == 1 { String::new() } else { format!(", median and min–max of {repeats} repeats") };
    let mut metrics = vec![CELL, SYSTEM, FAULT, STRUCK_AT, VICTIM, UNAVAILABLE];
    let is_divided = faults
        .values()
        .flatten()
        .flat_map(|(_, row)| Extras::of(row).outages)
        .any(|it| it.client_ns.is_some());
    metrics.extend([PROTOCOL_PART, CLIENT_PART].into_iter().filter(|_| is_divided));
    metrics.extend([DEGRADED, RECOVERED]);
    let parts = if is_divided {
        "clients' part: until a request reached a replica that could serve it; "
    } else {
        ""
    };
    // Runs of format 1 may lack this.
    let has_rate = faults.values().flatten().any(|(fault, _)| fault.answered.is_some());
    metrics.extend(has_rate.then_some(MEANWHILE));
    let has_changes = faults.values().flatten().any(|(fault, _)| fault.is_change());
    metrics.extend([CAUGHT_UP, P99_BEFORE, P99_MEANWHILE].into_iter().filter(|_| has_changes));
    let changes = if has_changes {
        "; caught up: until the new replica voted; p99: of the operations due before the first fault, and until this one was over"
    } else {
        ""
    };
    let transfers = if faults.values().flatten().any(|(fault, _)| fault.kind == TRANSFER_LEADER) {
        "replica: 0→1 if 0 handed leadership over to 1, 0→failed if the first election chose no successor; "
    } else {
        ""
    };
    let meanwhile =
        if has_rate { "; meanwhile: throughput from when it struck until it was over" } else { "" };
    let rows = faults.iter().map(|(key, repeats)| entries(*key, repeats, &metrics)).collect();
    let caption = format!(
        "{transfers}unavailable: longest time without an answer; {parts}below half, recovered: against the throughput before the first \
         fault{meanwhile}{changes}{of_repeats}"
    );
    let failed = faults.values().map(|repeats| repeats.iter().map(|(fault, _)| fault.failed).sum());
    Some(MetricTable::new(metrics, rows, caption, failed))
}

fn entries((cell, system, place): Key<'_>, repeats: &[Repeat<'_>], metrics: &[Metric]) -> Vec<Entry> {
    let nodes: Vec<String> = repeats.iter().map(|(fault, _)| replica(fault)).collect();
    let unrecovered = if repeats.iter().any(|(fault, _)| fault.can_recover()) { "not" } else { ABSENT };
    let part = |of: fn(Outage) -> Option<u64>| {
        spread(
            repeats,
            |(_, row)| of(Extras::of(row).outages[place]).map(|ns| ns as f64),
            nanoseconds,
            ABSENT,
        )
    };
    let all = [
        (CELL, word(cell)),
        (SYSTEM, word(system)),
        (FAULT, word(&repeats[0].0.kind)),
        (STRUCK_AT, time(repeats, |fault| fault.at_ns, "missed")),
        (VICTIM, number(nodes.join(" "))),
        (UNAVAILABLE, time(repeats, |fault| fault.unavailable_ns, ABSENT)),
        (PROTOCOL_PART, part(|outage| outage.protocol_ns)),
        (CLIENT_PART, part(|outage| outage.client_ns)),
        (DEGRADED, time(repeats, |fault| fault.degraded_ns, ABSENT)),
        (RECOVERED, time(repeats, |fault| fault.recovered_ns, unrecovered)),
        (MEANWHILE, spread(repeats, |(fault, row)| fault.answered_per_s(row.measure_ms), count, ABSENT)),
        (CAUGHT_UP, time(repeats, |fault| fault.caught_up_ns, ABSENT)),
        (P99_BEFORE, time(repeats, |fault| fault.p99_before_ns, ABSENT)),
        (P99_MEANWHILE, time(repeats, |fault| fault.p99_meanwhile_ns, ABSENT)),
    ];
    all.into_iter().filter(|(metric, _)| metrics.contains(metric)).map(|(_, entry)| entry).collect()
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

fn time(repeats: &[Repeat<'_>], of: fn(&FaultEffect) -> Option<u64>, none: &str) -> Entry {
    spread(repeats, |(fault, _)| of(fault).map(|ns| ns as f64), nanoseconds, none)
}

/// Median and range of a value. `none` labels the repeats without one. Their number stands beside the median, which leaves them out.
fn spread(
    repeats: &[Repeat<'_>],
    of: impl Fn(&Repeat<'_>) -> Option<f64>,
    form: fn(f64) -> String,
    none: &str,
) -> Entry {
    let figures: Vec<f64> = repeats.iter().filter_map(of).collect();
    let absent = repeats.len() - figures.len();
    let Some(spread) = Spread::of(figures.into_iter()) else { return number(none.to_owned()) };
    let left_out = if absent > 0 { format!(" ({none} {absent}/{})", repeats.len()) } else { String::new() };
    Entry { detail: range(spread.min, spread.max, form), ..number(form(spread.median) + &left_out) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{latex, markdown};
    use crate::testing::{assert_golden, cell, fault, fault_run};

    #[test]
    fn the_table_of_faults_matches_its_golden_files() {
        let (mut cells, _) = fault_run();
        let missed = FaultEffect {
            node: None,
            at_ns: None,
            unavailable_ns: None,
            degraded_ns: None,
            recovered_ns: None,
            ..fault()
        };
        let links =
            FaultEffect { kind: "loss".into(), node: None, unavailable_ns: Some(4_000_000), ..fault() };
        cells.iter_mut().for_each(|cell| cell.faults.extend([missed.clone(), links.clone()]));
        let layout = layout(&cells).unwrap();
        assert_golden("faults.md", &markdown::table(&layout));
        assert_golden("faults.txt", &crate::tables::table::render(&layout, None));
    }

    #[test]
    fn failed_operations_are_in_the_rows_of_their_cell_and_their_fault_even_in_brief_tables() {
        let (mut cells, _) = fault_run();
        let last_column = |layout: Layout| {
            (
                layout.headings.last().unwrap().clone(),
                layout.rows.iter().map(|row| row.last().unwrap().value.clone()).max(),
            )
        };
        assert_ne!(last_column(Layout::of(&cells)).0, "failed");
        (cells[0].errors, cells[0].unknown, cells[0].faults[0].failed) = (100, 20, 120);
        for table in [Layout::of(&cells), layout(&cells).unwrap()] {
            for table in [table.brief(), table] {
                assert_eq!(last_column(table), ("failed".into(), Some("120".into())));
            }
        }
    }

    #[test]
    fn a_system_has_not_recovered_only_if_its_throughput_before_is_known() {
        let recovered = |degraded_ns| {
            let faults = vec![FaultEffect { degraded_ns, recovered_ns: None, ..fault() }];
            layout(&[Cell { faults, ..cell() }]).unwrap().rows[0][7].value.clone()
        };
        assert_eq!([recovered(Some(1)), recovered(None)], ["not", ABSENT]);
    }

    #[test]
    fn throughput_during_faults_has_a_column_only_if_it_was_recorded() {
        let (mut cells, _) = fault_run();
        assert!(!layout(&cells).unwrap().headings.contains(&MEANWHILE.heading.to_owned()));
        cells[0].faults[0].answered = Some(174);
        cells[1].faults[0].answered = Some(348);
        let layout = layout(&cells).unwrap();
        assert_eq!(layout.headings.last().map(String::as_str), Some(MEANWHILE.heading));
        // Over the 348 ms that it lasted.
        let entry = layout.rows[0].last().unwrap();
        assert_eq!((&entry.value[..], &entry.detail[..]), ("750 (– 1/3)", "500–1k"));
    }

    #[test]
    fn throughput_during_a_fault_ends_with_the_load() {
        let (at_ns, until_ns) = (Some(1_000_000_000), Some(9_000_000_000));
        let faults = vec![FaultEffect { at_ns, until_ns, answered: Some(3_000), ..fault() }];
        let layout = layout(&[Cell { faults, measure_ms: 7_000, ..cell() }]).unwrap();
        assert_eq!(layout.rows[0].last().unwrap().value, "500");
    }

    #[test]
    fn a_leadership_transfer_shows_both_leaders_or_its_failure() {
        let (mut cells, _) = fault_run();
        cells.iter_mut().for_each(|cell| TRANSFER_LEADER.clone_into(&mut cell.faults[0].kind));
        (cells[0].faults[0].successor, cells[2].faults[0].successor) = (Some(2), Some(1));
        let layout = layout(&cells).unwrap();
        assert_eq!(layout.rows[0][4].value, "1→2 1→failed 0→1");
        assert!(layout.caption.starts_with("replica: 0→1 if 0 handed leadership over to 1"));
    }

    #[test]
    fn a_change_of_the_voters_shows_both_replicas_the_time_to_catch_up_and_the_tail() {
        let (mut cells, _) = fault_run();
        let (caught_up_ns, p99_before_ns, p99_meanwhile_ns) =
            (Some(900_000_000), Some(2_000_000), Some(5_000_000));
        let change = FaultEffect {
            kind: "replace-follower".into(),
            successor: Some(3),
            caught_up_ns,
            p99_before_ns,
            p99_meanwhile_ns,
            ..fault()
        };
        cells.truncate(1);
        cells[0].faults = vec![change];
        let values: Vec<String> =
            layout(&cells).unwrap().rows.remove(0).into_iter().map(|entry| entry.value).collect();
        assert_eq!((&values[4][..], values[8..].join(", ")), ("1→3", "900 ms, 2 ms, 5 ms".to_owned()));
    }

    #[test]
    fn tables_without_ranges_count_the_rounds_without_a_recovery() {
        let cells = [Some(7), None, Some(19)]
            .map(|recovered_ns| Cell { faults: vec![FaultEffect { recovered_ns, ..fault() }], ..cell() });
        let whole = layout(&cells).unwrap();
        for text in [markdown::table(&whole.brief()), latex::table(&whole)] {
            assert!(text.contains("ns (not 1/3)"), "{text}");
        }
    }

    #[test]
    fn a_run_without_faults_has_no_table_of_faults() {
        assert_eq!(layout(&[cell()]), None);
    }
}
