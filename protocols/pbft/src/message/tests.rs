//! Decoding returns what was encoded, and noise does not cause a panic.

use super::*;
use crate::{Config, Record};
use proptest::prelude::*;
use qlab_kernel::limits::FRAME_BYTES_MAX;
use qlab_kernel::{Batch, Request, Sequence, SessionId, Wire};

fn request() -> impl Strategy<Value = ClientRequest> {
    (any::<u64>(), any::<bool>(), prop::collection::vec(any::<u8>(), 0..40)).prop_map(
        |(session, read, bytes)| {
            let batch = Batch::of(SessionId(session), Sequence(1), &[&bytes]);
            let request = if read { Request::Read(batch) } else { Request::Write(batch) };
            ClientRequest::new(request, bytes.into()).expect("all sessions belong to one client")
        },
    )
}

fn requests() -> impl Strategy<Value = Requests> {
    prop::collection::vec(request(), 0..4).prop_map(Requests::new)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn decoded_messages_encode_to_the_same_bytes(
        requests in requests(), at in any::<prop::sample::Index>(), byte in any::<u8>(),
    ) {
        let message = Message::Body { seq: Index(1), requests };
        let mut bytes = message.to_bytes();
        prop_assert_eq!(Message::decode_all(bytes.clone().into()), Ok(message));
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(read) = Message::decode_all(bytes.clone().into()) {
            prop_assert_eq!(read.to_bytes(), bytes);
        }
    }

    #[test]
    fn decoding_random_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = Message::decode_all(bytes.clone().into());
        let _ = Record::decode_all(bytes.into());
    }
}

#[test]
fn the_longest_vote_fits_a_frame() {
    let (proposal, signature) = (Proposal { view: Term(0), digest: Digest::default() }, Signature([0; 64]));
    for replicas in (4..=64).step_by(3) {
        let widest = Config { log_window: ENTRIES_MAX, ..Config::default() }.for_replicas(replicas);
        let report =
            Report { seq: Index(1), prepared: Some(proposal), pre_prepared: vec![proposal; replicas - 1] };
        let signatures = vec![(NodeId(0), signature); replicas - (replicas - 1) / 3];
        let stable = StableCheckpoint { signatures, ..StableCheckpoint::default() };
        let vote =
            ViewChange::signed(Term(1), NodeId(0), stable, vec![report; widest.log_window], |_| signature);
        let bytes = Message::ViewChange(Arc::new(vote)).to_bytes().len();
        assert!(bytes <= FRAME_BYTES_MAX, "{bytes} bytes with {replicas} replicas");
    }
}
