//! B18: a correct replica answers an unordered read from a committed entry. When the client first sent the read, the replica's disk had no
//! certificate by which a later entry was committed.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::client::answers;
use qlab_kernel::{Index, NodeId, SessionId, Term};

use super::ledger::{Certificate, Ledger};

const LAW: &str = "B18 unordered reads see only committed entries, and all those of earlier certificates";

#[derive(Debug, Default)]
pub(crate) struct Reads {
    /// The durable certificates of each replica.
    certificates: BTreeMap<NodeId, BTreeSet<(Index, Term)>>,
    /// The last entry that each had helped to commit, when a read was first sent.
    asked: HashMap<(SessionId, u64), BTreeMap<NodeId, Index>>,
    /// The first wrong answer.
    wrong: Option<String>,
}

impl Reads {
    pub(crate) fn note_certificate(&mut self, node: NodeId, certificate: &Certificate) {
        self.certificates.entry(node).or_default().insert((certificate.seq, certificate.view));
    }

    pub(crate) fn queried(&mut self, session: SessionId, sequence: u64, ledger: &Ledger) {
        let commits =
            |(seq, view): &&(Index, Term)| ledger.committed(*seq).is_some_and(|it| it.view == *view);
        let horizons =
            self.certificates.iter().filter_map(|(node, held)| Some((*node, held.iter().rfind(commits)?.0)));
        self.asked.entry((session, sequence)).or_insert_with(|| horizons.collect());
    }

    pub(crate) fn answered(&mut self, from: NodeId, frame: &[u8], ledger: &Ledger) {
        let unordered = answers(frame).map_while(Result::ok).filter(|answer| answer.is_unordered);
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
