//! Messages in flight, and the links that are cut.

use std::collections::BTreeSet;

use qlab_kernel::{NodeId, NodeSet};

use super::command::Links;

/// Largest number of messages in flight.
pub(crate) const MESSAGES_MAX: usize = 10_000;

/// A message in flight.
#[derive(Clone, Debug)]
pub(crate) struct Envelope<M> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// It is not delivered until it is released.
    pub(crate) is_held: bool,
    pub(crate) message: M,
}

/// Everything in flight, in the order sent.
#[derive(Debug)]
pub(crate) struct InFlight<M> {
    envelopes: Vec<Envelope<M>>,
    cut: BTreeSet<(NodeId, NodeId)>,
}

impl<M> Default for InFlight<M> {
    fn default() -> Self {
        Self { envelopes: Vec::new(), cut: BTreeSet::new() }
    }
}

impl<M: Clone> InFlight<M> {
    /// Puts a message at the end, unless its link is cut.
    pub(crate) fn send(&mut self, from: NodeId, to: NodeId, message: M) {
        if !self.cut.contains(&(from, to)) {
            self.envelopes.push(Envelope { from, to, is_held: false, message });
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Envelope<M>> {
        self.envelopes.iter()
    }

    /// Whether more messages are in flight than a scenario may have.
    pub(crate) const fn exceeds_limit(&self) -> bool {
        self.envelopes.len() > MESSAGES_MAX
    }

    /// Removes the selected messages.
    pub(crate) fn take(&mut self, selects: impl Fn(&Envelope<M>) -> bool) -> Vec<Envelope<M>> {
        self.envelopes.extract_if(.., |envelope| selects(envelope)).collect()
    }

    /// Adds a held copy of each selected message at the end. Returns the number of copies.
    pub(crate) fn duplicate(&mut self, selects: impl Fn(&Envelope<M>) -> bool) -> usize {
        let copies: Vec<_> = self.envelopes.iter().filter(|envelope| selects(envelope)).cloned().collect();
        let count = copies.len();
        self.envelopes.extend(copies.into_iter().map(|copy| Envelope { is_held: true, ..copy }));
        count
    }

    /// Holds the selected messages, or releases them. Returns how many changed.
    pub(crate) fn hold(&mut self, is_held: bool, selects: impl Fn(&Envelope<M>) -> bool) -> usize {
        let mut count = 0;
        for envelope in
            self.envelopes.iter_mut().filter(|envelope| selects(envelope) && envelope.is_held != is_held)
        {
            envelope.is_held = is_held;
            count += 1;
        }
        self.drop_messages_on_cut_links();
        count
    }

    /// Cuts the selected links between these replicas.
    pub(crate) fn cut(&mut self, nodes: NodeSet, links: impl Fn(NodeId, NodeId) -> bool) {
        let pairs = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (from, to)));
        self.cut.extend(pairs.filter(|(from, to)| links(*from, *to)));
        self.drop_messages_on_cut_links();
    }

    pub(crate) fn mend(&mut self, links: &Links) {
        self.cut.retain(|(from, to)| !links.contain(*from, *to));
    }

    fn drop_messages_on_cut_links(&mut self) {
        let cut = &self.cut;
        self.envelopes.retain(|envelope| envelope.is_held || !cut.contains(&(envelope.from, envelope.to)));
    }
}
