//! Client requests, and the bodies of log entries that contain them.
//!
//! A proof never expires, so a Byzantine replica can have an old request ordered again. The [table of sessions](qlab_parts::session) keeps
//! its writes from being executed twice.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use qlab_kernel::fields::ShortList;
use qlab_kernel::limits::{BATCH_BYTES_MAX, PROOF_BYTES_MAX};
use qlab_kernel::wire::put_bytes;
use qlab_kernel::{Batch, NodeId, Reader, Request, Sink, Wire, WireError};
use qlab_keys::{Digest, Hasher, MAC_BYTES, request_statement};
use qlab_parts::copies::detached;
use qlab_parts::parcel::{Limits, requests_in};

/// Maximum number of requests in one entry.
pub const REQUESTS_MAX: usize = 4096;
/// Maximum bytes of an entry's encoded requests, including the clients' proofs.
pub const BODY_BYTES_MAX: usize = BATCH_BYTES_MAX + 2048;
/// Bytes of a request's encoding besides its commands and proof: its kind and two lengths.
const REQUEST_OVERHEAD_BYTES: usize = 9;
/// Bytes of a body's encoding before its requests: their number.
const COUNT_BYTES: usize = 2;

/// A request as its client sent it, or a [parcel](qlab_parts::parcel) of requests with one proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientRequest {
    /// The commands, shared between clones.
    batch: Batch,
    is_read: bool,
    proof: Bytes,
    client: u16,
    count: usize,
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
        Some(Self { count: requests_in(&batch), batch, is_read, proof, client, digest })
    }

    /// The client that owns the request's sessions, by its place in the list of clients.
    #[must_use]
    pub const fn client(&self) -> u16 {
        self.client
    }

    /// The requests that it counts as in the size of an entry.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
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
    pub fn copy_digest(&self) -> Digest {
        let mut hasher = Hasher::new("copy");
        self.digest.encode(&mut hasher);
        put_bytes(&mut hasher, &self.proof);
        hasher.finish()
    }

    /// The same request with another proof, as a Byzantine replica can make it.
    pub fn with_proof(&self, proof: Bytes) -> Self {
        Self { proof, ..self.clone() }
    }

    /// The MAC for a replica; `None` if the proof is too short.
    pub fn mac(&self, replica: NodeId) -> Option<&[u8; MAC_BYTES]> {
        self.proof.as_chunks().0.get(usize::from(replica.0))
    }

    /// The same request with another MAC for one replica; `None` if the proof is too short.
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
#[derive(Clone, Debug)]
pub struct Requests {
    forms: Arc<Forms>,
    digest: Digest,
    bytes: usize,
    count: usize,
}

#[derive(Debug)]
struct Forms {
    /// Shared by the journal and the messages to all peers.
    encoding: Bytes,
    /// An archived body decodes it on demand.
    list: OnceLock<Vec<ClientRequest>>,
    len: usize,
}

impl Requests {
    /// The body with these requests. Panics if they are too many or too large for one entry.
    #[must_use]
    pub fn new(list: Vec<ClientRequest>) -> Self {
        assert!(fits(&list), "{} requests do not fit an entry", list.len());
        Self::trusted(list)
    }

    /// The same, or `None` if they do not fit.
    pub fn fitting(list: Vec<ClientRequest>) -> Option<Self> {
        fits(&list).then(|| Self::trusted(list))
    }

    /// The null request (OSDI '99 §4.4).
    #[must_use]
    pub fn null() -> Self {
        Self::trusted(Vec::new())
    }

    fn trusted(list: Vec<ClientRequest>) -> Self {
        let mut encoding =
            Vec::with_capacity(COUNT_BYTES + list.iter().map(ClientRequest::len).sum::<usize>());
        ShortList::<REQUESTS_MAX>::encode(&list, &mut encoding);
        Self::with_encoding(list, encoding.into())
    }

    fn with_encoding(list: Vec<ClientRequest>, encoding: Bytes) -> Self {
        let (digest, bytes, len) = (digest_of(&list), encoding.len() - COUNT_BYTES, list.len());
        let count = list.iter().map(ClientRequest::count).sum();
        Self { forms: Arc::new(Forms { encoding, list: list.into(), len }), digest, bytes, count }
    }

    /// The same body, to be kept for peers after its execution. It holds only its encoding, and none of the buffers in which its requests
    /// arrived. So a limit on the [`bytes`](Self::bytes) of such bodies limits their memory.
    #[must_use]
    pub fn archived(&self) -> Self {
        let Forms { encoding, len, .. } = &*self.forms;
        let encoding = detached(encoding);
        Self { forms: Arc::new(Forms { encoding, list: OnceLock::new(), len: *len }), ..*self }
    }

    /// The digest that replicas agree on for the entry.
    #[must_use]
    pub const fn digest(&self) -> &Digest {
        &self.digest
    }

    /// The requests in order.
    pub fn iter(&self) -> std::slice::Iter<'_, ClientRequest> {
        let decode = || ShortList::<REQUESTS_MAX>::decode(&mut Reader::new(self.forms.encoding.clone()));
        self.forms.list.get_or_init(|| decode().expect("the encoding is that of a valid list")).iter()
    }

    /// Number of requests.
    #[must_use]
    pub fn len(&self) -> usize {
        self.forms.len
    }

    /// The requests that they [count](ClientRequest::count) as.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Whether it is the null request.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Encoded bytes of all requests.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }
}

impl PartialEq for Requests {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for Requests {}

impl Wire for Requests {
    fn encode(&self, sink: &mut impl Sink) {
        sink.put_shared(&self.forms.encoding);
    }

    fn decode(r: &mut Reader) -> Result<Self, WireError> {
        let mut start = r.clone();
        let list: Vec<ClientRequest> = ShortList::<REQUESTS_MAX>::decode(r)?;
        if !fits(&list) {
            let bytes = list.iter().map(ClientRequest::len).sum();
            return Err(WireError::TooLong { what: "entry", bytes, limit_bytes: BODY_BYTES_MAX });
        }
        Ok(Self::with_encoding(list, start.take(start.left() - r.left())?))
    }
}

/// The digest covers the proofs, so that all replicas check the same ones.
fn digest_of(list: &[ClientRequest]) -> Digest {
    let bytes = list.iter().map(|request| size_of::<Digest>() + size_of::<u32>() + request.proof.len());
    // BLAKE3 hashes up to 16 chunks in parallel, but only if it gets them at once.
    let mut fields = Vec::with_capacity(bytes.sum());
    for request in list {
        request.digest.encode(&mut fields);
        put_bytes(&mut fields, &request.proof);
    }
    let mut hasher = Hasher::new("requests");
    hasher.put(&fields);
    hasher.finish()
}

/// Whether the requests fit an entry: their commands must fit one batch, and all of it one frame.
fn fits(list: &[ClientRequest]) -> bool {
    let batches: usize = list.iter().map(|request| request.batch.len()).sum();
    let all: usize = list.iter().map(ClientRequest::len).sum();
    list.len() <= REQUESTS_MAX && batches <= BATCH_BYTES_MAX && all <= BODY_BYTES_MAX
}

/// What an entry still takes. Its first request always fits.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    is_empty: bool,
    requests: usize,
    bytes: usize,
}

impl Room {
    /// That of an empty entry with these limits.
    #[must_use]
    pub const fn of(requests: usize, bytes: usize) -> Self {
        Self { is_empty: true, requests, bytes }
    }

    /// Takes the room for a request, if there is enough.
    pub fn take(&mut self, request: &ClientRequest) -> bool {
        let fits = self.is_empty || request.count() <= self.requests && request.len() <= self.bytes;
        if fits {
            let (requests, bytes) =
                (self.requests.saturating_sub(request.count()), self.bytes.saturating_sub(request.len()));
            *self = Self { is_empty: false, requests, bytes };
        }
        fits
    }
}

/// The parcels for entries with these limits. An entry takes whole parcels, so larger ones would leave much of it empty.
#[must_use]
pub fn parcel_limits(entry_requests: usize, entry_bytes: usize) -> Limits {
    const PARCELS_MIN: usize = 16;
    Limits { requests: (entry_requests / PARCELS_MIN).max(1), bytes: entry_bytes / PARCELS_MIN }
}

/// The bytes that a host may read for a queue with this content and limit, so that its last request fits too.
/// An empty queue takes any request.
#[must_use]
pub fn room_beside(bytes: usize, bytes_max: usize) -> usize {
    let room = bytes_max.saturating_sub(bytes + qlab_kernel::limits::FRAME_BYTES_MAX);
    if bytes == 0 { room.max(1) } else { room }
}

#[cfg(test)]
pub(crate) mod tests {
    use qlab_kernel::{Sequence, SessionId};

    use super::*;

    pub(crate) fn request(client: u16, sequence: u64) -> ClientRequest {
        let batch = Batch::of(SessionId::owned(client, 1), Sequence(sequence), &[b"command"]);
        ClientRequest::new(Request::Write(batch), vec![7; 64].into()).unwrap()
    }

    #[test]
    fn every_form_of_a_body_has_the_encoding_and_the_digest_of_stored_journals() {
        for count in [0_u16, 1, 500] {
            let list = Vec::from_iter((1..=count).map(|sequence| request(0, sequence.into())));
            let (mut encoding, mut hasher) = (count.to_bytes(), Hasher::new("requests"));
            for request in &list {
                request.encode(&mut encoding);
                put_bytes(hasher.field(request.digest()), request.proof());
            }
            let (decoded, _) = <(Requests, u8)>::decode_all([&encoding[..], &[9]].concat().into()).unwrap();
            for body in [Requests::new(list.clone()), decoded.archived(), decoded] {
                assert_eq!(
                    (&body.to_bytes(), body.digest(), body.len()),
                    (&encoding, &hasher.finish(), list.len())
                );
                assert_eq!(body.bytes(), list.iter().map(ClientRequest::len).sum::<usize>());
                assert!(body.iter().eq(&list));
            }
        }
    }

    #[test]
    fn an_archived_body_releases_the_buffer_in_which_it_arrived() {
        let buffer = Bytes::from(Requests::new(vec![request(0, 1)]).to_bytes());
        let mut body = Requests::decode_all(buffer.clone()).unwrap();
        assert!(!buffer.is_unique());
        body = body.archived();
        assert!(buffer.is_unique() && body.iter().eq([&request(0, 1)]));
    }
}
