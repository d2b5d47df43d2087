//! Snapshots for replicas that are too far behind for retransmission (OSDI '99 §4.3).

use qlab_bft::state_transfer::Stable;
use qlab_kernel::{Effects, Index, NodeId, Time};
use qlab_keys::Digest;
use qlab_parts::snapshot::Chunk;

use crate::Pbft;
use crate::message::{Message, StableCheckpoint};
use crate::record::Record;

impl Stable for StableCheckpoint {
    type Of = Pbft;

    fn index(&self) -> Index {
        self.seq
    }

    fn fetch_message(seq: Index, have_bytes: u64, hashes: bool) -> Message {
        Message::FetchState { seq, have_bytes, hashes }
    }

    fn piece_message(chunk: Chunk) -> Message {
        Message::State { chunk }
    }

    fn hashes_message(seq: Index, offset: u64, digests: Vec<Digest>) -> Message {
        Message::StateHashes { seq, offset, digests }
    }

    fn piece_record(chunk: Chunk) -> Record {
        Record::Image { chunk }
    }
}

impl Pbft {
    pub(crate) fn on_fetch_state(
        &mut self,
        now: Time,
        from: NodeId,
        seq: Index,
        have_bytes: u64,
        hashes: bool,
        effects: &mut Effects<Self>,
    ) {
        let held = &self.checkpoints.images;
        if !self.state_transfer.serve(now, from, (seq, have_bytes, hashes), held, effects)
            && seq < self.stable.seq
        {
            // Early: the signatures in it are sufficient proof.
            effects.send_early(from, Message::Stable(self.stable.clone()));
        }
    }

    pub(crate) fn take_pieces(&mut self, effects: &mut Effects<Self>) {
        if let Some(arrived) = self.state_transfer.take_pieces(self.executed, &mut self.images, effects) {
            self.install(arrived, effects);
        }
    }
}
