//! Times of answers, to the millisecond, to find the longest time without one, and the end of a backlog.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::window::Window;

/// Length of a tick in windows of up to an hour.
const TICK_NS: u64 = 1_000_000;
/// Ticks of one window, at most; longer windows have longer ticks. A tick takes 16 bytes.
const TICKS_MAX: u64 = 3_600_000;

/// Times of the answers in one window.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Answers {
    start_ns: u64,
    tick_ns: u64,
    ticks: Vec<Tick>,
}

/// The answers in one tick. Times are relative to its start.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Tick {
    count: u32,
    first_ns: u32,
    last_ns: u32,
    /// The operations of the window that became due in it, less those that ended in it.
    growth: i32,
}

impl Answers {
    /// A record of `window` without answers.
    #[must_use]
    pub fn new(window: Window) -> Self {
        let tick_ns = TICK_NS.max(window.len_ns().div_ceil(TICKS_MAX));
        let ticks = vec![Tick::default(); window.len_ns().div_ceil(tick_ns) as usize];
        Self { start_ns: window.start_ns, tick_ns, ticks }
    }

    /// Converts the times to another clock, which shows `start_ns` when the window begins.
    pub(crate) const fn begin_at(&mut self, start_ns: u64) {
        self.start_ns = start_ns;
    }

    /// Gives the window this length.
    pub(crate) fn resize(&mut self, length_ns: u64) {
        self.ticks.resize(length_ns.div_ceil(self.tick_ns) as usize, Tick::default());
    }

    /// The length of all ticks.
    pub(crate) const fn len_ns(&self) -> u64 {
        self.ticks.len() as u64 * self.tick_ns
    }

    /// Adds the answers of a later window, as if that followed at once and had this length.
    pub(crate) fn append(&mut self, later: &Self, length_ns: u64) {
        let before_ns = self.len_ns();
        self.ticks.extend(&later.ticks);
        self.resize(before_ns + length_ns);
    }

    /// Records an answer; `at_ns` must lie in the window.
    pub fn note(&mut self, at_ns: u64) {
        let since_start_ns = at_ns - self.start_ns;
        let tick = &mut self.ticks[(since_start_ns / self.tick_ns) as usize];
        let at_ns = u32::try_from(since_start_ns % self.tick_ns).unwrap_or(u32::MAX);
        tick.first_ns = if tick.count == 0 { at_ns } else { tick.first_ns.min(at_ns) };
        tick.last_ns = tick.last_ns.max(at_ns);
        tick.count += 1;
    }

    /// Records an operation that was due at a time in the window, and that ended at `until_ns`, with an answer or without.
    pub(crate) fn note_wait(&mut self, due_ns: u64, until_ns: u64) {
        for (at_ns, growth) in [(due_ns, 1), (until_ns, -1)] {
            let place = self.place(at_ns);
            if let Some(tick) = self.ticks.get_mut(place) {
                tick.growth += growth;
            }
        }
    }

    /// The end of each tick, with the operations of the window that are due by then and have not ended.
    #[must_use]
    pub fn backlogs(&self) -> Vec<(u64, i32)> {
        let (mut backlogs, mut end_ns, mut backlog) = (Vec::new(), self.start_ns, 0);
        for tick in &self.ticks {
            (end_ns, backlog) = (end_ns + self.tick_ns, backlog + tick.growth);
            backlogs.push((end_ns, backlog));
        }
        backlogs
    }

    /// Adds the answers that another worker received in the same window.
    pub fn merge(&mut self, other: &Self) {
        for (mine, theirs) in self.ticks.iter_mut().zip(&other.ticks) {
            mine.growth += theirs.growth;
            if theirs.count > 0 {
                mine.first_ns =
                    if mine.count == 0 { theirs.first_ns } else { mine.first_ns.min(theirs.first_ns) };
                mine.last_ns = mine.last_ns.max(theirs.last_ns);
                mine.count += theirs.count;
            }
        }
    }

    /// Number of answers from `from_ns` to before `to_ns`, both rounded to ticks.
    #[must_use]
    pub fn count(&self, from_ns: u64, to_ns: u64) -> u64 {
        let place = |at_ns: u64| self.place(at_ns + self.tick_ns / 2);
        let ticks = self.ticks.get(place(from_ns)..place(to_ns)).unwrap_or_default();
        ticks.iter().map(|tick| u64::from(tick.count)).sum()
    }

    /// The longest time without an answer between two moments. Gaps between answers of the same tick are ignored.
    #[must_use]
    pub fn longest_silence(&self, from_ns: u64, to_ns: u64) -> Range<u64> {
        let (mut longest, mut silent_since_ns) = (from_ns..from_ns, from_ns);
        let mut end_silence = |silent_since_ns: u64, at_ns: u64| {
            if at_ns.saturating_sub(silent_since_ns) > longest.end - longest.start {
                longest = silent_since_ns..at_ns;
            }
        };
        for place in self.place(from_ns)..self.ticks.len().min(self.place(to_ns) + 1) {
            let (tick, start_ns) = (self.ticks[place], self.start_ns + place as u64 * self.tick_ns);
            let (first_ns, last_ns) =
                (start_ns + u64::from(tick.first_ns), start_ns + u64::from(tick.last_ns));
            if tick.count > 0 && first_ns < to_ns && last_ns >= from_ns {
                end_silence(silent_since_ns, first_ns);
                silent_since_ns = last_ns;
            }
        }
        end_silence(silent_since_ns, to_ns);
        longest
    }

    /// The tick of a moment: the first one for moments before the window, one past the last for moments after it.
    fn place(&self, at_ns: u64) -> usize {
        self.ticks.len().min((at_ns.saturating_sub(self.start_ns) / self.tick_ns) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn silence_ns(answers: &Answers, from_ns: u64, to_ns: u64) -> u64 {
        let silence = answers.longest_silence(from_ns, to_ns);
        silence.end - silence.start
    }

    fn answers(at_ns: &[u64]) -> Answers {
        let mut answers = Answers::new(Window { start_ns: 100 * MS, end_ns: 200 * MS });
        at_ns.iter().for_each(|at_ns| answers.note(*at_ns));
        answers
    }

    #[test]
    fn silence_is_measured_between_answers_and_at_both_ends() {
        let answers = answers(&[110 * MS, 110 * MS + 300, 150 * MS + 7, 190 * MS]);
        assert_eq!(answers.longest_silence(100 * MS, 200 * MS), 150 * MS + 7..190 * MS);
        let silence = |from_ms: u64, to_ms: u64| silence_ns(&answers, from_ms * MS, to_ms * MS);
        assert_eq!(silence(100, 200), 40 * MS - 7);
        assert_eq!((silence(100, 112), silence(120, 145), silence(195, 200)), (10 * MS, 25 * MS, 5 * MS));
        assert_eq!((silence(110, 111), silence(110, 110)), (MS - 300, 0));
    }

    #[test]
    fn answers_are_counted_between_two_times() {
        let mut one = answers(&[110 * MS, 110 * MS + 300, 150 * MS]);
        one.merge(&answers(&[110 * MS, 151 * MS]));
        assert_eq!((one.count(0, u64::MAX / 2), one.count(110 * MS, 111 * MS)), (5, 3));
        assert_eq!((one.count(111 * MS, 151 * MS), one.count(160 * MS, 150 * MS)), (1, 0));
        assert_eq!(silence_ns(&one, 100 * MS, 150 * MS), 40 * MS - 300);
    }

    #[test]
    fn a_long_window_has_longer_ticks() {
        let mut answers = Answers::new(Window { start_ns: 0, end_ns: 86_400_000 * MS });
        answers.note(86_399_999 * MS);
        assert!(answers.ticks.len() as u64 <= TICKS_MAX);
        assert_eq!(silence_ns(&answers, 0, 86_400_000 * MS), 86_399_999 * MS);
    }
}
