//! Replicas that advance in steps. A message takes one step, and so does a sync.

use std::collections::{BTreeMap, VecDeque};
use std::hint::black_box;

use bytes::{Bytes, BytesMut};
use qlab_driver::{Clients, Replica};
use qlab_kernel::client::{ANSWER_HEADER_BYTES, AnswerBuilder};
use qlab_kernel::limits::{BURST_INPUTS_MAX, SESSIONS_MAX};
use qlab_kernel::{
    Batch, Input, Lsn, Message, NodeId, NodeSet, Outgoing, Refusal, Request, Seat, SessionId, Ticket, Time,
    WallTime, Wire,
};
use qlab_machines::answers::Frames;
use qlab_machines::{Answers, Application, MachineKind};
use qlab_parts::parcel::Inbox;
use qlab_system::System;

use crate::keys;
use crate::steps::{Party, Sent, Step};

/// Connections of the client.
pub(crate) const LINKS: usize = 16;
pub(crate) const SEED: u64 = 7;
/// Messages share blocks of this size, as received datagrams do.
const BLOCK_BYTES: usize = 64 << 10;

/// The work of all replicas.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Among the replicas, and with the client.
    pub messages: u64,
    /// Those of the messages.
    pub message_bytes: u64,
    /// Bursts that wait for a record of their own.
    pub syncs: u64,
    /// Those of all records.
    pub record_bytes: u64,
    /// Made or verified.
    pub signatures: u64,
}

impl Counts {
    const fn add_message(&mut self, bytes: usize) {
        self.messages += 1;
        self.message_bytes += bytes as u64;
    }
}

/// The replicas of any system.
pub(crate) trait Cluster {
    fn leader(&self) -> Option<NodeId>;

    /// Queues a request at the replicas in `to`.
    fn request(&mut self, link: usize, to: NodeSet, request: &Request, suffix: &[u8]);

    /// Runs one burst of each replica that has work.
    fn step(&mut self, now: Time);

    /// Passes each frame of answers to `take`, with its replica and its connection.
    fn take_answers(&mut self, take: &mut dyn FnMut(NodeId, usize, &[u8]));

    fn counts(&self, now: Time) -> Counts;

    /// The requests, messages and syncs that the next step completes.
    fn under_way(&self) -> Step;
}

pub(crate) struct Typed<S: System> {
    nodes: Vec<Node<S>>,
    /// Sender, receiver and frame of the messages of the last step.
    in_flight: Vec<(NodeId, NodeId, Bytes)>,
    /// The client sends one parcel after the other.
    parcel: Inbox,
    block: BytesMut,
    journal: Vec<u8>,
    /// Without the signatures, which the cores count.
    counts: Counts,
}

struct Node<S: System> {
    id: NodeId,
    replica: Replica<S>,
    inputs: VecDeque<Input<S::Message>>,
    links: Links,
}

/// The client's connections to one replica.
#[derive(Default)]
struct Links {
    routes: BTreeMap<SessionId, usize>,
    frames: [Frames; LINKS],
}

impl<S: System> Typed<S> {
    pub(crate) fn new(members: NodeSet, now: Time) -> Self {
        let node = |id| {
            let mut config = S::Config::default();
            if S::ABOUT.tolerates_byzantine {
                S::set_keys(&mut config, keys::keyring(id, members));
            }
            let seat = Seat { me: id, members, seed: SEED };
            let application = Application::new(MachineKind::Kv, SEED, SESSIONS_MAX);
            let replica = Replica::recover(seat, &config, application, now, std::iter::empty(), Lsn::ZERO);
            let mut node = Node { id, replica, inputs: VecDeque::new(), links: Links::default() };
            node.serve(now);
            node
        };
        let nodes = members.iter().map(node).collect();
        Self {
            nodes,
            in_flight: Vec::new(),
            parcel: Inbox::default(),
            block: BytesMut::new(),
            journal: Vec::new(),
            counts: Counts::default(),
        }
    }
}

impl<S: System> Cluster for Typed<S> {
    fn leader(&self) -> Option<NodeId> {
        self.nodes[0].replica.driver().core().leader()
    }

    fn request(&mut self, link: usize, to: NodeSet, request: &Request, suffix: &[u8]) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let frame_bytes = request.to_bytes().len() + suffix.len();
        let whole = self.parcel.add(request.clone(), Bytes::copy_from_slice(suffix));
        for Node { id, inputs, links, .. } in &mut self.nodes {
            if to.contains(*id) {
                let ticket = Ticket(link as u64);
                inputs.extend(whole.clone().map(|(request, proof)| Input::Request {
                    ticket,
                    request,
                    proof,
                }));
                self.counts.add_message(frame_bytes);
            }
            if to.contains(*id) || S::EVERY_REPLICA_ANSWERS {
                links.routes.extend(batch.bursts().map(|burst| (burst.session, link)));
            }
        }
    }

    fn step(&mut self, now: Time) {
        for (from, to, frame) in self.in_flight.drain(..) {
            let message = S::Message::decode_all(frame).expect("a replica has encoded it");
            self.nodes[usize::from(to.0)].inputs.push_back(Input::Message { from, message });
        }
        for node in self.nodes.iter_mut().filter(|node| node.has_work(now)) {
            let Node { id, replica, inputs, .. } = node;
            let burst = inputs.drain(..inputs.len().min(BURST_INPUTS_MAX));
            replica.burst((now, WallTime(now.0)), replica.driver().last(), burst, |_| {});
            replica.driver().records().for_each(|(_, record)| record.encode(&mut self.journal));
            self.counts.syncs += u64::from(replica.driver().awaited() > replica.driver().durable());
            self.counts.record_bytes += self.journal.len() as u64;
            black_box(&mut self.journal).clear();
            for Outgoing { to, message, .. } in replica.driver_mut().take_sends() {
                if self.block.capacity() < BLOCK_BYTES / 8 {
                    self.block.reserve(BLOCK_BYTES);
                }
                message.encode(&mut self.block);
                self.counts.add_message(self.block.len());
                self.in_flight.push((*id, to, self.block.split().freeze()));
            }
            node.serve(now);
        }
    }

    fn take_answers(&mut self, take: &mut dyn FnMut(NodeId, usize, &[u8])) {
        for Node { id, links, .. } in &mut self.nodes {
            for (link, frames) in links.frames.iter_mut().enumerate() {
                for frame in frames.take() {
                    self.counts.add_message(frame.len());
                    take(*id, link, &frame);
                }
            }
        }
    }

    fn counts(&self, now: Time) -> Counts {
        let readings = self.nodes.iter().map(|node| node.replica.driver().core().readings(now));
        Counts { signatures: readings.filter_map(|it| it.signatures).sum(), ..self.counts }
    }

    fn under_way(&self) -> Step {
        let mut step = Step::default();
        for Node { id, replica, inputs, .. } in &self.nodes {
            if inputs.iter().any(|input| matches!(input, Input::Request { .. })) {
                step.messages.push(Sent {
                    from: Party::Client,
                    to: Party::Replica(*id),
                    kind: "request".into(),
                });
            }
            if replica.driver().awaited() > replica.driver().durable() {
                step.syncs.push(*id);
            }
        }
        for (from, to, frame) in &self.in_flight {
            let message = S::Message::decode_all(frame.clone()).expect("a replica has encoded it");
            message.visit_parts(&mut |kind, _| step.messages.push(Sent::between(*from, *to, kind)));
        }
        step
    }
}

impl<S: System> Node<S> {
    fn has_work(&self, now: Time) -> bool {
        let Self { replica, inputs, .. } = self;
        !inputs.is_empty()
            || replica.driver().last() > replica.driver().durable()
            || replica.has_image()
            || replica.deadline().is_some_and(|deadline| deadline <= now)
    }

    fn serve(&mut self, now: Time) {
        self.replica.serve(None, || now, &mut self.links, |_, _| {}).expect("no snapshot is damaged");
    }
}

impl Answers for Links {
    fn room(&mut self, session: SessionId, bytes: usize) -> Option<&mut AnswerBuilder> {
        self.frames[*self.routes.get(&session)?].room(session, bytes)
    }
}

impl Clients for Links {
    fn refuse(&mut self, _: Ticket, batch: &Batch, refusal: Refusal) {
        for burst in batch.bursts() {
            if let Some(answer) = self.room(burst.session, 2 * ANSWER_HEADER_BYTES) {
                answer.refuse(&burst, refusal);
            }
        }
    }

    /// The client asks [`Cluster::leader`] before each request.
    fn moved(&mut self, _: Option<NodeId>) {}
}
