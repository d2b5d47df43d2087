//! Measurements: latency histograms and counts of the operations that belong to the measured window.
//!
//! An operation belongs to the window that contains its *intended* start, however late it ends, so slow operations are not cut
//! off. Only throughput counts completions by the time at which they happened. Every operation is recorded: one without an answer
//! enters the response histogram with the time it has waited, and is counted.
//!
//! Recording counts as processor time of the load generator; `cargo bench -p qlab-loadgen --bench record` measures it.

mod by_group;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use self::by_group::GroupRecord;
pub use self::by_group::Silence;
use crate::answers::Answers;
use crate::audit::Tally;
use crate::mix::Class;
use crate::window::Window;

/// The longest latency that can be recorded, one hour; longer ones are recorded as this.
pub const LATENCY_NS_MAX: u64 = 3_600_000_000_000;
/// Slices of one window, at most: an hour in slices of 1 s, or six minutes in slices of 100 ms. A slice takes 18 KiB.
pub const SLICES_MAX: usize = 3_600;
const DIGITS: u8 = 3;
/// Slices are many and must be small: their quantiles are precise to 1 %.
const SLICE_DIGITS: u8 = 2;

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

/// The record of one class of operations.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClassRecord {
    /// Intended start to reply, ns; for operations without a reply, until they were given up.
    #[serde(with = "crate::portable")]
    pub response: Histogram<u64>,
    /// First send to reply, ns; answered operations only.
    #[serde(with = "crate::portable")]
    pub service: Histogram<u64>,
    /// Intended start to first send, ns.
    #[serde(with = "crate::portable")]
    pub lag: Histogram<u64>,
    /// Operations answered.
    pub answered: u64,
    /// Of those, operations that found another value than expected, such as a compare-and-set.
    pub mismatched: u64,
    /// Operations answered with an error: without effect, and in no histogram but lag.
    pub errors: u64,
    /// Operations given up: outcome unknown.
    pub unknown: u64,
    /// Arrivals that were never sent, because every window was full until the load ended.
    pub unsent: u64,
    /// Completions inside the window, whatever their intended start: throughput times the window's length.
    pub completed: u64,
}

impl ClassRecord {
    fn new() -> Self {
        Self {
            response: histogram(),
            service: histogram(),
            lag: histogram(),
            answered: 0,
            mismatched: 0,
            errors: 0,
            unknown: 0,
            unsent: 0,
            completed: 0,
        }
    }

    /// Operations with an intended start in the window.
    #[must_use]
    pub const fn offered(&self) -> u64 {
        self.answered + self.errors + self.unknown + self.unsent
    }

    /// Adds another record of the same class.
    pub fn merge(&mut self, other: &Self) {
        add(&mut self.response, &other.response);
        add(&mut self.service, &other.service);
        add(&mut self.lag, &other.lag);
        self.answered += other.answered;
        self.mismatched += other.mismatched;
        self.errors += other.errors;
        self.unknown += other.unknown;
        self.unsent += other.unsent;
        self.completed += other.completed;
    }
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LATENCY_NS_MAX, DIGITS).expect("constant bounds are valid")
}

/// A short piece of the window, all classes together.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Slice {
    /// Operations with an intended start in it.
    pub offered: u64,
    /// Operations completed in it.
    pub completed: u64,
    /// Operations first sent in it that were answered with an error.
    pub errors: u64,
    /// Operations first sent in it that were given up.
    pub unknown: u64,
    /// Operations of the window that ended in it without a result: with an error, or given up.
    pub abandoned: u64,
    /// Response times of the operations with an intended start in it, ns.
    #[serde(with = "crate::portable")]
    pub response: Histogram<u32>,
}

impl Slice {
    fn new() -> Self {
        let response = Histogram::new_with_bounds(1, LATENCY_NS_MAX, SLICE_DIGITS);
        let response = response.expect("constant bounds are valid");
        Self { offered: 0, completed: 0, errors: 0, unknown: 0, abandoned: 0, response }
    }
}

/// What clients have experienced in a part of the window, all classes together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// Length of the part, in nanoseconds.
    pub length_ns: u64,
    /// Operations answered in it.
    pub completed: u64,
    /// Response times of the operations that ended in it, in nanoseconds. Only those with an intended start in the window count.
    #[serde(with = "crate::portable")]
    pub response: Histogram<u64>,
}

impl Progress {
    /// Adds what the clients of another load generator have experienced in the same time.
    pub fn merge(&mut self, other: &Self) {
        self.completed += other.completed;
        add(&mut self.response, &other.response);
    }

    /// The part since `earlier`, which began at the same time as this one.
    ///
    /// # Panics
    /// If `earlier` is not a part of this one.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut response = self.response.clone();
        response
            .subtract(&earlier.response)
            .expect("an earlier part has no operation that a later one lacks");
        Self {
            length_ns: self.length_ns - earlier.length_ns,
            completed: self.completed - earlier.completed,
            response,
        }
    }
}

/// Times from a lock's release, or its holder's death, to the next grant, ns, where the next holder had waited.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HandOvers {
    /// From the sending of a release until the next holder received its grant.
    #[serde(with = "crate::portable")]
    pub hand_off: Histogram<u64>,
    /// From a holder's death until the next holder received its grant.
    #[serde(with = "crate::portable")]
    pub freed: Histogram<u64>,
}

impl HandOvers {
    fn new() -> Self {
        Self { hand_off: histogram(), freed: histogram() }
    }
}

/// An acknowledged write of a tracked key, with an intended start in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedWrite {
    /// The key's number.
    pub key: u32,
    /// The number in the write's outcome, which names its version.
    pub number: u64,
    /// Its intended start, since the start of the window.
    pub intended_ns: u64,
    /// The arrival of its answer, since the start of the window.
    pub completed_ns: u64,
}

/// Records operations. The recorders of several workers can be merged.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recorder {
    window: Window,
    slice_ns: u64,
    classes: [ClassRecord; Class::ALL.len()],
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
    /// Commands sent again in each slice, up to the last slice that has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    retries: Vec<u64>,
    /// The time in which a connection had a full congestion window; of several generators, the longest.
    #[serde(default)]
    congested_ns: u64,
    held_ns: u64,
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
            retries: Vec::new(),
            congested_ns: 0,
            held_ns: 0,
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

    /// That time; of several generators, the longest.
    #[must_use]
    pub const fn congested_ns(&self) -> u64 {
        self.congested_ns
    }

    /// Records a time in which the generator's own window set the throughput.
    pub fn held_back(&mut self, time_ns: std::ops::Range<u64>) {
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
    pub fn track(&mut self, key: u32, number: u64, times: Times) {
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

    /// The window with the pauses between its turns.
    #[must_use]
    pub fn span(&self) -> Window {
        self.span_ns
            .map_or(self.window, |span_ns| Window { end_ns: self.window.start_ns + span_ns, ..self.window })
    }

    fn add_totals(&mut self, other: &Self) {
        for (mine, theirs) in self.classes.iter_mut().zip(&other.classes) {
            mine.merge(theirs);
        }
        add(&mut self.hand_overs.hand_off, &other.hand_overs.hand_off);
        add(&mut self.hand_overs.freed, &other.hand_overs.freed);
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

    /// The progress from the beginning of the window until now, when `length_ns` of it have passed. It is made of what is recorded in any
    /// case, so operations cost nothing more.
    #[must_use]
    pub fn progress(&self, length_ns: u64) -> Progress {
        let mut response = histogram();
        self.classes.iter().for_each(|class| add(&mut response, &class.response));
        let completed = self.classes.iter().map(|class| class.completed).sum();
        Progress { length_ns, completed, response }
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

fn add<C: hdrhistogram::Counter>(to: &mut Histogram<C>, from: &Histogram<C>) {
    to.add(from).expect("histograms of a recorder have the same bounds");
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn recorder() -> Recorder {
        Recorder::new(Window { start_ns: 1000 * MS, end_ns: 3000 * MS }, 1000 * MS)
    }

    fn times(intended_ms: u64, sent_ms: u64, completed_ms: u64) -> Times {
        Times { intended_ns: intended_ms * MS, sent_ns: sent_ms * MS, completed_ns: completed_ms * MS }
    }

    fn close(found_ns: u64, expected_ms: u64) -> bool {
        (found_ns as f64 / (expected_ms * MS) as f64 - 1.0).abs() < 0.002
    }

    #[test]
    fn lag_and_service_time_add_up_to_the_response_time() {
        let mut recorder = recorder();
        recorder.answered(Class::Read, times(1500, 1600, 1900), false);
        let record = recorder.class(Class::Read);
        assert!(
            close(record.response.max(), 400)
                && close(record.service.max(), 300)
                && close(record.lag.max(), 100)
        );
        assert_eq!(recorder.class(Class::Write).offered(), 0);
    }

    #[test]
    fn latency_counts_by_intended_start_and_throughput_by_completion() {
        let mut recorder = recorder();
        recorder.answered(Class::Write, times(900, 900, 1100), false);
        recorder.answered(Class::Write, times(2900, 2900, 3100), false);
        recorder.answered(Class::Write, times(3000, 3000, 3100), false);
        let record = recorder.class(Class::Write);
        assert_eq!((record.answered, record.completed, record.response.len()), (1, 1, 1));
        let slices: Vec<_> = recorder.slices().iter().map(|s| (s.offered, s.completed)).collect();
        assert_eq!(slices, [(0, 1), (1, 0)]);
    }

    #[test]
    fn unanswered_operations_are_recorded_with_their_waiting_time() {
        let mut recorder = recorder();
        recorder.unknown(Class::Write, times(1500, 1500, 6500));
        recorder.unsent(Class::Write, 1500 * MS, 4500 * MS);
        recorder.failed(Class::Write, times(1500, 1500, 1501));
        let record = recorder.class(Class::Write);
        assert_eq!((record.unknown, record.unsent, record.errors, record.offered()), (1, 1, 1, 3));
        assert!(close(record.response.max(), 5000) && close(record.response.min(), 3000));
        assert_eq!((record.service.len(), record.lag.len(), record.completed), (0, 3, 0));
        let slice = &recorder.slices()[0];
        assert_eq!((slice.offered, slice.errors, slice.unknown), (3, 1, 1));
    }

    #[test]
    fn merging_adds_all_counts_and_histograms() {
        let (mut one, mut other) = (recorder(), recorder());
        one.answered(Class::Read, times(1500, 1500, 1501), false);
        other.answered(Class::Read, times(2500, 2500, 2502), false);
        other.answered(Class::ReadModifyWrite, times(2500, 2500, 2503), true);
        one.merge(&other);
        let total = one.total();
        assert_eq!((total.answered, total.mismatched, total.completed, total.response.len()), (3, 1, 3, 3));
        assert_eq!(one.slices().iter().map(|slice| slice.response.len()).collect::<Vec<_>>(), [1, 2]);
    }

    #[test]
    fn progress_since_an_earlier_time_has_only_the_operations_that_ended_after_it() {
        let mut recorder = recorder();
        recorder.answered(Class::Read, times(1100, 1100, 1101), false);
        let first = recorder.progress(500 * MS);
        // This one was due before.
        recorder.answered(Class::Write, times(1400, 1400, 1700), false);
        recorder.answered(Class::Read, times(1800, 1800, 1802), false);
        let mut second = recorder.progress(1000 * MS).since(&first);
        assert_eq!((second.length_ns, second.completed, second.response.len()), (500 * MS, 2, 2));
        assert!(close(second.response.max(), 300) && close(second.response.min(), 2));
        second.merge(&first);
        assert_eq!((second.length_ns, second.completed, second.response.len()), (500 * MS, 3, 3));
    }

    #[test]
    fn merged_recorders_are_equal_to_one_that_recorded_everything() {
        let (mut whole, mut parts) = (recorder(), [recorder(), recorder()]);
        for number in 0..1000 {
            let times = times(1000 + 2 * number, 1001 + 2 * number, 1002 + 3 * number);
            whole.answered(Class::Read, times, false);
            parts[number as usize % 2].answered(Class::Read, times, false);
        }
        let text = |recorder: &Recorder| serde_json::to_string(recorder).unwrap();
        // The second one comes from another host machine, whose clock shows another time.
        let mut second: Recorder = serde_json::from_str(&text(&parts[1])).unwrap();
        second.begin_at(7);
        parts[0].merge(&second);
        assert_eq!(text(&parts[0]), text(&whole));
    }

    #[test]
    fn a_shortened_window_keeps_its_measurements() {
        let mut recorder = recorder();
        recorder.answered(Class::Read, times(1500, 1500, 1501), false);
        recorder.cut(1700 * MS);
        recorder.answered(Class::Read, times(1800, 1800, 1801), false);
        assert_eq!((recorder.window().len_ns(), recorder.slices().len()), (700 * MS, 1));
        assert_eq!(recorder.class(Class::Read).answered, 1);
    }

    #[test]
    fn the_number_of_slices_is_limited() {
        let hours_ns = 100 * 3_600_000 * MS;
        let recorder = Recorder::new(Window { start_ns: 0, end_ns: hours_ns }, 1);
        assert!(recorder.slices().len() <= SLICES_MAX);
    }
}
