//! Adapts a built-in plan to the faults of `--faults`, since its user cannot edit it.
//!
//! The draft itself changes, so the `plan.toml` of the run repeats the run. Invalid values change nothing
//! here: [`Draft::finish`] reports them.

use std::time::Duration;

use qlab_input::written_duration;

use super::expansion::Surroundings;
use super::{Draft, DraftCell, MEASURE_MIN, duration};
use crate::plan::distances::Matrices;
use crate::plan::faults::Random;
use crate::plan::keys::MEASURE_LENGTH_KEY;
use crate::plan::{Point, Scalar, Schedule};

impl Draft {
    /// If these faults do not fit, lengthens the windows of the plan and its cells until they show the faults and the recovery from
    /// them.
    pub(crate) fn grow_window_for(&mut self, faults: &str) {
        for place in 0..self.cells.len() {
            let DraftCell { name, parameters, .. } = &mut self.cells[place];
            if let Some(setting) = parameters.get_mut(MEASURE_LENGTH_KEY)
                && let Ok(own) = duration(&setting.values[0], MEASURE_MIN)
                && let Some(needed) = longer_window(faults, own)
            {
                let [own, needed] = [own, needed].map(written_duration);
                let note =
                    format!("the window of the cell {name} grows from {own} to {needed} to fit the faults");
                setting.values = vec![Scalar::Text(needed)];
                self.note(note);
            }
        }
        if let Ok(Some(own)) = self.header("measure", None, |value| duration(value, MEASURE_MIN).map(Some))
            && let Some(needed) = longer_window(faults, own)
        {
            let [own, needed] = [own, needed].map(written_duration);
            self.note(format!("the window grows from {own} to {needed} to fit the faults"));
            self.assume("measure", vec![Scalar::Text(needed)]);
        }
    }

    /// Leaves out the systems that cannot take these faults, unless no system can.
    pub(crate) fn keep_systems_that_take(&mut self, faults: &str) {
        let Ok(faults) = faults.parse::<Schedule>() else { return };
        let mut kept = Vec::new();
        let mut left_out = Vec::new();
        for cell in &self.cells {
            let Some(points) = cell.points_without_faults(&self.file, &self.matrices) else { return };
            let mut cell = cell.clone();
            for system in cell.systems() {
                if let Some(reason) = refusal(&points, &system, &faults) {
                    cell.remove_system(&system, "faults");
                    left_out.push((system, cell.name.clone(), reason));
                }
            }
            if !cell.systems().is_empty() {
                kept.push(cell);
            }
        }
        if kept.is_empty() {
            return;
        }
        self.cells = kept;
        for (system, cell, reason) in left_out {
            if self.cells.iter().any(|other| other.systems().contains(&system)) {
                self.note(format!("{system} is left out of the cell {cell} ({reason})"));
            } else {
                self.note(format!("{system} is left out ({reason})"));
            }
        }
    }
}

impl DraftCell {
    /// `None` if the cell is invalid even without faults.
    fn points_without_faults(&self, file: &str, matrices: &Matrices) -> Option<Vec<Point>> {
        let mut cell = self.clone();
        cell.parameters.remove("faults");
        for (key, given) in &mut cell.parameters {
            given.normalise(key).ok()?;
        }
        cell.check_parameters().ok()?;
        let mut points = Vec::new();
        // Only random faults depend on the seed and the window.
        cell.expand(&Surroundings { file, seed: 0, measure: None, matrices }, &mut points).ok()?;
        Some(points)
    }
}

/// The window that the faults need; `None` if they fit into `own`, or are invalid.
fn longer_window(faults: &str, own: Duration) -> Option<Duration> {
    if Random::read(faults).ok()?.is_some() {
        return (own < Random::WINDOW_MIN).then_some(Random::WINDOW_MIN);
    }
    let mut schedule: Schedule = faults.parse().ok()?;
    let needed = schedule.window();
    schedule.fit(own);
    schedule.check_window(own).is_err().then_some(needed)
}

/// Why no point of the system can take the faults; `None` if one can.
fn refusal(points: &[Point], system: &str, faults: &Schedule) -> Option<String> {
    let mut reason = None;
    for point in points.iter().filter(|point| point.system.name() == system) {
        let mut point = point.clone();
        if point.has("faults") {
            point.faults = faults.clone();
        }
        match point.check_faults() {
            Ok(()) => return None,
            Err(refused) => reason = Some(refused),
        }
    }
    reason
}
