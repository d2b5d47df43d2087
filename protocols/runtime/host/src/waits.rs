//! How long one phase of a command waits for the network and for a disk, without any queue.
//!
//! A command may need the disk of any replica. So each frame on a stream begins with the sync time of its sender. That time can only
//! let a replica read more requests, up to its limit of memory, so a Byzantine sender gains nothing from a wrong one.

use std::time::Duration;

use bytes::{Buf, Bytes};
use qlab_kernel::{NodeId, WireError};

/// The unit of a sync time in a frame. Two bytes hold 6.5 s.
const UNIT: Duration = Duration::from_micros(100);

#[derive(Debug)]
pub(crate) struct Waits {
    round_trip: Duration,
    /// What a fault adds to each direction.
    delay: Duration,
    /// In units, by the number of the replica. It is 0 for a peer without a connection.
    sync_times: Vec<u16>,
    me: usize,
}

impl Waits {
    pub(crate) fn new(me: NodeId, replicas: usize, round_trip: Duration) -> Self {
        Self { round_trip, delay: Duration::ZERO, sync_times: vec![0; replicas], me: me.0.into() }
    }

    /// The longest round trip, and the longest sync.
    pub(crate) fn phase(&self) -> Duration {
        let slowest = self.sync_times.iter().copied().max().unwrap_or_default();
        self.round_trip + 2 * self.delay + UNIT * slowest.into()
    }

    /// The same with this replica's own sync, which no peer can change.
    pub(crate) fn own_phase(&self) -> Duration {
        self.round_trip + 2 * self.delay + UNIT * self.sync_times[self.me].into()
    }

    pub(crate) const fn set_delay(&mut self, delay: Duration) {
        self.delay = delay;
    }

    pub(crate) fn set_own_sync_time(&mut self, time: Duration) {
        self.sync_times[self.me] = time.div_duration_f64(UNIT) as u16;
    }

    /// The first bytes of a frame to a peer.
    pub(crate) fn header(&self) -> [u8; 2] {
        self.sync_times[self.me].to_le_bytes()
    }

    /// Removes the [`header`](Self::header) from a frame of a peer.
    pub(crate) fn take_header(&mut self, from: NodeId, frame: &mut Bytes) -> Result<(), WireError> {
        self.sync_times[usize::from(from.0)] =
            frame.try_get_u16_le().map_err(|_| WireError::Short { wanted: 2, left: frame.len() })?;
        Ok(())
    }

    pub(crate) fn forget(&mut self, peer: NodeId) {
        self.sync_times[usize::from(peer.0)] = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_phase_takes_the_round_trip_and_the_slowest_sync_of_a_connected_replica() {
        let [mut quick, mut slow] = [0, 1].map(|me| Waits::new(NodeId(me), 3, 30 * MS));
        quick.set_own_sync_time(MS);
        slow.set_own_sync_time(50 * MS);
        let mut frame = Bytes::from([&slow.header()[..], b"message"].concat());
        quick.take_header(NodeId(1), &mut frame).unwrap();
        assert_eq!((&frame[..], quick.phase()), (&b"message"[..], 80 * MS));
        quick.forget(NodeId(1));
        quick.set_delay(10 * MS);
        assert_eq!(quick.phase(), 51 * MS);
        assert!(quick.take_header(NodeId(2), &mut Bytes::from_static(&[1])).is_err());
    }
}
