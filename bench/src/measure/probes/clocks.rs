//! How accurate the synchronised clocks of processes are, compared with the bounds that they claim.
//!
//! Every replica uses a simulated oscillator, whose offset and frequency error the laboratory chooses. The time that the replica
//! derives from it is compared with the host's clock, which is the true time. References show the true time, unless their
//! oscillator has an offset. Such a reference is a falseticker: it claims to be right.
//!
//! With several host machines, all references run on the first one, whose clock is the true time. The true time of a reading on
//! another one is known as an interval. Only what contradicts the whole interval counts as wrong.
//!
//! A bound is useful if it is below the largest offset of the oscillators, which a clock that ignores its references cannot achieve. That
//! limit is at least 200 ms plus the emulated round trip. A clock may claim nothing only if at most half of the references are true.

mod figures;

use std::time::Duration;

use qlab_host::control::Status;
use qlab_loadgen::run::Moment;
use qlab_report::Verdict;
use qlab_report::format::numbers::nanoseconds;

use super::{Evidence, Probe, Probed};
use crate::cluster::{Cluster, Instruction, until};
use crate::common::clock::Stopwatch;
use crate::plan::ClockSetup;
use crate::trial::Trial;
use crate::workloads::verdict::Judgement;

/// Interval between two readings of every clock. It does not divide a poll interval, so that readings meet answers of all ages.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(17);
/// Polls within which a clock is synchronised if it can be: it needs eight answers, and many polls may be lost.
const WARM_UP_POLLS: u32 = 48;

/// Reads every follower's clock repeatedly.
pub struct ClockProbe {
    setup: ClockSetup,
    /// Time since the last readings; `None` outside the window.
    since_sample: Option<Stopwatch>,
    samples: Vec<Status>,
}

impl ClockProbe {
    pub(super) const fn new(setup: ClockSetup) -> Self {
        Self { setup, since_sample: None, samples: Vec::new() }
    }
}

impl Probe for ClockProbe {
    fn prepare(&mut self, cluster: &mut dyn Cluster, trial: &Trial<'_>) -> anyhow::Result<()> {
        cluster.instruct(Instruction::Spin(self.setup.busy_threads))?;
        let polls = Duration::from_millis(self.setup.poll_interval_ms) * WARM_UP_POLLS;
        // Followers that find no majority of references never claim a time. They are observed all the same.
        until(cluster, polls, trial.interrupt, |cluster| {
            let claims =
                |status: &Status| status.readings.clock.is_some_and(|clock| clock.claim_ns.is_some());
            Ok(cluster.statuses()?.iter().flatten().all(claims).then_some(()))
        })?;
        Ok(())
    }

    fn watch(&mut self, cluster: &mut dyn Cluster, moment: Option<&Moment>) -> anyhow::Result<Duration> {
        let is_due = self.since_sample.as_ref().is_some_and(|since| since.elapsed() >= SAMPLE_INTERVAL);
        if moment == Some(&Moment::MeasureEnd) {
            self.since_sample = None;
        } else if is_due || moment == Some(&Moment::MeasureStart) {
            let statuses = cluster.statuses()?.into_iter().flatten();
            self.samples.extend(statuses.filter(|status| u32::from(status.node) >= self.setup.references));
            self.since_sample = Some(Stopwatch::start());
        }
        Ok(self
            .since_sample
            .as_ref()
            .map_or(Duration::MAX, |since| SAMPLE_INTERVAL.saturating_sub(since.elapsed())))
    }

    fn report(&self, evidence: &Evidence<'_>, judgement: &mut Judgement) -> Probed {
        let (clock, verdict) = figures::of(evidence.trial, &self.setup, &self.samples, evidence.conditions);
        (judgement.verdict, judgement.judged_ops) = (verdict, self.samples.len() as u64);
        if verdict == Verdict::Unknown {
            let limit = nanoseconds(self.setup.informative_bound_ns(evidence.trial.point.replicas) as f64);
            judgement.explain(&format!(
                "the verdict has no evidence: a clock has never claimed an error below {limit}"
            ));
        }
        let typical_ns = clock.bound_ns.p50.map(|bound_ns| bound_ns as f64);
        Probed { clock: Some(clock), typical_ns, ..Probed::default() }
    }
}
