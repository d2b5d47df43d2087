//! What the kernel of this host machine does to a measurement.

use std::fs;

use qlab_report::Interference;

use crate::common::cgroups::Cgroups;
use crate::common::processors::ProcessorTime;

/// The kernel's counters at one moment; `None` where it does not provide one.
#[derive(Debug)]
pub struct KernelCounters {
    processors: Option<ProcessorTime>,
    throttled_ns: Option<u64>,
    dropped_datagrams: Option<u64>,
}

impl KernelCounters {
    /// Reads the present values. The processes `members` belong to the measurement, too.
    pub fn read(members: &[i32]) -> Self {
        Self {
            processors: ProcessorTime::read(members),
            throttled_ns: Cgroups::own().throttled_ns(),
            dropped_datagrams: dropped_datagrams(&fs::read_to_string("/proc/net/snmp").unwrap_or_default()),
        }
    }

    /// The interference since `start`.
    pub fn since(&self, start: &Self) -> Interference {
        let growth = |of: fn(&Self) -> Option<u64>| Some(of(self)?.saturating_sub(of(start)?));
        let processors = self.processors.as_ref().zip(start.processors.as_ref());
        Interference {
            foreign_share: processors.and_then(|(now, start)| now.foreign_share_since(start)),
            stolen_share: processors.and_then(|(now, start)| now.stolen_share_since(start)),
            throttled_ns: growth(|counters| counters.throttled_ns),
            dropped_datagrams: growth(|counters| counters.dropped_datagrams),
        }
    }
}

/// Datagrams that found a socket's buffer full, in this network namespace. A line of names precedes the line of values.
fn dropped_datagrams(snmp: &str) -> Option<u64> {
    let mut lines = snmp.lines().filter_map(|line| line.strip_prefix("Udp:")).map(str::split_whitespace);
    let counters = lines.next()?.zip(lines.next()?);
    counters.filter(|(name, _)| name.ends_with("bufErrors")).map(|(_, count)| count.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, UdpSocket};

    use socket2::SockRef;

    use super::*;

    #[test]
    fn datagrams_that_find_a_full_buffer_are_counted() {
        let start = KernelCounters::read(&[]);
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        SockRef::from(&socket).set_recv_buffer_size(4096).unwrap();
        for _ in 0..100 {
            socket.send_to(&[0; 1000], socket.local_addr().unwrap()).unwrap();
        }
        assert!(KernelCounters::read(&[]).since(&start).dropped_datagrams >= Some(80));
    }
}
