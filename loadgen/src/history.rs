//! Every operation of a run, for the judges: warm-up, preload and verification included.
//!
//! A run whose history outgrows its memory hands the oldest operations over while it continues.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::share::Share;

/// The value id of "no such key".
pub const ABSENT: u64 = u64::MAX;
/// The value id of a value that no generator wrote. In a history it shows a fault, or a store that was not empty.
pub const FOREIGN: u64 = u64::MAX - 1;
/// The completion time of an operation whose outcome is unknown.
pub const NEVER: u64 = u64::MAX;
/// Bytes of a key in commands: its number as hexadecimal digits.
pub const KEY_BYTES: usize = 8;
/// Operations that a run keeps in memory by default (3 GiB).
pub const HISTORY_OPERATIONS_MAX: usize = 64 << 20;
/// The part of them that is handed over at a time, as a divisor.
const PIECES: usize = 16;

/// Operations of one chunk, 3 MiB: allocating it must not stall the generator, and chunks must be few.
const CHUNK_OPERATIONS: usize = 64 << 10;

/// A command to the key-value store or to the lock service. Of lock commands, a history holds acquisitions only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum Kind {
    /// Read a key.
    Get,
    /// Store a value, or delete the key: then the value is [`ABSENT`].
    Put,
    /// Store a value if the present one is as expected.
    CompareAndSet,
    /// Open an owner of locks.
    Open,
    /// Renew an owner's lease.
    Renew,
    /// Acquire a lock, or get a place in its queue.
    Acquire,
    /// Ask whether the lock has been granted meanwhile.
    Await,
    /// Release a lock.
    Release,
}

/// Outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum End {
    /// It was answered and took effect.
    Ok,
    /// Another value was found than expected, such as by a compare-and-set: answered, no effect.
    Mismatch,
    /// It was answered with an error: no effect.
    Failed,
    /// No answer: it may have taken effect, may do so later, or never.
    Unknown,
}

/// One operation. Times are nanoseconds of the host's monotonic clock and enclose the effect: the clock was read before the
/// request was packed and after its answer had arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Row", from = "Row")]
pub struct Operation {
    /// When it was first sent.
    pub sent_ns: u64,
    /// When its answer had arrived; [`NEVER`] if the outcome is unknown.
    pub completed_ns: u64,
    /// The id of the value written or read; [`ABSENT`] for an absent key and for a get that failed, [`FOREIGN`] for a value that
    /// no generator wrote. For an acquisition, its token.
    pub value: u64,
    /// The id of the value that a compare-and-set expects, or [`ABSENT`]. For an acquisition, the time until which its holder
    /// relied on the lock. For a deletion, an id that no value has. 0 otherwise.
    pub expected: u64,
    /// The key's or the lock's number.
    pub key: u32,
    /// The process that ran it: a number that has one operation at a time, and none after one of unknown outcome.
    pub process: u32,
    /// The command.
    pub kind: Kind,
    /// The outcome.
    pub end: End,
}

/// An operation without the names of its fields. Histories have millions of them.
type Row = (u64, u64, u64, u64, u32, u32, Kind, End);

impl From<Operation> for Row {
    fn from(operation: Operation) -> Self {
        let Operation { sent_ns, completed_ns, value, expected, key, process, kind, end } = operation;
        (sent_ns, completed_ns, value, expected, key, process, kind, end)
    }
}

impl From<Row> for Operation {
    fn from((sent_ns, completed_ns, value, expected, key, process, kind, end): Row) -> Self {
        Self { sent_ns, completed_ns, value, expected, key, process, kind, end }
    }
}

/// Operations in the order in which they ended. Those of several generators follow each other.
#[derive(Clone, Debug, Default)]
pub struct History {
    chunks: VecDeque<Chunk>,
    len: usize,
}

#[derive(Clone, Debug)]
struct Chunk {
    operations: Vec<Operation>,
    /// The earliest time at which one of them was sent.
    since_ns: u64,
}

/// The oldest operations of a history, taken out of it.
#[derive(Debug)]
pub struct Piece {
    chunks: Vec<Chunk>,
    /// Number of the generator.
    pub generator: u32,
    /// Every operation of its later pieces was sent at this time or after.
    pub since_ns: u64,
}

impl Piece {
    /// The operations in the order in which they ended. Memory is freed during the iteration.
    pub fn into_operations(self) -> impl Iterator<Item = Operation> {
        self.chunks.into_iter().flat_map(|chunk| chunk.operations)
    }
}

impl History {
    /// Adds an operation.
    pub fn push(&mut self, operation: Operation) {
        if self.chunks.back().is_none_or(|chunk| chunk.operations.len() == CHUNK_OPERATIONS) {
            let operations = Vec::with_capacity(CHUNK_OPERATIONS);
            self.chunks.push_back(Chunk { operations, since_ns: u64::MAX });
        }
        let chunk = self.chunks.back_mut().expect("the last chunk has room");
        chunk.since_ns = chunk.since_ns.min(operation.sent_ns);
        chunk.operations.push(operation);
        self.len += 1;
    }

    /// Takes the oldest operations out: a part of the `operations_max` that may be kept. Operations that are added later must
    /// have been sent at `since_ns` or after. `generator` is the number of the generator that records this history.
    pub fn take_oldest(&mut self, generator: u32, operations_max: usize, since_ns: u64) -> Piece {
        let count = (operations_max / PIECES / CHUNK_OPERATIONS).clamp(1, self.chunks.len().max(1));
        let chunks: Vec<Chunk> = self.chunks.drain(..count.min(self.chunks.len())).collect();
        self.len -= chunks.iter().map(|chunk| chunk.operations.len()).sum::<usize>();
        let since_ns = self.chunks.iter().map(|chunk| chunk.since_ns).fold(since_ns, u64::min);
        Piece { chunks, generator, since_ns }
    }

    /// Adds the operations of another generator after these.
    pub fn append(&mut self, other: Self) {
        self.len += other.len;
        self.chunks.extend(other.chunks);
    }

    /// The operations in the order of the history.
    pub fn iter(&self) -> impl Iterator<Item = &Operation> {
        self.chunks.iter().flat_map(|chunk| &chunk.operations)
    }

    /// The operations in the order of the history. Memory is freed during the iteration.
    pub fn into_operations(self) -> impl Iterator<Item = Operation> {
        self.chunks.into_iter().flat_map(|chunk| chunk.operations)
    }

    /// Number of operations held.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether none is held.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }
}

/// The key with this number, as commands carry it: eight hexadecimal digits.
#[must_use]
pub fn key_bytes(key: u32) -> [u8; KEY_BYTES] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    std::array::from_fn(|at| DIGITS[(key >> (4 * (KEY_BYTES - 1 - at))) as usize & 15])
}

/// Assigns process numbers: a process has one operation at a time, and none after one of unknown outcome. Generators that share a
/// load have different processes.
#[derive(Debug)]
pub(crate) struct Processes {
    free: Vec<u32>,
    next: u32,
    share: Share,
}

impl Processes {
    pub(crate) const fn new(share: Share) -> Self {
        Self { free: Vec::new(), next: share.number, share }
    }

    /// A process without an outstanding operation.
    pub(crate) fn take(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            let process = self.next;
            self.next += self.share.of;
            process
        })
    }

    /// Returns a process whose operation has ended with a known outcome.
    pub(crate) fn give_back(&mut self, process: u32) {
        self.free.push(process);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(value: u64) -> Operation {
        let (sent_ns, completed_ns, expected) = (value, value + 1, 0);
        Operation {
            sent_ns,
            completed_ns,
            value,
            expected,
            key: 0,
            process: 0,
            kind: Kind::Put,
            end: End::Ok,
        }
    }

    #[test]
    fn operations_keep_their_order_across_chunks() {
        let mut history = History::default();
        let count = 2 * CHUNK_OPERATIONS as u64 + 1;
        (0..count).for_each(|value| history.push(operation(value)));
        assert_eq!(history.len() as u64, count);
        assert!(history.iter().map(|operation| operation.value).eq(0..count));
    }

    #[test]
    fn the_oldest_operations_can_be_taken_out() {
        let mut history = History::default();
        let count = 3 * CHUNK_OPERATIONS as u64;
        (0..count).for_each(|value| history.push(operation(value + 100)));
        history.push(operation(7));
        let piece = history.take_oldest(0, 0, u64::MAX);
        assert_eq!(piece.since_ns, 7, "a long operation was sent before operations that were already taken");
        assert_eq!(history.take_oldest(0, 0, 3).since_ns, 3);
        assert_eq!(history.len(), 1 + CHUNK_OPERATIONS);
        let rest = history.into_operations().map(|operation| operation.value);
        assert!(rest.eq((100 + count - CHUNK_OPERATIONS as u64..count + 100).chain([7])));
        assert!(
            piece.into_operations().map(|operation| operation.value).eq(100..100 + CHUNK_OPERATIONS as u64)
        );
    }

    #[test]
    fn an_operation_is_small() {
        assert!(size_of::<Operation>() <= 48);
    }

    #[test]
    fn keys_are_hexadecimal_numbers() {
        assert_eq!(&key_bytes(0), b"00000000");
        assert_eq!(&key_bytes(0xdead_beef), b"deadbeef");
    }

    #[test]
    fn a_process_is_reused_only_after_it_was_given_back() {
        let mut processes = Processes::new(Share { number: 1, of: 2 });
        assert_eq!([processes.take(), processes.take(), processes.take()], [1, 3, 5]);
        processes.give_back(3);
        assert_eq!([processes.take(), processes.take()], [3, 7]);
    }
}
