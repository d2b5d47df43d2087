//! Where the time of requests went: the stages of the median request and of the slowest 1 %, and the causes of the latter.

use serde::{Deserialize, Serialize};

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
    /// A process waited for a CPU or computed, or the load generator was late for no other reason.
    Processor,
    /// A replica made or restored a snapshot. Writing it counts as `disk`.
    Snapshot,
    /// No stall explains the wait, and replicas were electing a leader.
    Election,
    /// The client had to send the request again, or had not yet found the new leader.
    Retry,
    /// A replica read no requests, because too many were in progress or its disk was far behind.
    Backlog,
    /// The host stood still.
    Pause,
}

impl Cause {
    /// All causes, each with the words that follow its share in a sentence.
    pub const ALL: [(Self, &'static str); 8] = [
        (Self::Disk, "in journal syncs"),
        (Self::Network, "in the network"),
        (Self::Processor, "waiting for a CPU or computing"),
        (Self::Snapshot, "in snapshots"),
        (Self::Election, "in elections"),
        (Self::Retry, "waiting to be sent again"),
        (Self::Backlog, "behind other requests"),
        (Self::Pause, "in pauses of the machine"),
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
    #[serde(default)]
    pub pause: f64,
}

impl Shares {
    /// The shares of these times, which are in the order of [`Cause::ALL`]. They are rounded to thousandths.
    pub fn of(times_ns: [u64; Cause::ALL.len()]) -> Self {
        let all_ns = times_ns.iter().sum::<u64>().max(1) as f64;
        let [disk, network, processor, snapshot, election, retry, backlog, pause] =
            times_ns.map(|ns| (1000.0 * ns as f64 / all_ns).round() / 1000.0);
        Self { disk, network, processor, snapshot, election, retry, backlog, pause }
    }

    /// The causes with their shares, the largest first.
    pub fn ranked(&self) -> Vec<(Cause, f64)> {
        let Self { disk, network, processor, snapshot, election, retry, backlog, pause } = *self;
        let shares = [disk, network, processor, snapshot, election, retry, backlog, pause];
        let mut ranked: Vec<_> = Cause::ALL.iter().map(|(cause, _)| *cause).zip(shares).collect();
        ranked.sort_by(|a, b| b.1.total_cmp(&a.1));
        ranked
    }
}
