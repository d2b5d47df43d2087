//! A coordinator takes requests only as fast as it can copy them to one peer.
//!
//! With W = 1, nothing else keeps clients from writing faster than the coordinator's link can copy. Queues would
//! overflow, and anti-entropy would send again what still waits in them.
//!
//! So each peer has a [`StreamWindow`], whose period is the retry interval. Clients wait while the windows of
//! all connected peers are full. They go on if all have owed an answer for an interval and stored nothing,
//! because a partition must not make the store unavailable.
//!
//! This decides only when a request is read, so safety does not depend on it.

use std::time::Duration;

use qlab_kernel::Time;
use qlab_kernel::path::Path;
use qlab_parts::stream_window::StreamWindow;

/// How often full windows are looked at. An acknowledgement of the transport does not wake the core.
const CHECKS_PER_INTERVAL: u32 = 50;

#[derive(Clone, Debug)]
pub(super) struct Pacing {
    /// When a peer last acknowledged a state.
    pub(super) stored_at: Time,
    peers: Vec<Peer>,
    /// The bytes that clients may send now.
    pub(super) room: usize,
    /// When the windows are looked at again; `None` if clients do not wait.
    pub(super) check_at: Option<Time>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    window: StreamWindow,
    /// That of its path in the last burst.
    acknowledged_bytes: u64,
}

impl Pacing {
    pub(super) fn new(peers: usize) -> Self {
        Self { stored_at: Time(0), peers: vec![Peer::default(); peers], room: usize::MAX, check_at: None }
    }

    /// Called after each burst, with the path to each peer.
    pub(super) fn update(&mut self, now: Time, interval: Duration, paths: impl Iterator<Item = Path>) {
        let (mut widest, mut silent_since) = (None, self.stored_at);
        for (peer, path) in self.peers.iter_mut().zip(paths) {
            // A new connection counts from zero.
            let bytes = path.acknowledged_bytes.saturating_sub(peer.acknowledged_bytes);
            peer.acknowledged_bytes = path.acknowledged_bytes;
            peer.window.acknowledge(now, bytes as usize, interval);
            if path.is_connected {
                widest = widest.max(Some(peer.window.bytes().saturating_sub(path.unacknowledged_bytes)));
                silent_since = silent_since.max(path.under_way_since.unwrap_or_default());
            }
        }
        self.room = widest.filter(|_| now < silent_since + interval).unwrap_or(usize::MAX);
        self.check_at = (self.room == 0).then_some(now + interval / CHECKS_PER_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(250);
    const MB: usize = 1 << 20;

    fn at(ms: u64) -> Time {
        Time(ms * 1_000_000)
    }

    fn path(acknowledged_bytes: usize, unacknowledged_bytes: usize) -> Path {
        Path { acknowledged_bytes: acknowledged_bytes as u64, unacknowledged_bytes, ..Path::UNKNOWN }
    }

    #[test]
    fn the_window_follows_the_acknowledged_bytes_and_the_quickest_peer_counts() {
        let mut pacing = Pacing::new(2);
        let mut room = |ms, acknowledged_bytes, unacknowledged_bytes| {
            pacing.stored_at = at(ms);
            let paths = [path(0, 8 * MB), path(acknowledged_bytes, unacknowledged_bytes)];
            pacing.update(at(ms), INTERVAL, paths.into_iter());
            pacing.room
        };
        let least = StreamWindow::default().bytes();
        assert_eq!([room(0, 0, 0), room(10, 0, MB)], [least, 0]);
        assert_eq!([room(20, MB, MB), room(250, MB, MB)], [least; 2]);
        assert_eq!(room(500, MB, MB), 0, "nothing was acknowledged for an interval");
    }

    #[test]
    fn clients_wait_neither_for_silent_peers_nor_for_unreachable_ones() {
        let mut pacing = Pacing::new(1);
        pacing.stored_at = at(1000);
        let mut state = |ms, path| {
            pacing.update(at(ms), INTERVAL, [path].into_iter());
            (pacing.room, pacing.check_at)
        };
        assert_eq!(state(1100, path(0, MB)), (0, Some(at(1105))));
        assert_eq!(state(1100, Path { is_connected: false, ..path(0, MB) }), (usize::MAX, None));
        assert_eq!(state(1250, path(0, MB)), (usize::MAX, None));
        let after_a_pause = Path { under_way_since: Some(at(5000)), ..path(0, MB) };
        assert_eq!(state(5010, after_a_pause), (0, Some(at(5015))));
    }
}
