use super::*;
use crate::View;
use crate::pages::terminal::short;
use crate::tables::layout::on_one_line;
use crate::testing::{assert_has, cell_of, fault_run, searched};
use crate::{Reason, Validity};

/// The headings, and then each row, as one text each.
fn rows(cells: &[Cell]) -> Vec<String> {
    let layout = layout(&View::of(cells), COLUMNS).unwrap();
    let headings = Vec::from_iter(layout.headings.iter().map(|it| on_one_line(it))).join("|");
    [headings].into_iter().chain((0..layout.rows.len()).map(|at| layout.row(at).join("|"))).collect()
}

#[track_caller]
fn assert_begin(rows: &[String], beginnings: &[&str]) {
    assert_eq!(rows.len(), beginnings.len(), "{rows:#?}");
    for (row, beginning) in rows.iter().zip(beginnings) {
        assert!(row.starts_with(beginning), "{beginning}: {rows:#?}");
    }
}

fn measured(system: &str, throughput_per_s: f64) -> [Cell; 2] {
    let saturated = cell_of(system, 1, throughput_per_s);
    [saturated.clone(), Cell { visible_ns: saturated.response_ns, ..saturated.named("latency").offered(2e3) }]
}

#[test]
fn a_system_has_one_row_for_all_its_loads_with_its_worst_verdict_and_all_its_failures() {
    let mut cells = [measured("gossip", 9e4), measured("pbft", 1e4), measured("raft", 5e4)].concat();
    for cell in &mut cells[..2] {
        (cell.verdict, cell.freshness.promise) = (Verdict::Converged, Some("eventual".into()));
    }
    (cells[2].verdict, cells[2].errors, cells[3].unknown) = (Verdict::Violated, 3, 4);
    (cells[5].validity, cells[5].reasons) = (Validity::Suspect, vec![Reason::LateSend]);
    let rows = rows(&cells);
    assert_begin(
        &rows,
        &[
            "system|verdict|ops/s|÷ raft|p50|p99|visible",
            "raft (suspect)|linearizable|50k|1.00×|184 µs|1.23 ms|–",
            "pbft|VIOLATED|10k|0.20×|184 µs|1.23 ms|–",
            "gossip|converged|90k|1.80×|184 µs|1.23 ms|184 µs",
        ],
    );
    assert!(rows[0].ends_with("|failed") && rows[2].ends_with("|7"), "{rows:#?}");
    assert!(
        remarks(&View::of(&cells))[0].starts_with("Suspect in 1 of 6 measurements: requests were sent later")
    );
    assert!(!conclusion(&View::of(&cells)).contains("passed"));
}

#[test]
fn each_of_several_rates_has_a_row_for_each_system() {
    let at = |system, per_s: f64| {
        cell_of(system, 1, per_s).named(format!("cell/load=open:{per_s}")).offered(per_s)
    };
    let cells = [at("raft", 2e4), at("pbft", 2e4), at("raft", 1e3), at("pbft", 1e3)];
    let mut rows = rows(&cells);
    rows[1..3].sort();
    rows[3..].sort();
    let names =
        ["system|load|ops/s", "pbft|open:1000", "raft|open:1000", "pbft|open:20000", "raft|open:20000"];
    assert_begin(&rows, &names);
    assert!(
        conclusion(&View::of(&cells))
            .ends_with("All 4 measurements passed the consistency check (linearizable).")
    );
}

#[test]
fn the_values_of_an_option_are_compared_with_the_first_and_keep_their_units() {
    let with = |bytes, per_s| cell_of("raft", 1, per_s).named(format!("cell/raft.entry_bytes={bytes}"));
    assert_begin(
        &rows(&[with(262_144, 6e4), with(2048, 2e4)]),
        &["system|entry_bytes|ops/s|ratio", "raft|2 KiB|20k|1.00×", "raft|256 KiB|60k|3.00×"],
    );
}

#[test]
fn a_search_has_its_capacity_and_a_fault_its_outage() {
    assert_begin(&rows(&[searched(1e3, 1), searched(2e3, 90)]), &["system|capacity|", "raft|1.41k|1k–2k|"]);
    let rows = rows(&fault_run().0).join("\n");
    assert_has(&rows, &["system|fault|unavailable|recovered", "kill-leader|231 ms"]);
}

#[test]
fn the_text_fits_any_terminal_with_a_line_for_each_system_and_no_marks() {
    let systems = ["unreplicated", "raft", "multi-paxos", "pbft", "abd", "dynamo", "gossip"];
    let mut cells = systems.map(|system| measured(system, 12_300.0)).concat();
    for (cell, (reason, ..)) in cells.iter_mut().zip(Reason::ALL) {
        (cell.validity, cell.reasons, cell.errors) = (Validity::Suspect, vec![reason], 6_170);
    }
    for terminal in (70..=200).map(Some).chain([None]) {
        let (text, width) = (short(&View::of(&cells), terminal), terminal.unwrap_or(COLUMNS).min(COLUMNS));
        assert!(text.lines().all(|line| line.chars().count() <= width.into()), "{text}");
        assert!(text.starts_with("system") && !text.contains(['?', '*']), "{text}");
        if width == COLUMNS {
            let rows = text.lines().filter(|line| line.contains("(suspect)") && line.contains("12.3k"));
            assert!(rows.count() == systems.len() && text.lines().count() <= 23, "{text}");
        }
    }
}

#[test]
fn names_that_leave_the_numbers_no_room_share_a_column() {
    let long = "a_parameter_with_a_long_name";
    let with = |value| cell_of("raft", 1, 1e4).named(format!("cell/{long}={value}/{long}_too={value}"));
    assert_begin(
        &rows(&[with(1), with(2)]),
        &["system|ops/s", "raft a_parameter_with_a_long_name=1 ", "raft a_"],
    );
}

#[test]
fn cells_that_differ_in_more_than_their_load_keep_their_own_rows() {
    let [saturated, latency] = measured("raft", 5e4);
    let cells = [saturated, Cell { replicas: 5, ..latency }];
    assert_begin(
        &rows(&cells),
        &["system|cell|load|", "raft|saturated|closed:64|", "raft|latency|open:2000|"],
    );
}

#[test]
fn a_setting_is_compared_with_the_default_of_the_same_size() {
    let with = |name, per_s| cell_of("raft", 1, per_s).named(name);
    let cells = [
        with("default/keys=1", 4e4),
        with("default/keys=2", 2e4),
        with("slow/keys=1", 1e4),
        with("slow/keys=2", 1e4),
    ];
    let ends = [
        "raft|default|1|40k|1.00×",
        "raft|default|2|20k|1.00×",
        "raft|slow|1|10k|0.25×",
        "raft|slow|2|10k|0.50×",
    ];
    assert_begin(&rows(&cells)[1..], &ends);
}

#[test]
fn cells_without_faults_get_a_table_of_their_own() {
    let (mut cells, _) = fault_run();
    assert!(supplements(&View::of(&cells), COLUMNS).is_empty());
    cells.push(Cell { errors: 5, ..cell_of("abd", 1, 1e4) });
    let view = View::of(&cells);
    let [calm] = &supplements(&view, COLUMNS)[..] else { panic!("one table follows") };
    assert!(
        calm.rows.len() == 1 && calm.headings.iter().any(|heading| heading == "failed"),
        "{:?}",
        calm.headings
    );
    assert!(!layout(&view, COLUMNS).unwrap().caption.contains("more row"));
}
