//! Joins recorders: those of several generators over the same time, and those of one generator's turns.

use super::Recorder;
use super::records::{TrackedWrite, add};
use crate::window::Window;

impl Recorder {
    /// Converts the times to another clock, which shows `start_ns` when the window begins.
    pub fn begin_at(&mut self, start_ns: u64) {
        self.window = Window { start_ns, end_ns: start_ns + self.window.len_ns() };
        self.answers.begin_at(start_ns);
    }

    /// Adds the measurements of another worker over the same time. Slices are matched by number.
    ///
    /// # Panics
    /// If the slices have different lengths.
    pub fn merge(&mut self, other: &Self) {
        assert_eq!(self.slice_ns, other.slice_ns, "slices of different lengths cannot be merged");
        self.add_totals(other);
        for (mine, theirs) in self.slices.iter_mut().zip(&other.slices) {
            mine.offered += theirs.offered;
            mine.completed += theirs.completed;
            mine.errors += theirs.errors;
            mine.unknown += theirs.unknown;
            mine.abandoned += theirs.abandoned;
            add(&mut mine.response, &theirs.response);
        }
        self.slices.extend(other.slices.iter().skip(self.slices.len()).cloned());
        for (slice, commands) in other.retries.iter().enumerate() {
            self.add_retries(slice, *commands);
        }
        self.congested_ns = self.congested_ns.max(other.congested_ns);
        self.held_ns = self.held_ns.max(other.held_ns);
        self.answers.merge(&other.answers);
        self.add_groups(other, 0);
        self.tracked.extend(&other.tracked);
        self.tally.merge(other.tally);
    }

    /// Lengthens the window by a later turn, which becomes a slice. [`slice_ns`](Self::slice_ns) is then their mean length. The times of
    /// answers leave out `deferred_ns`, in which no client has waited.
    pub(crate) fn append(&mut self, turn: &Self, length_ns: u64, deferred_ns: u64) {
        let later_ns = turn.window.start_ns.saturating_sub(self.window.start_ns);
        self.add_totals(turn);
        self.congested_ns += turn.congested_ns;
        self.held_ns += turn.held_ns;
        self.tracked.extend(turn.tracked.iter().map(|write| TrackedWrite {
            intended_ns: write.intended_ns + later_ns,
            completed_ns: write.completed_ns + later_ns,
            ..*write
        }));
        self.slices.extend_from_slice(&turn.slices);
        self.add_groups(turn, self.answers.len_ns());
        self.answers.append(&turn.answers, length_ns);
        self.window.end_ns += length_ns + deferred_ns;
        self.slice_ns = self.window.len_ns() / self.slices.len() as u64;
        self.span_ns = Some(later_ns + turn.window.len_ns());
    }

    fn add_totals(&mut self, other: &Self) {
        for (mine, theirs) in self.classes.iter_mut().zip(&other.classes) {
            mine.merge(theirs);
        }
        for (part, theirs) in other.by_size.iter().enumerate() {
            add(&mut self.size_record(part).response, &theirs.response);
        }
        add(&mut self.hand_overs.hand_off, &other.hand_overs.hand_off);
        add(&mut self.hand_overs.freed, &other.hand_overs.freed);
    }
}
