//! A peer that asks for the same data again and again.

use qlab_kernel::{Index, Term, Wire};

use super::*;

/// Replica 0 answers a flood with 16 MiB and at most one more answer. Another peer and the next interval have their own budgets.
fn assert_is_limited<P: Protocol>(cluster: &mut Cluster<P>, message: &P::Message) {
    let member = &mut cluster.members[0];
    for (from, pause) in [(BYZANTINE, 0), (NodeId(2), 0), (BYZANTINE, 100)] {
        member.pass(pause * MILLISECOND);
        (0..256).for_each(|_| member.give_and_sync(Input::Message { from, message: message.clone() }));
        let bytes: usize = member.sends.drain(..).map(|sent| sent.message.to_bytes().len()).sum();
        assert_eq!(bytes >> 20, 16, "{message:?}");
    }
}

fn with_a_large_entry<P: Protocol>(mut cluster: Cluster<P>) -> Cluster<P> {
    cluster.members[0].give(input(&put(1, 1, &vec![7; 128 << 10])));
    cluster.settle();
    cluster.pass(10 * MILLISECOND);
    cluster
}

#[test]
fn a_peer_that_asks_again_at_once_does_not_get_the_same_pieces_again() {
    let config = qlab_pbft::Config { checkpoint_entries: 1, ..qlab_pbft::Config::new(keys()) };
    let mut cluster = Cluster::<Pbft>::new(4, &config);
    cluster.members.iter_mut().for_each(|member| member.snapshot_bytes = 2 << 20);
    cluster.members[0].give(input(&open(1)));
    cluster.settle();
    let fetch = |hashes| qlab_pbft::Message::FetchState { seq: Index(1), have_bytes: 0, hashes };
    assert_is_limited(&mut cluster, &fetch(false));
    let primary = &mut cluster.members[0];
    (0..1_024).for_each(|_| primary.give(Input::Message { from: NodeId(1), message: fetch(true) }));
    assert_eq!(primary.sends.len(), 8, "each answer hashes 2 MiB");
}

#[test]
fn pbft_limits_fetched_and_resent_entries() {
    let (mut cluster, seq) = (with_a_large_entry(pbft()), Index(1));
    let digest = cluster.members[0].core().committed_at(seq).unwrap();
    assert_is_limited(&mut cluster, &qlab_pbft::Message::FetchBody { seq, digest });
    let status =
        qlab_pbft::Message::Status { view: Term(0), active: true, stable: Index(0), executed: Index(0) };
    let primary = &mut cluster.members[0];
    (0..256).for_each(|_| primary.give(Input::Message { from: NodeId(1), message: status.clone() }));
    let bytes: usize = primary.sends.iter().map(|sent| sent.message.to_bytes().len()).sum();
    assert_eq!(bytes >> 17, 1, "the entry is sent again once");
}

#[test]
fn pbft_limits_the_signatures_that_it_verifies_in_the_votes_of_one_peer() {
    let (stable, signature) = (Default::default(), qlab_keys::Signature([0; 64]));
    let vote = qlab_pbft::message::ViewChange {
        view: Term(1),
        voter: NodeId(2),
        stable,
        reports: vec![],
        signature,
    };
    let input = Input::Message { from: BYZANTINE, message: qlab_pbft::Message::ViewChange(vote.into()) };
    let primary = &mut pbft().members[0];
    for intervals in 1..=2 {
        (0..2_000).for_each(|_| primary.give(input.clone()));
        assert_eq!(primary.counter("verifications"), intervals * 1_024);
        primary.pass(100 * MILLISECOND);
    }
}

#[test]
fn jolteon_limits_fetched_blocks_and_proposals() {
    let mut cluster = with_a_large_entry(Cluster::<Jolteon>::new(4, &Config { keys: keys(), ..stable() }));
    let (qc, genesis) = (cluster.members[0].core().safety.certificates.high.clone(), Default::default());
    assert_is_limited(&mut cluster, &Message::Fetch { qc, fetched: genesis, executed: genesis });
    assert_is_limited(&mut cluster, &Message::WantProposal(Round(1)));
}

#[test]
fn jolteon_limits_the_certificates_with_which_it_answers_a_peer_that_lags() {
    let mut cluster = with_a_large_entry(Cluster::<Jolteon>::new(4, &Config { keys: keys(), ..stable() }));
    let (round, signature) = (Round(0), qlab_keys::Signature([0; 64]));
    let messages = [
        Message::Status { round, high_round: round, committed: round, stable: Index(0) },
        Message::Timeout { round, certificates: Default::default(), signature },
        Message::Checkpoint { checkpoint: Default::default(), signature },
        Message::FetchState { index: Index(99), have_bytes: 0, hashes: false },
    ];
    let member = &mut cluster.members[0];
    for message in messages {
        member.pass(100 * MILLISECOND);
        member.sends.clear();
        for from in [BYZANTINE, NodeId(2)] {
            (0..10_000).for_each(|_| member.give(Input::Message { from, message: message.clone() }));
            assert_eq!(member.sends.drain(..).count(), 8_192, "{message:?}");
        }
    }
}
