use qlab_kernel::{NodeId, NodeSet};
use qlab_keys::{SIGNATURE_BYTES, Signature};

use super::*;

const A: Digest = Digest([1; 32]);
const B: Digest = Digest([2; 32]);

/// Views and digests: what a voter has prepared, and what else it has pre-prepared.
type Said<'a> = (Option<(u64, Digest)>, &'a [(u64, Digest)]);

const NOTHING: Said<'_> = (None, &[]);

fn vote(stable: u64, reports: &[(u64, Said<'_>)]) -> ViewChange {
    let proposal = |(view, digest)| Proposal { view: Term(view), digest };
    let report = |&(seq, (prepared, pre_prepared)): &(u64, Said<'_>)| Report {
        seq: Index(seq),
        prepared: prepared.map(proposal),
        pre_prepared: pre_prepared.iter().copied().map(proposal).collect(),
    };
    let stable = StableCheckpoint { seq: Index(stable), ..StableCheckpoint::default() };
    let reports = reports.iter().map(report).collect();
    ViewChange::signed(Term(9), NodeId(0), stable, reports, |_| Signature([0; SIGNATURE_BYTES]))
}

fn planned(votes: &[ViewChange]) -> Option<(u64, Vec<Digest>)> {
    plan(votes, Quorum::of(NodeSet::first(4))).map(|plan| (plan.stable.seq.0, plan.digests))
}

/// The digests of the plan of votes that speak only of entry 1. The order of the votes must not matter.
fn decided(said: &[Said<'_>]) -> Option<Vec<Digest>> {
    let mut votes = Vec::from_iter(said.iter().map(|said| vote(0, &[(1, *said)])));
    let first = planned(&votes);
    for _ in said {
        votes.rotate_left(1);
        assert_eq!(planned(&votes), first);
    }
    first.map(|(_, digests)| digests)
}

#[test]
fn a_view_begins_after_the_latest_checkpoint_of_three_votes() {
    assert_eq!(planned(&[vote(0, &[]), vote(4, &[]), vote(2, &[])]), Some((4, vec![])));
    assert_eq!(planned(&[vote(0, &[]), vote(4, &[])]), None);
}

#[test]
fn a_prepared_digest_needs_two_votes_that_have_pre_prepared_it() {
    let prepared: Said<'_> = (Some((3, A)), &[]);
    assert_eq!(decided(&[prepared, (None, &[(3, A)]), NOTHING]), Some(vec![A]));
    assert_eq!(decided(&[prepared, prepared, NOTHING]), Some(vec![A]));
    assert_eq!(decided(&[prepared, NOTHING, NOTHING]), None);
    assert_eq!(decided(&[prepared, (None, &[(3, B)]), NOTHING]), None);
    assert_eq!(decided(&[(Some((3, A)), &[(3, A), (4, A)]), NOTHING, NOTHING]), None, "a vote counts once");
}

#[test]
fn a_digest_that_no_vote_has_prepared_is_not_proposed() {
    assert_eq!(decided(&[(None, &[(3, A)][..]); 3]), Some(vec![]));
}

#[test]
fn three_votes_without_a_certificate_leave_an_entry_free() {
    assert_eq!(decided(&[(Some((3, A)), &[]), NOTHING, NOTHING, NOTHING]), Some(vec![]));
}

#[test]
fn a_digest_must_be_pre_prepared_in_a_later_view_than_any_other_is_prepared() {
    // B may be committed in view 2. The first voter may lie.
    let against = |view| decided(&[(Some((5, A)), &[]), (None, &[(view, A)]), (Some((2, B)), &[])]);
    assert_eq!([1, 2, 3].map(against), [None, None, Some(vec![A])]);
}

#[test]
fn a_fourth_vote_outweighs_a_lie() {
    let (lie, committed): (Said<'_>, Said<'_>) = ((Some((5, A)), &[]), (Some((2, B)), &[]));
    assert_eq!(decided(&[lie, committed, committed]), None);
    assert_eq!(decided(&[lie, committed, committed, NOTHING]), Some(vec![B]));
}

#[test]
fn the_same_digest_in_a_later_view_is_no_contradiction() {
    assert_eq!(decided(&[(Some((5, A)), &[]), (Some((2, A)), &[]), NOTHING]), Some(vec![A]));
}

#[test]
fn of_two_safe_digests_that_of_the_higher_view_is_proposed() {
    let votes: [Said<'_>; 4] = [(Some((1, B)), &[]), (Some((2, A)), &[]), (None, &[(1, B), (2, A)]), NOTHING];
    assert_eq!(decided(&votes), Some(vec![A]));
}

#[test]
fn gaps_become_null_requests_and_stable_entries_are_not_proposed() {
    let (null, a, b) = (*Requests::null().digest(), (Some((1, A)), &[][..]), (Some((1, B)), &[][..]));
    let ahead = vote(2, &[(4, a), (6, b)]);
    let votes = [ahead.clone(), vote(0, &[(1, a), (2, b)]), ahead.clone()];
    assert_eq!(planned(&votes), Some((2, vec![null, A, null, B])));
    assert_eq!(planned(&[vote(8, &[]), ahead.clone(), ahead]), Some((8, vec![])));
}
