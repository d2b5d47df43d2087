//! The real disk: one file for each segment in one directory.

use std::fs::{self, DirEntry, File, OpenOptions};
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::thread;

use bytes::Bytes;
use rustix::fs::{FallocateFlags, FlockOperation, OFlags, SeekFrom};
use rustix::io::Errno;

use crate::Disk;
use crate::frame::{BLOCK_BYTES, Frame, HEADER_BYTES, padding_to_block};
use crate::mark::MARK_SEGMENT;

const SUFFIX: &str = ".segment";
/// Names of removed segments whose space is not free yet.
const REMOVED_SUFFIX: &str = ".removed";
/// Maximum number of files kept open.
const OPEN_MAX: usize = 2;

/// A directory that one process at a time may write to.
#[derive(Debug)]
pub struct FileDisk {
    path: PathBuf,
    directory: File,
    /// The files used last: a journal writes to one segment and to the mark.
    open: Vec<Open>,
    /// Memory for writes that bypass the system's cache, which must be aligned; `None` if none do.
    direct: Option<Vec<u8>>,
    /// Takes removed files. `None` if the disk is only read.
    removed: Option<Sender<PathBuf>>,
}

impl Drop for FileDisk {
    fn drop(&mut self) {
        // Closing is not enough: a child process that another thread starts shares the lock until it executes its program.
        let _ = rustix::fs::flock(&self.directory, FlockOperation::Unlock);
    }
}

/// An open segment.
#[derive(Debug)]
struct Open {
    segment: u64,
    file: File,
    /// Whether the file has the flag `O_DIRECT`.
    is_direct: bool,
}

impl Open {
    fn write_at(&mut self, offset: u64, bytes: &[u8], is_direct: bool) -> io::Result<()> {
        if self.is_direct != is_direct {
            rustix::fs::fcntl_setfl(&self.file, if is_direct { OFlags::DIRECT } else { OFlags::empty() })?;
            self.is_direct = is_direct;
        }
        self.file.write_all_at(bytes, offset)
    }
}

impl FileDisk {
    /// Opens the directory for writing and creates it if necessary. Fails if another process has it open for writing.
    pub fn open(path: &Path) -> io::Result<Self> {
        fs::create_dir_all(path)?;
        // A new directory is durable only after its parent is synced.
        let parent = path.canonicalize()?.parent().map(Path::to_owned);
        parent.map_or(Ok(()), |parent| File::open(parent)?.sync_all())?;
        let mut disk = Self::open_to_read(path)?;
        rustix::fs::flock(&disk.directory, FlockOperation::NonBlockingLockExclusive)
            .map_err(|error| in_use(path, error))?;
        disk.removed = Some(delete_removed(path)?);
        Ok(disk)
    }

    /// Opens an existing directory for reading, even while its owner writes. Every change fails.
    pub fn open_to_read(path: &Path) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            directory: File::open(path)?,
            open: Vec::new(),
            direct: None,
            removed: None,
        })
    }

    /// Writes frames past the system's cache (`O_DIRECT`) where the file system allows it. That is for journals that sync each frame
    /// at once: the cache would only need a new page for each block. Marks still go to the cache.
    #[must_use]
    pub fn bypassing_cache(mut self) -> Self {
        self.direct = Some(Vec::new());
        self
    }

    fn name(&self, segment: u64) -> PathBuf {
        self.path.join(format!("{segment:020}{SUFFIX}"))
    }

    fn file(&mut self, segment: u64) -> io::Result<&mut Open> {
        let place = match self.open.iter().position(|open| open.segment == segment) {
            Some(place) => place,
            None => {
                let file =
                    OpenOptions::new().read(true).write(self.removed.is_some()).open(self.name(segment))?;
                self.open.truncate(OPEN_MAX - 1);
                self.open.insert(0, Open { segment, file, is_direct: false });
                0
            }
        };
        Ok(&mut self.open[place])
    }

    /// Prepares a change of names. Fails unless the disk was opened for writing. Closes the open files, because their names may
    /// change.
    fn change(&mut self) -> io::Result<()> {
        self.open.clear();
        if self.removed.is_some() { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
    }
}

impl FileDisk {
    /// Like [`reserve`](Disk::reserve), but takes no space. That is much quicker on a file system in memory.
    pub(crate) fn create_sparse(&mut self, segment: u64, bytes: u64) -> io::Result<()> {
        let file = self.create(segment)?;
        file.set_len(bytes.max(file.metadata()?.len()))?;
        self.open.push(Open { segment, file, is_direct: false });
        Ok(())
    }

    fn create(&mut self, segment: u64) -> io::Result<File> {
        self.change()?;
        OpenOptions::new().read(true).write(true).create(true).truncate(false).open(self.name(segment))
    }
}

impl Disk for FileDisk {
    fn list(&mut self) -> io::Result<Vec<u64>> {
        let mut segments = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX)).map(str::parse::<u64>);
            segments.extend(number.and_then(Result::ok));
        }
        Ok(segments)
    }

    fn reserve(&mut self, segment: u64, bytes: u64) -> io::Result<()> {
        let file = self.create(segment)?;
        match rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes) {
            // Without reservation, space is allocated when it is written, and may run out then. The journal handles both cases.
            Err(Errno::OPNOTSUPP) => return self.create_sparse(segment, bytes),
            outcome => outcome?,
        }
        self.open.push(Open { segment, file, is_direct: false });
        Ok(())
    }

    fn read(&mut self, segment: u64) -> io::Result<Bytes> {
        let file = File::open(self.name(segment))?;
        let length = file.metadata()?.len();
        // Pages that are never written take no memory, and no time to fill.
        let mut bytes = vec![0; length as usize];
        for written in written_ranges(&file, length)? {
            file.read_exact_at(&mut bytes[written.start as usize..written.end as usize], written.start)?;
        }
        Ok(bytes.into())
    }

    fn write_at(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let is_aligned = offset.is_multiple_of(BLOCK_BYTES as u64) && bytes.len().is_multiple_of(BLOCK_BYTES);
        if let Some(mut memory) = self.direct.take_if(|_| is_aligned && segment != MARK_SEGMENT) {
            match self.file(segment)?.write_at(offset, aligned(&mut memory, bytes), true) {
                // The file system refuses the flag or this alignment. All further writes go to the cache.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
                written => {
                    self.direct = Some(memory);
                    return written;
                }
            }
        }
        self.file(segment)?.write_at(offset, bytes, false)
    }

    fn sync_data(&mut self, segment: u64) -> io::Result<()> {
        // In a loop that writes and syncs 4 KiB, files opened with O_DSYNC and writes with RWF_DSYNC took as long, and io_uring
        // took about a tenth longer.
        Ok(rustix::fs::fdatasync(&self.file(segment)?.file)?)
    }

    fn rename(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.change()?;
        fs::rename(self.name(from), self.name(to))
    }

    fn remove(&mut self, segment: u64) -> io::Result<()> {
        self.change()?;
        let removed = self.path.join(removed_name(segment));
        fs::rename(self.name(segment), &removed)?;
        // If the thread has failed, the next opening deletes the file.
        let _ = self.removed.as_ref().map(|files| files.send(removed));
        Ok(())
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        Ok(rustix::fs::fsync(&self.directory)?)
    }
}

/// The parts of a file that may hold more than zeros. Most of the last segment is only reserved, and reading
/// that would take most of a restart. All are found before any is read: pages that are read ahead count too.
fn written_ranges(file: &File, length: u64) -> io::Result<Vec<Range<u64>>> {
    let (mut ranges, mut end) = (Vec::new(), 0);
    while end < length {
        let start = match rustix::fs::seek(file, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => break,
            // The file system does not know its holes.
            Err(Errno::INVAL | Errno::OPNOTSUPP) => return Ok(Vec::from_iter(std::iter::once(0..length))),
            start => start?,
        };
        end = rustix::fs::seek(file, SeekFrom::Hole(start))?.min(length);
        ranges.push(start.min(end)..end);
    }
    Ok(ranges)
}

/// `bytes` at an address that is a multiple of the size of a block. That may take a copy in `memory`.
fn aligned<'a>(memory: &'a mut Vec<u8>, bytes: &'a [u8]) -> &'a [u8] {
    if padding_to_block(bytes) == 0 {
        return bytes;
    }
    memory.clear();
    memory.reserve(BLOCK_BYTES + bytes.len());
    let start = padding_to_block(memory);
    memory.resize(start, 0);
    memory.extend_from_slice(bytes);
    &memory[start..]
}

/// Deletes removed files on a thread of its own: a large file takes tens of milliseconds, and no commit should wait for it. Begins
/// with the files that an earlier process has left.
fn delete_removed(path: &Path) -> io::Result<Sender<PathBuf>> {
    let (sender, files) = mpsc::channel::<PathBuf>();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if is_removed_segment(&entry).unwrap_or(false) {
            let _ = sender.send(entry.path());
        }
    }
    // A file that cannot be deleted stays until the next opening.
    let delete = move || files.iter().for_each(|file| _ = fs::remove_file(file));
    thread::Builder::new().name("deletion".into()).spawn(delete)?;
    Ok(sender)
}

/// Whether this is a file that begins with the header of the segment in its name. Symbolic links are not followed.
fn is_removed_segment(entry: &DirEntry) -> io::Result<bool> {
    let name = entry.file_name();
    if !name.to_string_lossy().ends_with(REMOVED_SUFFIX) || !entry.file_type()?.is_file() {
        return Ok(false);
    }
    let mut header = [0; HEADER_BYTES];
    File::open(entry.path())?.read_exact(&mut header)?;
    Ok(Frame::read_header(&header).is_ok_and(|(header, _)| name == *removed_name(header.segment)))
}

fn removed_name(segment: u64) -> String {
    format!("{segment:020}{REMOVED_SUFFIX}")
}

fn in_use(path: &Path, error: Errno) -> io::Error {
    if error != Errno::WOULDBLOCK {
        return error.into();
    }
    let message =
        format!("{} is in use by another process; stop it or choose another directory", path.display());
    io::Error::new(io::ErrorKind::ResourceBusy, message)
}

#[cfg(test)]
mod tests {
    use qlab_kernel::NodeId;

    use super::*;
    use crate::{Identity, Journal, JournalOptions};

    const ME: Identity = Identity { cluster: 7, node: NodeId(1) };

    #[test]
    fn the_lock_ends_with_its_owner_although_a_child_process_has_the_descriptor() {
        let folder = tempfile::tempdir().unwrap();
        let owner = FileDisk::open(folder.path()).unwrap().bypassing_cache();
        let _inherited = owner.directory.try_clone().unwrap();
        drop(FileDisk::open_to_read(folder.path()).unwrap());
        assert_eq!(FileDisk::open(folder.path()).unwrap_err().kind(), io::ErrorKind::ResourceBusy);
        drop(owner);
        FileDisk::open(folder.path()).unwrap();
    }

    #[test]
    fn segments_are_stored_in_files_and_changes_are_visible() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = FileDisk::open(&folder.path().join("journal")).unwrap();
        disk.reserve(7, 8192).unwrap();
        disk.write_at(7, 4096, b"here").unwrap();
        disk.sync_data(7).unwrap();
        disk.rename(7, 9).unwrap();
        disk.sync_directory().unwrap();
        assert_eq!(disk.list().unwrap(), [9]);
        let content = disk.read(9).unwrap();
        assert_eq!((content.len(), &content[4096..4100]), (8192, &b"here"[..]));
        assert!(disk.write_at(7, 0, b"gone").is_err());
        disk.remove(9).unwrap();
        assert!(disk.list().unwrap().is_empty());
    }

    #[test]
    fn a_segment_is_read_whole_whatever_holes_it_has() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = FileDisk::open(folder.path()).unwrap();
        let mut expected = vec![0; 3 << 20];
        disk.reserve(1, expected.len() as u64).unwrap();
        for offset in [1 << 20, 0, 5000, expected.len() - 4] {
            assert!(disk.read(1).unwrap() == expected, "before the write at {offset}");
            disk.write_at(1, offset as u64, b"here").unwrap();
            expected[offset..offset + 4].copy_from_slice(b"here");
        }
        assert!(disk.read(1).unwrap() == expected);
    }

    #[test]
    fn writes_past_the_cache_and_through_it_can_be_mixed() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = FileDisk::open(folder.path()).unwrap().bypassing_cache();
        disk.reserve(1, 3 * 4096).unwrap();
        disk.write_at(1, 0, &[1; 8192]).unwrap();
        disk.write_at(1, 4090, &[2; 10]).unwrap();
        disk.write_at(1, 8192, &[3; 4096]).unwrap();
        assert_eq!(disk.read(1).unwrap(), [&[1; 4090][..], &[2; 10], &[1; 4092], &[3; 4096]].concat());
    }

    /// `/dev/null` refuses the flag, as some file systems do.
    #[test]
    fn a_refused_direct_write_goes_through_the_cache() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = FileDisk::open(folder.path()).unwrap().bypassing_cache();
        std::os::unix::fs::symlink("/dev/null", disk.name(1)).unwrap();
        disk.write_at(1, 0, &[1; 4096]).unwrap();
        assert!(disk.direct.is_none());
    }

    #[test]
    fn opening_deletes_only_segments_that_a_journal_has_removed() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let options = JournalOptions { segment_bytes: 1 << 14, ..JournalOptions::new(ME) };
        drop(Journal::open(FileDisk::open(&path("other")).unwrap(), options).unwrap());
        let segment = fs::read(path("other/00000000000000000001.segment")).unwrap();
        let left = path("00000000000000000001.removed");
        fs::write(&left, &segment).unwrap();
        let kept = [
            ("notes.removed", &b"notes"[..]),
            ("00000000000000000002.removed", b"notes"),
            ("1.removed", &segment),
        ];
        kept.iter().for_each(|(name, content)| fs::write(path(name), content).unwrap());
        let mut disk = FileDisk::open(folder.path()).unwrap();
        // Files are deleted in order, so this one is the last.
        disk.reserve(9, 4096).unwrap();
        disk.remove(9).unwrap();
        while path("00000000000000000009.removed").exists() {
            thread::yield_now();
        }
        kept.iter().for_each(|(name, _)| assert!(path(name).exists(), "{name} was deleted"));
        assert!(!left.exists());
    }

    #[test]
    fn a_directory_has_one_writer_and_any_number_of_readers() {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = FileDisk::open(folder.path()).unwrap();
        disk.reserve(1, 4096).unwrap();
        assert_eq!(FileDisk::open(folder.path()).unwrap_err().kind(), io::ErrorKind::ResourceBusy);
        let mut reader = FileDisk::open_to_read(folder.path()).unwrap();
        assert_eq!(reader.read(1).unwrap().len(), 4096);
        assert!(
            reader.write_at(1, 0, b"no").is_err()
                && reader.remove(1).is_err()
                && reader.reserve(2, 1).is_err()
        );
    }
}
