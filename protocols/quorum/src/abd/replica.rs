//! The role of a replica: it reports and stores versions for coordinators.

use bytes::Bytes;
use qlab_kernel::{Effects, Lsn, NodeId, mutant};

use super::Abd;
use super::coordinator::COMPARED_BYTES_MIN;
use super::message::Step;
use super::record::{Record, item_bytes};
use super::tag::{Tag, Version};

impl Abd {
    pub(super) fn on_ask_tag(&mut self, from: NodeId, round: u64, key: &[u8]) {
        let (tag, awaited) = match self.registers.get(key) {
            Some(held) if held.version.value_bytes() >= COMPARED_BYTES_MIN.get() => {
                (held.version.tag, held.lsn)
            }
            // No read counts this replica as a holder of this tag. If a crash loses it, a writer has chosen a higher one all the same.
            Some(held) => (held.version.tag, Lsn::ZERO),
            None => (Tag::ZERO, Lsn::ZERO),
        };
        self.send_after(from, awaited, Step::ToldTag { round, tag });
    }

    pub(super) fn on_ask(&mut self, from: NodeId, round: u64, key: &[u8]) {
        let (version, lsn) = self.held(key);
        self.send_after(from, lsn, Step::Told { round, version });
    }

    pub(super) fn on_store(
        &mut self,
        from: NodeId,
        round: u64,
        key: Bytes,
        version: Version,
        effects: &mut Effects<Self>,
    ) {
        let tag = version.tag;
        let lsn = self.hold(key, version, effects);
        self.send_after(from, lsn, Step::Stored { round, tag });
    }

    /// Stores a version unless the same or a later one is held. Returns the journal record of the version held afterwards.
    pub(super) fn hold(&mut self, key: Bytes, version: Version, effects: &mut Effects<Self>) -> Lsn {
        let (is_stored, lsn) = self.registers.hold(&key, &version);
        if is_stored {
            self.rewriting.grew(item_bytes(&key, &version));
            *lsn = effects.persist(Record::Stored { key, version });
        }
        *lsn
    }

    /// The version held for a key, and its journal record.
    pub(super) fn held(&self, key: &[u8]) -> (Version, Lsn) {
        let register = self.registers.get(key);
        register.map_or_else(Default::default, |register| (register.version.clone(), register.lsn))
    }

    /// Sends a step that reports a version once the version's record `lsn` is durable.
    fn send_after(&mut self, to: NodeId, lsn: Lsn, step: Step) {
        mutant!("abd: a replica reports a version before it is durable", lsn = Lsn::ZERO);
        if lsn <= self.durable {
            // Early: the record is durable.
            self.outbox.early(to, step);
        } else {
            self.outbox.gated(to, step);
        }
    }
}
