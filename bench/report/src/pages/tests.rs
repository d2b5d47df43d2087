//! A predicted run in every file, table and chart.

mod equal;
mod turns;

use std::{fs, path::Path};

use crate::View;
use crate::analysis::comparison::compare;
use crate::analysis::quantity::Quantity;
use crate::analysis::selection::select;
use crate::format::by_site::{AtSite, SiteLoss};
use crate::format::cell::Server;
use crate::format::operations::Sample;
use crate::format::origin::Origin;
use crate::format::prediction::{Bottleneck, Prediction, ReplicaUse, Resource};
use crate::format::run_dir::stored::read_any;
use crate::format::validate::validate_all;
use crate::format::{course::Course, run_dir::files_of};
use crate::pages::export::write as export;
use crate::pages::page::write_of as write_page;
use crate::pages::terminal::{short, tables};
use crate::pages::trend::{Stored, Trend};
use crate::tables::answer::sentence;
use crate::tables::comparison::{json, markdown, text};
use crate::tables::usage;
use crate::testing::{Book, cell, cell_of, fault_run, latencies, manifest, sample_run, searched, tail};
use crate::{Cell, Health, Output, Run, RunWriter, Status, charts};

const LABEL: &str = "redicted on cluster lan";

/// The row with seven replicas, whose leader uses this share of its loop.
fn predicted(mut cell: Cell, cluster: &str, share: f64) -> Cell {
    let replica =
        |id: u8| ReplicaUse { leads: id == 1, main_loop: share / f64::from(id), ..ReplicaUse::default() };
    let sentence = format!("the leader's loop, {share}");
    let bottleneck = Some(Bottleneck {
        resource: Resource::Loop,
        replica: Some(0),
        share,
        is_saturated: share > 0.9,
        sentence,
    });
    let prediction =
        Some(Prediction { cluster: cluster.into(), replicas: (1..=7).map(replica).collect(), bottleneck });
    cell.prediction = prediction;
    cell
}

fn all_predicted(cells: Vec<Cell>, cluster: &str) -> Vec<Cell> {
    cells.into_iter().zip(1..).map(|(cell, place)| predicted(cell, cluster, 1.0 / f64::from(place))).collect()
}

fn write(results: &Path) -> Run {
    let (cells, slices) = fault_run();
    let cells = all_predicted(cells, "lan");
    let origin = Origin::Predicted("lan".into());
    let mut writer =
        RunWriter::with_origin(&origin, None, results, manifest("faults"), "", &[], &[]).unwrap();
    cells.iter().for_each(|cell| writer.append(cell, &latencies(cell)).unwrap());
    writer.append_slices(&slices).unwrap();
    let course = Course { system: "raft".into(), cell: "faults".into(), round: 1, ..Course::default() };
    writer.append_course(&course).unwrap();
    writer
        .append_sample(&Sample { system: course.system, cell: course.cell, round: 1, operations: Vec::new() })
        .unwrap();
    assert_eq!(read_any(writer.dir()).unwrap().manifest.plan, "faults-predicted-lan");
    let run = Run::read(&writer.finish(Status::Complete, Health::default()).unwrap()).unwrap();
    assert_eq!((&run.cells, run.slices().unwrap()), (&cells, slices));
    run
}

#[test]
fn only_predicted_rows_have_four_more_keys_in_json() {
    let mut output = Output { run_dir: None, cells: vec![cell(), predicted(cell(), "lan", 0.5), cell()] };
    output.cells[2].prediction = Some(Prediction::default());
    let mut json = serde_json::to_value(&output).unwrap();
    assert_eq!(serde_json::from_value::<Output>(json.clone()).unwrap(), output);
    let row = json["cells"][1].as_object_mut().unwrap();
    let [flag, cluster, bottleneck, used] =
        ["predicted", "cluster", "bottleneck", "use"].map(|key| row.remove(key).unwrap());
    assert!(flag == true && cluster == "lan" && bottleneck["resource"] == "loop" && used[1]["loop"] == 0.25);
    assert_eq!(json["cells"][0], json["cells"][1]);
}

#[test]
fn every_file_table_and_chart_of_a_prediction_names_its_cluster() {
    let results = tempfile::tempdir().unwrap();
    let mut run = write(results.path());
    assert_eq!(validate_all(results.path()).unwrap().problems, []);
    assert!(!results.path().join("runs/faults").exists());
    run.cells
        .extend(all_predicted([sample_run(), vec![searched(1e3, 1), searched(2e3, 50)]].concat(), "lan"));
    let exported = export(&select(run.clone(), &[]).unwrap(), &results.path().join("out")).unwrap();
    assert!(exported.iter().any(|path| path.ends_with("use.tex")));
    for path in files_of(&run.dir).unwrap().into_iter().chain(exported) {
        let text = fs::read_to_string(&path).unwrap();
        let bare = text.replace('"', "");
        let is_labelled = match path.extension().unwrap().to_str().unwrap() {
            "toml" => continue,
            "csv" => {
                bare.contains(",predicted,cluster") && bare.lines().skip(1).all(|it| it.contains(",true,lan"))
            }
            "json" => bare.contains("predicted: true") && bare.contains("cluster: lan"),
            "jsonl" => bare.contains("predicted:true,cluster:lan"),
            "svg" => text.contains(LABEL) && charts::is_chart(&text) && text.matches("</svg>").count() == 1,
            _ => text.contains(LABEL),
        };
        assert!(is_labelled && !text.contains("measurement"), "{}: {text}", path.display());
    }
    let (page, terminal) =
        (fs::read_to_string(write_page(&run).unwrap()).unwrap(), tables(&View::of(&run.cells), None));
    let parts = [
        (&page, "<title>", "</title>"),
        (&page, "<table>", "</p>"),
        (&page, "<svg", "</svg>"),
        (&terminal, "─\n", "\n\n"),
    ];
    for (text, begin, end) in parts {
        assert!(text.contains(begin));
        for part in text.split(begin).skip(1).map(|rest| rest.split_once(end).unwrap().0) {
            assert!(
                part.contains(LABEL) && !part.contains("measure") && !part.contains("predicted="),
                "{part}"
            );
            assert!(
                begin != "<table>" || !part.contains("<th>p99") || part.contains("quiet machines"),
                "{part}"
            );
        }
    }
    assert!(sentence(&View::of(&run.cells)).contains(LABEL));
    let at_rate = |system| cell_of(system, 1, 900.0).named("rate").offered(900.0);
    let both = ["raft", "pbft"].map(|system| [cell_of(system, 1, 5e3), at_rate(system)]).concat();
    assert_eq!(
        short(&View::of(&all_predicted(both, "lan")), None).replace('\n', " ").matches(LABEL).count(),
        2
    );
    assert!(!tables(&View::of(&sample_run()), None).contains("redicted"));
    let stored = [Stored {
        commit: String::new(),
        is_cut_off: false,
        measured: None,
        conditions: Default::default(),
        network: None,
        run,
    }];
    assert!(Trend::of("plan", &stored, false).text(None, true).contains(LABEL));
}

#[test]
fn a_predicted_cell_keeps_its_name_in_every_output() {
    // The names are equally long, so that texts are broken at the same places.
    let [named, neutral] = ["measurement-a", "mxxxxxxxxxx-a"].map(|name| {
        let (mut cells, mut slices) = fault_run();
        for cell in &mut cells {
            cell.rename(name);
            cell.tail = Some(tail());
        }
        slices.iter_mut().for_each(|it| it.cell = name.into());
        // The answers name a cell only for a reason.
        cells[0].faults[0].at_ns = None;
        let root = Book::of(&["table a"]).with("a", &all_predicted(cells, "lan"), &slices);
        let run = Run::read_all(&root.path("results")).unwrap().remove(0);
        let mut files = export(&select(run.clone(), &[]).unwrap(), &root.path("out")).unwrap();
        files.push(write_page(&run).unwrap());
        let compared = compare(&run, &run).unwrap();
        let stored = [Stored {
            commit: String::new(),
            is_cut_off: false,
            measured: None,
            conditions: Default::default(),
            network: None,
            run: run.clone(),
        }];
        let trend = Trend::of("a", &stored, false).text(None, true);
        let texts = [
            tables(&View::of(&run.cells), None),
            text(&compared, None, false),
            json(&compared).to_string(),
            trend,
        ];
        let all =
            files.iter().map(|path| fs::read_to_string(path).unwrap()).chain(texts).chain([root.text()]);
        Vec::from_iter(all.map(|text| text.matches(name).count()))
    });
    assert_eq!(named, neutral);
    assert!(named.iter().filter(|count| **count > 0).count() >= 10, "{named:?}");
}

#[test]
fn the_book_shows_a_prediction_only_where_a_block_names_it() {
    for name in ["faults", "table faults", "faults faults-predicted-lan"] {
        let root = Book::of(&[name]).with("faults", &fault_run().0, &[]);
        write(&root.path("results"));
        assert_eq!(root.text().contains("is predicted on cluster lan"), name.ends_with("lan"));
        let chart = root.path("results/book/charts/faults-predicted-lan-recovery.svg");
        assert_eq!(fs::read_to_string(chart).is_ok_and(|it| it.contains(LABEL)), name.ends_with("lan"));
    }
}

#[test]
fn use_is_that_of_the_median_round_and_the_terminal_joins_many_followers() {
    let cells = [(1, 0.9), (2, 0.1), (3, 0.7)]
        .map(|(round, share)| predicted(cell_of("raft", round, 1e3 * share), "lan", share));
    assert_eq!(usage::layout(&View::of(&cells)).unwrap().rows.len(), 7);
    let narrow = usage::narrow(&View::of(&cells));
    let shown = Vec::from_iter(narrow[0].rows.iter().map(|row| [&row[1].value, &row[2].value]));
    assert_eq!(shown, [["leader 0", "70"], ["others", "10–35"]]);
    assert_eq!(narrow[1].rows[0][1].value, "the leader's loop, 0.7");
}

#[test]
fn a_capacity_has_the_bottleneck_of_the_next_rate_if_only_that_is_saturated() {
    for (passed, failed, shown) in [(0.5, 0.99, "0.99"), (0.5, 0.75, "0.5"), (1.0, 0.99, "1")] {
        let cells = [predicted(searched(1e3, 1), "lan", passed), predicted(searched(2e3, 50), "lan", failed)];
        let row = &usage::layout(&View::of(&cells)).unwrap().rows[0];
        assert!(row[2].value == (100.0 * passed).to_string() && row[7].value.ends_with(shown), "{row:?}");
    }
}

#[test]
fn a_comparison_pairs_the_rows_and_says_which_side_is_predicted() {
    let run = |cells| Run { dir: "run".into(), manifest: manifest("plan"), cells };
    let after = run(all_predicted(sample_run(), "lan"));
    for (before, words) in
        [(sample_run(), "measured"), (all_predicted(sample_run(), "cloud"), "predicted on cluster cloud")]
    {
        let compared = compare(&run(before), &after).unwrap();
        // Only predictions have the use of the main loop, one figure for each replica of the four systems.
        let unpaired = if words == "measured" { 4 * 7 } else { 0 };
        assert_eq!(compared.figures.len() + unpaired, compare(&after, &after).unwrap().figures.len());
        let json = json(&compared);
        assert!(
            json["origins"]["after"]["cluster"] == "lan"
                && json["origins"]["before"]["predicted"] == (words != "measured")
        );
        for text in [text(&compared, None, false), markdown(&compared, false), json.to_string()] {
            assert!(text.contains(&format!("Before: {words}; after: predicted on cluster lan")), "{text}");
            assert!(!text.contains("host"), "{text}");
        }
    }
}
