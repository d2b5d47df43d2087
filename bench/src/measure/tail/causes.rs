//! Divides the time of a request among its causes.
//!
//! In each stage, the request depends on certain processes. Their stalls at that time explain the part of the stage that they cover.
//! Where stalls overlap, a fixed order decides: a sync that lasts long because its thread has no processor counts for the
//! processor. What no stall explains counts for the stage's own resource.
//!
//! While a datagram is on its way, no stall delays it. So stalls explain only the part of a stage that exceeds its [`Flight`] time.
//!
//! Stalls below 0.1 ms and bursts below 0.5 ms count as `network`. So do ordinary syncs of peers in runs of minutes, because a process
//! keeps its 32,768 longest stalls. Waits for a processor are placed to within 4 ms.
//!
//! A pause of a host machine comes before all stalls of its processes, because it lengthens whatever it interrupts.
//!
//! If several replicas receive a request, its stages are those of the first one that answers. The wait for further answers counts as
//! `network`.
//!
//! The record does not say which peers formed a quorum. The analysis takes the peers that stalled least. That is wrong for a peer that is
//! cut off, that a thrifty leader leaves out, or whose sync outlasts the record. For `dynamo`, the quorum is the larger of R and W.
//!
//! The round trips between real host machines are not known, so a stall during one of them counts as its cause.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use qlab_host::trace::Passage;
use qlab_loadgen::trace::Exchange;
use qlab_probes::pauses::Pause;
use qlab_report::format::tail::{Cause, Stages};
use qlab_trace::{Stall, StallKind};

use super::distances::Flight;

/// Syncs of one replica that a request can wait for in one stage: the one in progress, and its own. A journal that syncs all the time
/// is not the cause of a long wait for something else.
const AWAITED_SYNCS: usize = 2;

/// The stalls in which a replica's main thread does nothing for a request, in the order in which they explain a wait.
const OF_MAIN_THREAD: &[StallKind] =
    &[StallKind::Snapshot, StallKind::Processor, StallKind::Work, StallKind::BlockingSync];
/// The same for a request that waits for the replica's journal.
const OF_JOURNAL: &[StallKind] = &[
    StallKind::Snapshot,
    StallKind::Processor,
    StallKind::JournalProcessor,
    StallKind::Work,
    StallKind::BlockingSync,
    StallKind::Sync,
];

/// The times of a traced request, by this host machine's clock.
#[derive(Clone, Debug)]
pub(super) struct Way {
    pub(super) generator: usize,
    /// Place of the replica that answered it.
    pub(super) replica: usize,
    resent_ns: u64,
    /// The arrival as the replica has stamped it, which [`new`](Self::new) never moves to an earlier time.
    pub(super) read_ns: u64,
    /// Intended start, first send, arrival, the ends of batch, journal, quorum and execution, and the answer's arrival.
    at_ns: [u64; 8],
}

impl Way {
    /// The arrival is moved so that the passage lies between the send and the answer. If a client has counted the answers of other
    /// replicas first, the passage is cut off.
    pub(super) fn new(generator: usize, exchange: &Exchange, replica: usize, passage: &Passage) -> Self {
        let Exchange { intended_ns, sent_ns, resent_ns, completed_ns } = *exchange;
        let lengths_ns = [passage.batch_ns, passage.journal_ns, passage.quorum_ns, passage.execution_ns];
        let latest_ns = completed_ns.saturating_sub(lengths_ns.iter().sum());
        let arrived_ns = passage.arrived_ns.min(latest_ns).max(sent_ns);
        let mut at_ns = [intended_ns.min(sent_ns), sent_ns, arrived_ns, 0, 0, 0, 0, completed_ns];
        for (stage, length_ns) in (3..).zip(lengths_ns) {
            at_ns[stage] = completed_ns.min(at_ns[stage - 1] + length_ns);
        }
        Self { generator, replica, resent_ns, read_ns: passage.arrived_ns.max(sent_ns), at_ns }
    }

    pub(super) const fn response_ns(&self) -> u64 {
        self.at_ns[7] - self.at_ns[0]
    }

    pub(super) const fn arrived_ns(&self) -> u64 {
        self.at_ns[2]
    }

    pub(super) const fn completed_ns(&self) -> u64 {
        self.at_ns[7]
    }

    /// Whether the client sent the request again after this replica had answered it, as it does to have an unordered read ordered.
    pub(super) const fn is_superseded(&self) -> bool {
        self.at_ns[6] < self.resent_ns
    }

    pub(super) fn stages(&self) -> Stages {
        let [generator, there, batch, journal, quorum, execution, back] =
            self.spans().map(|it| it.end - it.start);
        Stages { generator, network: there + back, batch, journal, quorum, execution }
    }

    fn spans(&self) -> [Range<u64>; 7] {
        std::array::from_fn(|stage| self.at_ns[stage]..self.at_ns[stage + 1])
    }
}

/// The stalls of one process by kind, each kind in the order of their ends.
#[derive(Debug, Default)]
pub(super) struct Timeline(BTreeMap<StallKind, Vec<Range<u64>>>);

impl Timeline {
    /// The stalls of a process whose clock is `ahead_ns` ahead, and the pauses of its host machine, which are converted already.
    pub(super) fn new<'a>(stalls: impl Iterator<Item = &'a Stall>, ahead_ns: u64, pauses: &[Pause]) -> Self {
        let mut timeline = Self([(StallKind::Pause, pauses.to_vec())].into());
        for stall in stalls {
            let end_ns = stall.end_ns.wrapping_sub(ahead_ns);
            timeline.0.entry(stall.kind).or_default().push(end_ns.saturating_sub(stall.length_ns)..end_ns);
        }
        timeline
    }

    /// The parts of `span` that stalls of this kind explain.
    fn within(&self, kind: StallKind, span: &Range<u64>) -> Vec<Range<u64>> {
        let all = self.0.get(&kind).map_or(&[][..], Vec::as_slice);
        let from = &all[all.partition_point(|stall| stall.end <= span.start)..];
        let overlapping = from.iter().take_while(|stall| stall.start < span.end);
        let mut parts: Vec<_> =
            overlapping.map(|stall| stall.start.max(span.start)..stall.end.min(span.end)).collect();
        if let StallKind::Sync | StallKind::BlockingSync = kind {
            parts.sort_by_key(|part| Reverse(part.end - part.start));
            parts.truncate(AWAITED_SYNCS);
        }
        parts
    }
}

fn length_ns(parts: &[Range<u64>]) -> u64 {
    parts.iter().map(|part| part.end - part.start).sum()
}

/// Takes the time of `stall` out of `parts`.
fn cut_out(parts: &mut Vec<Range<u64>>, stall: &Range<u64>) {
    let around =
        |part: &Range<u64>| [part.start..part.end.min(stall.start), part.start.max(stall.end)..part.end];
    *parts = parts.iter().flat_map(around).filter(|part| !part.is_empty()).collect();
}

/// The stalls of all processes of a measurement.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) generators: Vec<Timeline>,
    pub(super) replicas: Vec<Timeline>,
    pub(super) elections_ns: Vec<u64>,
    pub(super) awaited_peers: usize,
    pub(super) are_answers_counted: bool,
}

impl Cluster {
    /// Adds the time of a request to its causes, which are in the order of [`Cause::ALL`].
    pub(super) fn blame(&self, way: &Way, flight: Flight, times_ns: &mut [u64; Cause::ALL.len()]) {
        let [late, there, batch, journal, quorum, execution, back] = way.spans();
        let (client, own) = (&self.generators[way.generator], &self.replicas[way.replica]);
        let last_election =
            |span: Range<u64>| self.elections_ns.iter().copied().filter(|at_ns| span.contains(at_ns)).max();
        let (elected_ns, has_later_election) =
            (last_election(late.start..there.end), last_election(there.end..back.end).is_some());
        let mut divide =
            |span: &Range<u64>, flight_ns: u64, suspects: &[(&Timeline, &[StallKind])], rest: Cause| {
                let mut unexplained_ns = (span.end - span.start).saturating_sub(flight_ns);
                times_ns[Cause::Network as usize] += span.end - span.start - unexplained_ns;
                let paused = suspects.iter().map(|(it, _)| (*it, StallKind::Pause));
                let suspects =
                    suspects.iter().flat_map(|(it, kinds)| kinds.iter().map(move |kind| (*it, *kind)));
                let mut left = vec![span.clone()];
                for (timeline, kind) in paused.chain(suspects) {
                    let before_ns = length_ns(&left);
                    timeline.within(kind, span).iter().for_each(|stall| cut_out(&mut left, stall));
                    let explained_ns = unexplained_ns.min(before_ns - length_ns(&left));
                    times_ns[cause(kind) as usize] += explained_ns;
                    unexplained_ns -= explained_ns;
                }
                times_ns[rest as usize] += unexplained_ns;
            };
        let (held, waits) = ((own, &[StallKind::Backlog][..]), (client, &[StallKind::Processor][..]));
        let network = if has_later_election { Cause::Election } else { Cause::Network };
        let unless_searching =
            |cause| if elected_ns.is_some() || has_later_election { Cause::Retry } else { cause };
        // An election explains the time before the arrival only until its own end. The rest is the client's search for the leader.
        let mut before_arrival =
            |span: Range<u64>, flight_ns, suspects: &[(&Timeline, &[StallKind])], rest| {
                let split_ns = elected_ns.map_or(span.start, |at_ns| at_ns.clamp(span.start, span.end));
                divide(&(span.start..split_ns), 0, suspects, Cause::Election);
                divide(&(split_ns..span.end), flight_ns, suspects, unless_searching(rest));
            };
        before_arrival(late, 0, &[held, waits], Cause::Processor);
        // If the replica has read an earlier copy, the later ones did not delay the answer.
        let last_sent_ns =
            if way.resent_ns < there.end { way.resent_ns.max(there.start) } else { there.start };
        before_arrival(there.start..last_sent_ns, 0, &[(client, &[])], Cause::Retry);
        before_arrival(
            last_sent_ns..there.end,
            flight.there_ns,
            &[held, (own, OF_MAIN_THREAD), waits],
            Cause::Network,
        );
        // An entry waits for room in a window: for the quorum of earlier entries, or for the leader's own disk.
        let peer = |span| (self.awaited_peer(way.replica, span).unwrap_or(own), OF_JOURNAL);
        divide(
            &batch,
            if own.within(StallKind::Snapshot, &batch).is_empty() { flight.quorum_ns } else { 0 },
            &[(own, OF_MAIN_THREAD), peer(&batch), (own, &[StallKind::Sync])],
            network,
        );
        // A read may wait for the round trip in progress, and then for its own.
        let is_read = batch.is_empty() && journal.is_empty();
        // Only whole round trips count. The first may begin while the replica's own record is synced.
        let fitting = (quorum.end - journal.start).checked_div(flight.quorum_ns).unwrap_or_default();
        let round_trips_ns = fitting.min(flight.round_trips + u64::from(is_read)) * flight.quorum_ns;
        divide(
            &journal,
            round_trips_ns.saturating_sub(quorum.end - quorum.start),
            &[(own, OF_JOURNAL)],
            Cause::Disk,
        );
        divide(
            &quorum,
            round_trips_ns,
            &[(own, OF_MAIN_THREAD), peer(&quorum), (own, &[StallKind::Sync])],
            network,
        );
        divide(&execution, 0, &[(own, &[StallKind::Snapshot])], Cause::Processor);
        let others = self.are_answers_counted.then(|| peer(&back));
        divide(
            &back,
            flight.back_ns,
            &Vec::from_iter([waits, (own, &[StallKind::Processor][..])].into_iter().chain(others)),
            network,
        );
    }

    /// The peer that completes the quorum of a replica, if those with the least stalls in `span` answer first.
    fn awaited_peer(&self, replica: usize, span: &Range<u64>) -> Option<&Timeline> {
        let peers = self.replicas.iter().enumerate().filter(|(place, _)| *place != replica);
        let mut peers: Vec<&Timeline> = peers.map(|(_, peer)| peer).collect();
        peers.sort_by_cached_key(|peer| {
            OF_JOURNAL
                .iter()
                .chain(&[StallKind::Pause])
                .map(|kind| length_ns(&peer.within(*kind, span)))
                .sum::<u64>()
        });
        peers.into_iter().take(self.awaited_peers).next_back()
    }
}

const fn cause(kind: StallKind) -> Cause {
    match kind {
        StallKind::Processor | StallKind::JournalProcessor | StallKind::Work => Cause::Processor,
        StallKind::Pause => Cause::Pause,
        StallKind::Sync | StallKind::BlockingSync => Cause::Disk,
        StallKind::Snapshot => Cause::Snapshot,
        StallKind::Backlog => Cause::Backlog,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The causes of a request that arrives at replica 0 at 10, waits for its quorum until 90, and is back at 100.
    fn blamed(stalls: [&[(StallKind, u64, u64)]; 3], elections_ns: &[u64]) -> Vec<(Cause, u64)> {
        blamed_at(Flight::default(), stalls, elections_ns)
    }

    fn blamed_at(
        flight: Flight,
        stalls: [&[(StallKind, u64, u64)]; 3],
        elections_ns: &[u64],
    ) -> Vec<(Cause, u64)> {
        let timeline = |stalls: &[(StallKind, u64, u64)]| {
            let stall = |&(kind, start_ns, end_ns)| Stall { kind, end_ns, length_ns: end_ns - start_ns };
            Timeline::new(stalls.iter().map(stall).collect::<Vec<_>>().iter(), 0, &[])
        };
        let cluster = Cluster {
            generators: vec![Timeline::default()],
            replicas: stalls.map(timeline).into(),
            elections_ns: elections_ns.to_vec(),
            awaited_peers: 1,
            are_answers_counted: false,
        };
        let exchange = Exchange { intended_ns: 0, sent_ns: 0, resent_ns: 0, completed_ns: 100 };
        let way = Way::new(0, &exchange, 0, &Passage { arrived_ns: 10, quorum_ns: 80, ..Passage::default() });
        let mut times_ns = [0; Cause::ALL.len()];
        cluster.blame(&way, flight, &mut times_ns);
        Cause::ALL.iter().map(|(cause, _)| *cause).zip(times_ns).filter(|(_, ns)| *ns > 0).collect()
    }

    #[test]
    fn a_slow_disk_is_the_cause_only_if_the_quorum_needs_it() {
        let slow: &[_] = &[(StallKind::Sync, 20, 80)];
        assert_eq!(blamed([&[], slow, &[]], &[]), [(Cause::Network, 100)]);
        assert_eq!(blamed([&[], slow, slow], &[]), [(Cause::Disk, 60), (Cause::Network, 40)]);
    }

    #[test]
    fn quick_syncs_all_the_time_do_not_explain_a_long_wait() {
        let busy: Vec<_> = (0..50).map(|at| (StallKind::Sync, 2 * at, 2 * at + 2)).collect();
        assert_eq!(blamed([&[], &busy, &busy], &[]), [(Cause::Disk, 4), (Cause::Network, 96)]);
    }

    #[test]
    fn a_sync_without_a_processor_counts_for_the_processor() {
        let starved: &[_] = &[(StallKind::Sync, 10, 50), (StallKind::JournalProcessor, 15, 50)];
        let expected = [(Cause::Disk, 5), (Cause::Network, 60), (Cause::Processor, 35)];
        assert_eq!(blamed([&[], starved, starved], &[]), expected);
    }

    #[test]
    fn a_pause_takes_its_time_from_the_stall_that_it_interrupts_unless_the_quorum_does_without_that_host() {
        let paused: &[_] = &[(StallKind::Sync, 20, 80), (StallKind::Pause, 25, 75)];
        assert_eq!(blamed([paused; 3], &[]), [(Cause::Disk, 10), (Cause::Network, 40), (Cause::Pause, 50)]);
        assert_eq!(blamed([&[], &paused[1..], &[]], &[]), [(Cause::Network, 100)]);
    }

    #[test]
    fn a_busy_processor_explains_only_the_time_beyond_the_round_trips() {
        let busy: &[_] = &[(StallKind::Processor, 0, 100)];
        let at = |quorum_ns| {
            blamed_at(Flight { there_ns: 10, back_ns: 10, quorum_ns, round_trips: 1 }, [busy; 3], &[])
        };
        assert_eq!(at(65), [(Cause::Network, 85), (Cause::Processor, 15)]);
        assert_eq!(at(90), [(Cause::Network, 20), (Cause::Processor, 80)], "it has not waited for a quorum");
    }

    #[test]
    fn an_election_takes_what_no_stall_explains() {
        let snapshot: &[_] = &[(StallKind::Snapshot, 0, 30)];
        assert_eq!(blamed([snapshot, &[], &[]], &[50]), [(Cause::Snapshot, 30), (Cause::Election, 70)]);
    }

    #[test]
    fn an_election_does_not_explain_the_search_for_its_winner() {
        assert_eq!(blamed([&[]; 3], &[3]), [(Cause::Network, 90), (Cause::Election, 3), (Cause::Retry, 7)]);
    }

    #[test]
    fn the_stages_add_up_although_the_clocks_differ() {
        let exchange = Exchange { intended_ns: 0, sent_ns: 5, resent_ns: 5, completed_ns: 100 };
        for (arrived_ns, journal_ns) in [(0, 50), (90, 50), (10, 500)] {
            let way = Way::new(0, &exchange, 0, &Passage { arrived_ns, journal_ns, ..Passage::default() });
            let journal = journal_ns.min(95);
            assert_eq!(
                way.stages(),
                Stages { generator: 5, network: 95 - journal, journal, ..Stages::default() }
            );
        }
    }
}
