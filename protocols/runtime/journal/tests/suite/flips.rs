//! Every single bit of a segment, flipped.
//!
//! What is promised: a flip in any frame that was synced is refused as damage, by the place of that frame, also in the very last frame.
//! A flip behind the last frame is harmless.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use qlab_journal::{Journal, JournalError, inspect};
use qlab_kernel::Lsn;

use crate::constant_disk::ConstantDisk;
use crate::{BLOCK, append, content, new_journal, options};

const SEGMENT_BLOCKS: u64 = 16;
const SEGMENT_BYTES: usize = (SEGMENT_BLOCKS * BLOCK) as usize;
/// What each commit holds: frames of one block, of several, of several records, and one that ends with its block.
const COMMITS: [&[usize]; 6] = [&[100], &[3000, 10, 0, 2000], &[4012], &[9000], &[1, 1, 1], &[4096]];

/// A journal whose first segment holds those commits, and free space; its second holds nothing but the seal of the first.
fn written() -> ConstantDisk {
    let (disk, mut journal) = new_journal(SEGMENT_BLOCKS);
    let sizes =
        COMMITS.iter().flat_map(|commit| commit.iter().enumerate().map(|(at, size)| (at == 0, *size)));
    for (lsn, (first, bytes)) in (1..).zip(sizes) {
        if first {
            journal.commit().unwrap();
        }
        append(&mut journal, lsn, bytes).unwrap();
    }
    journal.commit().unwrap();
    drop(journal);
    Journal::open(disk.clone(), options(SEGMENT_BLOCKS)).unwrap();
    ConstantDisk(disk.image().segments.into_iter().map(|(number, bytes)| (number, bytes.into())).collect())
}

/// The records of the first `commits` commits.
fn records(commits: usize) -> Vec<(Lsn, Bytes)> {
    let sizes = COMMITS[..commits].iter().copied().flatten();
    (1..).zip(sizes).map(|(lsn, size)| (Lsn(lsn), content(lsn, *size).into())).collect()
}

/// Where the first segment's frames are, its header first.
fn frames(disk: &ConstantDisk) -> Vec<Range<usize>> {
    let report = inspect(&mut disk.clone()).unwrap().segments.remove(0);
    let commits =
        report.frames.iter().map(|frame| frame.offset as usize..(frame.offset + frame.bytes) as usize);
    std::iter::once(0..BLOCK as usize).chain(commits).collect()
}

/// Opens the journal once for each bit of its first segment, that bit flipped.
fn flip_each(mut disk: ConstantDisk, check: impl Fn(usize, Result<Vec<(Lsn, Bytes)>, JournalError>)) {
    let mut segment = BytesMut::from(&disk.0[&1][..]);
    assert_eq!(segment.len() * 8, 524_288);
    for at in 0..segment.len() {
        for bit in 0..8 {
            segment[at] ^= 1 << bit;
            let flipped = segment.freeze();
            disk.0.insert(1, flipped.clone());
            check(at, Journal::open(disk.clone(), options(SEGMENT_BLOCKS)).map(|(_, records)| records));
            disk.0.remove(&1);
            segment = flipped.try_into_mut().expect("the buffer is not shared");
            segment[at] ^= 1 << bit;
        }
    }
}

fn is_damage(outcome: &Result<Vec<(Lsn, Bytes)>, JournalError>, from: usize) -> bool {
    let Err(JournalError::Damaged { segment, offset, .. }) = outcome else { return false };
    (*segment, *offset) == (1, from as u64)
}

/// Opens `disk` with each bit of its first segment flipped.
fn check_flips(disk: ConstantDisk) {
    let (frames, whole) = (frames(&disk), records(COMMITS.len()));
    assert!(frames.last().expect("there are six commits").end < SEGMENT_BYTES, "there is free space");
    flip_each(disk, |at, outcome| match frames.iter().find(|frame| frame.contains(&at)) {
        Some(frame) => assert!(is_damage(&outcome, frame.start), "byte {at}: {outcome:?}"),
        None => assert!(outcome.unwrap() == whole, "byte {at}"),
    });
}

#[test]
fn flipped_bit_in_the_last_segment_is_damage_unless_in_free_space() {
    let mut disk = written();
    disk.0.remove(&2);
    check_flips(disk);
}

#[test]
fn flipped_bit_in_an_earlier_segment_is_damage_unless_in_free_space() {
    check_flips(written());
}
