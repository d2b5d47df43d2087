//! The UDP socket of an endpoint. It is bound first, so that its port is known before the roster exists.

use std::io;
use std::net::SocketAddr;

use qlab_os::model::{self, Port};
use socket2::{Domain, Protocol, Type};

use crate::congestion::CongestionMeter;
use crate::tuning::{INITIAL_MTU_BYTES, JUMBO_MTU_BYTES, SOCKET_BUFFER_BYTES, Tuning};

/// A bound UDP socket with large buffers.
#[derive(Debug)]
pub struct Socket {
    pub(crate) bound: Bound,
    address: SocketAddr,
    pub(crate) datagram_bytes_max: u16,
    pub(crate) tuning: Tuning,
    pub(crate) meter: CongestionMeter,
}

#[derive(Debug)]
pub(crate) enum Bound {
    Real(socket2::Socket),
    Modelled(Port),
}

impl Socket {
    /// Binds; port 0 lets the system choose.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        if model::is_active() {
            let port = Port::bind(address.port())?;
            return Ok(Self::new(port.address(), Bound::Modelled(port)));
        }
        let socket = socket2::Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        // The kernel may silently grant less than this: see `receive_buffer_bytes`.
        socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES)?;
        socket.set_send_buffer_size(SOCKET_BUFFER_BYTES)?;
        socket.bind(&address.into())?;
        let bound = socket.local_addr()?.as_socket();
        let address = bound.ok_or_else(|| io::Error::other("the bound address is not an IP address"))?;
        Ok(Self::new(address, Bound::Real(socket)))
    }

    fn new(address: SocketAddr, bound: Bound) -> Self {
        let (tuning, meter) = (Tuning::default(), CongestionMeter::default());
        Self { bound, address, datagram_bytes_max: JUMBO_MTU_BYTES, tuning, meter }
    }

    /// Sets the congestion controller and the windows of its connections.
    pub const fn tune(&mut self, tuning: Tuning) {
        self.tuning = tuning;
    }

    /// It goes on counting when an endpoint has taken the socket.
    #[must_use]
    pub fn congestion_meter(&self) -> CongestionMeter {
        self.meter.clone()
    }

    /// Makes the other side of each connection send no larger datagrams. QUIC needs 1,200 bytes, which a lower limit becomes.
    pub fn limit_datagrams(&mut self, bytes: u16) {
        self.datagram_bytes_max = bytes.clamp(INITIAL_MTU_BYTES, JUMBO_MTU_BYTES);
    }

    /// The address that the socket is bound to.
    #[must_use]
    pub const fn local_address(&self) -> SocketAddr {
        self.address
    }

    /// Size of the receive buffer as reported by the kernel: twice the size granted, because the kernel includes its own
    /// overhead.
    pub fn receive_buffer_bytes(&self) -> io::Result<usize> {
        self.real()?.recv_buffer_size()
    }

    /// Size of the send buffer, reported in the same way.
    pub fn send_buffer_bytes(&self) -> io::Result<usize> {
        self.real()?.send_buffer_size()
    }

    fn real(&self) -> io::Result<&socket2::Socket> {
        if let Bound::Real(socket) = &self.bound {
            Ok(socket)
        } else {
            Err(io::ErrorKind::Unsupported.into())
        }
    }
}

impl From<Socket> for std::net::UdpSocket {
    fn from(socket: Socket) -> Self {
        let Bound::Real(socket) = socket.bound else { panic!("a modelled socket has no descriptor") };
        socket.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bound_socket_reports_its_port_and_its_buffer_sizes() {
        let socket = Socket::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        assert_ne!(socket.local_address().port(), 0);
        assert!(socket.receive_buffer_bytes().unwrap() > 0);
        assert!(socket.send_buffer_bytes().unwrap() > 0);
    }
}
