//! Records of chosen values, from which a restarted replica knows how far the log is chosen.
//!
//! Without them, the first leader after a restart of all replicas would propose every slot since the last
//! snapshot again. Such a record is an accept of the chosen value in [`Ballot::CHOSEN`]. A replica writes one
//! when it applies a value that a peer sent as chosen, and otherwise for about one slot in [`SPACING`]. No
//! message waits for it.
//!
//! # Why it is safe
//!
//! Recovery takes all slots up to the last such record as chosen, each with the last value that the journal
//! has for it. Slots are applied in order, so they were all chosen when the record was written. Each value
//! was either the one that this replica accepted last, or came from a peer and has an earlier record of this
//! kind. A replica accepts nothing more in a slot that it knows to be chosen. A crash loses only the end of a
//! journal, and records are released only for slots that a snapshot covers. So these values are chosen.
//!
//! A journal without such records only makes its replica learn more, or propose more again.

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Index};

use super::MultiPaxos;
use super::record::Record;
use super::slots::Slot;
use crate::Ballot;

/// A value is written again once this many times its size was applied. So the journal grows by about 2 %,
/// and a new leader proposes about so many slots again.
const SPACING: Knob = Knob { usual: 48, tiny: 2 };
/// About the size of a record without its value.
const RECORD_BYTES: usize = 32;

/// What the journal says about chosen slots.
#[derive(Debug)]
pub(crate) struct Decisions {
    /// Recovery takes all slots up to this one as chosen.
    recorded: Index,
    /// The size of the records of the slots that were applied after it.
    unrecorded_bytes: usize,
}

impl Decisions {
    pub(super) const fn after(recorded: Index) -> Self {
        Self { recorded, unrecorded_bytes: 0 }
    }

    /// Called for each slot that is applied, in order.
    pub(super) fn record(&mut self, index: Index, slot: &Slot, effects: &mut Effects<MultiPaxos>) {
        if index <= self.recorded {
            return;
        }
        let bytes = RECORD_BYTES + slot.batch.len();
        self.unrecorded_bytes += bytes;
        if slot.ballot == Ballot::CHOSEN || self.unrecorded_bytes >= SPACING.get() * bytes {
            let batch = slot.batch.clone();
            effects.persist_unawaited(Record::Accept { ballot: Ballot::CHOSEN, index, batch });
            *self = Self::after(index);
        }
    }
}
