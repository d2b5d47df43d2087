//! Where the time of requests went: the stages of the median request and of the slowest 1 %, and the causes of the latter.

use std::collections::BTreeMap;
use std::io::BufRead;

use serde::{Deserialize, Serialize};

use crate::analysis::rows::order;
use crate::format::numbers::nanoseconds;
use crate::{Cell, CellKey};

/// A p99 of at least so many medians gets a sentence.
const FAR_ABOVE: u64 = 4;
/// Least share of stolen time that a sentence mentions.
const STOLEN_SHARE_MIN: f64 = 0.01;

/// The latency of a row, divided. It comes from a sample of the answered reads and writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tail {
    /// Number of requests in the sample.
    pub traced: u64,
    /// The mean stages of the requests from the 45th to the 55th percentile that are within 10 % of the median.
    pub median_ns: Stages,
    /// The mean stages of the requests from the 99th percentile on.
    pub slowest_ns: Stages,
    /// The mean response time of the slowest 1 % of all operations, by the histogram. The stages of the slowest add up to about this.
    pub slowest_mean_ns: u64,
    /// The time of the slowest by cause.
    pub shares: Shares,
}

/// The stages of a request, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stages {
    /// From the intended start to the first send.
    pub generator: u64,
    /// From there until the replica that answers has read the request, and the way back. Socket queues and retries count here.
    pub network: u64,
    /// Until the leader has put the request into an entry; 0 without a log, and for reads that need no entry.
    pub batch: u64,
    /// Until the replica's own record is durable; 0 if the answer did not wait for that.
    pub journal: u64,
    /// Until the replica begins the burst in which it answers. A second sync of its own, as in CASPaxos, counts here.
    pub quorum: u64,
    /// Until the answer is queued.
    pub execution: u64,
}

impl Stages {
    /// The stages for people, in the order of [`lengths`](Self::lengths).
    pub const NAMES: [&str; 6] = [
        "load generator",
        "network, socket",
        "waiting for a batch",
        "journal",
        "quorum",
        "execution, answer",
    ];

    /// The stages with these lengths.
    pub const fn of([generator, network, batch, journal, quorum, execution]: [u64; 6]) -> Self {
        Self { generator, network, batch, journal, quorum, execution }
    }

    /// The lengths, in the order in which a request passes the stages.
    pub const fn lengths(&self) -> [u64; 6] {
        [self.generator, self.network, self.batch, self.journal, self.quorum, self.execution]
    }
}

/// What requests waited for, in whichever stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// A replica synced its journal. What no stall explains of the stage `journal` counts here, too.
    Disk,
    /// Messages were on their way, or no stall explains the wait for them.
    Network,
    /// A process waited for a processor or computed, or the host machine stood still, or the load generator was late for no other reason.
    Processor,
    /// A replica made or restored a snapshot. Writing it counts as `disk`.
    Snapshot,
    /// No stall explains the wait, and replicas elected a leader before the answer.
    Election,
    /// The client had to send the request again, without an election.
    Retry,
    /// A replica read no requests, because too many were in progress.
    Backlog,
}

impl Cause {
    /// All causes, each with the words that follow its share in a sentence.
    pub const ALL: [(Self, &'static str); 7] = [
        (Self::Disk, "in journal syncs"),
        (Self::Network, "in the network"),
        (Self::Processor, "waiting for a processor or computing"),
        (Self::Snapshot, "in snapshots"),
        (Self::Election, "in elections"),
        (Self::Retry, "waiting to be sent again"),
        (Self::Backlog, "behind other requests"),
    ];
}

/// The share of each [`Cause`], 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each field is named after its cause")]
pub struct Shares {
    pub disk: f64,
    pub network: f64,
    pub processor: f64,
    pub snapshot: f64,
    pub election: f64,
    pub retry: f64,
    pub backlog: f64,
}

impl Shares {
    /// The shares of these times, which are in the order of [`Cause::ALL`]. They are rounded to thousandths.
    pub fn of(times_ns: [u64; Cause::ALL.len()]) -> Self {
        let all_ns = times_ns.iter().sum::<u64>().max(1) as f64;
        let [disk, network, processor, snapshot, election, retry, backlog] =
            times_ns.map(|ns| (1000.0 * ns as f64 / all_ns).round() / 1000.0);
        Self { disk, network, processor, snapshot, election, retry, backlog }
    }

    /// The causes with their shares, the largest first.
    pub fn ranked(&self) -> Vec<(Cause, f64)> {
        let Self { disk, network, processor, snapshot, election, retry, backlog } = *self;
        let shares = [disk, network, processor, snapshot, election, retry, backlog];
        let mut ranked: Vec<_> = Cause::ALL.iter().map(|(cause, _)| *cause).zip(shares).collect();
        ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
        ranked
    }
}

/// What happened during one measurement: a line of `courses.jsonl`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Course {
    /// [`Cell::system`].
    pub system: String,
    /// [`Cell::cell`].
    pub cell: String,
    /// [`Cell::round`].
    pub round: u32,
    /// For each of a number of equal parts of the window, the longest response time of the answered operations that were due in it,
    /// in microseconds; 0 without any.
    pub slowest_us: Vec<u64>,
    /// The replicas that ran at the end.
    pub replicas: Vec<ReplicaTimes>,
    /// The elections, the snapshots and the slowest syncs.
    pub marks: Vec<Mark>,
}

impl Course {
    /// The row of `cells.csv` that it belongs to.
    pub fn key(&self) -> CellKey {
        CellKey { cell: self.cell.clone(), system: self.system.clone(), round: self.round }
    }
}

/// The times of one replica, from the start of the window until the load has ended. `None` if it had no such time, or cannot know it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaTimes {
    /// Number of the replica.
    pub replica: u16,
    /// The median time of a sync, in nanoseconds.
    pub sync_p50_ns: Option<u64>,
    /// The 99th percentile of that time.
    pub sync_p99_ns: Option<u64>,
    /// The longest time of a sync.
    pub sync_max_ns: Option<u64>,
    /// Time for which its main thread was ready and had no processor, in nanoseconds.
    pub processor_wait_ns: Option<u64>,
}

/// Something that a replica did in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// What it did.
    pub kind: MarkKind,
    /// Number of the replica.
    pub replica: u16,
    /// When it began, in microseconds from the start of the window.
    pub at_us: u64,
    /// How long it took, in microseconds; 0 for an election.
    pub length_us: u64,
}

/// What a [`Mark`] shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MarkKind {
    /// A slow sync of the journal.
    Sync,
    /// A snapshot was made or restored.
    Snapshot,
    /// The replica became a candidate or the leader.
    Election,
}

/// Reads `courses.jsonl`.
pub fn read_courses(input: impl BufRead) -> Result<Vec<Course>, serde_json::Error> {
    serde_json::Deserializer::from_reader(input).into_iter().collect()
}

/// The rounds of each cell and system that have a [`Tail`], in the order of tables.
pub(crate) fn rounds(cells: &[Cell]) -> Vec<Vec<&Cell>> {
    let mut groups: BTreeMap<_, Vec<&Cell>> = BTreeMap::new();
    for cell in cells.iter().filter(|cell| cell.tail.is_some()) {
        groups.entry((order(&cell.cell), &cell.system)).or_default().push(cell);
    }
    groups.into_values().collect()
}

/// A sentence for each row of a table whose p99 is far above its median, one on each line. It is about the round with the median p99.
/// Closed loops have none: their tables show no latency.
pub fn sentences(cells: &[Cell]) -> String {
    let sentence = |(cell, causes): (&Cell, String)| {
        let p99 = nanoseconds(cell.response_ns.p99? as f64);
        Some(format!("{} {}: p99 {p99}: {causes}\n", cell.system, cell.cell))
    };
    rounds(cells).into_iter().filter_map(causes).filter_map(sentence).collect()
}

/// The round with the median p99, and the causes of that p99 in words, if it is far above the median of an open loop.
pub(crate) fn causes(mut rounds: Vec<&Cell>) -> Option<(&Cell, String)> {
    rounds.sort_by_key(|cell| cell.response_ns.p99);
    let cell = rounds[rounds.len() / 2];
    let (p50, p99) = cell.response_ns.p50.zip(cell.response_ns.p99)?;
    let ranked = cell.tail?.shares.ranked();
    let percent = |(cause, share): (Cause, f64)| (100.0 * share, Cause::ALL[cause as usize].1);
    let [(first, what), (second, what_else)] = [ranked[0], ranked[1]].map(percent);
    let rest = if first < 60.0 { format!(", {second:.0} % {what_else}") } else { String::new() };
    let is_withheld = |share: &f64| ranked[0].0 == Cause::Processor && *share >= STOLEN_SHARE_MIN;
    let stolen = cell.interference.stolen_share.filter(is_withheld);
    let stolen = stolen.map(|share| format!("; the hypervisor withheld {:.0} % of the time", 100.0 * share));
    let words = format!("{first:.0} % of it {what}{rest}{}", stolen.unwrap_or_default());
    (p99 >= FAR_ABOVE * p50 && !cell.is_closed_loop()).then_some((cell, words))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{searched, tail};

    #[test]
    fn only_a_p99_far_above_the_median_gets_a_sentence() {
        let row = |p99_ms, times_ns| Cell {
            load: "open:1000".into(),
            tail: Some(Tail { shares: Shares::of(times_ns), ..tail() }),
            ..searched(1_000.0, p99_ms)
        };
        let rounds = [row(90, [0, 1, 0, 0, 0, 0, 0]), row(35, [82, 8, 10, 0, 0, 0, 0]), row(2, [1; 7])];
        assert_eq!(
            sentences(&rounds),
            "raft capacity/load=open:1000: p99 35 ms: 82 % of it in journal syncs\n"
        );
        let divided = sentences(&[row(35, [40, 0, 0, 50, 0, 0, 10])]);
        assert!(divided.ends_with("50 % of it in snapshots, 40 % in journal syncs\n"), "{divided}");
        let mut even = row(1, [1; 7]);
        even.response_ns.p50 = Some(300_000);
        assert_eq!(sentences(&[even]), "");
    }
}
