//! What each group has answered, and when operations waited for it in vain. With one group, only the record of writes is kept.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Recorder;
use crate::window::Window;

/// The precision of the times of answers. Shorter waits are not recorded.
const TICK_NS: u64 = 1_000_000;

/// The record of one group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct GroupRecord {
    completed: u64,
    /// Times since the start of the window in which a generator had operations outstanding there, and got no answer. Of those that end in
    /// one slice, a generator keeps the longest.
    waits_ns: Vec<Range<u64>>,
    /// A bit for each tick of the window: whether any generator got an answer.
    answered: Vec<u64>,
}

impl GroupRecord {
    fn note_answer(&mut self, tick: u64) {
        let word = (tick / 64) as usize;
        self.answered.resize(self.answered.len().max(word + 1), 0);
        self.answered[word] |= 1 << (tick % 64);
    }

    fn note_wait(&mut self, window: Window, slice_ns: u64, time_ns: Range<u64>) {
        let within = |at_ns: u64| at_ns.saturating_sub(window.start_ns).min(window.len_ns());
        let wait = within(time_ns.start)..within(time_ns.end);
        if wait.end < wait.start + TICK_NS {
            return;
        }
        match self.waits_ns.last_mut().filter(|last| last.end / slice_ns == wait.end / slice_ns) {
            Some(last) if last.end - last.start < wait.end - wait.start => *last = wait,
            Some(_) => {}
            None => self.waits_ns.push(wait),
        }
    }

    fn has_answered(&self, tick: u64) -> bool {
        self.answered.get((tick / 64) as usize).is_some_and(|word| word >> (tick % 64) & 1 == 1)
    }

    /// The parts of the waits in which no other generator got an answer either.
    fn silences_ns(&self) -> impl Iterator<Item = Range<u64>> {
        self.waits_ns.iter().flat_map(|wait| {
            let ticks =
                (wait.start / TICK_NS + 1..wait.end / TICK_NS).filter(|tick| self.has_answered(*tick));
            let starts = [wait.start].into_iter().chain(ticks.clone().map(|tick| (tick + 1) * TICK_NS));
            starts.zip(ticks.map(|tick| tick * TICK_NS).chain([wait.end])).map(|(start, end)| start..end)
        })
    }
}

fn record_of(records: &mut Vec<GroupRecord>, group: usize) -> &mut GroupRecord {
    if records.len() <= group {
        records.resize_with(group + 1, GroupRecord::default);
    }
    &mut records[group]
}

/// A time without an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    /// When.
    pub time_ns: Range<u64>,
    /// The group that gave none; `None` if that holds for all.
    pub group: Option<usize>,
}

impl Silence {
    /// Its length.
    #[must_use]
    pub const fn len_ns(&self) -> u64 {
        self.time_ns.end - self.time_ns.start
    }
}

impl Recorder {
    /// Counts an operation that a group has answered.
    pub(crate) fn completed_in(&mut self, group: usize, at_ns: u64) {
        let (window, record) = (self.window, record_of(&mut self.groups, group));
        if window.contains(at_ns) {
            record.completed += 1;
            record.note_answer((at_ns - window.start_ns) / TICK_NS);
        }
    }

    /// Records that operations have waited for a group, which gave no answer. Waits are recorded in their order.
    pub(crate) fn waited(&mut self, group: usize, time_ns: Range<u64>) {
        record_of(&mut self.groups, group).note_wait(self.window, self.slice_ns, time_ns);
    }

    /// Records the time from the first sending of a write to its end.
    pub(crate) fn write_ended(&mut self, group: usize, time_ns: Range<u64>, is_answered: bool) {
        let record = record_of(&mut self.writes, group);
        if is_answered && self.window.contains(time_ns.end) {
            record.note_answer((time_ns.end - self.window.start_ns) / TICK_NS);
        }
        record.note_wait(self.window, self.slice_ns, time_ns);
    }

    /// Adds the groups of another generator, or of a turn that begins `later_ns` into this window.
    pub(super) fn add_groups(&mut self, other: &Self, later_ns: u64) {
        for (records, others) in [(&mut self.groups, &other.groups), (&mut self.writes, &other.writes)] {
            for (group, theirs) in others.iter().enumerate() {
                let mine = record_of(records, group);
                mine.completed += theirs.completed;
                mine.waits_ns.extend(theirs.waits_ns.iter().map(|it| it.start + later_ns..it.end + later_ns));
                let ticks = (0..64 * theirs.answered.len() as u64).filter(|tick| theirs.has_answered(*tick));
                ticks.for_each(|tick| mine.note_answer(tick + later_ns / TICK_NS));
            }
        }
    }

    /// The operations that the busiest of several groups has completed in the window.
    #[must_use]
    pub fn busiest_group(&self) -> Option<u64> {
        self.groups.iter().map(|group| group.completed).max()
    }

    /// The part of the load that a silence concerns, by the operations that were completed in the window.
    #[must_use]
    pub fn share_of(&self, silence: &Silence) -> f64 {
        let all: u64 = self.groups.iter().map(|group| group.completed).sum();
        // A group that has never answered is not taken for one without load.
        let own = silence.group.map(|group| self.groups[group].completed).filter(|own| *own > 0);
        own.map_or(1.0, |own| own as f64 / all as f64)
    }

    /// The longest silence between two moments: of all groups, of one group while operations waited for it, or of its writes while one waited.
    #[must_use]
    pub fn longest_silence(&self, from_ns: u64, to_ns: u64) -> Silence {
        let between = |ns: u64| (self.window.start_ns + ns).min(to_ns).max(from_ns);
        let records = self.groups.iter().enumerate().chain(self.writes.iter().enumerate());
        let of_groups = records.flat_map(|(group, record)| {
            let group = (group < self.groups.len()).then_some(group);
            record.silences_ns().map(move |it| Silence { time_ns: between(it.start)..between(it.end), group })
        });
        let of_all = Silence { time_ns: self.answers.longest_silence(from_ns, to_ns), group: None };
        of_groups.fold(of_all, |longest, it| if it.len_ns() > longest.len_ns() { it } else { longest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mix::Class;
    use crate::recorder::Times;

    const MS: u64 = 1_000_000;

    /// A generator that gets an answer of each of two groups in every millisecond, but none of the second for a time.
    fn generator(silent_ms: Range<u64>) -> Recorder {
        let mut recorder = Recorder::new(Window { start_ns: 0, end_ns: 1000 * MS }, 100 * MS);
        for ms in 0..1000 {
            recorder.answered(
                Class::Write,
                Times { intended_ns: ms * MS, sent_ns: ms * MS, completed_ns: ms * MS },
                false,
            );
            (0..if silent_ms.contains(&ms) { 1 } else { 2 })
                .for_each(|group| recorder.completed_in(group, ms * MS));
        }
        recorder.waited(1, silent_ms.start * MS..silent_ms.end * MS);
        recorder
    }

    #[test]
    fn writes_that_wait_are_a_silence_although_reads_are_answered() {
        let mut recorder = Recorder::new(Window { start_ns: 0, end_ns: 1000 * MS }, 100 * MS);
        for ms in 0..1000 {
            recorder.answered(
                Class::Read,
                Times { intended_ns: ms * MS, sent_ns: ms * MS, completed_ns: ms * MS },
                false,
            );
        }
        for (sent_ms, answered_ms) in [(0, 2), (203, 205), (300, 700), (200, 710)] {
            recorder.write_ended(0, sent_ms * MS..answered_ms * MS, true);
        }
        assert_eq!(
            recorder.longest_silence(0, 1000 * MS),
            Silence { time_ns: 206 * MS..700 * MS, group: None }
        );
    }

    #[test]
    fn a_group_is_silent_only_while_it_answers_no_generator() {
        let mut recorder = generator(100..600);
        assert_eq!(
            recorder.longest_silence(0, 1000 * MS),
            Silence { time_ns: 100 * MS..600 * MS, group: Some(1) }
        );
        recorder.merge(&generator(400..900));
        let silence = recorder.longest_silence(0, 1000 * MS);
        assert_eq!(silence, Silence { time_ns: 400 * MS..600 * MS, group: Some(1) });
        assert_eq!(recorder.share_of(&silence), 1.0 / 3.0);
    }
}
