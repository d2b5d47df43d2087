//! The emulated disks of a plan, in the description that predictions use.

use std::collections::BTreeMap;

use qlab_loadgen::clock::nanoseconds;
use qlab_os::model::{Disk, Times};

use super::Blueprint;
use crate::common::calibration::Calibration;
use crate::plan::{EmulatedDisk, Plan, Point};

/// The clusters whose disks a plan emulates, by the texts that name them.
pub(crate) struct DiskClusters(BTreeMap<String, Blueprint>);

impl DiskClusters {
    /// Reads them, and checks that each has a machine for every replica.
    pub(crate) fn read(plan: &Plan) -> Result<Self, String> {
        let mut clusters = BTreeMap::new();
        for point in &plan.points {
            let Some(EmulatedDisk::OfCluster(name)) = &point.disk else { continue };
            if !clusters.contains_key(name) {
                clusters.insert(name.clone(), Blueprint::named(name)?.ok_or_else(|| unknown(name))?);
            }
            clusters[name].place(point)?;
        }
        Ok(Self(clusters))
    }

    /// Whether one takes figures from the disk of this host machine.
    pub(crate) fn need_host(&self) -> bool {
        self.0.values().any(|cluster| cluster.missing().disk)
    }

    /// Fails unless another process would get the same disks.
    pub(crate) fn check_repeatable(&self) -> Result<(), String> {
        let reason = "this disk would be calibrated again, and differ: name a time, or a file with sync and disk_bandwidth";
        if self.need_host() { Err(reason.to_owned()) } else { Ok(()) }
    }

    /// Gives each point of their plan its disks, and notes their figures for the run.
    pub(crate) fn describe(mut self, plan: &mut Plan, here: &Calibration) -> Result<(), String> {
        for (name, cluster) in &mut self.0 {
            cluster.complete(here);
            let machines = if cluster.machines.is_empty() {
                std::slice::from_ref(&cluster.common)
            } else {
                &cluster.machines
            };
            let mut disks = Vec::from_iter(
                machines
                    .iter()
                    .filter(|it| it.replicas > 0)
                    .map(|it| it.disk.lines().trim_end().replace('\n', ", ")),
            );
            disks.dedup();
            let figures = disks.join("; then ");
            plan.notes.push(format!("the emulated disk {name} has {figures}"));
            plan.disks.insert(name.clone(), figures);
        }
        plan.notes.extend(here.doubt().map(str::to_owned));
        for point in &mut plan.points {
            point.disks = self.disks(point)?;
        }
        Ok(())
    }

    fn disks(&self, point: &Point) -> Result<Vec<Disk>, String> {
        Ok(match &point.disk {
            None => Vec::new(),
            Some(EmulatedDisk::Sync(time)) => {
                let (sync, syncs_per_s, bytes_per_s) =
                    (Times(vec![nanoseconds(*time)]), f64::INFINITY, f64::INFINITY);
                vec![Disk { sync, syncs_per_s, bytes_per_s, ..Disk::default() }; point.processes() as usize]
            }
            Some(EmulatedDisk::OfCluster(name)) => {
                let (machines, homes) = self.0[name].place(point)?;
                homes.iter().map(|home| machines[*home].disk.modelled()).collect()
            }
        })
    }
}

fn unknown(name: &str) -> String {
    format!("disk {name:?} is not known: choose a time such as 1ms, real, {}", Blueprint::CHOICES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    fn disks(cell: &str) -> Result<Vec<Disk>, String> {
        let mut plan = plan(&format!("system = 'raft'\n{cell}")).unwrap();
        let clusters = DiskClusters::read(&plan)?;
        assert!(!clusters.need_host());
        clusters.describe(
            &mut plan,
            &Calibration { cores: 1, processor: None, disk: None, is_disturbed: false },
        )?;
        Ok(plan.points.remove(0).disks)
    }

    #[test]
    fn a_cluster_gives_each_replica_the_disk_of_its_machine_with_spread_and_bandwidth() {
        let cloud = disks("disk = 'cloud'").unwrap().remove(2);
        let percent_above = |ms: u64| cloud.sync.0.iter().filter(|ns| **ns > ms * 1_000_000).count();
        assert_eq!(
            ([1, 5].map(percent_above), cloud.syncs_per_s, cloud.bytes_per_s),
            ([50, 1], 3e3, 125.0 * 1024.0 * 1024.0)
        );
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("c.toml");
        let text =
            "disk_bandwidth = '1GB/s'\n[[machine]]\nsync = '9ms'\n[[machine]]\ncount = 2\nsync = '2ms'";
        std::fs::write(&file, text).unwrap();
        let cell = format!("disk = '{}'", file.display());
        let syncs_ms = disks(&cell).unwrap().into_iter().map(|disk| disk.sync.quantile_ns(0.5) / 1_000_000);
        assert_eq!(Vec::from_iter(syncs_ms), [9, 2, 2]);
        assert!(disks(&format!("{cell}\nreplicas = 5")).unwrap_err().contains("too few machines"));
        assert!(disks("disk = 'ssd'").unwrap_err().contains("such as 1ms, real, lan"));
    }
}
