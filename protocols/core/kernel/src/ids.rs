//! Newtypes for all counters, so that the compiler tells a term from an index.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

macro_rules! counter {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl $name {
            /// Zero: the value before the first one.
            pub const ZERO: Self = Self(0);

            /// The next value.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }

            /// The previous value; zero stays zero.
            #[must_use]
            pub const fn previous(self) -> Self {
                Self(self.0.saturating_sub(1))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

counter!(
    /// Number of a journal record, from 1. Records become durable in the order of their numbers.
    Lsn
);
counter!(
    /// Position in the replicated log, from 1.
    Index
);
counter!(
    /// Number of a leader's period: Raft's term, a view, the round of a ballot.
    Term
);
counter!(
    /// Number of a request within its client's session, from 1; 0 opens the session.
    Sequence
);
counter!(
    /// Identifier of a client's session. The client counts it upwards or draws it at random, and never reuses it.
    /// The upper bits name the client.
    SessionId
);
counter!(
    /// Orders the sessions of one client, from 0 and below 2⁶³. Many sessions may share a generation. Once a service has evicted one of
    /// them, it opens only sessions of later generations.
    Generation
);
counter!(
    /// Identifies the sender of a request to the host. The core returns it unchanged and does not interpret it.
    Ticket
);

impl SessionId {
    /// Bits of the session's own number. The bits above them name the client.
    pub const NUMBER_BITS: u32 = 48;

    /// Session `number` of the client at place `client` in the roster. Only the lowest [`Self::NUMBER_BITS`] bits of `number` are
    /// used.
    #[must_use]
    pub const fn owned(client: u16, number: u64) -> Self {
        Self((client as u64) << Self::NUMBER_BITS | number & ((1 << Self::NUMBER_BITS) - 1))
    }

    /// Place in the roster of the client that owns the session. Hosts accept requests in a session only from its owner.
    #[must_use]
    pub const fn owner(self) -> u16 {
        (self.0 >> Self::NUMBER_BITS) as u16
    }

    /// The generation of a session whose client names none. A number below 2²⁴ comes from a counter, and is its own generation. A larger
    /// one was drawn at random, and has no order.
    #[must_use]
    pub fn counted_generation(self) -> Option<Generation> {
        let number = self.0 & ((1 << Self::NUMBER_BITS) - 1);
        (number < 1 << 24).then_some(Generation(number))
    }
}

/// Number of a replica, from 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u16);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Monotonic time in nanoseconds since an origin that the host chooses. Values of different hosts are not comparable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

impl Time {
    /// Time since `earlier`; zero if `earlier` is in the future.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// Time of a host's wall clock: nanoseconds since 1970-01-01 00:00 UTC. It can be wrong and can step back. Values of different
/// hosts are comparable within the error of their clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WallTime(pub u64);

impl Add<Duration> for Time {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        // Saturates: a deadline past the maximum means "never" and does not wrap into the past.
        Self(self.0.saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Duration> for Time {
    type Output = Self;
    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_id_contains_its_owner_for_every_session_number() {
        for (client, number) in [(0, 0), (7, 1), (u16::MAX, u64::MAX), (3, 1 << 48)] {
            assert_eq!(SessionId::owned(client, number).owner(), client);
        }
        assert_ne!(SessionId::owned(1, 5), SessionId::owned(2, 5));
        assert_ne!(SessionId::owned(1, 5), SessionId::owned(1, 6));
    }
}
