//! One schedule for each rule of recovery.

use super::{ALL, Id, Input, Net, Step, first_of};

fn recover_among(net: &mut Net, at: usize, id: Id, among: &[usize]) {
    net.recover(at, id);
    net.settle(among);
}

#[test]
fn a_fast_commit_is_recovered_from_a_single_vote() {
    let mut net = Net::new(5);
    net.append(0, "k");
    net.hops(2, &[0, 1, 2]);
    assert_eq!((net.value(0, "k"), net.value(2, "k")), ("0", ""));
    net.ticks(12, &[2, 3, 4]);
    assert_eq!(net.value(4, "k"), "0");
}

#[test]
fn an_owner_that_has_promised_proposes_its_writes_again() {
    let mut net = Net::new(5);
    net.append(0, "k");
    net.hops(1, ALL);
    recover_among(&mut net, 1, first_of(0), &[0, 1, 2]);
    assert!(net.is_no_op(0, first_of(0)));
    assert_eq!((net.value(1, "k"), net.answers.len()), ("0", 1));
}

/// Replicas 0 and 4 propose rivals, which only these replicas receive.
fn rivals(of_0: &[usize], of_4: &[usize]) -> Net {
    let mut net = Net::new(5);
    net.append(0, "k");
    net.hops(1, of_0);
    net.append(4, "k");
    net.hops(1, of_4);
    net
}

#[test]
fn a_committed_rival_leads_to_a_no_op_also_after_it_is_discarded() {
    for retained_bytes in [1 << 20, 0] {
        let mut net = Net::with(5, &crate::Config { retained_bytes, ..Default::default() });
        net.append(0, "k");
        net.hops(1, &[0, 1]);
        net.append(4, "k");
        net.ticks(6, &[2, 3, 4]);
        assert_eq!(net.core(2).instances.get(first_of(4)).is_none(), retained_bytes == 0);
        recover_among(&mut net, 1, first_of(0), &[1, 2, 3]);
        assert!(net.is_no_op(1, first_of(0)));
    }
}

#[test]
fn a_rival_whose_owner_the_fast_quorum_needs_leads_to_a_no_op() {
    let mut net = rivals(&[0, 1], &[3, 4]);
    recover_among(&mut net, 1, first_of(0), &[1, 2, 3]);
    assert!(net.is_no_op(1, first_of(0)));
}

#[test]
fn a_recovery_waits_until_its_rival_is_committed() {
    let mut net = rivals(&[0, 1, 2], &[3, 4]);
    recover_among(&mut net, 1, first_of(0), &[1, 2, 3]);
    assert_eq!(net.core(1).instances.decision(first_of(0)), None);
    recover_among(&mut net, 3, first_of(4), &[1, 2, 3]);
    assert_eq!(net.value(3, "k"), "0");
}

#[test]
fn of_two_recoveries_that_wait_for_each_other_the_one_with_fewer_votes_yields() {
    let mut net = rivals(&[0, 1, 2], &[3, 4]);
    recover_among(&mut net, 3, first_of(4), &[0, 2, 3]);
    assert_eq!(net.core(3).instances.decision(first_of(4)), None);
    recover_among(&mut net, 1, first_of(0), &[1, 2, 3]);
    assert!(net.is_no_op(3, first_of(4)));
    assert_eq!(net.value(3, "k"), "0");
}

/// With the single ballot of 2013, the last recovery would prefer replica 0's older vote to the committed no-op.
#[test]
fn a_promise_does_not_raise_the_ballot_of_a_vote() {
    let mut net = Net::new(3);
    net.append(1, "k");
    net.flying.clear();
    net.append(0, "k");
    net.hops(2, &[0, 1]);
    net.recover(2, first_of(0));
    net.hops(4, &[1, 2]);
    assert!(net.is_no_op(2, first_of(0)));
    for _ in 0..3 {
        net.flying.clear();
        net.recover(0, first_of(0));
    }
    net.settle(&[0, 1]);
    assert!(net.is_no_op(0, first_of(0)));
}

#[test]
fn an_owner_that_has_forgotten_its_proposal_gives_no_rival_a_fast_vote() {
    let mut net = Net::new(5);
    net.append(0, "k");
    net.hops(1, &[0, 1]);
    net.restart(0);
    assert!(net.core(0).instances.get(first_of(0)).is_none());
    net.append(4, "k");
    net.settle(&[0, 3, 4]);
    assert_eq!(net.core(4).counts.slow_writes, 1);
    net.ticks(4, ALL);
    net.append(4, "k");
    net.settle(&[0, 3, 4]);
    assert_eq!((net.core(4).counts.fast_writes, net.value(0, "k")), (1, "44"));
}

#[test]
fn a_skipped_write_is_not_proposed_again() {
    let mut net = Net::new(5);
    net.append(0, "ab");
    net.flying.clear();
    net.burst(0, |core, _| core.skip(first_of(0), 0));
    recover_among(&mut net, 1, first_of(0), ALL);
    assert_eq!((net.value(0, "a"), net.value(0, "b"), net.answers.len()), ("", "0", 2));
}

#[test]
fn a_restarted_replica_repeats_its_lost_questions_at_the_first_message_of_a_peer() {
    let mut net = Net::new(3);
    net.append(0, "k");
    net.settle(ALL);
    net.restart(0);
    net.give(0, Input::Timeout);
    net.flying.clear();
    // The quorum of this write has the restarted replica, so the write depends on all that it had reserved.
    net.append(1, "j");
    net.settle(&[0, 1]);
    assert_eq!(net.value(1, "j"), "1");
}

/// The owner and one more replica are down. Replicas 2 and 3 compete in high rounds, and the first copy of each
/// question reaches only replica 1, as if a queue of its sender were full.
#[test]
fn competing_recoveries_finish_although_each_stage_needs_a_retry() {
    const ALIVE: &[usize] = &[1, 2, 3];
    for lead_ticks in 0..24 {
        let (mut net, id) = (Net::new(5), first_of(0));
        net.ticks(8, ALIVE);
        let mut copies = Vec::new();
        let mut tick = |net: &mut Net| {
            ALIVE.iter().for_each(|at| net.give(*at, Input::Timeout));
            while let Some((from, to, mut message)) = net.flying.pop_front() {
                message.steps.retain(|step| {
                    let Step::Ask { ballot, question, .. } = step else { return true };
                    let copy = (to, *ballot, std::mem::discriminant(question));
                    let is_first = !copies.contains(&copy);
                    copies.push(copy);
                    to == 1 || !is_first
                });
                if ALIVE.contains(&to) {
                    net.deliver((from, to, message));
                }
            }
        };
        (0..4).for_each(|_| net.recover(2, id));
        (0..lead_ticks).for_each(|_| tick(&mut net));
        (0..4).for_each(|_| net.recover(3, id));
        // Each of the two stages takes one retry interval of 24 ticks.
        (0..60).for_each(|_| tick(&mut net));
        assert!(ALIVE.iter().all(|at| net.is_no_op(*at, id)), "with a lead of {lead_ticks} ticks");
    }
}
