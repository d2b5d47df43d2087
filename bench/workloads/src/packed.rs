//! Histories on their way from other host machines, and until they are judged.
//!
//! Each number is stored as its difference from the last one of its kind, in as few bytes as it needs. An operation then takes about 15
//! characters of Base64 instead of the 48 bytes that it has in memory.

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use qlab_loadgen::history::{ABSENT, End, History, Kind, NEVER, Operation, Piece};
use qlab_loadgen::share::Share;
use qlab_loadgen::sightings::{Replacement, Sightings};
use serde::{Deserialize, Serialize};

use crate::sample::Sampler;
use qlab_probes::offsets::Offsets;

/// Operations of one chunk.
const CHUNK_OPERATIONS: usize = 16 << 10;
/// Operations that are unpacked and judged at once, by a check that takes them in the order of time.
pub const PIECE_OPERATIONS: usize = 1 << 20;
/// The same for a check that needs all operations on a key. Each part takes a pass through the whole history.
pub const PART_OPERATIONS: usize = 4 << 20;
/// A later time of a clock is converted to at most this much less than an earlier one, beyond the errors of both.
const DISORDER_NS: u64 = 1_000_000_000;
const DAMAGED: &str = "a history was damaged on its way: the launcher must pass its output on unchanged";

const KINDS: [Kind; 8] = [
    Kind::Get,
    Kind::Put,
    Kind::CompareAndSet,
    Kind::Open,
    Kind::Renew,
    Kind::Acquire,
    Kind::Await,
    Kind::Release,
];
const ENDS: [End; 4] = [End::Ok, End::Mismatch, End::Failed, End::Unknown];
/// The bits of an operation's first byte above its kind and its end. Each says that a field is left out.
const NEVER_COMPLETED: u8 = 1 << 5;
const IS_ABSENT: u8 = 1 << 6;
const EXPECTS_NOTHING: u8 = 1 << 7;

/// Some operations of a history, and the earliest time at which one of them was sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Chunk(String, u64);

/// What a load generator has sent.
#[derive(Debug, Default)]
pub struct Packed {
    /// Its history.
    pub chunks: Vec<Chunk>,
    /// From [`pack_sightings`].
    pub sightings: Option<String>,
}

impl Packed {
    /// Fails unless it has all `parts` that were sent: the chunks, and the sightings as one more.
    pub fn check(&self, parts: usize) -> anyhow::Result<()> {
        anyhow::ensure!(self.chunks.len() + usize::from(self.sightings.is_some()) == parts, DAMAGED);
        Ok(())
    }
}

/// Packs a history, and frees its memory meanwhile.
pub fn pack(history: History, send: &mut dyn FnMut(Chunk)) {
    let mut operations = history.into_operations().peekable();
    while operations.peek().is_some() {
        let (mut bytes, mut last, mut since_ns) = (Vec::new(), Last::default(), u64::MAX);
        for operation in operations.by_ref().take(CHUNK_OPERATIONS) {
            since_ns = since_ns.min(operation.sent_ns);
            last.write(operation, &mut bytes);
        }
        send(Chunk(STANDARD.encode(bytes), since_ns));
    }
}

/// Packs the values that reads have found and that writes have replaced.
pub fn pack_sightings(sightings: &Sightings) -> String {
    let (mut bytes, mut last) = (Vec::new(), Last::default());
    put(sightings.reads().len() as u64, &mut bytes);
    for read in sightings.reads() {
        let values = sightings.values(read);
        put(read.key.into(), &mut bytes);
        last.sent.put(read.sent_ns, &mut bytes);
        last.completed.put(read.time_ns().end, &mut bytes);
        put(values.len() as u64, &mut bytes);
        values.iter().for_each(|value| last.read.put(*value, &mut bytes));
    }
    for replacement in sightings.replacements() {
        bytes.push(replacement.is_certain.into());
        last.written.put(replacement.by, &mut bytes);
        Series(replacement.by).put(replacement.replaced, &mut bytes);
    }
    STANDARD.encode(bytes)
}

/// The histories of load generators, each with its clock.
pub struct Histories<'a>(pub Vec<(Packed, &'a Offsets)>);

impl Histories<'_> {
    /// Into how many parts the keys must be divided, so that each has about [`PART_OPERATIONS`] at most.
    pub fn parts(&self) -> u32 {
        let chunks: usize = self.0.iter().map(|(packed, _)| packed.chunks.len()).sum();
        (chunks * CHUNK_OPERATIONS).div_ceil(PART_OPERATIONS).max(1) as u32
    }

    /// The operations on a share of the keys, by the common clock. Each gets the longest duration that it can have had, so the order of two
    /// operations counts only if it is certain. `take` gets the oldest ones whenever there are `piece_operations`, and the rest is returned.
    pub fn operations(
        &self,
        keys: Share,
        sampler: &mut Sampler,
        piece_operations: usize,
        take: &mut dyn FnMut(Piece),
    ) -> anyhow::Result<History> {
        let margin_ns = 2 * self.0.iter().map(|(_, clock)| clock.error_ns()).max().unwrap_or(0) + DISORDER_NS;
        let mut chunks = Vec::from_iter(self.0.iter().flat_map(|(packed, clock)| {
            packed
                .chunks
                .iter()
                .map(move |Chunk(text, since_ns)| (clock.here(*since_ns).earliest_ns, text, clock))
        }));
        chunks.sort_by_key(|(since_ns, ..)| *since_ns);
        let mut history = History::default();
        for (since_ns, text, clock) in chunks {
            if history.len() >= piece_operations {
                take(history.take_oldest(0, usize::MAX, since_ns.saturating_sub(margin_ns)));
            }
            let (bytes, mut last) = (STANDARD.decode(text).context(DAMAGED)?, Last::default());
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                let operation = last.read(&mut rest).context(DAMAGED)?;
                if operation.key % keys.of == keys.number {
                    let operation = widened(operation, clock);
                    sampler.add(&operation);
                    history.push(operation);
                }
            }
        }
        Ok(history)
    }

    /// The reads of a share of the keys, and all replacements; `None` unless operations have carried contexts.
    pub fn sightings(&self, keys: Share) -> anyhow::Result<Option<Sightings>> {
        let mut all = None;
        for (text, clock) in
            self.0.iter().filter_map(|(packed, clock)| Some((packed.sightings.as_ref()?, clock)))
        {
            unpack_sightings(text, keys, clock, all.get_or_insert_default()).context(DAMAGED)?;
        }
        Ok(all)
    }
}

fn unpack_sightings(text: &str, keys: Share, clock: &Offsets, sightings: &mut Sightings) -> Option<()> {
    let (bytes, mut last) = (STANDARD.decode(text).ok()?, Last::default());
    let rest = &mut &bytes[..];
    for _ in 0..get(rest)? {
        let (key, sent_ns) = (get(rest)?.try_into().ok()?, last.sent.get(rest)?);
        let answered_ns = last.completed.get(rest)?;
        let values: Vec<u64> = (0..get(rest)?).map(|_| last.read.get(rest)).collect::<Option<_>>()?;
        if key % keys.of == keys.number {
            sightings.saw(
                key,
                clock.here(sent_ns).earliest_ns..latest_ns(answered_ns, clock),
                values.into_iter(),
            );
        }
    }
    while let Some(is_certain) = rest.split_off_first() {
        let by = last.written.get(rest)?;
        sightings.replaced(Replacement { replaced: Series(by).get(rest)?, by, is_certain: *is_certain != 0 });
    }
    Some(())
}

/// The operation by the common clock, with the longest duration that it can have had.
fn widened(operation: Operation, clock: &Offsets) -> Operation {
    let Operation { sent_ns, completed_ns, expected, .. } = operation;
    Operation {
        sent_ns: clock.here(sent_ns).earliest_ns,
        completed_ns: latest_ns(completed_ns, clock),
        // The holder of a lock has relied on it at least until then.
        expected: if operation.kind == Kind::Acquire { clock.here(expected).earliest_ns } else { expected },
        ..operation
    }
}

fn latest_ns(end_ns: u64, clock: &Offsets) -> u64 {
    if end_ns == NEVER { NEVER } else { clock.here(end_ns).latest_ns }
}

/// The last number of each kind.
#[derive(Default)]
struct Last {
    sent: Series,
    completed: Series,
    read: Series,
    written: Series,
    expected: Series,
    process: Series,
}

impl Last {
    fn write(&mut self, operation: Operation, bytes: &mut Vec<u8>) {
        let Operation { sent_ns, completed_ns, value, expected, key, process, kind, end } = operation;
        let flags = [
            (completed_ns == NEVER, NEVER_COMPLETED),
            (value == ABSENT, IS_ABSENT),
            (expected == 0, EXPECTS_NOTHING),
        ];
        let first = flags
            .iter()
            .filter(|(is_set, _)| *is_set)
            .fold(kind as u8 | (end as u8) << 3, |all, it| all | it.1);
        bytes.push(first);
        put(key.into(), bytes);
        self.process.put(process.into(), bytes);
        self.sent.put(sent_ns, bytes);
        for ((series, flag), number) in self.optional(kind).into_iter().zip([completed_ns, value, expected]) {
            if first & flag == 0 {
                series.put(number, bytes);
            }
        }
    }

    fn read(&mut self, bytes: &mut &[u8]) -> Option<Operation> {
        let first = *bytes.split_off_first()?;
        let (kind, end) = (KINDS[usize::from(first & 7)], ENDS[usize::from(first >> 3 & 3)]);
        let (key, process) = (get(bytes)?.try_into().ok()?, self.process.get(bytes)?.try_into().ok()?);
        let (sent_ns, mut numbers) = (self.sent.get(bytes)?, [NEVER, ABSENT, 0]);
        for ((series, flag), number) in self.optional(kind).into_iter().zip(&mut numbers) {
            if first & flag == 0 {
                *number = series.get(bytes)?;
            }
        }
        let [completed_ns, value, expected] = numbers;
        Some(Operation { sent_ns, completed_ns, value, expected, key, process, kind, end })
    }

    /// The series of the fields that may be left out, each with its flag.
    fn optional(&mut self, kind: Kind) -> [(&mut Series, u8); 3] {
        let values = if kind == Kind::Get { &mut self.read } else { &mut self.written };
        [(&mut self.completed, NEVER_COMPLETED), (values, IS_ABSENT), (&mut self.expected, EXPECTS_NOTHING)]
    }
}

/// The last of some numbers that are stored as differences. The lowest bit of a difference is its sign.
#[derive(Default)]
struct Series(u64);

impl Series {
    fn put(&mut self, number: u64, bytes: &mut Vec<u8>) {
        let difference = number.wrapping_sub(std::mem::replace(&mut self.0, number)).cast_signed();
        put((difference << 1 ^ difference >> 63).cast_unsigned(), bytes);
    }

    fn get(&mut self, bytes: &mut &[u8]) -> Option<u64> {
        let stored = get(bytes)?;
        self.0 = self.0.wrapping_add(stored >> 1 ^ (stored & 1).wrapping_neg());
        Some(self.0)
    }
}

/// LEB128.
fn put(mut number: u64, bytes: &mut Vec<u8>) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn get(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use qlab_loadgen::window::Window;
    use qlab_probes::path::Exchange;

    use super::*;

    const MS: u64 = 1_000_000;

    /// A clock that is 5 s behind the common one, and 200 ppm fast.
    fn there(at_ns: u64) -> u64 {
        at_ns.wrapping_sub(5_000 * MS).wrapping_add(at_ns / 5_000)
    }

    /// Of exchanges of 100 µs to 1 ms with that clock, from second 6 to second 16.
    fn offsets(is_reference: bool) -> Offsets {
        let exchanges = (60..160).map(|number| {
            let (sent_ns, delay_ns) = (number * 100 * MS, 100_000 * (1 + number % 10));
            let there_ns = there(sent_ns + delay_ns / 3);
            Exchange { sent_ns, there_ns, wall_ns: there_ns, returned_ns: sent_ns + delay_ns }
        });
        Offsets::of(&Vec::from_iter(exchanges), 16_000 * MS, 0, is_reference).unwrap()
    }

    fn packed(operations: impl Iterator<Item = Operation>) -> Packed {
        let (mut history, mut packed) = (History::default(), Packed::default());
        operations.for_each(|operation| history.push(operation));
        pack(history, &mut |chunk| packed.chunks.push(chunk));
        packed
    }

    /// The operations of a load of 20,000 a second on 10,000 keys, which begins in second 6 of the common clock.
    fn load(count: u64, clock: impl Fn(u64) -> u64) -> impl Iterator<Item = Operation> {
        (0..count).map(move |number| {
            let (sent_ns, drawn) =
                (6_000_000_000 + number * 50_000, number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32);
            let (kind, value) = if drawn % 2 == 0 {
                (Kind::Put, number)
            } else {
                (Kind::Get, number.saturating_sub(drawn % 20_000))
            };
            let (sent_ns, completed_ns) = (clock(sent_ns), clock(sent_ns + 2_000_000 + drawn % 500_000));
            let (key, process) = ((drawn % 10_000) as u32, (drawn % 64) as u32);
            Operation { sent_ns, completed_ns, value, expected: 0, key, process, kind, end: End::Ok }
        })
    }

    proptest! {
        #[test]
        fn any_operations_are_read_as_they_were_written(
            drawn in prop::collection::vec((prop::array::uniform4(prop_oneof![Just(0), Just(u64::MAX), any::<u64>()]), any::<[u32; 2]>(), 0..8_usize, 0..4_usize), 0..20),
        ) {
            let operations = Vec::from_iter(drawn.into_iter().map(|([sent_ns, completed_ns, value, expected], [key, process], kind, end)| {
                Operation { sent_ns, completed_ns, value, expected, key, process, kind: KINDS[kind], end: ENDS[end] }
            }));
            let (mut bytes, mut last) = (Vec::new(), Last::default());
            operations.iter().for_each(|operation| last.write(*operation, &mut bytes));
            let (rest, mut last) = (&mut &bytes[..], Last::default());
            prop_assert_eq!(Vec::from_iter(std::iter::from_fn(|| last.read(rest))), operations);
        }
    }

    #[test]
    fn an_operation_takes_at_most_20_bytes() {
        let bytes: usize = packed(load(20_000, there)).chunks.iter().map(|chunk| chunk.0.len()).sum();
        assert!(bytes <= 20 * 20_000, "{bytes}");
    }

    #[test]
    fn no_operation_is_lost_or_sent_before_the_time_that_an_earlier_piece_has_promised() {
        let (count, clocks) = (5 * CHUNK_OPERATIONS as u64, [offsets(false), offsets(true)]);
        let exact = |at_ns| at_ns + clocks[1].ahead_ns();
        // It has waited for an answer since the start.
        let slow = load(1, exact).map(|it| Operation { completed_ns: NEVER, end: End::Unknown, ..it });
        let mut of_reference = Vec::from_iter(load(count, exact));
        of_reference.splice(2 * CHUNK_OPERATIONS..2 * CHUNK_OPERATIONS, slow);
        let generators =
            vec![(packed(load(count, there)), &clocks[0]), (packed(of_reference.into_iter()), &clocks[1])];
        let (mut promised_ns, mut taken) = (0, 0);
        let mut take = |piece: Piece| {
            let earlier_ns = std::mem::replace(&mut promised_ns, piece.since_ns);
            taken += piece.into_operations().inspect(|it| assert!(it.sent_ns >= earlier_ns)).count();
        };
        let rest = Histories(generators)
            .operations(Share::WHOLE, &mut Sampler::new(Window::NONE), CHUNK_OPERATIONS, &mut take)
            .unwrap();
        assert!(promised_ns > 6_000_000_000 && rest.iter().all(|it| it.sent_ns >= promised_ns));
        assert_eq!((taken + rest.len()) as u64, 2 * count + 1);
    }

    #[test]
    fn the_shares_of_the_keys_have_each_operation_once() {
        let clock = offsets(false);
        let histories = Histories(vec![(packed(load(1000, there)), &clock)]);
        let keys = |number| {
            let sampler = &mut Sampler::new(Window::NONE);
            let part = histories.operations(Share { number, of: 3 }, sampler, usize::MAX, &mut drop).unwrap();
            Vec::from_iter(part.iter().map(|operation| operation.key))
        };
        let [a, b, c] = [0, 1, 2].map(keys);
        assert!(
            a.len() + b.len() + c.len() == 1000 && a.iter().all(|key| !b.contains(key) && !c.contains(key))
        );
    }

    #[test]
    fn sightings_are_read_as_they_were_written() {
        let (clock, mut sightings) = (offsets(true), Sightings::default());
        sightings.saw(7, clock.ahead_ns() + 5..clock.ahead_ns() + 6, [9, 3].into_iter());
        sightings.saw(1, clock.ahead_ns() + 2..clock.ahead_ns() + 6, std::iter::empty());
        sightings.replaced(Replacement { replaced: 3, by: 11, is_certain: true });
        let packed = Packed { sightings: Some(pack_sightings(&sightings)), ..Packed::default() };
        let read = Histories(vec![(packed, &clock)]).sightings(Share::WHOLE).unwrap().unwrap();
        let reads = Vec::from_iter(read.reads().iter().map(|it| (it.key, it.sent_ns, read.values(it))));
        assert_eq!(
            (reads, read.replacements()),
            (vec![(7, 5, &[9, 3][..]), (1, 2, &[])], sightings.replacements())
        );
    }

    #[test]
    fn sightings_keep_the_times_of_answers_and_the_certainty_of_replacements() {
        let (mut sent, mut arrived) = (Sightings::default(), Sightings::default());
        let [sent_ns, answered_ns] = [6_000_000_000, 7_000_000_000];
        sent.saw(1, there(sent_ns)..there(answered_ns), [4, 5].into_iter());
        sent.replaced(Replacement { replaced: 4, by: 6, is_certain: true });
        sent.replaced(Replacement { replaced: 5, by: 6, is_certain: false });
        unpack_sightings(&pack_sightings(&sent), Share::WHOLE, &offsets(false), &mut arrived).unwrap();
        assert_eq!(arrived.replacements(), sent.replacements());
        let answered_ns = offsets(false).here(there(answered_ns)).latest_ns;
        assert_eq!(arrived.reads()[0].time_ns().end, answered_ns);
    }
}
