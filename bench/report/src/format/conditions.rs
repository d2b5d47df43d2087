//! `conditions.json`: what probes have found on the host machines before a measured run. Formats before 12 lack it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::manifest::to_sorted_json;
use super::numbers::nanoseconds;
use super::run_dir::{at, json_error, read_if_exists};
use crate::{Machine, Run, RunError};

const CONDITIONS_FILE: &str = "conditions.json";
/// The whole model of a prediction.
pub const CLUSTER_FILE: &str = "cluster.toml";
/// An fdatasync faster than this did not reach a disk.
pub const SYNC_NS_MIN: u64 = 15_000;

/// The findings, by the name of the host machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Conditions {
    /// Those with replicas or load generators.
    pub hosts: BTreeMap<String, Probed>,
    /// The `cluster.toml` that a prediction has instead; empty for a measured run.
    #[serde(skip)]
    pub cluster: toml::Table,
}

/// The findings on one host machine; `None` where a probe has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probed {
    /// The median time to write and sync 4 KiB in the folder of the journals.
    pub sync_ns: Option<u64>,
    /// Datagrams that one system call can send (GSO).
    pub send_segments: Option<usize>,
    /// Datagrams that one can receive (GRO).
    pub receive_segments: Option<usize>,
    /// The name and the version of the C library.
    pub c_library: Option<String>,
}

impl Probed {
    /// Whether syncs are too quick to reach a disk.
    pub fn skips_syncs(&self) -> bool {
        self.sync_ns.is_some_and(|sync_ns| sync_ns < SYNC_NS_MIN)
    }

    /// Whether datagrams are sent or received one by one.
    pub fn lacks_offload(&self) -> bool {
        [self.send_segments, self.receive_segments].contains(&Some(1))
    }

    fn in_words(&self) -> String {
        let offload = if self.lacks_offload() { "no UDP offload" } else { "UDP offload" };
        let parts = [
            self.c_library.clone(),
            self.send_segments.map(|_| offload.to_owned()),
            self.sync_ns.map(|sync_ns| format!("syncs of {}", nanoseconds(sync_ns as f64))),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }
}

impl Conditions {
    /// Writes them into the folder of a run.
    pub fn write(&self, dir: &Path) -> Result<(), RunError> {
        let path = dir.join(CONDITIONS_FILE);
        fs::write(&path, to_sorted_json(self).map_err(json_error(&path))?).map_err(at(&path))
    }

    /// Those of a run whose files `read` returns; none if it has no such file.
    pub fn of_contents(read: &dyn Fn(&str) -> std::io::Result<Vec<u8>>) -> Self {
        let probed = read(CONDITIONS_FILE).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let cluster = read(CLUSTER_FILE).ok().and_then(|bytes| toml::from_slice(&bytes).ok());
        Self { cluster: cluster.unwrap_or_default(), ..probed.unwrap_or_default() }
    }

    /// Those of the run in a folder; none if it has no such file.
    pub fn read(dir: &Path) -> Result<Self, RunError> {
        let (mut own, path, of_cluster) =
            (Self::default(), dir.join(CONDITIONS_FILE), dir.join(CLUSTER_FILE));
        if !dir.is_dir() {
            return Ok(own);
        }
        if let Some(bytes) = read_if_exists(&path)? {
            own = serde_json::from_slice(&bytes).map_err(json_error(&path))?;
        }
        if let Some(bytes) = read_if_exists(&of_cluster)? {
            own.cluster = toml::from_slice(&bytes).map_err(std::io::Error::other).map_err(at(&of_cluster))?;
        }
        Ok(own)
    }
}

/// The machines, the build and the findings of a run, a line for each.
pub(crate) fn in_words(run: &Run) -> Result<String, RunError> {
    let (manifest, hosts) = (&run.manifest, Conditions::read(&run.dir)?.hosts);
    let build = [&manifest.conditions(Machine::details), &manifest.code.profile, &manifest.code.rustc];
    let mut text = Vec::from_iter(build.into_iter().filter(|part| !part.is_empty()).cloned()).join(", ");
    for (name, probed) in &hosts {
        text += &format!("\n{name}: {}", probed.in_words());
    }
    Ok(text)
}
