//! Records a run from the census of its model, which disturbs no process. The record also exists for a run
//! that ends with an error.

use std::time::Duration;

use qlab_loadgen::clock::{monotonic_ns, nanoseconds};
use qlab_loadgen::run::Moment;
use qlab_os::model::census::{self, Census, Period};

use crate::cluster::Cluster;
use crate::common::clock::wait;
use crate::common::interrupt::Interrupt;
use crate::measure::probes::Probe;
use crate::plan::Point;
use crate::trial::Trial;

/// An idle period. It has one of QUIC's keep-alives.
pub(super) const IDLE_PERIOD: Duration = Duration::from_secs(2);
/// Idle periods after the load. The last two begin after QUIC's idle timeout of 10 s, which ends the
/// connections to processes that are gone.
const IDLE_PERIODS_MAX: u32 = 8;
/// Quiet periods in a row that end the wait. A timer that has backed off may skip one.
const QUIET_PERIODS: u32 = 2;
/// The time after the load from which a cluster must be quiet.
pub(super) const QUIET_AFTER: Duration = IDLE_PERIOD.saturating_mul(IDLE_PERIODS_MAX - QUIET_PERIODS);

/// Half of the time after which clients give an operation up.
const COLLAPSED_DRAIN: Duration = Duration::from_secs(5);

/// The parts of a run after the start of its replicas. Each is a period of the census.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The sessions open.
    Opening,
    /// Every key is written.
    Preload,
    /// The load, until nothing is outstanding.
    Load,
    /// The replicas converge, and every key is read.
    LastReads,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// One for each stage that has begun.
    pub(super) periods: Vec<Period>,
    /// An idle period before the load, and one after it, which is quiet only if the cluster has stayed so.
    /// `None` if the run has none.
    pub(super) idle_before: Option<Census>,
    pub(super) idle_after: Option<Census>,
}

/// Whether the replicas of a point are as quiet in a second idle period as in a first one.
pub(super) type IsQuiet = fn(&Point, &Census, &Census) -> bool;

/// How a run is observed.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    /// The time in which a cluster that has just started elects its leader and probes its paths.
    pub(super) start_time: Duration,
    /// The longest stage besides the load.
    pub(super) stage_time_max: Duration,
    /// `None` for a run without idle periods.
    pub(super) is_quiet: Option<IsQuiet>,
}

pub(super) struct Observer<'a> {
    rules: Rules,
    user: &'a Interrupt,
    /// Ends this run.
    end: &'a Interrupt,
    /// When the present stage must be over; `None` during the load, which ends by itself.
    deadline_ns: Option<u64>,
    load_end_ns: u64,
    record: Record,
}

impl Record {
    pub(super) fn period(&self, stage: Stage) -> Option<&Period> {
        self.periods.get(stage as usize)
    }

    /// `None` if the replicas never served.
    pub(super) fn last_stage(&self) -> Option<Stage> {
        [Stage::Opening, Stage::Preload, Stage::Load, Stage::LastReads]
            .into_iter()
            .take(self.periods.len())
            .next_back()
    }
}

impl<'a> Observer<'a> {
    pub(super) fn new(rules: Rules, user: &'a Interrupt, end: &'a Interrupt) -> Self {
        Self { rules, user, end, deadline_ns: None, load_end_ns: 0, record: Record::default() }
    }

    /// Must be called inside the model.
    pub(super) fn into_record(self) -> Record {
        Record { periods: census::periods(), ..self.record }
    }

    /// Whether most operations of the load never completed, although its clients have waited long for them.
    /// Reading all keys and waiting for quiet would then take most of the real time of the seed. The history
    /// is still checked.
    fn has_collapsed(&self) -> bool {
        let load = census::periods()[Stage::Load as usize].sum();
        2 * load.answers < load.commands && monotonic_ns() > self.load_end_ns + nanoseconds(COLLAPSED_DRAIN)
    }

    fn begin_stage(&mut self) {
        self.deadline_ns = Some(monotonic_ns() + nanoseconds(self.rules.stage_time_max));
    }
}

impl Probe for Observer<'_> {
    fn prepare(&mut self, cluster: &mut dyn Cluster, _: &Trial<'_>) -> anyhow::Result<()> {
        if self.rules.is_quiet.is_some() {
            wait(self.rules.start_time);
            self.record.idle_before = Some(idle_period(cluster)?);
        }
        // The load generator's thread begins the later periods.
        census::begin_period();
        self.begin_stage();
        Ok(())
    }

    fn watch(&mut self, _: &mut dyn Cluster, moment: Option<&Moment>) -> anyhow::Result<Duration> {
        match moment {
            Some(Moment::MeasureStart) => self.deadline_ns = None,
            Some(Moment::MeasureEnd) => self.load_end_ns = monotonic_ns(),
            Some(Moment::Drained) if self.has_collapsed() => self.end.request(),
            Some(Moment::Connected | Moment::Drained) => self.begin_stage(),
            _ => {}
        }
        if self.user.is_requested() || self.deadline_ns.is_some_and(|at_ns| monotonic_ns() > at_ns) {
            self.end.request();
        }
        Ok(Duration::MAX)
    }

    fn conclude(&mut self, cluster: &mut dyn Cluster, trial: &Trial<'_>) -> anyhow::Result<()> {
        let (Some(is_quiet), Some(before)) = (self.rules.is_quiet, self.record.idle_before) else {
            return Ok(());
        };
        let (mut quiet_periods, mut last_loud) = (0, None);
        for _ in 0..IDLE_PERIODS_MAX {
            if self.end.is_requested() || self.user.is_requested() {
                return Ok(());
            }
            let after = idle_period(cluster)?;
            if is_quiet(trial.point, &before, &after) {
                quiet_periods += 1;
            } else {
                (quiet_periods, last_loud) = (0, Some(after));
            }
            if quiet_periods == QUIET_PERIODS {
                self.record.idle_after = Some(after);
                return Ok(());
            }
        }
        self.record.idle_after = last_loud;
        Ok(())
    }
}

/// What happens in an idle period. At its end, each replica reports its backlog with its status.
fn idle_period(cluster: &mut dyn Cluster) -> anyhow::Result<Census> {
    let before = Census::now();
    wait(IDLE_PERIOD);
    cluster.statuses()?;
    Ok(Census::now().since(&before))
}
