//! A disk for real processes on which the end of the process has the effect of a power failure.
//!
//! This disk serves the fault `power-loss`. The fault cannot find a missing sync of a directory, because names change at once. Nor can it
//! find a sync that does nothing, or a mistake in the use of `O_DIRECT`, because the kernel keeps what it was given.

use std::io;

use bytes::Bytes;

use crate::Disk;
use crate::frame::BLOCK_BYTES;
use crate::mark::MARK_SEGMENT;

/// Bytes at the end of a frame's first block that are wrong while the frame is torn: one sector.
const TORN_BYTES: usize = 512;

/// Keeps unsynced writes in the memory of this process, so that they end with it. The kernel would otherwise write them to the disk
/// after a kill.
///
/// The first unsynced frame of the newest segment reaches the disk *torn*: with one wrong sector. A sync of that segment first waits
/// for the real sync, and only then repairs the sector. So a sync takes the time of a real one plus the write of one block, and the
/// frame is lost if the process ends before the repair. The repair itself is not synced: this disk is for injecting faults, and
/// does not protect data from a real power failure.
///
/// Changes of names take effect at once. All earlier writes are passed on before each of them, as on a file system that orders data
/// before metadata. A journal could not open without those writes: the header of a segment names the last frame before it, and a
/// segment may be missing only if a frame has released it.
///
/// | journal | after the end of its process, it lacks |
/// |---|---|
/// | [`Fdatasync`](crate::Durability::Fdatasync) | the commit whose sync has not finished |
/// | [`Buffered`](crate::Durability::Buffered) | every commit since it last began or removed a segment |
#[derive(Debug)]
pub struct VolatileDisk<D> {
    disk: D,
    /// The segment of frames that was reserved last. Only its writes are torn. Recovery writes synced frames of older segments
    /// again, and a journal without syncs has no second mark; a torn write there would be damage.
    newest: Option<u64>,
    /// Writes that `disk` lacks, oldest first.
    unsynced: Vec<Write>,
}

#[derive(Debug)]
struct Write {
    segment: u64,
    offset: u64,
    bytes: Vec<u8>,
}

impl<D: Disk> VolatileDisk<D> {
    /// Holds back the writes to `disk`.
    pub const fn new(disk: D) -> Self {
        Self { disk, newest: None, unsynced: Vec::new() }
    }

    /// Writes `bytes` with one wrong sector, and holds back the block that repairs it.
    fn write_torn(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let block = &bytes[..bytes.len().min(BLOCK_BYTES)];
        let mut torn = bytes.to_vec();
        torn[..block.len()].iter_mut().rev().take(TORN_BYTES).for_each(|byte| *byte = !*byte);
        self.disk.write_at(segment, offset, &torn)?;
        self.hold_back(segment, offset, block);
        Ok(())
    }

    fn hold_back(&mut self, segment: u64, offset: u64, bytes: &[u8]) {
        // A mark is written to the same place again and again.
        let is_replaced = |write: &mut Write| {
            (write.segment, write.offset, write.bytes.len()) == (segment, offset, bytes.len())
        };
        let recent = self.unsynced.len().saturating_sub(2);
        self.unsynced.extract_if(recent.., is_replaced).for_each(drop);
        self.unsynced.push(Write { segment, offset, bytes: bytes.to_vec() });
    }

    fn pass_on(&mut self, is_due: impl Fn(u64) -> bool) -> io::Result<()> {
        let mut due = self.unsynced.extract_if(.., |write| is_due(write.segment));
        due.try_for_each(|Write { segment, offset, bytes }| self.disk.write_at(segment, offset, &bytes))
    }

    fn pass_on_all(&mut self) -> io::Result<()> {
        self.pass_on(|_| true)
    }
}

impl<D: Disk> Disk for VolatileDisk<D> {
    fn list(&mut self) -> io::Result<Vec<u64>> {
        self.disk.list()
    }

    fn reserve(&mut self, segment: u64, bytes: u64) -> io::Result<()> {
        self.pass_on_all()?;
        self.newest = (segment != MARK_SEGMENT).then_some(segment);
        self.disk.reserve(segment, bytes)
    }

    fn read(&mut self, segment: u64) -> io::Result<Bytes> {
        self.pass_on_all()?;
        self.disk.read(segment)
    }

    fn write_at(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if self.newest == Some(segment) && self.unsynced.iter().all(|write| write.segment != segment) {
            return self.write_torn(segment, offset, bytes);
        }
        self.hold_back(segment, offset, bytes);
        Ok(())
    }

    fn sync_data(&mut self, segment: u64) -> io::Result<()> {
        if self.newest == Some(segment) {
            self.disk.sync_data(segment)?;
            return self.pass_on(|other| other == segment);
        }
        self.pass_on(|other| other == segment)?;
        self.disk.sync_data(segment)
    }

    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.pass_on_all()?;
        self.disk.rename(from, to)
    }

    fn remove(&mut self, segment: u64) -> io::Result<()> {
        self.pass_on_all()?;
        self.disk.remove(segment)
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        self.disk.sync_directory()
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::{Lsn, NodeId};

    use super::*;
    use crate::{Durability, FileDisk, Identity, Journal, JournalOptions};

    /// The number of records that a journal has after eleven commits and the end of its process. A segment holds three commits.
    fn recovered(durability: Durability) -> usize {
        let folder = tempfile::tempdir().unwrap();
        let identity = Identity { cluster: 7, node: NodeId(1) };
        let options = JournalOptions { durability, segment_bytes: 1 << 14, identity };
        let open =
            || Journal::open(VolatileDisk::new(FileDisk::open(folder.path()).unwrap()), options).unwrap();
        let (mut journal, _) = open();
        for number in 1..=11 {
            journal.append(Lsn(number), &number).unwrap();
            journal.commit().unwrap();
        }
        drop(journal);
        open().1.len()
    }

    #[test]
    fn synced_records_survive_and_the_others_of_the_last_segment_are_lost() {
        assert_eq!([Durability::Fdatasync, Durability::Buffered].map(recovered), [11, 9]);
    }
}
