//! The time for which a thread was ready and had no processor, as the kernel counts it in the thread's `schedstat`.
//!
//! A reading costs a system call, so the counter is read only after a pause of the thread, and otherwise every few milliseconds. The
//! waits since the last reading count as one, which has just ended.

use std::fs::File;
use std::os::unix::fs::FileExt;

use qlab_os::model;

/// Time between two calls after which the counter is read.
const PAUSE_NS: u64 = 1_000_000;
/// Time after which it is read in any case.
const READING_INTERVAL_NS: u64 = 4_000_000;

/// Watches the thread that has made it. It finds no waits if the kernel does not count them.
#[derive(Debug)]
pub struct ProcessorWaits {
    schedstat: Option<File>,
    is_modelled: bool,
    waited_ns: u64,
    called_ns: u64,
    read_ns: u64,
}

impl ProcessorWaits {
    /// Watches the calling thread from now on.
    #[must_use]
    pub fn of_this_thread() -> Self {
        if let Some(waited_ns) = model::waited_ns() {
            return Self { schedstat: None, is_modelled: true, waited_ns, called_ns: 0, read_ns: 0 };
        }
        let schedstat = File::open("/proc/thread-self/schedstat").ok();
        let waited_ns = schedstat.as_ref().and_then(read).unwrap_or_default();
        Self { schedstat, is_modelled: false, waited_ns, called_ns: 0, read_ns: 0 }
    }

    /// Whether the kernel counts the waits.
    #[must_use]
    pub const fn are_counted(&self) -> bool {
        self.schedstat.is_some() || self.is_modelled
    }

    /// Call this whenever the thread wakes. Returns the time that it has waited and that no earlier call has returned; zero if the
    /// counter is not read now.
    pub fn take_ns(&mut self, now_ns: u64) -> u64 {
        let pause_ns = now_ns.saturating_sub(std::mem::replace(&mut self.called_ns, now_ns));
        if pause_ns < PAUSE_NS && now_ns < self.read_ns + READING_INTERVAL_NS {
            return 0;
        }
        self.read_ns = now_ns;
        let waited_ns = self.total_ns();
        waited_ns.saturating_sub(std::mem::replace(&mut self.waited_ns, waited_ns))
    }

    /// Reads the counter: the time of all waits of the thread.
    #[must_use]
    pub fn total_ns(&self) -> u64 {
        self.schedstat.as_ref().and_then(read).or_else(model::waited_ns).unwrap_or(self.waited_ns)
    }
}

/// The second of the three numbers in the file.
fn read(schedstat: &File) -> Option<u64> {
    let mut text = [0; 64];
    let length = schedstat.read_at(&mut text, 0).ok()?;
    str::from_utf8(&text[..length]).ok()?.split(' ').nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn the_counter_is_read_after_a_pause_and_at_intervals() {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(b"900 700 3\n").unwrap();
        let schedstat = file.try_clone().ok();
        let mut waits =
            ProcessorWaits { schedstat, is_modelled: false, waited_ns: 200, called_ns: 0, read_ns: 0 };
        assert_eq!([PAUSE_NS / 2, 2 * PAUSE_NS].map(|now_ns| waits.take_ns(now_ns)), [0, 500]);
        file.write_all_at(b"900 750 4\n", 0).unwrap();
        let taken: Vec<u64> = (5..=12).map(|step| waits.take_ns(step * PAUSE_NS / 2)).collect();
        assert_eq!(taken, [0, 0, 0, 0, 0, 0, 0, 50]);
    }
}
