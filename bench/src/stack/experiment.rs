//! What a seed does to a cluster whose capacity is known. It makes one experiment, so that a failure in one
//! cannot hide a failure in another.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_pcg::Pcg64;

use crate::plan::{Fault, Kind, Point, Random, Schedule, Victim};

/// The window for which a random schedule is drawn. Its faults lie within two seconds.
const RANDOM_WINDOW: Duration = Duration::from_secs(5);
const SLOW_SYNC: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub(super) enum Experiment {
    /// A closed loop with more outstanding requests than the capacity needs.
    DeepQueue {
        /// From 0 for twice as many, to 1 for the most that are allowed.
        depth: f64,
    },
    /// An open loop that exceeds the capacity for a while.
    Overload,
    Faults(Faults),
}

/// An open loop with faults.
#[derive(Clone, Debug)]
pub(super) struct Faults {
    /// The load, as a share of the capacity.
    pub(super) load_share: f64,
    /// Their times count from the start of the first one. They may overlap.
    pub(super) faults: Vec<Fault>,
    /// Whether there is one fault, of a follower that no operation needs.
    pub(super) is_minority: bool,
}

impl Experiment {
    /// Times are `stretch` times those for near replicas.
    pub(super) fn draw(point: &Point, stretch: f64, chance: &mut Pcg64) -> Result<Self, String> {
        let (choice, depth) = (chance.random_range(0..10), chance.random());
        let load_share = f64::from(chance.random_range(4..=10)) / 20.0;
        let is_minority = choice < 6 && has_minority(point);
        let drawn = match choice {
            0..2 => return Ok(Self::DeepQueue { depth }),
            2 => return Ok(Self::Overload),
            _ if is_minority => vec![draw_minority(chance)],
            _ => draw_any(point, chance)?,
        };
        let stretched = |time: Duration| Duration::from_millis((time.as_millis() as f64 * stretch) as u64);
        let moved = |fault: &Fault| Fault {
            kind: fault.kind,
            start: stretched(fault.start - drawn[0].start),
            duration: stretched(fault.duration),
        };
        Ok(Self::Faults(Faults { load_share, faults: drawn.iter().map(moved).collect(), is_minority }))
    }
}

impl Faults {
    /// The schedule in which the first one begins at this time.
    pub(super) fn beginning_at(&self, first: Duration) -> Schedule {
        self.faults.iter().map(|fault| Fault { start: first + fault.start, ..*fault }).collect()
    }

    pub(super) fn has_loss(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.kind, Kind::Loss(_)))
    }

    /// The time from the start of the first one until all are over.
    pub(super) fn span(&self) -> Duration {
        self.faults.iter().map(Fault::end).max().unwrap_or_default()
    }
}

/// Whether one replica is a follower that no operation needs. With several groups, it may lead another
/// group. Where leaders rotate, each replica leads in its turn, and the others wait for it until a timeout.
fn has_minority(point: &Point) -> bool {
    point.groups == 1 && !point.rotates_leader() && point.awaited_peers() + 1 < point.replicas as usize
}

fn draw_minority(chance: &mut Pcg64) -> Fault {
    let victim = Victim::Follower;
    let kinds = [
        Kind::Kill(victim),
        Kind::Kill(victim),
        Kind::Pause(victim),
        Kind::Partition(victim),
        Kind::SlowDisk(victim, SLOW_SYNC),
    ];
    let kind = *kinds.choose(chance).expect("there is a choice");
    Fault { kind, start: Duration::ZERO, duration: Duration::from_millis(500 * chance.random_range(1..=8)) }
}

/// The first one to three faults of a schedule of `--faults random`.
fn draw_any(point: &Point, chance: &mut Pcg64) -> Result<Vec<Fault>, String> {
    let schedule = Random::of_plan().draw(point, chance.random(), Some(RANDOM_WINDOW))?;
    Ok(schedule.faults()[..chance.random_range(1..=schedule.faults().len())].to_vec())
}

/// The name of a fault without its victim and its size.
pub(super) fn fault_name(kind: Kind) -> String {
    let name = match kind {
        Kind::Kill(_) => "kill",
        Kind::Pause(_) => "pause",
        Kind::Partition(_) => "partition",
        Kind::Cut(..) => "cut",
        Kind::CutOneWay(..) => "cut-one-way",
        Kind::SlowDisk(..) => "slow-disk",
        Kind::Loss(_) => "loss",
        Kind::Delay(_) => "delay",
        plain => return plain.to_string(),
    };
    name.to_owned()
}
