//! What the fault `power-loss` leaves, wherever the process is killed.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use qlab_journal::{Disk, Durability, Flaw, Journal, JournalOptions, MemoryDisk, VolatileDisk, inspect};
use qlab_kernel::Lsn;

use crate::{append, content, fill, options};

/// The kernel's side of a process that is killed after so many calls: it keeps all that it was given.
#[derive(Clone)]
struct Kernel {
    files: Rc<RefCell<MemoryDisk>>,
    calls_left: Rc<Cell<usize>>,
    /// The files as they were while each sync of data ran.
    during_syncs: Rc<RefCell<Vec<MemoryDisk>>>,
}

impl Kernel {
    fn new() -> Self {
        Self { files: Rc::default(), calls_left: Rc::new(Cell::new(usize::MAX)), during_syncs: Rc::default() }
    }

    /// The kernel for a new process, which finds the files of this one and is killed after `calls` calls.
    fn restarted(&self, calls: usize) -> Self {
        let next = Self { files: Rc::new(RefCell::new(self.files())), ..Self::new() };
        next.calls_left.set(calls);
        next
    }

    fn files(&self) -> MemoryDisk {
        self.files.borrow().clone()
    }

    fn call<T>(&self, call: impl FnOnce(&mut MemoryDisk) -> io::Result<T>) -> io::Result<T> {
        self.calls_left.set(self.calls_left.get().checked_sub(1).ok_or(io::Error::other("killed"))?);
        call(&mut self.files.borrow_mut())
    }
}

impl Disk for Kernel {
    fn list(&mut self) -> io::Result<Vec<u64>> {
        self.call(Disk::list)
    }
    fn reserve(&mut self, segment: u64, bytes: u64) -> io::Result<()> {
        self.call(|files| files.reserve(segment, bytes))
    }
    fn read(&mut self, segment: u64) -> io::Result<Bytes> {
        self.call(|files| files.read(segment))
    }
    fn write_at(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.call(|files| files.write_at(segment, offset, bytes))
    }
    fn sync_data(&mut self, segment: u64) -> io::Result<()> {
        self.during_syncs.borrow_mut().push(self.files());
        self.call(|files| files.sync_data(segment))
    }
    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.call(|files| files.rename(from, to))
    }
    fn remove(&mut self, segment: u64) -> io::Result<()> {
        self.call(|files| files.remove(segment))
    }
    fn sync_directory(&mut self) -> io::Result<()> {
        self.call(Disk::sync_directory)
    }
}

#[test]
fn a_journal_without_syncs_opens_wherever_its_process_ends() {
    let options = buffered(4);
    let mut refused = Vec::new();
    for calls in 0..60 {
        let kernel = Kernel::new();
        let (mut journal, _) = Journal::open(VolatileDisk::new(kernel.clone()), options).unwrap();
        kernel.calls_left.set(calls);
        for lsn in 1..100 {
            append(&mut journal, lsn, 10).unwrap();
            journal.release_below(Lsn(lsn));
            if journal.commit().is_err() {
                break;
            }
        }
        let files = kernel.files();
        refused.extend(Journal::open(files, options).err().map(|error| error.to_string()));
    }
    assert!(refused.is_empty(), "{} of 60 journals do not open: {:?}", refused.len(), refused.first());
}

fn buffered(blocks: u64) -> JournalOptions {
    JournalOptions { durability: Durability::Buffered, ..options(blocks) }
}

/// Every third record needs a frame of two blocks.
fn record_bytes(lsn: u64) -> usize {
    if lsn.is_multiple_of(3) { 5_000 } else { 10 }
}

/// Opens the journal and commits `commits` records, or fewer if the process is killed. The releases make the journal both reuse and
/// remove segments. Returns the last record that was recovered or acknowledged, if the journal was opened.
fn live(kernel: &Kernel, options: JournalOptions, commits: u64) -> Option<u64> {
    let (mut journal, _) = Journal::open(VolatileDisk::new(kernel.clone()), options).ok()?;
    let recovered = journal.durable().0;
    for lsn in recovered + 1..=recovered + commits {
        append(&mut journal, lsn, record_bytes(lsn)).unwrap();
        journal.release_below(Lsn(lsn - lsn % 16));
        if journal.commit().and_then(|_| if lsn % 4 == 0 { journal.sync_mark() } else { Ok(()) }).is_err() {
            break;
        }
    }
    Some(journal.durable().0)
}

/// The last record that the next process recovers. Checks that the journal opens, and that its records are intact.
fn last_recovered(kernel: &Kernel, options: JournalOptions) -> u64 {
    let (journal, records) = Journal::open(kernel.files(), options).unwrap();
    let last = journal.durable().0;
    let written = |lsn| (Lsn(lsn), Bytes::from(content(lsn, record_bytes(lsn))));
    assert!(records.into_iter().eq(((last - last % 16).max(1)..=last).map(written)), "wrong records");
    last
}

/// The number of calls that a process makes in `live` if it is not killed.
fn calls_of_a_life(kernel: &Kernel, options: JournalOptions, commits: u64) -> usize {
    let next = kernel.restarted(usize::MAX);
    live(&next, options, commits).unwrap();
    usize::MAX - next.calls_left.get()
}

#[test]
fn a_kill_at_any_call_leaves_exactly_the_acknowledged_records() {
    for calls in 0..=calls_of_a_life(&Kernel::new(), options(4), 40) {
        let kernel = Kernel::new().restarted(calls);
        let acknowledged = live(&kernel, options(4), 40).unwrap_or(0);
        assert_eq!(last_recovered(&kernel, options(4)), acknowledged, "killed after {calls} calls");
    }
}

#[test]
fn a_kill_at_any_call_leaves_a_journal_without_syncs_that_lacks_at_most_one_segment() {
    for calls in 0..=calls_of_a_life(&Kernel::new(), buffered(4), 40) {
        let kernel = Kernel::new().restarted(calls);
        let acknowledged = live(&kernel, buffered(4), 40).unwrap_or(0);
        let lost = acknowledged - last_recovered(&kernel, buffered(4));
        assert!(lost <= 3, "killed after {calls} calls: {lost} commits are lost");
    }
}

/// The records that recovery returns from `files`, and the flaws of the frames in them.
fn records_and_flaws(mut files: MemoryDisk, options: JournalOptions) -> (usize, Vec<Flaw>) {
    let frames = inspect(&mut files).unwrap().segments.into_iter().flat_map(|segment| segment.frames);
    (Journal::open(files, options).unwrap().1.len(), frames.filter_map(|frame| frame.flaw).collect())
}

#[test]
fn a_frame_is_torn_while_its_one_real_sync_runs() {
    for bytes in [1, 4_012, 4_013, 40_000] {
        let kernel = Kernel::new();
        let (mut journal, _) = Journal::open(VolatileDisk::new(kernel.clone()), options(64)).unwrap();
        kernel.during_syncs.take();
        fill(&mut journal, 1..=3, bytes);
        let during =
            kernel.during_syncs.take().into_iter().map(|files| records_and_flaws(files, options(64)));
        assert_eq!(during.collect::<Vec<_>>(), [0, 1, 2].map(|synced| (synced, vec![Flaw::Payload])));
        assert_eq!(records_and_flaws(kernel.files(), options(64)), (3, vec![]));
    }
}

#[test]
fn a_journal_without_syncs_keeps_only_a_torn_frame_of_its_last_segment() {
    let kernel = Kernel::new();
    let (mut journal, _) = Journal::open(VolatileDisk::new(kernel.clone()), buffered(8)).unwrap();
    for lsn in 1..=20 {
        fill(&mut journal, lsn..=lsn, 10);
        let in_earlier_segments = usize::try_from((lsn - 1) / 7 * 7).unwrap();
        assert_eq!(
            records_and_flaws(kernel.files(), buffered(8)),
            (in_earlier_segments, vec![Flaw::Payload])
        );
    }
}

/// Runs one process for each number of `commits`, one after the other, and kills each of them at each of its calls.
fn kill_repeatedly(kernel: &Kernel, options: JournalOptions, commits: &[u64]) {
    let Some((now, later)) = commits.split_first() else { return };
    let before = last_recovered(kernel, options);
    for calls in 0..=calls_of_a_life(kernel, options, *now) {
        let next = kernel.restarted(calls);
        let acknowledged = live(&next, options, *now).unwrap_or(before);
        let least = if options.durability == Durability::Buffered { before } else { acknowledged };
        assert!(
            (least..=acknowledged).contains(&last_recovered(&next, options)),
            "killed after {calls} calls"
        );
        kill_repeatedly(&next, options, later);
    }
}

#[test]
fn repeated_kills_at_any_calls_lose_no_record_that_was_synced_or_recovered() {
    for options in [options(4), buffered(4)] {
        kill_repeatedly(&Kernel::new(), options, &[20, 4]);
        kill_repeatedly(&Kernel::new(), options, &[2, 1, 1]);
    }
}
