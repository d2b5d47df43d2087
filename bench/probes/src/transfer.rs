//! Measures the bandwidth between two host machines with one TCP connection.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use rustix::net::sockopt::{Timeout, ip_mtu, set_socket_timeout};

use crate::clock::Stopwatch;

/// Time in which the sender finds its rate, and for which that is measured afterwards.
const PHASE: Duration = Duration::from_millis(400);
/// Longest wait for the other side.
const WAIT_MAX: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 256 << 10;
/// Bytes of a packet that are headers of IPv4 and TCP, and the bytes that Ethernet adds to it.
const HEADER_BYTES: u32 = 52;
const ETHERNET_BYTES: u32 = 38;

/// Sends zeros for a moment on the first connection to the returned port.
pub fn offer(listener: TcpListener) -> io::Result<u16> {
    set_socket_timeout(&listener, Timeout::Recv, Some(WAIT_MAX))?;
    let port = listener.local_addr()?.port();
    std::thread::spawn(move || {
        let (mut stream, zeros, watch) = (listener.accept()?.0, vec![0; BUFFER_BYTES], Stopwatch::start());
        stream.set_write_timeout(Some(WAIT_MAX))?;
        while watch.elapsed() < WAIT_MAX {
            stream.write_all(&zeros)?;
        }
        io::Result::Ok(())
    });
    Ok(port)
}

/// The bytes per second on the wire from an address that offers zeros, and the largest IP packet.
pub fn take(from: SocketAddr) -> io::Result<(f64, u32)> {
    let (mut stream, mut buffer) = (TcpStream::connect_timeout(&from, WAIT_MAX)?, vec![0; BUFFER_BYTES]);
    stream.set_read_timeout(Some(WAIT_MAX))?;
    let mtu = ip_mtu(&stream)?;
    let mut phase = || {
        let (watch, mut bytes) = (Stopwatch::start(), 0);
        while watch.elapsed() < PHASE {
            bytes += stream.read(&mut buffer)?;
        }
        io::Result::Ok(bytes as f64 / watch.elapsed().as_secs_f64())
    };
    phase()?;
    Ok((phase()? * f64::from(mtu + ETHERNET_BYTES) / f64::from(mtu - HEADER_BYTES), mtu))
}
