//! Makes one run of a seed: a measurement in a model that counts work.

use std::path::Path;
use std::time::Duration;

use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::history::HISTORY_OPERATIONS_MAX;
use qlab_loadgen::mix::Class;
use qlab_loadgen::recorder::Slice;
use qlab_loadgen::run::{RunError, Spec};
use qlab_os::model::census::{self, Census, Period, Sample};
use qlab_os::model::{self, Digest, SeatUsage};
use qlab_report::Verdict;

use super::conditions::Conditions;
use super::observer::{IsQuiet, Observer, Record, Rules, Stage};
use crate::common::interrupt::Interrupt;
use crate::measure::{self, Measurement};
use crate::model::Model;
use crate::plan::{Kind, Schedule, Slot};
use crate::trial::Trial;

/// What a stage besides the load may take longer than the load and the convergence. Opening the sessions,
/// and writing or reading every key, is less work than the load.
const STAGE_MARGIN: Duration = Duration::from_secs(15);
/// See [`Rules::start_time`].
const START_TIME: Duration = Duration::from_secs(1);

/// The load of a run.
#[derive(Clone, Debug)]
pub(super) struct Offer {
    pub(super) arrivals: Arrivals,
    pub(super) length: Duration,
    pub(super) faults: Schedule,
    /// See [`Rules::is_quiet`].
    pub(super) is_quiet: Option<IsQuiet>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Arrivals {
    Closed {
        outstanding: u32,
    },
    /// With equal gaps, so that few operations give exact rates.
    Open {
        per_s: f64,
    },
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) offer: Offer,
    pub(super) record: Record,
    pub(super) outcome: Result<Load, Failure>,
    pub(super) digest: Digest,
    pub(super) events: u64,
    pub(super) simulated: Duration,
}

/// Why a run has no verdict.
#[derive(Debug)]
pub(super) enum Failure {
    /// The replicas ran, but the load could not begin.
    Unserved,
    /// A replica has ended, or has not answered the laboratory.
    Error(String),
}

/// The results of a run that has reached its verdict.
#[derive(Clone, Debug, Default)]
pub(super) struct Load {
    /// The census from the start of the load until nothing was outstanding, with times from that start.
    pub(super) samples: Vec<Sample>,
    /// The operations by their intended start.
    pub(super) slices: Vec<Slice>,
    pub(super) slice: Duration,
    /// The time in which operations began.
    pub(super) length: Duration,
    pub(super) client_timeout: Duration,
    /// The time from the last sample until the replicas of an eventually consistent store were equal; `None`
    /// if they never were, and for other systems.
    pub(super) converged_after: Option<Duration>,
    /// The highest use of a replica's link, in either direction.
    pub(super) link_use: f64,
    /// The bytes of all answers to clients.
    pub(super) answered_bytes: u64,
    pub(super) struck: Vec<Kind>,
    /// Whether every key was read after the load.
    pub(super) is_read_back: bool,
    /// Whether the run wrote nothing: a short loop may draw only reads of new keys.
    pub(super) has_only_reads: bool,
    pub(super) verdict: Verdict,
    pub(super) explanation: String,
    pub(super) judged_operations: u64,
}

/// Makes the runs of a seed.
pub(super) struct Runner<'a> {
    conditions: &'a Conditions,
    model: Model,
    dir: &'a Path,
    interrupt: &'a Interrupt,
}

impl Offer {
    pub(super) fn closed(outstanding: u32, length: Duration) -> Self {
        Self {
            arrivals: Arrivals::Closed { outstanding },
            length,
            faults: Schedule::default(),
            is_quiet: None,
        }
    }

    /// The experiment that it belongs to.
    pub(super) fn name(&self) -> &'static str {
        match self.arrivals {
            Arrivals::Closed { .. } => "deep queue",
            Arrivals::Open { .. } if self.faults.is_overload_only() => "overload",
            Arrivals::Open { .. } => "faults",
        }
    }

    /// When the first fault begins; zero without any.
    pub(super) fn first_fault(&self) -> Duration {
        self.faults.faults().first().map_or(Duration::ZERO, |fault| fault.start)
    }

    /// As `--load` takes it.
    pub(super) fn load(&self) -> String {
        match self.arrivals {
            Arrivals::Closed { outstanding } => format!("closed:{outstanding}"),
            Arrivals::Open { per_s } => format!("open:{per_s:.1}/constant"),
        }
    }
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        conditions: &'a Conditions,
        dir: &'a Path,
        interrupt: &'a Interrupt,
    ) -> anyhow::Result<Self> {
        let model = Model::counted(conditions.machine.blueprint().map_err(anyhow::Error::msg)?);
        Ok(Self { conditions, model, dir, interrupt })
    }

    /// A failure of the simulated system is a result. An error means that it could not be simulated.
    pub(super) fn run(&self, offer: Offer) -> anyhow::Result<Run> {
        let mut cell = format!("load = '{}'\n", offer.load());
        if self.conditions.point.pack > 1 && matches!(offer.arrivals, Arrivals::Open { .. }) {
            // Otherwise its arrivals would be too far apart to share requests.
            cell += "gather_us = 5000\n";
        }
        if !offer.faults.is_empty() {
            cell += &format!("faults = '{}'\n", offer.faults);
        }
        let plan = self.conditions.plan(offer.length, &cell)?;
        let (point, end, dir) = (&plan.points[0], Interrupt::default(), tempfile::tempdir_in(self.dir)?);
        let trial = Trial {
            plan: &plan,
            slot: Slot { round: 1, point: 0 },
            repeats: 0,
            point,
            program: Path::new(""),
            dir: dir.path().join("replicas"),
            hosts: &[],
            model: Some(&self.model),
            handicap: None,
            interrupt: &end,
        };
        // The usual entropy and size of the history depend on this process and this machine.
        let spec = Spec {
            entropy: plan.seed,
            history_operations_max: HISTORY_OPERATIONS_MAX,
            cooldown: Duration::ZERO,
            ..measure::load::spec(&trial)
        };
        let stage_time_max = self.conditions.stretched(STAGE_MARGIN) + offer.length + spec.settle;
        let rules = Rules {
            start_time: self.conditions.stretched(START_TIME),
            stage_time_max,
            is_quiet: offer.is_quiet,
        };
        model::run(self.model.hardware(point)?, trial.seed(), || {
            let (began_ns, mut observer) = (monotonic_ns(), Observer::new(rules, self.interrupt, &end));
            let measured = measure::observed(&trial, &spec, &mut observer);
            let record = observer.into_record();
            let outcome = match measured {
                Ok((measured, seats)) => Ok(Load::of(measured, &seats, &spec, &record)),
                Err(error) => Err(Failure::of(error)?),
            };
            let simulated = Duration::from_nanos(monotonic_ns() - began_ns);
            Ok(Run { offer, record, outcome, digest: Digest::now(), events: Census::now().events, simulated })
        })
    }
}

impl Failure {
    /// Passes an error on if this machine has caused it, as a full disk does.
    fn of(error: anyhow::Error) -> anyhow::Result<Self> {
        match error.downcast_ref() {
            _ if Census::now().file_errors > 0 || error.chain().any(census::is_real_error) => Err(error),
            Some(RunError::Stopped | RunError::NotReady { .. } | RunError::Preload { .. }) => {
                Ok(Self::Unserved)
            }
            Some(RunError::Spec(_) | RunError::Timer(_)) => Err(error),
            None => Ok(Self::Error(format!("{error:#}"))),
        }
    }
}

impl Load {
    fn of(measured: Measurement, seats: &[SeatUsage], spec: &Spec, record: &Record) -> Self {
        let Measurement { outcome, window, strikes, judgement, .. } = measured;
        let Period { samples, traffic } = record.period(Stage::Load).expect("a run with results had a load");
        let first = samples[0];
        let since_first = |sample: &Sample| Sample {
            at_ns: sample.at_ns - first.at_ns,
            census: sample.census.since(&first.census),
        };
        Self {
            samples: samples.iter().map(since_first).collect(),
            slices: outcome.recorder.slices().to_vec(),
            slice: spec.slice,
            length: spec.measure,
            client_timeout: spec.timeout,
            converged_after: window.converged_after_ns.map(Duration::from_nanos),
            link_use: seats.iter().map(|seat| seat.link_out.max(seat.link_in)).fold(0.0, f64::max),
            answered_bytes: traffic.get(census::ANSWERS).map_or(0, |answers| answers.bytes),
            struck: strikes.iter().filter(|it| it.at_ns.is_some()).map(|it| it.fault.kind).collect(),
            is_read_back: outcome.verified,
            has_only_reads: !spec.preload && outcome.recorder.class(Class::Write).offered() == 0,
            verdict: judgement.verdict,
            explanation: judgement.explanation,
            judged_operations: judgement.judged_ops,
        }
    }

    /// Whether every key was read in the end, and the verdict holds as far as there can be one.
    pub(super) fn is_judged(&self) -> bool {
        self.is_read_back && (self.verdict.holds() || self.has_only_reads)
    }

    /// The sums of the whole load, and the time at which nothing was outstanding any more.
    pub(super) fn end(&self) -> Sample {
        self.samples.last().copied().unwrap_or_default()
    }

    /// The mean size of an answer.
    pub(super) fn answer_bytes(&self) -> f64 {
        self.answered_bytes as f64 / self.end().census.answers.max(1) as f64
    }

    /// The first sample from this time on, or else the last one.
    pub(super) fn sample_at(&self, time: Duration) -> Sample {
        let later = self.samples.iter().find(|sample| u128::from(sample.at_ns) >= time.as_nanos());
        later.copied().unwrap_or_else(|| self.end())
    }

    /// The whole slices between two times.
    pub(super) fn slices_between(&self, from: Duration, to: Duration) -> &[Slice] {
        let first = from.as_nanos().div_ceil(self.slice.as_nanos()) as usize;
        let end = (to.as_nanos() / self.slice.as_nanos()).min(self.slices.len() as u128) as usize;
        self.slices.get(first..end).unwrap_or_default()
    }
}
