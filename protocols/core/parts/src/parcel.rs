//! Requests that a client sends together share one proof.
//!
//! A *parcel* is a run of reads or of writes on one connection. Each request has its own frame, as in every other system. All but the last end
//! with a mark in place of the proof. The last has the proof for their concatenation, which is a request like any other. So a replica hashes
//! many chunks at once, and checks one MAC or signature. No request waits for others to join it.
//!
//! Safety does not depend on any of this: if a frame is lost, the proof is invalid, and the client retries.

use bytes::Bytes;
use qlab_kernel::{Batch, Request};
use serde::{Deserialize, Serialize};

/// In place of a proof: it follows with a later request. No [`Form`](qlab_kernel::client::Form) has this suffix.
const FOLLOWS: &[u8] = &[2];
/// With the kind of the request, these are the 16 chunks that BLAKE3 can hash at once.
const BYTES_MAX: usize = (16 << 10) - 1;

/// The largest parcel that fits an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Its requests, by [`requests_in`].
    pub requests: usize,
    /// The bytes of their commands.
    pub bytes: usize,
}

impl Limits {
    /// Each request has its own proof.
    pub const NONE: Self = Self { requests: 1, bytes: 0 };
}

/// The requests that a parcel counts as: its bursts. A request has one, unless it packs commands of several sessions.
#[must_use]
pub fn requests_in(batch: &Batch) -> usize {
    batch.bursts().count()
}

/// The parcel that a client is filling.
#[derive(Debug)]
pub struct Outbox<To> {
    limits: Limits,
    /// Its receivers.
    to: Option<To>,
    list: Vec<Request>,
    requests: usize,
    bytes: usize,
}

impl<To: Copy + PartialEq> Outbox<To> {
    /// An empty one.
    #[must_use]
    pub const fn new(limits: Limits) -> Self {
        Self { limits, to: None, list: Vec::new(), requests: 0, bytes: 0 }
    }

    /// Whether a request can join. Otherwise the client must [`seal`](Self::seal) the parcel first.
    pub fn has_room(&self, to: To, request: &Request) -> bool {
        let Some(last) = self.list.last() else { return true };
        self.to == Some(to)
            && is_read(last) == is_read(request)
            && self.bytes + batch(request).len() <= self.limits.bytes.min(BYTES_MAX)
            && self.requests + requests_in(batch(request)) <= self.limits.requests
    }

    /// Adds a request for which there is room.
    pub fn push(&mut self, to: To, request: Request) {
        self.to = Some(to);
        self.requests += requests_in(batch(&request));
        self.bytes += batch(&request).len();
        self.list.push(request);
    }

    /// The receivers of the parcel; `None` if it is empty.
    pub const fn to(&self) -> Option<To> {
        self.to
    }

    /// Ends the parcel. `send` gets each request, and what follows it in its frame.
    pub fn seal(&mut self, prove: impl FnOnce(&Request) -> Bytes, mut send: impl FnMut(&Request, &[u8])) {
        let Some((last, others)) = self.list.split_last() else { return };
        let proof = if others.is_empty() {
            prove(last)
        } else {
            let mut bytes = Vec::with_capacity(self.bytes);
            self.list.iter().for_each(|request| bytes.extend_from_slice(batch(request).bytes()));
            prove(&joined(is_read(last), bytes))
        };
        others.iter().for_each(|request| send(request, FOLLOWS));
        send(last, &proof);
        self.list.clear();
        (self.to, self.requests, self.bytes) = (None, 0, 0);
    }
}

/// The parcel that is arriving over one connection of a replica.
#[derive(Debug, Default)]
pub struct Inbox {
    is_read: bool,
    bytes: Vec<u8>,
}

impl Inbox {
    /// Takes the request of a frame, and what follows it. Returns what the core gets, once that is complete.
    pub fn add(&mut self, request: Request, suffix: Bytes) -> Option<(Request, Bytes)> {
        if self.is_read != is_read(&request) || self.bytes.len() + batch(&request).len() > BYTES_MAX {
            // The last frame of the earlier parcel was lost.
            self.bytes.clear();
        }
        if self.bytes.is_empty() && suffix != FOLLOWS {
            return Some((request, suffix));
        }
        if batch(&request).len() <= BYTES_MAX {
            self.is_read = is_read(&request);
            self.bytes.extend_from_slice(batch(&request).bytes());
        }
        if suffix == FOLLOWS {
            return None;
        }
        // A copy has the exact size, and leaves the buffer for the next parcel.
        let whole = joined(self.is_read, self.bytes.clone());
        self.bytes.clear();
        Some((whole, suffix))
    }
}

const fn batch(request: &Request) -> &Batch {
    let (Request::Write(batch) | Request::Read(batch)) = request;
    batch
}

const fn is_read(request: &Request) -> bool {
    matches!(request, Request::Read(_))
}

fn joined(is_read: bool, batches: Vec<u8>) -> Request {
    let batch = Batch::trusted(batches.into());
    if is_read { Request::Read(batch) } else { Request::Write(batch) }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::{Sequence, SessionId, Wire};

    use super::*;

    const WIDE: Limits = Limits { requests: 100, bytes: usize::MAX };

    fn write(number: u64, bytes: usize) -> Request {
        Request::Write(Batch::of(SessionId(1), Sequence(number), &[&vec![7; bytes]]))
    }

    fn prove(request: &Request) -> Bytes {
        blake3::hash(&request.to_bytes()).as_bytes().to_vec().into()
    }

    fn frames(limits: Limits, requests: &[(u8, Request)]) -> Vec<(Request, Bytes)> {
        let (mut outbox, mut frames) = (Outbox::new(limits), Vec::new());
        let mut send =
            |request: &Request, suffix: &[u8]| frames.push((request.clone(), Bytes::copy_from_slice(suffix)));
        for (to, request) in requests {
            if !outbox.has_room(*to, request) {
                outbox.seal(prove, &mut send);
            }
            outbox.push(*to, request.clone());
        }
        outbox.seal(prove, &mut send);
        assert!(
            frames.len() == requests.len()
                && frames.iter().zip(requests).all(|(sent, (_, request))| batch(&sent.0) == batch(request))
        );
        frames
    }

    /// The number of requests in each parcel whose proof is valid.
    fn received(frames: Vec<(Request, Bytes)>) -> Vec<usize> {
        let mut inbox = Inbox::default();
        let parcels = frames.into_iter().filter_map(|(request, suffix)| inbox.add(request, suffix));
        parcels
            .filter(|(whole, proof)| prove(whole) == proof)
            .map(|(whole, _)| requests_in(batch(&whole)))
            .collect()
    }

    #[test]
    fn a_parcel_ends_at_its_limits() {
        let writes = |bytes| Vec::from_iter((1..=7).map(|number| (0, write(number, bytes))));
        assert_eq!(received(frames(WIDE, &writes(10))), [7]);
        assert_eq!(received(frames(Limits { requests: 3, ..WIDE }, &writes(10))), [3, 3, 1]);
        assert_eq!(received(frames(Limits { bytes: 2_500, ..WIDE }, &writes(1_000))), [2, 2, 2, 1]);
        assert_eq!(received(frames(WIDE, &writes(4_000))), [4, 3]);
        assert_eq!(received(frames(WIDE, &writes(BYTES_MAX))), [1; 7]);
        assert_eq!(received(frames(Limits::NONE, &writes(10))), [1; 7]);
    }

    #[test]
    fn a_parcel_has_one_kind_and_one_receiver() {
        let read = Request::Read(batch(&write(9, 1)).clone());
        let requests = [(0, write(1, 1)), (0, write(2, 1)), (1, write(3, 1)), (1, read.clone()), (1, read)];
        assert_eq!(received(frames(WIDE, &requests)), [2, 1, 2]);
    }

    #[test]
    fn a_lost_frame_costs_at_most_two_parcels() {
        let writes = Vec::from_iter((1..=9).map(|number| (0, write(number, 10))));
        for (lost, left) in [(1, 2), (2, 1)] {
            let mut frames = frames(Limits { requests: 3, ..WIDE }, &writes);
            frames.remove(lost);
            assert_eq!(received(frames), vec![3; left]);
        }
    }

    #[test]
    fn a_parcel_without_an_end_does_not_grow() {
        let mut inbox = Inbox::default();
        for bytes in [1_000, 100_000].repeat(20).into_iter().chain([1_000; 100]) {
            assert!(inbox.add(write(1, bytes), FOLLOWS.into()).is_none() && inbox.bytes.len() <= BYTES_MAX);
        }
    }
}
