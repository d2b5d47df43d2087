//! Table rows as text, shared by terminal and Markdown: the same headings, the same numbers.

use crate::{
    Cell, Gossip, Quartet, Reason, Validity, Verdict,
    capacity::OBJECTIVE,
    numbers::{ABSENT, Z_95, bytes, count, nanoseconds, or_absent, percent, range, ratio, wilson},
    rows::{Row, Spread, rows},
};

/// A table as text: headings, entries, and the parameters that all rows share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The headings. A line break shows where a heading may be broken to save space.
    pub headings: Vec<String>,
    /// The rows; each has as many entries as there are headings.
    pub rows: Vec<Vec<Entry>>,
    /// The parameters that all rows share, in words.
    pub caption: String,
}

/// One entry of the table: a value, and a second line of detail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The main value.
    pub value: String,
    /// Range, reasons or number of operations; may be empty.
    pub detail: String,
    /// Whether the value is a number, which is aligned to the right.
    pub is_number: bool,
}

/// Reads the entry of one column from a row.
type Read = fn(&Row<'_>) -> Entry;

/// The columns of all tables, in order. A column appears if any row has a value for it.
const COLUMNS: &[(&str, Read)] = &[
    ("replicas", |row| number(row.first.replicas.to_string())),
    ("durability", |row| word(row.first.durability.name())),
    ("load", |row| word(&row.first.load)),
    ("verdict", |row| Entry {
        detail: format!("{} ops", count(row.judged_ops as f64)),
        ..word(row.verdict.name())
    }),
    ("validity", validity),
    ("leader at", |row| word(row.first.leader_site.as_deref().unwrap_or_default())),
    ("throughput\n/s", throughput),
    ("p50\nexpected", |row| figure(row, |cell| nanos(cell.expected_p50_ns), nanoseconds)),
    ("p50", p50),
    ("p99", |row| spread(row.p99_ns, nanoseconds)),
    ("p99.9", |row| spread(row.p999_ns, nanoseconds)),
    (VISIBLE, |row| figure(row, |cell| nanos(cell.visible_ns.p99), nanoseconds)),
    ("CPU\nµs/op", |row| spread(row.cpu_us_per_op, count)),
    ("fsyncs\n/op", |row| spread(row.fsyncs_per_op, count)),
    ("fsyncs\nexpected", |row| figure(row, |cell| cell.expected_fsyncs_per_op, count)),
    ("messages\n/op", |row| spread(row.messages_per_op, count)),
    ("messages\nexpected", |row| figure(row, |cell| cell.expected_messages_per_op, count)),
    ("signatures\n/op", |row| figure(row, |cell| cell.signatures_per_op, count)),
    ("signatures\nexpected", |row| figure(row, |cell| cell.expected_signatures_per_op, count)),
    ("bytes\n/op", |row| spread(row.bytes_per_op, count)),
    ("retries", |row| if_any(row, |cell| cell.retries)),
    ("refusals", |row| if_any(row, |cell| cell.refusals)),
    ("redirects", |row| if_any(row, |cell| cell.redirects)),
    // Decisions of single values, locks, and stale reads.
    ("round trips\n/decision", |row| figure(row, |cell| cell.round_trips_per_decision, count)),
    ("hand-off\np50", |row| figure(row, |cell| nanos(cell.hand_off_ns.p50), nanoseconds)),
    ("hand-off\np99", |row| figure(row, |cell| nanos(cell.hand_off_ns.p99), nanoseconds)),
    ("freed\np50", |row| figure(row, |cell| nanos(cell.freed_ns.p50), nanoseconds)),
    PROMISE,
    STALE_READS,
    ("copies\nat ack", |row| figure(row, |cell| cell.convergence.copies_at_acknowledgement, count)),
    ("over-\nwritten", |row| {
        figure(row, |cell| cell.convergence.overwritten.filter(|_| cell.keys > 0), percent)
    }),
    ("converged\nafter load", |row| figure(row, |cell| nanos(cell.convergence.after_load_ns), nanoseconds)),
    ("converged\nafter fault", |row| figure(row, |cell| nanos(cell.convergence.after_fault_ns), nanoseconds)),
    // Studies of gossip.
    ("50 %\nknow it", |row| quartet(row, |gossip| gossip.half_ns, nanoseconds)),
    ("99 %\nknow it", |row| quartet(row, |gossip| gossip.most_ns, nanoseconds)),
    ("all\nknow it", |row| quartet(row, |gossip| gossip.all_ns, nanoseconds)),
    ("rounds\nto all", |row| quartet(row, Gossip::rounds_to_all, |rounds| format!("{rounds:.1}"))),
    ("rounds\nexpected", |row| {
        gossip(row, |gossip| Some(gossip.expected_rounds), |rounds| format!("{rounds:.2}"))
    }),
    ("bytes\n/node", |row| gossip(row, |gossip| Some(gossip.bytes_per_node), bytes)),
    ("probes\nunanswered", |row| {
        share(row, |cell| studied(cell).and_then(|gossip| Some((gossip.unanswered?, gossip.probes))))
    }),
    ("expected", |row| gossip(row, |gossip| gossip.unanswered_expected, percent)),
    ("false deaths\n/probe", |row| {
        share(row, |cell| studied(cell).map(|gossip| (gossip.false_deaths, gossip.probes)))
    }),
    ("death\ndetected", |row| quartet(row, |gossip| gossip.detection_ns, nanoseconds)),
    // Clocks.
    ("claims", |row| figure(row, |cell| cell.clock.map(|clock| clock.claims() as f64), count)),
    ("bound\np50", |row| figure(row, |cell| nanos(cell.clock?.bound_ns.p50), nanoseconds)),
    ("bound\np99", |row| figure(row, |cell| nanos(cell.clock?.bound_ns.p99), nanoseconds)),
    ("error\np50", |row| figure(row, |cell| nanos(cell.clock?.error_ns.p50), nanoseconds)),
    ("error\np99", |row| figure(row, |cell| nanos(cell.clock?.error_ns.p99), nanoseconds)),
    ("error\nmax", |row| figure(row, |cell| nanos(cell.clock?.error_ns.max), nanoseconds)),
    ("outside\nthe bound", |row| share(row, |cell| cell.clock.map(|clock| (clock.outside, clock.claims())))),
    ("steps", |row| figure(row, |cell| cell.clock.map(|clock| clock.steps as f64), count)),
    ("out-voted", |row| figure(row, |cell| cell.clock.map(|clock| clock.out_voted_max as f64), count)),
    ("expected\nverdict", |row| word(row.first.expected.map_or("", Verdict::name))),
];

/// The heading of the operations without a result. Every table has this column if one of its rows has such an operation.
const FAILED: &str = "failed";

/// The heading of visibility. Without an eventually consistent store, the column would repeat the response time.
const VISIBLE: &str = "visible\np99";

const PROMISE: (&str, Read) = ("promise", |row| {
    let promise = row.first.freshness.promise.clone();
    word(promise.unwrap_or_else(|| or_absent(None, count)))
});
const STALE_READS: (&str, Read) = ("stale\nreads", |row| figure(row, |cell| cell.freshness.stale, percent));

/// The columns on the freshness of reads that may be stale.
const FRESHNESS: &[(&str, Read)] = &[
    PROMISE,
    STALE_READS,
    ("writes\nmissed", |row| figure(row, |cell| cell.freshness.missed_writes, count)),
    ("values\n/read", |row| figure(row, |cell| cell.freshness.values_per_read, count)),
    ("fresh\n<1 ms", |row| figure(row, |cell| cell.freshness.below_1ms, two_decimals)),
    ("1–2 ms", |row| figure(row, |cell| cell.freshness.below_2ms, two_decimals)),
    ("2–5 ms", |row| figure(row, |cell| cell.freshness.below_5ms, two_decimals)),
    ("5–10 ms", |row| figure(row, |cell| cell.freshness.below_10ms, two_decimals)),
    ("10–50 ms", |row| figure(row, |cell| cell.freshness.below_50ms, two_decimals)),
    ("later", |row| figure(row, |cell| cell.freshness.later, two_decimals)),
    ("repairs\n/op", |row| figure(row, |cell| cell.freshness.repairs_per_op, count)),
];

/// The columns of brief tables, the most important ones first.
const BRIEF: [&str; 26] = [
    "cell",
    "system",
    "fault",
    "unavailable",
    "below half",
    "recovered",
    "meanwhile\n/s",
    "promise",
    "stale\nreads",
    "writes\nmissed",
    "values\n/read",
    "throughput\n/s",
    "p50",
    "p99",
    "CPU\nµs/op",
    "hand-off\np50",
    "freed\np50",
    "99 %\nknow it",
    "all\nknow it",
    "rounds\nto all",
    "rounds\nexpected",
    "bound\np50",
    "bound\np99",
    "error\np99",
    "outside\nthe bound",
    "verdict",
];
/// Most columns of a brief table.
const BRIEF_COLUMNS_MAX: usize = 7;

/// A parameter that gets a column if it varies, and a place in the caption otherwise.
struct Parameter {
    heading: &'static str,
    read: fn(&Cell) -> String,
    /// Text of the caption before and after the value.
    caption: (&'static str, &'static str),
}

const PARAMETERS: &[Parameter] = &[
    Parameter {
        heading: "value",
        read: |cell| unless_zero(cell.value_bytes, || bytes(cell.value_bytes as f64)),
        caption: ("values of ", ""),
    },
    Parameter {
        heading: "reads",
        read: |cell| unless_zero(cell.keys, || format!("{} %", count(cell.read_fraction * 100.0))),
        caption: ("", " reads"),
    },
    Parameter {
        heading: "keys",
        read: |cell| unless_zero(cell.keys, || count(cell.keys as f64)),
        caption: ("", " keys"),
    },
    Parameter { heading: "key choice", read: |cell| cell.key_distribution.clone(), caption: ("chosen ", "") },
    Parameter {
        heading: "connections",
        read: |cell| unless_zero(cell.connections.into(), || cell.connections.to_string()),
        caption: ("", " connections"),
    },
    Parameter {
        heading: "faults",
        read: |cell| cell.fault_schedule.clone().unwrap_or_default(),
        caption: ("faults ", ""),
    },
    Parameter {
        heading: "replicas at",
        read: |cell| switch(cell, REPLICA_SITES),
        caption: ("replicas at ", ""),
    },
    Parameter { heading: "clients at", read: |cell| switch(cell, CLIENT_SITE), caption: ("clients at ", "") },
    Parameter { heading: "distances", read: |cell| switch(cell, DISTANCES), caption: ("distances of ", "") },
    Parameter { heading: "switches", read: switches, caption: ("", "") },
];

/// The switch that names the sites of the replicas. It has a column of its own, like the next two.
const REPLICA_SITES: &str = "sites";
/// The switch that names the site of the clients.
pub(crate) const CLIENT_SITE: &str = "client_site";
/// The switch that names the distances between sites.
const DISTANCES: &str = "distances";

impl Layout {
    /// The table of a run's cells.
    pub fn of(cells: &[Cell]) -> Self {
        let rows = rows(cells);
        let is_present = |entry: Entry| !["", ABSENT].contains(&&entry.value[..]);
        let has_eventual = rows.iter().any(Row::is_eventual);
        let columns = COLUMNS.iter().filter(|(heading, _)| has_eventual || *heading != VISIBLE);
        let columns: Vec<_> =
            columns.filter(|(_, read)| rows.iter().any(|row| is_present(read(row)))).collect();
        Self::with(&rows, &columns)
    }

    /// The freshness of reads in a run's cells, for systems whose reads may be stale.
    pub fn freshness(cells: &[Cell]) -> Self {
        let rows: Vec<Row<'_>> =
            rows(cells).into_iter().filter(|row| row.first.freshness.promise.is_some()).collect();
        Self::with(&rows, &FRESHNESS.iter().collect::<Vec<_>>())
    }

    /// The most important columns, without ranges and details. A column in which all rows are equal is left out.
    #[must_use]
    pub fn brief(&self) -> Self {
        let varies = |column: &usize| {
            self.rows.len() == 1
                || self.rows.iter().any(|row| row[*column].value != self.rows[0][*column].value)
        };
        let place = |heading: &&str| self.headings.iter().position(|own| own == heading).filter(varies);
        let mut columns: Vec<usize> = BRIEF.iter().filter_map(place).take(BRIEF_COLUMNS_MAX).collect();
        columns.extend(self.headings.iter().position(|heading| heading == FAILED));
        columns.sort_unstable();
        self.keeping(|column, _| columns.contains(&column)).without_details()
    }

    /// The columns for whose place and heading `is_kept` holds.
    pub(crate) fn keeping(&self, is_kept: impl Fn(usize, &str) -> bool) -> Self {
        let columns = || (0..self.headings.len()).filter(|column| is_kept(*column, &self.headings[*column]));
        Self {
            headings: columns().map(|column| self.headings[column].clone()).collect(),
            rows: self.rows.iter().map(|row| columns().map(|column| row[column].clone()).collect()).collect(),
            caption: self.caption.clone(),
        }
    }

    /// The same table with the main value of each entry alone.
    pub(crate) fn without_details(mut self) -> Self {
        self.rows.iter_mut().flatten().for_each(|entry| entry.detail.clear());
        Self { caption: self.caption.replace("median and min–max", "median"), ..self }
    }

    fn with(rows: &[Row<'_>], columns: &[&(&'static str, Read)]) -> Self {
        let varies = |parameter: &&Parameter| {
            rows.iter().any(|row| (parameter.read)(row.first) != (parameter.read)(rows[0].first))
        };
        let (varying, shared): (Vec<_>, Vec<_>) = PARAMETERS.iter().partition(varies);
        let has_ranks = rows.iter().any(|row| row.rank.is_some());
        let mut headings = vec!["cell", "system"];
        headings.extend(varying.iter().map(|parameter| parameter.heading));
        headings.extend(columns.iter().map(|(heading, _)| heading));
        headings.extend(has_ranks.then_some("rank"));
        let entries = rows.iter().map(|row| entries(row, &varying, columns, has_ranks)).collect();
        let headings = headings.into_iter().map(String::from).collect();
        Self { headings, rows: entries, caption: caption(rows, &shared) }
            .with_failures(rows.iter().map(Row::failed))
    }

    /// Adds the number of operations without a result to each row, unless all are 0.
    pub(crate) fn with_failures(mut self, counts: impl Iterator<Item = u64>) -> Self {
        let counts: Vec<u64> = counts.collect();
        if counts.iter().any(|failed| *failed > 0) {
            self.headings.push(FAILED.to_owned());
            self.rows.iter_mut().zip(counts).for_each(|(row, failed)| row.push(number(count(failed as f64))));
            let separator = if self.caption.is_empty() { "" } else { "; " };
            self.caption = format!(
                "{}{separator}{FAILED}: operations that were refused, never sent or given up, in all measurements of the row",
                self.caption.trim_end_matches('.')
            );
        }
        self
    }
}

/// The headings of all figures and parameters.
#[cfg(test)]
pub(crate) fn headings() -> impl Iterator<Item = &'static str> {
    let figures = COLUMNS.iter().chain(FRESHNESS).map(|(heading, _)| *heading);
    figures.chain(PARAMETERS.iter().map(|parameter| parameter.heading))
}

fn two_decimals(share: f64) -> String {
    format!("{:.2} %", 100.0 * share)
}

fn entries(row: &Row<'_>, varying: &[&Parameter], columns: &[&(&str, Read)], has_ranks: bool) -> Vec<Entry> {
    let mut entries = vec![word(&row.first.cell), word(&row.first.system)];
    entries.extend(varying.iter().map(|parameter| number((parameter.read)(row.first))));
    entries.extend(columns.iter().map(|(_, read)| read(row)));
    entries.extend(has_ranks.then(|| rank(row)));
    entries
}

/// The parameters that all these cells share, in words: `values of 256 B, 0 % reads, 10k keys`.
pub(crate) fn shared_parameters(cells: &[Cell]) -> String {
    let Some(first) = cells.first() else { return String::new() };
    let is_shared =
        |parameter: &&Parameter| cells.iter().all(|cell| (parameter.read)(cell) == (parameter.read)(first));
    in_words(first, PARAMETERS.iter().filter(is_shared)).join(", ")
}

fn in_words<'a>(cell: &Cell, parameters: impl Iterator<Item = &'a Parameter>) -> Vec<String> {
    let values = parameters.map(|parameter| (parameter, (parameter.read)(cell)));
    let present = values.filter(|(_, value)| !value.is_empty());
    present
        .map(|(parameter, value)| format!("{}{value}{}", parameter.caption.0, parameter.caption.1))
        .collect()
}

fn caption(rows: &[Row<'_>], shared: &[&Parameter]) -> String {
    let Some(first) = rows.first() else { return String::new() };
    let mut parts = in_words(first.first, shared.iter().copied());
    let repeats = rows.iter().map(|row| row.repeats);
    let (fewest, most) = (repeats.clone().min().unwrap_or(0), repeats.max().unwrap_or(0));
    let range = if fewest == most { fewest.to_string() } else { format!("{fewest} to {most}") };
    parts.push(if most > 1 {
        format!("median and min–max of {range} repeats")
    } else {
        "one repeat".to_owned()
    });
    parts.join(", ")
}

fn switch(cell: &Cell, name: &str) -> String {
    cell.switches.get(name).cloned().unwrap_or_default()
}

fn switches(cell: &Cell) -> String {
    let others = cell
        .switches
        .iter()
        .filter(|(name, _)| ![REPLICA_SITES, CLIENT_SITE, DISTANCES, OBJECTIVE].contains(&&name[..]));
    others.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

/// The text of a parameter; empty for systems that do not have it, where `value` is 0.
fn unless_zero(value: u64, text: impl Fn() -> String) -> String {
    if value == 0 { String::new() } else { text() }
}

fn throughput(row: &Row<'_>) -> Entry {
    over_floor(spread(row.throughput_per_s, count), row.throughput_over_floor)
}

fn p50(row: &Row<'_>) -> Entry {
    over_floor(spread(row.p50_ns, nanoseconds), row.p50_over_floor)
}

/// Adds the ratio to the floor: `12.3k (0.45×)`.
fn over_floor(mut entry: Entry, over: Option<f64>) -> Entry {
    entry.value.extend(over.map(|over| format!(" ({})", ratio(over))));
    entry
}

fn figure(row: &Row<'_>, value: fn(&Cell) -> Option<f64>, form: fn(f64) -> String) -> Entry {
    spread(row.spread(value), form)
}

/// A count that is usually 0. It is absent then, so that most tables do without its column.
fn if_any(row: &Row<'_>, value: fn(&Cell) -> Option<u64>) -> Entry {
    spread(row.spread(|cell| value(cell).map(|value| value as f64)).filter(|spread| spread.max > 0.0), count)
}

fn spread(spread: Option<Spread>, form: fn(f64) -> String) -> Entry {
    let detail = spread.map_or_else(String::new, |spread| range(spread.min, spread.max, form));
    Entry { detail, ..number(or_absent(spread.map(|spread| spread.median), form)) }
}

fn nanos(time: Option<u64>) -> Option<f64> {
    time.map(|ns| ns as f64)
}

/// The figures of gossip in a study, which has no number of keys. Beside other stores they are left to the files.
fn studied(cell: &Cell) -> Option<&Gossip> {
    cell.gossip.as_ref().filter(|_| cell.keys == 0)
}

fn gossip(row: &Row<'_>, value: fn(&Gossip) -> Option<f64>, form: fn(f64) -> String) -> Entry {
    spread(row.spread(|cell| value(studied(cell)?)), form)
}

/// The median over repeats of the medians, with the lowest 5th and the highest 95th percentile.
fn quartet(row: &Row<'_>, of: fn(&Gossip) -> Option<Quartet>, form: fn(f64) -> String) -> Entry {
    let spread_of = |value: fn(Quartet) -> f64| row.spread(|cell| of(studied(cell)?).map(value));
    let (low, middle, high) = (spread_of(|q| q.p05), spread_of(|q| q.p50), spread_of(|q| q.p95));
    let whole = middle.zip(low.zip(high)).map(|(middle, (low, high))| Spread {
        median: middle.median,
        min: low.min,
        max: high.max,
    });
    spread(whole, form)
}

/// The share of events among trials in all repeats, with Wilson's interval of 95 %.
fn share(row: &Row<'_>, of: fn(&Cell) -> Option<(u64, u64)>) -> Entry {
    let counts = row.cells.iter().filter_map(|cell| of(cell));
    let Some((events, trials)) =
        counts.reduce(|a, b| (a.0 + b.0, a.1 + b.1)).filter(|(_, trials)| *trials > 0)
    else {
        return number(ABSENT);
    };
    let (low, high) = wilson(events, trials, Z_95);
    Entry { detail: range(low, high, percent), ..number(percent(events as f64 / trials as f64)) }
}

fn validity(row: &Row<'_>) -> Entry {
    let reason = |(reason, repeats): (&Reason, &usize)| {
        if row.repeats == 1 {
            reason.name().to_owned()
        } else {
            format!("{} {repeats}/{}", reason.name(), row.repeats)
        }
    };
    let mut detail: Vec<String> = row.reasons.iter().map(reason).collect();
    if row.validity != Validity::Valid && detail.is_empty() {
        detail.push("no reason given".to_owned());
    }
    Entry { detail: detail.join("\n"), ..word(row.validity.name()) }
}

fn rank(row: &Row<'_>) -> Entry {
    let place = row.rank.map(|rank| format!("{}{}", rank.place, if rank.tied { "=" } else { "" }));
    number(place.unwrap_or_else(|| if row.is_floor() { "floor".to_owned() } else { or_absent(None, count) }))
}

/// An entry with a text.
pub fn word(text: impl Into<String>) -> Entry {
    Entry { value: text.into(), ..Entry::default() }
}

/// An entry with a number in its final form.
pub fn number(text: impl Into<String>) -> Entry {
    Entry { is_number: true, ..word(text) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{any_cell, cell, cell_of};

    #[test]
    fn a_parameter_has_a_column_only_if_its_value_varies() {
        let layout = Layout::of(&[cell()]);
        assert!(!layout.headings.iter().any(|heading| heading == "value"));
        assert_eq!(
            layout.caption,
            "values of 256 B, 0 % reads, 10k keys, chosen uniform, 4 connections, one repeat"
        );
        let mut other = cell_of("raft", 1, 10.0);
        (other.cell, other.value_bytes) = ("saturated/value_bytes=1024".into(), 1024);
        let layout = Layout::of(&[cell(), other]);
        assert!(layout.headings.iter().any(|heading| heading == "value"));
        assert!(layout.caption.starts_with("0 % reads"), "{}", layout.caption);
    }

    #[test]
    fn the_table_of_no_cells_is_empty() {
        let layout = Layout::of(&[]);
        assert_eq!((layout.rows.len(), layout.caption.as_str()), (0, ""));
    }

    proptest! {
        #[test]
        fn every_row_has_an_entry_for_each_heading(cells in proptest::collection::vec(any_cell(), 0..6)) {
            let layout = Layout::of(&cells);
            prop_assert!(layout.rows.iter().all(|row| row.len() == layout.headings.len()));
            crate::table::render(&layout, Some(100));
            crate::markdown::table(&layout);
        }
    }
}
