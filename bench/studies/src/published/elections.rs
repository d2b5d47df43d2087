//! The time to elect a leader among five servers, without pre-vote (Ongaro, "Consensus: Bridging Theory and Practice", 2014, chapter 9).
//!
//! **On a LAN**, the leader sends a heartbeat to all, and crashes at a random time within its heartbeat interval, which is half the shortest
//! timeout. The logs of the others differ, so that two of the four cannot win. The time ends when all have heard the new leader.
//! The thesis gives 15 ms for a round trip and a disk write together, and neither their shares nor their spread. So three extremes are
//! measured: see [`Delays`]. Each time is assumed to vary by half.
//!
//! **On a WAN**, the thesis itself simulates: messages take 30 to 40 ms, disks no time, and all timers begin at once.

use std::ops::Range;
use std::time::Duration;

use qlab_kernel::{Batch, Index, NodeId, Protocol, Term, Time};
use qlab_raft::{Config, Entry, Message, Raft, Record};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use super::Tolerance;
use super::timed::{Timed, Timing, ms};

const SERVERS: u16 = 5;
/// An election that takes longer counts with this time.
const TIME_MAX: Duration = Duration::from_secs(60);

/// Where the time of a broadcast goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delays {
    /// A LAN whose round trip takes 15 ms, with disks that take no time.
    Network,
    /// A LAN whose round trip takes 0.2 ms, with disks that take the rest of 15 ms.
    Disk,
    /// A LAN in which a request for a vote arrives 1 ms after the timeout, and its reply takes the rest of 15 ms. That is like a candidate
    /// that does not wait for its own disk, which this Raft does.
    Reply,
    /// The WAN.
    Wan,
}

impl Timing<Message> for Delays {
    fn latency(&self, _: NodeId, message: &Message, chance: &mut Pcg32) -> Duration {
        ms(chance.random_range(match self {
            Self::Network => around(7.5),
            Self::Disk => around(0.1),
            Self::Reply => match message {
                Message::Vote { .. } => around(1.0),
                Message::VoteReply { .. } => around(14.0),
                _ => around(0.1),
            },
            Self::Wan => 30.0..40.0,
        }))
    }

    fn sync(&self, chance: &mut Pcg32) -> Duration {
        if *self == Self::Disk { ms(chance.random_range(around(14.8))) } else { Duration::ZERO }
    }
}

fn around(mean: f64) -> Range<f64> {
    0.5 * mean..1.5 * mean
}

/// A figure of many elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statistic {
    /// The mean time.
    Mean,
    /// The time within which so many in a thousand ended.
    PerMille(usize),
}

impl Statistic {
    /// Its name in tables.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Self::Mean => "mean".to_owned(),
            Self::PerMille(500) => "median".to_owned(),
            Self::PerMille(1000) => "longest".to_owned(),
            Self::PerMille(per_mille) => format!("p{}", per_mille as f64 / 10.0),
        }
    }

    fn of(self, sorted: &[Duration]) -> Duration {
        match self {
            Self::Mean => sorted.iter().sum::<Duration>() / sorted.len() as u32,
            Self::PerMille(per_mille) => sorted[(sorted.len() - 1) * per_mille / 1000],
        }
    }
}

/// A figure of the thesis.
#[derive(Clone, Copy, Debug)]
pub struct Figure {
    /// Whether it is one of the WAN.
    pub is_wan: bool,
    /// The shortest and the longest election timeout, in milliseconds.
    pub timeouts_ms: (u64, u64),
    /// Servers that are down, the old leader included.
    pub down: u16,
    /// Elections behind the figure.
    pub trials: u64,
    /// What it is.
    pub statistic: Statistic,
    /// Its value.
    pub published: Duration,
    /// When a measured value agrees.
    pub tolerance: Tolerance,
}

const fn lan(
    timeouts_ms: (u64, u64),
    trials: u64,
    statistic: Statistic,
    published_ms: u64,
    tolerance: Tolerance,
) -> Figure {
    Figure {
        is_wan: false,
        timeouts_ms,
        down: 1,
        trials,
        statistic,
        published: Duration::from_millis(published_ms),
        tolerance,
    }
}

const fn wan(down: u16, statistic: Statistic, published_ms: u64, tolerance: Tolerance) -> Figure {
    Figure { is_wan: true, down, ..lan((300, 600), 10_000, statistic, published_ms, tolerance) }
}

/// For figures whose settings the thesis gives in part, and for those with all their settings.
const LOOSE: Tolerance = Tolerance::Within(0.5);
const CLOSE: Tolerance = Tolerance::Within(0.1);

/// The figures that the text of the thesis states.
pub const FIGURES: [Figure; 9] = [
    lan((150, 150), 100, Statistic::PerMille(500), 10_000, Tolerance::AtLeast),
    lan((150, 155), 1_000, Statistic::PerMille(500), 287, LOOSE),
    lan((150, 200), 1_000, Statistic::PerMille(1000), 513, LOOSE),
    lan((12, 24), 1_000, Statistic::Mean, 35, LOOSE),
    lan((12, 24), 1_000, Statistic::PerMille(1000), 152, LOOSE),
    wan(1, Statistic::Mean, 475, CLOSE),
    wan(1, Statistic::PerMille(999), 1_500, Tolerance::AtMost),
    wan(2, Statistic::Mean, 650, CLOSE),
    wan(2, Statistic::PerMille(999), 3_000, Tolerance::AtMost),
];

/// Measures every figure under each reading of its settings. Figures with the same settings share their elections.
#[must_use]
pub fn measure_all(figures: &[Figure]) -> Vec<(Figure, Delays, Duration)> {
    let settings = |figure: &Figure| (figure.is_wan, figure.timeouts_ms, figure.down, figure.trials);
    let mut measured = Vec::new();
    for alike in figures.chunk_by(|a, b| settings(a) == settings(b)) {
        let readings = Vec::from_iter(alike[0].delays().iter().map(|it| (*it, alike[0].sorted_times(*it))));
        for figure in alike {
            measured.extend(
                readings.iter().map(|(delays, times)| (*figure, *delays, figure.statistic.of(times))),
            );
        }
    }
    measured
}

impl Figure {
    /// The readings of its settings.
    #[must_use]
    pub const fn delays(&self) -> &'static [Delays] {
        if self.is_wan { &[Delays::Wan] } else { &[Delays::Network, Delays::Disk, Delays::Reply] }
    }

    /// The same figure of as many elections of this Raft.
    #[must_use]
    pub fn measure(&self, delays: Delays) -> Duration {
        self.statistic.of(&self.sorted_times(delays))
    }

    fn sorted_times(&self, delays: Delays) -> Vec<Duration> {
        let mut times: Vec<Duration> = (0..self.trials).map(|seed| self.elect(delays, seed)).collect();
        times.sort_unstable();
        times
    }

    /// Whether a measured figure agrees.
    #[must_use]
    pub fn agrees(&self, measured: Duration) -> bool {
        self.tolerance.admits(self.published.as_secs_f64(), measured.as_secs_f64(), 0.0)
    }

    fn elect(&self, delays: Delays, seed: u64) -> Duration {
        let (min, max) =
            (Duration::from_millis(self.timeouts_ms.0), Duration::from_millis(self.timeouts_ms.1));
        let config = Config {
            election_timeout_min: min,
            election_timeout_max: max,
            heartbeat_interval: min / 2,
            pre_vote: false,
            ..Config::default()
        };
        let journal =
            |node: u16| (node >= self.down).then(|| journal(if self.is_wan { 1 } else { node.into() }));
        let mut world = Timed::<Raft, _>::new(
            &config,
            (0..SERVERS).map(journal).collect(),
            delays,
            Pcg32::seed_from_u64(seed),
        );
        let old = NodeId(0);
        let mut crashed = Time(0);
        if !self.is_wan {
            let heartbeat = Message::Heartbeat { term: Term(1), round: 1, commit: Index::ZERO };
            (1..SERVERS).for_each(|node| world.send(old, NodeId(node), heartbeat.clone()));
            crashed = crashed + config.heartbeat_interval.mul_f64(world.chance.random());
        }
        let has_leader = |world: &Timed<Raft, Delays>| {
            let first = world.cores().next().and_then(Raft::leader).filter(|leader| *leader != old);
            first.is_some() && world.cores().all(|core| core.leader() == first)
        };
        while !has_leader(&world) && world.now.since(crashed) < TIME_MAX {
            world.step();
        }
        world.now.since(crashed).min(TIME_MAX)
    }
}

/// A journal with so many entries of the first term.
fn journal(entries: u64) -> Vec<Record> {
    let entry = |index| Record::Append {
        index: Index(index),
        entry: Entry { term: Term(1), batch: Batch::default() },
    };
    [Record::Vote { term: Term(1), voted_for: None }].into_iter().chain((1..=entries).map(entry)).collect()
}
