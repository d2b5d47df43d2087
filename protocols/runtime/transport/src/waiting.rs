//! The connections that wait while the link of this machine is full.
//!
//! A datagram in the kernel's queue cannot be overtaken, and a congestion window can put many megabytes
//! there. So the transport keeps that queue short, as Linux does for TCP (TCP Small Queues). Further data
//! waits in QUIC, where the control lane comes first.
//!
//! Replicas and clients take turns, so a heartbeat does not wait for the answers to many clients.

use std::collections::VecDeque;

use crate::link_id::LinkId;
use crate::tls::Plane;

#[derive(Debug, Default)]
pub(crate) struct Waiting {
    peers: VecDeque<LinkId>,
    clients: VecDeque<LinkId>,
    is_turn_of_clients: bool,
}

impl Waiting {
    pub(crate) fn push(&mut self, plane: Plane, link: LinkId) {
        match plane {
            Plane::Peer => self.peers.push_back(link),
            Plane::Client => self.clients.push_back(link),
        }
    }

    pub(crate) fn pop(&mut self) -> Option<LinkId> {
        let takes_client = self.peers.is_empty() || self.is_turn_of_clients && !self.clients.is_empty();
        self.is_turn_of_clients = !takes_client;
        if takes_client { self.clients.pop_front() } else { self.peers.pop_front() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.peers.is_empty() && self.clients.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_and_clients_take_turns() {
        let mut waiting = Waiting::default();
        (10..14).for_each(|link| waiting.push(Plane::Client, LinkId(link)));
        (1..3).for_each(|link| waiting.push(Plane::Peer, LinkId(link)));
        let order = Vec::from_iter(std::iter::from_fn(|| waiting.pop()).map(|link| link.0));
        assert_eq!(order, [1, 10, 2, 11, 12, 13]);
    }
}
