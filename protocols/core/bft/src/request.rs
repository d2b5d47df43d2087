//! Client requests, and the bodies of log entries that contain them.
//!
//! A proof never expires, so a Byzantine replica can have an old request ordered again. The [table of sessions](qlab_parts::session) keeps
//! its writes from being executed twice.

use std::sync::Arc;

use bytes::Bytes;
use qlab_kernel::fields::ShortList;
use qlab_kernel::limits::{BATCH_BYTES_MAX, PROOF_BYTES_MAX};
use qlab_kernel::wire::put_bytes;
use qlab_kernel::{Batch, NodeId, Reader, Request, Sink, Wire, WireError};
use qlab_keys::{Digest, Hasher, MAC_BYTES, request_statement};

/// Maximum number of requests in one entry.
pub const REQUESTS_MAX: usize = 4096;
/// Maximum bytes of an entry's encoded requests, including the clients' proofs.
pub const BODY_BYTES_MAX: usize = BATCH_BYTES_MAX + 2048;
/// Bytes of a request's encoding besides its commands and proof: its kind and two lengths.
const REQUEST_OVERHEAD_BYTES: usize = 9;

/// A request as its client sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRequest {
    /// The commands, shared between clones.
    batch: Batch,
    is_read: bool,
    proof: Bytes,
    client: u16,
    digest: Digest,
}

impl ClientRequest {
    /// A request with its client's proof. `None` if it is empty, if its proof is too long, or if it uses sessions of several
    /// clients: a client may use only its own sessions.
    #[must_use]
    pub fn new(request: Request, proof: Bytes) -> Option<Self> {
        let digest = request_statement(&request);
        let (batch, is_read) = match request {
            Request::Write(batch) => (batch, false),
            Request::Read(batch) => (batch, true),
        };
        let client = batch.bursts().next()?.session.owner();
        let is_of_one = batch.belongs_to(client.into());
        if !is_of_one || proof.len() > PROOF_BYTES_MAX {
            return None;
        }
        Some(Self { batch, is_read, proof, client, digest })
    }

    /// The client that owns the request's sessions, by its place in the list of clients.
    #[must_use]
    pub const fn client(&self) -> u16 {
        self.client
    }

    /// Identifies the request, and is the statement that its client proves: `BLAKE3(kind ‖ bytes of the batch)`.
    #[must_use]
    pub const fn digest(&self) -> &Digest {
        &self.digest
    }

    /// The client's proof of origin: one MAC for each replica, or a signature.
    #[must_use]
    pub const fn proof(&self) -> &Bytes {
        &self.proof
    }

    /// Identifies the request together with its proof. A replica that relays a request can change the proof.
    #[doc(hidden)]
    pub fn copy_digest(&self) -> Digest {
        let mut hasher = Hasher::new("copy");
        self.digest.encode(&mut hasher);
        put_bytes(&mut hasher, &self.proof);
        hasher.finish()
    }

    /// The same request with another proof, as a Byzantine replica can make it.
    #[doc(hidden)]
    pub fn with_proof(&self, proof: Bytes) -> Self {
        Self { proof, ..self.clone() }
    }

    /// The MAC for a replica; `None` if the proof is too short.
    #[doc(hidden)]
    pub fn mac(&self, replica: NodeId) -> Option<&[u8; MAC_BYTES]> {
        self.proof.as_chunks().0.get(usize::from(replica.0))
    }

    /// The same request with another MAC for one replica; `None` if the proof is too short.
    #[doc(hidden)]
    pub fn with_mac(&self, replica: NodeId, mac: &[u8; MAC_BYTES]) -> Option<Self> {
        let mut proof = self.proof.to_vec();
        *proof.as_chunks_mut().0.get_mut(usize::from(replica.0))? = *mac;
        Some(self.with_proof(proof.into()))
    }

    /// The commands of the request.
    #[must_use]
    pub const fn batch(&self) -> &Batch {
        &self.batch
    }

    /// Whether the request contains queries rather than changes.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        self.is_read
    }

    /// Bytes of its encoding.
    #[must_use]
    pub fn len(&self) -> usize {
        REQUEST_OVERHEAD_BYTES + self.batch.len() + self.proof.len()
    }

    /// Always false: no request is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        false
    }
}

impl Wire for ClientRequest {
    fn encode(&self, sink: &mut impl Sink) {
        self.is_read.encode(sink);
        self.batch.encode(sink);
        put_bytes(sink, &self.proof);
    }

    fn decode(r: &mut Reader) -> Result<Self, WireError> {
        let is_read = r.bool("request kind")?;
        let batch = Batch::decode(r)?;
        let proof = r.take_bytes("proof", PROOF_BYTES_MAX)?;
        let request = if is_read { Request::Read(batch) } else { Request::Write(batch) };
        Self::new(request, proof)
            .ok_or(WireError::Invalid { what: "owners of a request's sessions", value: 0 })
    }
}

/// The body of an entry: its requests in order. A null request has none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requests {
    list: Arc<[ClientRequest]>,
    digest: Digest,
    bytes: usize,
}

impl Requests {
    /// The body with these requests. Panics if they are too many or too large for one entry.
    #[must_use]
    pub fn new(list: Vec<ClientRequest>) -> Self {
        assert!(fits(&list), "{} requests do not fit an entry", list.len());
        Self::trusted(list)
    }

    /// The same, or `None` if they do not fit.
    #[doc(hidden)]
    pub fn fitting(list: Vec<ClientRequest>) -> Option<Self> {
        fits(&list).then(|| Self::trusted(list))
    }

    /// The null request (OSDI '99 §4.4).
    #[must_use]
    pub fn null() -> Self {
        Self::trusted(Vec::new())
    }

    fn trusted(list: Vec<ClientRequest>) -> Self {
        let mut hasher = Hasher::new("requests");
        for request in &list {
            // The digest covers the proofs, so that all replicas check the same ones.
            request.digest.encode(&mut hasher);
            put_bytes(&mut hasher, &request.proof);
        }
        let bytes = list.iter().map(ClientRequest::len).sum();
        Self { list: list.into(), digest: hasher.finish(), bytes }
    }

    /// The digest that replicas agree on for the entry.
    #[must_use]
    pub const fn digest(&self) -> &Digest {
        &self.digest
    }

    /// The requests in order.
    pub fn iter(&self) -> std::slice::Iter<'_, ClientRequest> {
        self.list.iter()
    }

    /// Number of requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Whether it is the null request.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Encoded bytes of all requests.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Wire for Requests {
    fn encode(&self, sink: &mut impl Sink) {
        ShortList::<REQUESTS_MAX>::encode(&self.list, sink);
    }

    fn decode(r: &mut Reader) -> Result<Self, WireError> {
        let list: Vec<ClientRequest> = ShortList::<REQUESTS_MAX>::decode(r)?;
        if !fits(&list) {
            let bytes = list.iter().map(ClientRequest::len).sum();
            return Err(WireError::TooLong { what: "entry", bytes, limit_bytes: BODY_BYTES_MAX });
        }
        Ok(Self::trusted(list))
    }
}

/// Whether the requests fit an entry: their commands must fit one batch, and all of it one frame.
fn fits(list: &[ClientRequest]) -> bool {
    let batches: usize = list.iter().map(|request| request.batch.len()).sum();
    let all: usize = list.iter().map(ClientRequest::len).sum();
    list.len() <= REQUESTS_MAX && batches <= BATCH_BYTES_MAX && all <= BODY_BYTES_MAX
}
