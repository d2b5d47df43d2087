//! How far each session has lately been executed.
//!
//! A primary asks of every request whether it was just executed. An index of all those digests would take a
//! tenth of its time. But a new request has a higher number than any executed one of its session, so this small
//! table answers for nearly all of them.

use std::time::Duration;

use qlab_kernel::{Batch, Sequence, SessionId, Time};
use qlab_parts::hash_maps::HashMap;

/// The highest first number among the executed requests that begin with each session.
#[derive(Debug, Default)]
pub(crate) struct Frontier {
    present: HashMap<SessionId, Sequence>,
    previous: HashMap<SessionId, Sequence>,
    present_until: Time,
}

impl Frontier {
    /// Remembers executed requests for at least `memory`.
    pub(crate) fn add<'a>(&mut self, now: Time, batches: impl Iterator<Item = &'a Batch>, memory: Duration) {
        if now >= self.present_until {
            (self.previous, self.present_until) = (std::mem::take(&mut self.present), now + memory);
        }
        for burst in batches.filter_map(|batch| batch.bursts().next()) {
            let highest = self.present.entry(burst.session).or_insert(burst.first);
            *highest = burst.first.max(*highest);
        }
    }

    /// Whether a request is certainly none of those that are remembered.
    pub(crate) fn is_new(&self, batch: &Batch) -> bool {
        let Some(burst) = batch.bursts().next() else { return false };
        let highest = self.present.get(&burst.session).max(self.previous.get(&burst.session));
        highest.is_none_or(|highest| *highest < burst.first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_request_is_new_until_its_memory_has_passed() {
        let batch = |session, number| Batch::of(SessionId(session), Sequence(number), &[b"x"]);
        let (mut frontier, memory) = (Frontier::default(), Duration::from_nanos(10));
        frontier.add(Time(0), [].into_iter(), memory);
        frontier.add(Time(9), [&batch(1, 5), &batch(1, 3)].into_iter(), memory);
        frontier.add(Time(10), [&batch(1, 2)].into_iter(), memory);
        let are_new = [(1, 3), (1, 5), (1, 6), (2, 1)].map(|it| frontier.is_new(&batch(it.0, it.1)));
        assert_eq!(are_new, [false, false, true, true]);
        frontier.add(Time(20), [].into_iter(), memory);
        assert!(frontier.is_new(&batch(1, 5)));
    }
}
