//! What a host knows about its connection to a peer, and tells its core: see [`qlab_kernel::path`].
//!
//! A connection only observes the network, and changes the fate of no message. A message is under way until it and all earlier ones
//! are acknowledged. A lost message is reported at the next burst, as if a queue had dropped it. While a link is cut or the peer is down,
//! nothing is acknowledged, and the connection ends after its idle timeout. It is replaced as soon as the link works again.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::path::Path;
use qlab_kernel::{Lane, Time};
use rand::SeedableRng;
use rand_pcg::Pcg32;

use crate::draw::{percent, pick};

/// The size of a message, unless it is in the bulk lane.
const SMALL_BYTES: usize = 100;

/// The connections of a world whose hosts tell their cores what became of their messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownPaths {
    /// The size that a message of the bulk lane counts as. Simulated messages are too small to fill a path.
    pub bulk_bytes: usize,
    /// Time until a host gives up a connection that does not work.
    pub idle_timeout: Duration,
}

impl KnownPaths {
    /// Half of the seeds have some. They come from a random stream of their own, so they change nothing else of a schedule.
    pub(crate) fn of(seed: u64) -> Option<Self> {
        let chance = &mut Pcg32::seed_from_u64(seed ^ 0x9A78_u64 << 40);
        percent(chance, 50).then(|| Self {
            bulk_bytes: pick(chance, &[SMALL_BYTES, 200 << 10]),
            idle_timeout: Duration::from_millis(pick(chance, &[0, 200, 10_000])),
        })
    }
}

/// The connection from a process to a replica.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    known: KnownPaths,
    under_way: VecDeque<Sent>,
    /// Whether a message may have been lost since the last burst.
    has_lost: bool,
    /// When a burst first found that the link does not work.
    broken_since: Option<Time>,
    path: Path,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    /// By the sender's clock.
    at: Time,
    acknowledged_at: Time,
    bytes: usize,
}

/// The state of a link at a burst of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    Working,
    /// The peer is paused, and acknowledges nothing.
    Paused,
    /// A direction is cut, or the peer is down.
    Broken,
}

impl Connection {
    pub(crate) const fn new(known: KnownPaths) -> Self {
        Self { known, under_way: VecDeque::new(), has_lost: true, broken_since: None, path: Path::UNKNOWN }
    }

    /// Begins anew. All earlier messages may be lost, even if they still arrive.
    pub(crate) fn replace(&mut self) {
        *self = Self::new(self.known);
    }

    /// The sender's clock shows `clock`. `acknowledged_at` is `None` if the network loses the message.
    pub(crate) fn send(&mut self, clock: Time, lane: Lane, acknowledged_at: Option<Time>) {
        if lane == Lane::Datagram {
            return;
        }
        // The sender cannot tell a broken link from a slow one.
        let never = self.broken_since.map(|_| Time(u64::MAX));
        let Some(acknowledged_at) = never.or(acknowledged_at).filter(|_| self.path.is_connected) else {
            return self.note_loss();
        };
        let bytes = if lane == Lane::Bulk { self.known.bulk_bytes } else { SMALL_BYTES };
        self.under_way.push_back(Sent { at: clock, acknowledged_at, bytes });
        self.path.unacknowledged_bytes += bytes;
    }

    pub(crate) const fn note_loss(&mut self) {
        self.has_lost = true;
    }

    /// The path for a burst at `now`, when the sender's clock shows `clock`.
    pub(crate) fn path(&mut self, now: Time, clock: Time, link: LinkState) -> Path {
        if link == LinkState::Broken {
            let since = *self.broken_since.get_or_insert(now);
            if since + self.known.idle_timeout <= now {
                self.replace();
                (self.broken_since, self.path.is_connected) = (Some(since), false);
            }
        } else if self.broken_since.is_some() {
            self.replace();
        }
        while link == LinkState::Working
            && let Some(sent) = self.under_way.pop_front_if(|sent| sent.acknowledged_at <= now)
        {
            self.path.unacknowledged_bytes -= sent.bytes;
            self.path.acknowledged_bytes += sent.bytes as u64;
        }
        if std::mem::take(&mut self.has_lost) {
            // The messages of this burst are not affected.
            self.path.lost_until = Time(clock.0.saturating_sub(1));
        }
        self.path.under_way_since = self.under_way.front().map(|sent| sent.at);
        self.path
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::path::Fate;

    use super::LinkState::{Broken, Paused, Working};
    use super::*;

    /// A connection whose first burst, at 10, sends a message that is acknowledged at 20.
    fn connection() -> Connection {
        let known = KnownPaths { bulk_bytes: 5_000, idle_timeout: Duration::from_nanos(100) };
        let mut connection = Connection::new(known);
        connection.path(Time(10), Time(10), Working);
        connection.send(Time(10), Lane::Bulk, Some(Time(20)));
        connection
    }

    /// The fate of that message at each of these bursts.
    fn fates<const N: usize>(mut connection: Connection, bursts: [(u64, LinkState); N]) -> [Fate; N] {
        bursts.map(|(at, link)| connection.path(Time(at), Time(at), link).fate(Time(10)))
    }

    #[test]
    fn a_message_is_under_way_until_a_running_peer_acknowledges_it() {
        let fates = fates(connection(), [(19, Working), (30, Paused), (40, Working)]);
        assert_eq!(fates, [Fate::UnderWay, Fate::UnderWay, Fate::Arrived]);
    }

    #[test]
    fn a_broken_link_is_silent_until_the_idle_timeout_and_its_messages_are_then_lost() {
        let long = fates(connection(), [(15, Broken), (114, Broken), (115, Broken), (200, Working)]);
        assert_eq!(long, [Fate::UnderWay, Fate::UnderWay, Fate::Unreachable, Fate::Lost]);
        assert_eq!(fates(connection(), [(15, Broken), (30, Working)]), [Fate::UnderWay, Fate::Lost]);
    }

    #[test]
    fn a_lost_message_is_reported_but_a_lost_datagram_is_not() {
        for (lane, fate) in [(Lane::Control, Fate::Lost), (Lane::Datagram, Fate::Arrived)] {
            let mut connection = connection();
            connection.send(Time(10), lane, None);
            assert_eq!(fates(connection, [(30, Working)]), [fate]);
        }
    }

    #[test]
    fn bytes_are_acknowledged_in_order_and_a_new_connection_counts_from_zero() {
        let mut connection = connection();
        connection.send(Time(10), Lane::Control, Some(Time(15)));
        let bytes = [(16, Working), (20, Working), (30, Broken), (40, Working)].map(|(at, link)| {
            let path = connection.path(Time(at), Time(at), link);
            (path.unacknowledged_bytes, path.acknowledged_bytes)
        });
        assert_eq!(bytes, [(5_100, 0), (0, 5_100), (0, 5_100), (0, 0)]);
    }
}
