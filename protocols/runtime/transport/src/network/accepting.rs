//! The handshakes that other nodes ask for.

use std::sync::Arc;
use std::time::Instant;

use quinn_proto::Incoming;

use super::Network;
use crate::counters::Refused;
use crate::quic;
use crate::tuning::{HANDSHAKES_MAX, Side, UNVALIDATED_HANDSHAKES_MAX};

impl Network {
    /// Queues a handshake that another node asks for, within limits.
    pub(super) fn admit(&mut self, incoming: Incoming, now: Instant) {
        // An identifier of this length was issued here, so the packet is a late one of a handshake that has ended. It cannot be
        // decrypted, and whether QUIC even passes it on depends on its encrypted bytes. So it must have no effect.
        if incoming.orig_dst_cid().len() == quic::CONNECTION_ID_BYTES {
            return self.quic.ignore(incoming);
        }
        let handshakes = self.handshakes + self.incoming.len();
        self.packet.clear();
        if handshakes >= HANDSHAKES_MAX {
            self.counts.refused(Refused::Overload);
            let refusal = self.quic.refuse(incoming, &mut self.packet);
            return self.send(&refusal, now);
        }
        if handshakes >= UNVALIDATED_HANDSHAKES_MAX
            && incoming.may_retry()
            && !incoming.remote_address_validated()
        {
            // A sender with a forged address does not receive the retry token and costs nothing more.
            if let Ok(retry) = self.quic.retry(incoming, &mut self.packet) {
                self.send(&retry, now);
            }
            return;
        }
        self.incoming.push_back(incoming);
    }

    // A connection takes 19 KiB of stack. In the frame of `receive`, that would hide its callers from a profiler.
    #[inline(never)]
    pub(super) fn accept(&mut self, incoming: Incoming, now: Instant) {
        let Some(crypto) = self.accepts.clone() else { return self.quic.ignore(incoming) };
        let remote = incoming.remote_address();
        self.packet.clear();
        let config = Arc::new(quic::server_config(crypto, self.transport_to(remote, Side::AcceptingReplica)));
        match self.quic.accept(incoming, now, &mut self.packet, Some(config)) {
            Ok((handle, connection)) => _ = self.add(handle, connection, now),
            Err(error) => {
                self.counts.refused(quic::refusal(&error.cause));
                if let Some(response) = error.response {
                    self.send(&response, now);
                }
            }
        }
    }
}
