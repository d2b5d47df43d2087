//! The ports of this host machine that a run uses: any, or those of one range.
//!
//! A replica binds its port only after it was chosen, and again when it restarts. Meanwhile a [`Lease`] keeps this program from giving
//! that port to anything else. Without a range, a replica gets a port that the kernel gives to no other program
//! by itself, and other runs on this machine see its lease.

use std::collections::BTreeSet;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::str::FromStr;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ports that the kernel may choose in vain. With 64 sites of clients, all are unsuitable once in 10²⁸ times.
const TRIES_MAX: usize = 4096;
/// The ports below need privileges.
const FIRST_MIN: u16 = 1024;
/// The first port of a replica without a range. Few services use those between it and the kernel's own.
const REPLICAS_FIRST: u16 = 12_000;
const KERNEL_RANGE: &str = "/proc/sys/net/ipv4/ip_local_port_range";
/// Those of an agent, its probes, one member of a product and one load generator, with some to spare.
const COUNT_MIN: u16 = 10;

static USE: Mutex<Use> = Mutex::new(Use { range: None, leased: BTreeSet::new(), given: 0 });

struct Use {
    range: Option<Ports>,
    leased: BTreeSet<u16>,
    /// The last port that was given. The next one follows it, so that late datagrams reach no other socket.
    given: u16,
}

/// A range of ports, with both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(try_from = "String")]
pub struct Ports {
    first: u16,
    last: u16,
}

impl Ports {
    /// How many there are.
    pub fn count(self) -> u64 {
        u64::from(self.last - self.first) + 1
    }

    /// From now on, this program uses only these.
    pub fn restrict(self) {
        usage().range = Some(self);
    }
}

impl FromStr for Ports {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ends = text.split_once(['-', '–', ':']).or_else(|| text.split_once(".."));
        match ends.map(|ends| <[&str; 2]>::from(ends).map(|end| end.trim().parse::<u16>())) {
            Some([Ok(first), Ok(last)])
                if first >= FIRST_MIN && last.saturating_sub(first) >= COUNT_MIN - 1 =>
            {
                Ok(Self { first, last })
            }
            _ => Err(format!(
                "{text:?} is no range of at least {COUNT_MIN} ports from {FIRST_MIN} to 65535: write one like 7000-7100"
            )),
        }
    }
}

impl TryFrom<String> for Ports {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.first, self.last)
    }
}

/// A port that was free for UDP and TCP when it was chosen.
#[derive(Debug)]
pub struct Lease {
    port: u16,
    /// A socket whose name shows the lease to other runs.
    _claim: Option<UnixDatagram>,
}

impl Lease {
    /// Chooses one at this address.
    pub fn new(address: IpAddr) -> io::Result<Self> {
        let mut usage = usage();
        let candidates = usage.candidates();
        let port = usage.open(candidates, |port| Ok(((), bind_both(address, port)?.2)), |_| true)?.1;
        usage.leased.insert(port);
        Ok(Self { port, _claim: None })
    }

    /// Chooses one for a replica. `None` if the kernel's own ports leave none, so that it must choose.
    pub fn for_replica(address: IpAddr) -> io::Result<Option<Self>> {
        if range().is_some() {
            return Self::new(address).map(Some);
        }
        let bind = |port| {
            let claim =
                UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(format!("qlab-port-{port}"))?)?;
            Ok((claim, bind_both(address, port)?.2))
        };
        let mut usage = usage();
        let mut candidates = Vec::from_iter(REPLICAS_FIRST..kernel_first().unwrap_or(0));
        // Each search begins elsewhere, so that late datagrams of one run do not reach the next.
        let start = RandomState::new().hash_one(()) as usize % candidates.len().max(1);
        candidates.rotate_left(start);
        let Some((claim, port)) = usage.try_open(candidates, bind, |_| true)? else { return Ok(None) };
        usage.leased.insert(port);
        Ok(Some(Self { port, _claim: Some(claim) }))
    }

    /// Its number.
    pub const fn port(&self) -> u16 {
        self.port
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        usage().leased.remove(&self.port);
    }
}

/// The range, if there is one.
pub fn range() -> Option<Ports> {
    usage().range
}

/// Opens a socket at a port that `suits`. `bind` gets a port, or 0 for any, and returns the socket with the one that it has.
pub fn open<T>(bind: impl Fn(u16) -> io::Result<(T, u16)>, suits: impl Fn(u16) -> bool) -> io::Result<T> {
    let mut usage = usage();
    let candidates = usage.candidates();
    usage.open(candidates, bind, suits).map(|(socket, _)| socket)
}

/// A UDP socket at this address.
pub fn udp(address: IpAddr) -> io::Result<UdpSocket> {
    open(
        |port| UdpSocket::bind((address, port)).and_then(|it| it.local_addr().map(|own| (it, own.port()))),
        |_| true,
    )
}

/// A TCP socket at this address.
pub fn tcp(address: IpAddr) -> io::Result<TcpListener> {
    open(|port| bind_both(address, port).map(|(_, listener, port)| (listener, port)), |_| true)
}

/// Sockets at the lowest and the highest free port of the range, or at any one port. They show whether a firewall admits the whole range.
pub fn ends(address: IpAddr) -> io::Result<Vec<((UdpSocket, TcpListener), u16)>> {
    let mut usage = usage();
    let orders = match usage.range {
        Some(Ports { first, last }) => vec![(first..=last).collect(), (first..=last).rev().collect()],
        None => vec![usage.candidates()],
    };
    let bind = |port| bind_both(address, port).map(|(udp, tcp, port)| ((udp, tcp), port));
    orders.into_iter().map(|candidates| usage.open(candidates, bind, |_| true)).collect()
}

impl Use {
    fn candidates(&self) -> Vec<u16> {
        let Some(Ports { first, last }) = self.range else { return vec![0; TRIES_MAX] };
        let (earlier, later): (Vec<u16>, Vec<u16>) = (first..=last).partition(|port| *port <= self.given);
        [later, earlier].concat()
    }

    fn open<T>(
        &mut self,
        candidates: Vec<u16>,
        bind: impl Fn(u16) -> io::Result<(T, u16)>,
        suits: impl Fn(u16) -> bool,
    ) -> io::Result<(T, u16)> {
        self.try_open(candidates, bind, suits)?.ok_or_else(|| {
            io::Error::other(match self.range {
                Some(range) => format!("no suitable port of {range} is free: widen --ports"),
                None => "no suitable port is free: widen net.ipv4.ip_local_port_range".to_owned(),
            })
        })
    }

    /// `None` if no suitable candidate is free.
    fn try_open<T>(
        &mut self,
        candidates: Vec<u16>,
        bind: impl Fn(u16) -> io::Result<(T, u16)>,
        suits: impl Fn(u16) -> bool,
    ) -> io::Result<Option<(T, u16)>> {
        // A replica may be about to bind a leased port, so it is not even tried.
        for port in candidates.into_iter().filter(|port| !self.leased.contains(port)) {
            match bind(port) {
                Ok((socket, port)) if suits(port) && !self.leased.contains(&port) => {
                    self.given = port;
                    return Ok(Some((socket, port)));
                }
                Err(error) if error.kind() != ErrorKind::AddrInUse => return Err(error),
                _ => {}
            }
        }
        Ok(None)
    }
}

/// The first port that the kernel gives to a socket which asks for any.
fn kernel_first() -> Option<u16> {
    std::fs::read_to_string(KERNEL_RANGE).ok()?.split_whitespace().next()?.parse().ok()
}

fn bind_both(address: IpAddr, port: u16) -> io::Result<(UdpSocket, TcpListener, u16)> {
    let listener = TcpListener::bind((address, port))?;
    let port = listener.local_addr()?.port();
    Ok((UdpSocket::bind((address, port))?, listener, port))
}

fn usage() -> MutexGuard<'static, Use> {
    USE.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_has_enough_ports_without_privileges() {
        for text in ["7000-7100", " 7000 – 7100", "7000:7100", "7000..7100"] {
            assert_eq!(text.parse::<Ports>().unwrap().to_string(), "7000-7100");
        }
        for text in ["7000", "7100-7000", "7000-7008", "80-7000", "7000-70000", ""] {
            assert!(text.parse::<Ports>().unwrap_err().contains("like 7000-7100"), "{text}");
        }
    }

    #[test]
    fn the_port_of_a_replica_is_none_of_the_kernels_and_other_runs_see_its_lease() {
        let lease = Lease::for_replica([127, 0, 0, 1].into()).unwrap();
        let first = kernel_first().unwrap();
        assert_eq!(lease.is_some(), first > REPLICAS_FIRST);
        for port in lease.iter().map(Lease::port) {
            let name = net::SocketAddr::from_abstract_name(format!("qlab-port-{port}")).unwrap();
            assert!(port < first);
            assert_eq!(UnixDatagram::bind_addr(&name).unwrap_err().kind(), ErrorKind::AddrInUse);
        }
    }

    #[test]
    fn ports_are_given_in_turn_without_those_that_are_leased_or_bound() {
        let mut usage = Use { range: "7000-7009".parse().ok(), leased: [7009].into(), given: 7006 };
        let bind = |port| if port == 7008 { Err(ErrorKind::AddrInUse.into()) } else { Ok(((), port)) };
        let mut next = |suits: fn(u16) -> bool| usage.open(usage.candidates(), bind, suits).map(|it| it.1);
        assert_eq!([(); 3].map(|()| next(|_| true).unwrap()), [7007, 7000, 7001]);
        assert!(next(|port| port > 7007).unwrap_err().to_string().contains("widen --ports"));
    }
}
