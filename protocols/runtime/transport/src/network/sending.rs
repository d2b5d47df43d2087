//! Passes the datagrams of connections to the socket, while the link has room.
//!
//! QUIC's pacer saves up for at most 2 ms, because it expects a timer to be that exact. A turn of a busy replica
//! takes longer, and would get only one such burst. So a connection that the pacer has stopped sends what it
//! would have sent during the turn, each part with its own time.

use std::time::{Duration, Instant};

use super::{LinkId, Network, activate, find, schedule};
use crate::quic;
use crate::tuning::TRANSMITS_PER_TURN;

/// The time in which the pacer refills, at its rate of 1.25 windows in a round trip.
const PACING_STEP: Duration = Duration::from_micros(1600);

/// What one call has sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// There is nothing, or a window or the pacer holds it back.
    Nothing,
    Some,
    All,
}

impl Network {
    /// Sends what an active connection has, for one turn.
    pub(super) fn transmit(&mut self, link: LinkId, now: Instant) {
        let Some(connection) = find(&mut self.connections, link) else { return };
        connection.is_active = false;
        connection.write(self.received_at);
        // A handshake has a deadline, and after the end of a connection there may be no further turn.
        let may_wait = !connection.is_closed && connection.handshake_until.is_none();
        // QUIC was last told the time at the start of this turn.
        let paced_at = connection.paced_at.take().filter(|_| may_wait);
        let mut at = paced_at.map_or(now, |paced_at| paced_at.max(self.received_at).min(now));
        let (mut calls, mut is_stopped) = (0, false);
        while calls < TRANSMITS_PER_TURN {
            if may_wait && (!self.waiting.is_empty() || !self.udp.has_room()) {
                self.wait_for_link(link);
                break;
            }
            match self.transmit_once(link, calls > 0, at, now) {
                Sent::Some => calls += 1,
                Sent::Nothing if at < now => at = now.min(at + PACING_STEP),
                sent => {
                    is_stopped = sent == Sent::Nothing;
                    break;
                }
            }
        }
        let Some(connection) = find(&mut self.connections, link) else { return };
        if calls == TRANSMITS_PER_TURN {
            activate(&mut self.active, link, connection);
        }
        // A timer that is so near is mostly the pacer's. If not, one sample of the round trip gains a turn.
        let is_paced =
            is_stopped && connection.quic.poll_timeout().is_some_and(|at| at <= now + 2 * PACING_STEP);
        connection.paced_at = is_paced.then_some(now);
        schedule(&mut self.timers, link, connection);
    }

    /// Gives the waiting connections one system call each in turn, while the link has room.
    pub(super) fn transmit_waiting(&mut self, now: Instant) {
        while self.udp.has_room()
            && let Some(link) = self.waiting.pop()
        {
            let sent = self.transmit_once(link, true, now, now);
            let Some(connection) = find(&mut self.connections, link) else { continue };
            connection.is_waiting = false;
            schedule(&mut self.timers, link, connection);
            connection.paced_at = None;
            if sent == Sent::Some {
                self.wait_for_link(link);
            }
        }
    }

    /// Sends the datagrams of one system call, which QUIC makes as of `at`. `has_sent` says whether a packet of
    /// this connection may still wait for others. It must not be overtaken.
    fn transmit_once(&mut self, link: LinkId, has_sent: bool, at: Instant, now: Instant) -> Sent {
        let Some(connection) = find(&mut self.connections, link) else { return Sent::Nothing };
        let segments_max = self.udp.segments_max(connection.quic.current_mtu());
        self.packet.clear();
        let Some(transmit) = connection.quic.poll_transmit(at, segments_max, &mut self.packet) else {
            return Sent::Nothing;
        };
        if has_sent {
            self.udp.flush(now, &mut self.counts);
        }
        self.udp.send(&quic::udp_transmit(&transmit, &self.packet), now, &mut self.counts);
        if connection.has_sent_all(transmit.size) { Sent::All } else { Sent::Some }
    }

    fn wait_for_link(&mut self, link: LinkId) {
        if let Some(connection) = find(&mut self.connections, link).filter(|it| !it.is_waiting) {
            connection.is_waiting = true;
            self.waiting.push(connection.plane(), link);
        }
    }
}
