//! Observations of a replica, kept until they are requested, up to a maximum.

use std::collections::VecDeque;

use qlab_kernel::eventual::Holding;
use qlab_kernel::{Event, Lsn, Time};

use crate::control::{Observation, Observed, Report};

/// Maximum number of observations kept: many seconds of the busiest store.
const OBSERVATIONS_MAX: usize = 1 << 20;

/// Observations that were not requested yet.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    waiting: Vec<Observation>,
    forgotten: u64,
    /// The versions of one key in so many are observed; of none if it is 0.
    tracked_one_in: u32,
    /// Versions that are observed once a record is durable.
    unsynced: VecDeque<(Lsn, Holding)>,
}

impl Observations {
    /// Observes the versions of one key in `one_in` from now on.
    pub(crate) const fn track(&mut self, one_in: u32) {
        self.tracked_one_in = one_in;
    }

    /// Keeps an event if it is an observation. Returns whether it is one.
    pub(crate) fn note(&mut self, event: &Event, now: Time) -> bool {
        let what = match *event {
            Event::Learned { writer, life, version } => Observed::Learned { writer: writer.0, life, version },
            Event::FoundAlive(node) => Observed::FoundAlive(node.0),
            Event::Suspected(node) => Observed::Suspected(node.0),
            Event::DeclaredDead(node) => Observed::DeclaredDead(node.0),
            _ => return false,
        };
        self.keep(what, now);
        true
    }

    /// A burst has stored these versions, and its last awaited record is `awaited`.
    pub(crate) fn note_holdings(&mut self, holdings: impl Iterator<Item = Holding>, awaited: Lsn) {
        let tracked = holdings.filter(|holding| holding.key.is_sampled(self.tracked_one_in));
        self.unsynced.extend(tracked.map(|holding| (awaited, holding)));
    }

    /// The journal is durable up to `durable`, so reads return the versions in it from now on.
    pub(crate) fn note_durable(&mut self, durable: Lsn, now: Time) {
        while let Some((_, Holding { key, version })) = self.unsynced.pop_front_if(|(lsn, _)| *lsn <= durable)
        {
            self.keep(Observed::Holds { key: key.0, writer: version.writer.0, count: version.count }, now);
        }
    }

    /// Returns all observations kept so far and forgets them.
    pub(crate) fn take(&mut self) -> Report {
        let (observations, forgotten) =
            (std::mem::take(&mut self.waiting), std::mem::take(&mut self.forgotten));
        Report::Observations { observations, forgotten }
    }

    fn keep(&mut self, what: Observed, now: Time) {
        if self.waiting.len() < OBSERVATIONS_MAX {
            self.waiting.push(Observation { at_ns: now.0, what });
        } else {
            self.forgotten += 1;
        }
    }
}
