//! Paxos, CASPaxos and Multi-Paxos replicas in one thread.

mod cas;
mod catch_up;
mod explore;
mod multi;
mod omni;
mod restart;
mod single;

use bytes::Bytes;
use qlab_driver::cluster::{Cluster, Member};
use qlab_kernel::path::Path;
use qlab_kernel::{Command, Event, Input, NodeId, Outcome, Protocol, Refusal, ReplyBody, Time, command};
use qlab_paxos::message::{KeyedStep, Message, Step};

const KEY: &[u8] = b"key";
const GET: Command<'static> = Command::Get { key: KEY };
const STORED: ReplyBody = written(command::STORED);
/// Paths on which the transport has delivered every message, and none.
const DELIVERED: [Path; 3] = [Path { lost_until: Time(0), ..Path::UNKNOWN }; 3];
const UNDER_WAY: [Path; 3] = [Path { under_way_since: Some(Time(0)), ..DELIVERED[0] }; 3];

const fn written(status: u8) -> ReplyBody {
    ReplyBody::Written(Outcome::of(status))
}

fn found(value: &[u8]) -> ReplyBody {
    ReplyBody::Found { status: command::FOUND, value: Bytes::copy_from_slice(value) }
}

fn absent() -> ReplyBody {
    ReplyBody::Found { status: command::ABSENT, value: Bytes::new() }
}

const fn put(value: &[u8]) -> Command<'_> {
    Command::Put { key: KEY, value }
}

/// The answer to a command, once the replicas are idle.
fn ask<P: Protocol>(
    cluster: &mut Cluster<P>,
    node: usize,
    (session, sequence): (u64, u64),
    command: Command<'_>,
) -> Option<ReplyBody> {
    cluster.members[node].ask(session, sequence, command);
    cluster.settle();
    cluster.answer()
}

/// Replica 1 sends a step.
fn receive<V, P: Protocol<Message = Message<V>>>(member: &mut Member<P>, key: &[u8], step: Step<V>) {
    let message = Message { steps: vec![KeyedStep { key: Bytes::copy_from_slice(key), step }] };
    member.give_and_sync(Input::Message { from: NodeId(1), message });
}

fn misbehaved<P: Protocol>(member: &Member<P>) -> usize {
    member.events.iter().filter(|event| matches!(event, Event::Misbehaved(_))).count()
}

/// Of three replicas with a limit of 1 KiB, two fill up while the first is cut off.
fn check_full_acceptors<P: Protocol>(cluster: &mut Cluster<P>) {
    let value = [7; 700];
    cluster.disconnected.insert(NodeId(0));
    assert_eq!(ask(cluster, 1, (1, 1), Command::Put { key: b"other", value: &value }), Some(STORED));
    cluster.members[1].ask(1, 2, put(&value));
    assert_eq!(cluster.members[1].refusals, [Refusal::Busy], "the write does not fit");
    cluster.disconnected.remove(NodeId(0));
    assert_eq!(ask(cluster, 0, (0, 1), put(&value)), Some(STORED));
    assert_eq!(ask(cluster, 0, (0, 1), put(&value)), Some(STORED), "a retry needs no space");
    cluster.members[1].open(9);
    cluster.settle();
    assert_eq!(cluster.answer(), Some(written(Outcome::OPENED)));
    assert_eq!(ask(cluster, 1, (9, 1), GET), Some(found(&value)));
}
