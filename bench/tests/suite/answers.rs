//! The orders and ratios that the pages of `results` state in words hold in their tables.
//!
//! If a new run contradicts a test, rewrite the page's sentence with it.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt::Debug, fs, ops::RangeBounds, path::PathBuf};

use qlab_report::analysis::disturbance::Disturbance;
use qlab_report::format::run_dir::run_dirs;
use qlab_report::spread::Spread;
use qlab_report::{Campaign, Cell, Run, Study, Validity, Verdict};

use crate::{entries, in_repository};

struct Page(String);

impl Page {
    /// Without the marks of code, and with ordinary spaces.
    fn read(name: &str) -> Self {
        let text = fs::read_to_string(in_repository(&format!("results/{name}.md"))).unwrap();
        Self(text.replace('`', "").replace('\u{a0}', " "))
    }

    /// The part from this heading to the next.
    fn section(&self, heading: &str) -> Self {
        Self(self.0.split("\n## ").find(|it| it.starts_with(heading)).expect(heading).to_owned())
    }

    /// The entries under a heading, in all rows that have each of these entries, without their second lines.
    fn entries(&self, with: &[&str], heading: &str) -> Vec<&str> {
        fn values(line: &str) -> Vec<&str> {
            line.split('|').filter_map(|entry| Some(entry.split("<br>").next()?.trim())).collect()
        }
        let mut found = Vec::new();
        for table in
            self.0.split("\n\n").map(|part| part.lines().filter(|line| line.starts_with('|')).map(values))
        {
            let rows: Vec<Vec<&str>> = table.collect();
            let Some(column) = rows.first().and_then(|first| first.iter().position(|own| *own == heading))
            else {
                continue;
            };
            found.extend(
                rows[2..].iter().filter(|row| with.iter().all(|it| row.contains(it))).map(|row| row[column]),
            );
        }
        assert!(!found.is_empty(), "no row with {with:?} has the column {heading:?}");
        found
    }

    /// The same as numbers.
    fn figures(&self, with: &[&str], heading: &str) -> Vec<f64> {
        self.entries(with, heading).into_iter().map(|entry| number(entry).expect(entry)).collect()
    }

    /// The figure in the first of these rows.
    fn figure(&self, with: &[&str], heading: &str) -> f64 {
        self.figures(with, heading)[0]
    }
}

#[track_caller]
fn within(range: impl RangeBounds<f64> + Debug, values: impl IntoIterator<Item = f64>) {
    let values = Vec::from_iter(values);
    assert!(!values.is_empty() && values.iter().all(|it| range.contains(it)), "{values:?} leave {range:?}");
}

#[track_caller]
fn ascending<const N: usize>(values: [f64; N]) {
    assert!(values.is_sorted_by(|a, b| a < b), "{values:?} do not ascend");
}

/// A time in seconds, a size in bytes, a share from 0 to 1, or a count.
fn number(entry: &str) -> Option<f64> {
    let entry = entry.split(" (").next()?.trim_matches(['≥', ' ', '×', '*', '?']);
    let time = qlab_input::duration(entry).map(|time| time.as_secs_f64());
    let before = |unit| entry.strip_suffix(unit)?.parse::<f64>().ok();
    let count = qlab_input::count(entry).map(|count| count as f64);
    (before(" %").map(|percent| percent / 100.0))
        .or(before(" MB").map(|megabytes| megabytes * 1e6))
        .or(qlab_input::number(entry).ok())
        .or(count.ok())
        .or(time.ok())
        .or((entry == "at once").then_some(0.0))
}

const CAPACITY: &str = "capacity /s, p99 ≤ 50 ms";
const LOGS: [&str; 2] = ["raft", "multi-paxos"];

/// The rows of the published run of a plan.
fn rows_of(plan: &str) -> Vec<Cell> {
    run_of(plan).cells
}

fn run_of(plan: &str) -> Run {
    let dirs = run_dirs(&in_repository("results")).unwrap();
    let is_of_plan = |dir: &&PathBuf| dir.ancestors().nth(2).is_some_and(|it| it.ends_with(plan));
    Run::read(dirs.iter().find(is_of_plan).expect(plan)).unwrap()
}

/// The part of the host's cores that a measurement used.
fn busy_share(row: &Cell) -> f64 {
    row.busiest.machine.unwrap()
}

#[test]
fn the_witness_has_accepted_all_runs_and_its_rejections_are_counted() {
    let runs = Run::read_all(&in_repository("results")).unwrap();
    assert!(!runs.is_empty());
    for Run { manifest, cells, .. } in &runs {
        let is_fit =
            !Disturbance::of(cells).rejects() && manifest.design.rounds >= 4 && !manifest.code.git_dirty;
        assert!(is_fit, "{}", manifest.plan);
    }
    let rejected = fs::read_to_string(in_repository("results/rejected.txt")).unwrap();
    assert!(Page::read("README").0.contains(&format!("[{} runs](rejected.txt)", rejected.lines().count())));
}

#[test]
fn the_script_makes_the_published_runs_within_four_hours() {
    let script = fs::read_to_string(in_repository("scripts/reproduce.sh")).unwrap();
    let lines = script.lines().skip_while(|it| *it != "published=(").skip(1).take_while(|it| *it != ")");
    let plan = |line: &str| match Vec::from_iter(line.trim_matches([' ', '\'']).split(' '))[..] {
        ["run", plan, ..] => plan.to_owned(),
        ["predict", plan, "--cluster", cluster, ..] => format!("{plan}-predicted-{cluster}"),
        _ => panic!("{line}"),
    };
    let folders = fs::read_dir(in_repository("results/runs")).unwrap();
    let published = folders.map(|it| it.unwrap().file_name().into_string().unwrap());
    assert_eq!(BTreeSet::from_iter(lines.map(plan)), BTreeSet::from_iter(published));
    // The build takes four more minutes.
    let runs = Run::read_all(&in_repository("results")).unwrap();
    let seconds =
        runs.iter().map(|it| it.manifest.finished.duration_since(it.manifest.started).as_secs_f64());
    within(..=236.0, [seconds.sum::<f64>() / 60.0]);
}

#[test]
fn no_table_has_more_than_twenty_rows() {
    let pages = entries(&in_repository("results")).into_iter().chain([in_repository("README.md")]);
    for path in pages.filter(|it| it.extension().is_some_and(|own| own == "md")) {
        for part in fs::read_to_string(&path).unwrap().split("\n\n") {
            // Two lines are the head of the table.
            assert!(part.lines().filter(|line| line.starts_with('|')).count() <= 22, "{}", path.display());
        }
    }
}

#[test]
fn the_front_page() {
    let page = Page::read("../README");
    assert!(
        page.entries(&[], CAPACITY).iter().all(|it| !it.contains('≥')),
        "a capacity is only a lower bound"
    );
    assert!(page.0.lines().filter(|line| line.starts_with('|')).all(|line| !line.contains("<br>")));
    let headline = run_of("headline").manifest;
    within(16.5..17.5, [headline.finished.duration_since(headline.started).as_secs_f64() / 60.0]);
    within(
        180e3..181e3,
        [Page::read("simulations").section("# Do the").figures(&[], "simulations").iter().sum()],
    );
    within(210.0..230.0, [Page::read("mutants").figures(&[], "seeded bugs").iter().sum()]);
}

#[test]
fn speed() {
    let page = Page::read("speed");
    let systems = page.section("# How fast");
    let of = |system, heading| systems.figure(&[system], heading);
    let to_raft = |system| of(system, "÷ raft");
    within(0.95..1.05, [to_raft("multi-paxos")]);
    within(0.515..0.525, LOGS.map(|it| to_raft(it) / to_raft("unreplicated")));
    assert_eq!(
        ["epaxos", "abd", "pbft", "jolteon", "gossip", "dynamo"].map(to_raft),
        [0.76, 0.67, 0.35, 0.23, 1.19, 0.4]
    );
    let replicated = ["raft", "multi-paxos", "epaxos", "abd", "pbft", "jolteon"];
    within(of("gossip", "p50").max(of("dynamo", "p50")).., replicated.map(|it| of(it, "p50")));

    let others = ["epaxos", "abd", "pbft", "jolteon", "gossip", "dynamo"];
    within(..of("raft", CAPACITY).min(of("multi-paxos", CAPACITY)), others.map(|it| of(it, CAPACITY)));
    let kept = |system| of(system, CAPACITY) / of(system, "saturated /s");
    let percents = ["multi-paxos", "raft", "pbft", "jolteon"].map(|it| (100.0 * kept(it)).round());
    assert_eq!(percents, [74.0, 77.0, 55.0, 21.0]);
    let [pbft, jolteon] = ["pbft", "jolteon"].map(|it| of(it, "p99") / of("raft", "p99"));
    ascending([2.0, pbft, 2.25, 4.5, jolteon, 5.0]);
    within(0.66.., page.figures(&[], "overload"));
    for system in ["unreplicated"].into_iter().chain(LOGS).chain(others) {
        let is_cut_off = page.entries(&[system], "drained after")[0].starts_with('>');
        assert_eq!(is_cut_off, ["unreplicated", "multi-paxos", "abd"].contains(&system), "{system}");
    }

    let rows = rows_of("headline");
    let of_raft = rows.iter().filter(|it| it.system == "raft" && it.cell == "saturated");
    within(317.5e3..425.5e3, of_raft.clone().map(|it| it.throughput_per_s.unwrap()));
    within(424.5e3.., of_raft.filter(|it| it.round == 1).map(|it| it.throughput_per_s.unwrap()));
}

#[test]
fn workloads() {
    let page = Page::read("workloads");
    let [ratio, cpu, bytes] = [0, 1, 2].map(|table| {
        let page = &page;
        move |cell: &str, system: &str| page.figures(&[cell], system)[table]
    });
    let to_raft = |cell: &str, system: &str| if system == "raft" { 1.0 } else { ratio(cell, system) };
    let cells = &page.entries(&[], "cell")[..11];
    for cell in cells {
        within(..=0.44, ["pbft", "jolteon"].map(|it| ratio(cell, it)));
        within(0.97.., [ratio(cell, "gossip")]);
        within(..1.0, ["epaxos", "abd"].map(|it| ratio(cell, it)));
    }

    // The confidence intervals of these pairs separate in the cell `usual`.
    let pairs = [("gossip", "raft"), ("epaxos", "dynamo"), ("abd", "dynamo"), ("dynamo", "jolteon")];
    let keeps_order = |cell: &str| pairs.iter().all(|(a, b)| to_raft(cell, a) > to_raft(cell, b));
    assert_eq!(
        Vec::from_iter(cells.iter().copied().filter(|it| !keeps_order(it))),
        ["64 KiB", "95 % reads", "one hot key", "million keys", "512 connections"]
    );
    let rows = rows_of("workloads");
    let median = |cell: &str, system: &str, figure: &dyn Fn(&Cell) -> f64| {
        let own = rows.iter().filter(|it| it.cell == cell && it.system == system);
        Spread::of(own.map(figure)).unwrap().median
    };
    within(27.5..28.5, [median("one-hot-key", "dynamo", &|it| it.freshness.values_per_read.unwrap())]);
    within(1.95..2.05, [bytes("95 % reads", "abd") / bytes("95 % reads", "dynamo")]);
    let journal_share = |row: &Cell| row.busiest.journal.unwrap();
    within(0.9.., ["abd", "epaxos", "dynamo", "gossip"].map(|it| median("64-kib", it, &journal_share)));
    let of_gossip =
        ["usual", "million keys", "one hot key"].map(|it| bytes(it, "gossip") / bytes(it, "raft"));
    assert_eq!(of_gossip.map(|it| (100.0 * it).round()), [77.0, 95.0, 48.0]);

    within(20.5..27.5, ["raft", "abd", "dynamo"].map(|it| cpu("4 KiB", it) - cpu("usual", it)));
    within(0.8..1.2, ["4 KiB", "64 KiB"].map(|it| cpu(it, "jolteon") / cpu(it, "pbft")));
    let growth = |cell, system| (100.0 * (cpu(cell, system) / cpu("usual", system) - 1.0)).round();
    assert_eq!(
        ["95 % reads", "million keys", "two faults"].map(|it| growth(it, "raft")),
        [-26.0, 25.0, 62.0]
    );
    assert_eq!(["dynamo", "gossip"].map(|it| growth("one hot key", it)), [269.0, -33.0]);
    within(-10.0..0.0, ["pbft", "jolteon"].map(|it| growth("95 % reads", it)));
    assert_eq!(["epaxos", "dynamo"].map(|it| growth("million keys", it)), [9.0, -13.0]);
    within(100.0.., ["pbft", "jolteon"].map(|it| growth("two faults", it)));
    within(..0.5, [median("80-ms", "jolteon", &busy_share)]);
    for cell in ["16 bytes", "zipfian"] {
        let systems = ["multi-paxos", "epaxos", "abd", "pbft", "jolteon", "gossip", "dynamo"];
        within(0.75..1.25, systems.map(|it| ratio(cell, it) / ratio("usual", it)));
    }
    assert_eq!(rows.iter().filter(|it| it.validity != Validity::Valid).count(), 19);
}

#[test]
fn the_ranking_repeats() {
    let page = Page::read("speed").section("Does it repeat");
    let header = page.0.lines().find(|line| line.starts_with('|')).unwrap();
    let names = Vec::from_iter(header.split('|').map(str::trim).filter(|it| !it.is_empty()).skip(1));
    let with_interval = |entry: &str| {
        let (low, high) = entry.split_once('(')?.1.trim_end_matches(')').split_once("–\u{2060}")?;
        Some([number(low)?, number(entry)?, number(high)?])
    };
    // For each system that both runs have, its two ratios between the ends of their intervals. Raft comes last.
    let common = |runs: [&str; 2]| {
        let [first, second] = runs.map(|run| page.entries(&[], run).into_iter().map(with_interval));
        Vec::from_iter(first.zip(second).filter_map(|(a, b)| a.zip(b)).chain([([1.0; 3], [1.0; 3])]))
    };
    assert_eq!(common(["published", "plan comparison"]).len(), 7);
    let repeats = Vec::from_iter(names.iter().filter(|name| name.ends_with(" h later")));
    assert_eq!(repeats.len(), 1);
    for later in repeats {
        for ([low, published, high], [other_low, other, other_high]) in common(["published", later]) {
            within(0.94..=1.06, [other / published]);
            assert!(low <= other_high && other_low <= high, "{published} and {other}");
        }
    }
    within(0.87..=1.13, common(["published", "plan comparison"]).iter().map(|(a, b)| b[1] / a[1]));
    for runs in names.iter().flat_map(|first| names.iter().map(|second| [*first, *second])) {
        let systems = common(runs);
        for (slow, fast) in systems.iter().flat_map(|slow| systems.iter().map(move |fast| (slow, fast))) {
            let separates = slow.0[2] < fast.0[0];
            assert!(!separates || slow.1[1] < fast.1[1], "{runs:?}: {slow:?}, {fast:?}");
        }
    }
    within(-0.125..-0.055, page.figures(&[], "throughput"));
    within(-0.385..0.385, ["p50", "p99"].map(|it| page.figures(&[], it)).concat());
    within(-0.455..0.455, page.figures(&[], "capacity"));
}

#[test]
fn scaling() {
    let [throughput, fast, p50] =
        ["# How", "The fast", "Latency"].map(|it| Page::read("scaling").section(it));
    let at =
        |table: &Page, system: &str, replicas: u32| table.figure(&[system], &format!("replicas={replicas}"));
    let (leaderless, byzantine) = (["epaxos", "abd"], ["pbft", "jolteon"]);
    let growth = |table, it| at(table, it, 31) / at(table, it, if byzantine.contains(&it) { 4 } else { 3 });
    let ratio = |of, to, replicas| at(&throughput, of, replicas) / at(&throughput, to, replicas);
    within(..0.2, LOGS.map(|log| growth(&throughput, log)));
    within(0.135..0.145, [growth(&throughput, "pbft")]);
    within(..1.0, [growth(&throughput, "jolteon")]);
    within(0.4..1.0, leaderless.map(|it| growth(&throughput, it)));
    within(2.25..2.65, leaderless.map(|it| ratio(it, "raft", 31)));
    let [four, seven, thirteen, most] = [4, 7, 13, 31].map(|it| ratio("jolteon", "pbft", it));
    ascending([four, seven, 1.0, thirteen, 1.95, most, 2.05]);
    within(..0.5, [3, 7, 13, 31].map(|it| at(&fast, "epaxos", it)));
    within(2.15..2.55, LOGS.into_iter().chain(leaderless).map(|it| growth(&p50, it)));
    within(4.85..5.55, byzantine.map(|it| growth(&p50, it)));
    for replicas in [7, 13, 31] {
        for log in LOGS {
            ascending([log, "abd", "epaxos", "pbft", "jolteon"].map(|it| at(&p50, it, replicas)));
        }
    }
}

#[test]
fn connections() {
    let page = Page::read("connections");
    let [throughput, p50, p99, memory] = [0, 1, 2, 3];
    let at = |table: usize, system, count| page.figures(&[system], &format!("connections={count}"))[table];
    let growth = |table, system, count| at(table, system, count) / at(table, system, 16);
    within(0.065..0.075, ["unreplicated", "pbft"].map(|it| growth(throughput, it, 5000)));
    within(0.135..0.145, [growth(throughput, "raft", 5000)]);
    within(1.9..2.2, [1024, 5000].map(|it| growth(p99, "raft", it)));
    for system in ["unreplicated", "raft", "pbft"] {
        let each = |count| (at(memory, system, count) - at(memory, system, 16)) / f64::from(count - 16);
        within(37e3..44e3, [1024, 5000].map(each));
        within(..=1.5, [1024, 5000].map(|it| growth(p50, system, it)));
    }
}

#[test]
fn endurance() {
    let page = Page::read("endurance");
    let growths = [
        ("slice's throughput/s", 0.98..1.01),
        ("slice's p50", 0.0..1.0),
        ("slice's p99", 0.0..1.0),
        ("peak memory", 1.115..1.225),
    ];
    for (heading, range) in growths {
        let pairs = page.entries(&["steady"], heading).into_iter().map(|it| it.split_once(" → ").expect(it));
        within(range, pairs.map(|(first, last)| number(last).expect(last) / number(first).expect(first)));
    }
    let rows = rows_of("endurance");
    assert!(rows.iter().all(|it| it.verdict.holds()));
    let of_raft = rows.iter().filter(|it| it.system == "raft" && it.cell == "steady");
    within(121.5e3..260.5e3, of_raft.map(|it| it.offered_per_s.unwrap()));
}

#[test]
fn groups() {
    let [measured, predicted] = ["Measured", "Predicted"].map(|it| Page::read("groups").section(it));
    within(0.9..1.1, measured.figures(&["2"], "÷ fewest groups"));
    within(0.8..=0.92, measured.figures(&["4"], "÷ fewest groups"));
    let rows = rows_of("groups");
    for system in ["raft", "pbft", "gossip"] {
        let alone = rows.iter().filter(|it| it.system == system && it.cell.ends_with("groups=1"));
        within(0.8.., [Spread::of(alone.map(busy_share)).unwrap().median]);
        ascending(["1", "4"].map(|it| measured.figure(&[system, it], "fsyncs/op")));
    }
    within(2.95..3.35, predicted.figures(&["4"], "÷ fewest groups"));
    assert!(predicted.entries(&["1"], "bottleneck").iter().all(|it| it.contains("loop")));
}

#[test]
fn products() {
    let page = Page::read("products");
    let ratio = |of, to, heading| page.figure(&[of], heading) / page.figure(&[to], heading);
    within(11.5..12.5, [ratio("valkey", "etcd", "saturated /s")]);
    within(9.5..10.5, [ratio("valkey", "zookeeper", "saturated /s")]);
    within(2.15..2.25, [ratio("raft", "valkey", "saturated /s")]);
    within(3.45..3.55, [ratio("etcd", "raft", "p50")]);
    let by_one_client = |systems| Page::read("single").figure(&["one-client", systems], "throughput");
    let to_raft = by_one_client("etcd ÷ unreplicated") / by_one_client("raft ÷ unreplicated");
    within(5.0.., [to_raft / ratio("etcd", "raft", "saturated /s")]);
    let gap = |system| page.figure(&[system], "unavailable");
    ascending([gap("raft"), 0.25, gap("zookeeper"), 0.5, 1.45, gap("etcd"), 1.55, 4.0, gap("valkey"), 4.2]);
    assert_eq!(page.entries(&["valkey"], "recovered"), ["≥ 6.00 s (not 4/4)"]);
}

#[test]
fn faults() {
    let page = Page::read("faults");
    let [outages, p99] = ["Outages", "Latency"].map(|it| page.section(it));
    // Each has the value at the low rate, and then that at 40 %.
    let of_grid = |grid: &Page, systems: &[&str], faults: &[&str]| -> Vec<f64> {
        let pairs = systems.iter().flat_map(|system| faults.iter().map(move |fault| (system, fault)));
        pairs.flat_map(|(system, fault)| grid.figures(&[system], fault)).collect()
    };
    let (lost, leaderless) = (["kill", "partition"], ["epaxos", "abd", "dynamo", "gossip"]);
    within(0.15..0.25, of_grid(&outages, &LOGS, &lost));
    within(0.65..0.85, of_grid(&outages, &["pbft"], &lost));
    within(1.05..1.15, of_grid(&outages, &["jolteon"], &lost));
    within(..0.05, of_grid(&outages, &leaderless, &lost));
    let after_power_loss = outages.figures(&[], "power-loss");
    let (low, busy) = after_power_loss.split_at(after_power_loss.len() / 2);
    within(..0.5, low.iter().copied());
    within(..0.8, busy.iter().copied());
    within(0.2..0.36, of_grid(&p99, &leaderless, &["kill"]));
    within(..0.07, of_grid(&p99, &["dynamo", "gossip"], &["partition"]));
    within(..0.09, of_grid(&p99, &["raft", "multi-paxos", "abd", "pbft", "jolteon"], &["slow-disk"]));

    let rows = rows_of("fault-grid");
    let (controls, synced): (Vec<_>, Vec<_>) = rows.iter().partition(|it| it.cell == "control");
    assert!(synced.iter().all(|it| it.verdict.holds()));
    assert!(!controls.is_empty() && controls.iter().all(|it| it.verdict == Verdict::Violated));
    for row in synced.iter().filter(|it| it.cell.contains("kill")) {
        assert_eq!(row.failed() > 0, leaderless.contains(&&row.system[..]), "{} {}", row.system, row.cell);
    }
    assert_eq!(rows.iter().filter(|it| it.validity == Validity::Invalid).count(), 1);

    let gap = |system, fault| page.figure(&[system, fault], "unavailable");
    let of = |fault, heading| page.figure(&[fault], heading);
    within(..=0.2, [of("slow-disk:2s", "unavailable")]);
    for cut in ["cut-one-way:leader-follower", "cut-one-way:follower-leader"] {
        within(..0.02, [of(cut, "unavailable")]);
        within(..=0.0, [of(cut, "below half"), of(cut, "client retries")]);
    }

    let changes = ["replace-follower", "replace-leader", "grow"];
    within(..0.05, changes.map(|it| of(it, "unavailable")));
    within(1.8..2.2, changes.map(|it| of(it, "p99 meanwhile") / of(it, "p99 before")));
    within(4.5..5.5, changes.map(|it| of(it, "caught up")));
    within(..0.8, ["silent-leader", "kill-leader", "forging-leader"].map(|it| gap("pbft", it)));
    within(0.5..0.75, ["silent:1", "forging:1"].map(|it| gap("jolteon", it)));
    within(0.245..0.255, [gap("jolteon", "slow:1")]);
    within(..0.02, [gap("jolteon", "censoring:1")]);
    // These faults last three seconds.
    within(3.0.., [of("silent:1", "recovered"), of("slow-leader", "below half")]);
}

#[test]
fn published() {
    let page = Page::read("published");
    let agrees = |delays| page.entries(&[delays], "agrees").iter().all(|answer| *answer == "yes");
    assert_eq!(["WAN", "network", "disk", "reply"].map(agrees), [true, false, false, false]);
    assert!(page.0.contains("and agrees is yes."));
    let rare = page.figures(&["0.100"], "measured percent");
    assert_eq!((rare.iter().filter(|it| **it > 0.1).count(), rare.len()), (8, 9));
    let stuck = |system, of| Vec::from_iter(page.entries(&[system], of).iter().map(|it| *it == "stuck"));
    let systems = ["Raft", "Raft without pre-vote", "Omni-Paxos's election", "Multi-Paxos"];
    assert_eq!(systems.map(|it| stuck(it, "published") == stuck(it, "measured")), [true, true, true, false]);
    assert!(systems[2..].iter().all(|it| stuck(it, "measured") == [false; 3]));
}

#[test]
fn single_requests() {
    let page = Page::read("single");
    let of = |cell, system, heading| page.figure(&[cell, &format!("{system} ÷ unreplicated")], heading);
    for (system, times) in [("raft", 2.0), ("etcd", 4.0), ("pbft", 5.0)] {
        within(0.93..1.07, [of("one-client", system, "throughput") * times]);
    }
    within(0.665..0.675, [of("512-clients", "raft", "throughput")]);
    within(0.435..0.445, [of("4-connections", "raft", "throughput")]);
    within(..1.0, ["raft", "pbft"].map(|it| of("64-clients", it, "CPU/op") / of("one-client", it, "CPU/op")));
    let [udp, quic, memory, journal, raft, pbft] = page.figures(&[], "CPU µs/op").try_into().unwrap();
    within(1.44..1.46, [journal / memory]);
    within(1.85..1.95, [raft / journal]);
    within(3.25..3.35, [pbft / raft]);
    ascending([quic, udp]);
}

#[test]
fn optimisations() {
    let page = Page::read("optimisations");
    let at = |row, entries| page.figure(&[row], &format!("window_entries={entries}"));
    within(7.85..7.95, [at("raft batching=true", 8) / at("raft batching=false", 8)]);
    within(17.5..18.5, [at("pbft batching=true", 8) / at("pbft batching=false", 8)]);
    let gain = |row| at(row, 8) / at(row, 1);
    ascending([1.115, gain("raft batching=true"), 1.125, 1.135, gain("pbft batching=true"), 1.145]);
    ascending([3.85, gain("pbft batching=false"), 3.95, 7.15, gain("raft batching=false"), 7.25]);
    within(0.765..0.775, [page.figure(&[], "batching=false") / page.figure(&[], "batching=true")]);
    let clear = [
        ("pbft", "no-batching", "throughput", 0.06),
        ("pbft", "signatures", "throughput", 0.21),
        ("raft", "packed-requests", "throughput", 1.08),
        ("pbft", "packed-requests", "throughput", 1.15),
        ("raft", "leader-writes-first", "p50", 1.3),
        ("raft", "leader-writes-first", "throughput", 0.86),
        ("multi-paxos", "thrifty", "fsyncs/op", 0.68),
        ("multi-paxos", "quorums-3-1", "p50", 0.84),
        ("pbft", "no-batch-delay", "fsyncs/op", 1.11),
        ("raft", "reads-lease", "p50", 0.55),
        ("raft", "reads-lease", "CPU/op", 0.58),
        ("pbft", "reads-unordered", "p50", 0.17),
        ("pbft", "reads-unordered", "throughput", 0.69),
        ("pbft", "reads-unordered", "CPU/op", 0.64),
    ];
    for (system, setting, heading, ratio) in clear {
        let entry = page.entries(&[system, setting], heading)[0];
        assert!(entry.contains('*') && number(entry) == Some(ratio), "{setting}: {entry}");
    }
    let rows = page.section("One setting");
    let settings = rows.entries(&[], "setting").into_iter().zip(rows.entries(&[], "throughput"));
    let unclear = Vec::from_iter(settings.filter(|it| !it.1.contains('*')).map(|it| it.0));
    assert_eq!(unclear, ["quorums-3-1", "thrifty", "no-batch-delay", "tentative-execution"]);
    assert!(!page.entries(&["tentative-execution"], "p50")[0].contains('*'));
    assert!(!page.entries(&["reads-lease"], "throughput")[0].contains('*'));
}

#[test]
fn registers() {
    let page = Page::read("registers");
    let rows = rows_of("quorum");
    let mut registers = rows.iter().filter(|it| ["abd", "caspaxos"].contains(&&it.system[..]));
    assert!(registers.clone().count() > 0 && registers.all(|it| it.verdict == Verdict::Linearizable));
    let quorums = page.section("Dynamo's quorums");
    within(..5e-4, quorums.figures(&[], "stale reads"));
    within(..1e-4, [page.figure(&["dynamo"], "stale reads")]);
    within(0.002..0.006, [page.figure(&["gossip", "rates/load=open:4000"], "stale reads")]);
    within(0.0445..0.0455, [page.figure(&["gossip", "saturated"], "stale reads")]);
    assert_eq!(quorums.entries(&[], "writes missed")[1..], ["–"; 4]);
    within(1.8..2.2, [quorums.figure(&["contended"], "values/read")]);
    let of = |cell, system| page.figure(&[cell, &format!("{system} ÷ raft")], "throughput");
    within(0.75..0.85, ["abd", "dynamo"].map(|it| of("mixed", it)));
    within(0.505..0.515, [of("mixed", "caspaxos")]);
    within(0.435..0.445, [of("contended", "caspaxos")]);
    within(..0.9, ["abd", "dynamo"].map(|it| Page::read("speed").figure(&[it], "÷ raft") / of("mixed", it)));
}

#[test]
fn regions() {
    let page = Page::read("regions");
    let mean = |system: &str| page.figure(&[system], "mean of all sites");
    ascending(["epaxos", "caspaxos", "abd", "raft", "pbft", "jolteon"].map(mean));
    within(1.5 * mean("epaxos").., LOGS.map(mean));
    let [half, mostly] = [0.5, 0.9].map(|it| mean(&format!("raft read_fraction={it} in lease")));
    ascending([mean("epaxos"), half, f64::midpoint(mean("epaxos"), mean("raft"))]);
    ascending([mostly, mean("epaxos in mostly-reads")]);

    let conflicts = page.section("Conflicts");
    let to_raft = |share, heading| {
        conflicts.figure(&["epaxos", &format!("conflict:{share}%")], heading)
            / conflicts.figure(&["raft"], heading)
    };
    ascending([to_raft(25, "mean of all sites"), 1.0, 1.4, to_raft(100, "mean of all sites"), 1.6]);
    ascending([to_raft(2, "p99"), 1.0, to_raft(10, "p99")]);
    within(..0.01, [conflicts.figure(&["epaxos", "conflict:100%"], "on the fast path")]);

    let lost = |system, heading| page.section("A lost region").figure(&[system], heading);
    within(1.75..1.85, [lost("multi-paxos", "longest silence")]);
    within(2.25..2.35, [lost("raft", "longest silence")]);
    within(..0.1, ["abd", "epaxos", "gossip"].map(|it| lost(it, "longest silence")));
    within(lost("epaxos", "p50 after").., ["raft", "multi-paxos", "abd"].map(|it| lost(it, "p50 after")));

    let at = |system, site| {
        let (read, write) = page.entries(&[system], site)[0].split_once(" / ").unwrap();
        [read, write].map(|it| number(it).unwrap())
    };
    for site in ["virginia", "ireland", "california"] {
        within(
            73.0..76.0,
            at("epaxos", site).into_iter().chain([at("abd", site)[0], at("abd", site)[1] / 2.0]),
        );
    }
    within(73.0..76.0, at("caspaxos", "virginia"));
    within(0.99..1.01, ["ireland", "california", "tokyo"].map(|it| at("caspaxos", it)[1] / at("abd", it)[1]));
    for log in LOGS {
        let [read, write] = at(log, "virginia");
        ascending([73.0, write, 76.0, read]);
        within(146.0..150.0, ["ireland", "california"].map(|site| at(log, site)[1]));
    }

    let [bbr, cubic, newreno] =
        ["bbr", "cubic", "newreno"].map(|it| page.figures(&[], &format!("congestion={it}")));
    assert_eq!([&bbr, &cubic, &newreno].map(|it| (it[0] / 50.0).round()), [99.0, 63.0, 50.0]);
    within(2.0.., [cubic[1], newreno[1]]);
}

#[test]
fn locks() {
    let page = Page::read("locks");
    within(1.55..1.95, page.figures(&["uncontended"], "CPU/op"));
    within(0.55..=0.64, page.figures(&["uncontended"], "throughput"));
    within(0.05..=0.07, page.figures(&["contended"], "throughput"));
    within(0.005..0.015, page.figures(&["holder-dies"], "throughput"));
}

#[test]
fn gossip() {
    let [simulated, processes] = ["# How fast", "Processes"].map(|heading| {
        let part = Page::read("gossip").section(heading);
        part.figures(&[], "rounds to all").into_iter().zip(part.figures(&[], "rounds expected"))
    });
    within(..1.0, simulated.map(|(found, expected)| (found - expected).abs()));
    within(0.4..0.6, processes.map(|(found, expected)| found / expected));
    let spread = |cell| Page::read("gossip").figure(&[cell], "all know it");
    within(0.65..0.75, [spread("spread/gossip.exchange=push-pull/gossip.simulated_nodes=10000")]);
    within(0.105..0.115, [spread("spread/gossip.exchange=push-pull/replicas=32")]);

    let crdts = Page::read("gossip").section("CRDTs");
    let to_registers = |cell, heading| crdts.figure(&[cell], heading) / crdts.figure(&["registers"], heading);
    within(0.9..1.1, ["g-counter", "g-set"].map(|it| to_registers(it, "p50")));
    within(1.19..1.21, [to_registers("g-set", "CPU µs/op")]);
    let rows = rows_of("crdts");
    let bytes = |cell| Spread::of(rows.iter().filter(|it| it.cell == cell).filter_map(|it| it.bytes_per_op));
    within(38.5..39.5, [bytes("g-set").unwrap().median / bytes("registers").unwrap().median]);
}

#[test]
fn prediction() {
    let page = Page::read("prediction");
    within(..10.0, page.figures(&["throughput: median error"], "found percent"));
    within(..33.3, page.figures(&["throughput: error of nine in ten"], "found percent"));
    let median_error = |set| page.figure(&[set, "throughput: median error"], "found percent").round();
    assert_eq!(["fixed", "drawn"].map(median_error), [8.0, 8.0]);
    within(..=0.0, page.figures(&["pairs 30 % apart: in the wrong order"], "found percent"));
    assert_eq!(page.entries(&["NO"], "set"), ["drawn"]);
    assert_eq!(page.figure(&["NO"], "found percent").round(), 31.0);
    let cases =
        Study::read(&entries(&in_repository("results/studies/prediction-cases"))[0]).unwrap().findings.rows;
    let all = |key: &str| Vec::from_iter(cases.iter().filter_map(|case| case[key].as_f64()));
    let (errors, tails) = (all("error_percent"), all("p99_error_percent"));
    let too_low = |errors: &[f64]| (errors.iter().filter(|it| **it < 0.0).count(), errors.len());
    assert_eq!([too_low(&errors), too_low(&tails)], [(32, 70), (52, 56)]);
    within(-33.0..44.0, errors);
    within(-34.5..750.0, all("p50_error_percent"));
    within(-87.0.., tails);
}

#[test]
fn clocks() {
    let page = Page::read("clocks");
    within(..=0.0, page.figures(&["sound"], "outside the bound"));
    assert!(page.entries(&[], "verdict").into_iter().filter(|it| *it != "sound").eq(["refused", "VIOLATED"]));
    let cells = ["one-source", "busy-machine", "one-of-three-barely-false", "two-of-five-false"];
    within(..163.5e-6, cells.map(|it| page.figure(&[it], "bound p50")));
    let p99 = ["one-source", "isolated", "slow-link"].map(|it| page.entries(&[it], "bound p99")[0]);
    assert_eq!(p99, ["210 µs", "690 µs", "10.3 ms"]);
}

#[test]
fn simulations() {
    within(..=0.0, Page::read("simulations").section("# Do the").figures(&[], "invariants broken"));
    let campaigns = Campaign::read_all(&in_repository("results")).unwrap();
    for campaign in &campaigns {
        assert!(campaign.failures.is_empty(), "{}", campaign.system);
    }
    let seeds = fs::read_to_string(in_repository("protocols/node/tests/mutant-seeds.txt")).unwrap();
    let list = csv::Reader::from_path(in_repository("results/mutants.csv")).unwrap().into_deserialize();
    let bugs: Vec<BTreeMap<String, String>> = list.map(Result::unwrap).collect();
    for line in seeds.lines() {
        assert!(bugs.iter().any(|it| it["bug"] == line.rsplit_once(" = ").unwrap().0), "{line}");
    }
    let found_soon = bugs.iter().filter(|it| it["most_seeds"].parse::<u32>().unwrap() <= 10);
    assert!(2 * found_soon.count() > bugs.len());
    assert!(bugs.iter().all(|it| it["is_cut_off"] == "false"));
}

#[test]
fn regressions() {
    let page = Page::read("regressions");
    let of = |version, heading| page.figure(&[version], heading);
    within(0.115..0.125, [of("370 more steps", "change")]);
    within(0.025..0.035, [of("110 more steps", "change")]);
    let answers = |version| ["SLOWER", "SAME", "FASTER", "CANNOT TELL"].map(|it| of(version, it));
    assert_eq!(answers("370 more steps"), [9.0, 0.0, 0.0, 1.0]);
    assert_eq!(answers("110 more steps"), [2.0, 1.0, 0.0, 0.0]);
    for version in ["the same program", "0 more steps"] {
        within(..=0.0, ["SLOWER", "FASTER"].map(|it| of(version, it)));
    }
}
