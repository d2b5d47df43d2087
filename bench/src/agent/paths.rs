//! Tries the paths from this host machine to others, with the addresses and ports that a run uses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use anyhow::Context;
use qlab_probes::path::{self, ClockWatch, Responder};
use serde::{Deserialize, Serialize};

use crate::common::ports;

/// Where another host machine listens.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Destination {
    /// At least one.
    pub addresses: Vec<SocketAddr>,
    /// Whether TCP is tried, too.
    pub has_tcp: bool,
}

/// What passes to all addresses of a destination, and back.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Path {
    /// The shortest round trip of a datagram; `None` if none came back.
    pub round_trip: Option<Duration>,
    /// Whether a TCP connection was tried in vain.
    pub lacks_tcp: bool,
    /// The largest IP packet of the route.
    pub mtu: Option<u32>,
}

/// Sockets that answer until they are dropped.
pub(super) struct Listening {
    pub(super) ports: Vec<u16>,
    _sockets: Vec<(Responder, TcpListener)>,
}

impl Listening {
    pub(super) fn at(address: IpAddr) -> io::Result<Self> {
        let (sockets, ports): (Vec<_>, _) = ports::ends(address)?.into_iter().unzip();
        let sockets = sockets.into_iter().map(|(udp, tcp)| Ok((Responder::start(udp)?, tcp)));
        Ok(Self { ports, _sockets: sockets.collect::<io::Result<_>>()? })
    }
}

/// The path to each destination.
pub(crate) fn try_all(destinations: &[Destination]) -> anyhow::Result<Vec<Path>> {
    let socket = ports::udp(Ipv4Addr::UNSPECIFIED.into()).context("cannot open a UDP socket")?;
    let all = Vec::from_iter(destinations.iter().flat_map(|it| it.addresses.iter().copied()));
    Ok(std::thread::scope(|scope| {
        let connects = |address| TcpStream::connect_timeout(address, path::SILENCE_MAX).is_ok();
        let tried = Vec::from_iter(
            destinations
                .iter()
                .map(|it| scope.spawn(move || it.has_tcp && !it.addresses.iter().all(connects))),
        );
        let mut round_trips = path::round_trips(socket, &all).into_iter();
        let found = destinations.iter().zip(tried).map(|(Destination { addresses, .. }, tcp)| Path {
            // `None` is the least.
            round_trip: round_trips.by_ref().take(addresses.len()).min().flatten(),
            lacks_tcp: tcp.join().expect("connecting does not panic"),
            mtu: path::route_mtu(addresses[0]).ok(),
        });
        found.collect()
    }))
}

/// Begins to compare this host machine's clock with those at some addresses, each at its interval.
pub(crate) fn watch_clocks(targets: Vec<(SocketAddr, Duration)>) -> anyhow::Result<ClockWatch> {
    // Agents on loopback share their ports, and one at all addresses could take that of a replica which is starting.
    let is_here = targets.iter().all(|(address, _)| address.ip().is_loopback());
    let address = if is_here { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    let watch = ports::udp(address.into()).and_then(|socket| ClockWatch::start(socket, targets));
    watch.context("cannot probe the clocks of the hosts")
}
