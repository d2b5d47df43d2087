//! The cluster without faults.

use bytes::Bytes;
use qlab_engine::Pump;
use qlab_kernel::{Batch, BatchBuilder, Index, Input, Request, Sequence, SessionId, Ticket};
use qlab_raft::{Config, Raft};

fn write() -> Batch {
    let mut builder = BatchBuilder::new();
    builder.begin(SessionId(1), Sequence(1), Sequence(1));
    builder.push_bytes(&[0; 64]);
    builder.finish()
}

#[test]
fn a_pumped_cluster_executes_writes_and_reads() {
    let mut pump = Pump::<Raft>::new(3, &Config::default());
    let applied_before = pump.applied(pump.leader());
    for ticket in 0..10 {
        pump.give(
            pump.leader(),
            Input::Request { ticket: Ticket(ticket), request: Request::Write(write()), proof: Bytes::new() },
        );
        pump.settle();
    }
    assert_eq!(pump.applied(pump.leader()), Index(applied_before.0 + 10));
    pump.give(
        pump.leader(),
        Input::Request { ticket: Ticket(11), request: Request::Read(write()), proof: Bytes::new() },
    );
    pump.settle();
    assert_eq!(pump.queries(pump.leader()), 1);
}
