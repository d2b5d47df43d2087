//! When a time without responses makes a row suspect.

use std::time::Duration;

use qlab_loadgen::recorder::Silence;
use qlab_report::{Cell, Reason};

use super::{Facts, SAMPLES_MIN, undisturbed};
use crate::measure::Measurement;

/// A time without answers below this is no reason for doubt.
pub(super) const SILENCE_NS_MAX: u64 = 100_000_000;
/// Nor is one below this multiple of the mean time between answers: of Poisson arrivals, one gap in 10¹³ is that long.
const SILENCE_GAPS_MAX: u64 = 30;
/// In a saturating turn, the first response may take so many times the median response time.
const FIRST_RESPONSE_MEDIANS: u64 = 2;
/// A silence that lasts this long into a turn has begun with it, whatever the rounding of its ends.
const TURN_START_NS: u64 = 2_000_000;

/// Whether the system stalled. `is_noisy` says that the noise check marked some of the row's turns.
pub(super) fn is_doubt(facts: &Facts<'_>, is_noisy: bool) -> bool {
    let is_silent = longest(facts.measured, !facts.is_open_loop)
        .is_some_and(|it| Duration::from_nanos(it.len_ns()) > facts.round_trip && !begins_turn(facts, &it));
    let mut turns = facts.measured.window.counted_turns();
    let stalls_by_itself =
        !is_noisy || turns.any(|turn| turn.noise.is_none() && turn.max_ns >= Some(SILENCE_NS_MAX));
    // In an open loop, no silence is the system's unless an operation has waited that long.
    let has_waiting_clients =
        !facts.is_open_loop || facts.recorder().total().response.max() >= SILENCE_NS_MAX;
    is_silent && stalls_by_itself && has_waiting_clients
}

/// The length of the silence of a row that has this doubt, and the slowest write to a journal if it can be the cause.
pub(super) fn remark(cell: &Cell, measured: &Measurement) -> Option<String> {
    if !cell.reasons.contains(&Reason::Silence) {
        return None;
    }
    let silence_ns = longest(measured, cell.is_closed_loop())?.len_ns();
    let slowest =
        measured.window.used.iter().filter_map(|used| used.slowest_write_ns).max().unwrap_or_default();
    let disk = format!("; one journal commit took {:.0} ms", slowest as f64 / 1e6);
    let disk = if slowest > silence_ns / 2 { &disk } else { "" };
    Some(format!("no operation was answered for {:.0} ms{disk}", silence_ns as f64 / 1e6))
}

/// The longest time without an answer before the first fault, if it is a reason for doubt.
fn longest(measured: &Measurement, is_closed: bool) -> Option<Silence> {
    let (recorder, strikes) = (&measured.outcome.recorder, &measured.strikes);
    let window = recorder.window();
    let end_ns =
        strikes.iter().filter_map(|strike| strike.at_ns).min().unwrap_or(window.end_ns).min(window.end_ns);
    let end_ns = end_ns - measured.window.counted_turns().map(|turn| turn.deferred_ns).sum::<u64>();
    let answers = recorder.answers().count(window.start_ns, end_ns);
    let offered: u64 = undisturbed(measured).iter().map(|slice| slice.offered).sum();
    // With fewer than `SILENCE_GAPS_MAX` answers, no silence can be that many mean gaps long.
    let is_unresponsive = answers == 0 || answers < SILENCE_GAPS_MAX && offered >= SAMPLES_MIN;
    let gaps_ns = if is_unresponsive { 0 } else { SILENCE_GAPS_MAX * (end_ns - window.start_ns) / answers };
    // In a closed loop, one group may work on a long queue at once, and one that stands still soon stops all.
    let silence = if is_closed {
        Silence { time_ns: recorder.answers().longest_silence(window.start_ns, end_ns), group: None }
    } else {
        recorder.longest_silence(window.start_ns, end_ns)
    };
    let gaps_ns = (gaps_ns as f64 / recorder.share_of(&silence)) as u64;
    Some(silence).filter(|it| it.len_ns() >= SILENCE_NS_MAX.max(gaps_ns))
}

/// Whether a silence is the wait for the first response of a saturating turn. Such a turn begins with a deep queue at once, and the
/// system may complete it as one batch.
fn begins_turn(facts: &Facts<'_>, silence: &Silence) -> bool {
    let median_ns = facts.recorder().total().response.value_at_quantile(0.5);
    if !facts.saturates || silence.len_ns() > FIRST_RESPONSE_MEDIANS * median_ns {
        return false;
    }
    let mut start_ns = facts.recorder().window().start_ns;
    for turn in facts.measured.window.counted_turns() {
        if (silence.time_ns.start..silence.time_ns.end).contains(&(start_ns + TURN_START_NS)) {
            return true;
        }
        start_ns += turn.length_ns - turn.deferred_ns;
    }
    false
}
