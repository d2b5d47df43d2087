use qlab_kernel::Lsn;
use qlab_keys::{Claim, Digest, Keyring, Signer, Statement};
use rand::SeedableRng;

use super::tactics::{Evidence, KINDS};
use super::*;
use crate::Config;
use crate::byzantine::{ConstantViewChanges, FalseNewViews, FalseVotes};
use crate::message::{Signed, StableCheckpoint, ViewChange, checkpoint_statement};

const FIRST: Digest = Digest([1; 32]);
const SECOND: Digest = Digest([2; 32]);

/// The keys of one of four replicas. The adversary is replica 1.
fn replica(node: u16) -> Forger {
    let config = Config { log_window: 4, checkpoint_entries: 2, ..Config::new(Keyring::simulated(4, 1, 0)) };
    Forger { me: NodeId(node), nodes: 4, config }
}

fn receive(adversary: &mut dyn Byzantine<Pbft>, from: u16, message: Message) {
    adversary.receive(Input::Message { from: NodeId(from), message });
}

fn sent_to(adversary: &mut dyn Byzantine<Pbft>, to: u16) -> Vec<Message> {
    let mut effects = Effects::new(Lsn::ZERO);
    adversary.rewrite(Time(1), &mut effects, &mut Pcg32::seed_from_u64(0));
    effects.take_sends().filter(|it| it.to == NodeId(to)).map(|it| it.message).collect()
}

/// Replicas 0 and 2 sign a checkpoint at 2, and prepare two digests for entry 3 in views 0 and 2.
fn show_signatures(adversary: &mut dyn Byzantine<Pbft>) {
    for from in [0, 2] {
        receive(adversary, from, replica(from).checkpoint(Index(2), FIRST));
        receive(adversary, from, Message::Prepare { view: Term(0), seq: Index(3), digest: FIRST });
        receive(adversary, from, Message::Prepare { view: Term(2), seq: Index(3), digest: SECOND });
    }
}

fn show_votes(adversary: &mut dyn Byzantine<Pbft>, view: u64) {
    for from in [2, 3] {
        let vote = replica(from).vote(Term(view), StableCheckpoint::default(), Vec::new());
        receive(adversary, from, Message::ViewChange(vote.into()));
    }
}

/// The vote that replica 3 gets when others vote for view 3.
fn vote_of(adversary: &mut dyn Byzantine<Pbft>) -> ViewChange {
    show_signatures(adversary);
    show_votes(adversary, 3);
    let sent = sent_to(adversary, 3);
    let [Message::ViewChange(vote)] = &sent[..] else { panic!("expected one vote: {sent:?}") };
    ViewChange::clone(vote)
}

fn vote_with(checkpoint: Evidence, certificates: Evidence) -> ViewChange {
    let tactics = Tactics { votes: Some(VotedView::Next), checkpoint, certificates, ..Tactics::CORRECT };
    vote_of(&mut Adversary::with(replica(1), tactics))
}

fn valid_signers(signatures: &[Signed], statement: Statement) -> Vec<u16> {
    let keys = replica(0).config.keys;
    let is_valid = |(node, signature): &&Signed| {
        keys.verify(&Claim { signer: Signer::Replica(*node), statement, signature: *signature })
    };
    signatures.iter().filter(is_valid).map(|(node, _)| node.0).collect()
}

/// Sequence number, view and digest of each certificate.
fn certificates(vote: &ViewChange) -> Vec<(u64, u64, Digest)> {
    vote.prepared().map(|(seq, it)| (seq.0, it.view.0, it.digest)).collect()
}

#[test]
fn recorded_signatures_and_the_own_key_make_a_valid_checkpoint() {
    let vote = vote_with(Evidence::Newest, Evidence::Newest);
    assert_eq!(valid_signers(&vote.stable.signatures, checkpoint_statement(Index(2), &FIRST)), [0, 1, 2]);
    assert_eq!(certificates(&vote), [(3, 2, SECOND)]);
}

#[test]
fn a_vote_can_omit_its_checkpoint_and_report_an_old_view() {
    let vote = vote_with(Evidence::Omitted, Evidence::Oldest);
    assert_eq!(vote.stable, StableCheckpoint::default());
    assert_eq!(certificates(&vote), [(3, 0, FIRST)]);
}

#[test]
fn the_adversary_cannot_sign_for_other_replicas() {
    let StableCheckpoint { seq, digest, signatures } = vote_with(Evidence::Forged, Evidence::Omitted).stable;
    assert_eq!(valid_signers(&signatures, checkpoint_statement(seq, &digest)), [1]);
}

#[test]
fn false_votes_are_well_formed_and_claim_certificates_of_the_last_view() {
    let vote = vote_of(&mut FalseVotes::new(replica(1)));
    assert!(vote.is_formed(replica(1).quorum(), 4));
    assert!(certificates(&vote).iter().any(|(seq, view, _)| (*seq, *view) == (3, 2)), "{vote:?}");
}

#[test]
fn constant_view_changes_are_empty_votes() {
    let vote = vote_of(&mut ConstantViewChanges::new(replica(1)));
    assert_eq!((vote.view, vote.stable.seq, vote.reports), (Term(3), Index::ZERO, Vec::new()));
}

#[test]
fn as_primary_it_proposes_entries_below_a_stable_checkpoint_after_its_new_view() {
    let mut adversary = FalseNewViews::new(replica(1));
    show_signatures(&mut adversary);
    show_votes(&mut adversary, 1);
    let sent = sent_to(&mut adversary, 3);
    assert!(matches!(&sent[0], Message::NewView(new_view) if new_view.view == Term(1)));
    let proposed = sent.iter().filter_map(|message| match message {
        Message::PrePrepare(pre_prepare) => Some(pre_prepare.seq.0),
        _ => None,
    });
    assert_eq!(Vec::from_iter(proposed), [1, 2, 3, 4]);
}

#[test]
fn withheld_messages_reach_only_spared_replicas() {
    let spared = [NodeId(2)].into_iter().collect();
    let tactics = Tactics { withholds: [true; KINDS], spared, ..Tactics::CORRECT };
    let checkpoint = replica(1).checkpoint(Index(2), FIRST);
    assert_eq!([0, 2, 3].map(|to| tactics.passes(NodeId(to), &checkpoint)), [false, true, false]);
}

#[test]
fn arbitrary_messages_have_old_views_and_old_sequence_numbers() {
    let mut adversary =
        Adversary::with(replica(1), Tactics { arbitrary_messages: 2_000, ..Tactics::CORRECT });
    receive(
        &mut adversary,
        3,
        Message::Status { view: Term(5), active: true, stable: Index(8), executed: Index(9) },
    );
    let is_old =
        |message: &Message| matches!(message, Message::PrePrepare(it) if it.view.0 < 5 && it.seq.0 < 8);
    assert!(sent_to(&mut adversary, 3).iter().any(is_old));
}

#[test]
fn two_adversaries_do_not_answer_each_other_without_end() {
    let tactics = Tactics { supports: true, votes: Some(VotedView::NextOfReceiver), ..Tactics::CORRECT };
    let mut pair = [1, 2].map(|node| Adversary::with(replica(node), tactics));
    let vote = replica(2).vote(Term(1), StableCheckpoint::default(), Vec::new());
    let mut messages = vec![
        Message::Prepare { view: Term(0), seq: Index(1), digest: FIRST },
        Message::ViewChange(vote.into()),
    ];
    for (place, other) in [(0, 2), (1, 1), (0, 2)] {
        assert!(!messages.is_empty());
        messages.into_iter().for_each(|message| receive(&mut pair[place], other, message));
        messages = sent_to(&mut pair[place], other);
    }
    assert_eq!(messages, []);
}
