//! Measurements: latency histograms and counts of the operations that belong to the measured window.
//!
//! An operation belongs to the window that contains its *intended* start, however late it ends, so slow operations are not cut
//! off. Only throughput counts completions by the time at which they happened. Every operation is recorded: one without an answer
//! enters the response histogram with the time it has waited, and is counted.
//!
//! Recording counts as processor time of the load generator; `cargo bench -p qlab-loadgen --bench record` measures it.
//!
//! | module | holds |
//! |---|---|
//! | `records` | the histograms and counts of a class and of a slice |
//! | `by_group` | the answers and silences of each group |
//! | `progress` | readings while the window is open |
//! | `merging` | the sum of several generators, and of several turns |

mod by_group;
mod merging;
mod progress;
mod records;

use serde::{Deserialize, Serialize};
use strum::EnumCount;

use self::by_group::GroupRecord;
pub use self::by_group::Silence;
pub use self::progress::Progress;
use self::records::SizeRecord;
pub use self::records::{ClassRecord, HandOvers, LATENCY_NS_MAX, Slice, TrackedWrite};
use crate::answers::Answers;
use crate::audit::Tally;
use crate::mix::Class;
use crate::window::Window;

/// Slices of one window, at most: an hour in slices of 1 s, or six minutes in slices of 100 ms. A slice takes 18 KiB.
pub const SLICES_MAX: usize = 3_600;

/// The times of one operation.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// Intended start.
    pub intended_ns: u64,
    /// First send.
    pub sent_ns: u64,
    /// Arrival of its answer, or the time at which it was given up.
    pub completed_ns: u64,
}

/// Records operations. The recorders of several workers can be merged.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recorder {
    window: Window,
    slice_ns: u64,
    classes: [ClassRecord; Class::COUNT],
    slices: Vec<Slice>,
    answers: Answers,
    hand_overs: HandOvers,
    tracked: Vec<TrackedWrite>,
    #[serde(default)]
    pub(crate) tally: Tally,
    /// From the start of the window to the end of its last turn; `None` if it is undivided.
    #[serde(default)]
    span_ns: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    groups: Vec<GroupRecord>,
    /// The same for the writes of each group alone, where reads can be answered without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    writes: Vec<GroupRecord>,
    /// Commands sent again in each slice, up to the last slice that has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    retries: Vec<u64>,
    /// The time in which a connection had a full congestion window; of several generators, the longest.
    #[serde(default)]
    congested_ns: u64,
    held_ns: u64,
    /// By the part of a mix of value sizes, up to the last one that has an operation.
    by_size: Vec<SizeRecord>,
}

impl Recorder {
    /// A recorder for a window in slices of `slice_ns`, or longer ones if the window would have more than [`SLICES_MAX`].
    ///
    /// # Panics
    /// If `slice_ns` is 0.
    #[must_use]
    pub fn new(window: Window, slice_ns: u64) -> Self {
        assert!(slice_ns > 0, "a slice of nothing");
        let slice_ns = slice_ns.max(window.len_ns().div_ceil(SLICES_MAX as u64));
        let slices = window.len_ns().div_ceil(slice_ns) as usize;
        Self {
            window,
            slice_ns,
            classes: std::array::from_fn(|_| ClassRecord::new()),
            slices: (0..slices).map(|_| Slice::new()).collect(),
            answers: Answers::new(window),
            hand_overs: HandOvers::new(),
            tracked: Vec::new(),
            tally: Tally::default(),
            span_ns: None,
            groups: Vec::new(),
            writes: Vec::new(),
            retries: Vec::new(),
            congested_ns: 0,
            held_ns: 0,
            by_size: Vec::new(),
        }
    }

    /// Records an answered operation.
    pub fn answered(&mut self, class: Class, times: Times, mismatched: bool) {
        self.completed(class, times.completed_ns);
        if !self.window.contains(times.intended_ns) {
            return;
        }
        let record = &mut self.classes[class as usize];
        record.answered += 1;
        record.mismatched += u64::from(mismatched);
        record.lag.saturating_record(times.sent_ns.saturating_sub(times.intended_ns));
        record.service.saturating_record(times.completed_ns.saturating_sub(times.sent_ns));
        self.responded(class, times.intended_ns, times.completed_ns);
    }

    /// Records an operation that was answered with an error.
    pub fn failed(&mut self, class: Class, times: Times) {
        if self.window.contains(times.sent_ns) {
            self.slice_at(times.sent_ns).errors += 1;
        }
        if self.window.contains(times.intended_ns) {
            let record = &mut self.classes[class as usize];
            record.errors += 1;
            record.lag.saturating_record(times.sent_ns.saturating_sub(times.intended_ns));
            self.offered(times.intended_ns);
            self.answers.note_wait(times.intended_ns, times.completed_ns);
            self.abandoned(times.completed_ns);
        }
    }

    /// Records an operation that was sent and given up at `times.completed_ns`.
    pub fn unknown(&mut self, class: Class, times: Times) {
        if self.window.contains(times.sent_ns) {
            self.slice_at(times.sent_ns).unknown += 1;
        }
        if self.window.contains(times.intended_ns) {
            let record = &mut self.classes[class as usize];
            record.unknown += 1;
            record.lag.saturating_record(times.sent_ns.saturating_sub(times.intended_ns));
            self.responded(class, times.intended_ns, times.completed_ns);
            self.abandoned(times.completed_ns);
        }
    }

    /// Records an arrival that was never sent, given up at `until_ns`.
    pub fn unsent(&mut self, class: Class, intended_ns: u64, until_ns: u64) {
        if self.window.contains(intended_ns) {
            let record = &mut self.classes[class as usize];
            record.unsent += 1;
            record.lag.saturating_record(until_ns.saturating_sub(intended_ns));
            self.responded(class, intended_ns, until_ns);
        }
    }

    /// Records the response time of an operation a second time, for a part of a mix of value sizes.
    pub(crate) fn sized(&mut self, part: usize, intended_ns: u64, until_ns: u64) {
        if self.window.contains(intended_ns) {
            self.size_record(part).response.saturating_record(until_ns.saturating_sub(intended_ns));
        }
    }

    fn size_record(&mut self, part: usize) -> &mut SizeRecord {
        self.by_size.resize_with(self.by_size.len().max(part + 1), SizeRecord::new);
        &mut self.by_size[part]
    }

    /// The response times of the operations on a part of a mix of value sizes; `None` or empty if there were none.
    #[must_use]
    pub fn response_of_size(&self, part: usize) -> Option<&hdrhistogram::Histogram<u64>> {
        Some(&self.by_size.get(part)?.response)
    }

    /// Records that commands were sent again at `now_ns`.
    pub(crate) fn retried(&mut self, commands: u64, now_ns: u64) {
        if self.window.contains(now_ns) {
            self.add_retries(((now_ns - self.window.start_ns) / self.slice_ns) as usize, commands);
        }
    }

    fn add_retries(&mut self, slice: usize, commands: u64) {
        if self.retries.len() <= slice {
            self.retries.resize(slice + 1, 0);
        }
        self.retries[slice] += commands;
    }

    /// The commands that were sent again in these slices of a continuous window.
    #[must_use]
    pub fn retries(&self, slices: std::ops::Range<usize>) -> u64 {
        self.retries.iter().take(slices.end).skip(slices.start).sum()
    }

    /// Records the time in which a connection of the generator had a full congestion window.
    pub const fn set_congested_ns(&mut self, time_ns: u64) {
        self.congested_ns = time_ns;
    }

    /// The time in which a connection had a full congestion window; of several generators, the longest.
    #[must_use]
    pub const fn congested_ns(&self) -> u64 {
        self.congested_ns
    }

    /// Records a time in which the generator's own window set the throughput.
    pub(crate) fn held_back(&mut self, time_ns: std::ops::Range<u64>) {
        self.held_ns +=
            time_ns.end.min(self.window.end_ns).saturating_sub(time_ns.start.max(self.window.start_ns));
    }

    /// That time within the measured window; of several generators, the longest.
    #[must_use]
    pub const fn held_ns(&self) -> u64 {
        self.held_ns
    }

    /// Records that a lock was granted at `now_ns`, after its last holder had released it, or had died if `dead`, at `left_ns`.
    pub fn handed_over(&mut self, left_ns: u64, dead: bool, now_ns: u64) {
        if self.window.contains(now_ns) {
            let HandOvers { hand_off, freed } = &mut self.hand_overs;
            let histogram = if dead { freed } else { hand_off };
            histogram.saturating_record(now_ns.saturating_sub(left_ns));
        }
    }

    /// Records that a write of a tracked key was acknowledged, with this number in its outcome.
    pub(crate) fn track(&mut self, key: u32, number: u64, times: Times) {
        if self.window.contains(times.intended_ns) {
            let [intended_ns, completed_ns] =
                [times.intended_ns, times.completed_ns].map(|ns| ns - self.window.start_ns);
            self.tracked.push(TrackedWrite { key, number, intended_ns, completed_ns });
        }
    }

    /// Ends the window early: operations with a later intended start are not measured. An `end_ns` after the end changes nothing.
    pub fn cut(&mut self, end_ns: u64) {
        self.window.end_ns = end_ns.clamp(self.window.start_ns, self.window.end_ns);
        self.slices.truncate(self.window.len_ns().div_ceil(self.slice_ns) as usize);
        self.answers.resize(self.window.len_ns());
    }

    /// The window with the pauses between its turns.
    #[must_use]
    pub fn span(&self) -> Window {
        self.span_ns
            .map_or(self.window, |span_ns| Window { end_ns: self.window.start_ns + span_ns, ..self.window })
    }

    /// Which kinds of operations have succeeded, also outside the window.
    #[must_use]
    pub const fn tally(&self) -> Tally {
        self.tally
    }

    /// The measured window.
    #[must_use]
    pub const fn window(&self) -> Window {
        self.window
    }

    /// Length of a slice; the last one may be shorter.
    #[must_use]
    pub const fn slice_ns(&self) -> u64 {
        self.slice_ns
    }

    /// The record of one class.
    #[must_use]
    pub const fn class(&self, class: Class) -> &ClassRecord {
        &self.classes[class as usize]
    }

    /// Times of the answers.
    #[must_use]
    pub const fn answers(&self) -> &Answers {
        &self.answers
    }

    /// Times between holders of locks.
    #[must_use]
    pub const fn hand_overs(&self) -> &HandOvers {
        &self.hand_overs
    }

    /// The acknowledged writes of the tracked keys: see [`Spec::tracked_one_in`](crate::run::Spec::tracked_one_in).
    #[must_use]
    pub fn tracked(&self) -> &[TrackedWrite] {
        &self.tracked
    }

    /// All classes together.
    #[must_use]
    pub fn total(&self) -> ClassRecord {
        let mut total = self.classes[0].clone();
        self.classes[1..].iter().for_each(|class| total.merge(class));
        total
    }

    /// The slices in order.
    #[must_use]
    pub fn slices(&self) -> &[Slice] {
        &self.slices
    }

    fn completed(&mut self, class: Class, completed_ns: u64) {
        if self.window.contains(completed_ns) {
            self.classes[class as usize].completed += 1;
            self.slice_at(completed_ns).completed += 1;
            self.answers.note(completed_ns);
        }
    }

    fn abandoned(&mut self, at_ns: u64) {
        if self.window.contains(at_ns) {
            self.slice_at(at_ns).abandoned += 1;
        }
    }

    fn responded(&mut self, class: Class, intended_ns: u64, until_ns: u64) {
        let response_ns = until_ns.saturating_sub(intended_ns);
        self.classes[class as usize].response.saturating_record(response_ns);
        self.answers.note_wait(intended_ns, until_ns);
        let slice = self.slice_at(intended_ns);
        slice.offered += 1;
        slice.response.saturating_record(response_ns);
    }

    fn offered(&mut self, intended_ns: u64) {
        self.slice_at(intended_ns).offered += 1;
    }

    /// The slice of a moment inside the window.
    fn slice_at(&mut self, at_ns: u64) -> &mut Slice {
        &mut self.slices[((at_ns - self.window.start_ns) / self.slice_ns) as usize]
    }
}

#[cfg(test)]
mod tests;
