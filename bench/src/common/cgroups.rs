//! The control groups of this process, versions 1 and 2. A limit may be set on any group above the process's own, as Slurm and
//! systemd do.

use std::fs;
use std::path::{Path, PathBuf};

/// The folders of this process's control groups, and of all groups above them.
#[derive(Clone, Debug)]
pub struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    /// Those of this process.
    pub fn own() -> Self {
        Self::parse(&fs::read_to_string("/proc/self/cgroup").unwrap_or_default(), Path::new("/sys/fs/cgroup"))
    }

    /// Each line of `membership` is `number:controllers:path`. A container may see its own group as the root, under any path.
    fn parse(membership: &str, root: &Path) -> Self {
        let groups = membership.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let folders = groups.flat_map(|(controllers, path)| {
            Path::new(path.trim_start_matches('/'))
                .ancestors()
                .map(move |group| root.join(controllers).join(group))
        });
        Self(folders.collect())
    }

    /// The lowest limit of memory.
    pub fn memory_bytes(&self) -> Option<u64> {
        let limits = self
            .0
            .iter()
            .flat_map(|group| ["memory.max", "memory.limit_in_bytes"].map(|file| read(group, file)));
        limits.filter_map(|limit| limit.trim().parse().ok()).min()
    }

    /// The lowest quota of processor time, in processors.
    pub fn processor_quota(&self) -> Option<f64> {
        self.0.iter().filter_map(|group| quota(group)).reduce(f64::min)
    }

    /// The time for which quotas have stopped processes so far, in nanoseconds; `None` without a quota.
    pub fn throttled_ns(&self) -> Option<u64> {
        let throttled_ns = |group: &PathBuf| {
            let stat = read(group, "cpu.stat");
            let field =
                |name| stat.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
            field("throttled_usec ").map(|us| 1000 * us).or_else(|| field("throttled_time "))
        };
        self.0
            .iter()
            .filter(|group| quota(group).is_some())
            .filter_map(throttled_ns)
            .reduce(u64::saturating_add)
    }
}

/// A group without a quota has `max` or `-1` in its place.
fn quota(group: &Path) -> Option<f64> {
    let text = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"].map(|file| read(group, file)).join(" ");
    let mut numbers = text.split_whitespace().map(|number| number.parse::<u64>().ok());
    Some(numbers.next()?? as f64 / numbers.next()?? as f64)
}

fn read(group: &Path, file: &str) -> String {
    fs::read_to_string(group.join(file)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(membership: &str, files: &[(&str, &str)]) -> (Option<u64>, Option<f64>, Option<u64>) {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let groups = Cgroups::parse(membership, root.path());
        (groups.memory_bytes(), groups.processor_quota(), groups.throttled_ns())
    }

    #[test]
    fn the_limits_of_a_job_count_for_its_steps() {
        let files = [
            ("slurm/job/step/memory.max", "max\n"),
            ("slurm/job/step/cpu.max", "max 100000\n"),
            ("slurm/job/memory.max", "4096\n"),
            ("slurm/job/cpu.max", "150000 100000\n"),
            ("slurm/job/cpu.stat", "nr_throttled 3\nthrottled_usec 70\n"),
            ("slurm/memory.max", "8192\n"),
            ("slurm/other/memory.max", "1\n"),
        ];
        assert_eq!(limits("0::/slurm/job/step\n", &files), (Some(4096), Some(1.5), Some(70_000)));
        assert_eq!(limits("0::/\n", &files), (None, None, None));
    }

    #[test]
    fn a_container_of_version_1_finds_its_limits_at_the_root() {
        let files = [
            ("memory/memory.limit_in_bytes", "4096\n"),
            ("cpu,cpuacct/cpu.cfs_quota_us", "50000\n"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
            ("cpu,cpuacct/cpu.stat", "throttled_time 9\n"),
        ];
        assert_eq!(
            limits("4:memory:/docker/a\n3:cpu,cpuacct:/docker/a\n", &files),
            (Some(4096), Some(0.5), Some(9))
        );
        let unlimited = [("cpu/cpu.cfs_quota_us", "-1\n"), ("cpu/cpu.cfs_period_us", "100000\n")];
        assert_eq!(limits("1:cpu:/\n", &unlimited), (None, None, None));
    }
}
