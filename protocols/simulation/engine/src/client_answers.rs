//! Collects the answers of a simulated replica into frames for the clients of the sessions, as a real host does.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_driver::Clients;
use qlab_kernel::client::{AnswerBuilder, Form};
use qlab_kernel::limits::FRAME_BYTES_MAX;
use qlab_kernel::{Batch, Input, NodeId, Refusal, Request, SessionId, Ticket};
use qlab_machines::Answers;
use qlab_machines::answers::Digested;

/// Number of a client in a world.
pub type ClientNumber = u64;

/// The sessions that sent requests to this replica, and the answers that are not sent yet.
#[derive(Debug)]
pub(crate) struct ClientAnswers {
    /// Whether sessions that sent no request to this replica are answered, too: all clients are connected to all replicas.
    answers_everyone: bool,
    sessions: BTreeMap<SessionId, (ClientNumber, Digested)>,
    builders: BTreeMap<ClientNumber, AnswerBuilder>,
    frames: Vec<(ClientNumber, Bytes)>,
}

impl ClientAnswers {
    pub(crate) fn new(answers_everyone: bool) -> Self {
        Self { answers_everyone, sessions: BTreeMap::new(), builders: BTreeMap::new(), frames: Vec::new() }
    }

    /// Whether the process accepts this input. The client of an accepted request is remembered for the answer.
    pub(crate) fn admits<M>(&mut self, input: &Input<M>) -> bool {
        let Input::Request { ticket, request: Request::Write(batch) | Request::Read(batch), proof } = input
        else {
            return true;
        };
        // A client may only use its own sessions.
        let is_own = batch.belongs_to(ticket.0 as usize);
        if is_own {
            let form = Form::of_suffix(proof).filter(|_| self.answers_everyone).unwrap_or(Form::Values);
            for burst in batch.bursts() {
                self.sessions
                    .insert(burst.session, (ticket.0, self.digested(burst.session).after(&burst, form)));
            }
        }
        is_own
    }

    /// Appends the frames made since the last call to `frames`.
    pub(crate) fn take_frames(&mut self, frames: &mut Vec<(ClientNumber, Bytes)>) {
        frames.append(&mut self.frames);
        let begun = self.builders.iter_mut().filter(|(_, builder)| !builder.is_empty());
        frames.extend(begun.map(|(client, builder)| (*client, builder.finish())));
    }

    fn builder(&mut self, client: ClientNumber, bytes: usize) -> &mut AnswerBuilder {
        let builder = self.builders.entry(client).or_default();
        if builder.len() + bytes > FRAME_BYTES_MAX {
            self.frames.push((client, builder.finish()));
        }
        builder
    }
}

impl Clients for ClientAnswers {
    fn refuse(&mut self, ticket: Ticket, batch: &Batch, refusal: Refusal) {
        for burst in batch.bursts() {
            self.builder(ticket.0, 64).refuse(&burst, refusal);
        }
    }

    fn moved(&mut self, leader: Option<NodeId>) {
        self.sessions.values_mut().for_each(|(_, digested)| *digested = Digested::default());
        let clients: Vec<ClientNumber> = self.builders.keys().copied().collect();
        for client in clients {
            self.builder(client, 64).moved(leader);
        }
    }
}

impl Answers for ClientAnswers {
    fn room(&mut self, session: SessionId, bytes: usize) -> Option<&mut AnswerBuilder> {
        let asked = self.sessions.get(&session).map(|(client, _)| *client);
        let client = asked.or_else(|| self.answers_everyone.then(|| session.owner().into()))?;
        Some(self.builder(client, bytes))
    }

    fn digested(&self, session: SessionId) -> Digested {
        self.sessions.get(&session).map_or_else(Digested::default, |(_, digested)| *digested)
    }
}
