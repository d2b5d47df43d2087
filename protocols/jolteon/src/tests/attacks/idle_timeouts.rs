//! Views that end while no correct client sends a request.

use super::*;

/// A faulty client gives a request to replicas 1 and 2. Replica 3 keeps all wary, vouches only to replica 2, drops the votes for its block,
/// and times out each round. After `quiet`, both fall silent. Returns how long a correct write then takes.
fn write_time_after(quiet: Duration) -> Duration {
    let (mut world, step) = (World::new(4, Config::default()), TIMEOUT / 5);
    world.cluster.disconnected.insert(BYZANTINE);
    let Input::Request { request, proof, .. } = world.request(1, &[]) else { unreachable!() };
    let digest = *ClientRequest::new(request.clone(), proof.clone()).unwrap().digest();
    let bait = Input::Request { ticket: Ticket(1), request, proof };
    let from_byzantine = |message| Input::Message { from: BYZANTINE, message };
    let end = world.cluster.members[0].now + quiet;
    // It stops when its predecessor leads.
    let is_over = |world: &World| {
        let first = &world.cluster.members[0];
        quiet.is_zero() || first.now >= end && first.core().leader() == Some(NodeId(2))
    };
    while !is_over(&world) {
        assert_eq!(world.applied(), [0; 4]);
        for member in &mut world.cluster.members[..3] {
            assert!(member.core().current_timeout() <= 4 * TIMEOUT);
            let round = member.core().safety.round();
            let statement = Timeout { round, high_round: Round(0) }.statement();
            let signature = world.config.keys.sign(BYZANTINE, &statement);
            let certificates = Certificates::default();
            member.give(from_byzantine(Message::Doubt));
            member.give(from_byzantine(Message::Timeout { round, certificates, signature }));
        }
        world.cluster.members[1..3].iter_mut().for_each(|member| member.give(bait.clone()));
        world.cluster.members[2].give(from_byzantine(Message::Vouch { requests: vec![digest] }));
        world.cluster.pass(step);
    }
    let (write, mut waited) = (world.request(0, &[]), Duration::ZERO);
    while world.applied()[0] == 0 {
        world.cluster.members[..3].iter_mut().for_each(|member| member.give(write.clone()));
        world.cluster.pass(step);
        waited += step;
    }
    waited
}

#[test]
fn a_quiet_time_does_not_let_a_byzantine_replica_raise_the_timeout() {
    let times = [0, 70].map(|seconds| write_time_after(Duration::from_secs(seconds)));
    assert!(times.iter().all(|time| *time <= 8 * TIMEOUT), "a write takes {times:?}");
}
