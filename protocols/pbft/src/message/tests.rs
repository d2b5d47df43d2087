//! Decoding returns what was encoded, and noise does not cause a panic.

use super::*;
use crate::record::Record;
use proptest::prelude::*;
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
fn an_encoded_view_change_is_not_longer_than_bytes_max() {
    for (replicas, prepared) in [(4, 0), (4, 7), (7, 3), (13, 1)] {
        let faulty = (replicas - 1) / 3;
        let signed = |count: usize| vec![(NodeId(0), Signature([0; 64])); count];
        let certificate = Prepared {
            view: Term(0),
            seq: Index(1),
            digest: Digest::default(),
            signatures: signed(2 * faulty + 1),
        };
        let vote = ViewChange {
            view: Term(1),
            voter: NodeId(0),
            stable: StableCheckpoint { signatures: signed(2 * faulty + 1), ..StableCheckpoint::default() },
            prepared: vec![certificate; prepared],
            signature: Signature([0; 64]),
        };
        let bytes = Message::ViewChange(Arc::new(vote)).to_bytes().len();
        let bytes_max = ViewChange::bytes_max(prepared, replicas);
        assert!(bytes <= bytes_max && bytes_max <= bytes + 128, "{bytes} and {bytes_max}");
    }
}
