//! The clients' part of a time without answers.
//!
//! It ends when a request first reaches a replica that answers it after the outage. It begins when that replica could have taken the
//! request: at its last election before, or else at its restart or the end of a fault, or else with the outage.
//!
//! If that replica is elected only after the request has arrived, the request has waited for the protocol,
//! and the clients have no part. The exception is a protocol whose backups suspect their primary only once
//! they have a request: there the clients' part comes before the view change.
//!
//! Requests are sampled, so the part can be too long by the time between two traced ones. A request that waits at one replica and is then
//! answered by another counts from its arrival at the second.

use qlab_loadgen::recorder::Silence;

use super::causes::Way;

/// When requests reached the replicas, and when those could serve, by this host machine's clock.
#[derive(Debug)]
pub(crate) struct Arrivals {
    pub(super) ways: Vec<Way>,
    pub(super) replicas: Vec<Life>,
    /// When each fault ended.
    pub(super) healed_ns: Vec<u64>,
    /// Whether replicas replace their leader only if a request waits.
    pub(super) do_elections_need_requests: bool,
}

/// A replica's process since its last start.
#[derive(Debug)]
pub(super) struct Life {
    pub(super) group: usize,
    pub(super) traced_since_ns: u64,
    pub(super) elections_ns: Vec<u64>,
}

impl Arrivals {
    /// The part of a silence that is due to the clients of some load generators; `None` if no request that waited in it was traced.
    pub(crate) fn client_ns(
        &self,
        Silence { time_ns: silence, group }: &Silence,
        has_generator: impl Fn(usize) -> bool,
    ) -> Option<u64> {
        let ends_it = |way: &&Way| {
            way.arrived_ns() < silence.end && silence.end <= way.completed_ns() && !way.is_superseded()
        };
        let is_of_group = |way: &&Way| group.is_none_or(|group| self.replicas[way.replica].group == group);
        let ways =
            self.ways.iter().filter(|way| has_generator(way.generator)).filter(is_of_group).filter(ends_it);
        // The moved arrival of a duplicate can lie before the election that its request has followed.
        let first = ways.min_by_key(|way| way.read_ns)?;
        let (life, arrived_ns) = (&self.replicas[first.replica], first.read_ns);
        let waited = silence.start..=arrived_ns;
        let last = |times_ns: &[u64]| times_ns.iter().copied().filter(|at_ns| waited.contains(at_ns)).max();
        let elected_ns = last(&life.elections_ns);
        let is_elected_later =
            life.elections_ns.iter().any(|at_ns| arrived_ns < *at_ns && *at_ns < silence.end);
        let has_caused_election = self.do_elections_need_requests && elected_ns.is_none();
        if is_elected_later && !has_caused_election {
            return Some(0);
        }
        let ready_ns = elected_ns.or(last(&self.healed_ns).max(last(&[life.traced_since_ns])));
        Some(arrived_ns.min(silence.end).saturating_sub(ready_ns.unwrap_or(silence.start)))
    }
}

#[cfg(test)]
mod tests {
    use qlab_host::trace::Passage;
    use qlab_loadgen::trace::Exchange;

    use super::*;

    fn way(passage: Passage, completed_ns: u64) -> Way {
        Way::new(0, &Exchange { intended_ns: 0, sent_ns: 0, resent_ns: 0, completed_ns }, 0, &passage)
    }

    /// A request arrives at this time, and is answered at 1,200.
    fn arrivals(arrived_ns: u64, elections_ns: &[u64], healed_ns: &[u64]) -> Arrivals {
        let at = |arrived_ns| Passage { arrived_ns, ..Passage::default() };
        Arrivals {
            ways: vec![way(at(50), 100), way(at(arrived_ns), 1_200)],
            replicas: vec![Life { group: 0, traced_since_ns: 0, elections_ns: elections_ns.to_vec() }],
            healed_ns: healed_ns.to_vec(),
            do_elections_need_requests: false,
        }
    }

    /// The clients' part of a silence from 100 to 1,000.
    fn client_ns(arrivals: Arrivals) -> Option<u64> {
        arrivals.client_ns(&Silence { time_ns: 100..1_000, group: None }, |_| true)
    }

    #[test]
    fn clients_are_charged_only_while_the_replica_could_have_taken_their_request() {
        let late = arrivals(900, &[20, 250, 300], &[600]);
        assert_eq!(client_ns(late), Some(600), "they find the new leader late");
        assert_eq!(client_ns(arrivals(400, &[950], &[])), Some(0), "their request waits for the election");
        assert_eq!(client_ns(arrivals(900, &[], &[850])), Some(50), "a majority was missing");
        assert_eq!(client_ns(arrivals(90, &[], &[])), Some(0), "the replica had the request all the time");
        assert_eq!(client_ns(arrivals(1_100, &[], &[])), None, "no traced request has waited");
    }

    #[test]
    fn clients_are_charged_until_their_request_causes_a_view_change() {
        let of_backup = |elections_ns| {
            client_ns(Arrivals { do_elections_need_requests: true, ..arrivals(400, elections_ns, &[]) })
        };
        assert_eq!(of_backup(&[950]), Some(300));
        assert_eq!(of_backup(&[200, 950]), Some(0), "the view change had begun without the request");
    }

    #[test]
    fn a_duplicate_that_outlasts_its_answer_does_not_hide_the_election() {
        // The new leader answers the old entry at 1,000, and orders the retry again until 1,100.
        let duplicate = way(Passage { arrived_ns: 960, journal_ns: 140, ..Passage::default() }, 1_000);
        let mut arrivals = arrivals(970, &[900, 950], &[]);
        arrivals.ways.push(duplicate);
        assert_eq!(client_ns(arrivals), Some(10));
    }
}
