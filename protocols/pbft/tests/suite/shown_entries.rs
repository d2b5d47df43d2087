//! When a backup waits for an entry that only its peers know.

use qlab_bft::request::Requests;
use qlab_kernel::{Index, Term};
use qlab_pbft::Message;

use crate::world::{SECOND, alone, as_received, config, enter, prepared, proposal};

/// Whether replica 3 leaves view 2, in which it has executed entry 1. Replica 0 may vote with a certificate, given by its view and its entry.
/// The peers in `ahead` have executed entry 2.
fn leaves(certificate: Option<(u64, u64)>, ahead: &[u16]) -> bool {
    let mut world = alone();
    enter(&mut world, 2, 0);
    for from in [0, 1] {
        world.receive(
            3,
            from,
            Message::Executed { first: Index(1), digests: vec![*Requests::null().digest()] },
        );
    }
    world.receive(3, 0, Message::Body { seq: Index(1), requests: Requests::null() });
    assert_eq!(world.core(3).executed(), Index(1));
    if let Some((view, seq)) = certificate {
        let claimed = proposal(view, seq, as_received(world.write(3)));
        world.give_vote(3, 0, 3, vec![prepared(&claimed)]);
    }
    for from in ahead {
        world.receive(
            3,
            *from,
            Message::Status { view: Term(2), active: true, stable: Index(0), executed: Index(2) },
        );
    }
    for _ in 0..5 * SECOND.as_millis() / config().status_interval.as_millis() {
        world.pass(config().status_interval);
    }
    world.core(3).view() > Term(2)
}

#[test]
fn a_vote_and_a_status_of_two_peers_start_the_timer() {
    assert!(leaves(Some((2, 2)), &[1]));
    assert!(!leaves(Some((2, 2)), &[0]), "one peer may lie");
}

#[test]
fn statuses_alone_do_not() {
    assert!(!leaves(None, &[0, 1]));
}

#[test]
fn a_certificate_of_an_earlier_view_or_an_executed_entry_does_not() {
    assert_eq!([leaves(Some((1, 2)), &[1]), leaves(Some((2, 1)), &[1])], [false, false]);
}
