//! Reads that are answered without ordering them (OSDI '99 §5.1).

use bytes::Bytes;
use qlab_driver::cluster::reliable;
use qlab_kernel::client::Form;
use qlab_kernel::{Commit, Refusal, Request};
use qlab_pbft::message::PrePrepare;
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, as_received, batch, config, lose, proposal};

fn read(world: &mut World, form: Form) {
    world.members.iter_mut().for_each(|member| member.commits.clear());
    world.ask_all((Request::Read(batch(0, 99, b"key")), Bytes::from_static(form.suffix())));
    world.settle();
}

/// What each replica has done since the last read: `a` applied, `t` executed tentatively, `c` confirmed, `v` or `d` answered it in that form.
fn done(world: &World) -> Vec<String> {
    let letter = |commit: &Commit| match commit {
        Commit::Apply { .. } => 'a',
        Commit::Tentative { .. } => 't',
        Commit::Confirm => 'c',
        Commit::Query { unordered_in: Some(Form::Values), .. } => 'v',
        Commit::Query { unordered_in: Some(Form::Digests), .. } => 'd',
        _ => '?',
    };
    world.members.iter().map(|member| member.commits.iter().map(letter).collect()).collect()
}

/// All replicas hold the certificate of entry 1, and only replica 3 knows that it is committed.
fn with_open_entry(config: Config) -> World {
    let mut world = World::new(config);
    lose(&mut world, |_, to, message| matches!(message, Message::Commit { .. }) && to.0 != 3);
    world.write_in_turn(0, [0]);
    world
}

fn deliver_commits(world: &mut World) {
    let (view, seq) = (world.core(0).view(), world.core(3).executed());
    let digest = world.core(3).committed_at(seq).unwrap();
    for place in 0..3 {
        for from in (0..4).filter(|from| *from != place) {
            world.receive(place.into(), from, Message::Commit { view, seq, digest });
        }
    }
}

#[test]
fn an_idle_replica_answers_at_once_and_writes_nothing() {
    let mut world = World::new(config());
    world.write_in_turn(0, [0]);
    let records = world.members[0].journal.len();
    read(&mut world, Form::Digests);
    assert_eq!((done(&world), world.members[0].journal.len()), (vec!["d".to_owned(); 4], records));
}

#[test]
fn a_read_waits_for_the_certificates_before_it_and_for_no_later_ones() {
    let mut world = with_open_entry(config());
    read(&mut world, Form::Values);
    assert_eq!(done(&world), ["", "", "", "v"]);
    let executed = world.core(3).executed();
    lose(&mut world, |_, _, message| matches!(message, Message::Commit { .. }));
    world.write_in_turn(0, [0]);
    assert!(world.core(1).prepared_at(executed.next()).is_some());
    deliver_commits(&mut world);
    assert_eq!(done(&world), ["av", "av", "av", "v"]);
}

#[test]
fn a_read_waits_for_the_certificates_from_before_a_restart() {
    let mut world = with_open_entry(config());
    world.members[1].restart();
    read(&mut world, Form::Values);
    assert_eq!(done(&world)[1], "");
}

#[test]
fn a_read_does_not_wait_for_a_certificate_that_a_plan_has_dropped() {
    let mut world = World::new(config());
    let PrePrepare { view, seq, requests } = proposal(0, 9, as_received(world.write(3)));
    let digest = *requests.digest();
    world.receive(3, 0, Message::PrePrepare(PrePrepare { view, seq, requests }));
    world.receive(3, 2, Message::Prepare { view, seq, digest });
    lose(&mut world, |from, _, message| from.0 == 3 && matches!(message, Message::ViewChange(_)));
    world.members[0].restart();
    world.write_to_all(0);
    world.run_until(SECOND, |world| world.have_executed(0..4, 1));
    read(&mut world, Form::Values);
    assert_eq!((done(&world)[3].as_str(), world.core(3).prepared_at(seq).is_some()), ("v", true));
    world.members[3].restart();
    world.run_until(SECOND, |world| world.core(3).executed() == world.core(1).executed());
    read(&mut world, Form::Values);
    assert_eq!(done(&world)[3], "v");
}

#[test]
fn a_read_sees_no_tentative_entry_and_ends_the_wait_of_its_commits() {
    let mut world = World::new(Config { tentative_execution: true, ..config() });
    world.write_in_turn(0, [0]);
    assert_eq!(done(&world), ["t"; 4]);
    read(&mut world, Form::Values);
    assert_eq!(done(&world), ["cv"; 4]);
}

#[test]
fn a_read_that_waits_in_vain_is_refused_within_two_status_intervals() {
    let mut world = with_open_entry(config());
    lose(&mut world, |_, _, _| true);
    read(&mut world, Form::Values);
    (0..2).for_each(|_| world.pass(config().status_interval));
    assert_eq!(world.members[1].refusals, [Refusal::Conflict]);
    world.network = reliable();
    world.run_until(SECOND, |world| done(world)[1] == "a");
}

#[test]
fn waiting_reads_have_a_limit() {
    let mut world = with_open_entry(Config { client_bytes_max: 1_000, ..config() });
    (0..20).for_each(|_| read(&mut world, Form::Values));
    deliver_commits(&mut world);
    let answered = done(&world)[1].matches('v').count();
    assert!((5..15).contains(&answered) && world.members[1].refusals.len() == 20 - answered, "{answered}");
}

/// The schedule of Berger, Reiser and Bessani: the primary leaves out replica 3, and answers no client.
#[test]
fn under_a_primary_that_isolates_a_replica_all_others_answer_and_two_execute_the_ordered_read() {
    let mut world = World::new(config());
    lose(&mut world, |from, to, _| from.0 == 0 && to.0 == 3);
    world.write_in_turn(0, [0]);
    read(&mut world, Form::Values);
    assert_eq!((&done(&world)[1..], world.core(3).executed().0), (&["v"; 3].map(String::from)[..], 0));
    let request = Request::Read(batch(0, 99, b"key"));
    let proof = world.prover(0).prove(&request);
    world.ask(0, (request, proof));
    world.settle();
    assert_eq!(done(&world)[1..], ["va?", "va?", "v"]);
}

#[test]
fn without_the_option_a_read_needs_a_proof() {
    let mut world = World::new(Config { unordered_reads: false, ..config() });
    read(&mut world, Form::Values);
    assert!(world.members.iter().all(|member| member.commits.is_empty() && member.refusals.is_empty()));
}
