//! The peers to which a question is repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_kernel::{NodeId, NodeSet, Time};
use qlab_parts::Resend;

use crate::Effects;

/// When each peer was last asked a question.
#[derive(Debug)]
pub(crate) struct Asked {
    first: Time,
    again: BTreeMap<NodeId, Resend>,
}

impl Asked {
    pub(crate) const fn at(first: Time) -> Self {
        Self { first, again: BTreeMap::new() }
    }

    /// Those of the silent peers that are asked again now. A peer that lags ignores questions, so one that has
    /// arrived is repeated too. The caller has counted the wait in ticks, which do not pass while the disk stalls.
    pub(crate) fn repeat(&mut self, now: Time, silent: NodeSet, effects: &Effects) -> NodeSet {
        let mut peers = NodeSet::EMPTY;
        for peer in silent.iter() {
            let mut resend = self.again.get(&peer).copied().unwrap_or(Resend::new(self.first));
            if resend.is_due(now, effects.path(peer), Duration::ZERO) {
                resend.note_repeated(now);
                self.again.insert(peer, resend);
                peers.insert(peer);
            }
        }
        peers
    }
}
