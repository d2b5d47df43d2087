//! Encoding and decoding of messages and objects, also of damaged and arbitrary bytes.

use bytes::Bytes;
use proptest::prelude::*;
use qlab_gossip::delta::{Delta, Entry, encoded_bytes};
use qlab_gossip::digest::{Digest, Summary};
use qlab_gossip::key::{Key, Kind};
use qlab_gossip::member_state::{Health, Incarnation, MemberState, Rumour};
use qlab_gossip::message::{Body, ENVELOPE_BYTES_MAX};
use qlab_gossip::{Actor, Life, Message, Object};
use qlab_kernel::{NodeId, Wire};

fn incarnation() -> impl Strategy<Value = Incarnation> {
    (1_u32..9, any::<u32>()).prop_map(|(life, objections)| Incarnation { life: Life(life), objections })
}

fn rumour() -> impl Strategy<Value = Rumour> {
    let health = prop_oneof![Just(Health::Alive), Just(Health::Suspect), Just(Health::Dead)];
    (any::<u16>(), incarnation(), health).prop_map(|(node, incarnation, health)| Rumour {
        node: NodeId(node),
        state: MemberState { incarnation, health },
    })
}

fn actor() -> impl Strategy<Value = Actor> {
    (0_u16..50, 1_u32..4).prop_map(|(node, life)| Actor { node: NodeId(node), life: Life(life) })
}

fn summaries() -> impl Strategy<Value = Vec<Summary>> {
    prop::collection::btree_map(actor(), (any::<u64>(), any::<u64>()), 0..6).prop_map(|known| {
        known
            .into_iter()
            .map(|(origin, (collected, version))| Summary {
                origin,
                collected,
                version,
                fingerprint: version ^ 7,
            })
            .collect()
    })
}

fn delta() -> impl Strategy<Value = Delta> {
    let value = prop::option::of(prop::collection::vec(any::<u8>(), 0..20));
    let entry = (1_u64..5, 0_usize..7, any::<u32>(), value);
    (actor(), any::<u64>(), 0_u64..100, prop::collection::vec(entry, 0..5)).prop_map(
        |(origin, collected, after, steps)| {
            let mut version = after;
            let mut entries = Vec::new();
            for (step, kind, part, value) in steps {
                version += step;
                let key = Key { kind: Kind::ALL[kind], name: Bytes::from_static(b"name"), part };
                entries.push(Entry { version, key, value: value.map(Bytes::from) });
            }
            Delta { origin, collected, after, version: version + 1, entries }
        },
    )
}

fn body() -> impl Strategy<Value = Body> {
    let node = || any::<u16>().prop_map(NodeId);
    prop_oneof![
        (summaries(), any::<bool>()).prop_map(|(summaries, whole)| {
            let end = Actor { node: NodeId(60), life: Life::FIRST };
            Body::Digest(Digest { from: Actor::MIN, summaries, until: (!whole).then_some(end) })
        }),
        summaries().prop_map(Body::Want),
        prop::collection::vec(delta(), 0..4).prop_map(Body::Deltas),
        (any::<u64>(), node()).prop_map(|(sequence, prober)| Body::Ping { sequence, prober }),
        (any::<u64>(), node(), node()).prop_map(|(sequence, prober, target)| Body::Ack {
            sequence,
            prober,
            target
        }),
        (any::<u64>(), node()).prop_map(|(sequence, target)| Body::PingRequest { sequence, target }),
    ]
}

proptest! {
    #[test]
    fn encoded_messages_decode_to_equal_messages(
        incarnation in incarnation(), rumours in prop::collection::vec(rumour(), 0..9), body in body(),
    ) {
        let message = Message { incarnation, rumours, body };
        let bytes = message.to_bytes();
        prop_assert_eq!(bytes.len(), encoded_bytes(&message));
        prop_assert_eq!(Message::decode_all(bytes.into()), Ok(message));
    }

    #[test]
    fn damaged_messages_are_rejected_or_decode_to_other_messages(
        incarnation in incarnation(), body in body(), at in any::<prop::sample::Index>(), flip in 1_u8..,
    ) {
        let mut bytes = Message { incarnation, rumours: Vec::new(), body }.to_bytes();
        let at = at.index(bytes.len());
        bytes[at] ^= flip;
        if let Ok(other) = Message::decode_all(bytes.clone().into()) {
            prop_assert_eq!(other.to_bytes(), bytes);
        }
    }

    #[test]
    fn arbitrary_bytes_never_make_a_decoder_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), kind in 0_usize..7) {
        let bytes = Bytes::from(bytes);
        if let Ok(message) = Message::decode_all(bytes.clone()) {
            prop_assert_eq!(message.to_bytes(), bytes.to_vec());
        }
        if let Ok(object) = Object::decode(Kind::ALL[kind], bytes.clone()) {
            prop_assert_eq!(object.encode(), bytes);
        }
    }
}

#[test]
fn an_envelope_never_exceeds_its_maximum_size() {
    let rumour = Rumour { node: NodeId(1), state: MemberState::FIRST };
    let body = Body::Deltas(Vec::new());
    let largest = Message { incarnation: Incarnation::FIRST, rumours: vec![rumour; 8], body };
    assert_eq!(encoded_bytes(&largest), ENVELOPE_BYTES_MAX);
    let too_many = Message { rumours: vec![rumour; 9], ..largest };
    assert!(Message::decode_all(too_many.to_bytes().into()).is_err());
}
