//! The space that a run may take in a cluster that already runs.
//!
//! A run may fill each member up to a ceiling: half of the space that was free when the run began, and at most 80 % of the limit. Three
//! checks keep it there. A load whose need is known is refused before its first write. Each load generator counts its writes before it sends
//! them. The [watch](super::watch) reads the sizes meanwhile, which other clients may raise, too.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::bail;
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::history::{KEY_BYTES, key_bytes};
use qlab_loadgen::keys::KeyDistribution;
use qlab_products::contact::{Contact, Endpoint};
use qlab_products::internal::{Allowance, Care, Survey};
use qlab_report::numbers::bytes;

use super::examination::Examination;
use crate::agent::generator::Target;
use crate::plan::{Load, Point, Running};
use crate::trial::Trial;

/// The share of its limit beyond which no run fills a member, in percent.
const FILLED_PERCENT_MAX: u64 = 80;
/// Values that a history holds twice, because a commit writes its last pages anew.
const REWRITTEN_VALUES: u32 = 16;
/// Bytes of the end of a prefix, which has the number of the measurement.
const NUMBER_BYTES_MAX: usize = 8;
/// Operations outstanding in a sweep: those of the default load. A sweep of many keys has more, so that it takes at most
/// [`SWEEP_ROUND_TRIPS`].
const SWEEP_OUTSTANDING: u32 = 64;
const SWEEP_ROUND_TRIPS: u32 = 1000;
/// Longest time for which the operations of a sweep wait for their turn under `--max-rate`, in seconds: far below their timeout.
const SWEEP_WAIT_S: f64 = 0.1;

/// The space of one member.
#[derive(Clone, Debug)]
pub(super) struct Space {
    /// The bytes up to which the run may fill it.
    pub(super) ceiling: u64,
    used: u64,
    /// Its limit and its ceiling in words, and what to do.
    explanation: String,
    /// What the member has not said, and was assumed.
    assumption: Option<String>,
}

/// The budget of one measurement.
pub(super) struct Budget {
    /// By member; `None` if it has no limit.
    pub(super) spaces: Vec<Option<Space>>,
    care: &'static Care,
    /// The space of one write.
    write_bytes: u64,
}

impl Space {
    fn of(survey: &Survey, endpoint: &Endpoint, care: &Care, running: &Running) -> Option<Self> {
        // A member that evicts is always at its limit.
        let reported = survey.limit_bytes.filter(|_| survey.eviction.is_none());
        let known = reported.into_iter().chain(running.quota_bytes).min();
        let limit = known.or(care.usual_limit_bytes)?;
        let unseen = limit / 2 + running.ledger.written_bytes.load(Ordering::Relaxed);
        let used = survey.condition.used_bytes.unwrap_or(unseen);
        let mut ceilings = running.ledger.ceilings.lock().unwrap_or_else(PoisonError::into_inner);
        let ceiling = *ceilings.entry(endpoint.to_string()).or_insert(used.midpoint(limit));
        let ceiling = ceiling.min(limit / 100 * FILLED_PERCENT_MAX);
        let (system, name, size) = (&running.contact.system, care.limit, bytes(limit as f64));
        let assumption = match (known, survey.condition.used_bytes) {
            (Some(_), Some(_)) => None,
            (Some(_), None) => {
                Some(format!("{system} does not say how much of its {name} is used: qlab assumes half"))
            }
            (None, Some(_)) => Some(format!(
                "{system} does not name its {name}: qlab assumes {size}; --quota states another"
            )),
            (None, None) => Some(format!(
                "{system} does not name its {name}: qlab assumes {size}, half of it used; --quota states another"
            )),
        };
        let explanation = format!(
            "{system} at {endpoint} has a {name} of {size}{}, and a run may fill it to {}: half of the space that was free at its start, \
             and at most {FILLED_PERCENT_MAX} %. Choose fewer or smaller writes. {}",
            if known.is_some() { "" } else { " (assumed; --quota states another)" },
            bytes(ceiling as f64),
            care.recovery
        );
        Some(Self { ceiling, used, explanation, assumption })
    }

    fn room(&self) -> u64 {
        self.ceiling.saturating_sub(self.used)
    }

    /// The error that ends the run. `when` continues its first sentence.
    pub(super) fn stop(&self, when: &str) -> String {
        format!("qlab stopped at its budget{when}\n{}", self.explanation)
    }
}

impl Budget {
    /// Fails if the measurement is known to need more.
    pub(super) fn of(
        trial: &Trial<'_>,
        running: &Running,
        examination: &Examination,
    ) -> anyhow::Result<Self> {
        let (care, endpoints) = (examination.members.care, &examination.members.contact.endpoints);
        let space = |(survey, endpoint)| Space::of(survey, endpoint, care, running);
        let spaces = examination.surveys.iter().zip(endpoints).map(space).collect();
        let budget = Self { spaces, care, write_bytes: write_bytes(trial.point, running, care) };
        let writes = budget.fixed_writes(trial.point) as f64 + budget.writes_of_load(trial);
        let needed = writes * budget.write_bytes as f64;
        if let Some(space) = budget.tightest().filter(|space| needed > space.room() as f64) {
            let (needed, room) = (bytes(needed), bytes(space.room() as f64));
            bail!(space.stop(&format!(
                ", before this measurement wrote anything: it needs about {needed}, and {room} are left"
            )));
        }
        Ok(budget)
    }

    /// What was assumed.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.spaces.iter().flatten().filter_map(|space| space.assumption.clone())
    }

    /// The cluster as load generators reach it, with the share of each in what the preload leaves.
    pub(super) fn target(&self, trial: &Trial<'_>, contact: &Contact) -> Target {
        let (point, tightest) = (trial.point, self.tightest());
        let writes =
            tightest.map_or(u64::MAX, |space| space.room() / self.write_bytes - self.fixed_writes(point));
        let rate_per_s = trial.plan.max_rate_per_s.map(|per_s| per_s / f64::from(point.generators));
        let paced = rate_per_s.map_or(u32::MAX, |per_s| (SWEEP_WAIT_S * per_s).ceil() as u32);
        let allowance = Allowance {
            writes_max: writes / u64::from(point.generators),
            first_new_key: key_bytes(point.keys).into(),
            when_spent: tightest.map(|space| space.stop(", during the load")).unwrap_or_default(),
            sweep_outstanding_max: SWEEP_OUTSTANDING.max(point.keys / SWEEP_ROUND_TRIPS).min(paced),
            sweep_gap: rate_per_s.map_or(Duration::ZERO, |per_s| Duration::from_secs_f64(1.0 / per_s)),
        };
        let preload_writes = if self.care.keeps_history { point.keys.into() } else { 0 };
        Target::Running { contact: Box::new(contact.clone()), allowance, preload_writes }
    }

    fn tightest(&self) -> Option<&Space> {
        self.spaces.iter().flatten().min_by_key(|space| space.room())
    }

    /// The space that a point takes however long its load lasts, in writes: that of its keys, and of copies of values.
    fn fixed_writes(&self, point: &Point) -> u64 {
        let keys = if point.preloads() || !self.care.keeps_history { point.keys } else { 0 };
        let copies = match point.load {
            _ if self.care.keeps_history => REWRITTEN_VALUES,
            // Requests and answers wait in the memory that the limit applies to.
            Load::Offered(Offered::Closed { outstanding }) => outstanding.max(SWEEP_OUTSTANDING),
            _ => SWEEP_OUTSTANDING,
        };
        u64::from(keys) + u64::from(copies)
    }

    /// The writes of an open loop that take further space; 0 for a closed loop, whose rate is unknown.
    fn writes_of_load(&self, trial: &Trial<'_>) -> f64 {
        let point = trial.point;
        let is_each_new = self.care.keeps_history || point.key_distribution == KeyDistribution::Fresh;
        let warmup = point.warmup(trial.plan.warmup);
        let operations =
            point.load.rate_per_s().unwrap_or_default() * (warmup + trial.measure()).as_secs_f64();
        let writes = operations * (1.0 - point.mix.read_fraction());
        if is_each_new {
            return writes;
        }
        operations * point.mix.insert_fraction() + point.audit(warmup).keys(writes as u64) as f64
    }
}

/// Notes that a measurement has made at most so many writes. That stands in for the size of a history that the cluster does not report.
pub(crate) fn note_writes(point: &Point, writes: u64) {
    let care = Care::of(point.system.name()).filter(|care| care.keeps_history);
    if let Some((running, care)) = point.running.as_ref().zip(care) {
        running
            .ledger
            .written_bytes
            .fetch_add(writes.saturating_mul(write_bytes(point, running, care)), Ordering::Relaxed);
    }
}

fn write_bytes(point: &Point, running: &Running, care: &Care) -> u64 {
    let key_bytes = running.contact.prefix.len() + NUMBER_BYTES_MAX + KEY_BYTES;
    (care.stored_bytes)(key_bytes as u64 + u64::from(point.values.largest()))
}
