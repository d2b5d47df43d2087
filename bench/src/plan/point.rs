//! One cell after expansion: one system under one load.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use qlab_loadgen::arrivals::{Load as Offered, Spacing};
use qlab_loadgen::keys::KeyDistribution;
use qlab_loadgen::mix::Mix;
use qlab_loadgen::sizes::ValueSizes;
use qlab_node::entry::{Configured, Entry, Variant};
use qlab_os::model::Disk;
use qlab_report::analysis::objective::Objective;
use qlab_report::format::by_size::VALUE_MIX;
use qlab_report::format::cell::{OBJECTIVE, ROTATING_ROLES, UNKNOWN_DURABILITY};
use qlab_report::format::congestion::CONGESTION;
use qlab_report::format::groups::{GROUPS, NO_COMMON_ORDER};
use qlab_report::format::place::{Place, Step};
use qlab_report::format::prediction::Doubled;
use qlab_report::{Durability, Verdict};
use qlab_system::{Eventual, OptionsError};
use qlab_transport::Congestion;

use super::Random;
use super::scalar::option_value;
use super::{
    EmulatedDisk, Factor, Fault, Kind, Load, Machine, Placement, Preset, Running, Scalar, Schedule, Sites,
    Slo, Subject, System,
};
use crate::registry::Registry;

/// Characters that would break the tables and the tags of histograms.
pub(super) const NOT_IN_NAMES: [char; 4] = [' ', ',', '|', '\n'];
/// Stands for the system's default number of replicas until the point is complete.
pub(super) const REPLICAS_UNSET: u32 = 0;
/// The usual load of the measurement with an overload after a search, as a share of the capacity. Twice this share is offered meanwhile.
const BEFORE_OVERLOAD: f64 = 0.75;
/// When the overload begins, and how long it lasts.
const OVERLOAD_START: Duration = Duration::from_millis(500);
const OVERLOAD_DURATION: Duration = Duration::from_secs(2);
/// Duration of the measurement: the system has time to answer its backlog.
pub(super) const OVERLOAD_MEASURE: Duration = Duration::from_secs(8);

/// One system under one load: what is measured once in every round.
#[derive(Clone, Debug, PartialEq)]
pub struct Point {
    /// The cell's name and what varies in it; equal for systems that are compared.
    pub cell: String,
    /// Where in the plan it stands. `cell` is the name of this place.
    pub place: Place,
    /// The system under test.
    pub system: System,
    /// Number of replica processes; always 1 for the unreplicated server, whatever the plan sets for other systems.
    pub replicas: u32,
    /// Number of the independent groups among which the keys are divided, 1 to 64. Each replica has a process for each.
    pub groups: u16,
    /// What an acknowledged write survives.
    pub durability: Durability,
    /// `None` for the real disk.
    pub(crate) disk: Option<EmulatedDisk>,
    /// The times and limits of that disk for each replica, once a run has read or calibrated them.
    pub(crate) disks: Vec<Disk>,
    /// The workload that the plan names. Its parameters are in the other fields.
    pub preset: Option<Preset>,
    /// Bytes of the values.
    pub values: ValueSizes,
    /// Shares of the kinds of operations.
    pub mix: Mix,
    /// Number of keys.
    pub keys: u32,
    /// How keys are chosen.
    pub key_distribution: KeyDistribution,
    /// How requests arrive.
    pub load: Load,
    /// The cell to which a load such as `open:10%` refers: it offers that share of the lowest throughput there, in the same round. It is
    /// measured last in its round.
    pub percent_of: Option<String>,
    /// Like `percent_of`, but each system is offered that share of its own throughput in the named cell.
    pub(crate) percent_of_own: bool,
    /// The objective of the search to which this load belongs; `None` if no capacity is searched.
    pub objective: Option<Objective>,
    /// Client connections to each group.
    pub connections: u32,
    /// The timeout of clients; `None` for the one that suits the faults and the distances.
    pub(crate) client_timeout_ms: Option<u64>,
    /// Most operations in one request.
    pub pack: u32,
    /// Microseconds for which an open loop gathers arrivals.
    pub(crate) gather_us: u64,
    /// The cell is measured only in so many first rounds. The flags `--repeats` and `--precision` lift this limit.
    pub(crate) rounds_max: Option<u32>,
    /// The length of the cell's turns, in a plan that has turns. The flag `--turns` replaces it.
    pub(crate) turn_length: Option<Duration>,
    /// The length of the cell's warm-up, instead of the plan's. The flag `--warmup` replaces it.
    pub(crate) warmup_length: Option<Duration>,
    /// The length of the cell's measurements, instead of the plan's; not for a capacity. The flag `--measure` replaces it.
    pub(crate) measure_length: Option<Duration>,
    /// As it was given. The mix of a complete point has it.
    pub(crate) delete_fraction: f64,
    /// The same for the read-modify-writes; `None` for those of the workload.
    pub(crate) cas_fraction: Option<f64>,
    /// Whether `perf` samples its replicas and load generators.
    pub(crate) is_profiled: bool,
    /// Microseconds for which idle replicas look for news before they sleep.
    pub spin_us: u64,
    /// The largest datagram; `None` for all that the path carries.
    pub datagram_bytes: Option<u16>,
    /// The congestion controller of replicas and clients.
    pub congestion: Congestion,
    /// Load generators that share the load.
    pub generators: u32,
    /// The place of each one's host machine; none if they are threads of this program.
    pub(crate) generator_places: Vec<usize>,
    /// The replicated state machine.
    pub machine: Machine,
    /// The sites of replicas and clients, as the plan names them.
    pub sites: Sites,
    /// The places of replicas and clients; `None` if everything is at one place.
    pub placement: Option<Placement>,
    /// Faults during the measurement.
    pub faults: Schedule,
    /// Set if a seed draws them.
    pub random: Option<Random>,
    /// The system's switches, such as `raft.reads`.
    pub switches: BTreeMap<String, String>,
    /// The verdict that a control must have, such as `VIOLATED`; `None` if a guarantee must hold.
    pub expected: Option<Verdict>,
    /// What every measurement must keep.
    pub slo: Slo,
    /// The command that starts a replica of the user's program.
    pub program: Option<String>,
    /// The cluster, if it already runs.
    pub running: Option<Arc<Running>>,
    /// What the modelled cluster has twice as much of.
    pub(crate) doubled: Option<Doubled>,
    /// What is measured.
    pub subject: Subject,
}

impl Point {
    /// Whether a parameter of a cell has a meaning for it.
    pub fn has(&self, key: &str) -> bool {
        let is_of_keys = ["keys", "key_distribution"].contains(&key);
        let is_void = if key == Sites::LEADER {
            self.rotates_leader()
        } else {
            is_of_keys && self.requests().is_some()
        };
        self.system.has(key, self.is_study()) && !is_void
    }

    /// Whether clients send requests.
    pub fn has_load(&self) -> bool {
        self.has("load")
    }

    /// Number of the places at which clients are, at least 1.
    pub fn client_sites(&self) -> usize {
        self.placement.as_ref().map_or(1, |placement| placement.clients.len())
    }

    /// Whether it measures how a system serves its clients.
    pub fn is_service(&self) -> bool {
        self.has_load() && !self.is_study()
    }

    /// The promise of its store, if that is eventually consistent and its options are valid.
    pub fn eventual(&self) -> Option<Eventual> {
        self.configured().ok()?.eventual
    }

    /// What follows from the options of the system.
    pub fn configured(&self) -> Result<Configured, OptionsError> {
        let configure = |entry: &Entry| (entry.configure)(&self.options(), self.replicas as usize);
        self.system.entry().map_or_else(|| Ok(Configured::default()), configure)
    }

    /// Most peers that a replica waits for before it answers.
    pub fn awaited_peers(&self) -> usize {
        let (name, replicas) = (self.system.name(), self.replicas as usize);
        Registry::installed().awaited_peers(name, &self.options(), replicas).unwrap_or_default()
    }

    /// The variant of its protocol; `None` for a system from outside.
    pub(crate) fn variant(&self) -> Option<Variant> {
        Registry::installed().variant(self.system.name(), &self.options())
    }

    /// Whether its replicas lead in turn, so that no role lasts.
    pub(crate) fn rotates_leader(&self) -> bool {
        self.variant().is_some_and(|variant| variant.rotates_leader)
    }

    /// The point of a cell without any parameter.
    pub(super) fn new(cell: String) -> Self {
        Self {
            place: Place { cell: cell.clone(), ..Place::default() },
            cell,
            system: System::DEFAULT,
            replicas: REPLICAS_UNSET,
            groups: 1,
            durability: Durability::Fdatasync,
            disk: None,
            disks: Vec::new(),
            preset: None,
            values: ValueSizes::fixed(256).expect("256 is a valid size"),
            mix: Mix::reads(0.0).expect("0 is a share"),
            keys: 10_000,
            key_distribution: KeyDistribution::Uniform,
            load: Load::Offered(Offered::Closed { outstanding: 64 }),
            percent_of: None,
            percent_of_own: false,
            objective: None,
            connections: 16,
            client_timeout_ms: None,
            pack: 1,
            gather_us: 0,
            rounds_max: None,
            turn_length: None,
            warmup_length: None,
            measure_length: None,
            delete_fraction: 0.0,
            cas_fraction: None,
            is_profiled: false,
            spin_us: 0,
            datagram_bytes: None,
            congestion: Congestion::default(),
            generators: 1,
            generator_places: Vec::new(),
            machine: Machine::default(),
            sites: Sites::default(),
            placement: None,
            faults: Schedule::default(),
            random: None,
            switches: BTreeMap::new(),
            expected: None,
            slo: Slo::default(),
            program: None,
            running: None,
            doubled: None,
            subject: Subject::Service,
        }
    }

    /// Sets the system's own defaults for parameters that are not given. `systems` are all that its cell measures.
    pub(super) fn choose_defaults(&mut self, is_given: impl Fn(&str) -> bool, systems: &[String]) {
        let is_unset = |key: &str| !is_given(key);
        self.choose_outside_defaults(is_unset);
        self.apply_workload(is_unset);
        self.choose_defaults_of_object(is_unset);
        if self.system.writes_once() && is_unset("key_distribution") && is_unset("workload") {
            self.key_distribution = KeyDistribution::Fresh;
        }
        self.choose_defaults_of_subject(&is_unset, systems);
    }

    /// The switches of the point's own system, without its name.
    pub(super) fn own_switches(&self) -> toml::Table {
        let prefix = format!("{}.", self.system);
        let own = self.switches.iter().filter_map(|(name, value)| Some((name.strip_prefix(&prefix)?, value)));
        option_table(own.map(|(name, value)| (name, &value[..])))
    }

    /// The point that offers `rate_per_s`, in the search for this one's capacity.
    pub fn at_rate(&self, rate_per_s: f64, again: bool) -> Self {
        let load = Load::Offered(Offered::Open { rate_per_s, spacing: Spacing::Poisson });
        let point = Self { load, ..self.clone() }.after(Step::Rate);
        if again { point.after(Step::Again) } else { point }
    }

    /// The point that a search for a capacity reaches by this step.
    #[must_use]
    pub fn after(mut self, step: Step) -> Self {
        self.place.steps.push(step);
        Self { cell: self.place.name(&self.load.to_string()), ..self }
    }

    /// Notes that a parameter has several values in the cell, and this one here.
    pub(super) fn vary(&mut self, key: &str, value: &Scalar) {
        self.place.varied.insert(key.to_owned(), as_one_word(&value.to_string()));
        self.cell = self.place.name("");
    }

    /// The point whose rates confirm this one's capacity, in windows of this length.
    pub(crate) fn confirming(&self, window: Duration) -> Self {
        self.clone().after(Step::Confirm(window))
    }

    /// The same point on a cluster with twice as much of a resource. It has no objectives to keep.
    pub(crate) fn doubling(&self, resource: Doubled) -> Self {
        let mut point = Self { doubled: Some(resource), slo: Slo::default(), ..self.clone() };
        point.vary(Doubled::KEY, &Scalar::Text(resource.name().to_owned()));
        point
    }

    /// The point that offers 1.5 times the capacity for a while.
    pub fn overloaded(&self, capacity_per_s: f64) -> Self {
        let point = self.at_rate(BEFORE_OVERLOAD * capacity_per_s, false);
        let fault =
            Fault { kind: Kind::Overload(Factor::TWICE), start: OVERLOAD_START, duration: OVERLOAD_DURATION };
        Self { faults: Schedule::from_iter([fault]), ..point.after(Step::Overload) }
    }

    /// Duration of the measurement in a plan with this usual duration.
    pub fn measure(&self, usual: Duration) -> Duration {
        let is_overload_after_search = self.objective.is_some() && !self.faults.is_empty();
        if is_overload_after_search { OVERLOAD_MEASURE } else { self.measure_length.unwrap_or(usual) }
    }

    /// All switches that distinguish this point from others of its system: the protocol's, the state machine's and the sites.
    pub fn all_switches(&self) -> BTreeMap<String, String> {
        let share = |share: f64| (share > 0.0).then(|| share.to_string());
        let is_range = !self.values.is_mix() && self.values.mean() < self.values.largest();
        let of_load = [
            ("program", self.program.as_deref().map(as_one_word)),
            ("cluster", self.running.as_ref().map(|_| "running".to_owned())),
            // Until the cluster has said what it is.
            (UNKNOWN_DURABILITY.0, self.running.as_ref().map(|_| UNKNOWN_DURABILITY.1.to_owned())),
            (ROTATING_ROLES.0, self.rotates_leader().then(|| ROTATING_ROLES.1.to_owned())),
            (GROUPS, (self.groups > 1).then(|| self.groups.to_string())),
            (NO_COMMON_ORDER.0, (self.groups > 1).then(|| NO_COMMON_ORDER.1.to_owned())),
            (EmulatedDisk::KEY, self.disk.as_ref().map(|disk| as_one_word(&disk.to_string()))),
            ("workload", self.preset.as_ref().map(|preset| as_one_word(&preset.name))),
            (
                CONGESTION,
                (self.congestion != Congestion::default()).then(|| self.congestion.name().to_owned()),
            ),
            ("rmw_fraction", share(self.mix.modify_fraction())),
            ("delete_fraction", share(self.mix.delete_fraction())),
            ("insert_fraction", share(self.mix.insert_fraction())),
            ("value_range", is_range.then(|| self.values.to_string())),
            (VALUE_MIX, self.values.is_mix().then(|| self.values.to_string())),
            ("profiled", self.is_profiled.then(|| true.to_string())),
        ];
        self.switches
            .clone()
            .into_iter()
            .chain(of_load.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))))
            .chain(self.machine.switches())
            .chain(self.sites.switches())
            .chain(self.objective.map(|objective| (OBJECTIVE.to_owned(), objective.to_string())))
            .chain(self.client_timeout_ms.map(|ms| ("client_timeout_ms".to_owned(), ms.to_string())))
            .chain(self.doubled.map(|resource| (Doubled::KEY.to_owned(), resource.name().to_owned())))
            .chain((self.pack > 1).then(|| ("pack".to_owned(), self.pack.to_string())))
            .chain((self.gather_us > 0).then(|| ("gather_us".to_owned(), self.gather_us.to_string())))
            .chain((self.spin_us > 0).then(|| ("spin_us".to_owned(), self.spin_us.to_string())))
            .chain(self.datagram_bytes.map(|bytes| ("datagram_bytes".to_owned(), bytes.to_string())))
            .chain((self.generators > 1).then(|| ("generators".to_owned(), self.generators.to_string())))
            .collect()
    }
}

/// The switches of a system as its configuration reads them: `limits.commands_max` is a key of the table `limits`.
pub(super) fn option_table<'a>(switches: impl IntoIterator<Item = (&'a str, &'a str)>) -> toml::Table {
    let mut options = toml::Table::new();
    for (name, value) in switches {
        let value = option_value(value);
        let Some((outer, name)) = name.split_once('.') else {
            options.insert(name.to_owned(), value);
            continue;
        };
        if let toml::Value::Table(inner) = options.entry(outer).or_insert_with(|| toml::Table::new().into()) {
            inner.insert(name.to_owned(), value);
        }
    }
    options
}

/// A command or a path in the form that names of cells and switches can have.
fn as_one_word(text: &str) -> String {
    text.replace(NOT_IN_NAMES, "_")
}
