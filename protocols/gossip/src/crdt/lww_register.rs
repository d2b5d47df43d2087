//! The last-writer-wins register.

use bytes::Bytes;
use qlab_kernel::wire;

use super::Crdt;
use super::canonical::Element;
use crate::Actor;

/// A register that keeps the write with the largest time. The actor and then the value break ties, so any two writes are ordered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LwwRegister {
    last: Option<Write>,
}

/// Writes are ordered by these fields, in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Write {
    time: u64,
    actor: Actor,
    value: Bytes,
}

impl LwwRegister {
    /// The delta of a write at `time`, in any unit that all writers share. If this state has seen a write at `time` or later, the
    /// new write gets the time after it.
    #[must_use]
    pub fn write(&self, actor: Actor, time: u64, value: Bytes) -> Self {
        let after = self.last.as_ref().map_or(0, |last| last.time.saturating_add(1));
        Self { last: Some(Write { time: time.max(after), actor, value }) }
    }

    /// The value of the last write; `None` if there was no write.
    #[must_use]
    pub fn value(&self) -> Option<&Bytes> {
        self.last.as_ref().map(|last| &last.value)
    }
}

impl Crdt for LwwRegister {
    fn merge(&mut self, other: &Self) {
        // `None` is less than any write.
        if self.last < other.last {
            self.last.clone_from(&other.last);
        }
    }
}

wire!(struct Write { time, actor, value: Element });
wire!(struct LwwRegister { last });
