//! Counts notable events. They show whether a campaign reached the states it was meant to reach.

use std::collections::BTreeMap;

use qlab_checker::{Function, History};
use qlab_kernel::Event;

use crate::lock_clients::LockEvent;
use crate::process::Done;

/// Number of times that each notable event happened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marks(BTreeMap<&'static str, u64>);

impl Marks {
    pub(crate) fn add(&mut self, mark: &'static str, count: u64) {
        if count > 0 {
            *self.0.entry(mark).or_default() += count;
        }
    }

    pub(crate) fn event(&mut self, event: &Event) {
        let mark = match event {
            Event::Elected(_) => "elected",
            Event::Deposed(_) => "deposed",
            Event::ViewEntered(_) => "view entered",
            Event::Campaigned(_) => "campaigned",
            Event::Truncated(_) => "truncated its log",
            Event::Compacted(_) => "compacted its log",
            Event::Installed(_) => "installed a snapshot",
            Event::Misbehaved(_) => "saw misbehaviour",
            Event::Learned { .. } => "learned what others wrote",
            Event::FoundAlive(_) => "found somebody alive after all",
            Event::Suspected(_) => "suspected somebody",
            Event::DeclaredDead(_) => "declared somebody dead",
        };
        self.add(mark, 1);
    }

    pub(crate) fn done(&mut self, done: &[Done]) {
        for done in done {
            match done {
                Done::Applied { .. } => self.add("entries applied", 1),
                Done::Queried { .. } => self.add("queries answered", 1),
                Done::Captured { .. } => {}
                Done::Restored { .. } => self.add("restored a snapshot", 1),
            }
        }
    }

    /// Counts the writes that a store with a small limit has refused. Faults can fill it before any write is answered, so only a
    /// campaign can show that it does not refuse everything.
    pub(crate) fn refusals(&mut self, refused: u64, history: &History) {
        let has_written =
            || history.operations().iter().any(|it| it.function != Function::Get && !it.is_unknown());
        self.add("writes that a full store refused", refused);
        if refused > 0 {
            self.add(
                if has_written() { "refused writes and executed others" } else { "executed no write" },
                1,
            );
        }
    }

    pub(crate) fn appends(&mut self, history: &History) {
        let appends =
            history.operations().iter().filter(|it| it.function == Function::Append && !it.is_unknown());
        self.add("appends answered", appends.count() as u64);
    }

    pub(crate) fn lock_event(&mut self, lock_event: LockEvent) {
        match lock_event {
            LockEvent::Granted(..) => self.add("locks granted", 1),
            LockEvent::Written(..) => self.add("registers written", 1),
            LockEvent::Fenced => self.add("stale holders fenced off", 1),
            LockEvent::Aborted => self.add("victims of deadlocks", 1),
            LockEvent::Expired => self.add("owners outlived their lease", 1),
            LockEvent::Nothing | LockEvent::Restarted(_) | LockEvent::Stolen(..) => {}
        }
    }

    /// Adds the counts of another world.
    pub fn merge(&mut self, other: &Self) {
        other.0.iter().for_each(|(mark, count)| self.add(mark, *count));
    }

    /// The events with their counts, in order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(mark, count)| (*mark, *count))
    }

    /// Number of times that this event happened.
    #[must_use]
    pub fn count(&self, mark: &str) -> u64 {
        self.0.get(mark).copied().unwrap_or_default()
    }
}
