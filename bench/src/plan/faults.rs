//! Faults to inject while a cell is measured, as written in plans and on the command line:
//! `kill-leader@2s/1s, loss:20%@2500ms`.
//!
//! | module | what it holds |
//! |---|---|
//! | `kind` | what a fault does, its victim and its size |
//! | `possible` | the faults that a point can take |
//! | `random` | schedules that a seed draws |

mod effects;
mod kind;
mod possible;
mod random;

use std::{fmt, str::FromStr, time::Duration};

use qlab_input::written_duration as written;

pub use self::effects::Effect;
pub use self::kind::{Change, End, Factor, Kind, Victim};
pub use self::random::Random;
use super::sites::ALL;
use super::{Scalar, TIME_MAX};

/// Default duration of a fault.
const DURATION_DEFAULT: Duration = Duration::from_secs(1);
/// The shortest fault: a replica needs a few milliseconds to receive the order.
const DURATION_MIN: Duration = Duration::from_millis(10);
/// Shortest undisturbed time before the first fault, with which the time after a fault is compared.
const UNDISTURBED_MIN: Duration = Duration::from_millis(500);
/// Time after the last fault in windows of default length.
const RECOVERY_TIME: Duration = Duration::from_secs(2);
/// The duration of a fault without an end, until the length of the window is known.
const FOR_GOOD: Duration = Duration::ZERO;
/// Time after such a fault in windows of default length. Between continents, clients need half of it to find a new leader.
const FOR_GOOD_TIME: Duration = Duration::from_secs(12);
/// Highest number of faults of one cell.
const FAULTS_MAX: usize = 64;

/// One fault and its time, counted from the beginning of the measured window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// What the fault does.
    pub kind: Kind,
    /// When it strikes.
    pub start: Duration,
    /// How long it lasts.
    pub duration: Duration,
}

impl Fault {
    /// When it is over.
    pub fn end(&self) -> Duration {
        self.start + self.duration
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bad = |why: String| format!("{text:?}: {why}");
        let time = |time: &str, what: &str| {
            qlab_input::duration(time).map_err(|reason| bad(format!("invalid {what} {reason}")))
        };
        let (name, when) = text.split_once('@').unwrap_or((text, ""));
        let kind = name.parse().map_err(bad)?;
        let (start, length) = when.split_once('/').unwrap_or((when, "forever"));
        if matches!(kind, Kind::LoseSite(_)) && length.trim().eq_ignore_ascii_case("forever") {
            return Ok(Self { kind, start: time(start, "start time")?, duration: FOR_GOOD });
        }
        let (start, duration) = match when.split_once('/') {
            None => (time(when, "start time")?, DURATION_DEFAULT),
            Some((start, duration)) => (time(start, "start time")?, time(duration, "duration")?),
        };
        if duration < DURATION_MIN {
            return Err(bad(format!("the duration must be at least {DURATION_MIN:?}")));
        }
        if start + duration > TIME_MAX {
            return Err(bad("it must end within 1h, the longest measurement".to_owned()));
        }
        Ok(Self { kind, start, duration })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = if self.duration == FOR_GOOD { "forever".to_owned() } else { written(self.duration) };
        write!(f, "{}@{}/{duration}", self.kind, written(self.start))
    }
}

/// The faults of a cell, which may overlap; none by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    faults: Vec<Fault>,
}

impl Schedule {
    /// The faults in the order of their times.
    pub fn faults(&self) -> &[Fault] {
        &self.faults
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    /// Whether a replica is killed, which resets its counters.
    pub fn kills(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind.kills())
    }

    /// Whether a replica becomes Byzantine.
    pub fn has_byzantine(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind.is_byzantine())
    }

    /// Whether it has a fault of this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.faults.iter().any(|fault| fault.kind == kind)
    }

    /// The changes of the voters, in order.
    pub fn changes(&self) -> impl Iterator<Item = (&Fault, Change)> {
        self.faults.iter().filter_map(|fault| {
            if let Kind::Change(change) = fault.kind { Some((fault, change)) } else { None }
        })
    }

    /// The losses of sites, each with its site.
    pub fn losses(&self) -> impl Iterator<Item = (&Fault, &str)> {
        self.faults.iter().filter_map(|fault| {
            if let Kind::LoseSite(site) = fault.kind { Some((fault, site)) } else { None }
        })
    }

    /// The schedule of a plan's value, if it has `lose-site:all`.
    pub(super) fn losing_all(value: &Scalar) -> Option<Self> {
        value.word::<Self>().ok().filter(|faults| faults.has(Kind::LoseSite(ALL)))
    }

    /// The same with one site in place of `all`.
    pub(super) fn losing(&self, site: &str) -> Self {
        let one = Kind::LoseSite(site.to_owned().leak());
        let kind = |fault: &Fault| if fault.kind == Kind::LoseSite(ALL) { one } else { fault.kind };
        self.faults.iter().map(|fault| Fault { kind: kind(fault), ..*fault }).collect()
    }

    /// Number of the replicas that join. Each runs from the start, outside the cluster.
    pub fn spares(&self) -> u32 {
        self.changes().filter(|(_, change)| *change != Change::Shrink).count() as u32
    }

    /// The times with more load, each with the factor of the rate.
    pub fn overloads(&self) -> impl Iterator<Item = (&Fault, f64)> {
        self.faults.iter().filter_map(|fault| {
            if let Kind::Overload(factor) = fault.kind { Some((fault, factor.get())) } else { None }
        })
    }

    /// The highest factor of the rate; 1 without an overload.
    pub(crate) fn peak_factor(&self) -> f64 {
        self.overloads().map(|(_, factor)| factor).fold(1.0, f64::max)
    }

    /// The time in which the usual rate brings as many operations as the overloads add.
    pub(crate) fn added_load(&self) -> Duration {
        self.overloads().map(|(fault, factor)| fault.duration.mul_f64(factor - 1.0)).sum()
    }

    /// Whether the load is all that changes, so that every system can be measured.
    pub fn is_overload_only(&self) -> bool {
        self.faults.iter().all(|fault| fault.kind.is_overload())
    }

    /// Whether links must be emulated.
    pub fn needs_links(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind.needs_links())
    }

    /// The fault that ends last.
    fn last(&self) -> Option<&Fault> {
        self.faults.iter().max_by_key(|fault| fault.end())
    }

    /// The default length of the measured window: enough to show the effects of all faults.
    pub fn window(&self) -> Duration {
        let needed = |fault: &Fault| {
            fault.end() + if fault.duration == FOR_GOOD { FOR_GOOD_TIME } else { RECOVERY_TIME }
        };
        self.faults.iter().map(needed).max().unwrap_or_default().min(TIME_MAX)
    }

    /// Lets the faults without an end last until a window of this length ends.
    pub(super) fn fit(&mut self, measure: Duration) {
        for fault in self.faults.iter_mut().filter(|fault| fault.duration == FOR_GOOD) {
            fault.duration = measure.saturating_sub(fault.start).max(DURATION_MIN);
        }
    }

    /// Checks that every fault is over when a window of this length ends.
    pub fn check_window(&self, measure: Duration) -> Result<(), String> {
        match self.last() {
            Some(last) if last.end() > measure => Err(format!(
                "faults: {last} lasts until {}, but only {} are measured: let it end earlier, or measure longer",
                written(last.end()),
                written(measure)
            )),
            _ => Ok(()),
        }
    }
}

impl FromIterator<Fault> for Schedule {
    fn from_iter<I: IntoIterator<Item = Fault>>(faults: I) -> Self {
        Self { faults: faults.into_iter().collect() }
    }
}

impl FromStr for Schedule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let pieces: Vec<&str> = text.split(',').map(str::trim).collect();
        if pieces.len() > FAULTS_MAX {
            return Err(format!("{} faults are too many: a cell has at most {FAULTS_MAX}", pieces.len()));
        }
        let fault = |(at, piece): (usize, &&str)| {
            piece.parse::<Fault>().map_err(|why| format!("fault {} of {}: {why}", at + 1, pieces.len()))
        };
        let mut faults: Vec<Fault> = pieces.iter().enumerate().map(fault).collect::<Result<_, _>>()?;
        faults.sort_by_key(|fault| fault.start);
        check_order(&faults)?;
        Ok(Self { faults })
    }
}

/// Refuses a first fault without undisturbed time before it, and faults that cannot happen together.
fn check_order(faults: &[Fault]) -> Result<(), String> {
    if let Some(first) = faults.first().filter(|first| first.start < UNDISTURBED_MIN) {
        return Err(format!(
            "{first} starts too early: recovery is compared with the time before the first fault, which must be at least {}",
            written(UNDISTURBED_MIN)
        ));
    }
    in_turn(faults, Kind::is_overload, "the load has one rate at a time")?;
    in_turn(faults, |kind| matches!(kind, Kind::Change(_)), "the voters change one step at a time")
}

/// Checks that no two faults of some kinds overlap.
fn in_turn(faults: &[Fault], is_meant: fn(Kind) -> bool, reason: &str) -> Result<(), String> {
    let meant: Vec<&Fault> = faults.iter().filter(|fault| is_meant(fault.kind)).collect();
    match meant.windows(2).find(|pair| pair[1].start < pair[0].end()) {
        Some(pair) => {
            Err(format!("{} strikes while {} lasts, but {reason}: let it begin later", pair[1], pair[0]))
        }
        None => Ok(()),
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults: Vec<String> = self.faults.iter().map(Fault::to_string).collect();
        f.write_str(&faults.join(","))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection, prelude::*, sample};
    use qlab_system::Behaviour;
    use strum::EnumCount;

    use super::*;

    fn refusal(text: &str) -> String {
        text.parse::<Schedule>().expect_err(text)
    }

    #[test]
    fn faults_are_sorted_by_their_start_times() {
        let schedule: Schedule = "pause-follower@3s , kill-leader@1500ms/500ms".parse().unwrap();
        assert_eq!(schedule.to_string(), "kill-leader@1500ms/500ms,pause-follower@3s/1s");
        assert!(schedule.kills() && !schedule.needs_links());
        assert_eq!(schedule.window(), Duration::from_secs(6));
    }

    #[test]
    fn a_fault_name_without_a_role_means_the_leader() {
        for (short, long) in
            [("partition@1s", "partition-leader@1s"), ("slow-disk@1s", "slow-disk-leader@1s")]
        {
            assert_eq!(short.parse::<Schedule>(), long.parse());
        }
    }

    #[test]
    fn errors_for_invalid_faults_name_the_position_and_the_valid_forms() {
        let error = refusal("kill-leader@2s,pause-folower@3s/1s");
        assert!(
            error.starts_with("fault 2 of 2: \"pause-folower@3s/1s\": unknown fault \"pause-folower\"; "),
            "{error}"
        );
        for (name, _) in Kind::NAMES {
            assert!(error.contains(name), "{name} is not in {error}");
        }
        assert!(refusal("").starts_with("fault 1 of 1: \"\": unknown fault \"\""));
        assert!(refusal("loss@1s,").starts_with("fault 2 of 2: "));
        for (text, reason) in [
            ("loss", "\"loss\": invalid start time \"\" is not a time such as 500ms"),
            ("loss@59m/61s", "it must end within 1h"),
            ("loss@", "invalid start time \"\""),
            ("loss@2", "invalid start time \"2\""),
            ("loss@2s/", "invalid duration \"\""),
            ("loss@2s/1s/1s", "invalid duration \"1s/1s\""),
            ("loss@-2s", "invalid start time \"-2s\""),
            ("loss@99999999999999999999s", "invalid start time"),
            ("loss@2s/9ms", "the duration must be at least 10ms"),
        ] {
            assert!(refusal(text).contains(reason), "{text}: {}", refusal(text));
        }
        assert!(
            refusal(&["loss@1s"; 65].join(",")).contains("65 faults are too many: a cell has at most 64")
        );
    }

    #[test]
    fn faults_may_overlap_except_changes_and_must_not_start_too_early() {
        let schedule: Schedule = "loss@1s/5s,delay@2s".parse().unwrap();
        assert_eq!(schedule.window(), Duration::from_secs(8), "the first fault ends last");
        assert!(schedule.check_window(Duration::from_secs(5)).is_err());
        assert!(
            refusal("grow@1s,loss@1500ms,shrink@1999ms")
                .contains("shrink@1999ms/1s strikes while grow@1s/1s lasts")
        );
        assert!(refusal("overload@1s,overload@1500ms").contains("one rate at a time"));
        assert!(
            "grow@1s,shrink@2s".parse::<Schedule>().is_ok(),
            "a change may start when the previous one ends"
        );
        assert!(refusal("loss@499ms").contains("at least 500ms"));
    }

    #[test]
    fn faults_must_end_within_the_measured_window() {
        let schedule: Schedule = "loss@1s/1s".parse().unwrap();
        assert_eq!(schedule.check_window(Duration::from_secs(2)), Ok(()));
        let late = schedule.check_window(Duration::from_millis(1999)).unwrap_err();
        assert!(late.contains("loss@1s/1s lasts until 2s, but only 1999ms are measured"), "{late}");
        assert_eq!(Schedule::default().check_window(Duration::ZERO), Ok(()));
    }

    #[test]
    fn every_byzantine_fault_applies_to_the_leader() {
        let behaviours = Kind::NAMES.iter().filter_map(|(name, kind)| match kind {
            Kind::Byzantine(Victim::Leader, behaviour) => Some((*name, *behaviour)),
            _ => None,
        });
        let behaviours: Vec<_> = behaviours.collect();
        assert_eq!(behaviours.len(), Behaviour::COUNT);
        for (name, behaviour) in behaviours {
            assert_eq!(name, format!("{}-leader", behaviour.name()));
            let schedule: Schedule = format!("{name}@1s/2s").parse().unwrap();
            assert!(schedule.has_byzantine() && !schedule.kills() && !schedule.needs_links());
        }
    }

    fn any_schedule() -> impl Strategy<Value = Schedule> {
        let kinds = sample::select(Kind::NAMES.map(|(_, kind)| kind).to_vec());
        collection::vec((kinds, 0..5_000_u64, 10..9_000_u64), 1..8).prop_map(|drawn| {
            let mut at = UNDISTURBED_MIN;
            let faults = drawn.into_iter().map(|(kind, gap_ms, duration_ms)| {
                let start = at + Duration::from_millis(gap_ms);
                let fault = Fault { kind, start, duration: Duration::from_millis(duration_ms) };
                at = fault.end();
                fault
            });
            Schedule { faults: faults.collect() }
        })
    }

    proptest! {
        #[test]
        fn a_written_schedule_is_read_back_unchanged(schedule in any_schedule()) {
            prop_assert_eq!(schedule.to_string().parse::<Schedule>(), Ok(schedule));
        }

        #[test]
        fn parsing_arbitrary_text_does_not_panic(text in "(kill|cut|loss|delay)?[a-z@/,:%0-9 é-]{0,40}") {
            let _ = text.parse::<Schedule>();
        }
    }
}
