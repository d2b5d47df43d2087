//! Datagrams on their way.

use std::net::SocketAddr;

use super::queue::{Queue, time_ns};
use super::{Steps, Work};

/// Bytes that a datagram takes on a link besides its contents: UDP 8, IPv4 20, and Ethernet 38 with preamble and gap.
const FRAMING_BYTES: usize = 66;
/// Bytes that may wait for a link or in a socket. Further datagrams are lost. Linux grants twice the 4 MiB that the transport asks for.
pub(super) const BUFFER_BYTES: usize = 8 << 20;

/// What one system call sends.
#[derive(Clone, Debug)]
pub struct Datagrams {
    /// The destination for their sender, and the source for their receiver.
    pub remote: SocketAddr,
    /// The datagrams, one after the other.
    pub contents: Vec<u8>,
    /// The size of each. The last one may be shorter.
    pub segment_bytes: usize,
    /// The bits of explicit congestion notification.
    pub ecn: u8,
}

impl Datagrams {
    fn count(&self) -> usize {
        self.contents.len().div_ceil(self.segment_bytes)
    }

    /// What it takes to encrypt or decrypt them, unless that is part of a timed step.
    pub(super) fn counted_ns(&self, steps: Steps) -> u64 {
        match steps {
            Steps::Timed(_) => 0,
            Steps::Counted => {
                Work::Datagrams(self.count()).time_ns() + Work::Bytes(self.contents.len()).time_ns()
            }
        }
    }
}

/// Datagrams on their way, as their receiver will see them.
pub(super) struct Flight {
    pub(super) datagrams: Datagrams,
    pub(super) port: u16,
    /// The seat of their sender.
    pub(super) seat: usize,
    /// The time that they took in their flow or on the link of their sender, whichever is longer.
    pub(super) sending_ns: u64,
}

impl Flight {
    /// When they begin to cross a link, and how long that takes; `None` if its queue is full.
    pub(super) fn book(&self, queue: &mut Queue, bytes_per_s: f64, now_ns: u64) -> Option<(u64, u64)> {
        let bytes = self.datagrams.contents.len() + FRAMING_BYTES * self.datagrams.count();
        let length_ns = time_ns(bytes, bytes_per_s);
        (queue.backlog_ns(now_ns) <= time_ns(BUFFER_BYTES, bytes_per_s))
            .then(|| (queue.book(now_ns, length_ns), length_ns))
    }
}
