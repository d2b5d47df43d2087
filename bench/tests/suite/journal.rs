//! `qlab journal inspect` from outside: sound, torn and damaged journals.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use qlab_journal::{BLOCK_BYTES, FileDisk, Identity, Journal, JournalError, JournalOptions};
use qlab_kernel::{Lsn, NodeId, Reader, Sink, Wire, WireError};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{End, Ended, program, temp_dir};

/// A record of some bytes.
pub(crate) struct Blob(pub(crate) [u8; 100]);

impl Wire for Blob {
    fn encode(&self, sink: &mut impl Sink) {
        sink.put(&self.0);
    }

    fn decode(_: &mut Reader) -> Result<Self, WireError> {
        unreachable!("an inspection does not decode records")
    }
}

type Records = Vec<(Lsn, Bytes)>;

/// Opens a journal of these tests, or a sample of a release.
pub(crate) fn open(dir: &Path) -> Result<(Journal<FileDisk>, Records), JournalError> {
    let identity = Identity { cluster: 0xC1, node: NodeId(1) };
    let options = JournalOptions { segment_bytes: 4 * BLOCK_BYTES as u64, ..JournalOptions::new(identity) };
    Journal::open(FileDisk::open(dir).unwrap(), options)
}

/// Five records: segment 1 has frames of records 1–2, 3 and 4, segment 2 one of record 5.
fn journal() -> TempDir {
    journal_with_hook(|_, _| ())
}

/// The same; `before_commit` is called before each commit.
fn journal_with_hook(before_commit: impl Fn(&TempDir, u64)) -> TempDir {
    let folder = temp_dir();
    let (mut journal, _) = open(folder.path()).unwrap();
    for lsn in 1..=5 {
        journal.append(Lsn(lsn), &Blob([lsn as u8; 100])).unwrap();
        if lsn > 1 {
            before_commit(&folder, lsn);
            journal.commit().unwrap();
        }
    }
    folder
}

fn segment(folder: &TempDir, number: u64) -> PathBuf {
    folder.path().join(format!("{number:020}.segment"))
}

fn flip_bit(folder: &TempDir, number: u64, byte: usize) {
    let mut bytes = fs::read(segment(folder, number)).unwrap();
    bytes[byte] ^= 1;
    fs::write(segment(folder, number), bytes).unwrap();
}

fn inspect(dir: &Path, flags: &str) -> Ended {
    program(&format!("journal inspect {flags}")).arg(dir).end()
}

/// What the inspection finds. Its exit code must agree with whether the journal can be opened.
#[track_caller]
fn found(folder: &TempDir, is_sound: bool) -> Value {
    let json = inspect(folder.path(), "--json --frames").exits(i32::from(!is_sound)).json();
    assert!(json["sound"] == is_sound && open(folder.path()).is_ok() == is_sound, "{json}");
    json
}

#[test]
fn the_inspection_of_a_sound_journal_shows_its_end() {
    let text = inspect(journal().path(), "").exits(0).stdout;
    assert!(text.contains("Sound; it ends with record 5 at byte 8192 of segment 2."), "{text}");
    assert!(text.contains("written by node 1 of cluster 00000000000000c1"), "{text}");
    let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
    let row = |starts: &[&str]| rows.iter().any(|row| row.starts_with(starts));
    assert!(row(&["1", "1", "3", "4", "1–4"]) && row(&["2", "1", "1", "1", "5"]), "{text}");
}

#[test]
fn frames_are_listed_only_on_request() {
    let folder = journal();
    assert!(inspect(folder.path(), "--frames").stdout.len() > inspect(folder.path(), "").stdout.len());
    let json = found(&folder, true);
    assert_eq!(json["end"]["lsn"], 5);
    let frames = &json["segments"][0]["frame_list"];
    let first = json!({
        "byte": BLOCK_BYTES, "bytes": BLOCK_BYTES, "first_lsn": 1, "last_lsn": 2, "records": 2, "flaw": null
    });
    assert_eq!((frames.as_array().map(Vec::len), &frames[0]), (Some(3), &first));
}

#[test]
fn a_torn_tail_is_reported_and_is_no_failure() {
    // Segment 0 records how far the journal was synced. Its old copy makes the last commit one that was never acknowledged.
    let copy = |folder: &TempDir| folder.path().join("copy");
    let folder = journal_with_hook(|folder, lsn| {
        if lsn == 5 {
            fs::copy(segment(folder, 0), copy(folder)).unwrap();
        }
    });
    fs::rename(copy(&folder), segment(&folder, 0)).unwrap();
    flip_bit(&folder, 2, BLOCK_BYTES + 120);
    let words = "Sound; it ends with record 4 at byte 4096 of segment 2. A torn write follows";
    inspect(folder.path(), "").exits(0).prints(words);
    let json = found(&folder, true);
    assert_eq!((&json["torn_tail"]["segment"], &json["damage"]), (&json!(2), &Value::Null));
}

#[test]
fn a_flipped_bit_in_a_durable_frame_is_damage() {
    let (one, other) = (BLOCK_BYTES + 120, 2 * BLOCK_BYTES + 120);
    for (number, byte) in [(1, other), (1, 3 * BLOCK_BYTES + 120), (1, 100), (2, 50), (2, one)] {
        let folder = journal();
        flip_bit(&folder, number, byte);
        let damage = &found(&folder, false)["damage"];
        assert!(
            damage["segment"] == number && damage["byte"] == byte / BLOCK_BYTES * BLOCK_BYTES,
            "{damage}"
        );
    }
    let folder = journal();
    flip_bit(&folder, 1, 2 * BLOCK_BYTES + 120);
    inspect(folder.path(), "")
        .prints("DAMAGED at byte 8192 of segment 1")
        .prints("Intact up to record 2, byte 8192 of segment 1.");
}

#[test]
fn a_truncated_empty_overwritten_or_missing_newest_segment_is_damage() {
    let damages: [fn(&Path); 4] = [
        |file| {
            fs::OpenOptions::new().write(true).open(file).unwrap().set_len(3 * BLOCK_BYTES as u64).unwrap()
        },
        |file| fs::write(file, "").unwrap(),
        |file| fs::write(file, vec![0x5A; 4 * BLOCK_BYTES]).unwrap(),
        |file| fs::remove_file(file).unwrap(),
    ];
    for damage in damages {
        let folder = journal();
        damage(&segment(&folder, 2));
        found(&folder, false);
    }
}

#[test]
fn a_missing_segment_is_damage() {
    let folder = journal();
    fs::copy(segment(&folder, 2), segment(&folder, 3)).unwrap();
    fs::remove_file(segment(&folder, 2)).unwrap();
    let missing = json!({"segment": 2, "byte": 0, "flaw": "the segment is missing"});
    assert_eq!(found(&folder, false)["damage"], missing);
}

#[test]
fn errors_name_a_folder_that_contains_no_journal() {
    let folder = temp_dir();
    for (dir, reason) in
        [(folder.path().to_owned(), "found no journal"), ("no/such/folder".into(), "No such file")]
    {
        assert_eq!(inspect(&dir, "").exits(2).says(reason).says(dir.to_str().unwrap()).stdout, "");
    }
}
