//! Makes sure that a replica gets the huge pages that it has asked its allocator for.
//!
//! The GNU C library 2.36 reads the kernel's mode into a buffer that it does not terminate. Whether it then uses huge pages depends on what
//! was on the stack, which differs from start to start. Replicas would have two speeds at random, so one that has lost starts again.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The variable that configures the GNU C library. A value that the user has set applies to replicas, too.
pub(crate) const TUNABLES: &str = "GLIBC_TUNABLES";
/// The setting in it.
pub(crate) const SETTING: &str = "glibc.malloc.hugetlb=1";
/// Most further starts. Other C libraries ignore the setting in each.
const RESTARTS_MAX: u32 = 12;

/// Returns unless it replaces this process by a new start of the same program.
pub(crate) fn insist() {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    // With the id, so that children count for themselves.
    let counter = format!("QLAB_RESTARTS_{}", std::process::id());
    let restarts = std::env::var(&counter).ok().and_then(|count| count.parse().ok()).unwrap_or(0);
    if restarts < RESTARTS_MAX
        && std::env::var(TUNABLES).is_ok_and(|set| set.contains(SETTING))
        && read("/sys/kernel/mm/transparent_hugepage/enabled").contains("[madvise]")
        && !has_advised(&read("/proc/self/smaps"))
    {
        let mut arguments = std::env::args_os();
        let name = arguments.next().unwrap_or_default();
        let _ = Command::new("/proc/self/exe")
            .arg0(name)
            .args(arguments)
            .env(counter, (restarts + 1).to_string())
            .exec();
    }
}

/// Whether any memory is marked for huge pages.
fn has_advised(smaps: &str) -> bool {
    smaps
        .lines()
        .filter_map(|line| line.strip_prefix("VmFlags:"))
        .any(|flags| flags.split(' ').any(|flag| flag == "hg"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_flag_of_a_mapping_shows_the_advice() {
        assert!(has_advised("VmFlags: rd mr\n55d0-55e0 rw-p 0 00:00 0 [heap]\nVmFlags: rd wr ac hg \n"));
        assert!(!has_advised("55d0-55e0 r--p 0 fe:00 7 /my hg files/qlab\nVmFlags: rd wr ac nh \n"));
    }
}
