//! The answer on each page of `results` follows from the tables of that page. If a new run contradicts it, rewrite the answer and its test.

use std::{fs, ops::Range, path::PathBuf};

use qlab_report::{Cell, Run, Verdict, run_dir::run_dirs};

use crate::in_repository;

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

    /// The page must have these words, and they must be true.
    #[track_caller]
    fn says(&self, words: &str, is_true: bool) {
        assert!(
            self.0.split_whitespace().collect::<Vec<_>>().join(" ").contains(words),
            "the page does not say: {words}"
        );
        assert!(is_true, "the table contradicts: {words}");
    }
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

const MEASURED: &str = "capacity /s, measured";
const PREDICTED: &str = "capacity /s, predicted";
const LOGS: [&str; 2] = ["raft", "multi-paxos"];
const QUORUM_STORES: [&str; 3] = ["abd", "caspaxos", "dynamo"];

/// The rows of the published run of a plan.
fn rows_of(plan: &str) -> Vec<Cell> {
    let dirs = run_dirs(&in_repository("results")).unwrap();
    let is_of_plan = |dir: &&PathBuf| dir.ancestors().nth(2).is_some_and(|it| it.ends_with(plan));
    Run::read(dirs.iter().find(is_of_plan).expect(plan)).unwrap().cells
}

/// Whether every measured capacity of these systems is such a share of that of each log.
fn have_share(page: &Page, systems: &[&str], share: Range<f64>) -> bool {
    let mut capacities = systems.iter().flat_map(|it| page.figures(&[it], MEASURED));
    capacities.all(|own| LOGS.iter().all(|log| share.contains(&(own / page.figure(&[log], MEASURED)))))
}

#[test]
fn speed() {
    let page = Page::read("speed");
    let of = |system, heading| page.figure(&[system], heading);
    page.says("a little over half", have_share(&page, &["gossip"], 0.5..0.6));
    page.says("the quorum stores less than half", have_share(&page, &QUORUM_STORES, 0.0..0.5));
    page.says("reaches a fifth", have_share(&page, &["pbft"], 0.18..0.22));
    let of_dynamo = page.figures(&["dynamo"], "p50");
    page.says("a lower median latency than Raft", of("gossip", "p50").max(of_dynamo[0]) < of("raft", "p50"));
    page.says("loses that lead", of_dynamo[1] > of("raft", "p50"));
    let rates = rows_of("headline");
    let rounds =
        |system| rates.iter().filter(move |it| it.system == system && it.cell == "rates/load=open:4000");
    let leads = |system| {
        rounds(system)
            .zip(rounds("raft"))
            .filter(|(own, raft)| own.response_ns.p50 < raft.response_ns.p50)
            .count()
    };
    page.says("gossip in all five rounds, and dynamo in four", [leads("gossip"), leads("dynamo")] == [5, 4]);
    for (system, most_ms) in [("gossip", 50), ("dynamo", 3)] {
        for it in rounds(system).map(|it| &it.convergence) {
            page.says("1.0 synced copies", (0.95..1.05).contains(&it.copies_at_acknowledgement.unwrap()));
            page.says(&format!("within {most_ms} ms"), it.after_load_ns.unwrap() < most_ms * 1_000_000);
        }
    }
    let mut overwritten = rounds("gossip").map(|it| it.convergence.overwritten.unwrap());
    page.says("0.3 to 0.4 %", overwritten.all(|it| (0.0025..0.0045).contains(&it)));
    let is_overloaded = |system: &str| {
        let offered = rates.iter().filter(|it| it.system == system).filter_map(|it| it.offered_per_s);
        offered.fold(0.0, f64::max) > 1.5 * page.figure(&[system], MEASURED)
    };
    page.says("Each line ends beyond", rates.iter().all(|it| is_overloaded(&it.system)));
    let visible = |system| of(system, "load=open:4000");
    page.says("more than ten times as long", visible("gossip rates") > 10.0 * visible("raft rates"));
    page.says(
        "every replicated system answers more",
        page.figures(&[], "overload").iter().all(|it| *it > 1.0),
    );
    page.says("None gives up", !page.0.contains("| failed |"));
    page.says("within five seconds", page.figures(&[], "drained after").iter().all(|it| *it < 5.0));
    let gain = |system| of(system, PREDICTED) / of(system, MEASURED);
    page.says("gain little", LOGS.iter().all(|it| gain(it) < 1.3));
    let least = gain("gossip").min(gain("dynamo"));
    page.says("gain most", LOGS.iter().chain(&["abd", "caspaxos", "pbft"]).all(|it| gain(it) < least));
    let is_level = |log| (0.85..1.15).contains(&(of("gossip", PREDICTED) / of(log, PREDICTED)));
    page.says("draws level", LOGS.into_iter().all(is_level));
    let of_floor = rates.iter().filter(|it| it.system == "unreplicated" && it.offered_per_s == Some(450e3));
    let answered =
        of_floor.filter(|it| it.throughput_per_s > Some(445e3) && it.response_ns.p99 < Some(100_000_000));
    page.says("answered 450k in every round", answered.count() == 5);
    let in_memory = |system| of(system, "throughput/s");
    page.says("ahead of the logs", LOGS.iter().all(|it| in_memory("gossip") > in_memory(it)));
    page.says("About a fifth of the reads", (0.17..0.23).contains(&of("gossip", "stale reads")));
}

#[test]
fn short_windows() {
    let page = Page::read("speed");
    let mut measured = page.figures(&[], "kept");
    let predicted = measured.split_off(page.entries(&[], MEASURED).len());
    measured.sort_by(f64::total_cmp);
    let lost_percent = |kept: f64| (100.0 * (1.0 - kept)).round() as u32;
    page.says("typically loses a tenth", (9..=11).contains(&lost_percent(measured[measured.len() / 2])));
    page.says("unreplicated 30 %", lost_percent(page.figure(&["unreplicated"], "kept")) == 30);
    page.says("replicated systems lose up to 21 %", lost_percent(measured[1]) == 21);
    page.says("lose up to 11 %", predicted.into_iter().map(lost_percent).max() == Some(11));
    let gain = |system| page.figure(&[system], "capacity/s for 1 s") / page.figure(&[system], PREDICTED);
    page.says("above the headline's", gain("raft").min(gain("gossip")) > 1.0);
    page.says("that of PBFT is twice as high", (1.9..2.1).contains(&gain("pbft")));
}

#[test]
fn the_front_page() {
    let page = Page::read("../README");
    page.says("about half their rate", have_share(&page, &["gossip"], 0.45..0.6));
    page.says("quorum storage less", have_share(&page, &QUORUM_STORES, 0.0..0.45));
    page.says("PBFT a fifth", have_share(&page, &["pbft"], 0.18..0.22));
    let p50 = |system| page.figure(&[system], "p50");
    page.says("answer sooner", p50("gossip").max(p50("dynamo")) < p50("raft").min(p50("multi-paxos")));
    let is_alone = |system| page.entries(&[system], "tolerates")[0].contains("can lose writes");
    page.says("acknowledge a write that one replica has", is_alone("gossip") && is_alone("dynamo"));
    assert!(!page.0.contains('≥'), "a lower bound is no headline");
}

#[test]
fn scaling() {
    let page = Page::read("scaling");
    let [throughput, p50] = [0, 1];
    let at = |table: usize, system, replicas| page.figures(&[system], &format!("replicas={replicas}"))[table];
    let byzantine = ["pbft", "jolteon"];
    let growth = |table, system| {
        at(table, system, 31) / at(table, system, if byzantine.contains(&system) { 4 } else { 3 })
    };
    let systems = page.entries(&[], "system");
    page.says("Every system is slower", systems.iter().all(|it| growth(throughput, it) < 1.0));
    let ratio = |of, to, replicas| at(throughput, of, replicas) / at(throughput, to, replicas);
    for log in LOGS {
        page.says("keep less than a third", growth(throughput, log) < 0.33);
        page.says("twice as many", (1.9..2.1).contains(&ratio("epaxos", log, 31)));
        page.says("grows by less than a third", growth(p50, log) < 1.33);
    }
    page.says("keeps an eighth", (0.115..0.135).contains(&growth(throughput, "pbft")));
    page.says("up to seven", [4, 7].iter().all(|it| (0.9..1.1).contains(&ratio("jolteon", "pbft", *it))));
    page.says("four times", (3.7..4.3).contains(&ratio("jolteon", "pbft", 31)));
    page.says("takes longer", [4, 7, 13, 31].iter().all(|it| at(p50, "jolteon", *it) > at(p50, "pbft", *it)));
    page.says("triples", byzantine.iter().all(|it| (2.8..3.3).contains(&growth(p50, it))));
}

#[test]
fn connections() {
    let page = Page::read("connections");
    for system in ["unreplicated", "raft", "pbft"] {
        // Throughput, p50, p99 and memory.
        let [few, more @ ..] =
            [16, 128, 1024, 5000].map(|it| page.figures(&[system], &format!("connections={it}")));
        page.says("about a tenth", (0.07..0.13).contains(&(more[2][0] / few[0])));
        page.says("by less than half", more.iter().all(|it| it[1] < 1.5 * few[1]));
        page.says("higher from 128 connections on", more.iter().all(|it| it[2] > few[2]));
        page.says("40 to 50 kB", (40.0..=50.0).contains(&((more[2][3] - few[3]) / 4_984e3).round()));
    }
}

#[test]
fn endurance() {
    let page = Page::read("endurance");
    let all_change = |heading, by: Range<f64>| {
        page.entries(&["steady"], heading).iter().all(|entry| {
            let (first, last) = entry.split_once(" → ").expect(entry);
            by.contains(&(number(last).expect(last) / number(first).expect(first)))
        })
    };
    let keeps_up = |row: &Cell| row.throughput_per_s > Some(19_800.0) && row.verdict.holds();
    page.says("keep up", all_change("throughput/s", 0.99..1.01) && rows_of("endurance").iter().all(keeps_up));
    page.says("within a tenth", all_change("p99", 0.9..1.1));
    page.says("by up to a third", all_change("peak memory", 1.01..1.34));
}

#[test]
fn products() {
    let page = Page::read("products");
    let capacity = |system| page.figure(&[system], "capacity /s, p99 ≤ 50 ms");
    let ratio = |of, to| capacity(of) / capacity(to);
    page.says("about four times", (3.5..4.5).contains(&ratio("valkey", "etcd")));
    page.says("more than twice", (2.0..3.0).contains(&ratio("etcd", "zookeeper")));
    page.says("ten times that of Valkey", (9.5..10.5).contains(&ratio("raft", "valkey")));
    let by_one_client = |systems| Page::read("single").figure(&["one-client", systems], "throughput");
    let ratios = [
        ratio("etcd", "raft"),
        Page::read("registers").figure(&["mixed", "etcd ÷ raft"], "throughput"),
        by_one_client("etcd ÷ unreplicated") / by_one_client("raft ÷ unreplicated"),
    ];
    page.says("2 % of the capacity", (0.015..0.025).contains(&ratios[0]));
    page.says("9 % of the throughput", (0.085..0.095).contains(&ratios[1]));
    page.says("half [with one client]", (0.45..0.55).contains(&ratios[2]));
    page.says("below 3 ms", page.figures(&[], "p50").iter().all(|p50| *p50 <= 0.003));
    let gaps = ["raft", "zookeeper", "etcd", "valkey"].map(|system| page.figure(&[system], "unavailable"));
    page.says("in this order of speed", gaps.is_sorted() && gaps[2] < 4.0);
    page.says("after four seconds", gaps[3] >= 4.0);
}

#[test]
fn faults() {
    let page = Page::read("faults");
    let gap = |system, fault| page.figure(&[system, fault], "unavailable");
    page.says(
        "Raft needs less than half a second",
        ["kill-leader", "pause-leader", "partition"]
            .iter()
            .map(|it| page.figures(&["raft", it], "unavailable"))
            .all(|gaps| !gaps.is_empty() && gaps.iter().all(|gap| *gap < 0.5)),
    );
    page.says("more than a second", ["kill-leader", "pause-leader"].iter().all(|it| gap("etcd", it) > 1.0));
    let gaps = page.section("Without a leader").figures(&[], "unavailable");
    page.says("continue to answer", gaps.len() == 16 && gaps.iter().all(|gap| *gap < 0.1));
    page.says("hardly shows", gap("raft", "cut-one-way:leader-follower") < 0.05);
    let common = page.section("One schedule for all");
    common.says("Every verdict holds", rows_of("headline-faults").iter().all(|it| it.verdict.holds()));
    let failed = |system: &&str| common.figures(&[system], "failed").iter().sum::<f64>() > 0.0;
    common.says("retry until they have an answer", !LOGS.iter().chain(&["pbft"]).any(failed));
    common.says("give up operations", QUORUM_STORES.iter().chain(&["gossip"]).all(failed));
    let longest = common.figures(&["power-loss"], "unavailable").into_iter().fold(0.0, f64::max);
    common.says("takes longest", common.figure(&["multi-paxos", "power-loss"], "unavailable") == longest);
    let at_once = page.section("All replicas at once");
    let outages = ["kill-all", "power-loss"].map(|fault| at_once.figures(&[fault], "unavailable")).concat();
    page.says(
        "less than one and a half seconds",
        outages.len() == 22 && outages.iter().all(|gap| *gap < 1.5),
    );
    let (controls, synced): (Vec<_>, Vec<_>) =
        rows_of("outages").into_iter().partition(|it| it.cell == "control");
    page.says("No store loses", synced.iter().all(|it| it.verdict.holds()));
    let violated = controls.iter().filter(|it| it.verdict == Verdict::Violated).count();
    page.says("all its 33 measurements are VIOLATED", [controls.len(), violated] == [33; 2]);
    let changes = ["replace-follower", "replace-leader", "grow"];
    let figure = |change, heading| page.figure(&[change], heading);
    page.says("no gap exceeds 100 ms", changes.iter().all(|it| figure(*it, "unavailable") <= 0.1));
    page.says(
        "within three times",
        changes.iter().all(|it| figure(*it, "p99 meanwhile") <= 3.0 * figure(*it, "p99 before")),
    );
    page.says("within a second", page.figure(&["silent-leader"], "unavailable") < 1.0);
    page.says("as long as the fault lasts", page.figure(&["silent:1"], "recovered") >= 3.0);
    page.says("A slow one stays", page.figure(&["slow-leader"], "below half") >= 3.0);
}

#[test]
fn published() {
    let page = Page::read("published");
    let agrees = |delays| page.entries(&[delays], "agrees").iter().all(|answer| *answer == "yes");
    page.says("on a WAN agree", agrees("WAN") && page.0.contains("agrees: yes"));
    page.says("on a LAN do not", !["network", "disk", "reply"].into_iter().any(agrees));
    let rare = page.figures(&["0.100"], "measured percent");
    page.says("Eight of these nine", rare.len() == 9 && rare.iter().filter(|it| **it > 0.1).count() == 8);
    let stuck = |system, heading| {
        page.entries(&[system], heading).iter().map(|it| *it == "stuck").collect::<Vec<_>>()
    };
    let is_as_published = |system| stuck(system, "published") == stuck(system, "measured");
    let others = ["Raft", "Raft without pre-vote", "Omni-Paxos's election"];
    page.says(
        "but this one recovers",
        others.into_iter().all(is_as_published) && !is_as_published("Multi-Paxos"),
    );
    let passes = |system| stuck(system, "measured") == [false; 3];
    page.says("passes all three", passes("Omni-Paxos's election") && passes("Multi-Paxos"));
}

#[test]
fn single_requests() {
    let page = Page::read("single");
    let ratio = |cell, systems| page.figure(&[cell, systems], "throughput");
    page.says(
        "a little over twice as long",
        (0.4..0.5).contains(&ratio("one-client", "raft ÷ unreplicated")),
    );
    page.says("about five times", (0.17..0.23).contains(&ratio("one-client", "pbft ÷ unreplicated")));
    let cost = |cell, systems| page.figure(&[cell, systems], "CPU/op");
    let gains = |systems| cost("64-clients", systems) < cost("one-client", systems);
    page.says("less than half", ratio("4-connections", "raft ÷ unreplicated") < 0.5);
    page.says("needs little more", (1.0..1.2).contains(&cost("512-clients", "raft ÷ unreplicated")));
    page.says("share syncs and messages", gains("raft ÷ unreplicated") && gains("pbft ÷ unreplicated"));
    let [udp, quic, memory, journal, raft, pbft] = page.figures(&[], "CPU µs/op").try_into().unwrap();
    page.says("adds more than half", (1.5..2.0).contains(&(journal / memory)));
    page.says("Raft then doubles it", (1.8..2.2).contains(&(raft / journal)));
    page.says("more than three times", (3.0..4.0).contains(&(pbft / raft)));
    page.says("QUIC needs less", quic < udp);
}

#[test]
fn optimisations() {
    let page = Page::read("optimisations");
    let gain = |row| page.figure(&[row], "window_entries=8") / page.figure(&[row], "window_entries=1");
    page.says("almost eight times", (7.5..8.0).contains(&gain("raft batching=false")));
    page.says("PBFT four times", (3.7..4.3).contains(&gain("pbft batching=false")));
    page.says("less than a fifth", gain("raft batching=true").max(gain("pbft batching=true")) < 1.2);
    let wide = page.figure(&[], "batching=false") / page.figure(&[], "batching=true");
    page.says("three quarters", (0.7..0.8).contains(&wide));
    let throughput = |system, setting| page.figure(&[system, setting], "throughput");
    let is_clear = |system, setting, heading| page.entries(&[system, setting], heading)[0].contains('*');
    let [raft, pbft] = ["raft", "pbft"].map(|system| throughput(system, "no-batching"));
    page.says("batching matters most", raft.max(pbft) < throughput("pbft", "signatures"));
    for (words, system, setting, ratio) in [
        ("then PBFT's MACs", "pbft", "signatures", 0.0..0.5),
        ("loses about a seventh", "raft", "no-pipelining", 0.84..0.88),
        ("gains about a sixth", "multi-paxos", "thrifty", 1.15..1.19),
        ("a lease raises the throughput", "raft", "reads-lease", 1.0..2.0),
        ("unordered reads lower it", "pbft", "reads-unordered", 0.0..1.0),
    ] {
        page.says(
            words,
            ratio.contains(&throughput(system, setting)) && is_clear(system, setting, "throughput"),
        );
    }
    let unclear = [
        ("multi-paxos", "quorums-3-1"),
        ("raft", "leader-writes-first"),
        ("pbft", "packed-requests"),
        ("pbft", "no-pipelining"),
        ("raft", "packed-requests"),
        ("pbft", "tentative-execution"),
        ("pbft", "no-batch-delay"),
    ];
    page.says(
        "no clear effect on throughput",
        unclear.iter().all(|(system, it)| !is_clear(system, it, "throughput")),
    );
    page.says(
        "rises by a third",
        (1.3..1.4).contains(&page.figure(&["leader-writes-first"], "p50"))
            && is_clear("raft", "leader-writes-first", "p50"),
    );
    page.says(
        "Both save processor time",
        ["reads-lease", "reads-unordered"].iter().all(|it| page.figure(&[it], "CPU/op") < 1.0),
    );
    page.says("nearly halves", (0.5..0.6).contains(&page.figure(&["reads-lease"], "p50")));
    let clear = page.entries(&[], "capacity").into_iter().filter(|entry| entry.contains('*')).count();
    let raise = [("raft", "no-batching"), ("pbft", "signatures"), ("raft", "no-pipelining")];
    let are_clear = raise.iter().all(|(system, it)| is_clear(system, it, "capacity"));
    page.says("Batching, MACs and pipelining", are_clear && clear == raise.len());
    page.says("loses about a quarter", (0.7..0.8).contains(&page.figure(&["no-pipelining"], "capacity")));
}

#[test]
fn registers() {
    let page = Page::read("registers");
    page.says(
        "never stale",
        ["abd", "caspaxos"].iter().all(|it| page.entries(&[it], "verdict") == ["linearizable"]),
    );
    let mut of_dynamo = page.section("Dynamo's quorums").figures(&[], "stale reads");
    of_dynamo.push(page.figure(&["dynamo"], "stale reads"));
    page.says("fewer than one in 10,000", of_dynamo.iter().all(|it| *it < 1e-4));
    page.says("about a fifth", (0.17..0.23).contains(&page.figure(&["gossip"], "stale reads")));
    let missed = |rate| page.entries(&[&format!("two-copies/load=open:{rate}")], "writes missed");
    page.says("two of the three copies", [20_000, 150_000].map(missed) == [["–"]; 2]);
    let of = |cell, system| page.figure(&[cell, &format!("{system} ÷ raft")], "throughput");
    page.says(
        "slower than Raft",
        QUORUM_STORES.iter().all(|it| of("mixed", *it).max(of("contended", it)) < 1.0),
    );
    let [abd, caspaxos, dynamo] = QUORUM_STORES.map(|it| of("contended", it) / of("mixed", it));
    page.says("costs dynamo the most", dynamo < abd.min(caspaxos));
}

#[test]
fn regions() {
    let page = Page::read("regions");
    let pairs = page.figures(&[], "p50").into_iter().zip(page.figures(&[], "p50 expected"));
    page.says(
        "almost nothing else",
        pairs.into_iter().all(|(measured, expected)| measured - expected < 0.005),
    );
    let mean = |system: &str| page.figure(&[system], "mean of all sites");
    let means = ["epaxos", "caspaxos", "abd", "raft", "pbft", "jolteon"].map(mean);
    page.says("the lowest mean latency", means.is_sorted());
    page.says("more than half as long again", LOGS.iter().all(|it| mean(it) > 1.5 * mean("epaxos")));
    let at = |system, site, heading| page.figure(&[system, site], heading);
    let takes_two = |site| at("caspaxos", site, "write p50") >= at("abd", site, "write expected");
    page.says("the median write takes two", ["ireland", "california", "tokyo"].into_iter().all(takes_two));
    let reads_later = |log| at(log, "virginia", "read p50") > at(log, "virginia", "write p50");
    page.says("a read takes longer than a write", LOGS.into_iter().all(reads_later));
    let far = |system| page.figures(&[system, "ireland"], "p50")[0];
    page.says("there caspaxos is faster", far("caspaxos") < far("raft"));
}

#[test]
fn locks() {
    let page = Page::read("locks");
    let costs = page.figures(&["uncontended"], "CPU/op");
    page.says("more than one put and less than two", costs.iter().all(|cost| (1.0..2.0).contains(cost)));
    page.says("less than a tenth", page.figures(&["contended"], "throughput").iter().all(|it| *it < 0.1));
    page.says("about a hundredth", page.figures(&["holder-dies"], "throughput") == [0.01; 2]);
}

#[test]
fn gossip() {
    let page = Page::read("gossip");
    let rounds = |part: &Page| {
        part.figures(&[], "rounds to all").into_iter().zip(part.figures(&[], "rounds expected"))
    };
    let (simulated, processes) = (page.section("# How fast"), page.section("Processes"));
    simulated.says(
        "within one round of the theory",
        rounds(&simulated).all(|(found, expected)| (found - expected).abs() < 1.0),
    );
    simulated.says("in seven rounds", simulated.entries(&[], "rounds to all").last() == Some(&"7.0"));
    processes.says(
        "about half",
        rounds(&processes).all(|(found, expected)| (0.4..0.6).contains(&(found / expected))),
    );
}

#[test]
fn prediction() {
    let page = Page::read("prediction");
    let worst = |figure| page.figures(&[figure], "found percent").into_iter().fold(0.0, f64::max);
    page.says("below 15 %", worst("throughput: median error") < 15.0);
    page.says("within a third", worst("throughput: error of nine in ten") < 33.3);
    page.says("keep their order", worst("pairs 30 % apart: in the wrong order") == 0.0);
    page.says("drawn cases miss two targets", page.entries(&["NO"], "set") == ["drawn"; 2]);
    let errors = page.entries(&[], "error percent");
    page.says(
        "Most errors are optimistic",
        errors.iter().filter(|it| it.starts_with('-')).count() < errors.len() / 2,
    );
}

#[test]
fn clocks() {
    let page = Page::read("clocks");
    let is_sound = page.figures(&["sound"], "outside the bound").iter().all(|share| *share == 0.0);
    let others: Vec<&str> =
        page.entries(&[], "verdict").into_iter().filter(|verdict| *verdict != "sound").collect();
    page.says("contains the true time", is_sound && others == ["refused", "VIOLATED"]);
    let bound = |cell| page.figure(&[cell], "bound p99");
    let on_loopback = ["one-source", "busy-machine", "one-of-three-barely-false", "two-of-five-false"];
    page.says("below 250 µs", on_loopback.into_iter().all(|it| bound(it) < 250e-6));
    page.says("They grow", bound("isolated") > 250e-6);
    page.says("reach 10 ms", (0.01..0.011).contains(&bound("slow-link")));
}

#[test]
fn simulations() {
    let page = Page::read("simulations");
    page.says(
        "no simulation broke an invariant",
        page.entries(&[], "invariants broken").iter().all(|laws| *laws == "0"),
    );
    let seeds = fs::read_to_string(in_repository("bench/compat/simulator/tests/mutant-seeds.txt"))
        .unwrap()
        .replace('`', "");
    let list = Page::read("mutants");
    let found = list.entries(&[], "mutant");
    page.says(
        "must find each",
        seeds.lines().all(|line| found.contains(&line.rsplit_once(" = ").unwrap().0)),
    );
    let soon = list.figures(&[], "most").into_iter().filter(|seeds| *seeds <= 10.0);
    list.says("most of them within ten seeds", 2 * soon.count() > found.len());
}

#[test]
fn regressions() {
    let page = Page::read("regressions");
    let answers =
        |version| ["SAME", "SLOWER", "FASTER", "CANNOT TELL"].map(|it| page.figure(&[version], it) as u32);
    let change = |version| page.figure(&[version], "change");
    page.says("12 % more processor time", (0.115..0.125).contains(&change("370 more steps")));
    page.says("nine trials of ten; the other was CANNOT TELL", answers("370 more steps") == [0, 9, 0, 1]);
    page.says("needs 3 % more", (0.025..0.035).contains(&change("110 more steps")));
    page.says("two trials of three, and SAME in the third", answers("110 more steps") == [1, 2, 0, 0]);
    page.says(
        "never reported a change when both versions were the same program",
        answers("the same program") == [19, 0, 0, 1],
    );
    page.says("three trials with CANNOT TELL", page.figures(&[], "CANNOT TELL").iter().sum::<f64>() == 3.0);
}
