//! `run.json`: the code, the host machine, the design and the outcome of a run.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::origin::Origin;
use crate::format::numbers::bytes;
use crate::{Cell, Limits, Validity};

/// Version of the file format.
pub const FORMAT: u32 = 16;
/// The plan's name if flags describe the cells.
pub const FLAGS: &str = "command-line";

/// The only product of formats 1 to 3. Its version also has a field of its own.
pub(super) const ETCD: &str = "etcd";

/// All data of a run except its rows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    /// Number of the format of the folder.
    pub format: u32,
    /// Name of the run and of its folder.
    pub run: String,
    /// The plan's name.
    pub plan: String,
    /// The command that started the run; may be empty in format 1.
    #[serde(default)]
    pub command: String,
    /// How the run ended.
    pub status: Status,
    /// When the run began.
    pub started: Timestamp,
    /// When the run ended.
    pub finished: Timestamp,
    /// The code that was run.
    pub code: Code,
    /// The version of each product that was measured, as its members reported it. Formats 1 to 3 lack it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: BTreeMap<String, String>,
    /// That of etcd again; `None` if it was not measured. Format 1 may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,
    /// A hash of the architecture, the CPUs and the memory nodes of `machine`, which identifies a class of hosts. Since
    /// format 10, a run with `hosts` has a hash of those and of their MTUs instead.
    pub machine_key: String,
    /// The host on which `qlab` was started.
    pub machine: Machine,
    /// The hosts of the replicas, then those of the load generators; empty if everything ran on `machine`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<Host>,
    /// State of the host before the first cell.
    pub health_before: Health,
    /// State of the host over the run.
    pub health_after: Health,
    /// What a request costs without any protocol; `None` if the run had only one round, or no system that serves clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub echo: Option<EchoCosts>,
    /// How the cells were ordered and timed.
    pub design: Design,
    /// The parameters that have several values in a cell. Each has a column `varied.NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub varied: Vec<String>,
    /// The meaning of each counter that a protocol declares, by system and name. Each name has a column `counter.NAME`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub counters: BTreeMap<String, BTreeMap<String, String>>,
    /// The round trip in milliseconds between each two emulated sites that were used, by the name of their matrix. Formats before 15 lack it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub round_trips_ms: BTreeMap<String, BTreeMap<String, f64>>,
    /// The lines of a cluster file that describe each emulated disk which was named by a cluster. Formats before 15 lack it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub disks: BTreeMap<String, String>,
    /// Number of rows by verdict, validity and reason.
    pub summary: Summary,
    /// What the run said about conditions that change its numbers, and about parts that it left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
    /// BLAKE3 hash of each other file in the folder, in hexadecimal.
    pub files: BTreeMap<String, String>,
    /// Name of the run that this one replaces.
    #[serde(default)]
    pub supersedes: Option<String>,
    /// Why this run must not be used any more; `None` if it may be used.
    #[serde(default)]
    pub withdrawn: Option<String>,
}

impl Manifest {
    pub(crate) fn set_version(&mut self, product: &str, version: &str) {
        self.versions.insert(product.to_owned(), version.to_owned());
        self.etcd_version = self.versions.get(ETCD).cloned();
    }

    /// Whether a system is a product, even if its version is unknown.
    pub(crate) fn is_product(&self, system: &str) -> bool {
        system == ETCD || self.versions.contains_key(system)
    }

    /// Whether tables may include this run: it is complete and was not withdrawn.
    pub fn is_usable(&self) -> bool {
        self.status == Status::Complete && self.withdrawn.is_none()
    }

    /// The host machines of replicas and load generators, and the versions of the programs, in words:
    /// `4 × AMD EPYC (2 cores), commit 0123abcd, etcd 3.5.30`. `describe` gives the words for a host machine.
    pub fn conditions(&self, describe: fn(&Machine) -> String) -> String {
        let commit = self.code.commit();
        let changes = if self.code.git_dirty { " with changes" } else { "" };
        let versions: String =
            self.versions.iter().map(|(product, version)| format!(", {product} {version}")).collect();
        format!("{}, commit {commit}{changes}{versions}", self.machines(describe))
    }

    /// The host machines of replicas and load generators in words. Those with the same words are counted.
    pub(crate) fn machines(&self, describe: fn(&Machine) -> String) -> String {
        let mut counts: Vec<(String, u32)> = Vec::new();
        let others = self.hosts.iter().map(|host| &host.machine);
        for words in others.chain(self.hosts.is_empty().then_some(&self.machine)).map(describe) {
            match counts.iter_mut().find(|(known, _)| *known == words) {
                Some((_, count)) => *count += 1,
                None => counts.push((words, 1)),
            }
        }
        let counted = |(words, count)| if count == 1 { words } else { format!("{count} × {words}") };
        counts.into_iter().map(counted).collect::<Vec<_>>().join(" and ")
    }
}

/// A host machine of replicas and load generators.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Host {
    /// The name by which it was reached.
    pub name: String,
    /// Its properties.
    pub machine: Machine,
}

/// Processor time of a request and its answer of 64 bytes, without any protocol, for 64 clients with one request each.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct EchoCosts {
    /// Over UDP, in µs.
    pub udp_us_per_op: f64,
    /// Over the laboratory's transport, which is QUIC, in µs.
    pub quic_us_per_op: f64,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Every cell of the plan has its rows.
    Complete,
    /// The run was stopped. The rows written before that are kept.
    #[default]
    Interrupted,
}

/// The code that was run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Code {
    /// Full hash of the commit that the program was built from; empty if it is unknown.
    pub git_commit: String,
    /// Whether the program's sources differed from the commit.
    pub git_dirty: bool,
    /// `rustc --version`.
    pub rustc: String,
    /// Cargo profile.
    pub profile: String,
    /// Version of the laboratory.
    pub version: String,
}

impl Code {
    /// The first digits of the commit.
    pub(crate) fn commit(&self) -> String {
        self.git_commit.chars().take(8).collect()
    }
}

/// The host machine: properties that do not change from run to run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Machine {
    /// Processor architecture.
    pub arch: String,
    /// Processor model.
    pub cpu_model: String,
    /// Number of logical CPUs.
    pub cores: u32,
    /// Number of CPUs that this process may use: its affinity, limited by the quota of its control group, rounded down.
    pub effective_cpus: u32,
    /// Number of NUMA nodes.
    pub numa_nodes: u32,
    /// Bytes of memory.
    pub memory_bytes: u64,
    /// Kernel name and release.
    pub kernel: String,
    /// Filesystem of the data folder.
    pub filesystem: String,
    /// What the kernel allowed the processes of the run; empty in files of format 1.
    #[serde(default)]
    pub limits: Limits,
}

impl Machine {
    /// The processors in words: `AMD EPYC (2 cores)`.
    pub fn processors(&self) -> String {
        format!("{} ({} cores)", self.cpu_model, self.cores)
    }

    /// All that figures depend on, in words: `AMD EPYC (2 cores, 8.33 GB of memory, Linux 6.8.0, ext4)`.
    pub fn details(&self) -> String {
        let Self { cpu_model, cores, memory_bytes, kernel, filesystem, .. } = self;
        format!(
            "{cpu_model} ({cores} cores, {} of memory, {kernel}, {filesystem})",
            bytes(*memory_bytes as f64)
        )
    }

    /// Identifies the class of the host machine in folder names: a hash of architecture, processor model, cores, NUMA nodes and
    /// effective processors. Memory, kernel and filesystem may change under the same key.
    pub fn key(&self) -> String {
        let Self { arch, cpu_model, cores, numa_nodes, effective_cpus, .. } = self;
        let facts = format!("{arch}\n{cpu_model}\n{cores}\n{numa_nodes}\n{effective_cpus}\n");
        blake3::hash(facts.as_bytes()).to_hex()[..12].to_owned()
    }
}

/// State of the host machine at a moment, or over the time since an earlier one. `None` if the kernel does not report the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Health {
    /// Load average over one minute.
    pub load_1m: Option<f64>,
    /// Share of CPU time that the hypervisor gave to other guests, 0 to 1.
    pub steal_fraction: Option<f64>,
    /// Pressure: percentage of the last ten seconds in which a task waited for a CPU.
    pub psi_cpu_some_10s: Option<f64>,
    /// The same for the disk.
    pub psi_io_some_10s: Option<f64>,
    /// The same for memory.
    pub psi_memory_some_10s: Option<f64>,
}

/// How the cells were ordered and timed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Design {
    /// Number of rounds.
    pub rounds: u32,
    /// Warm-up time of each cell, in milliseconds.
    pub warmup_ms: u64,
    /// Measured time of each cell, in milliseconds.
    pub measure_ms: u64,
    /// Seed of orders and tapes.
    pub seed: u64,
    /// Whether each round had an order of its own.
    pub shuffled: bool,
    /// The measurements in their order: `round cell system`.
    pub order: Vec<String>,
}

/// Number of rows by verdict, validity and reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Number of rows.
    pub cells: u64,
    /// Number of rows by verdict.
    pub verdicts: BTreeMap<String, u64>,
    /// Number of rows by validity.
    pub validity: BTreeMap<String, u64>,
    /// Number of rows by reason; a row may have several reasons.
    pub reasons: BTreeMap<String, u64>,
}

impl Summary {
    /// Counts the rows.
    pub fn of<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> Self {
        let cells = Vec::from_iter(cells);
        Self {
            cells: cells.len() as u64,
            verdicts: tally(cells.iter().map(|cell| cell.verdict.name())),
            validity: tally(cells.iter().map(|cell| cell.validity.name())),
            reasons: tally(cells.iter().flat_map(|cell| &cell.reasons).map(|reason| reason.name())),
        }
    }

    /// The summary in words: `10 measurements: 10 linearizable; 9 VALID, 1 SUSPECT (1 LATE_SEND)`.
    pub fn in_words(&self) -> String {
        format!("{}; {}", self.verdicts_in_words(&Origin::Measured), self.validity_in_words())
    }

    pub(crate) fn verdicts_in_words(&self, origin: &Origin) -> String {
        format!("{} {}s: {}", self.cells, origin.noun(), words(&self.verdicts))
    }

    pub(crate) fn validity_in_words(&self) -> String {
        let valid = self.validity.get(Validity::Valid.name()) == Some(&self.cells);
        let validity = if valid { "all VALID".to_owned() } else { words(&self.validity) };
        if self.reasons.is_empty() { validity } else { format!("{validity} ({})", words(&self.reasons)) }
    }
}

fn words(counts: &BTreeMap<String, u64>) -> String {
    counts.iter().map(|(name, count)| format!("{count} {name}")).collect::<Vec<_>>().join(", ")
}

fn tally<'a>(names: impl Iterator<Item = &'a str>) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    names.for_each(|name| *counts.entry(name.to_owned()).or_insert(0) += 1);
    counts
}

/// A value as JSON for files: sorted keys, indentation, and a line break at the end.
pub(crate) fn to_sorted_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    let mut value = serde_json::to_value(value)?;
    value.sort_all_objects();
    Ok(serde_json::to_string_pretty(&value)? + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Reason,
        testing::{cell, manifest},
    };

    #[test]
    fn the_machine_key_does_not_depend_on_kernel_memory_or_filesystem() {
        let machine = Machine { arch: "x86_64".into(), cores: 2, effective_cpus: 2, ..Machine::default() };
        let later = Machine {
            kernel: "Linux 7.0".into(),
            memory_bytes: 1,
            filesystem: "xfs".into(),
            ..machine.clone()
        };
        assert_eq!(machine.key(), later.key());
        for other in [
            Machine { arch: "aarch64".into(), ..machine.clone() },
            Machine { cpu_model: "another".into(), ..machine.clone() },
            Machine { cores: 4, ..machine.clone() },
            Machine { numa_nodes: 2, ..machine.clone() },
            Machine { effective_cpus: 1, ..machine.clone() },
        ] {
            assert_ne!(machine.key(), other.key(), "{other:?}");
        }
    }

    #[test]
    fn conditions_name_the_host_machines_of_replicas_and_generators() {
        let machine = |cpu_model: &str, memory_bytes| Machine {
            cpu_model: cpu_model.into(),
            cores: 2,
            memory_bytes,
            kernel: "Linux 6.8.0".into(),
            filesystem: "ext4".into(),
            ..Machine::default()
        };
        let mut manifest = Manifest { machine: machine("Laptop", 16 << 30), ..manifest("floor") };
        let start = |manifest: &Manifest, describe| {
            manifest.conditions(describe).split_once(", commit").unwrap().0.to_owned()
        };
        assert_eq!(start(&manifest, Machine::processors), "Laptop (2 cores)");
        // The memory of equal host machines differs by a few pages.
        let machines =
            [machine("EPYC", 8 << 30), machine("Xeon", 8 << 30), machine("EPYC", (8 << 30) - 4096)];
        manifest.hosts = machines.map(|machine| Host { name: String::new(), machine }).into();
        assert_eq!(start(&manifest, Machine::processors), "2 × EPYC (2 cores) and Xeon (2 cores)");
        let details = "(2 cores, 8.59 GB of memory, Linux 6.8.0, ext4)";
        assert_eq!(start(&manifest, Machine::details), format!("2 × EPYC {details} and Xeon {details}"));
    }

    #[test]
    fn the_summary_counts_rows_by_verdict_validity_and_reason() {
        let mut suspect = cell();
        (suspect.validity, suspect.reasons) = (Validity::Suspect, vec![Reason::LateSend, Reason::Clock]);
        let summary = Summary::of(&[cell(), suspect]);
        assert_eq!(
            summary.in_words(),
            "2 measurements: 2 linearizable; 1 SUSPECT, 1 VALID (1 CLOCK, 1 LATE_SEND)"
        );
        assert_eq!(Summary::of(&[cell()]).in_words(), "1 measurements: 1 linearizable; all VALID");
    }

    #[test]
    fn json_files_have_sorted_keys() {
        let text = to_sorted_json(&Code::default()).unwrap();
        let keys: Vec<&str> = text.lines().filter_map(|line| line.split('"').nth(1)).collect();
        assert!(keys.len() == 5 && keys.is_sorted(), "{text}");
    }
}
