//! ABD and Dynamo replicas in one thread. The tests decide when messages are delivered and when disks are synced.

mod abd;
mod dynamo;

use qlab_driver::cluster::Cluster;
use qlab_kernel::path::Path;
use qlab_kernel::{Command, Outcome, Protocol, ReplyBody, Time};

const GET: Command<'_> = Command::Get { key: b"key" };
/// Paths on which the transport has delivered every message, and none.
const DELIVERED: Path = Path { lost_until: Time(0), ..Path::UNKNOWN };
const UNDER_WAY: Path = Path { under_way_since: Some(Time(0)), ..DELIVERED };

const fn written(status: u8) -> Option<ReplyBody> {
    Some(ReplyBody::Written(Outcome::of(status)))
}

/// Delivers messages until there are none. No disk is synced.
fn deliver_all<P: Protocol>(cluster: &mut Cluster<P>) {
    while cluster.deliver() {}
}

/// Opens a session at a replica.
fn open<P: Protocol>(cluster: &mut Cluster<P>, node: usize, session: u64) -> Option<ReplyBody> {
    cluster.members[node].open(session);
    cluster.settle();
    cluster.answer()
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
