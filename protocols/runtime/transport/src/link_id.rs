//! The numbers of connections.

/// Number of a connection. An endpoint never uses a number twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// Bits of a [`LinkId`] that hold the connection's place. The other bits count connections.
const PLACE_BITS: u32 = 24;

impl LinkId {
    pub(crate) const fn new(started: u64, place: usize) -> Self {
        Self(started << PLACE_BITS | place as u64)
    }

    pub(crate) const fn place(self) -> usize {
        (self.0 & ((1 << PLACE_BITS) - 1)) as usize
    }
}
