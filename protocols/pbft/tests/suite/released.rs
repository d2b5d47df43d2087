//! Released items that this crate re-exports keep their signatures. `scripts/check-api.sh` cannot see them.

use std::fmt::Debug;
use std::panic::UnwindSafe;

use bytes::Bytes;
use qlab_kernel::{Batch, Request, Wire};
use qlab_pbft::Work;
use qlab_pbft::keys::Digest;
use qlab_pbft::request::{BODY_BYTES_MAX, ClientRequest, REQUESTS_MAX, Requests};

const fn is_value<T: Clone + Debug + Eq + Wire + Send + Sync + UnwindSafe>() {}
const fn is_tally<T: Clone + Debug + Default + Send + UnwindSafe>() {}

const _: [(); 3] = [is_value::<ClientRequest>(), is_value::<Requests>(), is_tally::<Work>()];
const _: [usize; 2] = [BODY_BYTES_MAX, REQUESTS_MAX];
const _: [fn(&Work) -> u64; 3] = [Work::signed, Work::verified, Work::proofs];

const _: fn(Request, Bytes) -> Option<ClientRequest> = ClientRequest::new;
const _: fn(&ClientRequest) -> (u16, &Digest, &Bytes, &Batch) =
    |it| (it.client(), it.digest(), it.proof(), it.batch());
const _: fn(&ClientRequest) -> (bool, usize, bool) = |it| (it.is_read(), it.len(), it.is_empty());

const _: fn(Vec<ClientRequest>) -> [Requests; 2] = |list| [Requests::new(list), Requests::null()];
const _: fn(&Requests) -> std::slice::Iter<'_, ClientRequest> = Requests::iter;
const _: fn(&Requests) -> (&Digest, usize, bool, usize) =
    |it| (it.digest(), it.len(), it.is_empty(), it.bytes());
