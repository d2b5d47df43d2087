//! The resources that this process has used.

use std::fs;
use std::hint::black_box;
use std::io::{BufRead, BufReader};

use qlab_os::clock::{process_cpu_ns, thread_cpu_ns};

/// CPU time of the replica after which its peak memory is read again. A resting replica is often asked for its status.
const WORK_BETWEEN_READINGS_NS: u64 = 2_000_000;

/// The CPU time since the process began, and its peak memory.
pub(crate) struct Usage {
    pub(crate) cpu_us: u64,
    pub(crate) memory_peak_kib: Option<u64>,
}

/// The memory of this process.
///
/// A replica's log grows for many seconds before its memory is used again. Each fresh page stops the replica while the kernel clears
/// it, and far longer if a hypervisor must provide it first. So the pages are touched beforehand, and left to the allocator.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    warm_kib: u64,
    /// The CPU time of all readings of the peak.
    reading_ns: u64,
    last_peak_kib: Option<u64>,
    /// The CPU time from which `last_peak_kib` is outdated.
    outdated_from_ns: u64,
}

/// Size of the allocations that warm memory: below that from which the allocator maps each by itself.
const PIECE_BYTES: usize = 4 << 20;
/// What is written to this file clears the marks of the pages that were used (1), or resets the peak (5).
const CLEAR_REFS: &str = "/proc/self/clear_refs";

impl Memory {
    /// Touches so many bytes and frees them, unless the kernel cannot tell later which of them were used.
    pub(crate) fn warm(bytes: u64) -> Self {
        let pieces = bytes / PIECE_BYTES as u64;
        if pieces == 0 || fs::write(CLEAR_REFS, "1").is_err() {
            return Self::default();
        }
        touch_memory(bytes);
        for what in ["1", "5"] {
            let _ = fs::write(CLEAR_REFS, what);
        }
        Self { warm_kib: (pieces * PIECE_BYTES as u64) >> 10, ..Self::default() }
    }

    /// To find the peak, the kernel visits every page, which takes about a millisecond. That is no work of the replica, so
    /// the CPU time leaves it out. The processes of a model share their memory, and have no peak.
    pub(crate) fn usage(&mut self) -> Usage {
        let cpu_ns = process_cpu_ns().saturating_sub(self.reading_ns);
        if cpu_ns >= self.outdated_from_ns && !qlab_os::model::is_active() {
            let began_ns = thread_cpu_ns();
            self.last_peak_kib = self.peak_kib();
            self.reading_ns += thread_cpu_ns() - began_ns;
            self.outdated_from_ns = cpu_ns + WORK_BETWEEN_READINGS_NS;
        }
        Usage { cpu_us: cpu_ns / 1000, memory_peak_kib: self.last_peak_kib }
    }

    /// The most memory that the process has had, without what was only warmed.
    fn peak_kib(&self) -> Option<u64> {
        let peak = field_kib(lines("/proc/self/status")?, "VmHWM:")?;
        Some(peak.saturating_sub(if self.warm_kib > 0 { unused_heap_kib()?.min(self.warm_kib) } else { 0 }))
    }
}

/// Writes to so many bytes, and leaves them to the allocator.
pub fn touch_memory(bytes: u64) {
    drop(black_box(Vec::from_iter((0..bytes / PIECE_BYTES as u64).map(|_| vec![1_u8; PIECE_BYTES]))));
}

/// The pages of the heap that were not used since their marks were cleared.
fn unused_heap_kib() -> Option<u64> {
    let mut heap = lines("/proc/self/smaps")?.skip_while(|line| !line.ends_with("[heap]"));
    // An allocator without this heap has not kept the pages.
    let resident = field_kib(&mut heap, "Rss:").unwrap_or_default();
    Some(resident.saturating_sub(field_kib(heap, "Referenced:").unwrap_or_default()))
}

/// The kernel makes only the lines that are read.
fn lines(path: &str) -> Option<impl Iterator<Item = String>> {
    Some(BufReader::new(fs::File::open(path).ok()?).lines().map_while(Result::ok))
}

fn field_kib(mut lines: impl Iterator<Item = String>, name: &str) -> Option<u64> {
    lines.find_map(|line| line.strip_prefix(name)?.trim().strip_suffix("kB")?.trim().parse().ok())
}
