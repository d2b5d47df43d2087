//! Clients that violate the protocol, for systems that do not trust clients. They send requests that only some replicas can
//! authenticate, different requests with one sequence number, requests in sessions of others, or a lot at once. They read and write under
//! a key of their own, so that the history of the other clients can be checked. Their answers are ignored.

use bytes::Bytes;
use qlab_kernel::ids::Generation;
use qlab_kernel::{Batch, BatchBuilder, Command, NodeId, NodeSet, Request, Sequence, SessionId};
use qlab_keys::MAC_BYTES;
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::client_answers::ClientNumber;

/// A key that no correct client uses.
const KEY: &[u8] = b"hostile";
/// Requests that a flooding client sends at once.
const REQUESTS_AT_ONCE: usize = 8;
/// Sessions that one request opens.
const SESSIONS_AT_ONCE: usize = 8;
/// Reads in one request, and the bytes that each of them returns.
const READS_AT_ONCE: usize = 32;
const READ_VALUE_BYTES: usize = 512;
/// Bytes of a huge request's value: several times what an entry of these worlds holds.
const LARGE_VALUE_BYTES: usize = 8 << 10;

#[derive(Debug)]
pub(crate) struct ByzantineClient {
    pub(crate) number: ClientNumber,
    nodes: usize,
    session: SessionId,
    next: Sequence,
    kind: AttackKind,
}

/// Kind of attack.
#[derive(Clone, Copy, Debug)]
enum AttackKind {
    /// Sends requests without a valid proof.
    WithoutProof,
    /// Sends requests whose proof is valid for some replicas only: the "big MAC" attack.
    PartialProof,
    /// Sends a different request to each replica, with the same sequence number.
    ConflictingRequests,
    /// Sends requests in another client's session.
    ForeignSession,
    /// Sends large requests.
    LargeRequests,
    /// Sends many requests at once.
    ManyRequests,
    /// Opens many sessions in one request, to leave none for others.
    ManySessions,
    /// Writes a value, and reads it many times in one request, at all replicas.
    ManyReads,
}

/// A request to a replica.
#[derive(Debug)]
pub(crate) struct AttackRequest {
    pub(crate) to: NodeId,
    pub(crate) request: Request,
    /// Replicas for which the proof is invalid.
    pub(crate) invalid_for: NodeSet,
}

impl ByzantineClient {
    pub(crate) fn drawn(number: ClientNumber, nodes: usize, chance: &mut Pcg32) -> Self {
        use AttackKind::*;
        let kinds = [
            WithoutProof,
            PartialProof,
            PartialProof,
            ConflictingRequests,
            ForeignSession,
            LargeRequests,
            ManyRequests,
            ManySessions,
            ManyReads,
        ];
        let kind = kinds[chance.random_range(0..kinds.len())];
        let session = SessionId::owned(number as u16, 1);
        Self { number, nodes, session, next: Sequence(1), kind }
    }

    /// The requests that it sends now.
    pub(crate) fn attack(&mut self, chance: &mut Pcg32) -> Vec<AttackRequest> {
        let all = NodeSet::first(self.nodes);
        match self.kind {
            AttackKind::WithoutProof => self.write_to_all(all, chance),
            AttackKind::PartialProof => {
                self.write_to_all(all.iter().filter(|_| chance.random()).collect(), chance)
            }
            AttackKind::ConflictingRequests => {
                let number = self.next;
                let mut other = |to| {
                    self.next = number;
                    AttackRequest { to, request: self.write(1, chance), invalid_for: NodeSet::EMPTY }
                };
                all.iter().map(&mut other).collect()
            }
            AttackKind::ForeignSession => {
                let own = std::mem::replace(&mut self.session, SessionId::owned(0, 1));
                let request = self.write_to_one(1, chance);
                self.session = own;
                vec![request]
            }
            AttackKind::LargeRequests => vec![self.write_to_one(LARGE_VALUE_BYTES, chance)],
            AttackKind::ManyRequests => (0..REQUESTS_AT_ONCE).map(|_| self.write_to_one(1, chance)).collect(),
            AttackKind::ManyReads if chance.random() => vec![self.write_to_one(READ_VALUE_BYTES, chance)],
            AttackKind::ManyReads => {
                let get = Command::Get { key: KEY }.to_bytes();
                let request = Request::Read(Batch::of(self.session, self.next, &[&get[..]; READS_AT_ONCE]));
                all.iter()
                    .map(|to| AttackRequest { to, request: request.clone(), invalid_for: NodeSet::EMPTY })
                    .collect()
            }
            AttackKind::ManySessions => {
                let request = self.open_sessions();
                vec![self.to_one(request, chance)]
            }
        }
    }

    fn open_sessions(&mut self) -> Request {
        let mut builder = BatchBuilder::new();
        for _ in 0..SESSIONS_AT_ONCE {
            self.next = self.next.next();
            builder.open(SessionId::owned(self.number as u16, self.next.0), Generation(self.next.0));
        }
        Request::Write(builder.finish())
    }

    fn write_to_all(&mut self, invalid_for: NodeSet, chance: &mut Pcg32) -> Vec<AttackRequest> {
        let (all, request) = (NodeSet::first(self.nodes), self.write(1, chance));
        all.iter().map(|to| AttackRequest { to, request: request.clone(), invalid_for }).collect()
    }

    fn write_to_one(&mut self, bytes: usize, chance: &mut Pcg32) -> AttackRequest {
        let request = self.write(bytes, chance);
        self.to_one(request, chance)
    }

    fn to_one(&self, request: Request, chance: &mut Pcg32) -> AttackRequest {
        let to = NodeId(chance.random_range(0..self.nodes) as u16);
        AttackRequest { to, request, invalid_for: NodeSet::EMPTY }
    }

    /// The next request. One in eight opens the session.
    fn write(&mut self, bytes: usize, chance: &mut Pcg32) -> Request {
        if chance.random_ratio(1, 8) {
            return Request::Write(Batch::of(self.session, Sequence::ZERO, &[]));
        }
        let value = vec![chance.random(); bytes];
        let batch =
            Batch::of(self.session, self.next, &[&Command::Put { key: KEY, value: &value }.to_bytes()]);
        self.next = self.next.next();
        Request::Write(batch)
    }
}

/// Makes a proof invalid for these replicas. With MACs only theirs become invalid; a signature becomes invalid for all replicas.
pub(crate) fn invalidate(proof: &Bytes, invalid_for: NodeSet) -> Bytes {
    let mut proof = proof.to_vec();
    for node in invalid_for.iter() {
        let place = (usize::from(node.0) * MAC_BYTES).min(proof.len().saturating_sub(1));
        proof.get_mut(place).into_iter().for_each(|byte| *byte ^= 1 + (node.0 as u8 & 1));
    }
    Bytes::from(proof)
}
