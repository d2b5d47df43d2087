//! The share of reads that miss a write, some time after its acknowledgement (Bailis et al., "Probabilistically Bounded Staleness for
//! Practical Partial Quorums", VLDB 2012; figures from the authors' version in the Communications of the ACM, 2014).
//!
//! A key has three homes. A write and a read go to all of them, and wait for W and R answers. Each of the four kinds of messages takes a
//! random time, from distributions that the authors fitted to systems in production. As in their model, the coordinators are no homes,
//! and nothing repairs a replica before the read.

use std::time::Duration;

use bytes::Bytes;
use qlab_causality::VectorClock;
use qlab_causality::context::{Put, Reading};
use qlab_kernel::{Batch, Command, Input, NodeId, ReplyBody, Request, Sequence, SessionId, Ticket};
use qlab_quorum::Dynamo;
use qlab_quorum::dynamo::{Config, Conflicts};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use super::Tolerance;
use super::timed::{Timed, Timing, ms};

/// The coordinators. The homes of the key are the three replicas before them.
const WRITER: NodeId = NodeId(3);
const READER: NodeId = NodeId(4);
/// A key of the first of five ranges.
const KEY: &[u8] = b"key 4";

/// A time in milliseconds: from a Pareto distribution in a share of the cases, and otherwise from an exponential one.
#[derive(Clone, Copy, Debug)]
struct Mixture {
    pareto_share: f64,
    scale_ms: f64,
    shape: f64,
    rate_per_ms: f64,
}

impl Mixture {
    const fn exponential(rate_per_ms: f64) -> Self {
        Self { pareto_share: 0.0, scale_ms: 0.0, shape: 1.0, rate_per_ms }
    }

    fn draw(self, chance: &mut Pcg32) -> Duration {
        let above = 1.0 - chance.random::<f64>();
        let is_pareto = chance.random_bool(self.pareto_share);
        ms(if is_pareto {
            self.scale_ms / above.powf(1.0 / self.shape)
        } else {
            -above.ln() / self.rate_per_ms
        })
    }
}

/// The times of messages in one system.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// Its name in the paper.
    pub name: &'static str,
    /// The time of a write to a home.
    write: Mixture,
    /// That of its acknowledgement, of a read and of its answer.
    others: Mixture,
}

impl<M> Timing<M> for Profile {
    fn latency(&self, from: NodeId, _: &M, chance: &mut Pcg32) -> Duration {
        if from == WRITER { self.write.draw(chance) } else { self.others.draw(chance) }
    }
}

const OF_SSD: Mixture = Mixture { pareto_share: 0.9122, scale_ms: 0.235, shape: 10.0, rate_per_ms: 1.66 };
const SSD: Profile = Profile { name: "LNKD-SSD", write: OF_SSD, others: OF_SSD };
const DISK: Profile = Profile {
    name: "LNKD-DISK",
    write: Mixture { pareto_share: 0.38, scale_ms: 1.05, shape: 1.51, rate_per_ms: 0.183 },
    others: OF_SSD,
};
const YAMMER: Profile = Profile {
    name: "YMMR",
    write: Mixture { pareto_share: 0.939, scale_ms: 3.0, shape: 3.35, rate_per_ms: 0.0028 },
    others: Mixture { pareto_share: 0.982, scale_ms: 1.5, shape: 3.8, rate_per_ms: 0.0217 },
};
const SLOW_WRITES: Profile = Profile {
    name: "exponential, λ = 0.1",
    write: Mixture::exponential(0.1),
    others: Mixture::exponential(1.0),
};

/// A point on one of the paper's curves.
#[derive(Clone, Copy, Debug)]
pub struct Figure {
    /// The times of messages.
    pub profile: Profile,
    /// R and W.
    pub quorums: (usize, usize),
    /// Time from the acknowledgement of the write until the read begins, in milliseconds.
    pub after_ms: f64,
    /// Stale reads, in percent.
    pub published_percent: f64,
}

const fn point(profile: Profile, quorums: (usize, usize), after_ms: f64, published_percent: f64) -> Figure {
    Figure { profile, quorums, after_ms, published_percent }
}

/// The points that the paper states in its text and its table.
pub const FIGURES: [Figure; 14] = [
    point(SSD, (1, 1), 0.0, 2.6),
    point(SSD, (1, 1), 1.85, 0.1),
    point(SSD, (1, 2), 1.79, 0.1),
    point(DISK, (1, 1), 0.0, 56.1),
    point(DISK, (1, 1), 10.0, 7.5),
    point(DISK, (1, 1), 45.5, 0.1),
    point(DISK, (1, 2), 43.3, 0.1),
    point(DISK, (2, 1), 13.6, 0.1),
    point(YAMMER, (1, 1), 0.0, 10.7),
    point(YAMMER, (1, 1), 1364.0, 0.1),
    point(YAMMER, (1, 2), 1352.0, 0.1),
    point(YAMMER, (2, 1), 202.0, 0.1),
    point(SLOW_WRITES, (1, 1), 0.0, 59.0),
    point(SLOW_WRITES, (1, 1), 65.0, 0.1),
];

impl Figure {
    /// The paper's times for 0.1 % rest on about fifty stale reads, so they are less certain than its other figures.
    #[must_use]
    pub fn tolerance(&self) -> Tolerance {
        Tolerance::Within(if self.published_percent < 1.0 { 0.5 } else { 0.05 })
    }

    /// Whether a share of so many reads agrees, allowing for three standard errors of that sample.
    #[must_use]
    pub fn agrees(&self, measured_percent: f64, trials: u64) -> bool {
        let share = self.published_percent / 100.0;
        let error_percent = 300.0 * (share * (1.0 - share) / trials as f64).sqrt();
        self.tolerance().admits(self.published_percent, measured_percent, error_percent)
    }

    /// The percentage of so many reads of this Dynamo that are stale. Each follows a write of its own.
    #[must_use]
    pub fn measure(&self, trials: u64) -> f64 {
        let never = Duration::from_secs(1 << 30);
        let config = Config {
            copies: Some(3),
            quorum_read: self.quorums.0,
            quorum_write: self.quorums.1,
            conflicts: Conflicts::LastWriterWins,
            retry_interval: never,
            anti_entropy_interval: never,
            ..Config::default()
        };
        let mut world = Timed::new(&config, vec![Some(Vec::new()); 5], self.profile, Pcg32::seed_from_u64(1));
        for node in [WRITER, READER] {
            ask(
                &mut world,
                node,
                Duration::ZERO,
                Request::Write(Batch::of(session(node), Sequence::ZERO, &[])),
            );
        }
        let stale = (1..=trials).filter(|number| self.is_stale(&mut world, *number)).count();
        100.0 * stale as f64 / trials as f64
    }

    fn is_stale(&self, world: &mut Timed<Dynamo, Profile>, number: u64) -> bool {
        while !world.is_idle() {
            world.step();
        }
        let value = Bytes::copy_from_slice(&number.to_le_bytes());
        let update = Put { context: VectorClock::new().into(), value: Some(value.clone()) }.encoded();
        ask(
            world,
            WRITER,
            Duration::ZERO,
            Request::Write(batch(WRITER, number, Command::Put { key: KEY, value: &update })),
        );
        match ask(
            world,
            READER,
            ms(self.after_ms),
            Request::Read(batch(READER, number, Command::Get { key: KEY })),
        ) {
            ReplyBody::Found { value: reading, .. } => {
                !Reading::decode(reading).expect("Dynamo answers with a reading").values.contains(&value)
            }
            ReplyBody::Written(outcome) => panic!("a read is refused with {outcome:?}"),
        }
    }
}

fn session(node: NodeId) -> SessionId {
    SessionId(node.0.into())
}

fn batch(node: NodeId, number: u64, command: Command<'_>) -> Batch {
    Batch::of(session(node), Sequence(number), &[&command.to_bytes()])
}

/// Sends a request after some time, and waits for its answer.
fn ask(world: &mut Timed<Dynamo, Profile>, node: NodeId, after: Duration, request: Request) -> ReplyBody {
    world.give(node, after, Input::Request { ticket: Ticket(0), request, proof: Bytes::new() });
    loop {
        world.step();
        if let Some(reply) = world.replies.pop() {
            return reply.body;
        }
    }
}
