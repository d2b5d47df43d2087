//! Every figure of a row is the same in all outputs.

use std::collections::BTreeMap;

use super::*;
use crate::View;
use crate::analysis::quantity::Join;
use crate::format::tail::Stages;
use crate::tables::{latex::escape, layout::on_one_line, table_csv::column};
use crate::testing::fault;
use crate::{FaultEffect, Quantiles};

/// A round with most kinds of figures, each `scale` times its usual value.
fn round(round: u32, scale: u64) -> Cell {
    let (ns, real) = (|us: u64| Some(us * 1_000 * scale), |value: f64| Some(value * scale as f64));
    let times = |us| Quantiles {
        p50: ns(us),
        p90: ns(2 * us),
        p99: ns(3 * us),
        p999: ns(4 * us),
        max: ns(5 * us),
        count: 90_000,
    };
    let mut cell = Cell {
        round,
        load: "open:900".into(),
        read_fraction: 0.5,
        throughput_per_s: real(870.0),
        response_ns: times(110),
        hand_off_ns: times(130),
        cpu_us_per_op: real(17.0),
        messages_per_op: real(1.9),
        retries: Some(23 * scale),
        tail: Some(crate::format::tail::Tail { slowest_ns: Stages::of([29 * scale; 6]), ..tail() }),
        counters: [("passed".into(), 31 * scale)].into(),
        fault_schedule: Some("kill-leader@400ms".into()),
        faults: vec![FaultEffect { unavailable_ns: ns(37_000), answered: Some(41 * scale), ..fault() }],
        ..cell()
    };
    let (read_ns, write_ns) = (times(43), times(470));
    let losses = vec![SiteLoss { unavailable_ns: ns(37_000), after_ns: times(530), ..SiteLoss::default() }];
    let by_site = vec![AtSite { site: "oslo".into(), read_ns, write_ns, losses, ..AtSite::default() }];
    let server = Some(Server { sync_mean_ns: ns(590), leader_changes: Some(scale), ..Server::default() });
    cell.faults[0].client_ns = ns(6_100);
    Cell { read_ns, write_ns, by_site, server, ..cell }
}

/// Each heading with its value, of all tables. A table has one row, `distance` lines below its headings.
fn entries(text: &str, separators: [&str; 2], distance: usize) -> Vec<(String, String)> {
    let lines = Vec::from_iter(text.lines());
    let pairs = lines
        .windows(distance + 1)
        .flat_map(|it| it[0].split(separators[0]).zip(it[distance].split(separators[1])));
    let value = |entry: &str| {
        entry.trim_start_matches(" class=\"number\">").split('<').next().unwrap().trim().to_owned()
    };
    pairs.map(|(heading, entry)| (heading.trim().replace("&#39;", "'"), value(entry))).collect()
}

#[test]
fn every_figure_of_a_row_is_equal_in_all_outputs() {
    // The median differs from the first round, the last, the mean, and the merged quantiles.
    let cells = [round(1, 1), round(2, 2), round(3, 30)];
    let root = Book::of(&["table a", "faults a", "losses a"]).with("a", &cells, &[]);
    let (mut run, out) = (Run::read_all(&root.path("results")).unwrap().remove(0), root.path("out"));
    run.cells = cells.to_vec();
    let files = export(&select(run.clone(), &[]).unwrap(), &out).unwrap();
    let read = |it: &Path| fs::read_to_string(it).unwrap();
    let exported = |end: &str| {
        String::from_iter(files.iter().filter(|it| it.extension().unwrap() == end).map(|it| read(it)))
    };
    // In a narrow terminal, each heading stands beside its value.
    let terminal = tables(&View::of(&cells), Some(40));
    let beside = terminal
        .lines()
        .filter_map(|it| it.split_once("  "))
        .map(|(a, b)| (a.to_owned(), b.trim().to_owned()));
    let shown = [
        beside.collect(),
        entries(&read(&write_page(&run).unwrap()), ["<th>", "<td"], 1),
        entries(&root.text(), ["|"; 2], 2),
        entries(&exported("md"), ["|"; 2], 2),
    ];
    let csv: BTreeMap<String, String> =
        csv::Reader::from_path(out.join("table.csv")).unwrap().deserialize().next().unwrap().unwrap();
    let compared = json(&compare(&run, &run).unwrap());
    let trend = Trend::of(
        "a",
        &[Stored {
            commit: String::new(),
            is_cut_off: false,
            measured: None,
            conditions: Default::default(),
            network: None,
            run,
        }],
        false,
    )
    .json();

    let (rounds, latex, mut found) = (cells.each_ref(), exported("tex"), [0; 6]);
    for figure in Quantity::listed().flat_map(|it| it.each(rounds[1])) {
        // This is what --slo bounds.
        let [Some(first), Some(median), Some(last)] = rounds.map(|it| figure.of(it)) else {
            continue;
        };
        let value = if figure.join() == Join::Total { first + median + last } else { median };
        assert_eq!(csv[&column(&figure)], value.to_string(), "{}", figure.id());
        let (heading, text) = (on_one_line(figure.metric().heading), figure.form_in_column()(value));
        for (output, entries) in shown.iter().enumerate() {
            for (_, entry) in entries.iter().filter(|(own, _)| !own.is_empty() && *own == heading) {
                assert_eq!(*entry, text, "{heading} in output {output}");
                assert!(output < 3 || latex.contains(&escape(&text)), "{heading} in {latex}");
                found[output] += 1;
            }
        }
        // The stored run has no columns for counters.
        if !figure.is_of_counters() {
            let block = format!("matrix a {}", figure.typed());
            let matrix = Book::of(&[&block]).with("a", &cells, &[]).text();
            assert!(matrix.contains(&format!("| saturated | {text} |")), "{block}: {matrix}");
            found[2] += 1;
        }
        for (output, json, path) in [(4, &compared, "/absolute/before"), (5, &trend, "/points/0/value")] {
            for it in json["figures"].as_array().unwrap().iter().filter(|it| it["figure"] == figure.id()) {
                assert_eq!(it.pointer(path).unwrap(), median, "{it}");
                found[output] += 1;
            }
        }
    }
    assert!(found[..4].iter().all(|it| *it >= 25) && found[4..].iter().all(|it| *it >= 50), "{found:?}");
}
