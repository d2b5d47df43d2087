//! Blocks.

use qlab_bft::quorum::Quorum;
use qlab_bft::request::Requests;
use qlab_kernel::limits::FRAME_BYTES_MAX;
use qlab_kernel::{Reader, Sink, Wire, WireError};
use qlab_keys::{Hasher, SIGNATURE_BYTES};

use crate::certificate::{BlockId, Qc, Vote};
use crate::rounds::Round;

/// Requests, and the certificate of the block before them. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Block {
    pub(crate) id: BlockId,
    pub(crate) qc: Qc,
    pub(crate) requests: Requests,
}

impl Block {
    /// The digest covers the signatures of the QC. So a replica need not verify them in a certified block.
    pub(crate) fn new(round: Round, qc: Qc, requests: Requests) -> Self {
        let digest = Hasher::new("jolteon block").field(&round).field(&qc).field(requests.digest()).finish();
        Self { id: BlockId { round, digest }, qc, requests }
    }

    pub(crate) fn parent(&self) -> BlockId {
        self.qc.block()
    }

    pub(crate) fn vote(&self) -> Vote {
        Vote { block: self.id, parent: self.parent(), grandparent: self.qc.of.parent }
    }

    /// At least the bytes of its encoding.
    pub(crate) fn bytes(&self) -> usize {
        certificate_bytes(self.qc.signatures.len()) + self.requests.bytes()
    }
}

/// Bytes of requests that leave room in a frame for the block's QC and a second certificate.
pub(crate) const fn body_bytes_max(quorum: Quorum) -> usize {
    FRAME_BYTES_MAX - 2 * certificate_bytes(quorum.certificate())
}

/// At least the bytes of a QC or TC and the fields around it.
const fn certificate_bytes(signatures: usize) -> usize {
    160 + signatures * (SIGNATURE_BYTES + 10)
}

impl Wire for Block {
    fn encode(&self, sink: &mut impl Sink) {
        self.id.round.encode(sink);
        self.qc.encode(sink);
        self.requests.encode(sink);
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        Ok(Self::new(Round::decode(reader)?, Qc::decode(reader)?, Requests::decode(reader)?))
    }
}
