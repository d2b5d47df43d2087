//! A system's own laws are optional in a world: see [`Setup::checks_own_laws`](super::Setup::checks_own_laws).

use qlab_kernel::{Lsn, NodeId, Protocol, Request, SessionId, Time};

use crate::client_answers::ClientNumber;
use crate::laws::{Laws, ObservedBurst, Verdict, Violation};

/// `None` checks nothing.
impl<P: Protocol, L: Laws<P>> Laws<P> for Option<L> {
    fn new(nodes: usize, config: &P::Config) -> Self {
        Some(L::new(nodes, config))
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, P>) -> Verdict {
        self.as_mut().map_or(Ok(()), |laws| laws.after_burst(burst))
    }

    fn received(&mut self, from: NodeId, message: &P::Message) {
        self.iter_mut().for_each(|laws| laws.received(from, message));
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.as_mut().map_or(Ok(()), |laws| laws.synced(process, durable))
    }

    fn ended(&mut self, process: usize) {
        self.iter_mut().for_each(|laws| laws.ended(process));
    }

    fn given(&mut self, node: NodeId, process: usize, lsn: Lsn, record: &P::Record) -> Verdict {
        self.as_mut().map_or(Ok(()), |laws| laws.given(node, process, lsn, record))
    }

    fn became_byzantine(&mut self, node: NodeId) {
        self.iter_mut().for_each(|laws| laws.became_byzantine(node));
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.as_mut().map_or(Ok(()), |laws| laws.started(process, last))
    }

    fn missing(&mut self, replicas: &[(NodeId, Time, &P)]) -> Result<Option<String>, Violation> {
        self.as_mut().map_or(Ok(None), |laws| laws.missing(replicas))
    }

    fn queried(&mut self, session: SessionId, sequence: u64) {
        self.iter_mut().for_each(|laws| laws.queried(session, sequence));
    }

    fn answered(&mut self, client: ClientNumber, from: NodeId, frame: &[u8]) {
        self.iter_mut().for_each(|laws| laws.answered(client, from, frame));
    }

    fn accepted(&mut self, client: ClientNumber, frame: &[u8]) -> Verdict {
        self.as_mut().map_or(Ok(()), |laws| laws.accepted(client, frame))
    }

    fn asked(&mut self, request: &Request) {
        self.iter_mut().for_each(|laws| laws.asked(request));
    }

    fn concluded(&mut self, replicas: &[(NodeId, Time, &P)]) -> Verdict {
        self.as_mut().map_or(Ok(()), |laws| laws.concluded(replicas))
    }
}
