//! Restarts from journals whose certificates have signatures.

use qlab_bft::request::Requests;
use qlab_kernel::{Event, Index, Lsn, NodeId, Term, Wire};
use qlab_keys::{Digest, Hasher};
use qlab_pbft::{Message, Record};

use crate::world::{SECOND, World, alone, as_received, config, prepared, proposal};

/// The record of a certificate for entry 1.
fn certificate(world: &World, view: u64, digest: &Digest, signers: &[u16]) -> Record {
    let statement = Hasher::new("accept").field(&Term(view)).field(&Index(1)).field(digest).finish();
    let mut bytes = ((2_u8, Term(view)), (Index(1), (*digest, signers.len() as u16))).to_bytes();
    for signer in signers.iter().map(|signer| NodeId(*signer)) {
        (signer, world.config.keys.sign(signer, &statement)).encode(&mut bytes);
    }
    Record::decode_all(bytes.into()).unwrap()
}

/// Replica 0 has prepared a request in view 0, and replica 2 the null request of the plan of view 1. Nothing records that plan's digests, and
/// replica 3 does not return.
fn with_opposed_certificates(signers: &[u16]) -> World {
    let mut world = World::new(config());
    let requests = Requests::new(vec![as_received(world.write(3))]);
    let own = [
        vec![
            Record::Body { seq: Index(1), requests: requests.clone() },
            certificate(&world, 0, requests.digest(), &[0, 1, 2]),
        ],
        vec![],
        vec![certificate(&world, 1, Requests::null().digest(), signers)],
    ];
    for (member, own) in world.members.iter_mut().zip(own) {
        let view = [Record::Planned { view: Term(1), last: Index(1) }, Record::Entered { view: Term(1) }];
        member.journal = (1..).map(Lsn).zip(view.into_iter().chain(own)).collect();
        member.restart();
    }
    world.disconnected.insert(NodeId(3));
    world.write_to_all(0);
    world
}

#[test]
fn the_signatures_of_a_certificate_decide_an_entry_that_no_other_journal_has() {
    let mut world = with_opposed_certificates(&[1, 2, 3]);
    world.run_until(30 * SECOND, |world| world.have_executed(0..3, 1));
    assert_eq!(world.core(0).committed_at(Index(1)), Some(*Requests::null().digest()));
}

#[test]
fn a_certificate_counts_only_with_valid_signatures_of_three_replicas() {
    for (signers, is_forged) in [(&[1, 2][..], false), (&[1, 2, 2], false), (&[1, 2, 3], true)] {
        let mut world = with_opposed_certificates(signers);
        world.network = Box::new(move |_, _, message| {
            let mut bytes = message.to_bytes();
            *bytes.last_mut()? ^= u8::from(is_forged && matches!(message, Message::Certificate(_)));
            Message::decode_all(bytes.into()).ok()
        });
        world.run_until(5 * SECOND, |world| world.members[1].events.contains(&Event::Misbehaved(NodeId(2))));
        assert_eq!(world.core(1).executed(), Index::ZERO);
    }
}

/// A vote with a report of its own view or a later one would be malformed.
#[test]
fn a_certificate_counts_only_for_a_view_before_that_of_the_replica() {
    for (view, reports) in [(0, 1), (5, 0)] {
        let mut world = alone();
        let claimed = proposal(0, 1, as_received(world.write(3)));
        world.give_vote(3, 0, 1, vec![prepared(&claimed)]);
        world.give_vote(3, 1, 1, Vec::new());
        world.pass(config().status_interval);
        let Record::SignedCertificate(signed) =
            certificate(&world, view, claimed.requests.digest(), &[0, 1, 2])
        else {
            panic!("the record is a certificate")
        };
        world.receive(3, 0, Message::Certificate(signed));
        world.run_until(5 * SECOND, |world| world.core(3).view() == Term(2));
        assert_eq!(world.last_vote(3).reports.len(), reports);
    }
}
