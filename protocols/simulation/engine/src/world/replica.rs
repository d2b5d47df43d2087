//! A running replica and its messages, without the type of their protocol.

use std::any::Any;
use std::fmt::Debug;
use std::rc::Rc;

use qlab_journal::JournalError;
use qlab_kernel::path::Path;
use qlab_kernel::{Chain, Input, Lane, Lsn, Members, NodeId, NodeSet, Term, Time};
use qlab_machines::Locks;
use rand_pcg::Pcg32;

use crate::process::Running;
use crate::subject::Subject;

const ONE_PROTOCOL: &str = "a world has one protocol";

pub(crate) type Message = Rc<dyn AnyMessage>;

pub(crate) trait AnyMessage: Any + Debug {
    fn lane(&self) -> Lane;
    /// The message after encoding and decoding.
    fn through_codec(&self) -> Message;
}

impl<M: qlab_kernel::Message + 'static> AnyMessage for M {
    fn lane(&self) -> Lane {
        qlab_kernel::Message::lane(self)
    }

    fn through_codec(&self) -> Message {
        Rc::new(M::decode_all(self.to_bytes().into()).expect("an encoded message can be decoded"))
    }
}

pub(super) fn typed_input<M: Clone + 'static>(input: Input<Message>) -> Input<M> {
    match input {
        Input::Message { from, message } => Input::Message {
            from,
            message: Rc::unwrap_or_clone((message as Rc<dyn Any>).downcast().expect(ONE_PROTOCOL)),
        },
        Input::Request { ticket, request, proof } => Input::Request { ticket, request, proof },
        Input::Durable(lsn) => Input::Durable(lsn),
        Input::Captured { index, image } => Input::Captured { index, image },
        Input::Timeout => Input::Timeout,
        Input::Yield { to } => Input::Yield { to },
    }
}

/// Functions without a comment are those of [`Running`], of its core or of [`Subject`].
pub(crate) trait Replica: Any {
    /// Whether the journal has something to commit.
    fn wants_commit(&self) -> bool;
    /// The disk begins to make the present records durable. It is done with the next [`commit`](Self::commit).
    fn begin_commit(&mut self);
    fn commit(&mut self) -> Result<(), JournalError>;
    /// The last durable record, whether the core knows it or not.
    fn durable(&self) -> Lsn;
    /// Whether a burst is due without any further input.
    fn needs_burst(&self) -> bool;
    /// When a burst is due if no input arrives.
    fn deadline(&self) -> Option<Time>;
    /// The last index applied, and the hash up to it.
    fn chain(&self) -> Chain;
    /// The lock service, if that is its state machine.
    fn locks(&self) -> Option<&Locks>;
    fn leader(&self) -> Option<NodeId>;
    fn backlog(&self) -> usize;
    fn set_paths(&mut self, paths: &[Path]);
    fn members(&self) -> Option<Members>;
    fn change_members(&mut self, voters: NodeSet);
    fn takes_part(&self) -> bool;
    fn has_left_leader(&self) -> bool;
    fn committed(&self) -> u64;
    fn act(&mut self, now: Time, chance: &mut Pcg32);
    fn view_of(&self, message: &Message) -> Option<Term>;
}

impl dyn Replica {
    pub(super) fn typed<S: Subject>(&self) -> &Running<S> {
        (self as &dyn Any).downcast_ref().expect(ONE_PROTOCOL)
    }

    pub(super) fn typed_mut<S: Subject>(&mut self) -> &mut Running<S> {
        (self as &mut dyn Any).downcast_mut().expect(ONE_PROTOCOL)
    }
}

impl<S: Subject> Replica for Running<S> {
    fn wants_commit(&self) -> bool {
        self.uncommitted
    }

    fn begin_commit(&mut self) {
        self.is_committing = true;
    }

    fn commit(&mut self) -> Result<(), JournalError> {
        self.commit()
    }

    fn durable(&self) -> Lsn {
        self.journal.durable()
    }

    fn needs_burst(&self) -> bool {
        self.replica.has_image() || self.journal.durable() > self.replica.driver().durable()
    }

    fn deadline(&self) -> Option<Time> {
        self.replica.deadline()
    }

    fn chain(&self) -> Chain {
        self.replica.application().chain()
    }

    fn locks(&self) -> Option<&Locks> {
        self.replica.application().locks()
    }

    fn leader(&self) -> Option<NodeId> {
        self.core().leader()
    }

    fn backlog(&self) -> usize {
        self.core().backlog()
    }

    fn set_paths(&mut self, paths: &[Path]) {
        self.replica.driver_mut().set_paths(paths);
    }

    fn members(&self) -> Option<Members> {
        self.core().members()
    }

    fn change_members(&mut self, voters: NodeSet) {
        self.core_mut().change_members(voters);
    }

    fn takes_part(&self) -> bool {
        S::takes_part(self.core())
    }

    fn has_left_leader(&self) -> bool {
        S::has_left_leader(self.core())
    }

    fn committed(&self) -> u64 {
        S::committed(self.core())
    }

    fn act(&mut self, now: Time, chance: &mut Pcg32) {
        S::act(self.core_mut(), now, chance);
    }

    fn view_of(&self, message: &Message) -> Option<Term> {
        S::view_of(self.core(), (&**message as &dyn Any).downcast_ref().expect(ONE_PROTOCOL))
    }
}
