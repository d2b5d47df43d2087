//! Reduces a failing world as long as the same law is broken: fewer faults, kinds of faults and clients, a shorter fault phase,
//! and no knowledge of paths.

use std::time::Duration;

use qlab_kernel::limits::SESSIONS_MAX;

use crate::faults::Fault;
use crate::schedule::{Schedule, Traffic};

/// Largest number of worlds tried.
const TRIES_MAX: usize = 400;

/// The smallest schedule found for which `fails` still holds.
pub(crate) fn shrink(schedule: &Schedule, fails: impl FnMut(&Schedule) -> bool) -> Schedule {
    let mut shrinking = Shrinking { best: schedule.clone(), fails, tries_left: TRIES_MAX };
    while shrinking.round() {}
    shrinking.best
}

struct Shrinking<F> {
    best: Schedule,
    fails: F,
    tries_left: usize,
}

impl<F: FnMut(&Schedule) -> bool> Shrinking<F> {
    /// Tries every reduction once. Returns whether any of them succeeded.
    fn round(&mut self) -> bool {
        // All run, without short-circuiting: each makes the others cheaper.
        self.drop_injections()
            | self.drop_kinds()
            | self.drop_paths()
            | self.drop_time()
            | self.drop_clients()
    }

    fn drop_injections(&mut self) -> bool {
        let mut succeeded = false;
        let mut length = self.best.injections.len().div_ceil(2);
        while length > 0 {
            let mut from = 0;
            while from < self.best.injections.len() {
                let mut smaller = self.best.clone();
                let to = (from + length).min(smaller.injections.len());
                smaller.injections.drain(from..to);
                if self.accept(smaller) {
                    succeeded = true;
                } else {
                    from += length;
                }
            }
            length /= 2;
        }
        succeeded
    }

    fn drop_kinds(&mut self) -> bool {
        let kinds: Vec<Fault> = self.best.faults.iter().collect();
        let mut succeeded = false;
        for kind in kinds {
            succeeded |= self.accept(self.best.without(kind));
        }
        succeeded
    }

    fn drop_paths(&mut self) -> bool {
        self.best.paths.is_some() && self.accept(Schedule { paths: None, ..self.best.clone() })
    }

    fn drop_time(&mut self) -> bool {
        let mut succeeded = false;
        for percent in [50, 80, 95] {
            let fault_phase = self.best.fault_phase * percent / 100;
            if fault_phase < Duration::from_millis(50) {
                continue;
            }
            let mut shorter = Schedule { fault_phase, ..self.best.clone() };
            shorter.injections.retain(|injection| Duration::from_nanos(injection.at.0) < fault_phase);
            succeeded |= self.accept(shorter);
        }
        succeeded
    }

    fn drop_clients(&mut self) -> bool {
        let mut succeeded = false;
        while self.best.clients > 1
            && self.accept(Schedule { clients: self.best.clients - 1, ..self.best.clone() })
        {
            succeeded = true;
        }
        let less_traffic = Schedule { traffic: Traffic::LEAST, ..self.best.clone() };
        succeeded |= self.best.traffic != Traffic::LEAST && self.accept(less_traffic);
        let more_sessions = Schedule { sessions_max: SESSIONS_MAX, ..self.best.clone() };
        succeeded |= self.best.sessions_max < SESSIONS_MAX && self.accept(more_sessions);
        while self.best.keys > 1 && self.accept(Schedule { keys: self.best.keys - 1, ..self.best.clone() }) {
            succeeded = true;
        }
        succeeded
    }

    fn accept(&mut self, candidate: Schedule) -> bool {
        if self.tries_left == 0 {
            return false;
        }
        self.tries_left -= 1;
        let fails = (self.fails)(&candidate);
        if fails {
            self.best = candidate;
        }
        fails
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Choice;

    #[test]
    fn knowledge_of_paths_stays_only_if_the_failure_needs_it() {
        let mut schedules = (0..).map(|seed| Schedule::of(seed, Choice::Swarm, |nodes| nodes));
        let schedule = schedules.find(|schedule| schedule.paths.is_some()).unwrap();
        let (needs_them, needs_none) =
            (shrink(&schedule, |it| it.paths.is_some()), shrink(&schedule, |_| true));
        assert_eq!((needs_them.paths, needs_none.paths), (schedule.paths, None));
        assert_eq!(
            [needs_them, needs_none].map(|it| it.in_words().contains("know their paths")),
            [true, false]
        );
    }
}
