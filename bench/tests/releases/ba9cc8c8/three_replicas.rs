//! What a host does for its replicas, with three of them in memory: `cargo run -p qlab-raft --example three_replicas`.

use bytes::Bytes;
use qlab_driver::Driver;
use qlab_kernel::{
    BatchBuilder, Command, Commit, Event, Input, Lsn, NodeId, NodeSet, Request, Seat, Sequence, SessionId,
    Ticket, Time, WallTime,
};
use qlab_raft::{Config, Message, Raft};

#[expect(clippy::print_stdout, reason = "the example prints what happens")]
fn main() {
    let members = NodeSet::first(3);
    // These replicas are new. After a crash, a replica starts from the durable records of its journal.
    let start = |me| {
        let seat = Seat { me, members, seed: me.0.into() };
        Driver::<Raft>::recover(seat, &Config::default(), Time(0), std::iter::empty(), Lsn::ZERO)
    };
    let mut replicas: Vec<_> = members.iter().map(start).collect();
    let mut network: Vec<(NodeId, Input<Message>)> = Vec::new();
    let mut executed = 0;
    for ms in 0..1000 {
        for (me, replica) in members.iter().zip(&mut replicas) {
            let arrived = network.extract_if(.., |(to, _)| *to == me).map(|(_, input)| input);
            // One burst. The journal has made the records of all earlier bursts durable.
            replica.burst(Time(ms * 1_000_000), WallTime(ms * 1_000_000), replica.last(), arrived);
            for (lsn, record) in replica.records() {
                println!("{ms} ms: replica {me} writes record {lsn}: {record:?}");
            }
            // The driver has held these messages back until the records before them were durable.
            for sent in replica.take_sends() {
                network.push((sent.to, Input::Message { from: me, message: sent.message }));
            }
            for event in replica.take_events() {
                println!("{ms} ms: replica {me} reports {event:?}");
                if let Event::Elected(_) = event {
                    network.push((me, put(b"key", b"value")));
                }
            }
            // The state machine executes these entries in order. They are durable on a majority, perhaps not yet here.
            for commit in replica.take_commits() {
                println!("{ms} ms: replica {me} executes {commit:?}");
                executed += usize::from(matches!(commit, Commit::Apply { batch, .. } if !batch.is_empty()));
            }
        }
    }
    assert_eq!(executed, 3, "every replica executes the put once");
}

fn put(key: &[u8], value: &[u8]) -> Input<Message> {
    let (mut batch, command) = (BatchBuilder::new(), Command::Put { key, value });
    batch.begin(SessionId(1), Sequence(1), Sequence(1));
    batch.push(command.encoded_len(), |bytes| command.encode(bytes));
    Input::Request { ticket: Ticket(1), request: Request::Write(batch.finish()), proof: Bytes::new() }
}

#[test]
fn every_replica_executes_the_put() {
    main();
}
