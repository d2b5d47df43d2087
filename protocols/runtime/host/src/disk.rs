//! The disk of a replica, whatever its kind, so that the journal is compiled once.

use std::io;

use bytes::Bytes;
use qlab_journal::Disk;

pub(crate) struct AnyDisk(pub(crate) Box<dyn Disk + Send>);

impl Disk for AnyDisk {
    fn list(&mut self) -> io::Result<Vec<u64>> {
        self.0.list()
    }

    fn reserve(&mut self, segment: u64, bytes: u64) -> io::Result<()> {
        self.0.reserve(segment, bytes)
    }

    fn read(&mut self, segment: u64) -> io::Result<Bytes> {
        self.0.read(segment)
    }

    fn write_at(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(segment, offset, bytes)
    }

    fn sync_data(&mut self, segment: u64) -> io::Result<()> {
        self.0.sync_data(segment)
    }

    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&mut self, segment: u64) -> io::Result<()> {
        self.0.remove(segment)
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        self.0.sync_directory()
    }
}
