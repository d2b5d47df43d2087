//! The recorded conditions in which two runs differ.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::format::conditions::{Conditions, Probed};
use crate::format::numbers::bytes;
use crate::{Machine, Manifest};

/// What a run has recorded of its build and its hosts.
#[derive(Clone, Copy, Debug)]
pub struct Setup<'a> {
    /// Its `run.json`.
    pub manifest: &'a Manifest,
    /// Empty before format 12.
    pub conditions: &'a Conditions,
}

/// One condition, with its values in words.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Difference {
    pub(crate) condition: String,
    pub(crate) before: String,
    pub(crate) after: String,
}

/// A condition that one run has not recorded counts as equal.
pub(crate) fn differences([before, after]: [Setup<'_>; 2]) -> Vec<Difference> {
    let mut differences = Vec::new();
    for ((condition, before), (_, after)) in before.values().into_iter().zip(after.values()) {
        if before != after && !before.is_empty() && !after.is_empty() {
            differences.push(Difference { condition: condition.to_owned(), before, after });
        }
    }
    let [old, new] = [before, after].map(|it| it.inputs());
    for (condition, before) in &old {
        if let Some(after) = new.get(condition).filter(|after| *after != before) {
            differences.push(Difference {
                condition: condition.clone(),
                before: before.clone(),
                after: after.clone(),
            });
        }
    }
    let [old, new] = [before, after].map(|it| keys_of(&it.conditions.cluster, "the cluster's "));
    let mut keys = Vec::from_iter(BTreeSet::from_iter(old.keys().chain(new.keys())));
    // The many costs of a processor come last.
    keys.sort_by_key(|key| key.contains("costs."));
    for key in keys.into_iter().filter(|_| !old.is_empty() && !new.is_empty()) {
        let [before, after] = [&old, &new].map(|it| or_none(it.get(key).cloned()));
        if before != after {
            differences.push(Difference { condition: key.clone(), before, after });
        }
    }
    differences
}

/// The values of a cluster file, by names such as `sync` and `machine.2.cores` after a prefix.
fn keys_of(table: &toml::Table, prefix: &str) -> BTreeMap<String, String> {
    let mut keys = BTreeMap::new();
    for (key, value) in table {
        match value {
            toml::Value::Table(inner) => keys.extend(keys_of(inner, &format!("{prefix}{key}."))),
            toml::Value::Array(items) if items.iter().any(toml::Value::is_table) => {
                for (number, inner) in (1..).zip(items.iter().filter_map(toml::Value::as_table)) {
                    keys.extend(keys_of(inner, &format!("{prefix}{key}.{number}.")));
                }
            }
            _ => {
                _ = keys.insert(
                    format!("{prefix}{key}"),
                    value.as_str().map_or_else(|| value.to_string(), str::to_owned),
                )
            }
        }
    }
    keys
}

impl Setup<'_> {
    /// What it has read from the matrices of distances, and from the cluster files of its emulated disks.
    fn inputs(&self) -> BTreeMap<String, String> {
        let mut inputs = BTreeMap::new();
        for (matrix, pairs) in &self.manifest.round_trips_ms {
            inputs.extend(
                pairs.iter().map(|(pair, ms)| (format!("round trip {pair} of {matrix}"), format!("{ms} ms"))),
            );
        }
        inputs.extend(
            self.manifest.disks.iter().map(|(name, lines)| (format!("emulated disk {name}"), lines.clone())),
        );
        inputs
    }

    /// A value is empty if it was not recorded.
    fn values(&self) -> Vec<(&'static str, String)> {
        let Manifest { code, design, hosts, machine, .. } = self.manifest;
        // A table without a folder has no machine.
        let mut machines = Vec::from_iter(hosts.iter().map(|host| &host.machine));
        machines.extend((hosts.is_empty() && machine.cores > 0).then_some(machine));
        let of_machines = |value: fn(&Machine) -> String| distinct(machines.iter().map(|it| value(it)));
        let probed =
            |value: fn(&Probed) -> Option<String>| distinct(self.conditions.hosts.values().filter_map(value));
        let versions = &self.manifest.versions;
        let time = |ms: u64| if design.rounds > 0 { format!("{ms} ms") } else { String::new() };
        vec![
            ("hosts", if machines.is_empty() { String::new() } else { machines.len().to_string() }),
            ("CPU", of_machines(Machine::processors)),
            ("architecture", of_machines(|it| it.arch.clone())),
            ("usable cores", of_machines(|it| it.effective_cpus.to_string())),
            ("NUMA nodes", of_machines(|it| it.numa_nodes.to_string())),
            (
                "CPU quota",
                of_machines(|it| or_none(it.limits.processor_quota.map(|cores| cores.to_string()))),
            ),
            ("memory", of_machines(|it| bytes(it.memory_bytes as f64))),
            ("memory limit", of_machines(|it| or_none(it.limits.memory_bytes.map(|it| bytes(it as f64))))),
            ("receive buffer", of_machines(|it| size(it.limits.receive_buffer_bytes))),
            ("send buffer", of_machines(|it| size(it.limits.send_buffer_bytes))),
            ("kernel", of_machines(|it| it.kernel.clone())),
            ("file system", of_machines(|it| it.filesystem.clone())),
            ("syncs reach a disk", probed(|it| it.sync_ns.map(|_| yes_or_no(!it.skips_syncs())))),
            ("UDP offload", probed(|it| it.send_segments.map(|_| yes_or_no(!it.lacks_offload())))),
            ("C library", probed(|it| it.c_library.clone())),
            ("compiler", code.rustc.clone()),
            ("build", code.profile.clone()),
            ("products", distinct(versions.iter().map(|(product, version)| format!("{product} {version}")))),
            ("warm-up", time(design.warmup_ms)),
            ("window", time(design.measure_ms)),
        ]
    }
}

fn distinct(values: impl Iterator<Item = String>) -> String {
    Vec::from_iter(BTreeSet::from_iter(values.filter(|it| !it.is_empty()))).join(" and ")
}

fn or_none(limit: Option<String>) -> String {
    limit.unwrap_or_else(|| "none".to_owned())
}

fn size(count: Option<u64>) -> String {
    count.map(|count| bytes(count as f64)).unwrap_or_default()
}

fn yes_or_no(holds: bool) -> String {
    if holds { "yes" } else { "no" }.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_conditions_differ_and_unrecorded_ones_do_not() {
        let manifest = |filesystem: &str, profile: &str| {
            let machine = Machine { cores: 2, filesystem: filesystem.into(), ..Machine::default() };
            let mut manifest = Manifest { machine, ..Manifest::default() };
            manifest.code.profile = profile.into();
            manifest
        };
        let probed = |sync_ns| Conditions {
            hosts: [("here".to_owned(), Probed { sync_ns: Some(sync_ns), ..Probed::default() })].into(),
            ..Conditions::default()
        };
        let found = |before: (&Manifest, &Conditions), after: (&Manifest, &Conditions)| {
            let all =
                differences([before, after].map(|(manifest, conditions)| Setup { manifest, conditions }));
            Vec::from_iter(all.iter().map(|it| format!("{}: {}, {}", it.condition, it.before, it.after)))
        };
        let (on_disk, in_memory) = (manifest("ext4", "release"), manifest("tmpfs", "debug"));
        assert_eq!(
            found((&on_disk, &probed(100_000)), (&in_memory, &probed(900))),
            ["file system: ext4, tmpfs", "syncs reach a disk: yes, no", "build: release, debug"]
        );
        assert_eq!(found((&on_disk, &probed(100_000)), (&on_disk, &probed(150_000))), [""; 0]);
        assert_eq!(found((&on_disk, &probed(900)), (&Manifest::default(), &Conditions::default())), [""; 0]);
    }
}
