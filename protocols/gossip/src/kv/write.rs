//! A write of a register.

use bytes::Bytes;
use qlab_causality::{HybridTime, VectorClock};
use qlab_kernel::eventual::Version;
use qlab_kernel::fields::OptionalValue;
use qlab_kernel::{NodeId, wire};

/// A put or a deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// Its timestamp.
    pub written_at: HybridTime,
    /// The replica that accepted it.
    pub origin: NodeId,
    /// Its number among the writes of `origin`, from 1.
    pub count: u64,
    /// `None` marks a tombstone.
    pub value: Option<Bytes>,
}

impl Write {
    /// Whether this write wins against another of the same key. The replicas' numbers order equal timestamps.
    #[must_use]
    pub(crate) fn wins_against(&self, other: &Self) -> bool {
        (self.written_at, self.origin) > (other.written_at, other.origin)
    }

    /// The version that clients and observers see: the timestamp as one number. It keeps the order of any two timestamps whose
    /// physical times differ by more nanoseconds than their counters.
    #[must_use]
    pub const fn version(&self) -> Version {
        let HybridTime { physical_ns, counter } = self.written_at;
        Version { writer: NodeId(0), count: physical_ns.saturating_add(counter as u64) }
    }

    pub(super) fn is_covered_by(&self, knowledge: &VectorClock) -> bool {
        self.count <= knowledge.get(self.origin)
    }

    pub(super) fn value_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Bytes::len)
    }
}

wire!(struct Write { written_at, origin, count, value: OptionalValue });
