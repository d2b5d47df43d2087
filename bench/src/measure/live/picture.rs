//! The last minute of a measurement as a picture in a terminal.
//!
//! Its lines are part of the progress bar, which alone writes to the terminal. So the bar moves and clears them, also when the run ends
//! early, and what the shell showed before stays.

use std::collections::VecDeque;

use qlab_report::format::numbers::{count, nanoseconds};

use super::Second;

/// Number of seconds in the picture, one in each column.
pub(super) const SECONDS_SHOWN: usize = 60;
/// Columns before the seconds, for names and highest values.
const NAME_COLUMNS: usize = 16;
const EIGHTHS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// These seconds, oldest first, as nine lines that fit a terminal with this many columns.
pub(super) fn picture(seconds: &VecDeque<Second>, columns: usize) -> String {
    let width = columns.min(NAME_COLUMNS + SECONDS_SHOWN);
    let shown = Vec::from_iter(seconds.iter().rev().take(width.saturating_sub(NAME_COLUMNS)).rev());
    let mut lines = vec![seconds.back().map(Second::summary).unwrap_or_default()];
    lines.extend(graph("answers/s", shown.iter().map(|second| second.answers_per_s), count));
    lines.extend(graph("p99", shown.iter().map(|second| second.response_ns[1] as f64), nanoseconds));
    let marks = String::from_iter(shown.iter().map(|it| if it.state.faults.is_empty() { ' ' } else { '━' }));
    let last = seconds.iter().map(|second| &second.state.faults).rfind(|faults| !faults.is_empty());
    let faults = last.map(|last| [format!("{:NAME_COLUMNS$}{marks}", "faults"), last.join(", ")]);
    lines.extend(faults.unwrap_or_default());
    Vec::from_iter(lines.iter().map(|line| format!("{line:width$.width$}"))).join("\n")
}

/// The bars of a figure, beside its name and the highest value.
fn graph(name: &str, values: impl Iterator<Item = f64> + Clone, form: fn(f64) -> String) -> [String; 3] {
    let Some(max) = values.clone().reduce(f64::max) else { return Default::default() };
    // Rounded up: only zero has no bar.
    let eighths = values.map(|value| (24.0 * value / max.max(f64::MIN_POSITIVE)).ceil() as usize);
    [(name, 16), (&format!("max {}", form(max)), 8), ("", 0)].map(|(label, below)| {
        let bars = eighths.clone().map(|height| EIGHTHS[height.saturating_sub(below).min(8)]);
        format!("{label:NAME_COLUMNS$}{}", String::from_iter(bars))
    })
}

#[cfg(test)]
mod tests {
    use super::super::State;
    use super::*;

    fn second(number: u64, answers_per_s: f64, p99_ms: u64, fault: &str) -> Second {
        let leader = Some("replica 1 leads".to_owned());
        let faults = Some(fault.to_owned()).filter(|fault| !fault.is_empty()).into_iter().collect();
        Second {
            end_ns: number * 1_000_000_000,
            answers_per_s,
            response_ns: [p99_ms / 2, p99_ms, p99_ms].map(|time_ms| time_ms * 1_000_000),
            state: State { leader, faults },
        }
    }

    #[test]
    fn a_picture_shows_the_last_figures_and_two_graphs_with_marks_of_faults() {
        let seconds = VecDeque::from([
            second(1, 1_000.0, 2, ""),
            second(2, 1_000.0, 2, ""),
            second(3, 0.0, 0, "kill-leader (replica 0) since 2.10 s"),
            second(4, 2_000.0, 800, "kill-leader (replica 0) from 2.10 s to 3.50 s"),
            second(5, 1_000.0, 400, ""),
        ]);
        let lines = [
            "   5 s  1k/s, p50 200 ms, p99 400 ms, max 400 ms, replica 1 leads",
            "answers/s          █",
            "max 2k          ▄▄ █▄",
            "                ██ ██",
            "p99                █",
            "max 800 ms         █▄",
            "                ▁▁ ██",
            "faults            ━━",
            "kill-leader (replica 0) from 2.10 s to 3.50 s",
        ];
        assert_eq!(Vec::from_iter(picture(&seconds, 80).lines().map(str::trim_end)), lines);
    }

    #[test]
    fn a_picture_fits_narrow_terminals_and_keeps_its_height() {
        let seconds: VecDeque<Second> = (1..=60).map(|number| second(number, 1.0, 2, "")).collect();
        let height = |seconds, columns: usize| {
            let text = picture(seconds, columns);
            assert!(text.lines().all(|line| line.chars().count() == columns.min(76)), "{text}");
            text.lines().count()
        };
        assert_eq!((height(&seconds, 10), height(&seconds, 200), height(&VecDeque::new(), 80)), (9, 9, 9));
    }
}
