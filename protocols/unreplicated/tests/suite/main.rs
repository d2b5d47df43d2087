//! The server, step by step: batching, limits, compaction and recovery.

use bytes::Bytes;
use qlab_driver::Driver;
use qlab_driver::cluster::Member;
use qlab_kernel::limits::{BATCH_BYTES_MAX, COMMAND_BYTES_MAX};
use qlab_kernel::{
    Batch, Commit, Event, Image, Index, Input, Lsn, NodeId, NodeSet, Protocol, Refusal, Request, Seat,
    Sequence, SessionId, Ticket, Time, WallTime, Wire,
};
use qlab_unreplicated::{Config, Record, Unreplicated};
use std::convert::Infallible;

const NOW: Time = Time(0);
/// Less than an entry with one command.
const CHUNK_BYTES: usize = 20;

fn seat() -> Seat {
    Seat { me: NodeId(0), members: NodeSet::first(1), seed: 1 }
}

fn server(config: &Config) -> Driver<Unreplicated> {
    recovered(config, Lsn::ZERO, vec![])
}

fn recovered(config: &Config, last: Lsn, records: Vec<(Lsn, Record)>) -> Driver<Unreplicated> {
    Driver::recover(seat(), config, NOW, records.into_iter(), last)
}

/// A burst on a disk that holds the first `durable` records.
fn burst(server: &mut Driver<Unreplicated>, durable: u64, inputs: Vec<Input<Infallible>>) {
    server.burst(NOW, WallTime(0), Lsn(durable), inputs);
}

fn write(ticket: u64, command: &[u8]) -> Input<Infallible> {
    Input::Request {
        ticket: Ticket(ticket),
        request: Request::Write(batch(ticket, command)),
        proof: Bytes::new(),
    }
}

fn batch(session: u64, command: &[u8]) -> Batch {
    Batch::of(SessionId(session), Sequence(1), &[command])
}

/// Short descriptions of the commits for the state machine.
fn commits(server: &mut Driver<Unreplicated>) -> Vec<String> {
    let brief = |commit| match commit {
        Commit::Apply { index, batch } => format!("apply {index}: {} commands", batch.commands()),
        Commit::Query { ticket, .. } => format!("query {ticket}"),
        Commit::Capture => "capture".to_owned(),
        Commit::Restore { index, image } => format!("restore {index}: {} bytes", image.len()),
        other => panic!("one server never does this: {other:?}"),
    };
    server.take_commits().map(brief).collect()
}

#[test]
fn requests_of_a_burst_share_an_entry_that_is_executed_when_durable() {
    let mut server = server(&Config::default());
    burst(&mut server, 0, (1..=3).map(|ticket| write(ticket, b"x")).collect());
    let records: Vec<_> = server.records().map(|(lsn, record)| (lsn, record.clone())).collect();
    let [(Lsn(1), Record::Append { index: Index(1), batch })] = &records[..] else { panic!("{records:?}") };
    assert_eq!(batch.bursts().map(|burst| burst.session.0).collect::<Vec<_>>(), [1, 2, 3]);

    burst(&mut server, 0, vec![write(4, b"x")]);
    assert!(commits(&mut server).is_empty());
    let request = Request::Read(batch.clone());
    burst(&mut server, 1, vec![Input::Request { ticket: Ticket(5), request, proof: Bytes::new() }]);
    assert_eq!(commits(&mut server), ["apply 1: 3 commands", "query 5"]);
    burst(&mut server, 2, vec![]);
    assert_eq!(commits(&mut server), ["apply 2: 1 commands"]);
    assert_eq!((server.core().leader(), server.core().deadline()), (Some(NodeId(0)), None));
}

#[test]
fn a_single_large_request_is_persisted_without_a_copy() {
    let mut server = server(&Config::default());
    let batch = batch(1, &[7; 10_000]);
    let request = Request::Write(batch.clone());
    burst(&mut server, 0, vec![Input::Request { ticket: Ticket(1), request, proof: Bytes::new() }]);
    let Some((_, Record::Append { batch: persisted, .. })) = server.records().next() else { panic!() };
    assert_eq!(persisted.bytes().as_ptr(), batch.bytes().as_ptr());
}

#[test]
fn entries_are_filled_up_to_their_limit() {
    let mut server = server(&Config::default());
    let third = vec![0; BATCH_BYTES_MAX / 3];
    let largest = vec![0; COMMAND_BYTES_MAX];
    let commands = [&third, &third, &third, &largest];
    burst(&mut server, 0, (0..).zip(commands).map(|(ticket, command)| write(ticket, command)).collect());
    burst(&mut server, 2, vec![]);
    assert_eq!(commits(&mut server), ["apply 1: 2 commands", "apply 2: 2 commands"]);
}

#[test]
fn requests_beyond_the_window_are_refused_until_an_entry_is_durable() {
    let config = Config { window_entries_max: 2, ..Config::default() };
    let mut server = server(&config);
    burst(&mut server, 0, vec![write(1, b"x")]);
    burst(&mut server, 0, vec![write(2, b"x"), write(3, b"x")]);
    let refused: Vec<_> = server.take_refusals().map(|refused| (refused.ticket, refused.refusal)).collect();
    assert_eq!(refused, [(Ticket(3), Refusal::Busy)]);
    burst(&mut server, 1, vec![write(3, b"x")]);
    assert_eq!(server.take_refusals().count(), 0);

    let config = Config { window_bytes_max: BATCH_BYTES_MAX, ..Config::default() };
    let mut server = self::server(&config);
    burst(&mut server, 0, (1..=2).map(|ticket| write(ticket, &[0; COMMAND_BYTES_MAX])).collect());
    assert_eq!(server.take_refusals().map(|refused| refused.ticket).collect::<Vec<_>>(), [Ticket(2)]);
}

/// A snapshot of two chunks.
fn image() -> Image {
    Bytes::from(vec![7; CHUNK_BYTES]).into()
}

/// A server that was asked for a snapshot of entry 1 while entry 2 was on its way to the disk, and its records, the snapshot's last.
fn compacting() -> (Driver<Unreplicated>, Vec<(Lsn, Record)>) {
    let config = Config { snapshot_log_bytes: 1, snapshot_chunk_bytes: CHUNK_BYTES, ..Config::default() };
    let (mut server, mut records) = (server(&config), Vec::new());
    let mut step = |durable, inputs| {
        burst(&mut server, durable, inputs);
        records.extend(server.records().map(|(lsn, record)| (lsn, record.clone())));
        (records.len(), commits(&mut server))
    };
    assert_eq!(step(0, vec![write(1, b"x")]), (1, vec![]));
    assert_eq!(step(0, vec![write(2, b"x")]), (2, vec![]));
    assert_eq!(step(1, vec![]), (2, vec!["apply 1: 1 commands".into(), "capture".into()]));
    let captured = Input::Captured { index: Index(1), image: image() };
    assert_eq!(step(1, vec![captured]).0, 3, "one chunk: the log has not grown since");
    assert_eq!(step(3, vec![]), (4, vec!["apply 2: 1 commands".into()]));
    (server, records)
}

#[test]
fn a_snapshot_releases_the_records_it_replaces_once_it_is_durable() {
    let (mut server, _) = compacting();
    assert_eq!(server.needed_from(), Lsn::ZERO);
    burst(&mut server, 4, vec![]);
    assert_eq!(server.needed_from(), Lsn(2));
    assert_eq!(server.take_events().collect::<Vec<_>>(), [Event::Compacted(Index(1))]);
    // Entry 2 was executed meanwhile, and is longer than the snapshot.
    assert_eq!(commits(&mut server), ["capture"]);
}

#[test]
fn recovery_restores_the_last_complete_snapshot_and_every_entry_after_it() {
    let (_, records) = compacting();
    let recover = |from: usize, to: usize| {
        commits(&mut recovered(&Config::default(), Lsn(to as u64), records[from..to].to_vec()))
    };
    assert_eq!(recover(0, 0), [""; 0]);
    assert_eq!(recover(0, 1), ["apply 1: 1 commands"]);
    let entries = ["apply 1: 1 commands", "apply 2: 1 commands"];
    assert_eq!(recover(0, 2), entries);
    assert_eq!(recover(0, 3), entries, "an incomplete snapshot is ignored");
    let complete = [format!("restore 1: {} bytes", image().len()), entries[1].to_owned()];
    assert_eq!(recover(0, 4), complete);
    assert_eq!(recover(1, 4), complete, "entry 1 may have been released");
}

#[test]
#[should_panic(expected = "the journal lost entries after 0")]
fn recovery_fails_if_the_journal_lacks_its_first_entry() {
    let (_, records) = compacting();
    recovered(&Config::default(), Lsn(3), records[1..3].to_vec());
}

#[test]
fn compaction_keeps_the_journal_short_and_recoverable() {
    let config = Config { snapshot_log_bytes: 200, snapshot_chunk_bytes: 100, ..Config::default() };
    let mut server = Member::<Unreplicated>::new(0, 1, config);
    server.snapshot_bytes = 1_000;
    (1..=1_000).for_each(|session| server.give_and_sync(write(session, b"x")));
    // The last snapshot, the entries written before the next one was begun, and that one with the entries written meanwhile.
    let needed_bytes: usize = server.needed_records().map(|(_, record)| record.to_bytes().len()).sum();
    // The log between two is eight times `snapshot_log_bytes` here, and its records have headers.
    assert!(needed_bytes < 7 * server.snapshot_bytes, "{needed_bytes} bytes are needed");
    let before = server.state;
    server.restart();
    assert_eq!((server.state, before.index), (before, Index(1_000)));
}
