//! Explains the latency of a measurement: joins the traces of the load generators with those of the replicas.
//!
//! The stages of a request come from two clocks, each of which only measures lengths, so they need no synchronisation. Its `causes`
//! come from the stalls of all processes at that time.
//!
//! Load generators and replicas trace the same sample of up to 32,768 reads and writes. Tracing adds nothing to any message.

mod causes;
mod distances;
mod outage;

use std::collections::HashMap;

use hdrhistogram::Histogram;
use qlab_host::trace::{Passage, Trace as ReplicaTrace};
use qlab_loadgen::trace::{Exchange, PARTS, Trace as GeneratorTrace};
use qlab_loadgen::window::Window;
use qlab_probes::pauses::Pause;
use qlab_report::format::course::{Course, Mark, MarkKind, ReplicaTimes};
use qlab_report::format::quantiles::is_known;
use qlab_report::format::tail::{Cause, Shares, Stages, Tail};
use qlab_trace::{CommandId, StallKind};

use self::causes::{Cluster, Timeline, Way};
pub use self::distances::Distances;
use self::outage::{Arrivals, Life};

/// Most marks of one kind in a course; the longest are kept.
const MARKS_MAX: usize = 12;
/// Shortest sync that is marked, and how many median syncs of its replica it must last.
const SLOW_SYNC_NS_MIN: u64 = 1_000_000;
const SLOW_SYNC_MEDIANS: u64 = 4;

/// The trace of a replica, and how far its clock is ahead of this host machine's. The difference wraps if it is behind.
pub struct Traced {
    /// Number of the replica.
    pub node: usize,
    /// Number of the group.
    pub group: usize,
    /// Its trace.
    pub trace: ReplicaTrace,
    /// The advantage of its clock.
    pub ahead_ns: u64,
    /// The pauses of its host machine, by this one's clock.
    pub pauses: Vec<Pause>,
}

/// All that is needed to explain a latency.
pub struct Traces<'a> {
    /// The measured window, by this host machine's clock.
    pub window: Window,
    /// The response times of all operations.
    pub response_ns: &'a Histogram<u64>,
    /// Those of the load generators.
    pub generators: &'a [GeneratorTrace],
    /// Those of the processes that ran at the end, group after group.
    pub replicas: &'a [Traced],
    /// When each fault ended.
    pub(crate) healed_ns: Vec<u64>,
    /// Whether replicas replace their leader only if a request waits.
    pub(crate) do_elections_need_requests: bool,
    /// Number of peers that a replica waits for before it answers.
    pub awaited_peers: usize,
    /// The times that datagrams take in any case.
    pub distances: &'a Distances,
    /// Whether a client waits for the answers of several replicas.
    pub are_answers_counted: bool,
    /// The pauses of each load generator's host machine, by this one's clock.
    pub generator_pauses: Vec<Vec<Pause>>,
}

/// The explanation.
pub struct Explained {
    /// The figures of the row; `None` if too few requests were traced.
    pub tail: Option<Tail>,
    /// What happened when, without the names of its row.
    pub course: Course,
    /// For the parts of outages.
    pub(crate) arrivals: Arrivals,
}

impl Traces<'_> {
    /// Explains the latency.
    pub fn explain(&self) -> Explained {
        let slowest = |part: usize| self.generators.iter().map(|trace| trace.slowest_ns[part] / 1000).max();
        let course = Course {
            slowest_us: (0..PARTS).map(|part| slowest(part).unwrap_or_default()).collect(),
            replicas: self.times(),
            marks: self.marks(),
            ..Course::default()
        };
        let life = |replica: &Traced| Life {
            group: replica.group,
            traced_since_ns: replica.trace.since_ns.wrapping_sub(replica.ahead_ns),
            elections_ns: elections_ns(replica).collect(),
        };
        let arrivals = Arrivals {
            ways: self.ways(),
            replicas: self.replicas.iter().map(life).collect(),
            healed_ns: self.healed_ns.clone(),
            do_elections_need_requests: self.do_elections_need_requests,
        };
        Explained { tail: self.tail(&arrivals.ways), course, arrivals }
    }

    fn tail(&self, ways: &[Way]) -> Option<Tail> {
        if !is_known(self.response_ns.len(), 990) {
            return None;
        }
        let at = |quantile| self.response_ns.value_at_quantile(quantile);
        let from = |quantile| self.response_ns.lowest_equivalent(at(quantile));
        let (p50, p99) = (at(0.5), from(0.99));
        // Requests of other ranks or other lengths may differ in kind: half of them may be reads, or have met a fault.
        let (ranks, lengths) = (from(0.45)..=at(0.55), p50 - p50 / 10..=p50 + p50 / 10);
        let is_median =
            |way: &&Way| ranks.contains(&way.response_ns()) && lengths.contains(&way.response_ns());
        let median: Vec<&Way> = ways.iter().filter(is_median).collect();
        let slowest: Vec<&Way> = ways.iter().filter(|way| way.response_ns() >= p99).collect();
        let (mut times_ns, mut first) = ([0; Cause::ALL.len()], 0);
        for group in self.replicas.chunk_by(|a, b| a.group == b.group) {
            let (cluster, places) = (self.cluster(group), first..first + group.len());
            for mut way in
                slowest.iter().filter(|way| places.contains(&way.replica)).map(|way| (*way).clone())
            {
                way.replica -= first;
                let flight = self.distances.flight(way.generator, group[way.replica].node, way.arrived_ns());
                cluster.blame(&way, flight, &mut times_ns);
            }
            first = places.end;
        }
        Some(Tail {
            traced: ways.len() as u64,
            median_ns: mean_stages(&median)?,
            slowest_ns: mean_stages(&slowest)?,
            slowest_mean_ns: mean_from(self.response_ns, p99),
            shares: Shares::of(times_ns),
        })
    }

    /// The requests that both a load generator and a replica have traced. If several replicas have, the first answer counts.
    fn ways(&self) -> Vec<Way> {
        let of_generators = self.generators.iter().map(|trace| trace.exchanges.halvings());
        let of_replicas = self.replicas.iter().map(|replica| replica.trace.passages.halvings());
        let halvings = of_generators.chain(of_replicas).max().unwrap_or_default();
        let answered_ns = |it: &Passage| it.arrived_ns + it.batch_ns + it.journal_ns + it.quorum_ns;
        let mut passages: HashMap<CommandId, (usize, Passage)> = HashMap::new();
        for (place, Traced { trace, ahead_ns, .. }) in self.replicas.iter().enumerate() {
            for (command, passage) in trace.passages.commands().iter().filter(|it| it.0.survives(halvings)) {
                let passage = Passage { arrived_ns: passage.arrived_ns.wrapping_sub(*ahead_ns), ..*passage };
                let first = passages.entry(*command).or_insert((place, passage));
                if answered_ns(&passage) < answered_ns(&first.1) {
                    *first = (place, passage);
                }
            }
        }
        let mut ways = Vec::new();
        for (generator, trace) in self.generators.iter().enumerate() {
            let here = |there_ns: u64| there_ns.wrapping_sub(self.ahead_ns(trace));
            for (command, exchange) in trace.exchanges.commands() {
                let Some((replica, passage)) = passages.get(command) else { continue };
                let Exchange { intended_ns, sent_ns, resent_ns, completed_ns } = *exchange;
                let [intended_ns, sent_ns, resent_ns, completed_ns] =
                    [intended_ns, sent_ns, resent_ns, completed_ns].map(here);
                let exchange = Exchange { intended_ns, sent_ns, resent_ns, completed_ns };
                ways.push(Way::new(generator, &exchange, *replica, passage));
            }
        }
        ways
    }

    /// How far the clock of a load generator is ahead of this host machine's.
    const fn ahead_ns(&self, generator: &GeneratorTrace) -> u64 {
        generator.window.start_ns.wrapping_sub(self.window.start_ns)
    }

    /// For each replica, those of the group in which its syncs were slowest.
    fn times(&self) -> Vec<ReplicaTimes> {
        let mut all = Vec::from_iter(self.replicas.iter().map(times));
        all.sort_by_key(|it| (it.replica, std::cmp::Reverse(it.sync_max_ns)));
        all.dedup_by_key(|it| it.replica);
        all
    }

    /// What a request to one group can wait for.
    fn cluster(&self, group: &[Traced]) -> Cluster {
        let replica = |Traced { trace, ahead_ns, pauses, .. }: &Traced| {
            Timeline::new(trace.stalls.all().iter().chain(trace.journal_stalls.all()), *ahead_ns, pauses)
        };
        let generator = |(trace, pauses): (&GeneratorTrace, &Vec<Pause>)| {
            Timeline::new(trace.stalls.all().iter(), self.ahead_ns(trace), pauses)
        };
        Cluster {
            generators: self.generators.iter().zip(&self.generator_pauses).map(generator).collect(),
            replicas: group.iter().map(replica).collect(),
            elections_ns: group.iter().flat_map(elections_ns).collect(),
            awaited_peers: self.awaited_peers,
            are_answers_counted: self.are_answers_counted,
        }
    }

    fn marks(&self) -> Vec<Mark> {
        let mut marks = Vec::new();
        for replica @ Traced { node, trace, ahead_ns, .. } in self.replicas {
            let slow_ns = trace.sync_ns.map_or(0, |[median_ns, ..]| SLOW_SYNC_MEDIANS * median_ns);
            let stalls = trace.stalls.all().iter().chain(trace.journal_stalls.all()).filter_map(|stall| {
                let is_slow = stall.length_ns >= slow_ns.max(SLOW_SYNC_NS_MIN);
                let kind = match stall.kind {
                    StallKind::Sync | StallKind::BlockingSync if is_slow => MarkKind::Sync,
                    StallKind::Snapshot => MarkKind::Snapshot,
                    _ => return None,
                };
                Some((kind, (stall.end_ns - stall.length_ns).wrapping_sub(*ahead_ns), stall.length_ns))
            });
            let all = stalls.chain(elections_ns(replica).map(|at_ns| (MarkKind::Election, at_ns, 0)));
            marks.extend(all.filter(|(_, at_ns, _)| self.window.contains(*at_ns)).map(
                |(kind, at_ns, ns)| {
                    let at_us = (at_ns - self.window.start_ns) / 1000;
                    Mark { kind, replica: *node as u16, at_us, length_us: ns / 1000 }
                },
            ));
        }
        marks.sort_by_key(|mark| (mark.kind as u8, std::cmp::Reverse(mark.length_us)));
        let longest = marks.chunk_by(|a, b| a.kind == b.kind).flat_map(|kind| kind.iter().take(MARKS_MAX));
        longest.copied().collect()
    }
}

fn elections_ns(Traced { trace, ahead_ns, .. }: &Traced) -> impl Iterator<Item = u64> {
    trace.elections_ns.iter().map(|at_ns| at_ns.wrapping_sub(*ahead_ns))
}

fn times(Traced { node, trace, .. }: &Traced) -> ReplicaTimes {
    let [sync_p50_ns, sync_p99_ns, sync_max_ns] = [0, 1, 2].map(|at| trace.sync_ns.map(|it| it[at]));
    let (replica, processor_wait_ns) = (*node as u16, trace.processor_wait_ns);
    ReplicaTimes { replica, sync_p50_ns, sync_p99_ns, sync_max_ns, processor_wait_ns }
}

/// `None` without requests.
fn mean_stages(ways: &[&Way]) -> Option<Stages> {
    let sum = |stage: usize| ways.iter().map(|way| way.stages().lengths()[stage]).sum::<u64>();
    (!ways.is_empty()).then(|| Stages::of(std::array::from_fn(|stage| sum(stage) / ways.len() as u64)))
}

/// The mean of the values from `least` on.
fn mean_from(histogram: &Histogram<u64>, least: u64) -> u64 {
    let values = histogram.iter_recorded().filter(|value| value.value_iterated_to() >= least);
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| {
        let times = value.count_at_value() as f64;
        (sum + times * value.value_iterated_to() as f64, count + times)
    });
    (sum / count) as u64
}
