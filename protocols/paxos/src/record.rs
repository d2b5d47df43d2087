//! Journal records of acceptors of registers. A decision needs no record, because a quorum keeps the value that it accepted.

use std::fmt::Debug;

use bytes::Bytes;
use qlab_kernel::fields::KeyedList;
use qlab_kernel::{Wire, wire};
use qlab_parts::rewriting::Items;

use crate::Ballot;

/// A value that acceptors store.
pub trait Stored: Wire + Clone + Debug + Eq {
    /// Length of those parts of the encoding that vary in length, in bytes.
    fn size_bytes(&self) -> usize;

    /// A copy that does not keep the received frame in memory.
    #[must_use]
    fn copied(&self) -> Self;

    /// Becomes such a copy of `other`.
    fn copy_from(&mut self, other: &Self) {
        if self != other {
            *self = other.copied();
        }
    }

    /// Prefetches what a group of values point to.
    fn prefetch(_values: &[&Self]) {}
}

/// A value and the ballot it was accepted in.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Accepted<V> {
    /// The ballot; [`Ballot::CHOSEN`] once a value that cannot change any more is known to be chosen.
    pub ballot: Ballot,
    /// The value.
    pub value: V,
}

/// A change of an acceptor in one register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<V> {
    /// The acceptor accepts nothing below this ballot any more.
    Promise {
        /// The ballot.
        ballot: Ballot,
    },
    /// The acceptor has accepted this value, and accepts nothing below its ballot any more.
    Accept {
        /// The ballot of the value.
        ballot: Ballot,
        /// The value.
        value: V,
    },
}

/// The whole state of a register: what its acceptor has promised and accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image<V> {
    /// The highest ballot promised.
    pub promised: Ballot,
    /// The accepted value of the highest ballot.
    pub accepted: Option<Accepted<V>>,
}

/// A record of the journal. Recovery keeps the highest ballots, so repeated records do no harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record<V> {
    /// The current incarnation. It is part of every new ballot and of every number that identifies a question, so these differ from those of earlier starts.
    Life {
        /// Number of the replica's starts so far, from 1.
        incarnation: u32,
    },
    /// Changes of the acceptor since the last record, in order.
    Changes {
        /// Each change with its key.
        changes: Vec<(Bytes, Change<V>)>,
    },
    /// The state of some registers, written again so that older records can be released.
    Images {
        /// Each state with its key.
        images: Items<Image<V>>,
    },
}

/// Maximum bytes of a change or a register's state, without its key and value.
pub(crate) const ITEM_BYTES: usize = 64;

wire!(struct Accepted<V> { ballot, value });
wire!(enum Change<V> {
    0 => Promise { ballot },
    1 => Accept { ballot, value },
});
wire!(struct Image<V> { promised, accepted });
wire!(enum Record<V> {
    0 => Life { incarnation },
    1 => Changes { changes: KeyedList },
    2 => Images { images },
});
