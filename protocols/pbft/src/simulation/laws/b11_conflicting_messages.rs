//! B11: for each kind of message, view and sequence number, a correct replica sends only one digest, also across restarts.

use std::collections::HashMap;

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::{NodeId, Term};
use qlab_keys::Digest;

use crate::message::Message;

const LAW: &str = "B11 correct replicas never send conflicting messages";

/// The first version of each message that every replica sent.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    sent: HashMap<(NodeId, &'static str, u64, u64), Digest>,
}

impl Messages {
    pub(crate) fn check(&mut self, node: NodeId, message: &Message) -> Verdict {
        let (kind, view, seq, digest) = match message {
            Message::PrePrepare(it) => ("pre-prepare", it.view, it.seq.0, *it.requests.digest()),
            Message::Prepare { view, seq, digest, .. } => ("prepare", *view, seq.0, *digest),
            Message::Commit { view, seq, digest, .. } => ("commit", *view, seq.0, *digest),
            Message::Checkpoint { seq, digest, .. } => ("checkpoint", Term::ZERO, seq.0, *digest),
            Message::ViewChange(vote) if vote.voter == node => ("view-change", vote.view, 0, vote.digest()),
            // Also one that it forwards: it has entered the view with that message.
            Message::NewView(new_view) => ("new-view", new_view.view, 0, new_view.statement()),
            _ => return Ok(()),
        };
        let first = *self.sent.entry((node, kind, view.0, seq)).or_insert(digest);
        if first != digest {
            let what = format!(
                "{node} sends two versions of its {kind} in view {view} for {seq}: {first:?} and {digest:?}"
            );
            return broken(LAW, what);
        }
        Ok(())
    }
}
