//! `table.csv`: a line for each cell and system, with its rounds joined, and a column for every figure.

use std::collections::BTreeSet;

use crate::Verdict;
use crate::View;
use crate::analysis::rows::rows;
use crate::analysis::{capacity::Capacity, doubt::Doubt, quantity::Quantity, rows::Row};
use crate::format::latencies::{Latencies, Times};
use crate::format::{metrics::*, origin::Origin, place::SEARCH_PREFIX};
use crate::tables::joined::varied;

/// How the file begins.
pub(crate) const BEGINNING: &str = "cell,system,plan_cell,rounds,";

/// A fixed load, or a search with its measurement at the capacity.
struct Record<'a> {
    line: Row<'a>,
    capacity: Option<&'a Capacity<'a>>,
}

/// The name of a column, and a field.
type Field = (String, String);

/// The file, with the names and units of `cells.csv`.
pub(crate) fn write(view: &View<'_>, latencies: &Latencies) -> Vec<u8> {
    let (found, origin) = (view.capacities(), &view.origin);
    let fixed = view.fixed().iter().map(|line| Record { line: line.clone(), capacity: None });
    let searched = found.iter().filter_map(|it| {
        let line = rows(it.passed().or(it.first_failed())).pop()?;
        Some(Record { line, capacity: Some(it) })
    });
    let records = Vec::from_iter(fixed.chain(searched));
    let keys = varied(records.iter().map(|it| it.line.first));
    let wholes = BTreeSet::from_iter(Quantity::listed().filter(|it| !it.is_of_counters()));
    let rounds = records.iter().flat_map(|it| &it.line.cells);
    let each = BTreeSet::from_iter(rounds.flat_map(|round| Quantity::listed().flat_map(|it| it.each(round))));
    let mut quantities = Vec::from_iter(wholes.iter().chain(each.difference(&wholes)));
    quantities.sort_by_key(|it| (it.is_capacity(), it.is_added()));
    let mut csv = csv::Writer::from_writer(Vec::new());
    for (place, record) in records.iter().enumerate() {
        let mut fields = record.released(&keys, latencies, origin);
        let taken = BTreeSet::from_iter(fields.iter().map(|(name, _)| name.clone()));
        let others = quantities.iter().map(|it| record.figure(it));
        fields.extend(others.filter(|(name, _)| !taken.contains(name)));
        let interval = record.capacity.and_then(Capacity::estimate).map(|it| it.interval);
        fields.push(("capacity_low_per_s".to_owned(), real(interval.as_ref().map(|it| it.start().exp()))));
        fields.push(("capacity_high_per_s".to_owned(), real(interval.map(|it| it.end().exp()))));
        fields.push(record.set_by_pauses(&quantities, latencies));
        let (names, values): (Vec<_>, Vec<_>) = fields.into_iter().unzip();
        for line in (place == 0).then_some(names).into_iter().chain([values]) {
            csv.write_record(line).expect("all lines have the same columns");
        }
    }
    csv.into_inner().expect("memory takes every write")
}

/// The column of a figure. Release 0.3.0 has given the ids of response times to their merged quantiles, and that of the capacity to
/// a rate that passed.
pub(crate) fn column(quantity: &Quantity) -> String {
    if quantity.is_capacity() {
        return format!("estimated_{}", quantity.id());
    }
    response_times(quantity).map_or(quantity.id(), |_| format!("median_{}", quantity.id()))
}

fn response_times(quantity: &Quantity) -> Option<Times> {
    quantity.times().filter(|times| *times != Times::Visibility)
}

impl Record<'_> {
    fn figure(&self, quantity: &Quantity) -> Field {
        let value = match self.capacity {
            Some(capacity) if quantity.is_capacity() => capacity.estimate().map(|it| it.value.exp()),
            Some(capacity) if quantity.is_of_search() => quantity.at_capacity(capacity),
            _ => quantity.joined(&self.line.cells),
        };
        (column(quantity), real(value))
    }

    /// The names of the columns whose quantiles pauses have set, with spaces between them.
    fn set_by_pauses(&self, quantities: &[&Quantity], latencies: &Latencies) -> Field {
        let (cells, mut names) = (&self.line.cells, Vec::new());
        for quantity in quantities {
            let merged_ns =
                response_times(quantity).and_then(|it| quantity.among(&latencies.merged(cells, it)?));
            if merged_ns.is_some_and(|ns| Doubt::of_merged(quantity, cells, ns) == Doubt::Paused) {
                names.push(quantity.id());
            }
            if Doubt::of_figure(quantity, cells) == Doubt::Paused {
                names.push(column(quantity));
            }
        }
        ("set_by_pauses".to_owned(), names.join(" "))
    }

    /// The columns of release 0.3.0, which keep their places.
    fn released(&self, varied: &BTreeSet<String>, latencies: &Latencies, origin: &Origin) -> Vec<Field> {
        let Self { ref line, capacity, .. } = *self;
        let (first, place) = (line.first, &line.first.place);
        let parameters = place.parameters();
        let named = |(name, value): (&str, String)| (name.to_owned(), value);
        let figure = |metric| self.figure(&Quantity::of_metric(metric));
        let verdict =
            if capacity.is_some_and(Capacity::is_violated) { Verdict::Violated } else { line.verdict };
        let names = [
            ("cell", text(capacity.map_or(&first.cell, |it| &it.cell))),
            ("system", text(&first.system)),
            ("plan_cell", text(&place.cell)),
            ("rounds", capacity.map_or(line.repeats, Capacity::rounds).to_string()),
            ("replicas", first.replicas.to_string()),
            ("durability", text(first.durability_name())),
            ("load", capacity.map_or(text(&first.load), |it| format!("{SEARCH_PREFIX}{}", it.objective))),
            ("value_bytes", first.value_bytes.to_string()),
            ("read_fraction", format!("{:?}", first.read_fraction)),
            ("keys", first.keys.to_string()),
            ("connections", first.connections.to_string()),
            ("verdict", text(verdict.name())),
            ("validity", text(line.validity.name())),
            ("failed", line.failed().to_string()),
        ];
        let (min, max) = Quantity::of_metric(THROUGHPUT).interval(&line.cells).unzip();
        let among = |it: &Quantity, times| it.among(&latencies.merged(&line.cells, times)?);
        let merged = |it: Quantity| response_times(&it).map(|times| (it.id(), real(among(&it, times))));
        let value = |key: &String| (format!("varied.{key}"), text(parameters.get(key).map_or("", |it| it)));
        let predicted = |cluster| [("predicted", true.to_string()), ("cluster", text(cluster))].map(named);
        let mut fields = Vec::from(names.map(named));
        fields.push((Quantity::CAPACITY.id(), real(capacity.and_then(Capacity::passed_per_s))));
        fields.extend([OFFERED, THROUGHPUT].map(figure));
        fields.extend([("throughput_min_per_s", real(min)), ("throughput_max_per_s", real(max))].map(named));
        fields.extend([CPU, FSYNCS, MESSAGES, MESSAGE_BYTES].map(figure));
        fields.extend(Quantity::listed().filter_map(merged).chain(varied.iter().map(value)));
        fields.extend(origin.cluster().into_iter().flat_map(predicted));
        fields
    }
}

fn real(value: Option<f64>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// A spreadsheet would compute a field that begins like a formula, unless an apostrophe precedes it.
fn text(value: &str) -> String {
    if value.starts_with(['=', '+', '-', '@', '\t', '\r']) { format!("'{value}") } else { value.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::testing::{assert_has, constant, fault_run, latencies, measured_cell, own_figures, searched};
    use crate::{Cell, LatencyRecord};

    fn records_of(cells: &[Cell], latencies: &Latencies) -> Vec<BTreeMap<String, String>> {
        let written = write(&View::of(cells), latencies);
        assert!(written.starts_with(BEGINNING.as_bytes()));
        let mut reader = csv::Reader::from_reader(&written[..]);
        let rows: Vec<BTreeMap<_, _>> = reader.deserialize().map(Result::unwrap).collect();
        assert_eq!(reader.headers().unwrap().len(), rows[0].len(), "no column is there twice");
        rows
    }

    #[test]
    fn merged_and_median_latencies_have_their_own_names_and_a_search_is_one_row() {
        let round = |round, ms| Cell { round, response_ns: constant(ms, 10_000), ..measured_cell() };
        let cells = [
            round(1, 2),
            round(2, 40),
            round(3, 1),
            searched(1_000.0, 1),
            Cell { verdict: Verdict::Violated, ..searched(2_000.0, 90) },
        ];
        let records: Vec<LatencyRecord> = cells[..3].iter().flat_map(latencies).collect();
        let all = Latencies::of(&records);
        let rows = records_of(&cells, &all);
        let ms = |name: &str| (rows[0][name].parse::<f64>().unwrap() / 1e6).round();
        assert_eq!((ms("response_p50_ns"), ms("response_p99_ns"), &rows[0]["rounds"][..]), (2.0, 40.0, "3"));
        assert_eq!((rows.len(), &rows[1]["capacity_per_s"][..]), (2, "1000"));
        let estimate = ["capacity_low_per_s", "estimated_capacity_per_s", "capacity_high_per_s"];
        assert_eq!(
            estimate.map(|it| rows[1][it].parse::<f64>().unwrap().round()),
            [1_000.0, 1_414.0, 2_000.0]
        );
        assert_eq!(rows[1]["verdict"], "VIOLATED", "a rate above the capacity counts");
        assert_eq!(ms("median_response_p99_ns"), 2.0);
        let table =
            crate::tables::markdown::table(&crate::tables::joined::layout(&View::of(&cells), &all).unwrap());
        assert_has(&table, &["| p99 | merged p99 |", "| 2 ms<br>1–40 ms | 40.0 ms |"]);
    }

    #[test]
    fn the_csv_has_the_figures_of_clocks_visibility_faults_and_counters() {
        let (mut cells, _) = fault_run();
        (cells[0].errors, cells[0].visible_ns.p99) = (61_500, Some(570));
        cells[0].counters.insert("elections".into(), 2);
        cells.push(Cell { clock: own_figures().1, ..Cell::default() }.named("time"));
        let rows = records_of(&cells, &Latencies::default());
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
    }
}
