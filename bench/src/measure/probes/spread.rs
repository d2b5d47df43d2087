//! How writes spread in an eventually consistent store.
//!
//! Clients and replicas track the same sample of keys. A client records the version that each acknowledged write has got, and a
//! replica reports when it durably holds a version. So the probe sends no read, which could repair what it measures. Times of other
//! host machines are converted.
//!
//! | module | what it holds |
//! |---|---|
//! | `timeline` | when each replica held each tracked write |
//! | [`visibility`] | the time until a write is visible, and its copies at the acknowledgement |
//! | `gossip` | the rounds that gossip needs, its bytes, and its detection of failures |

mod gossip;
mod timeline;
pub mod visibility;

use std::time::Duration;

use qlab_host::control::Observed;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::keys::KeyDistribution;
use qlab_loadgen::run::Moment;
use qlab_system::Eventual;

use self::gossip::Members;
use self::timeline::Timeline;
use self::visibility::Visibility;
use super::{Evidence, Probe, Probed};
use crate::cluster::{Cluster, Instruction, until};
use crate::common::clock::Stopwatch;
use crate::plan::{CLOSED_LOOP_PER_S, Load, Subject};
use crate::trial::Trial;
use crate::workloads::verdict::Judgement;

/// Interval at which the replicas are asked for their observations.
const COLLECT_INTERVAL: Duration = Duration::from_millis(250);
/// Versions that all replicas together should report in a second, and in a whole measurement.
const REPORTS_PER_S: f64 = 12_000.0;
const REPORTS_MAX: f64 = 2e6;
/// Fewest keys of a sample, unless the load has fewer.
const TRACKED_KEYS_MIN: u32 = 100;
/// Most operations per second that are expected of each outstanding request of a closed loop.
const OUTSTANDING_PER_S: f64 = 2_000.0;

/// The writes of one key in so many are tracked: enough for a 99th percentile, and few enough to cost little.
pub fn tracked_one_in(trial: &Trial<'_>) -> u32 {
    let point = trial.point;
    let Some(eventual) = point.eventual() else { return 0 };
    let per_s = match point.load {
        Load::Offered(qlab_loadgen::arrivals::Load::Closed { outstanding }) => {
            CLOSED_LOOP_PER_S.min(f64::from(outstanding) * OUTSTANDING_PER_S)
        }
        load => load.rate_per_s().unwrap_or(CLOSED_LOOP_PER_S),
    };
    let reports_per_s = per_s * (1.0 - point.mix.read_fraction()) * eventual.copies as f64;
    let wanted_per_s = REPORTS_PER_S.min(REPORTS_MAX / trial.measure().as_secs_f64());
    let most = if point.key_distribution == KeyDistribution::Fresh {
        u32::MAX
    } else {
        point.keys / TRACKED_KEYS_MIN
    };
    ((reports_per_s / wanted_per_s).ceil() as u32).min(most).max(1)
}

/// Collects what the replicas observe.
pub struct SpreadProbe {
    eventual: Eventual,
    one_in: u32,
    /// Since when all replicas track the keys.
    tracked_since_ns: u64,
    since_collected: Stopwatch,
    timeline: Timeline,
    /// `None` unless the store is gossip.
    members: Option<Members>,
}

impl SpreadProbe {
    pub(super) fn new(trial: &Trial<'_>, eventual: Eventual) -> Self {
        let members = match &trial.point.subject {
            Subject::Gossip(setup) => Some(Members::new(setup.clone(), trial.point)),
            Subject::Service | Subject::Clocks(_) => None,
        };
        Self {
            eventual,
            one_in: tracked_one_in(trial),
            tracked_since_ns: u64::MAX,
            since_collected: Stopwatch::start(),
            timeline: Timeline::new(trial.point.replicas as usize),
            members,
        }
    }

    fn begin_tracking(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        cluster.instruct(Instruction::Track(self.one_in))?;
        // Replicas carry out their orders in turn, so they track once they have answered.
        self.collect(cluster)?;
        self.tracked_since_ns = monotonic_ns();
        Ok(())
    }

    fn collect(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        for (process, observations) in cluster.observations()? {
            for observation in observations {
                match (observation.what, &mut self.members) {
                    (Observed::Holds { key, writer, count }, _) => {
                        self.timeline.note(process.node.into(), (key, writer, count), observation.at_ns);
                    }
                    (_, Some(members)) => members.note(process, observation),
                    (_, None) => {}
                }
            }
        }
        self.since_collected = Stopwatch::start();
        Ok(())
    }
}

impl Probe for SpreadProbe {
    fn started(&mut self, cluster: &mut dyn Cluster, trial: &Trial<'_>) -> anyhow::Result<()> {
        self.members.as_ref().map_or(Ok(()), |members| members.assemble(cluster, trial.interrupt))
    }

    fn prepare(&mut self, cluster: &mut dyn Cluster, trial: &Trial<'_>) -> anyhow::Result<()> {
        if trial.point.preloads() { Ok(()) } else { self.begin_tracking(cluster) }
    }

    fn watch(&mut self, cluster: &mut dyn Cluster, moment: Option<&Moment>) -> anyhow::Result<Duration> {
        match (moment, &mut self.members) {
            (Some(Moment::Preloaded), _) => self.begin_tracking(cluster)?,
            (Some(Moment::MeasureStart), Some(members)) => members.begin(cluster.statuses()?),
            _ if self.since_collected.elapsed() >= COLLECT_INTERVAL => self.collect(cluster)?,
            _ => {}
        }
        Ok(COLLECT_INTERVAL)
    }

    fn before_strike(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        self.collect(cluster)
    }

    fn conclude(&mut self, cluster: &mut dyn Cluster, trial: &Trial<'_>) -> anyhow::Result<()> {
        self.collect(cluster)?;
        if self.members.is_some() && !trial.interrupt.is_requested() {
            until(cluster, gossip::DETECTION_TIME_MAX, trial.interrupt, |cluster| {
                self.collect(cluster)?;
                Ok(self.members.as_ref().is_some_and(Members::have_detected_deaths).then_some(()))
            })?;
        }
        if let Some(members) = &mut self.members {
            members.end(cluster.statuses()?);
        }
        self.timeline.sort();
        Ok(())
    }

    fn report(&self, evidence: &Evidence<'_>, judgement: &mut Judgement) -> Probed {
        let writes = self.timeline.writes(evidence, &self.eventual, self.tracked_since_ns);
        let mut visibility = Visibility::of(&writes, evidence, &self.eventual);
        let gossip = self.members.as_ref().map(|members| {
            if self.eventual.last_writer_wins {
                visibility.convergence.overwritten = timeline::overwritten_share(&writes);
            }
            members.report(&writes, evidence, judgement)
        });
        let typical_ns = gossip.and_then(|gossip| gossip.half_ns).map(|half| half.p50);
        Probed { visibility: Some(visibility), gossip, clock: None, typical_ns }
    }
}
