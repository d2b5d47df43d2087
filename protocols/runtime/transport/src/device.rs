//! The system calls of a UDP socket: those of Linux, or those of a model.

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use qlab_os::model::{Datagrams, Port};
use quinn_udp::{EcnCodepoint, RecvMeta, Transmit, UdpSocketState};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::counters::Counts;
use crate::socket::Bound;
use crate::tuning::SEND_WAIT_MAX;

/// Datagrams that Linux takes in one call.
const SEGMENTS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) enum Device {
    Real(UdpSocket, UdpSocketState),
    Modelled(Port),
}

impl Device {
    pub(crate) fn new(socket: Bound, queue_bytes: usize) -> io::Result<Self> {
        Ok(match socket {
            Bound::Real(socket) => {
                // Linux doubles this, and reports room while less than half of the result is used.
                socket.set_send_buffer_size(queue_bytes)?;
                let state = UdpSocketState::new((&socket).into())?;
                Self::Real(socket.into(), state)
            }
            Bound::Modelled(port) => Self::Modelled(port),
        })
    }

    pub(crate) fn local_address(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(socket, _) => socket.local_addr(),
            Self::Modelled(port) => Ok(port.address()),
        }
    }

    /// Fills buffers with what has arrived, and returns how many. Never waits.
    pub(crate) fn receive(&self, buffers: &mut [IoSliceMut<'_>], metas: &mut [RecvMeta]) -> usize {
        match self {
            // An error concerns an earlier datagram, such as a port that is closed at the other side. QUIC's timers cover that.
            Self::Real(socket, state) => state.recv(socket.into(), buffers, metas).unwrap_or(0),
            Self::Modelled(port) => {
                port.receive(metas.len(), |place, Datagrams { remote, contents, segment_bytes, ecn }| {
                    buffers[place][..contents.len()].copy_from_slice(contents);
                    let ecn = EcnCodepoint::from_bits(*ecn);
                    metas[place] = RecvMeta {
                        addr: *remote,
                        len: contents.len(),
                        stride: *segment_bytes,
                        ecn,
                        dst_ip: None,
                    };
                })
            }
        }
    }

    /// Sends in one system call. If the socket's buffer is full, it waits a moment for room. After that, and after any other error, the
    /// datagrams are lost, as on a real network.
    pub(crate) fn send(&self, transmit: &Transmit<'_>, counts: &mut Counts) {
        counts.udp_calls_out += 1;
        match self {
            Self::Real(socket, state) => {
                while let Err(error) = state.send(socket.into(), transmit) {
                    let mut room = [PollFd::new(socket, PollFlags::OUT)];
                    if error.kind() != io::ErrorKind::WouldBlock || !wait(&mut room, SEND_WAIT_MAX) {
                        return;
                    }
                }
            }
            Self::Modelled(port) => port.send(|| Datagrams {
                remote: transmit.destination,
                contents: transmit.contents.to_vec(),
                segment_bytes: transmit.segment_size.unwrap_or(transmit.contents.len()).max(1),
                ecn: transmit.ecn.map_or(0, |codepoint| codepoint as u8),
            }),
        }
    }

    /// Whether less than the `queue_bytes` that it was made with wait for the link.
    pub(crate) fn has_room(&self, queue_bytes: usize) -> bool {
        match self {
            Self::Real(socket, _) => wait(&mut [PollFd::new(socket, PollFlags::OUT)], Duration::ZERO),
            Self::Modelled(port) => port.unsent_bytes() < queue_bytes,
        }
    }

    /// Blocks until something arrives, `other` can be read, or the time has passed. In a model, an unpark stands for `other`.
    pub(crate) fn wait(&self, other: Option<BorrowedFd<'_>>, time_max: Duration) {
        let readable = |descriptor| PollFd::from_borrowed_fd(descriptor, PollFlags::IN);
        match (self, other) {
            (Self::Real(socket, _), Some(other)) => {
                _ = wait(&mut [socket.as_fd(), other].map(readable), time_max)
            }
            (Self::Real(socket, _), None) => _ = wait(&mut [readable(socket.as_fd())], time_max),
            (Self::Modelled(port), _) => port.wait(time_max),
        }
    }

    /// Whether datagrams that are too long for the path are lost instead of cut into fragments.
    pub(crate) fn can_discover_mtu(&self) -> bool {
        !matches!(self, Self::Real(_, state) if state.may_fragment())
    }

    /// Number of datagrams that one system call can send, if they are small.
    pub(crate) fn segments_max(&self) -> usize {
        if let Self::Real(_, state) = self { state.max_gso_segments() } else { SEGMENTS_MAX }
    }
}

/// Blocks until one of `awaited` is ready or the time has passed. Returns false after the time.
fn wait(awaited: &mut [PollFd<'_>], time: Duration) -> bool {
    // A time beyond the range of the system's clock is as good as none.
    let time = Timespec::try_from(time).ok();
    // A signal ends the wait early, which is harmless: the caller looks again.
    poll(awaited, time.as_ref()) != Ok(0)
}
