//! The space that a run may take in a cluster that already runs.
//!
//! A run may fill each member up to a ceiling: half of the space that was free when the run began, and at most 80 % of the limit. Four
//! checks keep it there. A load whose need is known is refused before its first write. Each load generator counts its writes before it sends
//! them. Where connections and buffers take space too, it sends in steps, and reads the member's size between them.
//! The [watch](super::watch) reads the sizes meanwhile, which other clients may raise, too.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::bail;
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::history::{KEY_BYTES, key_bytes};
use qlab_loadgen::keys::KeyDistribution;
use qlab_products::contact::{Contact, Endpoint};
use qlab_products::guard::{Allowance, Ceiling, STEPS_PER_ROOM};
use qlab_products::product::Product;
use qlab_products::steward::Survey;
use qlab_report::format::numbers::bytes;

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
/// Connections for which the load leaves space, so that the cluster can be watched and the keys can be removed.
const OWN_CONNECTIONS: u64 = 4;
/// A step with fewer writes than these, besides the outstanding ones, may be used up before the next reading has arrived.
const STEP_WRITES_FEW: u64 = 4096;

/// The space of one member.
#[derive(Clone, Debug)]
pub(super) struct Space {
    /// The bytes up to which the run may fill it.
    pub(super) ceiling: u64,
    used: u64,
    /// Whether the member has said how much it uses.
    is_reported: bool,
    /// What the measurement adds to its backlog for replicas.
    backlog_bytes: u64,
    /// Its limit and its ceiling in words, and what to do.
    explanation: String,
    /// What the member has not said, and was assumed.
    assumption: Option<String>,
}

/// The budget of one measurement.
pub(super) struct Budget {
    /// By member; `None` if it has no limit.
    pub(super) spaces: Vec<Option<Space>>,
    product: &'static Product,
    /// The space of one write among many.
    write_bytes: u64,
    /// That of the largest value. All reads of a hot key may return it at once.
    largest_bytes: u64,
    /// The space of all connections to a member.
    connections_bytes: u64,
}

impl Space {
    /// `sent_bytes` are those of all writes of the measurement, if they are known.
    fn of(
        survey: &Survey,
        endpoint: &Endpoint,
        product: &Product,
        running: &Running,
        sent_bytes: Option<u64>,
    ) -> Option<Self> {
        // A member that evicts is always at its limit.
        let reported = survey.limit_bytes.filter(|_| survey.eviction.is_none());
        let known = reported.into_iter().chain(running.quota_bytes).min();
        let limit = known.or(product.usual_limit_bytes)?;
        let unseen = limit / 2 + running.ledger.written_bytes.load(Ordering::Relaxed);
        let used = survey.condition.used_bytes.unwrap_or(unseen);
        let mut ceilings = running.ledger.ceilings.lock().unwrap_or_else(PoisonError::into_inner);
        let ceiling = *ceilings.entry(endpoint.to_string()).or_insert(used.midpoint(limit));
        let ceiling = ceiling.min(limit / 100 * FILLED_PERCENT_MAX);
        let (system, name, size) = (&running.contact.system, product.limit, bytes(limit as f64));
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
            product.recovery
        );
        let unfilled = survey.unfilled_backlog_bytes;
        let backlog_bytes = sent_bytes.map_or(unfilled, |sent| sent.min(unfilled));
        Some(Self {
            ceiling,
            used,
            is_reported: survey.condition.used_bytes.is_some(),
            backlog_bytes,
            explanation,
            assumption,
        })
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
        let (product, endpoints) = (examination.members.product, &examination.members.contact.endpoints);
        let (point, write_bytes) =
            (trial.point, space_bytes(trial.point.values.budgeted(), running, product));
        let largest_bytes = space_bytes(point.values.largest(), running, product);
        let sent_bytes = operations(trial).map(|operations| {
            let writes = f64::from(point.keys) + operations * (1.0 - point.mix.read_fraction());
            (writes * write_bytes as f64) as u64
        });
        let space = |(survey, endpoint)| Space::of(survey, endpoint, product, running, sent_bytes);
        let spaces = examination.surveys.iter().zip(endpoints).map(space).collect();
        // Each load generator has one connection to find the leader, and one to read its size.
        let connections = u64::from(point.connections + 2 * point.generators) + OWN_CONNECTIONS;
        let connections_bytes = connections * product.connection_bytes.unwrap_or(0);
        let budget = Self { spaces, product, write_bytes, largest_bytes, connections_bytes };
        budget.tightest().map_or(Ok(()), |space| budget.check(trial, space))?;
        Ok(budget)
    }

    fn check(&self, trial: &Trial<'_>, space: &Space) -> anyhow::Result<()> {
        let needed = self.needed_bytes(trial, space);
        if needed <= space.room() {
            return Ok(());
        }
        let parts = [
            (self.connections_bytes, "for connections (--connections)"),
            (space.backlog_bytes, "for the backlog of replication, which every write fills"),
        ];
        let parts = parts.iter().filter(|(size, _)| *size > 0);
        let parts = Vec::from_iter(parts.map(|(size, purpose)| format!("{} {purpose}", bytes(*size as f64))));
        let parts = if parts.is_empty() {
            String::new()
        } else {
            format!(". The need includes {}", parts.join(" and "))
        };
        let (needed, room) = (bytes(needed as f64), bytes(space.room() as f64));
        bail!(space.stop(&format!(
            ", before this measurement wrote anything: it needs about {needed}, and {room} are left{parts}"
        )))
    }

    fn needed_bytes(&self, trial: &Trial<'_>, space: &Space) -> u64 {
        let writes = self.fixed_writes(trial.point) as f64 + self.writes_of_load(trial);
        (writes * self.write_bytes as f64 + self.connections_bytes as f64 + space.backlog_bytes as f64) as u64
    }

    /// What was assumed, and whether the steps may slow the load down.
    pub(super) fn notes(&self, trial: &Trial<'_>) -> impl Iterator<Item = String> {
        let outstanding = match trial.point.load {
            Load::Offered(Offered::Closed { outstanding }) => outstanding.into(),
            _ => 0,
        };
        let few_bytes = (STEP_WRITES_FEW + outstanding) * STEPS_PER_ROOM * self.largest_bytes;
        let is_tight = |space: &Space| {
            self.ceiling(space, trial.point).is_some()
                && space.room() - self.needed_bytes(trial, space) < few_bytes
        };
        let tight = self.tightest().is_some_and(is_tight).then(|| {
            format!(
                "{} has little room for values of this size, so a fast load waits while qlab reads its memory, which worsens the metrics and can make operations time out",
                trial.point.system.name()
            )
        });
        self.spaces.iter().flatten().filter_map(|space| space.assumption.clone()).chain(tight)
    }

    /// The cluster as load generators reach it, with the share of each in what the preload leaves.
    pub(super) fn target(&self, trial: &Trial<'_>, contact: &Contact) -> Target {
        let (point, tightest) = (trial.point, self.tightest());
        let writes = tightest.map_or(u64::MAX, |space| {
            (space.room() - self.connections_bytes - space.backlog_bytes) / self.write_bytes
                - self.fixed_writes(point)
        });
        let rate_per_s = trial.plan.max_rate_per_s.map(|per_s| per_s / f64::from(point.generators));
        let paced = rate_per_s.map_or(u32::MAX, |per_s| (SWEEP_WAIT_S * per_s).ceil() as u32);
        let allowance = Allowance {
            writes_max: writes / u64::from(point.generators),
            first_new_key: key_bytes(point.keys).into(),
            when_spent: tightest.map(|space| space.stop(", during the load")).unwrap_or_default(),
            sweep_outstanding_max: SWEEP_OUTSTANDING.max(point.keys / SWEEP_ROUND_TRIPS).min(paced),
            sweep_gap: rate_per_s.map_or(Duration::ZERO, |per_s| Duration::from_secs_f64(1.0 / per_s)),
            ceilings: self.spaces.iter().map(|space| self.ceiling(space.as_ref()?, point)).collect(),
            write_bytes: self.largest_bytes,
        };
        let preload_writes = if self.product.keeps_history { point.keys.into() } else { 0 };
        Target::Running { contact: Box::new(contact.clone()), allowance, preload_writes }
    }

    /// The ceiling of the steps at a member; `None` if the load has no steps there.
    fn ceiling(&self, space: &Space, point: &Point) -> Option<Ceiling> {
        let connection_bytes = self.product.connection_bytes.filter(|_| space.is_reported)?;
        Some(Ceiling {
            bytes: space.ceiling.saturating_sub(OWN_CONNECTIONS * connection_bytes),
            generators: point.generators,
            when_reached: space.stop(", because the memory that a member reports leaves no room for more"),
        })
    }

    fn tightest(&self) -> Option<&Space> {
        self.spaces
            .iter()
            .flatten()
            .min_by_key(|space| i128::from(space.room()) - i128::from(space.backlog_bytes))
    }

    /// The space that a point takes however long its load lasts, in writes: that of its keys, and of copies of values.
    fn fixed_writes(&self, point: &Point) -> u64 {
        let keys = if point.preloads() || !self.product.keeps_history { point.keys } else { 0 };
        let copies = match point.load {
            _ if self.product.keeps_history => REWRITTEN_VALUES,
            // Requests and answers wait in the memory that the limit applies to.
            Load::Offered(Offered::Closed { outstanding }) => outstanding.max(SWEEP_OUTSTANDING),
            _ => SWEEP_OUTSTANDING,
        };
        u64::from(keys) + u64::from(copies)
    }

    /// The writes of an open loop that take further space; 0 for a closed loop, whose rate is unknown.
    fn writes_of_load(&self, trial: &Trial<'_>) -> f64 {
        let point = trial.point;
        let is_each_new = self.product.keeps_history || point.key_distribution == KeyDistribution::Fresh;
        let warmup = point.warmup(trial.plan.warmup);
        let operations = operations(trial).unwrap_or_default();
        let writes = operations * (1.0 - point.mix.read_fraction());
        if is_each_new {
            return writes;
        }
        operations * point.mix.insert_fraction() + point.audit(warmup).keys(writes as u64) as f64
    }
}

/// The operations of an open loop; `None` for a closed loop.
fn operations(trial: &Trial<'_>) -> Option<f64> {
    let time = trial.point.warmup(trial.plan.warmup) + trial.measure() + trial.point.faults.added_load();
    Some(trial.point.load.rate_per_s()? * time.as_secs_f64())
}

/// Notes that a measurement has made at most so many writes. That stands in for the size of a history that the cluster does not report.
pub(crate) fn note_writes(point: &Point, writes: u64) {
    let product = qlab_products::find_product(point.system.name()).filter(|product| product.keeps_history);
    if let Some((running, product)) = point.running.as_ref().zip(product) {
        running.ledger.written_bytes.fetch_add(
            writes.saturating_mul(space_bytes(point.values.budgeted(), running, product)),
            Ordering::Relaxed,
        );
    }
}

/// The space that a value of this size takes, with its key.
fn space_bytes(value_bytes: u32, running: &Running, product: &Product) -> u64 {
    let key_bytes = running.contact.prefix.len() + NUMBER_BYTES_MAX + KEY_BYTES;
    (product.stored_bytes)(key_bytes as u64 + u64::from(value_bytes))
}
