//! Snapshots, cut into chunks and reassembled.
//!
//! A snapshot is stored in ordinary journal records and sent in ordinary messages, chunk by chunk. So it has the same checksums,
//! durability gate and recovery as everything else, and needs no files of its own.

use bytes::Bytes;

use qlab_kernel::image::{Image, ImageBuilder};
use qlab_kernel::limits::{SNAPSHOT_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_kernel::wire::{Reader, Sink, Wire, WireError, put_bytes};
use qlab_kernel::{Index, Term};

/// The state after applying all entries up to `index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The last entry in the snapshot.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
    /// The serialised state machine.
    pub image: Image,
}

impl Snapshot {
    /// The chunk that begins at `offset`, which must not lie past the end. The chunk has at most `chunk_bytes` bytes, 1 to
    /// [`SNAPSHOT_CHUNK_BYTES`]. An empty image has one chunk.
    #[must_use]
    pub fn chunk(&self, offset: u64, chunk_bytes: usize) -> Chunk {
        Chunk {
            index: self.index,
            term: self.term,
            offset,
            total_bytes: self.image.len(),
            bytes: self.image.piece(offset, chunk_bytes),
        }
    }

    /// The chunks from `offset` on.
    pub fn chunks_from(&self, offset: u64, chunk_bytes: usize) -> impl Iterator<Item = Chunk> + '_ {
        let first = (offset == 0 || offset < self.image.len()).then(|| self.chunk(offset, chunk_bytes));
        std::iter::successors(first, move |chunk| {
            (!chunk.is_last()).then(|| self.chunk(chunk.end(), chunk_bytes))
        })
    }
}

/// The last applied entry that may be removed from memory. The receivers of the snapshots in `sent` need the entries after these. A
/// snapshot no longer counts once the log that could be removed, `log_bytes` long, is longer than it, because a newer snapshot would
/// then be sent sooner.
pub fn removable_up_to<'a>(
    applied: Index,
    log_bytes: usize,
    sent: impl Iterator<Item = &'a Snapshot>,
) -> Index {
    let needed = sent.filter(|snapshot| log_bytes as u64 <= snapshot.image.len());
    needed.map(|snapshot| snapshot.index).fold(applied, Ord::min)
}

/// A piece of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The last entry in the snapshot.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
    /// Offset of this piece in the image.
    pub offset: u64,
    /// Bytes of the whole image.
    pub total_bytes: u64,
    /// The bytes of this piece.
    pub bytes: Bytes,
}

impl Chunk {
    /// Offset of the next piece.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    /// Whether this is the last chunk.
    #[must_use]
    pub fn is_last(&self) -> bool {
        self.end() == self.total_bytes
    }
}

impl Wire for Chunk {
    fn encode(&self, sink: &mut impl Sink) {
        self.index.encode(sink);
        self.term.encode(sink);
        self.offset.encode(sink);
        self.total_bytes.encode(sink);
        put_bytes(sink, &self.bytes);
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let chunk = Self {
            index: Index::decode(reader)?,
            term: Term::decode(reader)?,
            offset: u64::decode(reader)?,
            total_bytes: u64::decode(reader)?,
            bytes: reader.take_bytes("snapshot chunk", SNAPSHOT_CHUNK_BYTES)?,
        };
        if chunk.total_bytes > SNAPSHOT_BYTES_MAX as u64 {
            return Err(WireError::Invalid { what: "snapshot size", value: chunk.total_bytes });
        }
        let room = chunk.total_bytes.checked_sub(chunk.bytes.len() as u64);
        if room.is_none_or(|room| chunk.offset > room) {
            return Err(WireError::Invalid { what: "snapshot chunk offset", value: chunk.offset });
        }
        Ok(chunk)
    }
}

/// Reassembles chunks in order. A chunk out of order is ignored and can be requested again.
#[derive(Debug, Default)]
pub struct Assembly {
    target: Option<(Index, Term, u64)>,
    image: ImageBuilder,
}

impl Assembly {
    /// Adds a chunk. Returns the snapshot if this was its last chunk. A chunk at offset 0 starts again.
    pub fn add(&mut self, chunk: &Chunk) -> Option<Snapshot> {
        if !self.takes(chunk) {
            return None;
        }
        if chunk.offset == 0 {
            self.target = Some(target(chunk));
            self.image = ImageBuilder::default();
        }
        self.image.push(chunk.bytes.clone());
        if !chunk.is_last() {
            return None;
        }
        self.target = None;
        Some(Snapshot {
            index: chunk.index,
            term: chunk.term,
            image: std::mem::take(&mut self.image).finish(),
        })
    }

    /// Whether `chunk` is the next one, or the first one of a snapshot.
    #[must_use]
    pub fn takes(&self, chunk: &Chunk) -> bool {
        chunk.offset == 0 || self.target == Some(target(chunk)) && self.image.bytes() == chunk.offset
    }

    /// Whether `chunk` was added before. Where chunks can arrive twice, check this first: a repeated first chunk would start again.
    #[must_use]
    pub fn has(&self, chunk: &Chunk) -> bool {
        self.target == Some(target(chunk)) && chunk.end() <= self.image.bytes()
    }

    /// The last entry in the snapshot that is being reassembled; zero without one.
    #[must_use]
    pub fn index(&self) -> Index {
        self.target.map_or(Index::ZERO, |(index, ..)| index)
    }

    /// Bytes received so far of the snapshot that ends with `index` at `term`.
    #[must_use]
    pub fn have_bytes(&self, index: Index, term: Term) -> u64 {
        match self.target {
            Some((i, t, _)) if (i, t) == (index, term) => self.image.bytes(),
            _ => 0,
        }
    }
}

fn target(chunk: &Chunk) -> (Index, Term, u64) {
    (chunk.index, chunk.term, chunk.total_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(bytes: usize) -> Snapshot {
        let section: Bytes = (0..bytes).map(|i| i as u8).collect();
        Snapshot { index: Index(9), term: Term(2), image: section.into() }
    }

    #[test]
    fn snapshot_is_reassembled_from_its_chunks() {
        let empty = Snapshot { image: Image::default(), ..snapshot(0) };
        for (snapshot, chunk_bytes) in
            [(empty, 3), (snapshot(0), 3), (snapshot(5), 3), (snapshot(6), 10), (snapshot(6), 1)]
        {
            let mut assembly = Assembly::default();
            let mut whole = None;
            for chunk in snapshot.chunks_from(0, chunk_bytes) {
                assert_eq!(whole, None, "complete before the last chunk");
                let encoded = chunk.to_bytes();
                whole = assembly.add(&Chunk::decode_all(encoded.into()).unwrap());
            }
            assert_eq!(whole, Some(snapshot));
        }
    }

    #[test]
    fn chunks_after_a_gap_or_of_another_snapshot_are_ignored() {
        let snapshot = snapshot(16);
        let mut assembly = Assembly::default();
        assert_eq!(assembly.add(&snapshot.chunk(10, 10)), None);
        assert_eq!(assembly.add(&snapshot.chunk(0, 10)), None);
        let other = Snapshot { term: Term(3), ..snapshot.clone() };
        assert_eq!(assembly.add(&other.chunk(10, 10)), None);
        assert!(assembly.has(&snapshot.chunk(0, 10)) && !assembly.has(&snapshot.chunk(10, 10)));
        assert!(!assembly.has(&other.chunk(0, 10)));
        assert_eq!(assembly.have_bytes(Index(9), Term(2)), 10);
        assert_eq!(assembly.add(&snapshot.chunk(10, 10)), Some(snapshot));
    }
}
