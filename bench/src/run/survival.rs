//! Keeps a long run alive: repeats a measurement whose connections have broken or whose leader was not the planned one, and continues a run that was interrupted.
//!
//! Both go back to the last *step* that was whole: a measurement with an undivided window, or all that took turns together. The rule looks at
//! no figure: a step is repeated if a connection has ended or stalled during it, if a clock has jumped, or if a wrong replica has led. A violation is never taken back.
//!
//! A run that continues goes through its plan again, and takes each row that it has instead of measuring it. So its searches come to where
//! they were.

use anyhow::anyhow;
use qlab_report::{Cell, Verdict};

use super::rounds::Runner;
use crate::hosts::clock::UnknownClock;
use crate::measure::leaders::REPEATS_MAX;

/// Times that one step is tried.
const ATTEMPTS_MAX: u32 = 4;

impl Runner<'_, '_> {
    /// Makes a step, and keeps it for a run that continues.
    pub(super) fn persist<T>(
        &mut self,
        mut step: impl FnMut(&mut Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let (mut attempts, mut repeats) = (0, 0);
        loop {
            self.measurer.reconnect()?;
            self.measurer.set_repeats(repeats);
            let (savepoint, rows) = (self.results.savepoint()?, self.results.cells().len());
            let made = step(self);
            let wrong_leader = self.results.wrong_leader.take();
            let unknown_clock = made.as_ref().err().and_then(|error| error.downcast_ref::<UnknownClock>());
            let trouble = self.measurer.take_trouble().or(unknown_clock.map(UnknownClock::to_string));
            let is_running = self.plan.running().is_some();
            // A cluster that already runs must not get a load again that has raised an alarm.
            let must_stay = |cell: &Cell| {
                cell.verdict == Verdict::Violated || is_running && !self.interrupt.is_requested()
            };
            if self.results.cells()[rows..].iter().any(must_stay) {
                if let Some(trouble) = trouble {
                    self.results.remark(format!("measurement {} was disturbed: {trouble}", rows + 1));
                }
                return self.results.checkpoint().and(made);
            }
            let Some(trouble) = trouble.filter(|_| !self.interrupt.is_requested()) else {
                // An interrupt may have cut the step short.
                if made.is_err() || self.interrupt.is_requested() {
                    return made;
                }
                let Some(wrong) = wrong_leader.filter(|_| repeats < REPEATS_MAX) else {
                    return self.results.checkpoint().and(made);
                };
                repeats += 1;
                self.results.roll_back(savepoint)?;
                self.results.remark(format!("{wrong}, so it is measured again ({repeats} of {REPEATS_MAX})"));
                continue;
            };
            attempts += 1;
            self.results.roll_back(savepoint)?;
            // A cluster that already runs may still have the keys of the step, and gets no further ones.
            if attempts == ATTEMPTS_MAX || is_running {
                return Err(made
                    .err()
                    .unwrap_or_else(|| anyhow!("the measurement is lost"))
                    .context(trouble));
            }
            self.results.remark(format!("measurement {} is repeated: {trouble}", rows + 1));
        }
    }
}
