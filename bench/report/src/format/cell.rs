//! One row of results: one measurement of a system under a load.

mod durability;
mod figures;
mod validity;
mod verdict;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

pub use self::{
    durability::Durability,
    figures::{Convergence, CpuByRole, Freshness, Server},
    validity::{Reason, Validity},
    verdict::Verdict,
};
use crate::format::{
    by_site::AtSite,
    by_size::AtSize,
    fault_effect,
    groups::{Busiest, GROUPS},
    pauses::Pauses,
    prediction::{self, Prediction},
    profile::OfRole,
    slo::SloTerm,
    tail::{Cause, Tail},
    turn::{Totals, Turn},
};
use crate::{Activity, Clock, FaultEffect, Gossip, Interference, Place, Quantiles};

/// The switch in which the rows of a search for a capacity name their objective.
pub const OBJECTIVE: &str = "objective";

/// The switch of a row whose durability is unknown, with its value.
pub const UNKNOWN_DURABILITY: (&str, &str) = ("durability", durability::UNKNOWN);

/// The switch of a row whose replicas lead in turn, with its value.
pub const ROTATING_ROLES: (&str, &str) = ("roles", "rotating");

/// The counter of the tries that got no lock.
pub const FAILED_TRIES_COUNTER: &str = "failed_tries";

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
    /// The same as values.
    #[serde(default)]
    pub place: Place,
    /// The round of this measurement, from 1. Systems are compared within a round.
    pub round: u32,

    /// Number of replica processes; 0 for a cluster that already runs and does not say how many members it has.
    pub replicas: u32,
    /// What a write survives once it is acknowledged. `None` if a cluster that already runs does not say so: the switch
    /// `durability` is then `unknown`, and tables, `cells.csv` and `--json` show `unknown` here.
    #[serde(with = "durability::or_unknown")]
    pub durability: Option<Durability>,
    /// Bytes of one value, on average; 0 without a load.
    pub value_bytes: u64,
    /// Share of reads among the operations, 0 to 1.
    pub read_fraction: f64,
    /// Number of keys that the load touches; 0 if it has none.
    pub keys: u64,
    /// Distribution of the keys: `uniform`, `zipf:0.99`, `latest`; empty without keys.
    #[serde(default)]
    pub key_distribution: String,
    /// The load as written in the plan: `closed:64`, `saturate`, `open:20000`, `open:20000/constant`, `open:10%`; empty if there was none.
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
    /// The growth of the counters that the protocol declares, of all replicas together during the window.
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
    #[serde(flatten, with = "fault_effect::json")]
    pub faults: Vec<FaultEffect>,
    /// The response times of reads.
    #[serde(default)]
    pub read_ns: Quantiles,
    /// The response times of writes and read-modify-writes.
    #[serde(default)]
    pub write_ns: Quantiles,
    /// `None` unless the members of a product have reported these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<Server>,
    /// Empty if the clients have no sites.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_site: Vec<AtSite>,
    /// Empty if its window was continuous. `cells.csv` has no such column: they are in `turns.csv`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub turns: Vec<Turn>,
    /// [`set_turns`](Self::set_turns) derives it from the turns. A `cells.csv` without its folder has only this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_turns: Option<Totals>,
    /// The outstanding requests that the load `saturate` has found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outstanding: Option<u32>,
    /// Operations for each UDP datagram that a replica has received; `None` for products and programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ops_per_datagram: Option<f64>,
    /// The highest use of a group, a process, a machine, a journal and a link.
    #[serde(default, skip_serializing_if = "Busiest::is_unknown")]
    pub busiest: Busiest,
    /// The replica that leads each group at the end; empty with one group, and where no leader lasts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub group_leaders: Vec<Option<u16>>,
    /// The highest share of the window in which a process had a full congestion window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub congested_share: Option<f64>,
    /// The share that a hypervisor withheld from a fixed probe after a window with much stolen time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probed_stolen_share: Option<f64>,
    /// Empty unless the sizes of the values are a mix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_size: Vec<AtSize>,
    /// Empty unless the row is profiled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub profile: Vec<OfRole>,
    /// The share of the answered reads that found no value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty_reads_share: Option<f64>,
    /// The share of the answered compare-and-sets that wrote nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_swaps_share: Option<f64>,
    /// The position of each varied value in the list of its parameter.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub positions: BTreeMap<String, u32>,
    /// The terms of its SLO.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slo: Vec<SloTerm>,
    /// The version of the system's own code, if that is a library or an outsider's protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// When the host machines stood still.
    #[serde(flatten)]
    pub pauses: Pauses,
    /// `None` if the row was measured.
    #[serde(flatten, with = "prediction::json")]
    pub prediction: Option<Prediction>,
}

impl Cell {
    /// Operations without a result: refused, never sent or given up.
    pub const fn failed(&self) -> u64 {
        self.errors.saturating_add(self.unknown)
    }

    /// The operations without a result, and all operations; `None` if there were none at all.
    pub fn failures(&self) -> Option<(u64, u64)> {
        let answered = self.service_ns.count as f64 * self.operations_per_request.unwrap_or(1.0);
        let all = self.failed().saturating_add(answered as u64);
        (all > 0).then_some((self.failed(), all))
    }

    /// The share of the operations without a result; 0 without operations.
    pub fn failed_share(&self) -> f64 {
        self.failures().map_or(0.0, |(failed, all)| failed as f64 / all as f64)
    }

    /// A name that rows share if they differ only in their rates; `None` if the load does not vary.
    pub(crate) fn series(&self) -> Option<String> {
        let spacing = if self.load.ends_with(CONSTANT) { CONSTANT } else { "" };
        Some(self.place.without_rate()?.name("") + spacing)
    }

    /// Whether it has the same parameters as another row, apart from the load and the faults.
    pub(crate) fn differs_only_in_load(&self, other: &Self) -> bool {
        let parameters = |it: &Self| {
            let mut switches = it.switches.clone();
            switches.remove(OBJECTIVE);
            let requests =
                (it.value_bytes, it.read_fraction, it.keys, it.key_distribution.clone(), it.connections);
            (requests, it.replicas, it.durability, switches)
        };
        parameters(self) == parameters(other)
    }

    /// Gives it these turns, and their totals.
    pub fn set_turns(&mut self, turns: Vec<Turn>) {
        self.in_turns = Totals::of(&turns);
        self.turns = turns;
    }

    pub(crate) fn is_in_turns(&self) -> bool {
        self.in_turns.is_some()
    }

    /// The time in which its operations were counted. Turns may take more or less than was planned.
    pub(crate) fn window_ms(&self) -> f64 {
        self.in_turns.map_or(self.measure_ms as f64, |it| it.length_ns as f64 / 1e6)
    }

    /// Whether its replicas lead in turn.
    pub(crate) fn rotates_leader(&self) -> bool {
        self.switches.get(ROTATING_ROLES.0).is_some_and(|roles| roles == ROTATING_ROLES.1)
    }

    /// Whether an option sets its batch size.
    pub(crate) fn limits_batches(&self) -> bool {
        self.switches.keys().any(|name| name.ends_with(".entry_requests"))
    }

    pub(crate) fn groups(&self) -> u32 {
        self.switches.get(GROUPS).and_then(|it| it.parse().ok()).unwrap_or(1)
    }

    /// Sets what a write survives, and the switch that says if that is unknown.
    pub fn set_durability(&mut self, durability: Option<Durability>) {
        let (name, value) = UNKNOWN_DURABILITY;
        self.durability = durability;
        match durability {
            Some(_) => self.switches.remove(name),
            None => self.switches.insert(name.to_owned(), value.to_owned()),
        };
    }

    pub(crate) fn durability_name(&self) -> &'static str {
        self.durability.map_or(durability::UNKNOWN, Durability::name)
    }

    /// The JSON form, in which metrics have their places.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        serde_json::to_value(self).expect("a cell can always be written as JSON")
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

    /// Whether it measures how a system serves clients. A study of gossip or of clocks has neither keys nor a workload.
    pub(crate) fn is_service(&self) -> bool {
        self.keys > 0 || self.switches.contains_key("workload")
    }

    /// Whether it is a study of gossip among simulated nodes.
    pub(crate) fn is_simulated(&self) -> bool {
        self.switches.get("gossip.simulated_nodes").is_some_and(|nodes| nodes != "0")
    }

    /// Whether its number of outstanding requests was searched for the highest throughput.
    pub(crate) fn is_saturating(&self) -> bool {
        self.load == "saturate"
    }

    /// Whether clients wait for replies before they send more.
    pub fn is_closed_loop(&self) -> bool {
        self.load.starts_with("closed:") || self.is_saturating()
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

/// Explains the reasons for doubt about these rows, one on each line.
pub fn doubts<'a>(cells: impl Iterator<Item = &'a Cell>) -> String {
    let reasons: BTreeSet<Reason> = cells.flat_map(|cell| cell.reasons.iter().copied()).collect();
    reasons.into_iter().map(|reason| format!("{}: {}\n", reason.name(), reason.meaning())).collect()
}
