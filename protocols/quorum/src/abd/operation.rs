//! The state of an operation in progress.

use bytes::Bytes;
use qlab_kernel::{NodeSet, Outcome, ReplyBody, command};
use qlab_parts::own_sessions::Client;

use super::tag::{Tag, Version};

/// An operation whose client waits for the answer.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) client: Client,
    pub(crate) key: Bytes,
    pub(crate) kind: CommandKind,
    pub(crate) phase: Phase,
}

/// The kind of command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandKind {
    Get,
    Put,
    Delete,
}

#[derive(Clone, Debug)]
pub(crate) enum Phase {
    /// First phase of a write: `value` will be stored with a tag above `highest`, the highest one reported so far.
    AskingTag { value: Option<Bytes>, answered: NodeSet, highest: Tag },
    /// First phase of a read: `highest` is the latest version reported so far, and `holders` are the replicas that hold it.
    Asking { answered: NodeSet, highest: Version, holders: NodeSet },
    /// First phase of a read whose coordinator has the large version `own`: no tag reported so far is higher, and `holders` have this one.
    Comparing { own: Version, answered: NodeSet, holders: NodeSet },
    /// Second phase: the replicas in `stored` hold the version or a later one.
    Storing { version: Version, stored: NodeSet },
}

impl Phase {
    /// Replicas that need not be asked again in this phase.
    pub(crate) const fn answered(&self) -> NodeSet {
        match self {
            Self::AskingTag { answered, .. }
            | Self::Asking { answered, .. }
            | Self::Comparing { answered, .. } => *answered,
            Self::Storing { stored, .. } => *stored,
        }
    }
}

impl CommandKind {
    /// A put, or a deletion without a value.
    pub(crate) const fn of_write(value: Option<&[u8]>) -> Self {
        if value.is_some() { Self::Put } else { Self::Delete }
    }

    /// The reply to the client: the value that was read, or the outcome of the write.
    pub(crate) fn answer(self, version: Version) -> ReplyBody {
        match (self, version.value) {
            (Self::Get, Some(value)) => ReplyBody::Found { status: command::FOUND, value },
            (Self::Get, None) => ReplyBody::Found { status: command::ABSENT, value: Bytes::new() },
            (Self::Put | Self::Delete, _) => ReplyBody::Written(self.outcome()),
        }
    }

    /// The outcome of a completed write.
    pub(crate) const fn outcome(self) -> Outcome {
        Outcome::of(match self {
            Self::Delete => command::DELETED,
            Self::Get | Self::Put => command::STORED,
        })
    }
}
