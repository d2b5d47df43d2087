//! Disks that fail, fill up, lie, or lose what lies on them.

use bytes::Bytes;
use qlab_journal::{Disk, FaultDisk, Flaw, Journal, JournalError, inspect};
use qlab_kernel::Lsn;

use crate::{BLOCK, append, expected, fill, new_journal, options};

fn open(disk: impl Disk) -> Result<Vec<(Lsn, Bytes)>, JournalError> {
    Journal::open(disk, options(4)).map(|(_, records)| records)
}

/// Commits records of 100 bytes until the disk fails; returns the number of the last one that was acknowledged, and the
/// failure.
fn fill_until_failure<D: Disk>(journal: &mut Journal<D>) -> (u64, JournalError) {
    for lsn in 1..100 {
        append(journal, lsn, 100).unwrap();
        if let Err(error) = journal.commit() {
            assert_eq!(journal.durable(), Lsn(lsn - 1), "the failed commit is not acknowledged");
            assert!(
                matches!(journal.commit(), Err(JournalError::Poisoned { .. })),
                "a failed commit cannot be retried"
            );
            assert!(matches!(append(journal, lsn + 1, 100), Err(JournalError::Poisoned { .. })));
            return (lsn - 1, error);
        }
    }
    panic!("the journal continues although the disk has failed");
}

#[test]
fn failed_sync_is_final_and_loses_no_acknowledged_record() {
    // Each segment takes three commits and one sync for its header.
    for syncs in 0..9 {
        let (disk, mut journal) = new_journal(4);
        disk.fail_sync_after(syncs);
        let (acknowledged, error) = fill_until_failure(&mut journal);
        assert!(matches!(error, JournalError::Disk { doing: "syncing", .. }));
        for image in disk.crash_images(1 << 10) {
            let records = open(image).unwrap();
            assert!((acknowledged..=acknowledged + 1).contains(&(records.len() as u64)));
            assert_eq!(records, expected(1..=records.len() as u64, 100));
        }
    }
}

#[test]
fn records_recovered_after_a_failed_sync_are_durable() {
    for syncs in 0..9 {
        let (disk, mut journal) = new_journal(4);
        disk.fail_sync_after(syncs);
        fill_until_failure(&mut journal);
        let records = open(disk.clone()).unwrap();
        for image in disk.crash_images(1 << 10) {
            assert!(open(image).unwrap() == records);
        }
    }
}

#[test]
fn opening_can_be_retried_after_a_failed_sync() {
    let disk = FaultDisk::default();
    fill(&mut Journal::open(disk.clone(), options(4)).unwrap().0, 1..=5, 100);
    for syncs in 0.. {
        disk.fail_sync_after(syncs);
        let outcome = open(disk.clone());
        disk.lose_power(|| false);
        match outcome {
            Err(JournalError::Disk { doing: "syncing", .. }) => {}
            outcome => return assert!(outcome.unwrap() == expected(1..=5, 100) && syncs > 1),
        }
    }
}

#[test]
fn full_disk_loses_no_acknowledged_record_and_opens_again_when_there_is_space() {
    for segments in 1..6 {
        let disk = FaultDisk::default();
        // Two blocks are for the mark.
        disk.set_capacity(Some((segments * 4 + 2) * BLOCK as usize));
        let (mut journal, _) = Journal::open(disk.clone(), options(4)).unwrap();
        let (acknowledged, error) = fill_until_failure(&mut journal);
        assert_eq!(acknowledged, segments as u64 * 3);
        assert!(matches!(error, JournalError::NoSpace { segment, .. } if segment == segments as u64 + 1));
        drop(journal);
        assert!(matches!(open(disk.clone()), Err(JournalError::NoSpace { .. })), "the disk is still full");
        disk.lose_power(|| false);
        disk.set_capacity(None);
        let (mut journal, records) = Journal::open(disk.clone(), options(4)).unwrap();
        assert_eq!(records, expected(1..=acknowledged, 100));
        fill(&mut journal, acknowledged + 1..=acknowledged + 3, 100);
    }
}

#[test]
fn unreadable_segment_is_an_error_and_not_an_empty_segment() {
    let disk = FaultDisk::default();
    fill(&mut Journal::open(disk.clone(), options(4)).unwrap().0, 1..=8, 100);
    for (number, _) in disk.segments() {
        disk.fail_reads(Some(number));
        let refused = open(disk.clone());
        assert!(
            matches!(refused, Err(JournalError::Disk { doing: "reading", segment, .. }) if segment == number)
        );
        assert!(inspect(&mut disk.clone()).is_err());
    }
    disk.fail_reads(None);
    assert_eq!(open(disk).unwrap(), expected(1..=8, 100));
}

/// Commits records 1 to 8 in three segments while `fault` injects a fault into the disk. Returns the result of the next opening.
fn open_after(fault: impl Fn(&FaultDisk)) -> Result<Vec<(Lsn, Bytes)>, JournalError> {
    let disk = FaultDisk::default();
    fault(&disk);
    let (mut journal, _) = Journal::open(disk.clone(), options(4)).unwrap();
    fill(&mut journal, 1..=8, 100);
    journal.sync_mark().unwrap();
    disk.lose_power(|| false);
    open(disk)
}

/// Three headers, eight frames, and a mark at the beginning and after each frame.
const WRITES: usize = 20;

#[test]
fn lost_write_is_reported_as_damage_unless_it_was_a_mark() {
    let mut damaged = 0;
    for lost in 0..WRITES {
        match open_after(|disk| disk.lose_write_after(lost)) {
            Ok(records) => assert_eq!(records, expected(1..=8, 100), "write {lost}"),
            Err(JournalError::Damaged { .. }) => damaged += 1,
            Err(error) => panic!("write {lost}: {error}"),
        }
    }
    assert_eq!(damaged, 3 + 8);
    assert_eq!(open_after(|_| {}).unwrap(), expected(1..=8, 100));
}

#[test]
fn misdirected_write_is_reported_as_damage() {
    // To another block of the segment that is active all the time, or back into the first one.
    for lost in 6..WRITES {
        for block in 0..4 {
            let outcome = open_after(|disk| disk.misdirect_write_after(lost, 1, block * BLOCK));
            let in_place = (lost, block) == (6, 3);
            match outcome {
                Ok(records) => {
                    assert!(in_place && records == expected(1..=8, 100), "write {lost} to {block}")
                }
                Err(JournalError::Damaged { flaw, .. }) => {
                    assert!(!in_place && flaw != Flaw::Missing, "write {lost} to {block}");
                }
                Err(error) => panic!("write {lost} to {block}: {error}"),
            }
        }
    }
}
