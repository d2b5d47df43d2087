//! Schedules that a seed draws: `random`, or `random:7` for a seed other than the plan's.

use std::collections::BTreeSet;
use std::time::Duration;

use qlab_report::Durability;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

use super::kind::Share;
use super::{End, FAULTS_MAX, Fault, Kind, RECOVERY_TIME, Schedule, Victim};
use crate::plan::Point;

/// When the first fault may begin.
const FIRST_START: Duration = Duration::from_secs(1);
/// The window, unless the plan sets one. The faults end [`RECOVERY_TIME`] before it does.
const WINDOW_DEFAULT: Duration = Duration::from_secs(7);
/// Times are multiples of this one, in milliseconds, so that a schedule is short to type.
const STEP_MS: u64 = 100;
/// The longest fault, in steps.
const DURATION_STEPS_MAX: u64 = 15;
/// Steps for each fault. With a mean duration of 8 steps, most faults overlap another one.
const STEPS_PER_FAULT: u64 = 7;

/// For this time after a fault, no other one names a role: it might find no leader, and be missed.
const ELECTION_TIME: Duration = Duration::from_millis(500);

/// For this time after a kill, its victims may still be restarting.
const RESTART_TIME: Duration = Duration::from_millis(200);

/// A request for a random schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Random {
    seed: Option<u64>,
}

impl Random {
    /// The shortest window, in whole seconds, that has room for a fault.
    pub(in crate::plan) const WINDOW_MIN: Duration = Duration::from_secs(4);

    /// The schedule of the plan's seed.
    pub(crate) const fn of_plan() -> Self {
        Self { seed: None }
    }

    /// Reads a schedule if it asks for a random one.
    pub(in crate::plan) fn read(text: &str) -> Result<Option<Self>, String> {
        let is_random = |piece: &str| {
            piece.split([':', '@']).next().is_some_and(|name| name.trim().eq_ignore_ascii_case("random"))
        };
        if !text.split(',').any(is_random) {
            return Ok(None);
        }
        if text.contains([',', '@']) {
            return Err(format!(
                "{text:?}: random stands for a whole schedule: write random, or random:7 for the seed 7"
            ));
        }
        let seed = text.split_once(':').map(|(_, seed)| qlab_input::count(seed)).transpose();
        Ok(Some(Self { seed: seed.map_err(|reason| format!("the seed of random: {reason}"))? }))
    }

    /// Draws faults that the point can take. `measure` is the length of the window, if the plan sets one.
    pub(crate) fn draw(
        self,
        point: &Point,
        plan_seed: u64,
        measure: Option<Duration>,
    ) -> Result<Schedule, String> {
        let span = measure.unwrap_or(WINDOW_DEFAULT).saturating_sub(FIRST_START + RECOVERY_TIME);
        let steps = span.as_millis() as u64 / STEP_MS;
        if steps < STEPS_PER_FAULT {
            return Err(format!(
                "faults: random needs a measurement of at least {}, with time before and after the faults",
                qlab_input::written_duration(Self::WINDOW_MIN)
            ));
        }
        let mut chance = Pcg64::seed_from_u64(self.seed.unwrap_or(plan_seed));
        let draw_time = |_| {
            let length = chance.random_range(1..=DURATION_STEPS_MAX.min(steps));
            let start = chance.random_range(0..=steps - length);
            (FIRST_START + Duration::from_millis(STEP_MS * start), Duration::from_millis(STEP_MS * length))
        };
        let mut times: Vec<_> =
            (0..steps.div_ceil(STEPS_PER_FAULT).min(FAULTS_MAX as u64)).map(draw_time).collect();
        times.sort_unstable();
        let mut faults: Vec<Fault> = Vec::new();
        for (start, duration) in times {
            let may_lack_leader = faults.iter().any(|fault| start < fault.end() + ELECTION_TIME);
            let mut kinds = draw_kinds(point.replicas as u16, &mut chance);
            kinds.retain(|kind| {
                suits(*kind, point) && !(may_lack_leader && point.system.has_leader() && kind.has_roles())
            });
            if kinds.is_empty() {
                return Err(format!("faults: {} can take no random fault", point.system));
            }
            // Any kind may be without effect, as while all replicas are down. The schedule then has one fault less.
            while let Some(&kind) = kinds.choose(&mut chance) {
                faults.push(Fault { kind, start, duration });
                if (0..faults.len()).all(|place| has_effect(&faults, place, point.replicas as usize)) {
                    break;
                }
                faults.pop();
                kinds.retain(|other| *other != kind);
            }
        }
        Ok(Schedule { faults })
    }
}

/// Whether the point can take a fault and must keep its verdict. Without syncs, a power failure violates it by design. Whether a program's
/// nodes can be killed is not known before they start.
fn suits(kind: Kind, point: &Point) -> bool {
    let loses_writes = kind == Kind::PowerLoss && point.durability != Durability::Fdatasync;
    point.refusal_of(kind, point.replicas).is_none()
        && !loses_writes
        && !(kind.kills() && point.system.is_routed())
}

/// Whether the fault at this place can have an effect in one of its steps, whichever replicas have the roles.
fn has_effect(faults: &[Fault], place: usize, replicas: usize) -> bool {
    let Fault { kind, start, .. } = faults[place];
    let cuts = |kind: Kind| kind.is_cut() || matches!(kind, Kind::Partition(_));
    let has_effect_at = |time: Duration| {
        // The replicas that may be stopped: by their numbers, and so many unknown ones.
        let (mut named, mut unknown) = (BTreeSet::new(), 0);
        for (other_place, other) in faults.iter().enumerate().filter(|(other, _)| *other != place) {
            let restart = if other.kind.kills() && !kind.kills() { RESTART_TIME } else { Duration::ZERO };
            if !(other.start..other.end() + restart).contains(&time) {
                continue;
            }
            let is_earlier = other_place < place;
            match other.kind {
                other if cuts(other) && cuts(kind) && is_earlier => return false,
                // A kill also ends a paused replica.
                Kind::Pause(_) if kind.kills() => {}
                _ if kind.kills() && !is_earlier => {}
                Kind::Kill(Victim::Replica(number)) | Kind::Pause(Victim::Replica(number)) => {
                    _ = named.insert(number)
                }
                Kind::Kill(_) | Kind::Pause(_) => unknown += 1,
                Kind::KillMajority => unknown += replicas / 2 + 1,
                Kind::KillAll | Kind::PowerLoss => unknown += replicas,
                _ => {}
            }
        }
        let stopped = named.len() + unknown;
        let runs = |victim| match victim {
            Victim::Replica(number) => unknown == 0 && !named.contains(&number),
            Victim::Leader | Victim::Follower => stopped == 0,
        };
        let needed = match kind {
            Kind::KillMajority => replicas - replicas / 2,
            Kind::Partition(_) => 2,
            Kind::Transfer => replicas,
            _ => 1,
        };
        kind.victims().all(runs) && stopped + needed <= replicas
    };
    let steps = (0..).map(|step| start + Duration::from_millis(STEP_MS * step));
    steps.take_while(|time| *time < faults[place].end()).any(has_effect_at)
}

/// One fault of each kind that leaves the voters and the load as they are.
fn draw_kinds(replicas: u16, chance: &mut Pcg64) -> Vec<Kind> {
    let first = chance.random_range(0..replicas);
    let second = (first + chance.random_range(1..replicas.max(2))) % replicas.max(2);
    let (one, other) = (Victim::Replica(first), Victim::Replica(second));
    let mut pick = |choices: &[u32]| *choices.choose(chance).expect("there is a choice");
    let ms = |ms: u32| Duration::from_millis(ms.into());
    let sync_delay = ms(pick(&[20, 200, 1_000]));
    vec![
        Kind::Kill(one),
        Kind::Kill(Victim::Leader),
        Kind::KillMajority,
        Kind::KillAll,
        Kind::PowerLoss,
        Kind::Pause(one),
        Kind::Pause(Victim::Leader),
        Kind::Partition(one),
        Kind::Partition(Victim::Leader),
        Kind::Cut(End::One(one), End::One(other)),
        Kind::CutOneWay(End::One(one), End::One(other)),
        Kind::SlowDisk(Victim::Leader, sync_delay),
        Kind::SlowDisk(one, sync_delay),
        Kind::Transfer,
        Kind::Loss(Share::percent(pick(&[5, 10, 20]))),
        Kind::Delay(ms(pick(&[2, 10, 50]))),
    ]
}
