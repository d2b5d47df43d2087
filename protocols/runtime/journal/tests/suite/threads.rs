//! The journal on its own thread.

use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::time::Duration;

use qlab_journal::{Durability, Journal, JournalError, JournalOptions, JournalThread, MemoryDisk, Pressure};
use qlab_kernel::Lsn;

use crate::{Blob, content, expected, new_journal, options};
use qlab_journal::FaultDisk;

/// A journal on a thread, what it reports, and its disk.
fn spawn(disk: &FaultDisk, blocks: u64) -> (JournalThread, mpsc::Receiver<Result<Lsn, JournalError>>) {
    let (journal, _) = Journal::open(disk.clone(), options(blocks)).unwrap();
    let (durable, reports) = mpsc::channel();
    let failed = durable.clone();
    let thread = JournalThread::spawn(
        journal,
        move |lsn| durable.send(Ok(lsn)).unwrap(),
        move |error| failed.send(Err(error)).unwrap(),
    );
    (thread.unwrap(), reports)
}

fn submit(journal: &mut JournalThread, lsn: u64, bytes: usize) -> Result<Pressure, JournalError> {
    let pressure = journal.submit([(Lsn(lsn), &Blob(content(lsn, bytes)))], Lsn::ZERO, Lsn(lsn));
    journal.commit_due(false);
    pressure
}

#[test]
fn durable_records_are_reported_in_order_and_shutdown_commits_the_rest() {
    let disk = FaultDisk::default();
    let (mut journal, reports) = spawn(&disk, 64);
    let counters = journal.counters();
    for lsn in 1..=2000 {
        // Waits when a group is full: with 64 blocks that is several times.
        let _ = submit(&mut journal, lsn, 500).unwrap();
    }
    journal.shutdown();
    let numbers: Vec<_> = reports.iter().map(Result::unwrap).collect();
    assert!(numbers.is_sorted_by(|a, b| a < b), "each commit reports once, in order");
    assert_eq!(numbers.last(), Some(&Lsn(2000)));
    assert_eq!(counters.records.load(Ordering::Relaxed), 2000);
    assert_eq!(counters.commits.load(Ordering::Relaxed), numbers.len() as u64);
    assert!(counters.commit_ns_max.load(Ordering::Relaxed) > 0);
    assert_eq!(Journal::open(disk.image(), options(64)).unwrap().1, expected(1..=2000, 500));
}

#[test]
fn records_submitted_during_a_commit_share_the_next_commit() {
    let disk = FaultDisk::default();
    let (mut journal, reports) = spawn(&disk, 64);
    journal.set_sync_delay(Duration::from_millis(200));
    let _ = submit(&mut journal, 1, 10).unwrap();
    for lsn in 2..=40 {
        let _ = submit(&mut journal, lsn, 10).unwrap();
    }
    let counters = journal.counters();
    journal.shutdown();
    assert_eq!(reports.iter().last().unwrap().unwrap(), Lsn(40));
    assert!(counters.commits.load(Ordering::Relaxed) <= 20, "forty records, few commits");
    assert!(counters.commit_ns_max.load(Ordering::Relaxed) >= 200_000_000, "each commit includes the delay");
}

#[test]
fn records_reported_durable_survive_an_immediate_power_failure() {
    let (disk, journal) = new_journal(8);
    let on_durable = move |lsn: Lsn| {
        let image = disk.crash_image(|| false);
        let (survived, _) = Journal::open(image, options(8)).unwrap();
        assert_eq!(survived.durable(), lsn, "recovery finds exactly the records reported durable");
    };
    let mut journal = JournalThread::spawn(journal, on_durable, |error| panic!("{error}")).unwrap();
    for lsn in 1..=200 {
        let _ = submit(&mut journal, lsn, 2000).unwrap();
    }
    journal.shutdown();
}

#[test]
fn an_idle_replica_commits_by_itself_only_while_the_disk_is_quick() {
    let (durable, reports) = mpsc::channel();
    let report = move |lsn| durable.send((lsn, std::thread::current().id())).unwrap();
    let mut journal = JournalThread::spawn(new_journal(64).1, report, |error| panic!("{error}")).unwrap();
    journal.set_sync_delay(Duration::from_millis(100));
    let mut commit_idle = |lsn: u64| {
        let _ = journal.submit([(Lsn(lsn), &Blob(content(lsn, 10)))], Lsn::ZERO, Lsn(lsn)).unwrap();
        journal.commit_due(true);
        let (durable, thread) = reports.recv().unwrap();
        assert_eq!(durable, Lsn(lsn));
        thread == std::thread::current().id()
    };
    assert!(commit_idle(1), "the first slow commit stops the replica, as that of a real disk does");
    assert!(!commit_idle(2), "a disk that is known to be slow does not");
    journal.shutdown();
}

#[test]
fn pressure_is_high_when_more_than_half_a_group_is_pending() {
    let disk = FaultDisk::default();
    let (mut journal, reports) = spawn(&disk, 9);
    let records: Vec<_> = (1..=4).map(|lsn| (Lsn(lsn), Blob(content(lsn, 6000)))).collect();
    let submission =
        |range: std::ops::Range<usize>| records[range].iter().map(|(lsn, record)| (*lsn, record));
    assert_eq!(journal.submit(submission(0..1), Lsn::ZERO, Lsn(1)).unwrap(), Pressure::Room);
    assert_eq!(journal.submit(submission(1..4), Lsn::ZERO, Lsn(4)).unwrap(), Pressure::High);
    journal.shutdown();
    assert_eq!(reports.iter().last().unwrap().unwrap(), Lsn(4));
}

#[test]
fn records_that_are_not_awaited_are_committed_with_the_next_awaited_record() {
    let disk = FaultDisk::default();
    let (mut journal, reports) = spawn(&disk, 8);
    for lsn in 1..=3 {
        let _ = journal.submit([(Lsn(lsn), &Blob(content(lsn, 10)))], Lsn::ZERO, Lsn::ZERO).unwrap();
    }
    assert!(reports.recv_timeout(Duration::from_millis(50)).is_err(), "no record is awaited");
    // A message that waits for the second record comes later than the record.
    let none: [(Lsn, &Blob); 0] = [];
    let _ = journal.submit(none, Lsn::ZERO, Lsn(2)).unwrap();
    journal.commit_due(false);
    assert_eq!(reports.recv().unwrap().unwrap(), Lsn(3));
    let _ = journal.submit([(Lsn(4), &Blob(content(4, 10)))], Lsn::ZERO, Lsn(3)).unwrap();
    journal.shutdown();
    assert_eq!(reports.iter().last().unwrap().unwrap(), Lsn(4), "shutdown commits all records");
}

#[test]
fn release_submitted_with_a_record_takes_effect() {
    let disk = FaultDisk::default();
    let (mut journal, _reports) = spawn(&disk, 8);
    let _ = submit(&mut journal, 1, 10).unwrap();
    let _ = journal.submit([(Lsn(2), &Blob(content(2, 10)))], Lsn(2), Lsn(2)).unwrap();
    journal.shutdown();
    assert_eq!(Journal::open(disk.image(), options(8)).unwrap().1, expected(2..=2, 10));
}

#[test]
fn failure_is_reported_once_and_later_records_are_refused() {
    let disk = FaultDisk::default();
    let (mut journal, reports) = spawn(&disk, 8);
    disk.fail_sync_after(0);
    let _ = submit(&mut journal, 1, 10).unwrap();
    assert!(matches!(reports.recv().unwrap(), Err(JournalError::Disk { .. })));
    assert!(matches!(submit(&mut journal, 2, 10), Err(JournalError::Poisoned { .. })));
    journal.shutdown();
    assert!(reports.recv().is_err(), "no further report follows");
}

#[test]
fn panic_in_a_callback_makes_submit_fail_and_continues_in_shutdown() {
    let (journal, _) = Journal::open(MemoryDisk::default(), options(3)).unwrap();
    let mut journal =
        JournalThread::spawn(journal, |_| panic!("a bug of the host"), |error| panic!("{error}")).unwrap();
    let refused = (1..).find_map(|lsn| submit(&mut journal, lsn, 3000).err()).unwrap();
    assert!(matches!(refused, JournalError::Poisoned { .. }));
    let passed_on = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| journal.shutdown()));
    assert_eq!(passed_on.unwrap_err().downcast_ref(), Some(&"a bug of the host"));
}

#[test]
fn journal_in_memory_reports_records_durable_at_submission() {
    let options = JournalOptions { durability: Durability::Memory, ..options(8) };
    let (journal, _) = Journal::open(MemoryDisk::default(), options).unwrap();
    let (durable, reports) = mpsc::channel();
    let mut journal =
        JournalThread::spawn(journal, move |lsn| durable.send(lsn).unwrap(), |error| panic!("{error}"))
            .unwrap();
    assert_eq!(submit(&mut journal, 1, 10).unwrap(), Pressure::Room);
    assert_eq!(reports.try_recv(), Ok(Lsn(1)));
    journal.shutdown();
}
