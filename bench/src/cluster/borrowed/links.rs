//! What happens to the links between a primary and its replicas during a measurement.
//!
//! A link may be back before the next question, and a replica need not be among the endpoints. So the counters of the primary count, too.

use std::collections::BTreeSet;
use std::fmt::Display;

use qlab_products::steward::Replication;

#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    /// The endpoints of the replicas that have said that they lost their link.
    cut_off: BTreeSet<String>,
    /// Whether a primary has had fewer replicas than before, or one of them has connected again.
    is_seen_by_primary: bool,
    /// The most copies of all data that a member has sent.
    full_copies: u64,
}

impl Links {
    /// Takes what a member said before the load, and what it says now.
    pub(super) fn note(&mut self, endpoint: impl Display, before: Replication, now: Replication) {
        if now.is_cut_off && !before.is_cut_off {
            self.cut_off.insert(endpoint.to_string());
        }
        let connects = now.connects.saturating_sub(before.connects);
        self.is_seen_by_primary |= now.replicas < before.replicas.saturating_add(connects);
        self.full_copies = self.full_copies.max(now.full_copies.saturating_sub(before.full_copies));
    }

    pub(super) fn has_lost_replica(&self) -> bool {
        self.is_seen_by_primary || !self.cut_off.is_empty()
    }

    /// The loss in a sentence.
    pub(super) fn loss(&self, system: &str) -> String {
        let copies = (self.full_copies > 0).then(|| format!("new copies of all data: {}", self.full_copies));
        let details = Vec::from_iter(self.cut_off.iter().cloned().chain(copies)).join("; ");
        let details = if details.is_empty() { details } else { format!(" ({details})") };
        format!(
            "a replica of {system} lost its link to the primary during the measurement{details}, so the metrics are partly those of \
             fewer replicas; the load may have overrun the primary's buffer for it"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_is_gone_or_back_was_lost_and_a_further_one_was_not() {
        let before = Replication { replicas: 1, connects: 5, ..Replication::default() };
        for (replicas, connects, is_cut_off, is_lost) in [
            (1, 5, false, false),
            (2, 6, false, false),
            (0, 5, false, true),
            (1, 6, false, true),
            (1, 5, true, true),
        ] {
            let (mut links, now) =
                (Links::default(), Replication { replicas, connects, is_cut_off, ..before });
            links.note("b:1", before, now);
            assert_eq!(
                (links.has_lost_replica(), links.loss("it").contains("b:1")),
                (is_lost, is_cut_off),
                "{now:?}"
            );
        }
    }
}
