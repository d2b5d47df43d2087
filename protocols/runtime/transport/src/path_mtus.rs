//! The size of datagrams that connections have discovered for the path to each machine.
//!
//! A search up to jumbo frames sends about 70 kB in each direction. For hundreds of connections, that would fill a
//! slow link for seconds after each restart. So a new connection begins with what earlier ones have found. If the
//! path has changed meanwhile, QUIC notices the losses and falls back (RFC 8899, §4.3).

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::tuning::INITIAL_MTU_BYTES;

/// Only established connections add a machine, so its key is in the roster.
#[derive(Debug, Default)]
pub(crate) struct PathMtus(BTreeMap<IpAddr, u16>);

impl PathMtus {
    pub(crate) fn of(&self, remote: IpAddr) -> u16 {
        self.0.get(&remote).copied().unwrap_or(INITIAL_MTU_BYTES)
    }

    /// The size of one connection has changed. Others may be further in their search.
    pub(crate) fn note(&mut self, remote: IpAddr, before: u16, after: u16) {
        self.0.insert(remote, if after < before { after } else { after.max(self.of(remote)) });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_has_the_largest_size_that_was_found_until_a_connection_falls_back() {
        let (mut mtus, remote) = (PathMtus::default(), IpAddr::from([10, 0, 0, 1]));
        let sizes = [(1200, 5000), (5000, 8000), (1200, 5000), (8000, 1200)].map(|(before, after)| {
            mtus.note(remote, before, after);
            mtus.of(remote)
        });
        assert_eq!((sizes, mtus.of(IpAddr::from([10, 0, 0, 2]))), ([5000, 8000, 8000, 1200], 1200));
    }
}
