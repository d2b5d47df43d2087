//! The cluster without faults.

use bytes::Bytes;
use qlab_engine::Pump;
use qlab_kernel::{Batch, Index, Input, Request, Sequence, SessionId, Ticket};
use qlab_raft::{Config, Raft};

#[test]
fn a_pumped_cluster_executes_writes_and_reads() {
    let mut pump = Pump::<Raft>::new(3, &Config::default());
    let applied_before = pump.applied(pump.leader());
    let batch = Batch::of(SessionId(1), Sequence(1), &[&[0; 64]]);
    let requests = std::iter::repeat_n(Request::Write(batch.clone()), 10).chain([Request::Read(batch)]);
    for (ticket, request) in (0..).map(Ticket).zip(requests) {
        pump.give(pump.leader(), Input::Request { ticket, request, proof: Bytes::new() });
        pump.settle();
    }
    assert_eq!(pump.applied(pump.leader()), Index(applied_before.0 + 10));
    assert_eq!(pump.queries(pump.leader()), 1);
}
