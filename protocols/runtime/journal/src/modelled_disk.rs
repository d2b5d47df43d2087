//! A disk whose writes and syncs take the time of a described one: virtual time in a prediction, and real time if it is emulated.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use qlab_os::model::disk::Emulator;
use qlab_os::model::{census, disk, uncharged};

use crate::frame::BLOCK_BYTES;
use crate::mark::MARK_SEGMENT;
use crate::{Disk, Durability, FileDisk};

/// A disk of the model in which its user runs, or an emulated one.
#[derive(Debug)]
pub struct ModelledDisk {
    /// `None` inside a model.
    emulator: Option<Emulator>,
    /// Keeps the contents, without real syncs; `None` if they are never read.
    files: Option<FileDisk>,
    durability: Durability,
    segments: BTreeMap<u64, Segment>,
}

#[derive(Debug, Default)]
struct Segment {
    /// The end of the blocks that were ever written, and of those that were ever synced.
    written: u64,
    allocated: u64,
    unsynced_bytes: usize,
}

impl ModelledDisk {
    /// Without `files`, the disk is empty and forgets what is written.
    pub const fn new(files: Option<FileDisk>, durability: Durability) -> Self {
        Self { emulator: None, files, durability, segments: BTreeMap::new() }
    }

    /// The same outside a model. `files` should be on a file system in memory.
    pub const fn emulated(emulator: Emulator, files: Option<FileDisk>, durability: Durability) -> Self {
        Self { emulator: Some(emulator), files, durability, segments: BTreeMap::new() }
    }

    fn write_synced(&mut self, bytes: usize, allocates: bool) -> io::Result<()> {
        match &mut self.emulator {
            Some(emulator) => emulator.write_synced(bytes, allocates)?,
            None => disk::write_synced(bytes, allocates),
        }
        Ok(())
    }

    fn in_files<T: Default>(&mut self, call: impl FnOnce(&mut FileDisk) -> io::Result<T>) -> io::Result<T> {
        let Some(files) = &mut self.files else { return Ok(T::default()) };
        if self.emulator.is_some() {
            return call(files);
        }
        uncharged(|| call(files)).inspect_err(|_| census::report(|census| census.file_errors += 1))
    }
}

impl Disk for ModelledDisk {
    fn list(&mut self) -> io::Result<Vec<u64>> {
        self.in_files(Disk::list)
    }

    fn reserve(&mut self, segment: u64, bytes: u64) -> io::Result<()> {
        self.in_files(|files| files.create_sparse(segment, bytes))
    }

    /// A timed step is charged what it takes here to read from the kernel's cache.
    fn read(&mut self, segment: u64) -> io::Result<Bytes> {
        self.files.as_mut().ok_or(io::ErrorKind::NotFound)?.read(segment)
    }

    fn write_at(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let state = self.segments.entry(segment).or_default();
        state.written = state.written.max(offset + bytes.len() as u64);
        // A mark replaces the one before it.
        state.unsynced_bytes = bytes.len() + if segment == MARK_SEGMENT { 0 } else { state.unsynced_bytes };
        match self.durability {
            _ if self.emulator.is_some() => {}
            _ if segment == MARK_SEGMENT => disk::write_cached(0),
            Durability::Buffered => disk::write_cached(bytes.len()),
            Durability::Fdatasync | Durability::Memory => {}
        }
        self.in_files(|files| files.write_at(segment, offset, bytes))
    }

    fn sync_data(&mut self, segment: u64) -> io::Result<()> {
        let Segment { written, allocated, unsynced_bytes } = self.segments.entry(segment).or_default();
        let (bytes, allocates) =
            (std::mem::take(unsynced_bytes), std::mem::replace(allocated, *written) < *written);
        self.write_synced(bytes, allocates)
    }

    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        let state = self.segments.remove(&from).unwrap_or_default();
        self.segments.insert(to, state);
        self.in_files(|files| files.rename(from, to))
    }

    fn remove(&mut self, segment: u64) -> io::Result<()> {
        self.segments.remove(&segment);
        self.in_files(|files| files.remove(segment))
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        self.write_synced(BLOCK_BYTES, true)
    }
}
