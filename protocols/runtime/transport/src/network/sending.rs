//! Passes the datagrams of connections to the socket, while the link has room.
//!
//! QUIC's pacer saves up for at most 2 ms, because it expects a timer to be that exact. A turn of a busy replica
//! takes longer, and would get only one such burst. So a connection that the pacer has stopped sends what it
//! would have sent during the turn, each part with its own time.
//!
//! On a slow or crowded core, the answers to many clients can take longer than an election timeout. So a replica
//! sends to its clients for a limited time, and to the rest of them first in its next turn.

use std::time::{Duration, Instant};

use super::{LinkId, Network, activate, clock, find, schedule};
use crate::quic;
use crate::tls::Plane;
use crate::tuning::{SENDING_TIME_MAX, TRANSMITS_PER_TURN, connections_per_turn};

/// The time in which the pacer refills, at its rate of 1.25 windows in a round trip.
const PACING_STEP: Duration = Duration::from_micros(1600);

/// Clients with one short datagram each that are served between two readings of the clock.
const CLIENTS_PER_LOOK: u32 = 16;

/// The time that is left for sending to clients in one turn.
#[derive(Default)]
struct Allowance {
    /// `None` until the first reading of the clock.
    until: Option<Instant>,
    clients: u32,
    is_over: bool,
}

impl Allowance {
    fn read_clock(&mut self) {
        let now = clock();
        self.is_over = now >= *self.until.get_or_insert(now + SENDING_TIME_MAX);
    }

    fn count_client(&mut self) {
        self.clients += 1;
        if self.clients.is_multiple_of(CLIENTS_PER_LOOK) {
            self.read_clock();
        }
    }
}

/// What one call has sent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    /// There is nothing, or a window or the pacer holds it back.
    Nothing,
    Some,
    All,
}

impl Network {
    /// Gives each active connection its turn. Those that have more to send stay active.
    pub(super) fn transmit_active(&mut self, now: Instant) {
        if self.active.is_empty() {
            return;
        }
        let mut active = std::mem::take(&mut self.active);
        let (mut count, mut allowance) = (0, Allowance::default());
        let flushes_after = connections_per_turn(self.quic.open_connections());
        active.retain(|link| {
            if !self.serves_client(*link) {
                self.transmit(*link, now, None);
            } else if allowance.is_over {
                return true;
            } else {
                self.transmit(*link, now, Some(&mut allowance));
                allowance.count_client();
            }
            count += 1;
            if count == flushes_after {
                count = 0;
                self.udp.flush(now, &mut self.counts);
            }
            false
        });
        active.append(&mut self.active);
        self.active = active;
    }

    fn serves_client(&mut self, link: LinkId) -> bool {
        self.accepts.is_some()
            && find(&mut self.connections, link)
                .is_some_and(|it| it.may_wait() && it.plane() == Plane::Client)
    }

    /// Sends what an active connection has, for one turn.
    fn transmit(&mut self, link: LinkId, now: Instant, mut allowance: Option<&mut Allowance>) {
        let Some(connection) = find(&mut self.connections, link) else { return };
        connection.is_active = false;
        connection.write(self.received_at);
        let may_wait = connection.may_wait();
        // QUIC was last told the time at the start of this turn.
        let paced_at = connection.paced_at.take().filter(|_| may_wait);
        let mut at = paced_at.map_or(now, |paced_at| paced_at.max(self.received_at).min(now));
        let (mut calls, mut is_stopped, mut has_more) = (0, false, false);
        while !has_more {
            if may_wait && (!self.waiting.is_empty() || !self.udp.has_room()) {
                self.wait_for_link(link);
                break;
            }
            match self.transmit_once(link, calls > 0, at, now) {
                Sent::Some => {
                    calls += 1;
                    has_more = calls == TRANSMITS_PER_TURN;
                    if let Some(allowance) = &mut allowance {
                        allowance.read_clock();
                        has_more |= allowance.is_over;
                    }
                }
                Sent::Nothing if at < now => at = now.min(at + PACING_STEP),
                sent => {
                    is_stopped = sent == Sent::Nothing;
                    break;
                }
            }
        }
        let Some(connection) = find(&mut self.connections, link) else { return };
        if has_more {
            activate(&mut self.active, link, connection);
        }
        // A timer that is so near is mostly the pacer's. If not, one sample of the round trip gains a turn.
        let deadline = connection.deadline();
        let is_paced = is_stopped && deadline.is_some_and(|at| at <= now + 2 * PACING_STEP);
        connection.paced_at = is_paced.then_some(now);
        schedule(&mut self.timers, link, &mut connection.wake_at, deadline);
    }

    /// Gives the waiting connections one system call each in turn, while the link has room.
    pub(super) fn transmit_waiting(&mut self, now: Instant) {
        let until = clock() + SENDING_TIME_MAX;
        while self.udp.has_room()
            && clock() < until
            && let Some(link) = self.waiting.pop()
        {
            let sent = self.transmit_once(link, true, now, now);
            let Some(connection) = find(&mut self.connections, link) else { continue };
            connection.is_waiting = false;
            let deadline = connection.deadline();
            schedule(&mut self.timers, link, &mut connection.wake_at, deadline);
            connection.paced_at = None;
            if sent == Sent::Some {
                self.wait_for_link(link);
            }
        }
    }

    /// Sends the datagrams of one system call, which QUIC makes as of `at`. `has_sent` says whether a packet of
    /// this connection may still wait for others. It must not be overtaken.
    #[inline(always)]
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
