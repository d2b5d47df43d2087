//! Commands on the same register that wait for an answer.

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_parts::own_sessions::Client;
use smallvec::SmallVec;

use super::State;
use super::change::CHANGE_COMMANDS_MAX;
use crate::Ballot;

const CHANGE_COMMANDS_KNOB: Knob = Knob { usual: CHANGE_COMMANDS_MAX, tiny: 2 };

/// Commands on the same register that wait for an answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Commands {
    /// The commands, in order of arrival.
    pub(crate) waiting: SmallVec<[Waiting; 1]>,
    /// Number of commands, from the first on, that the question or the change in progress answers. Later ones wait for the next.
    pub(crate) covered: usize,
    /// The change in progress: the ballot in which it was first proposed. It stays the same until it is chosen.
    pub(crate) change: Option<Ballot>,
}

/// A command that waits for an answer.
#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    pub(crate) client: Client,
    /// The encoded command, which is well-formed; `None` for a read.
    pub(crate) write: Option<Bytes>,
}

impl Commands {
    /// Removes the first `count` commands.
    pub(crate) fn take(&mut self, count: usize) -> SmallVec<[Waiting; 1]> {
        if count == self.waiting.len() {
            std::mem::take(&mut self.waiting)
        } else {
            self.waiting.drain(..count).collect()
        }
    }

    /// The state to propose in `ballot`, on top of `base`. The first proposal fixes the commands of the change: a later one must not
    /// have other commands, because the first may have been accepted.
    pub(crate) fn change(&mut self, ballot: Ballot, base: State) -> State {
        if self.change.is_none() {
            self.covered = self.waiting.len().min(CHANGE_COMMANDS_KNOB.get());
        }
        let change = *self.change.get_or_insert(ballot);
        base.with(change, self.waiting.iter().take(self.covered).map(|waiting| waiting.write.as_ref()))
    }
}
