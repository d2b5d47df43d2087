//! What the kernel knows of the way to an address.

use std::io;
use std::net::SocketAddr;

use qlab_os::model;
use rustix::net::sockopt::{ip_mtu, ipv6_mtu};
use socket2::{Domain, Protocol, Type};

/// The largest IP packet that the kernel would send to this address. Nothing is sent.
pub(crate) fn route_mtu(remote: SocketAddr) -> io::Result<u32> {
    if model::is_active() {
        return Ok(model::route_mtu(remote.ip()));
    }
    let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
    let socket = socket2::Socket::new(Domain::for_address(remote), Type::DGRAM, Some(Protocol::UDP))?;
    socket.connect(&remote.into())?;
    Ok(if remote.is_ipv4() { ip_mtu(&socket) } else { ipv6_mtu(&socket) }?)
}
