//! One row for each cell and system, with its rounds joined: as a short table, and as CSV.

use std::collections::BTreeSet;

use crate::analysis::{
    capacity::capacities,
    objective::Objective,
    parameters::shared_parameters,
    quantity::{Quantity, Round},
    rows::{Row, rows},
};
use crate::format::{
    hlog,
    metrics::{self, Metric},
    numbers::{count, nanoseconds, or_absent},
    place::{LOAD, SEARCH_PREFIX},
    quantiles::samples,
};
use crate::tables::{
    figures,
    layout::{Entry, Layout, number, word},
};
use crate::{Cell, LatencyKind, LatencyRecord, Quantiles, Validity, Verdict, spread::Spread};

/// How the CSV begins.
pub(crate) const CSV_BEGINNING: &str = "cell,system,plan_cell,rounds,";

/// The rounds of one cell and system.
pub(crate) struct Joined<'a> {
    row: Row<'a>,
    /// Of the merged histograms of all operations, of reads and of writes.
    latencies: [Quantiles; 3],
}

/// The rows of fixed loads.
pub(crate) fn of<'a>(cells: &'a [Cell], records: &[LatencyRecord]) -> Vec<Joined<'a>> {
    let joined = |row: Row<'a>| {
        let merged = |is_class: fn(&str) -> bool| {
            let is_wanted = |it: &LatencyRecord| it.kind == LatencyKind::Response && is_class(&it.class);
            let histogram = hlog::merged(records, &row.cells, is_wanted)?;
            Some(Quantiles::of_samples(
                &histogram,
                samples(histogram.len(), row.first.operations_per_request),
            ))
        };
        let classes = [merged(|class| class == "read"), merged(|class| ["write", "rmw"].contains(&class))];
        let latencies =
            [Quantiles::merged(records, &row.cells), classes[0], classes[1]].map(Option::unwrap_or_default);
        Joined { row, latencies }
    };
    rows(cells).into_iter().filter(|row| Objective::of(row.first).is_none()).map(joined).collect()
}

/// The table; `None` without rows. Studies of gossip and clocks have their own figures instead.
pub(crate) fn layout(all: &[Joined<'_>]) -> Option<Layout> {
    let first = all.first()?.row.first;
    let cells = || all.iter().flat_map(|it| it.row.cells.iter().copied());
    if cells().any(|cell| !cell.is_service()) {
        return Some(figures::all(&Vec::from_iter(cells().cloned())).brief(None));
    }
    let mut layout =
        Layout { headings: Vec::new(), rows: vec![Vec::new(); all.len()], caption: caption(all) };
    let mut add = |heading: &str, entry: &dyn Fn(&Joined<'_>) -> Entry| {
        layout.headings.push(heading.to_owned());
        layout.rows.iter_mut().zip(all).for_each(|(row, joined)| row.push(entry(joined)));
    };
    if cells().any(|cell| cell.place().cell != first.place().cell) {
        add(metrics::CELL.heading, &|it| word(&it.row.first.place().cell));
    }
    for key in varied(cells()).iter().filter(|key| *key != LOAD) {
        add(key, &|it| word(it.row.first.place().varied.get(key).cloned().unwrap_or_default()));
    }
    if cells().any(|cell| cell.load != first.load) {
        add(metrics::LOAD.heading, &|it| word(&it.row.first.load));
    }
    let mark = |row: &Row<'_>| ["", "?", " (INVALID)"][row.validity as usize];
    add(metrics::SYSTEM.heading, &|it| word(format!("{}{}", it.row.first.system, mark(&it.row))));
    add(metrics::VERDICT.heading, &|it| word(it.row.verdict.name()));
    add(metrics::OPERATIONS.heading, &|it| number(or_absent(median(it.row.throughput_per_s), count)));
    let is_mixed = all.iter().any(|it| it.latencies[1].count > 0 && it.latencies[2].count > 0);
    let of_classes: &[(usize, [Metric; 2])] = match is_mixed {
        true => &[(1, [metrics::READ_P50, metrics::READ_P99]), (2, [metrics::WRITE_P50, metrics::WRITE_P99])],
        false => &[(0, [metrics::P50, metrics::P99])],
    };
    for (class, [p50, p99]) in of_classes {
        let time = |ns: Option<u64>| number(or_absent(ns.map(|ns| ns as f64), nanoseconds));
        add(p50.heading, &|it| time(it.latencies[*class].p50));
        add(p99.heading, &|it| time(it.latencies[*class].p99));
    }
    if all.iter().any(|it| it.row.cpu_us_per_op.is_some()) {
        add(metrics::CPU.heading, &|it| number(or_absent(median(it.row.cpu_us_per_op), count)));
    }
    if cells().any(Cell::rotates_leader) {
        let cpu_us = |it: &Joined<'_>| median(it.row.spread(|cell| cell.cpu_us_per_op_by_role.leader));
        add(metrics::BUSIEST_CPU.heading, &|it| number(or_absent(cpu_us(it), count)));
    }
    Some(layout.with_failures(all.iter().map(|it| it.row.failed())))
}

fn caption(all: &[Joined<'_>]) -> String {
    let firsts = || all.iter().map(|it| it.row.first);
    let shared = |of: fn(&Cell) -> String, cells: Vec<&Cell>| {
        Some(BTreeSet::from_iter(cells.into_iter().map(of))).filter(|values| values.len() == 1)?.pop_first()
    };
    let replicated =
        all.iter().filter(|it| !it.row.is_floor() && it.row.first.replicas > 0).map(|it| it.row.first);
    let parameters = [
        shared(|cell| format!("load {}", cell.load), firsts().collect()),
        shared(|cell| format!("{} replicas", cell.replicas), replicated.collect()),
        shared(
            |cell| cell.durability.name().to_owned(),
            firsts().filter(|cell| cell.knows_durability()).collect(),
        ),
        Some(shared_parameters(firsts())).filter(|text| !text.is_empty()),
    ];
    let rounds = match all.iter().map(|it| it.row.repeats).max() {
        Some(rounds @ 2..) => format!("Medians of {rounds} rounds; latencies of all rounds merged"),
        _ => "One round".to_owned(),
    };
    let closed = "closed loops send nothing while they wait, so their latencies hide stalls";
    let parts = [
        Some(rounds),
        Some(Vec::from_iter(parameters.into_iter().flatten()).join(", ")).filter(|text| !text.is_empty()),
        firsts().any(Cell::is_closed_loop).then(|| closed.to_owned()),
        all.iter().any(|it| it.row.validity == Validity::Suspect).then(|| "?: a round is suspect".to_owned()),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join("; ") + "."
}

/// These rows and one for each search, with the names and units of `cells.csv`.
pub(crate) fn csv(all: &[Joined<'_>], cells: &[Cell], records: &[LatencyRecord]) -> String {
    // A search has the figures of the rate that is its capacity.
    let found = capacities(cells);
    let searches = found.iter().filter_map(|capacity| {
        let mut passed = capacity.passed().or(capacity.first_failed())?.clone();
        passed.switches.remove(crate::format::cell::OBJECTIVE);
        Some((capacity, [passed]))
    });
    let searches: Vec<_> = searches.collect();
    let keys = varied(all.iter().map(|it| it.row.first).chain(searches.iter().map(|(_, [cell])| cell)));
    let quantities = BTreeSet::from_iter(Quantity::listed().chain(cells.iter().flat_map(Quantity::counters)));
    let mut rows: Vec<Vec<(String, String)>> = all.iter().map(|it| it.fields(&keys, &quantities)).collect();
    for (capacity, passed) in &searches {
        let mut fields = of(passed, records)[0].fields(&keys, &quantities);
        for (name, value) in &mut fields {
            match &name[..] {
                "cell" => *value = text(&capacity.cell),
                "verdict" if capacity.is_violated() => *value = text(Verdict::Violated.name()),
                "rounds" => *value = capacity.rounds().to_string(),
                "load" => *value = text(&format!("{SEARCH_PREFIX}{}", capacity.objective)),
                "capacity_per_s" => *value = real(capacity.passed_per_s()),
                _ => {}
            }
        }
        rows.push(fields);
    }
    let heading = rows.first().map(|row| Vec::from_iter(row.iter().map(|(name, _)| name.clone())));
    let values = rows.into_iter().map(|row| row.into_iter().map(|(_, value)| value).collect());
    heading.into_iter().chain(values).map(|line| line.join(",") + "\n").collect()
}

impl Joined<'_> {
    /// The name of each column, and its field.
    fn fields(&self, varied: &BTreeSet<String>, quantities: &BTreeSet<Quantity>) -> Vec<(String, String)> {
        let mut fields = self.first_fields(varied);
        let rounds = Vec::from_iter(self.row.cells.iter().map(|cell| Round::of(cell)));
        let taken = BTreeSet::from_iter(fields.iter().map(|(name, _)| name.clone()));
        let others = quantities.iter().filter(|it| !taken.contains(&it.id()));
        fields.extend(others.map(|it| (heading(it.id()), real(it.joined(&rounds)))));
        fields
    }

    /// The columns of release 0.3.0, which keep their places.
    fn first_fields(&self, varied: &BTreeSet<String>) -> Vec<(String, String)> {
        let (row, first, place) = (&self.row, self.row.first, self.row.first.place());
        let (json, throughput) = (first.to_json(), row.throughput_per_s);
        let named = |(name, value): (&str, String)| (name.to_owned(), value);
        let names = [
            ("cell", text(&first.cell)),
            ("system", text(&first.system)),
            ("plan_cell", text(&place.cell)),
            ("rounds", row.repeats.to_string()),
        ];
        let parameters =
            ["replicas", "durability", "load", "value_bytes", "read_fraction", "keys", "connections"]
                .map(|name| (name, json[name].as_str().map_or_else(|| json[name].to_string(), text)));
        let figures = [
            ("verdict", text(row.verdict.name())),
            ("validity", text(row.validity.name())),
            ("failed", row.failed().to_string()),
            ("capacity_per_s", String::new()),
            ("offered_per_s", real(median(row.spread(|cell| cell.offered_per_s)))),
            ("throughput_per_s", real(median(throughput))),
            ("throughput_min_per_s", real(throughput.map(|spread| spread.min))),
            ("throughput_max_per_s", real(throughput.map(|spread| spread.max))),
            ("cpu_us_per_op", real(median(row.cpu_us_per_op))),
            ("fsyncs_per_op", real(median(row.fsyncs_per_op))),
            ("messages_per_op", real(median(row.messages_per_op))),
            ("bytes_per_op", real(median(row.bytes_per_op))),
        ];
        let latencies =
            ["response", "read", "write"].into_iter().zip(self.latencies).flat_map(|(class, it)| {
                [("p50", it.p50), ("p90", it.p90), ("p99", it.p99), ("p999", it.p999), ("max", it.max)]
                    .map(|(part, ns)| (format!("{class}_{part}_ns"), real(ns.map(|ns| ns as f64))))
            });
        let varied = varied.iter().map(|key| {
            (heading(format!("varied.{key}")), place.varied.get(key).map(|it| text(it)).unwrap_or_default())
        });
        let predicted = first
            .prediction()
            .map(|it| [("predicted", true.to_string()), ("cluster", text(&it.cluster))].map(named));
        names
            .into_iter()
            .chain(parameters)
            .chain(figures)
            .map(named)
            .chain(latencies)
            .chain(varied)
            .chain(predicted.into_iter().flatten())
            .collect()
    }
}

fn varied<'a>(cells: impl Iterator<Item = &'a Cell>) -> BTreeSet<String> {
    cells.flat_map(|cell| cell.place().into_owned().varied.into_keys()).collect()
}

fn median(spread: Option<Spread>) -> Option<f64> {
    spread.map(|spread| spread.median)
}

fn real(value: Option<f64>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

fn heading(name: String) -> String {
    if name.contains([',', '"']) { text(&name) } else { name }
}

/// A field in quotes. A spreadsheet would compute one that begins like a formula, unless an apostrophe precedes it.
fn text(value: &str) -> String {
    let guard = if value.starts_with(['=', '+', '-', '@', '\t', '\r']) { "'" } else { "" };
    format!("\"{guard}{}\"", value.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{fault_run, latencies, measured_cell, own_figures, searched};

    #[test]
    fn latencies_are_those_of_the_merged_rounds_and_a_search_is_one_row() {
        let round = |round, ms: u64| {
            let ns = Some(ms * 1_000_000);
            let response_ns = Quantiles { p50: ns, p90: ns, p99: ns, p999: ns, max: ns, count: 10_000 };
            Cell { round, response_ns, ..measured_cell() }
        };
        let cells = [
            round(1, 2),
            round(2, 40),
            round(3, 1),
            searched(1_000.0, 1),
            Cell { verdict: Verdict::Violated, ..searched(2_000.0, 90) },
        ];
        let records: Vec<LatencyRecord> = cells[..3].iter().flat_map(latencies).collect();
        let all = of(&cells, &records);
        let written = csv(&all, &cells, &records);
        assert!(written.starts_with(CSV_BEGINNING), "{written}");
        let mut reader = ::csv::Reader::from_reader(written.as_bytes());
        let rows: Vec<std::collections::BTreeMap<String, String>> =
            reader.deserialize().map(Result::unwrap).collect();
        let ms = |name: &str| (rows[0][name].parse::<f64>().unwrap() / 1e6).round();
        assert_eq!((ms("response_p50_ns"), ms("response_p99_ns"), &rows[0]["rounds"][..]), (2.0, 40.0, "3"));
        assert_eq!((rows.len(), &rows[1]["capacity_per_s"][..]), (2, "1000"));
        assert_eq!(rows[1]["verdict"], "VIOLATED", "a rate above the capacity counts");
        assert_eq!(layout(&all).unwrap().rows.len(), 1);
    }

    #[test]
    fn a_name_is_no_formula() {
        assert_eq!([text("=1+1"), text("a\"b")], ["\"'=1+1\"", "\"a\"\"b\""]);
    }

    #[test]
    fn the_csv_has_the_figures_of_clocks_visibility_faults_and_counters() {
        let (mut cells, _) = fault_run();
        (cells[0].errors, cells[0].visible_ns.p99) = (61_500, Some(570));
        cells[0].counters.insert("elections".into(), 2);
        cells.push(Cell { cell: "time".into(), clock: own_figures().1, ..Cell::default() });
        let written = csv(&of(&cells, &[]), &cells, &[]);
        let rows: Vec<std::collections::BTreeMap<String, String>> =
            ::csv::Reader::from_reader(written.as_bytes()).deserialize().map(Result::unwrap).collect();
        for (column, fields) in [
            ("clock_bound_p50_ns", ["", "184000"]),
            ("clock_error_max_ns", ["", "9000000"]),
            ("visible_p99_ns", ["570", ""]),
            ("unavailable_ns", ["231000000", ""]),
            ("unrecovered", ["1", ""]),
            ("failed_share", ["0.25", ""]),
            ("counter.elections", ["2", ""]),
        ] {
            assert_eq!([&rows[0][column], &rows[1][column]], fields, "{column}");
        }
        assert_eq!(
            written.lines().next().unwrap().split(',').count(),
            rows[0].len(),
            "no column is there twice"
        );
    }
}
