//! What the core is told about its messages: see [`qlab_kernel::path`].

use qlab_kernel::path::Path;
use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_transport::Endpoint;

/// The paths to all replicas, by their numbers.
pub(crate) struct Paths {
    paths: Vec<Path>,
    /// The peers to which a message may have been lost since the last burst.
    broken: NodeSet,
}

impl Paths {
    pub(crate) fn new(replicas: usize) -> Self {
        Self { paths: vec![Path::UNKNOWN; replicas], broken: NodeSet::first(replicas) }
    }

    /// A message to this peer was dropped, or its connection has changed.
    pub(crate) fn note_loss(&mut self, peer: NodeId) {
        self.broken.insert(peer);
    }

    /// The paths for a burst at `now`, by the core's clock.
    pub(crate) fn read(&mut self, endpoint: &mut Endpoint, now: Time) -> &[Path] {
        let (broken, mut instant) = (std::mem::take(&mut self.broken), None);
        for (peer, path) in (0..).map(NodeId).zip(&mut self.paths) {
            if broken.contains(peer) {
                // The messages of this burst are not affected.
                path.lost_until = Time(now.0.saturating_sub(1));
            }
            let under_way = endpoint.under_way(peer);
            path.is_connected = under_way.is_some();
            let under_way = under_way.unwrap_or_default();
            path.unacknowledged_bytes = under_way.bytes;
            path.acknowledged_bytes = under_way.acknowledged_bytes;
            path.under_way_since = under_way.since.map(|since| {
                now - instant.get_or_insert_with(qlab_os::clock::now).saturating_duration_since(since)
            });
        }
        &self.paths
    }
}
