//! Written and durable content of files. The durable content of a sector is kept from its first change until the sector is
//! synced.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use crate::MemoryDisk;

/// Bytes of a sector: the unit that a disk writes whole, except for a sector that is torn on purpose.
pub const SECTOR_BYTES: usize = 512;

/// Effect of a power failure on an unsynced sector or an unsynced change of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The change is lost.
    Lost,
    /// The change is kept.
    Kept,
    /// The first bytes of the sector are the new ones, the others the old ones. A change of a name is lost.
    Torn {
        /// Number of new bytes.
        bytes: usize,
    },
}

impl From<bool> for Fate {
    fn from(kept: bool) -> Self {
        if kept { Self::Kept } else { Self::Lost }
    }
}

/// Files and their names.
#[derive(Clone, Debug, Default)]
pub(super) struct Medium {
    /// Files by an internal number, because names change.
    files: BTreeMap<usize, File>,
    names: BTreeMap<u64, usize>,
    durable_names: BTreeMap<u64, usize>,
    /// Unsynced changes, in order. They turn `durable_names` into `names`.
    name_changes: Vec<NameChange>,
    next_file: usize,
}

#[derive(Clone, Copy, Debug)]
enum NameChange {
    Create(u64, usize),
    Rename(u64, u64),
    Remove(u64),
}

impl Medium {
    pub(super) fn from_image(image: &MemoryDisk) -> Self {
        let mut medium = Self::default();
        for (segment, content) in &image.segments {
            let file = medium.file_or_new(*segment);
            file.written.clone_from(content);
            file.sync();
        }
        medium.sync_names();
        medium
    }

    pub(super) fn into_image(mut self) -> MemoryDisk {
        let mut take = |id| self.files.remove(&id).expect("each name has its own file").written;
        MemoryDisk { segments: self.names.into_iter().map(|(name, id)| (name, take(id))).collect() }
    }

    /// The number of each segment and its size in bytes.
    pub(super) fn segments(&self) -> impl Iterator<Item = (u64, u64)> {
        self.names.iter().map(|(name, id)| (*name, self.files[id].bytes() as u64))
    }

    pub(super) fn file(&mut self, segment: u64) -> io::Result<&mut File> {
        let id = self.names.get(&segment).ok_or(io::ErrorKind::NotFound)?;
        Ok(self.files.get_mut(id).expect("each name has a file"))
    }

    pub(super) fn file_or_new(&mut self, segment: u64) -> &mut File {
        let id = self.names.get(&segment).copied().unwrap_or_else(|| {
            self.next_file += 1;
            self.change_name(NameChange::Create(segment, self.next_file));
            self.next_file
        });
        self.files.entry(id).or_default()
    }

    pub(super) fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.file(from)?;
        self.change_name(NameChange::Rename(from, to));
        Ok(())
    }

    pub(super) fn remove(&mut self, segment: u64) -> io::Result<()> {
        self.file(segment)?;
        self.change_name(NameChange::Remove(segment));
        Ok(())
    }

    fn change_name(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.name_changes.push(change);
    }

    /// Makes the names durable and drops the files without a name.
    pub(super) fn sync_names(&mut self) {
        if self.name_changes.is_empty() {
            return;
        }
        self.name_changes.clear();
        self.durable_names.clone_from(&self.names);
        let named: Vec<_> = self.names.values().copied().collect();
        self.files.retain(|id, _| named.contains(id));
    }

    /// Number of fates that a power failure asks for.
    pub(super) fn undecided(&self) -> usize {
        self.files.values().map(File::undecided).sum::<usize>() + self.name_changes.len()
    }

    pub(super) fn lose_power(&mut self, fates: &mut dyn FnMut() -> Fate) {
        for file in self.files.values_mut() {
            file.lose_power(fates);
        }
        let mut names = self.durable_names.clone();
        for change in &self.name_changes {
            if fates() == Fate::Kept {
                change.apply(&mut names);
            }
        }
        self.names = names;
        self.sync_names();
    }
}

impl NameChange {
    fn apply(self, names: &mut BTreeMap<u64, usize>) {
        match self {
            Self::Create(segment, file) => drop(names.insert(segment, file)),
            Self::Remove(segment) => drop(names.remove(&segment)),
            Self::Rename(from, to) => {
                if let Some(file) = names.remove(&from) {
                    names.insert(to, file);
                }
            }
        }
    }
}

/// Content of one file.
#[derive(Clone, Debug, Default)]
pub(super) struct File {
    /// The content that readers see.
    written: Vec<u8>,
    /// Sectors whose durable content may differ from the written one, by sector number.
    unsynced: BTreeMap<usize, Unsynced>,
    /// Size of the file at the last sync. A power failure undoes later growth, except for the sectors that are kept.
    durable_bytes: usize,
}

#[derive(Clone, Debug)]
struct Unsynced {
    durable: Box<[u8]>,
    /// Whether the next sync makes this sector durable. False after a failed sync, until the sector is written again.
    queued: bool,
}

impl File {
    pub(super) fn bytes(&self) -> usize {
        self.written.len()
    }

    pub(super) fn content(&self) -> &[u8] {
        &self.written
    }

    /// Appends `bytes` zeros.
    pub(super) fn grow(&mut self, bytes: usize) {
        self.written.resize(self.written.len() + bytes, 0);
    }

    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut rest = bytes;
        for (sector, range) in sectors(self.range(offset, bytes.len())?) {
            let part = rest.split_off(..range.len()).expect("the sectors cover the bytes");
            self.queue(sector, self.written[range.clone()] != *part);
            self.written[range].copy_from_slice(part);
        }
        Ok(())
    }

    /// Writes past all caches, up to the end of the file. The result is durable at once.
    pub(super) fn overwrite_at_rest(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let start = self.range(offset, 0)?.start;
        let bytes = &bytes[..bytes.len().min(self.written.len() - start)];
        self.write(offset, bytes)?;
        for (sector, _) in sectors(start..start + bytes.len()) {
            self.unsynced.remove(&sector);
        }
        Ok(())
    }

    pub(super) fn flip_bit(&mut self, offset: u64, bit: u32) -> io::Result<()> {
        let at = self.range(offset, 1)?.start;
        self.written[at] ^= 1 << bit;
        let durable = self.unsynced.get_mut(&(at / SECTOR_BYTES)).map(|unsynced| &mut unsynced.durable);
        if let Some(byte) = durable.and_then(|durable| durable.get_mut(at % SECTOR_BYTES)) {
            *byte ^= 1 << bit;
        }
        Ok(())
    }

    pub(super) fn sync(&mut self) {
        self.unsynced.retain(|_, sector| !sector.queued);
        self.durable_bytes = self.written.len();
    }

    pub(super) fn fail_sync(&mut self) {
        self.unsynced.values_mut().for_each(|sector| sector.queued = false);
    }

    /// Registers a write to a sector for the next sync. A write that changes nothing counts only if the sector is unsynced
    /// already.
    fn queue(&mut self, sector: usize, changes: bool) {
        if let Some(unsynced) = self.unsynced.get_mut(&sector) {
            unsynced.queued = true;
        } else if changes {
            let durable = self.written[self.sector(sector)].into();
            self.unsynced.insert(sector, Unsynced { durable, queued: true });
        }
    }

    fn undecided(&self) -> usize {
        self.unsynced.iter().filter(|(sector, unsynced)| self.differs(**sector, unsynced)).count()
    }

    fn lose_power(&mut self, fates: &mut dyn FnMut() -> Fate) {
        let mut end = self.durable_bytes;
        for (sector, unsynced) in std::mem::take(&mut self.unsynced) {
            if !self.differs(sector, &unsynced) {
                continue;
            }
            let range = self.sector(sector);
            let kept = match fates() {
                Fate::Lost => 0,
                Fate::Kept => range.len(),
                Fate::Torn { bytes } => bytes.min(range.len()),
            };
            end = if kept > 0 { end.max(range.end) } else { end };
            let durable = unsynced.durable.iter().copied().chain(std::iter::repeat(0));
            self.written[range]
                .iter_mut()
                .zip(durable)
                .skip(kept)
                .for_each(|(byte, durable)| *byte = durable);
        }
        self.written.truncate(end);
        self.durable_bytes = end;
    }

    /// Whether the durable content of a sector differs from the written one. Where the file has grown, the durable content is
    /// zeros.
    fn differs(&self, sector: usize, unsynced: &Unsynced) -> bool {
        let (common, grown) = self.written[self.sector(sector)].split_at(unsynced.durable.len());
        *common != *unsynced.durable || grown.iter().any(|byte| *byte != 0)
    }

    fn sector(&self, sector: usize) -> Range<usize> {
        let start = sector * SECTOR_BYTES;
        start..self.written.len().min(start + SECTOR_BYTES)
    }

    fn range(&self, offset: u64, bytes: usize) -> io::Result<Range<usize>> {
        let start = usize::try_from(offset).map_err(|_| io::ErrorKind::InvalidInput)?;
        let end = start.checked_add(bytes).filter(|end| *end <= self.written.len());
        Ok(start..end.ok_or(io::ErrorKind::InvalidInput)?)
    }
}

/// The sectors that a range touches, each with its part of the range.
fn sectors(range: Range<usize>) -> impl Iterator<Item = (usize, Range<usize>)> {
    let numbers = range.start / SECTOR_BYTES..range.end.div_ceil(SECTOR_BYTES);
    numbers.map(move |sector| {
        let start = sector * SECTOR_BYTES;
        (sector, range.start.max(start)..range.end.min(start + SECTOR_BYTES))
    })
}
