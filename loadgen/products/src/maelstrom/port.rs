//! The router's ends of pipes and sockets. Nothing here blocks.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;

/// Bytes of one read. Every stream gets one read in each round, so one that never ends cannot starve the others.
const READ_BYTES: usize = 64 << 10;
/// Bytes that may wait for a receiver. Further messages are lost, as in a network.
const UNSENT_BYTES_MAX: usize = 64 << 20;
/// Bytes of a node's log that are kept in its file.
const LOG_BYTES_MAX: usize = 16 << 20;
/// Bytes at the end of a log that are kept in memory.
const TAIL_BYTES: usize = 2048;

/// A stream that is read; `None` once it has ended.
#[derive(Debug, Default)]
pub(super) struct Input {
    pub(super) file: Option<File>,
    /// The beginning of a line.
    pub(super) unread: Vec<u8>,
}

impl Input {
    pub(super) fn new(stream: OwnedFd) -> io::Result<Self> {
        Ok(Self { file: Some(without_blocking(stream)?), unread: Vec::new() })
    }

    /// Reads once. Returns the number of new bytes.
    fn fill(&mut self) -> usize {
        let Some(file) = &self.file else { return 0 };
        let before = self.unread.len();
        match file.take(READ_BYTES as u64).read_to_end(&mut self.unread) {
            Ok(READ_BYTES) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            _ => self.file = None,
        }
        self.unread.len() - before
    }

    /// Reads once, and takes the lines that are complete.
    pub(super) fn lines(&mut self) -> Vec<u8> {
        let (before, _) = (self.unread.len(), self.fill());
        let Some(last) = self.unread[before..].iter().rposition(|byte| *byte == b'\n') else {
            return Vec::new();
        };
        let rest = self.unread.split_off(before + last + 1);
        std::mem::replace(&mut self.unread, rest)
    }
}

/// A stream that is written; `None` once it has ended.
#[derive(Debug, Default)]
pub(super) struct Output {
    pub(super) file: Option<File>,
    pub(super) unsent: VecDeque<u8>,
    /// Lines that wait until the receiver is ready; `None` if it is.
    held: Option<VecDeque<u8>>,
}

impl Output {
    pub(super) fn new(stream: OwnedFd) -> io::Result<Self> {
        Ok(Self { file: Some(without_blocking(stream)?), ..Self::default() })
    }

    pub(super) fn push(&mut self, line: &[u8]) {
        let queue = self.held.as_mut().unwrap_or(&mut self.unsent);
        if self.file.is_some() && queue.len() < UNSENT_BYTES_MAX {
            queue.extend(line);
        }
    }

    /// Puts a line before those that are held.
    pub(super) fn push_at_once(&mut self, line: &[u8]) {
        let held = self.held.take();
        self.push(line);
        self.held = held;
    }

    /// Keeps all further lines back until they are [released](Self::release).
    pub(super) fn hold(&mut self) {
        self.held.get_or_insert_default();
    }

    pub(super) fn release(&mut self) {
        self.unsent.extend(self.held.take().unwrap_or_default());
    }

    /// Writes as much as the stream takes.
    pub(super) fn flush(&mut self) {
        while let Some(mut file) = self.file.as_ref().filter(|_| !self.unsent.is_empty()) {
            match file.write(self.unsent.as_slices().0) {
                Ok(written) => _ = self.unsent.drain(..written),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                    return;
                }
                Err(_) => *self = Self::default(),
            }
        }
    }
}

/// The standard error of a node.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) input: Input,
    file: Option<File>,
    written: usize,
}

impl Log {
    pub(super) fn new(stream: OwnedFd, file: File) -> io::Result<Self> {
        Ok(Self { input: Input::new(stream)?, file: Some(file), written: 0 })
    }

    /// Reads once.
    pub(super) fn copy(&mut self) {
        let count = self.input.fill();
        let tail = &mut self.input.unread;
        if let Some(file) = self.file.as_mut().filter(|_| self.written < LOG_BYTES_MAX) {
            // The measurement goes on without a log.
            let _ = file.write_all(&tail[tail.len() - count..]);
            self.written += count;
            if self.written >= LOG_BYTES_MAX {
                let _ = writeln!(file, "\nqlab: the log is cut off after {} MiB", LOG_BYTES_MAX >> 20);
            }
        }
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    }

    /// The end of the log.
    pub(super) fn tail(&mut self) -> String {
        self.copy();
        String::from_utf8_lossy(&self.input.unread).into_owned()
    }
}

fn without_blocking(stream: OwnedFd) -> io::Result<File> {
    rustix::io::ioctl_fionbio(&stream, true)?;
    Ok(stream.into())
}
