//! Replies of a replica's acceptor to its own proposer. They wait for the disk, like replies to other replicas.

use std::collections::VecDeque;

use qlab_kernel::Lsn;

use crate::registers::Place;

/// Replies to this replica's own proposer that it has not received yet.
#[derive(Clone, Debug)]
pub(crate) struct OwnReplies<S> {
    /// Replies whose records are not written yet.
    new: Vec<(Place, S)>,
    /// The others, each with the record that must be durable first.
    written: VecDeque<(Lsn, Place, S)>,
}

impl<S> Default for OwnReplies<S> {
    fn default() -> Self {
        Self { new: Vec::new(), written: VecDeque::new() }
    }
}

impl<S> OwnReplies<S> {
    pub(crate) fn add(&mut self, place: Place, step: S) {
        self.new.push((place, step));
    }

    /// Adds a reply that depends only on durable records. It overtakes the others.
    pub(crate) fn add_durable(&mut self, place: Place, step: S) {
        self.written.push_front((Lsn::ZERO, place, step));
    }

    /// The records that the new replies depend on are written, the last one as `last`.
    pub(crate) fn wrote(&mut self, last: Lsn) {
        self.written.extend(self.new.drain(..).map(|(place, step)| (last, place, step)));
    }

    /// Takes the next reply if its records are durable.
    pub(crate) fn take(&mut self, durable: Lsn) -> Option<(Place, S)> {
        self.written.pop_front_if(|(lsn, _, _)| *lsn <= durable).map(|(_, place, step)| (place, step))
    }

    /// The replies whose records are written, each with the last of these records.
    pub(crate) fn written(&self) -> impl Iterator<Item = &(Lsn, Place, S)> {
        self.written.iter()
    }

    /// Panics unless every reply is on its way: its records are written, and not all of them are durable.
    pub(crate) fn check(&self, durable: Lsn) {
        assert!(self.new.is_empty(), "the records of new replies must be written in the same burst");
        let is_waiting = self.written.front().is_none_or(|(lsn, _, _)| *lsn > durable);
        assert!(is_waiting, "a reply whose records are durable was not handled");
    }
}
