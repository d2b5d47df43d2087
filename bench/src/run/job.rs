//! A measurement to make, and what a run keeps of it.

use std::path::PathBuf;
use std::time::Duration;

use qlab_loadgen::recorder::Recorder;
use qlab_report::format::course::Course;
use qlab_report::format::memory::MemoryReading;
use qlab_report::format::operations::Sample;
use qlab_report::{Cell, CellKey, LatencyRecord, Slice, Validity, Verdict};
use qlab_transport::Tuning;

use crate::cluster::Seen;
use crate::measure::leaders::WrongLeader;
use crate::measure::saturation::Saturation;
use crate::measure::{Measurement, row, validity};
use crate::plan::{Point, Slot};
use crate::trial::Trial;
use crate::workloads::verdict::Judgement;

/// A measurement to make. Its point is that of the slot, or one that a search has derived from it.
pub(super) struct Job {
    pub(super) slot: Slot,
    pub(super) point: Point,
}

impl Job {
    /// Names it for people.
    pub(super) fn step(&self) -> String {
        format!("{} {} {}", self.slot.round, self.point.system, self.point.cell)
    }

    pub(super) fn key(&self) -> CellKey {
        CellKey {
            cell: self.point.cell.clone(),
            system: self.point.system.to_string(),
            round: self.slot.round,
        }
    }
}

/// A row, and what was seen of a cluster that already runs.
pub(super) type Row = (Cell, Seen);

/// A row, and everything else that the run stores or says about its measurement.
#[derive(Default)]
pub(super) struct Measured {
    pub(super) cell: Cell,
    /// When the measurement ended, from the beginning of the run.
    pub(super) ended: Duration,
    pub(super) seen: Seen,
    /// The version of a product.
    pub(super) version: Option<String>,
    /// Whether keys could not be removed from a cluster that already runs.
    pub(super) has_left_keys: bool,
    /// The search that its warm-up has made for the load `saturate`.
    pub(super) saturation: Option<Saturation>,
    /// Whether a continuous window has contradicted its turns.
    pub(super) is_unsustained: bool,
    /// Set if another replica than the planned one has led.
    pub(super) wrong_leader: Option<WrongLeader>,
    /// What its connections were given.
    pub(super) tuning: Tuning,
    pub(super) remarks: Vec<String>,
    /// Each objective that the row misses, in words.
    pub(super) misses: Vec<String>,
    pub(super) series: Series,
    /// The evidence of a violated guarantee, if the row does not have all of it.
    pub(super) violation: Option<Judgement>,
    /// The folder in which the nodes of a program have left their logs.
    pub(super) logs: Option<PathBuf>,
}

/// The data behind a row, by file.
#[derive(Default)]
pub(super) struct Series {
    pub(super) latencies: Vec<LatencyRecord>,
    pub(super) slices: Vec<Slice>,
    pub(super) course: Option<Course>,
    pub(super) sample: Option<Sample>,
    pub(super) memory: Vec<MemoryReading>,
    /// Folded stacks.
    pub(super) stacks: String,
}

impl Measured {
    /// The times count from the beginning of the run.
    pub(super) fn of(trial: &Trial<'_>, measured: Measurement, started: Duration, ended: Duration) -> Self {
        let mut cell = row::cell(trial, &measured);
        measured.claims.correct(&mut cell);
        let seen = measured.claims.seen.clone().unwrap_or_default();
        let mut series = Series { latencies: row::latencies(&cell, &measured, started), ..Series::default() };
        // A row of clocks has no load to show over time, and has all that is known of a violation.
        let has_details = cell.clock.is_none();
        if has_details {
            series.slices = row::slices(&cell, &measured);
            series.course = row::course(&cell, &measured);
            series.sample = row::sample(&cell, &measured);
            series.stacks = measured.profile.folded(&cell);
            series.memory = row::memory(&cell, &measured).collect();
        }
        Self {
            remarks: [&measured.remarks[..], &seen.events, &validity::remarks(&cell, &measured)].concat(),
            misses: misses(trial, &mut cell, &measured.outcome.recorder),
            wrong_leader: measured.wrong_leader,
            tuning: trial.tuning(),
            version: measured.claims.version,
            has_left_keys: measured.has_left_keys,
            is_unsustained: measured.window.disagreement().is_some(),
            saturation: measured.window.turns.and_then(|turns| turns.saturation),
            violation: (has_details && cell.verdict == Verdict::Violated).then_some(measured.judgement),
            logs: trial.point.system.is_routed().then(|| trial.dir.clone()),
            cell,
            ended,
            seen,
            series,
        }
    }

    /// Whether a cluster that already runs has lost its leader or a replica, or has raised an alarm.
    pub(super) const fn has_harmed_cluster(&self) -> bool {
        self.seen.has_lost_leader || self.seen.has_lost_replica || self.seen.alarm.is_some()
    }
}

/// Stores in a row how it has kept its objectives, and returns those that it misses, in words.
fn misses(Trial { plan, point, .. }: &Trial<'_>, cell: &mut Cell, recorder: &Recorder) -> Vec<String> {
    let mut misses = point.slo.check(cell, recorder);
    // The steps of a search may overload a system on purpose.
    if plan.has_slo() && cell.validity == Validity::Invalid && point.objective.is_none() {
        misses.push("the row is INVALID".to_owned());
    }
    misses
}
