//! The answer on each page of `results` follows from the tables of that page. If a new run contradicts it, rewrite the answer and its test.

use std::fs;

use crate::in_repository;

struct Page(String);

impl Page {
    fn read(name: &str) -> Self {
        Self(fs::read_to_string(in_repository(&format!("results/{name}.md"))).unwrap())
    }

    /// The entries under a heading, in all rows that have each of these entries, without their second lines.
    fn entries(&self, with: &[&str], heading: &str) -> Vec<&str> {
        fn values(line: &str) -> Vec<&str> {
            line.split('|')
                .filter_map(|entry| Some(entry.split("<br>").next()?.trim().trim_matches('`')))
                .collect()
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

    /// The same as numbers: times in seconds, and shares from 0 to 1.
    fn figures(&self, with: &[&str], heading: &str) -> Vec<f64> {
        let number = |entry: &str| {
            let entry = entry.split(" (").next()?.trim_matches(['≥', ' ', '×', '*', '?']);
            let time = qlab_input::duration(entry).map(|time| time.as_secs_f64());
            let percent = entry.strip_suffix(" %").and_then(|share| Some(share.parse::<f64>().ok()? / 100.0));
            let count = qlab_input::count(entry).map(|count| count as f64);
            percent
                .or(qlab_input::number(entry).ok())
                .or(count.ok())
                .or(time.ok())
                .or((entry == "at once").then_some(0.0))
        };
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

#[test]
fn speed() {
    let page = Page::read("speed");
    let capacity = |system| page.figure(&[system], "capacity /s, p99 ≤ 50 ms");
    let groups = [&["raft", "multi-paxos"][..], &["abd"], &["pbft", "caspaxos"]];
    let is_above =
        |pair: &[&[&'static str]]| pair[0].iter().all(|a| pair[1].iter().all(|b| capacity(a) > capacity(b)));
    page.says("sustain the highest rates", groups.windows(2).all(is_above));
    page.says(
        "about a quarter",
        groups[2].iter().all(|it| (0.2..0.3).contains(&(capacity(it) / capacity("raft")))),
    );
    let confirmed = |system| page.figure(&["load", system], "capacity/s");
    let of_logs = confirmed("raft").min(confirmed("multi-paxos"));
    page.says(
        "if a rate must hold for 30 s",
        ["abd", "pbft", "caspaxos"].iter().all(|it| confirmed(it) < of_logs),
    );
    let eventual = ["gossip", "dynamo"];
    let of = |system, heading| page.figure(&[system], heading);
    page.says("one replica has on disk", eventual.iter().all(|it| of(it, "copies at ack") < 1.1));
    page.says("answer sooner than Raft", eventual.iter().all(|it| of(it, "p50") < of("raft", "p50")));
    page.says("more than ten times as long", of("gossip", "visible p99") > 10.0 * of("raft", "visible p99"));
    page.says("less than twice the time of Raft", of("etcd", "CPU µs/op") < 2.0 * of("raft", "CPU µs/op"));
    page.says("about a fifth of the reads", (0.17..0.23).contains(&of("gossip", "stale reads")));
    let overloads = page.figures(&[], "overload");
    page.says(
        "Most others answer more",
        2 * overloads.iter().filter(|it| **it > 1.0).count() > overloads.len(),
    );
    let built_in = || groups.into_iter().flatten().chain(&eventual);
    page.says("within five seconds", built_in().all(|system| page.figure(&[system], "drained after") < 5.0));
    page.says("PBFT answers clearly less", page.figure(&["pbft"], "overload") < 0.9);
    let has_failed = |system: &&str| page.0.contains("| failed |") && page.figure(&[system], "failed") > 0.0;
    page.says("No built-in system gives up", !built_in().any(has_failed));
}

#[test]
fn the_front_page() {
    let page = Page::read("../README");
    let copies = ["gossip", "dynamo"].map(|system| page.figure(&[system], "copies at ack"));
    page.says("acknowledge a write that one replica has", copies.iter().all(|copies| *copies < 1.1));
    let capacity = |system| page.figure(&[system], "capacity /s, p99 ≤ 50 ms");
    let of_logs = capacity("raft").min(capacity("multi-paxos"));
    page.says(
        "sustain the highest rates",
        ["abd", "caspaxos", "pbft", "etcd"].iter().all(|it| capacity(it) < of_logs),
    );
    page.says("about a quarter", (0.2..0.3).contains(&(capacity("pbft") / of_logs)));
    let p50 = |system| page.figure(&[system], "p50");
    page.says("answer sooner", p50("gossip").max(p50("dynamo")) < p50("raft").min(p50("multi-paxos")));
    let capacities = page.figures(&[], "capacity /s, p99 ≤ 50 ms");
    page.says(
        "below most capacities",
        2 * capacities.iter().filter(|it| **it > 48e3).count() > capacities.len(),
    );
    assert!(!page.0.contains('≥'), "a lower bound is no headline");
}

#[test]
fn products() {
    let page = Page::read("products");
    let capacity = |system| page.figure(&[system], "capacity /s, p99 ≤ 50 ms");
    page.says(
        "more than ten times",
        ["etcd", "zookeeper"].iter().all(|it| capacity("valkey") > 10.0 * capacity(it)),
    );
    page.says("Raft more still", capacity("raft") > capacity("valkey"));
    let by_capacity = |page: &Page| ["etcd", "raft"].map(|it| page.figure(&[it], "capacity /s, p99 ≤ 50 ms"));
    let by_one_client = |systems| Page::read("single").figure(&["one-client", systems], "throughput");
    let of_capacities = [&page, &Page::read("speed")].map(by_capacity).map(|[etcd, raft]| etcd / raft);
    let ratios = [
        of_capacities[0].max(of_capacities[1]),
        Page::read("registers").figure(&["mixed", "etcd ÷ raft"], "throughput"),
        by_one_client("etcd ÷ unreplicated") / by_one_client("raft ÷ unreplicated"),
    ];
    page.says("depends on what is measured", ratios.is_sorted());
    page.says("within 2 ms", page.figures(&[], "p50").iter().all(|p50| *p50 <= 0.002));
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
        ["kill-leader", "pause-leader"].iter().all(|it| gap("raft", it) < 0.5),
    );
    page.says("more than a second", ["kill-leader", "pause-leader"].iter().all(|it| gap("etcd", it) > 1.0));
    let leaderless = ["abd", "dynamo", "gossip", "paxos"];
    page.says("continue to answer", leaderless.iter().all(|system| gap(system, "kill:2") < 0.1));
    page.says("hardly shows", gap("raft", "cut-one-way:leader-follower") < 0.05);
    let outages = ["kill-all", "power-loss"].map(|fault| page.figures(&[fault], "unavailable")).concat();
    page.says(
        "less than one and a half seconds",
        outages.len() == 18 && outages.iter().all(|gap| *gap < 1.5),
    );
    page.says("The stored control shows that", page.entries(&["control"], "verdict") == ["VIOLATED"]);
    let changes = ["replace-follower", "replace-leader", "grow"];
    let figure = |change, heading| page.figure(&[change], heading);
    page.says("no gap exceeds 100 ms", changes.iter().all(|it| figure(*it, "unavailable") <= 0.1));
    page.says(
        "within three times",
        changes.iter().all(|it| figure(*it, "p99 meanwhile") <= 3.0 * figure(*it, "p99 before")),
    );
    page.says("within a second", page.figure(&["silent-leader"], "unavailable") < 1.0);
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
        "except Multi-Paxos",
        others.into_iter().all(is_as_published) && !is_as_published("Multi-Paxos"),
    );
    let passes = |system| stuck(system, "measured") == [false; 3];
    page.says("passes all three", passes("Omni-Paxos's election") && passes("Multi-Paxos"));
}

#[test]
fn single_requests() {
    let page = Page::read("single");
    let ratio = |cell, systems| page.figure(&[cell, systems], "throughput");
    page.says("about twice as long", (0.4..0.6).contains(&ratio("one-client", "raft ÷ unreplicated")));
    page.says("about five times", (0.17..0.23).contains(&ratio("one-client", "pbft ÷ unreplicated")));
    let cost = |cell, systems| page.figure(&[cell, systems], "CPU/op");
    let gains = |systems| cost("64-clients", systems) < cost("one-client", systems);
    page.says("Many clients share", gains("raft ÷ unreplicated") && gains("pbft ÷ unreplicated"));
}

#[test]
fn optimisations() {
    let page = Page::read("optimisations");
    let throughput = |system, setting| page.figure(&[system, setting], "throughput");
    let is_clear = |system, setting, heading| page.entries(&[system, setting], heading)[0].contains('*');
    let [raft, pbft] = ["raft", "pbft"].map(|system| throughput(system, "no-batching"));
    page.says("batching matters most", raft.max(pbft) < throughput("pbft", "signatures"));
    page.says(
        "then packed requests",
        throughput("pbft", "signatures") < 1.0 / throughput("pbft", "packed-requests"),
    );
    let quorums = ["thrifty", "quorums-3-1"].map(|setting| throughput("multi-paxos", setting));
    page.says("about a fifth", quorums.iter().all(|gain| (1.15..1.25).contains(gain)));
    let unclear = [
        ("raft", "no-pipelining"),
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
        "answers sooner",
        page.figure(&["leader-writes-first"], "p50") > 1.0 && is_clear("raft", "leader-writes-first", "p50"),
    );
    page.says(
        "Both answer reads sooner",
        ["reads-lease", "reads-unordered"].iter().all(|it| page.figure(&[it], "p50") < 1.0),
    );
    page.says("unordered reads lower the throughput", throughput("pbft", "reads-unordered") < 1.0);
    let clear = page.entries(&[], "capacity").into_iter().filter(|entry| entry.contains('*')).count();
    let both = is_clear("raft", "no-batching", "capacity") && is_clear("pbft", "signatures", "capacity");
    page.says("Only batching and MACs", both && clear == 2);
}

#[test]
fn registers() {
    let page = Page::read("registers");
    let stale = |cell| page.figure(&[cell], "stale reads");
    page.says("hardly ever stale", stale("one-copy/load=open:20000") < 0.001);
    let of_gossip = Page::read("speed").figure(&["gossip"], "stale reads");
    page.says("about a fifth", (0.17..0.23).contains(&of_gossip));
    page.says("several of 100 reads", (0.02..0.1).contains(&stale("one-copy/load=open:150000")));
    page.says("two of the three copies", stale("two-copies/load=open:150000") == 0.0);
}

#[test]
fn regions() {
    let page = Page::read("regions");
    let pairs = page.figures(&[], "p50").into_iter().zip(page.figures(&[], "p50 expected"));
    page.says(
        "almost nothing else",
        pairs.into_iter().all(|(measured, expected)| measured - expected < 0.005),
    );
    let mut tails = page.figures(&["caspaxos"], "p99").into_iter().zip(page.figures(&["caspaxos"], "p50"));
    page.says("more than half a round trip", tails.all(|(p99, p50)| p99 > 1.5 * p50));
    let far = |system| page.figures(&[system, "ireland"], "p50")[0];
    page.says("there `caspaxos` is faster", far("caspaxos") < far("raft"));
}

#[test]
fn locks() {
    let page = Page::read("locks");
    let costs = ["raft", "multi-paxos"].map(|system| page.figure(&[system, "uncontended"], "CPU/op"));
    page.says("more than one put and less than two", costs.iter().all(|cost| (1.0..2.0).contains(cost)));
    page.says("about a tenth", (0.07..0.13).contains(&page.figure(&["raft", "contended"], "throughput")));
}

#[test]
fn gossip() {
    let page = Page::read("gossip");
    let mut rounds = page.figures(&[], "rounds to all").into_iter().zip(page.figures(&[], "rounds expected"));
    page.says(
        "within about one round of the theory",
        rounds.all(|(found, expected)| (found - expected).abs() < 1.25),
    );
}

#[test]
fn clocks() {
    let page = Page::read("clocks");
    let is_sound = page.figures(&["sound"], "outside the bound").iter().all(|share| *share == 0.0);
    let others: Vec<&str> =
        page.entries(&[], "verdict").into_iter().filter(|verdict| *verdict != "sound").collect();
    page.says("contains the true time", is_sound && others == ["refused", "VIOLATED"]);
}

#[test]
fn simulations() {
    let page = Page::read("simulations");
    page.says(
        "no simulation broke an invariant",
        page.entries(&[], "invariants broken").iter().all(|laws| *laws == "0"),
    );
}

#[test]
fn regressions() {
    let page = Page::read("regressions");
    let only = |version, answer| {
        let others = ["SAME", "SLOWER", "FASTER", "CANNOT TELL"].into_iter().filter(|other| *other != answer);
        others.map(|other| page.figure(&[version], other)).sum::<f64>() == 0.0
    };
    let change = page.figure(&["370 more steps"], "change");
    page.says("about a tenth more work", only("370 more steps", "SLOWER") && (0.08..0.13).contains(&change));
    let small = page.figure(&["110 more steps"], "change");
    let is_found = only("110 more steps", "SLOWER") && page.figure(&["110 more steps"], "SLOWER") == 3.0;
    page.says(
        "3 % more work was SLOWER in three trials of three",
        is_found && (0.025..0.035).contains(&small),
    );
    page.says(
        "never reported a change when both versions were the same program",
        only("the same program", "SAME"),
    );
}
