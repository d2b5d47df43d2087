//! One row of results: one measurement of a system under a load.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
};

use serde::{Deserialize, Serialize};

use crate::format::{
    added::{Added, is_counter},
    tail::{Cause, Tail},
};
use crate::{Activity, Clock, FaultEffect, Gossip, Interference, Place, Quantiles};

/// The switch in which the rows of a search for a capacity name their objective.
pub const OBJECTIVE: &str = "objective";

/// The switch of a row whose durability is unknown, with its value.
#[doc(hidden)]
pub const UNKNOWN_DURABILITY: (&str, &str) = ("durability", "unknown");

/// Ends an open loop whose operations have equal distances.
const CONSTANT: &str = "/constant";

/// One measurement of one system under one load. Field names carry their units and are a contract with readers of `--json` and of
/// `cells.csv`. `None` (`null`, an empty CSV field) means that the value could not be measured; it is never written as 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cell {
    /// Name of the system under test, as on the command line.
    pub system: String,
    /// The plan's cell with its varying parameters, such as `reads/raft.reads=lease`. It is equal for all systems that are
    /// compared in it. It never contains a space, a comma or `|`.
    pub cell: String,
    /// The same as values. Read it with [`place`](Self::place()), which also serves the formats without it.
    #[serde(default)]
    pub place: Place,
    /// The round of this measurement, from 1. Systems are compared within a round.
    pub round: u32,

    /// Number of replica processes; 0 for a cluster that already runs and does not say how many members it has.
    pub replicas: u32,
    /// What a write survives once it is acknowledged. If a cluster that already runs does not say so, this is the class that promises
    /// nothing, the switch `durability` is `unknown`, and tables, `cells.csv` and `--json` show `unknown` here.
    pub durability: Durability,
    /// Bytes of one value; 0 without a load.
    pub value_bytes: u64,
    /// Share of reads among the operations, 0 to 1.
    pub read_fraction: f64,
    /// Number of keys that the load touches; 0 if it has none.
    pub keys: u64,
    /// Distribution of the keys: `uniform`, `zipf:0.99`, `latest`; empty without keys.
    #[serde(default)]
    pub key_distribution: String,
    /// The load as written in the plan: `closed:64`, `open:20000`, `open:20000/constant`, `open:10%`; empty if there was none.
    #[serde(default)]
    pub load: String,
    /// Number of client connections.
    pub connections: u32,
    /// Warm-up time before the measurement, in milliseconds.
    pub warmup_ms: u64,
    /// Measured time, in milliseconds.
    pub measure_ms: u64,
    /// Seed of the load.
    pub seed: u64,
    /// Protocol switches by name, such as `raft.reads` to `lease`. Names and values are never empty.
    #[serde(default)]
    pub switches: BTreeMap<String, String>,
    /// The scheduled faults, such as `kill-leader@2s/1s,loss@5s/1s`; `None` without faults.
    #[serde(default)]
    pub fault_schedule: Option<String>,

    /// Site of the leader during the measurement; `None` without sites, and if no replica led for the whole time.
    #[serde(default)]
    pub leader_site: Option<String>,
    /// Median response time that follows from the distances between sites alone; `None` without sites, and where it is not certain.
    #[serde(default)]
    pub expected_p50_ns: Option<u64>,

    /// Operations scheduled per second; `None` for a closed loop, which has no schedule.
    pub offered_per_s: Option<f64>,
    /// Operations answered per second.
    pub throughput_per_s: Option<f64>,
    /// Time from the intended start to the reply.
    pub response_ns: Quantiles,
    /// Time from the sending to the reply.
    pub service_ns: Quantiles,
    /// Time from the intended start to the sending: the delay that the generator itself added.
    pub lag_ns: Quantiles,
    /// Operations that were refused, that certainly failed, or that were due and never sent.
    pub errors: u64,
    /// Operations whose outcome stays unknown: they timed out, or the end of the run cut them off.
    pub unknown: u64,
    /// Commands that clients sent again, from the start of the window on.
    #[serde(default)]
    pub retries: Option<u64>,
    /// Commands that a replica refused as busy in that time.
    #[serde(default)]
    pub refusals: Option<u64>,
    /// Times that a connection left its replica for another one in that time.
    #[serde(default)]
    pub redirects: Option<u64>,
    /// In a search for a capacity, the quantile of the response time that the objective limits; `None` if there are too few samples.
    #[serde(default)]
    pub objective_ns: Option<u64>,

    /// Processor time of all processes per operation, in microseconds.
    pub cpu_us_per_op: Option<f64>,
    /// Processor time per operation by role.
    #[serde(default)]
    pub cpu_us_per_op_by_role: CpuByRole,
    /// Operations that a request carried on average; `None` for systems without requests.
    #[serde(default)]
    pub operations_per_request: Option<f64>,
    /// Disk syncs of all replicas per operation.
    pub fsyncs_per_op: Option<f64>,
    /// Messages between replicas and with clients, per operation.
    pub messages_per_op: Option<f64>,
    /// Bytes of those messages, per operation.
    pub bytes_per_op: Option<f64>,
    /// Signatures that all replicas made and verified, per operation; `None` for systems without signatures.
    #[serde(default)]
    pub signatures_per_op: Option<f64>,

    /// Peak of the resident memory of the largest replica; `None` for other programs, and if a replica was killed.
    #[serde(default)]
    pub memory_peak_bytes: Option<u64>,
    /// What all replicas together did during the window; `None` like the memory.
    #[serde(default)]
    pub activity: Option<Activity>,
    /// The growth of the counters that the protocol declares, of all replicas together during the window. In Rust, the map also has
    /// the figures of `read_ns`, `write_ns` and `server`, under keys such as `read_ns.p99`.
    #[serde(default)]
    pub counters: BTreeMap<String, u64>,

    /// Messages of a write by the protocol's formula, where operations do not share messages; `None` elsewhere.
    #[serde(default)]
    pub expected_messages_per_op: Option<f64>,
    /// Disk syncs of a write by the protocol's formula; `None` like the messages.
    #[serde(default)]
    pub expected_fsyncs_per_op: Option<f64>,
    /// Signatures of a write by the protocol's formula; `None` like the messages.
    #[serde(default)]
    pub expected_signatures_per_op: Option<f64>,

    /// Requests to a quorum for each decided value, unsuccessful ones included; `None` for systems that do not decide values one
    /// by one. Without contention this is a property of the protocol.
    #[serde(default)]
    pub round_trips_per_decision: Option<f64>,

    /// Time from the sending of a lock's release until the next client in its queue learns of the grant; empty without locks.
    #[serde(default)]
    pub hand_off_ns: Quantiles,
    /// Time from the death of a lock's holder until the next client in its queue learns of the grant; empty if no holder dies.
    #[serde(default)]
    pub freed_ns: Quantiles,

    /// The guarantee of a store whose reads may be stale, and their staleness; empty for all other systems.
    #[serde(default)]
    pub freshness: Freshness,

    /// Time from a write's intended start until a read at any running replica would return it or a later one. In a linearizable
    /// system it is the response time of the writes. Elsewhere it comes from a sample of the keys.
    #[serde(default)]
    pub visible_ns: Quantiles,
    /// How the replicas of an eventually consistent store became equal; empty for all other systems.
    #[serde(default)]
    pub convergence: Convergence,

    /// What the slowest 1 % of the requests waited for most; `None` like the next field.
    #[serde(default)]
    pub tail_cause: Option<Cause>,
    /// Where the time of requests went; `None` for other programs, for locks, and with too few requests for a 99th percentile.
    #[serde(default)]
    pub tail: Option<Tail>,

    /// What the kernels of the host machines did to the measurement.
    #[serde(default)]
    pub interference: Interference,

    /// How updates spread; `None` for systems other than gossip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gossip: Option<Gossip>,
    /// How accurate clocks were; `None` for systems other than clocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Clock>,

    /// The verdict that the plan expects, in a control that shows that violations are detected; `None` if a guarantee must hold.
    #[serde(default)]
    pub expected: Option<Verdict>,
    /// Whether the system kept its guarantee.
    pub verdict: Verdict,
    /// Number of operations on which the verdict is based.
    pub judged_ops: u64,
    /// Whether the row is a valid measurement.
    pub validity: Validity,
    /// Why the row is not valid, or may not be.
    pub reasons: Vec<Reason>,
    /// The effects of the faults, in the order of their times. `cells.csv` has no such column: they are in `faults.csv`.
    #[serde(default)]
    pub faults: Vec<FaultEffect>,
}

impl Cell {
    /// Operations without a result: refused, never sent or given up.
    pub const fn failed(&self) -> u64 {
        self.errors.saturating_add(self.unknown)
    }

    /// Where in its plan this row stands. A row that has not stored this has only its name.
    pub fn place(&self) -> Cow<'_, Place> {
        if self.place.name(&self.load) != self.cell {
            return Cow::Owned(Place::of_earlier_format(&self.cell, self.switches.contains_key(OBJECTIVE)));
        }
        Cow::Borrowed(&self.place)
    }

    /// A name that rows share if they differ only in their rates; `None` if the load does not vary.
    pub(crate) fn series(&self) -> Option<String> {
        let spacing = if self.load.ends_with(CONSTANT) { CONSTANT } else { "" };
        Some(self.place().without_rate()?.name("") + spacing)
    }

    /// The JSON form, in which metrics have their places.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let mut json = serde_json::to_value(Printed::of(self)).expect("a cell can always be written as JSON");
        if !self.knows_durability() {
            json[UNKNOWN_DURABILITY.0] = UNKNOWN_DURABILITY.1.into();
        }
        json
    }

    pub(crate) fn knows_durability(&self) -> bool {
        !self.switches.contains_key(UNKNOWN_DURABILITY.0)
    }

    /// Sets what a write survives; `None` if that is unknown.
    #[doc(hidden)]
    pub fn set_durability(&mut self, durability: Option<Durability>) {
        let (name, value) = UNKNOWN_DURABILITY;
        self.durability = durability.unwrap_or(Durability::Memory);
        match durability {
            Some(_) => self.switches.remove(name),
            None => self.switches.insert(name.to_owned(), value.to_owned()),
        };
    }

    /// Identifies this row within its run.
    pub fn key(&self) -> CellKey {
        CellKey { cell: self.cell.clone(), system: self.system.clone(), round: self.round }
    }

    /// Whether a guarantee was checked and kept, or the verdict is the one that a control must have.
    pub fn is_as_expected(&self) -> bool {
        self.expected.map_or(self.verdict.holds(), |expected| self.verdict == expected)
    }

    /// Whether this row may be used in a comparison: it is a valid measurement, and a guarantee was checked and kept.
    pub fn is_usable(&self) -> bool {
        self.validity == Validity::Valid && self.verdict.holds()
    }

    /// Whether clients wait for replies before they send more.
    pub fn is_closed_loop(&self) -> bool {
        self.load.starts_with("closed:")
    }
}

/// Identifies a row within its run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CellKey {
    /// [`Cell::cell`].
    pub cell: String,
    /// [`Cell::system`].
    pub system: String,
    /// [`Cell::round`].
    pub round: u32,
}

impl fmt::Display for CellKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} round {}", self.cell, self.system, self.round)
    }
}

/// Processor time per operation of each role, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CpuByRole {
    /// All load generators together.
    pub client: Option<f64>,
    /// The replica that orders the operations.
    pub leader: Option<f64>,
    /// The mean of the other replicas.
    pub follower: Option<f64>,
}

/// Freshness of reads. A read is stale if it misses a write that was acknowledged before the read was sent. The shares by age are
/// the curve of Bailis et al., "Probabilistically Bounded Staleness for Practical Partial Quorums" (2012): the probability that a
/// read is fresh, by the time between the acknowledgement of the last write to its key and the sending of the read.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Freshness {
    /// The guarantee, in words.
    pub promise: Option<String>,
    /// Share of stale reads, 0 to 1.
    pub stale: Option<f64>,
    /// Mean number of writes that a stale read missed.
    pub missed_writes: Option<f64>,
    /// Mean number of concurrent values that a read returned.
    pub values_per_read: Option<f64>,
    /// States sent to repair copies, by any mechanism, per operation.
    pub repairs_per_op: Option<f64>,
    /// Share of fresh reads among those sent less than 1 ms after the last write was acknowledged.
    pub below_1ms: Option<f64>,
    /// The same for reads sent after 1 ms to 2 ms.
    pub below_2ms: Option<f64>,
    /// The same for reads sent after 2 ms to 5 ms.
    pub below_5ms: Option<f64>,
    /// The same for reads sent after 5 ms to 10 ms.
    pub below_10ms: Option<f64>,
    /// The same for reads sent after 10 ms to 50 ms.
    pub below_50ms: Option<f64>,
    /// The same for all later reads.
    pub later: Option<f64>,
}

/// How the replicas of an eventually consistent store became equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Convergence {
    /// Mean number of replicas that had synced a write, or a later one, when its client got the acknowledgement.
    pub copies_at_acknowledgement: Option<f64>,
    /// Time from the end of the load until the replicas were equal, in nanoseconds.
    pub after_load_ns: Option<u64>,
    /// Time from the end of a partition, a pause or a restart until all replicas held the writes that were acknowledged before, in
    /// nanoseconds; the longest if there were several.
    pub after_fault_ns: Option<u64>,
    /// Share of the writes that were overwritten at a replica that had never held them, 0 to 1; for gossip only.
    pub overwritten: Option<f64>,
}

/// What a write survives once it is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Loss of power: the write is on stable storage.
    #[default]
    Fdatasync,
    /// The end of the process: the kernel has the write.
    Buffered,
    /// Nothing: the write is only in the memory of the process.
    #[serde(alias = "unknown")]
    Memory,
}

impl Durability {
    /// All classes, strongest first.
    pub const ALL: [Self; 3] = [Self::Fdatasync, Self::Buffered, Self::Memory];

    /// The name used in plans and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fdatasync => "fdatasync",
            Self::Buffered => "buffered",
            Self::Memory => "memory",
        }
    }
}

/// Which guarantee was checked, and whether it was kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The history is linearizable, and all replicas applied the same operations.
    Linearizable,
    /// All replicas applied the same operations. No system gets this verdict: the name is kept for programs that mention it.
    Agreement,
    /// Writes are linearizable, and none was lost. Reads may be stale, but return only values whose write had begun.
    Ordered,
    /// The replicas were compared and are equal, every value that was read was written to its key, and no acknowledged write was
    /// lost except to one that may follow it.
    Converged,
    /// No two clients held a lock at the same time, tokens followed the order of grants, and all replicas applied the same
    /// operations.
    Exclusive,
    /// The true time was within every interval that was claimed to contain it, every clock claimed a useful one, and no clock
    /// was stepped.
    Sound,
    /// No clock claimed to know the time, because no majority of its references agreed.
    Refused,
    /// The history may be correct or not: the checker's budget was spent, the final state could not be read, or operations that decide the
    /// verdict have never succeeded.
    Unknown,
    /// The history was not checked.
    #[default]
    Unchecked,
    /// A guarantee was violated.
    #[serde(rename = "VIOLATED")]
    Violated,
}

impl Verdict {
    /// The name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Agreement => "agreement",
            Self::Ordered => "ordered",
            Self::Converged => "converged",
            Self::Exclusive => "exclusive",
            Self::Sound => "sound",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
            Self::Unchecked => "unchecked",
            Self::Violated => "VIOLATED",
        }
    }

    /// Whether a guarantee was checked and kept.
    pub fn holds(self) -> bool {
        matches!(
            self,
            Self::Linearizable
                | Self::Agreement
                | Self::Ordered
                | Self::Converged
                | Self::Exclusive
                | Self::Sound
        )
    }
}

/// Whether a row is a valid measurement, in ascending order of doubt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Validity {
    /// A valid measurement: no reason for doubt applies.
    Valid,
    /// A reason for doubt applies. The row is shown, and never ranked.
    Suspect,
    /// No valid measurement: it is `UNCHECKED` or `STOPPED`, or more than 1 % of the operations failed. The row is shown, and never
    /// ranked.
    #[default]
    Invalid,
}

impl Validity {
    /// The name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Valid => "VALID",
            Self::Suspect => "SUSPECT",
            Self::Invalid => "INVALID",
        }
    }
}

/// Why a row is no valid measurement, or may be none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Reason {
    /// The load generator was the bottleneck: its thread used more than 90 % of a processor.
    GeneratorBound,
    /// Requests of an open loop were sent later than they were due: the p99 of the lag is above half of that of the response time.
    LateSend,
    /// The answers in the first and the last third of the window differ by more than 20 %, beyond any difference of the operations due.
    /// Or an open loop got fewer answers than 98 % of the operations due, of which three may be in progress. Or its median response
    /// time more than doubled from the first third to the last, and grew by more than 20 ms.
    NotSteady,
    /// More than 0.1 % of the operations were refused, never sent or given up.
    Errors,
    /// Fewer than 1,000 of the requests that were due in the window were answered: too few for a p99.
    LowSamples,
    /// Other programs and the hypervisor took more than 5 % of the time of the processors that the run may use, on any host machine.
    /// The kernel threads that write the replicas' data count as other programs.
    MachineBusy,
    /// The clocks of several host machines are uncertain by more than a tenth of the median latency. In studies, it is a tenth of the
    /// median time to reach half of the nodes, or of the median bound of a clock.
    Clock,
    /// A fault struck more than 100 ms late, or not at all.
    FaultMissed,
    /// There is no verdict: the history was not checked, or the checker's budget was spent.
    Unchecked,
    /// No answer arrived for 100 ms, and for 30 times the mean time between answers; in an open loop, only if an operation waited for
    /// 100 ms. With fewer than 30 answers, 100 ms are enough if there was none at all, or if 1,000 operations were due.
    Silence,
    /// The load ended before the window did: the run was interrupted, or there was no memory for more operations.
    Stopped,
    /// The checker began before the end of the window, because the operations did not fit into memory.
    JudgeBusy,
    /// The median time until writes were visible more than doubled from the first third to the last, and grew by more than 100 ms and
    /// two rounds of gossip.
    FallsBehind,
}

impl Reason {
    /// All reasons, with their codes in files and their meaning.
    pub const ALL: [(Self, &'static str, &'static str); 13] = [
        (Self::GeneratorBound, "GENERATOR_BOUND", "the load generator was the bottleneck"),
        (
            Self::LateSend,
            "LATE_SEND",
            "requests were sent later than they were due, and their latency contains this delay",
        ),
        (
            Self::NotSteady,
            "NOT_STEADY",
            "throughput changed or did not keep up with the load, or latency grew",
        ),
        (Self::Errors, "ERRORS", "too many operations failed"),
        (
            Self::LowSamples,
            "LOW_SAMPLES",
            "fewer than 1,000 of the requests that were due in the window were answered",
        ),
        (Self::MachineBusy, "MACHINE_BUSY", "other programs used the host machine"),
        (Self::Clock, "CLOCK", "the clocks of several host machines are not known well enough"),
        (Self::FaultMissed, "FAULT_MISSED", "a fault did not happen as planned"),
        (Self::Unchecked, "UNCHECKED", "there is no verdict"),
        (Self::Silence, "SILENCE", "the system stood still"),
        (Self::Stopped, "STOPPED", "the load ended before the window did"),
        (Self::JudgeBusy, "JUDGE_BUSY", "the checker used a processor"),
        (Self::FallsBehind, "FALLS_BEHIND", "the time until writes were visible at all replicas grew"),
    ];

    /// The code in files.
    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// Explains the code to people.
    pub fn meaning(self) -> &'static str {
        Self::ALL[self as usize].2
    }
}

/// Explains the reasons for doubt about these rows, one on each line.
pub fn doubts(cells: &[Cell]) -> String {
    let reasons: BTreeSet<Reason> = cells.iter().flat_map(|cell| cell.reasons.iter().copied()).collect();
    reasons.into_iter().map(|reason| format!("{}: {}\n", reason.name(), reason.meaning())).collect()
}

/// The output of `--json` for a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Output {
    /// The folder written; `None` if no results were kept.
    pub run_dir: Option<PathBuf>,
    /// All rows.
    #[serde(serialize_with = "printed", deserialize_with = "parsed")]
    pub cells: Vec<Cell>,
}

/// A cell with its added figures beside its fields.
#[derive(Serialize, Deserialize)]
struct Printed {
    #[serde(flatten)]
    cell: Cell,
    #[serde(flatten)]
    added: Added,
}

impl Printed {
    fn of(cell: &Cell) -> Self {
        let mut printed = Self { cell: cell.clone(), added: Added::of(cell) };
        printed.cell.counters.retain(|key, _| is_counter(key));
        printed
    }
}

fn parsed<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Cell>, D::Error> {
    let whole = |Printed { mut cell, added }| {
        added.store(&mut cell);
        cell
    };
    Ok(Vec::deserialize(deserializer)?.into_iter().map(whole).collect())
}

/// Writes rows with the values that `cells.csv` has.
fn printed<S: serde::Serializer>(cells: &[Cell], serializer: S) -> Result<S::Ok, S::Error> {
    /// The fields of a cell keep their order, which those of a JSON value do not.
    #[derive(Serialize)]
    #[serde(untagged)]
    enum Row {
        Whole(Box<Printed>),
        Changed(serde_json::Value),
    }
    let row = |cell| {
        if Cell::knows_durability(cell) {
            Row::Whole(Box::new(Printed::of(cell)))
        } else {
            Row::Changed(cell.to_json())
        }
    };
    serializer.collect_seq(cells.iter().map(row))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{any_cell, cell};

    #[test]
    fn json_output_contains_all_documented_fields() {
        let json =
            serde_json::to_value(Output { run_dir: Some("results/x".into()), cells: vec![cell()] }).unwrap();
        let row = &json["cells"][0];
        for name in "system replicas durability value_bytes load offered_per_s throughput_per_s response_ns service_ns \
                     lag_ns errors unknown cpu_us_per_op fsyncs_per_op messages_per_op bytes_per_op verdict judged_ops \
                     validity reasons faults"
            .split_whitespace()
        {
            assert!(row.get(name).is_some(), "{name} is missing");
        }
        for name in ["p50", "p90", "p99", "p999", "max", "count"] {
            assert!(row["response_ns"].get(name).is_some(), "{name} is missing");
        }
        assert_eq!(json["run_dir"], "results/x");
    }

    #[test]
    fn tables_and_files_use_the_same_names() {
        Reason::ALL.iter().for_each(|(reason, name, _)| {
            assert_eq!(serde_json::to_value(reason).unwrap(), *name);
            assert_eq!(reason.name(), *name);
        });
        Durability::ALL
            .iter()
            .for_each(|class| assert_eq!(serde_json::to_value(class).unwrap(), class.name()));
        for verdict in [Verdict::Linearizable, Verdict::Unknown, Verdict::Violated] {
            assert_eq!(serde_json::to_value(verdict).unwrap(), verdict.name());
        }
        assert_eq!(serde_json::to_value(Validity::Suspect).unwrap(), Validity::Suspect.name());
    }

    #[test]
    fn fields_of_later_versions_are_ignored() {
        let mut json = serde_json::to_value(cell()).unwrap();
        json["allocations_per_op"] = 3.into();
        assert_eq!(serde_json::from_value::<Cell>(json).unwrap(), cell());
    }

    proptest! {
        #[test]
        fn a_cell_is_read_back_from_json_unchanged(cell in any_cell()) {
            let text = serde_json::to_string(&cell).unwrap();
            prop_assert_eq!(serde_json::from_str::<Cell>(&text).unwrap(), cell);
        }
    }
}
