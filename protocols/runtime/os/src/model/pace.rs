//! Converts times of this host machine into those of a named processor.
//!
//! A shared machine changes its speed within milliseconds, by a factor of two. So a fixed piece of work runs between the steps, and each
//! step is scaled by what that work has just taken.

/// The steps between two runs of the work take so many times as long as the work.
const SPACING: u64 = 24;
/// About so many runs make up the mean.
const RUNS: f64 = 8.0;

/// The work that defines a speed of 1.
#[derive(Clone, Copy, Debug)]
pub struct Reference {
    /// Does the work, and returns the processor time that it has taken.
    pub run_ns: fn() -> u64,
    /// What it takes on a core of speed 1.
    pub time_ns: u64,
}

#[derive(Default)]
pub(super) struct Pace {
    /// What the work has taken recently; `None` before its first run.
    mean_ns: Option<f64>,
    /// The time of the steps since its last run.
    stepped_ns: u64,
}

impl Pace {
    /// Runs the work if that is due, and returns the speed of this host machine.
    pub(super) fn speed(&mut self, Reference { run_ns, time_ns }: Reference) -> f64 {
        let run = || run_ns().max(1) as f64;
        let mut mean_ns = self.mean_ns.unwrap_or_else(|| (0..RUNS as u32).map(|_| run()).sum::<f64>() / RUNS);
        // A long step may have met another speed than the steps before it, so it gets more weight.
        for _ in 0..(self.stepped_ns / (SPACING * mean_ns as u64)).min(RUNS as u64) {
            // A run that took far longer was interrupted.
            mean_ns += (run().min(3.0 * mean_ns) - mean_ns) / RUNS;
            self.stepped_ns = 0;
        }
        self.mean_ns = Some(mean_ns);
        time_ns as f64 / mean_ns
    }

    pub(super) const fn note_step(&mut self, real_ns: u64) {
        self.stepped_ns += real_ns;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local! {
        static TAKES_NS: Cell<u64> = const { Cell::new(100) };
    }

    #[test]
    fn the_speed_follows_the_reference_work_and_ignores_an_interruption() {
        let (reference, mut pace) = (Reference { run_ns: || TAKES_NS.get(), time_ns: 50 }, Pace::default());
        let mut speed_after = |runs, takes_ns| {
            TAKES_NS.set(takes_ns);
            let speeds = (0..runs).map(|_| {
                pace.note_step(SPACING * 200);
                pace.speed(reference)
            });
            (100.0 * speeds.last().unwrap()).round()
        };
        assert_eq!(
            [speed_after(1, 100), speed_after(50, 200), speed_after(1, 1_000_000)],
            [50.0, 25.0, 20.0]
        );
    }
}
