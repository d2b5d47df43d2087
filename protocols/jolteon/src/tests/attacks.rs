//! Schedules with one Byzantine replica of four. They are here because this crate can use both protocols and the store.

mod budgets;
mod idle_timeouts;
mod repeated_requests;
mod replays;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use qlab_bft::request::ClientRequest;
use qlab_driver::cluster::{Cluster, Member};
use qlab_kernel::{
    Batch, Command, Commit, Event, Input, NodeId, Protocol, Request, Sequence, SessionId, Ticket,
};
use qlab_keys::{Authentication, Keyring};
use qlab_machines::answers::{Frames, NoClients};
use qlab_machines::{Answers, Kv, Machine, Service};
use qlab_parts::Votes;
use qlab_pbft::Pbft;

use super::{TIMEOUT, World, stable};
use crate::certificate::{Certificates, Signable, Timeout};
use crate::message::Message;
use crate::rounds::Round;
use crate::{Config, Jolteon};

const MILLISECOND: Duration = Duration::from_millis(1);
const BYZANTINE: NodeId = NodeId(3);

fn keys() -> Keyring {
    Keyring::simulated(4, 2, 1)
}

fn pbft() -> Cluster<Pbft> {
    Cluster::new(4, &qlab_pbft::Config::new(keys()))
}

fn proof(request: &Request) -> Bytes {
    keys().prover(0, Authentication::Macs).prove(request)
}

fn input<M>(request: &Request) -> Input<M> {
    Input::Request { ticket: Ticket(1), request: request.clone(), proof: proof(request) }
}

fn open(session: u64) -> Request {
    Request::Write(Batch::of(SessionId::owned(0, session), Sequence::ZERO, &[]))
}

fn put(session: u64, number: u64, value: &[u8]) -> Request {
    let command = Command::Put { key: b"k", value }.to_bytes();
    Request::Write(Batch::of(SessionId::owned(0, session), Sequence(number), &[&command]))
}

fn execute<P: Protocol>(member: &mut Member<P>, store: &mut Service<Kv>, answers: &mut impl Answers) {
    for commit in member.commits.drain(..) {
        if let Commit::Apply { index, batch } = commit {
            store.apply(index, &batch, answers);
        }
    }
}
