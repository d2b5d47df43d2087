//! Converts histories of millions of operations for the checker. For a long load, that happens while it runs.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufWriter};
use std::path::Path;

use qlab_checker::eventual::{self, Write};
use qlab_checker::{ABSENT, Breach, Dialect, HistoryError, NEVER_NS, Recording, Tenure, TenurePieces};
use qlab_loadgen::history::{self, End, History, Kind, Operation, Piece};
use qlab_loadgen::sightings::Sightings;

/// A value that no client wrote: outside the ids that clients draw.
const FOREIGN: u64 = qlab_checker::PLAIN_NUMBER_MAX;

/// The history in a file.
pub fn read(file: Box<dyn BufRead>, dialect: &Dialect) -> Result<Recording, HistoryError> {
    qlab_checker::read_recording(file, dialect)
}

/// Writes a history as JSON lines.
pub fn write(history: &qlab_checker::History, path: &Path) -> io::Result<()> {
    qlab_checker::write_json_lines(history, BufWriter::new(File::create(path)?))
}

/// The operations on registers, without those that certainly had no effect.
pub fn of_piece(piece: Piece) -> Vec<qlab_checker::Operation> {
    piece.into_operations().filter_map(convert).collect()
}

/// The same for what no piece has taken.
pub fn of_rest(rest: History) -> Vec<qlab_checker::Operation> {
    rest.into_operations().filter_map(convert).collect()
}

/// The same as a history.
pub fn judged(history: History) -> qlab_checker::History {
    let mut judged = qlab_checker::History::with_capacity(history.len());
    history.into_operations().filter_map(convert).for_each(|operation| judged.push(operation));
    judged
}

/// The same with every read beginning at the start of the run. With `has_last_reads`, the last read of each key keeps its time.
pub fn with_early_reads(history: History, has_last_reads: bool) -> qlab_checker::History {
    let mut last_read_ns: HashMap<u32, u64> = HashMap::new();
    for read in history.iter().filter(|it| has_last_reads && (it.kind, it.end) == (Kind::Get, End::Ok)) {
        let last_ns = last_read_ns.entry(read.key).or_default();
        *last_ns = read.sent_ns.max(*last_ns);
    }
    // A process has one operation at a time, so each read that begins earlier needs one of its own.
    let mut last_process = history.iter().map(|operation| operation.process).max().unwrap_or_default();
    let mut judged = qlab_checker::History::with_capacity(history.len());
    for operation in history.into_operations() {
        let relaxed = match (operation.kind, operation.end) {
            // The value that it has compared may have been stale, too.
            (Kind::CompareAndSet, End::Mismatch) => continue,
            (Kind::Get, _) if last_read_ns.get(&operation.key) != Some(&operation.sent_ns) => {
                last_process += 1;
                Operation { sent_ns: 0, process: last_process, ..operation }
            }
            _ => operation,
        };
        convert(relaxed).into_iter().for_each(|operation| judged.push(operation));
    }
    judged
}

/// The operation for the judge; `None` if it certainly had no effect.
fn convert(operation: Operation) -> Option<qlab_checker::Operation> {
    let (process, key) = (operation.process, u64::from(operation.key));
    let value = value(operation.value);
    let (begun, ended) = (operation.sent_ns, operation.completed_ns);
    let converted = match operation.kind {
        Kind::Get => qlab_checker::Operation::get(process, key, value),
        Kind::Put if value == ABSENT => qlab_checker::Operation::delete(process, key),
        Kind::Put => qlab_checker::Operation::put(process, key, value),
        Kind::CompareAndSet => {
            qlab_checker::Operation::cas(process, key, self::value(operation.expected), value)
        }
        // Not operations on a register: they are judged as tenures.
        Kind::Open | Kind::Renew | Kind::Acquire | Kind::Await | Kind::Release => return None,
    };
    match operation.end {
        End::Ok => Some(converted.during(begun, ended)),
        End::Mismatch if operation.kind != Kind::Get => Some(converted.failed_during(begun, ended)),
        End::Mismatch | End::Unknown => Some(converted.unknown_since(begun)),
        // Certainly without effect.
        End::Failed => None,
    }
}

fn value(id: u64) -> u64 {
    match id {
        history::ABSENT => ABSENT,
        history::FOREIGN => FOREIGN,
        id => id,
    }
}

const _: () = assert!(history::NEVER == NEVER_NS);

/// The tenures of locks that were judged so far.
#[derive(Default)]
pub struct Tenures {
    pieces: TenurePieces,
    count: u64,
}

impl Tenures {
    /// Judges the oldest ones.
    pub fn add(&mut self, piece: Piece) {
        let (since_ns, tenures) = (piece.since_ns, self.take(piece.into_operations()));
        self.pieces.add(tenures, since_ns);
    }

    /// Judges the rest. Returns the number of all, and the verdict.
    pub fn finish(mut self, rest: History) -> (u64, Result<(), Breach>) {
        let tenures = self.take(rest.into_operations());
        (self.count, self.pieces.finish(tenures))
    }

    fn take(&mut self, operations: impl Iterator<Item = Operation>) -> Vec<Tenure> {
        let tenures: Vec<Tenure> = operations.filter_map(tenure).collect();
        self.count += tenures.len() as u64;
        tenures
    }
}

/// The tenure of a lock, if this operation acquired one.
fn tenure(operation: Operation) -> Option<Tenure> {
    (operation.kind == Kind::Acquire && operation.end == End::Ok).then_some(Tenure {
        lock: operation.key.into(),
        token: operation.value,
        asked_ns: operation.sent_ns,
        granted_ns: operation.completed_ns,
        until_ns: operation.expected,
    })
}

/// The history of an eventually consistent store, and each value that was certainly replaced with the value that replaced it.
pub fn eventual(history: &History, sightings: Option<&Sightings>) -> (eventual::History, Vec<(u64, u64)>) {
    let mut checked = eventual::History::default();
    let seen = first_reads_of_unknown_writes(history);
    for operation in history.iter() {
        let (key, value, sent_ns) = (operation.key.into(), operation.value, operation.sent_ns);
        match (operation.kind, operation.end) {
            (Kind::Put, End::Ok | End::Unknown) if value == history::ABSENT => {
                let (value, acknowledged_ns) = (operation.expected, operation.completed_ns);
                checked.delete(Write { key, value, sent_ns, acknowledged_ns, seen_ns: NEVER_NS });
            }
            (Kind::Put, End::Ok | End::Unknown) => {
                let seen_ns = seen.get(&value).copied().unwrap_or(NEVER_NS);
                checked.write(Write {
                    key,
                    value,
                    sent_ns,
                    acknowledged_ns: operation.completed_ns,
                    seen_ns,
                });
            }
            (Kind::Get, End::Ok) if sightings.is_none() => {
                checked.read(
                    key,
                    sent_ns..operation.completed_ns,
                    (value != history::ABSENT).then_some(value),
                );
            }
            _ => {}
        }
    }
    let mut replacements = Vec::new();
    if let Some(sightings) = sightings {
        for read in sightings.reads() {
            checked.read(read.key.into(), read.time_ns(), sightings.values(read).iter().copied());
        }
        for pair in sightings.replacements() {
            if pair.is_certain {
                replacements.push((pair.replaced, pair.by));
            } else {
                checked.may_replace(pair.replaced, pair.by);
            }
        }
    }
    (checked, replacements)
}

/// For the value of each write of unknown outcome, when a read first returned it.
fn first_reads_of_unknown_writes(history: &History) -> HashMap<u64, u64> {
    let of =
        |kind, end| history.iter().filter(move |operation| (operation.kind, operation.end) == (kind, end));
    let mut seen: HashMap<u64, u64> = of(Kind::Put, End::Unknown).map(|put| (put.value, NEVER_NS)).collect();
    for get in of(Kind::Get, End::Ok) {
        if let Some(seen_ns) = seen.get_mut(&get.value) {
            *seen_ns = get.completed_ns.min(*seen_ns);
        }
    }
    seen
}
