//! B18: a correct replica answers an unordered read from a committed entry, and from none before a certificate that was on its disk when
//! the client first sent the read.

use std::collections::{BTreeMap, HashMap};

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::client::answers;
use qlab_kernel::{Index, NodeId, SessionId};

use super::ledger::Ledger;

const LAW: &str = "B18 unordered reads see only committed entries, and all those of earlier certificates";

#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// The last entry of a durable certificate of each replica.
    horizons: BTreeMap<NodeId, Index>,
    /// These when each read was first sent.
    asked: HashMap<(SessionId, u64), BTreeMap<NodeId, Index>>,
    /// The first wrong answer.
    wrong: Option<String>,
}

impl Reads {
    pub(crate) fn note_certificate(&mut self, node: NodeId, seq: Index) {
        let horizon = self.horizons.entry(node).or_default();
        *horizon = seq.max(*horizon);
    }

    pub(crate) fn queried(&mut self, session: SessionId, sequence: u64) {
        self.asked.entry((session, sequence)).or_insert_with(|| self.horizons.clone());
    }

    pub(crate) fn answered(&mut self, from: NodeId, frame: &[u8], ledger: &Ledger) {
        let unordered = answers(frame).map_while(Result::ok).filter(|answer| answer.unordered_in.is_some());
        for answer in unordered.filter(|_| !ledger.byzantine().contains(from)) {
            let (index, horizons) = (answer.index, self.asked.get(&(answer.session, answer.first.0)));
            let horizon = horizons.and_then(|horizons| horizons.get(&from)).copied().unwrap_or_default();
            if index < horizon || index > Index::ZERO && ledger.committed(index).is_none() {
                self.wrong.get_or_insert(format!(
                    "{from} answers from entry {index}; its certificates ended at {horizon}"
                ));
            }
        }
    }

    pub(crate) fn check(&mut self) -> Verdict {
        self.wrong.take().map_or(Ok(()), |what| broken(LAW, what))
    }
}
