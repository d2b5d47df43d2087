//! Torn tails are cut off; everything else that is wrong is refused; nothing wrong is ever returned.

use proptest::prelude::*;
use qlab_journal::{FaultDisk, Flaw, Identity, Journal, JournalError, JournalOptions, MemoryDisk, inspect};
use qlab_kernel::{Lsn, NodeId};

use crate::{BLOCK, BLOCK_BYTES, append, content, expected, fill, new_journal, options};

/// A journal of `records` commits of 100 bytes in segments of three frames each.
fn written(records: u64) -> MemoryDisk {
    written_in(records, 100)
}

fn written_in(records: u64, bytes: usize) -> MemoryDisk {
    let (disk, mut journal) = new_journal(4);
    fill(&mut journal, 1..=records, bytes);
    disk.image()
}

/// The same, but the sync of the last commit failed: it was never acknowledged.
fn written_with_a_torn_tail(records: u64, bytes: usize) -> MemoryDisk {
    let (disk, mut journal) = new_journal(4);
    fill(&mut journal, 1..=records - 1, bytes);
    append(&mut journal, records, bytes).unwrap();
    disk.fail_sync_after(0);
    journal.commit().unwrap_err();
    disk.image()
}

fn open(disk: MemoryDisk) -> Result<Vec<(Lsn, bytes::Bytes)>, JournalError> {
    Journal::open(disk, options(4)).map(|(_, records)| records)
}

#[test]
fn last_frame_torn_at_any_byte_is_removed() {
    let whole = written_with_a_torn_tail(5, 100);
    let last = 2 * BLOCK_BYTES;
    // Header, length and content; what follows is padding, zeros whether written or not.
    for torn in 0..80 + 4 + 100 {
        let mut image = whole.clone();
        image.segments.get_mut(&2).unwrap()[last + torn..].fill(0);
        assert_eq!(open(image).unwrap(), expected(1..=4, 100), "torn at {torn}");
    }
}

#[test]
fn removed_torn_frame_never_reappears_and_its_record_number_is_reused() {
    let mut image = written_with_a_torn_tail(5, 100);
    image.segments.get_mut(&2).unwrap()[2 * BLOCK_BYTES + 100] ^= 1;
    let disk = FaultDisk::from_image(&image);
    let (mut journal, records) = Journal::open(disk.clone(), options(4)).unwrap();
    assert_eq!(records, expected(1..=4, 100));
    for image in disk.crash_images(1) {
        assert!(
            image.segments[&2][2 * BLOCK_BYTES..3 * BLOCK_BYTES].iter().all(|byte| *byte == 0),
            "the torn frame is durably overwritten with zeros"
        );
    }
    fill(&mut journal, 5..=6, 77);
    drop(journal);
    let records = open(disk.image()).unwrap();
    assert_eq!(records[..4], expected(1..=4, 100));
    assert_eq!(records[4..], expected(5..=6, 77));
}

#[test]
fn lost_write_before_a_valid_frame_is_damage() {
    let mut image = written(6);
    image.segments.get_mut(&2).unwrap()[2 * BLOCK_BYTES..3 * BLOCK_BYTES].fill(0);
    let followed = Flaw::FollowedByFrame(3 * BLOCK);
    assert!(matches!(open(image), Err(JournalError::Damaged { segment: 2, offset, flaw })
        if offset == 2 * BLOCK && flaw == followed));
}

#[test]
fn frame_of_another_journal_at_the_right_position_is_damage() {
    let (mut image, other) = (written(5), written_in(6, 101));
    let frame = 2 * BLOCK_BYTES..3 * BLOCK_BYTES;
    image.segments.get_mut(&1).unwrap()[frame.clone()].copy_from_slice(&other.segments[&1][frame]);
    assert!(matches!(open(image), Err(JournalError::Damaged { segment: 1, flaw: Flaw::Unlinked, .. })));
}

#[test]
fn stale_frames_of_another_segment_are_ignored() {
    let mut image = written(4);
    let stale = image.segments[&1][3 * BLOCK_BYTES..].to_vec();
    image.segments.get_mut(&2).unwrap()[3 * BLOCK_BYTES..].copy_from_slice(&stale);
    assert_eq!(open(image).unwrap(), expected(1..=4, 100));
}

#[test]
fn a_missing_segment_is_damage() {
    for missing in [0, 1, 2, 3] {
        let mut image = written(8);
        image.segments.remove(&missing);
        assert!(matches!(open(image), Err(JournalError::Damaged { segment, .. }) if segment == missing));
    }
}

#[test]
fn journal_of_another_cluster_or_replica_is_refused() {
    for identity in [Identity { cluster: 0xC2, node: NodeId(1) }, Identity { cluster: 0xC1, node: NodeId(2) }]
    {
        let options = JournalOptions { identity, ..options(4) };
        let refused = Journal::open(written(2), options);
        assert!(
            matches!(refused, Err(JournalError::WrongIdentity { found: crate::ME, wanted, .. }) if wanted == identity)
        );
    }
}

#[test]
fn inspection_lists_every_frame_and_its_flaw() {
    let mut image = written(5);
    let intact = inspect(&mut image).unwrap().segments;
    assert_eq!(intact.iter().map(|segment| segment.frames.len()).collect::<Vec<_>>(), [3, 2]);
    assert!(intact.iter().all(|segment| segment.header.is_ok()));
    assert!(intact.iter().flat_map(|segment| &segment.frames).all(|frame| frame.flaw.is_none()));
    assert_eq!(intact[1].frames[1].first, Some(Lsn(5)));
    image.segments.get_mut(&1).unwrap()[2 * BLOCK_BYTES + 90] ^= 4;
    image.segments.get_mut(&2).unwrap()[BLOCK_BYTES] ^= 4;
    let before = image.clone();
    let damaged = inspect(&mut image).unwrap().segments;
    assert_eq!(damaged[0].frames[1].flaw, Some(Flaw::Payload));
    assert_eq!(damaged[1].frames[0].flaw, Some(Flaw::FollowedByFrame(2 * BLOCK)));
    assert_eq!(image, before, "an inspection changes nothing");
}

/// A change to a whole file that no crash can cause.
#[derive(Clone, Copy, Debug)]
enum Corruption {
    Emptied,
    Zeroed,
    Noise,
    CutTo { blocks: usize },
    Removed,
    OlderCopy,
}

fn corruption() -> impl Strategy<Value = Corruption> {
    prop_oneof![
        Just(Corruption::Emptied),
        Just(Corruption::Zeroed),
        Just(Corruption::Noise),
        (0_usize..6).prop_map(|blocks| Corruption::CutTo { blocks }),
        Just(Corruption::Removed),
        Just(Corruption::OlderCopy),
    ]
}

impl Corruption {
    fn apply(self, image: &mut MemoryDisk, segment: u64, older: &MemoryDisk) {
        let bytes = image.segments.get_mut(&segment).unwrap();
        match self {
            Self::Emptied => bytes.clear(),
            Self::Zeroed => bytes.fill(0),
            Self::Noise => *bytes = content(segment, bytes.len()),
            Self::CutTo { blocks } => bytes.truncate(blocks * BLOCK_BYTES),
            Self::Removed => _ = image.segments.remove(&segment),
            Self::OlderCopy => match older.segments.get(&segment) {
                Some(older) => bytes.clone_from(older),
                None => _ = image.segments.remove(&segment),
            },
        }
    }
}

proptest! {
    /// Records 1 to 6 in segments of up to five frames, and then as many more.
    #[test]
    fn missing_truncated_or_overwritten_segment_is_damage(
        corruption in corruption(), more in 1_u64..12, segment in any::<prop::sample::Index>(), syncs_marks in any::<bool>(),
    ) {
        let (disk, mut journal) = new_journal(6);
        fill(&mut journal, 1..=6, 100);
        let older = disk.image();
        fill(&mut journal, 7..=6 + more, 100);
        if syncs_marks {
            journal.sync_mark().unwrap();
            disk.lose_power(|| false);
        }
        let intact = disk.image();
        let mut image = intact.clone();
        let segments: Vec<u64> = image.segments.keys().copied().filter(|number| *number > 0).collect();
        corruption.apply(&mut image, *segment.get(&segments), &older);
        let verdict = inspect(&mut image.clone()).unwrap().verdict;
        let is_damage = matches!(verdict, Err(JournalError::Damaged { .. }));
        prop_assert_eq!(is_damage, image != intact, "{:?}", verdict);
        prop_assert_eq!(open(image).map_err(|error| error.to_string()).map(drop), verdict.map_err(|error| error.to_string()));
    }

    /// A vote that was synced and then damaged is never taken for a write that was cut short.
    #[test]
    fn opening_returns_all_synced_records_or_fails(
        overwrites in prop::collection::vec((any::<prop::sample::Index>(), 0_usize..4 * BLOCK_BYTES, any::<u8>()), 1..4),
        records in 1_u64..9,
        lost_power in any::<bool>(),
    ) {
        let (disk, mut journal) = new_journal(4);
        fill(&mut journal, 1..=records, 100);
        if lost_power {
            journal.sync_mark().unwrap();
            disk.lose_power(|| false);
        }
        let mut image = disk.image();
        let segments: Vec<u64> = image.segments.keys().copied().filter(|number| *number > 0).collect();
        for (segment, at, value) in overwrites {
            image.segments.get_mut(segment.get(&segments)).unwrap()[at] = value;
        }
        let verdict = inspect(&mut image.clone()).unwrap().verdict;
        match open(image) {
            Ok(found) => prop_assert!(found == expected(1..=records, 100) && verdict.is_ok()),
            Err(error) => prop_assert_eq!(error.to_string(), verdict.unwrap_err().to_string()),
        }
    }
}
