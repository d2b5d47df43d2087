//! Studies: the findings of `qlab study`, each a file under `results/studies`.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::format::{
    run_dir::{entries_of, read_json, write_new},
    utc,
};
use crate::{Code, Machine, RunError, Verdict};

/// The folder of studies, relative to the folder of results.
pub const STUDIES: &str = "studies";
/// Version of the file format.
pub const FORMAT: u32 = 1;

/// The name of each study, and the keys of its rows in the order of its table. Only release 1c894132 wrote the last two; plans
/// measure the same now.
const KEYS: [(&str, &str); 12] = [
    (
        "prediction-cases",
        "cluster set conditions system measured_per_s spread_percent predicted_per_s error_percent predicted_limit measured_p50_ns \
         predicted_p50_ns p50_error_percent p99_error_percent",
    ),
    ("prediction-accuracy", "cluster set figure of found_percent wanted_percent met"),
    (
        "gossip-rounds",
        "exchange nodes fanout worlds rounds_to_half rounds_to_most rounds_to_all expected_rounds mean_field_rounds \
         bytes_per_node verdict",
    ),
    ("gossip-errors", "nodes loss_percent probes unanswered unanswered_expected declared_dead"),
    ("gossip-scale", "nodes rounds writers loss_percent messages bytes elapsed_ms verdict"),
    (
        "causality",
        "cell processes worlds events sampled pairs concurrent loss_percent duplicate_percent flight_us skew_us asked \
         expected verdict",
    ),
    (
        "payloads",
        "kind replicas histories operations restarts deliveries differing values wrong_values verdict",
    ),
    (
        "payload-costs",
        "kind elements element_bytes delta_bytes state_bytes merge_delta_ns merge_state_ns verdict",
    ),
    ("elections", "delays timeouts down figure published_ns measured_ns tolerance agrees"),
    ("staleness", "latencies quorums after_ns reads published_percent measured_percent tolerance agrees"),
    (
        "gossip-runs",
        "cell round seed exchange nodes fanout round_interval_ms probe_interval_ms loss_percent offered_per_s measure_ms \
         updates unanswered lag_ns_max ns_to_half ns_to_most ns_to_all rounds_to_all expected_rounds \
         bytes_per_node_per_update udp_bytes_per_node_per_update datagrams datagrams_lost messages_dropped probes \
         unanswered_probes false_deaths killed partitioned detection_ns verdict",
    ),
    (
        "clock-runs",
        "cell round seed followers references false_by_us poll_interval_ms delay_ms jitter_ms loss_percent busy_threads \
         isolated measure_ms samples claims bound_ns error_ns outside steps questions answers out_voted_max disputed \
         expected verdict",
    ),
];

/// The keys that studies have got after their first release, each after the key that it follows. A study has all of them, or none.
const ADDED: [(&str, &str, &str); 5] = [
    ("prediction-cases", "cluster", "seed rounds"),
    ("prediction-cases", "spread_percent", "measured_low_per_s measured_high_per_s"),
    ("prediction-cases", "error_percent", "error_low_percent error_high_percent"),
    ("prediction-cases", "p50_error_percent", "p50_error_low_percent p50_error_high_percent"),
    ("prediction-cases", "p99_error_percent", "leader_cpu_error_percent machine_speed"),
];

/// One study.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Study {
    /// Version of the file format, [`FORMAT`].
    pub format: u32,
    /// Start time in UTC, as in `20261122T120902Z`.
    pub began: String,
    /// Wall-clock time that the study took, in milliseconds.
    pub elapsed_ms: u64,
    /// What it found.
    pub findings: Findings,
    /// The code that was run.
    pub code: Code,
    /// The host machine.
    pub machine: Machine,
}

/// What a study found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Findings {
    /// The name of the study and of its folder.
    pub study: String,
    /// One JSON object for each row.
    pub rows: Vec<Value>,
}

impl Study {
    /// Reads the file of a study.
    pub fn read(path: &Path) -> Result<Self, RunError> {
        read_json(path)
    }

    /// The latest study of this name under `results`. The names of its files begin with their times.
    pub(crate) fn newest(results: &Path, name: &str) -> Result<Self, RunError> {
        let dir = results.join(STUDIES).join(name);
        Self::read(&entries_of(&dir)?.into_iter().max().unwrap_or(dir))
    }

    /// Writes the study to a new file under `results`, and returns its path.
    pub fn write(&self, results: &Path) -> Result<PathBuf, RunError> {
        let stem = format!("{}-{}", self.began, self.code.commit());
        write_new(&results.join(STUDIES).join(&self.findings.study), &stem, self)
    }

    /// Whether every verdict is the expected one. Where none is expected, it must be `converged`.
    pub fn holds(&self) -> bool {
        let converged = Value::from(Verdict::Converged.name());
        let holds =
            |row: &Value| row.get("verdict").is_none_or(|it| it == row.get("expected").unwrap_or(&converged));
        self.findings.rows.iter().all(holds)
    }

    /// What is missing from the study, or contradicts itself.
    pub fn problems(&self) -> Vec<String> {
        let keys = self.keys();
        let is_whole = |row: &Value| {
            row.as_object()
                .is_some_and(|row| row.len() == keys.len() && keys.iter().all(|key| row.contains_key(*key)))
        };
        let rises = |(_, value): &(String, &Value)| {
            ["p05", "p50", "p95", "p99", "max"]
                .iter()
                .filter_map(|name| value.get(name)?.as_f64())
                .is_sorted()
        };
        let rows = &self.findings.rows;
        let checks = [
            (self.format == FORMAT, "format is not the version that this program reads"),
            (utc::is_compact(&self.began), "began is not a time like 20261122T120902Z"),
            (!keys.is_empty(), "the name of the study is unknown"),
            (!rows.is_empty(), "it has no row"),
            (
                keys.is_empty() || rows.iter().all(is_whole),
                "a row lacks a key of this study, or has another one",
            ),
            (rows.iter().all(|row| self.figures(row).iter().all(rises)), "quantiles do not rise"),
        ];
        checks.into_iter().filter(|(holds, _)| !holds).map(|(_, what)| what.to_owned()).collect()
    }

    fn keys(&self) -> Vec<&'static str> {
        let known = KEYS.iter().filter(|(name, _)| *name == self.findings.study);
        let added = |after: &'static str| {
            let own = ADDED.iter().filter(move |it| it.0 == self.findings.study && it.1 == after);
            own.flat_map(|(.., keys)| keys.split_whitespace())
        };
        let first = Vec::from_iter(known.flat_map(|(_, keys)| keys.split_whitespace()));
        let is_known = |key| self.findings.rows.iter().any(|row| row.get(key).is_some());
        match first.iter().flat_map(|key| added(key)).any(is_known) {
            true => first.into_iter().flat_map(|key| [key].into_iter().chain(added(key))).collect(),
            false => first,
        }
    }

    /// The figures of a row by name. Those of inner objects count as its own.
    pub(crate) fn figures<'a>(&self, row: &'a Value) -> Vec<(String, &'a Value)> {
        fn leaves<'a>(name: &str, value: &'a Value) -> Vec<(String, &'a Value)> {
            match value.as_object() {
                Some(inner) if !inner.contains_key("p50") && !inner.contains_key("events") => {
                    inner.iter().flat_map(|(name, value)| leaves(name, value)).collect()
                }
                _ => vec![(name.to_owned(), value)],
            }
        }
        self.keys().into_iter().flat_map(|key| leaves(key, &row[key])).collect()
    }
}
