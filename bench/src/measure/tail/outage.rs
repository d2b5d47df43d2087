//! The clients' part of a time without answers.
//!
//! It ends when a request first reaches a replica that answers it after the outage. It begins when that replica could have taken the
//! request: at its last election before, or else at its restart or the end of a fault, or else with the outage.
//!
//! Requests are sampled, so the part can be too long by the time between two traced ones. A request that waits at one replica and is then
//! answered by another counts from its arrival at the second.

use qlab_loadgen::internal::Silence;

use super::causes::Way;

/// When requests reached the replicas, and when those could serve, by this host machine's clock.
#[derive(Debug)]
pub(crate) struct Arrivals {
    pub(super) ways: Vec<Way>,
    pub(super) replicas: Vec<Life>,
    /// When each fault ended.
    pub(super) healed_ns: Vec<u64>,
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
        let ends_it = |way: &&Way| way.arrived_ns() < silence.end && silence.end <= way.completed_ns();
        let is_of_group = |way: &&Way| group.is_none_or(|group| self.replicas[way.replica].group == group);
        let ways =
            self.ways.iter().filter(|way| has_generator(way.generator)).filter(is_of_group).filter(ends_it);
        let first = ways.min_by_key(|way| way.arrived_ns())?;
        let (waited, life) = (silence.start..=first.arrived_ns(), &self.replicas[first.replica]);
        let last = |times_ns: &[u64]| times_ns.iter().copied().filter(|at_ns| waited.contains(at_ns)).max();
        let ready_ns = last(&life.elections_ns).or(last(&self.healed_ns).max(last(&[life.traced_since_ns])));
        Some(first.arrived_ns().saturating_sub(ready_ns.unwrap_or(silence.start)))
    }
}

#[cfg(test)]
mod tests {
    use qlab_host::trace::Passage;
    use qlab_loadgen::trace::Exchange;

    use super::*;

    /// The clients' part of a silence from 100 to 1,000.
    fn client_ns(arrived_ns: u64, elections_ns: &[u64], healed_ns: &[u64]) -> Option<u64> {
        let way = |arrived_ns, completed_ns| {
            let exchange = Exchange { intended_ns: 0, sent_ns: 0, resent_ns: 0, completed_ns };
            Way::new(0, &exchange, 0, &Passage { arrived_ns, ..Passage::default() })
        };
        let arrivals = Arrivals {
            ways: vec![way(50, 100), way(arrived_ns, 1_200)],
            replicas: vec![Life { group: 0, traced_since_ns: 0, elections_ns: elections_ns.to_vec() }],
            healed_ns: healed_ns.to_vec(),
        };
        arrivals.client_ns(&Silence { time_ns: 100..1_000, group: None }, |_| true)
    }

    #[test]
    fn clients_are_charged_only_while_the_replica_could_have_taken_their_request() {
        assert_eq!(client_ns(900, &[20, 250, 300], &[600]), Some(600), "they find the new leader late");
        assert_eq!(client_ns(400, &[950], &[]), Some(300), "their request causes the view change");
        assert_eq!(client_ns(900, &[], &[850]), Some(50), "a majority was missing");
        assert_eq!(client_ns(90, &[], &[]), Some(0), "the replica had the request all the time");
        assert_eq!(client_ns(1_100, &[], &[]), None, "no traced request has waited");
    }
}
