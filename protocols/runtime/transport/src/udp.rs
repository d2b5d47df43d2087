//! The datagrams of an endpoint, received and sent many at a time.
//!
//! One system call receives up to 32 buffers, each with one or more datagrams of the same size. Small datagrams of different
//! connections to the same address leave together: the kernel takes datagrams of the same size, and a smaller one at the end, in
//! one call (generic segmentation offload).

use std::collections::VecDeque;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use bytes::BytesMut;
use qlab_kernel::mutant;
use quinn_udp::{BATCH_SIZE, EcnCodepoint, RecvMeta, Transmit};

use crate::admission::Admission;
use crate::counters::Counts;
use crate::device::Device;
use crate::link::{LinkControl, Transit};
use crate::socket::Bound;
use crate::tuning::{LINK_RETRY, LOOKS_PER_QUEUE, RECEIVE_BLOCK_BYTES};

/// Largest number of bytes that one system call sends or receives in one buffer.
const BUFFER_BYTES: usize = 65_507;
/// Size of a receive buffer. The odd number of cache lines spreads the first bytes of all buffers over the processor's cache.
const STRIDE_BYTES: usize = (64 << 10) + 64;
/// Longest datagram that waits for others. A longer one costs far more than its system call.
const GATHERED_BYTES_MAX: usize = 1500;
/// Most datagrams of one connection that do so. Otherwise two answers would cost more system calls than one.
const GATHERED_SEGMENTS_MAX: usize = 4;

/// Buffers of a receiving call while few datagrams arrive. Each buffer costs time in every call, even if it stays empty.
const FEW_BUFFERS: usize = 6;

/// What the kernel counts against the socket's buffer for each call, besides its contents.
const BOOKKEEPING_BYTES: usize = 768;

/// A datagram that was received.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) source: SocketAddr,
    pub(crate) destination: Option<IpAddr>,
    pub(crate) ecn: Option<EcnCodepoint>,
    pub(crate) contents: BytesMut,
}

/// A UDP socket with its buffers.
#[derive(Debug)]
pub(crate) struct Udp {
    pub(crate) device: Device,
    buffers: Vec<u8>,
    /// The buffers that the last receiving call has filled.
    filled: usize,
    /// Received datagrams are slices of this block.
    block: BytesMut,
    gathered: Gathered,
    /// Bytes that may wait for the link, and those that were sent since the device last had room.
    queue_bytes: usize,
    unchecked_bytes: usize,
    admission: Option<(Admission, Instant)>,
    transit: Option<Transit>,
    /// Due datagrams of the emulated link wait until this time, because the real one was full.
    full_until: Instant,
}

impl Udp {
    pub(crate) fn new(
        socket: Bound,
        queue_bytes: usize,
        admission: Option<Admission>,
        link: Option<LinkControl>,
        now: Instant,
    ) -> io::Result<Self> {
        Ok(Self {
            device: Device::new(socket, queue_bytes)?,
            queue_bytes,
            buffers: vec![0; BATCH_SIZE * STRIDE_BYTES],
            filled: 0,
            block: BytesMut::new(),
            gathered: Gathered::default(),
            unchecked_bytes: 0,
            admission: admission.map(|admission| (admission, now)),
            transit: link.map(Transit::new),
            full_until: now,
        })
    }

    /// Appends what has arrived, up to one batch. Never waits. Returns whether that was everything.
    pub(crate) fn receive(
        &mut self,
        now: Instant,
        received: &mut VecDeque<Received>,
        counts: &mut Counts,
    ) -> bool {
        if self.filled < FEW_BUFFERS && self.receive_into::<FEW_BUFFERS>(now, received, counts) {
            return true;
        }
        self.receive_into::<BATCH_SIZE>(now, received, counts)
    }

    fn receive_into<const BUFFERS: usize>(
        &mut self,
        now: Instant,
        received: &mut VecDeque<Received>,
        counts: &mut Counts,
    ) -> bool {
        let mut metas = [RecvMeta::default(); BUFFERS];
        let mut buffers = self.buffers.chunks_exact_mut(STRIDE_BYTES);
        let mut slices: [IoSliceMut<'_>; BUFFERS] = std::array::from_fn(|_| {
            IoSliceMut::new(buffers.next().expect("there is a buffer for each slice"))
        });
        let count = self.device.receive(&mut slices, &mut metas);
        for (meta, buffer) in metas[..count].iter().zip(self.buffers.chunks_exact(STRIDE_BYTES)) {
            counts.udp_bytes_in += meta.len as u64;
            for datagram in buffer[..meta.len].chunks(meta.stride.max(1)) {
                counts.udp_datagrams_in += 1;
                if self.transit.as_ref().is_some_and(|transit| transit.blocks(meta.addr)) {
                    continue;
                }
                if let Some((admission, start)) = &mut self.admission
                    && !admission.admits(datagram, meta.addr, now - *start)
                {
                    counts.dropped_not_admitted += 1;
                    continue;
                }
                if self.block.capacity() < datagram.len() {
                    self.block.reserve(RECEIVE_BLOCK_BYTES);
                }
                self.block.extend_from_slice(datagram);
                let contents = self.block.split();
                let (source, destination, ecn) = (meta.addr, meta.dst_ip, meta.ecn);
                received.push_back(Received { source, destination, ecn, contents });
            }
        }
        self.filled = count;
        count < BUFFERS
    }

    /// Sends a datagram, or several in segments. A small one may wait for [`flush`](Self::flush), to leave with others.
    pub(crate) fn send(&mut self, transmit: &Transmit<'_>, now: Instant, counts: &mut Counts) {
        let segment = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        counts.udp_datagrams_out += transmit.contents.len().div_ceil(segment) as u64;
        counts.udp_bytes_out += transmit.contents.len() as u64;
        if let Some(transit) = self.transit.as_mut().filter(|transit| transit.affects(transmit.destination)) {
            for contents in transmit.contents.chunks(segment) {
                transit.enter(transmit.destination, transmit.ecn, contents, now);
            }
            return;
        }
        self.unchecked_bytes += transmit.contents.len() + BOOKKEEPING_BYTES;
        if segment <= GATHERED_BYTES_MAX && transmit.contents.len() <= GATHERED_SEGMENTS_MAX * segment {
            for contents in transmit.contents.chunks(segment) {
                self.gathered.push(&Transmit { contents, segment_size: None, ..*transmit });
            }
        } else {
            self.device.send(transmit, counts);
        }
    }

    /// Whether the queue before the link is short.
    pub(crate) fn has_room(&mut self) -> bool {
        mutant!("transport: heartbeats wait behind the queue of a full link", { return true });
        if !self.is_known_to_have_room() && self.device.has_room(self.queue_bytes) {
            self.unchecked_bytes = 0;
        }
        self.is_known_to_have_room()
    }

    /// The same without a system call.
    pub(crate) const fn is_known_to_have_room(&self) -> bool {
        self.unchecked_bytes < self.queue_bytes / LOOKS_PER_QUEUE
    }

    /// Sends everything that waits and is due.
    pub(crate) fn flush(&mut self, now: Instant, counts: &mut Counts) {
        let Self { device, gathered, .. } = self;
        gathered.drain(device.segments_max(), |transmit| device.send(transmit, counts));
        while self.transit.as_ref().and_then(Transit::next_due).is_some_and(|due| due <= now) {
            if !self.has_room() {
                self.full_until = now + LINK_RETRY;
                return;
            }
            let segments_max = |length: usize| self.device.segments_max().min(BUFFER_BYTES / length.max(1));
            let due = self.transit.as_mut().and_then(|transit| transit.take_due(now, segments_max));
            let Some((datagram, length)) = due else { return };
            self.unchecked_bytes += datagram.contents.len() + BOOKKEEPING_BYTES;
            let transmit = Transmit {
                destination: datagram.destination,
                ecn: datagram.ecn(),
                contents: &datagram.contents,
                segment_size: (datagram.contents.len() > length).then_some(length),
                src_ip: None,
            };
            self.device.send(&transmit, counts);
        }
    }

    /// See [`Admission::refund`].
    pub(crate) fn refund(&mut self, source: SocketAddr) {
        self.admission.iter_mut().for_each(|(admission, _)| admission.refund(source));
    }

    /// When a datagram on an emulated link is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        Some(self.transit.as_ref()?.next_due()?.max(self.full_until))
    }

    /// Number of datagrams of this size that one system call can send. The kernel refuses a longer call, and its datagrams are lost
    /// without an error.
    pub(crate) fn segments_max(&self, datagram_bytes: u16) -> usize {
        self.device.segments_max().min(BUFFER_BYTES / usize::from(datagram_bytes))
    }
}

/// Small datagrams that wait for others with the same destination.
#[derive(Debug, Default)]
struct Gathered {
    contents: Vec<u8>,
    datagrams: Vec<Waiting>,
    /// The contents of one system call.
    joined: Vec<u8>,
}

/// A datagram in `Gathered::contents`. Ordered such that those that can leave together are neighbours, longest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    destination: SocketAddr,
    source: Option<IpAddr>,
    ecn: Option<u8>,
    length: std::cmp::Reverse<usize>,
    start: usize,
}

impl Waiting {
    fn contents(self, all: &[u8]) -> &[u8] {
        &all[self.start..self.start + self.length.0]
    }

    fn transmit(self, contents: &[u8], segment_size: Option<usize>) -> Transmit<'_> {
        let ecn = self.ecn.and_then(EcnCodepoint::from_bits);
        Transmit { destination: self.destination, ecn, contents, segment_size, src_ip: self.source }
    }
}

impl Gathered {
    fn push(&mut self, transmit: &Transmit<'_>) {
        self.datagrams.push(Waiting {
            destination: transmit.destination,
            source: transmit.src_ip,
            ecn: transmit.ecn.map(|codepoint| codepoint as u8),
            length: std::cmp::Reverse(transmit.contents.len()),
            start: self.contents.len(),
        });
        self.contents.extend_from_slice(transmit.contents);
    }

    /// Passes all datagrams to `send`, as few calls as possible.
    fn drain(&mut self, segments_max: usize, mut send: impl FnMut(&Transmit<'_>)) {
        self.datagrams.sort_unstable();
        let mut rest = &self.datagrams[..];
        while let [first, ..] = rest {
            let (together, others) = rest.split_at(leaves_with_first(rest, segments_max));
            rest = others;
            if together.len() == 1 {
                send(&first.transmit(first.contents(&self.contents), None));
                continue;
            }
            self.joined.clear();
            together
                .iter()
                .for_each(|datagram| self.joined.extend_from_slice(datagram.contents(&self.contents)));
            send(&first.transmit(&self.joined, Some(first.length.0)));
        }
        self.datagrams.clear();
        self.contents.clear();
    }
}

/// Number of datagrams, from the first on, that one system call can send: all have the same length, except for a shorter last one.
fn leaves_with_first(datagrams: &[Waiting], segments_max: usize) -> usize {
    let first = datagrams[0];
    let segments_max = segments_max.min(BUFFER_BYTES / first.length.0.max(1));
    let alike = |other: &Waiting| {
        (other.destination, other.source, other.ecn) == (first.destination, first.source, first.ecn)
    };
    let equal =
        datagrams.iter().take(segments_max).take_while(|it| alike(it) && it.length == first.length).count();
    let shorter = datagrams.get(equal).is_some_and(|last| equal < segments_max && alike(last));
    equal + usize::from(shorter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn datagrams_of_one_length_to_one_address_leave_in_one_call() {
        let mut gathered = Gathered::default();
        for (port, length) in [(1, 50), (2, 50), (1, 49), (1, 50), (1, 48), (1, 50)] {
            let contents = vec![length; length.into()];
            gathered.push(&Transmit {
                destination: address(port),
                ecn: None,
                contents: &contents,
                segment_size: None,
                src_ip: None,
            });
        }
        let mut calls = Vec::new();
        let mut send = |transmit: &Transmit<'_>| {
            calls.push((transmit.destination.port(), transmit.segment_size, transmit.contents.len()));
        };
        gathered.drain(64, &mut send);
        gathered.drain(64, &mut send);
        assert_eq!(calls, [(1, Some(50), 199), (1, None, 48), (2, None, 50)]);
    }

    #[test]
    fn a_call_has_as_many_datagrams_as_the_kernel_takes() {
        let socket = crate::Socket::bind(address(0)).unwrap();
        let udp =
            Udp::new(socket.bound, socket.tuning.queue_bytes(), None, None, crate::network::clock()).unwrap();
        let expected = [45, 10, 7].map(|segments: usize| segments.min(udp.device.segments_max()));
        assert_eq!([1452, 6000, 8952].map(|bytes| udp.segments_max(bytes)), expected);
    }

    #[test]
    fn without_segmentation_each_datagram_is_sent_alone() {
        let waiting = Waiting {
            destination: address(1),
            source: None,
            ecn: None,
            length: std::cmp::Reverse(50),
            start: 0,
        };
        assert_eq!(leaves_with_first(&[waiting; 3], 1), 1);
        assert_eq!(leaves_with_first(&[waiting; 3], 2), 2);
    }
}
