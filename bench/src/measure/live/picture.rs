//! The last minute of a measurement as a picture in a terminal.
//!
//! It is an inline viewport: lines of the progress bar, which alone writes to the terminal. So the bar moves and clears them, also when
//! the run ends early, and what the shell showed before stays. A `Terminal` of ratatui would have to ask for the position of the cursor,
//! in a mode of the terminal in which Ctrl-C has no effect.

use std::collections::VecDeque;

use qlab_report::numbers::{count, nanoseconds};
use ratatui::buffer::{Buffer, Cell};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Text;
use ratatui::widgets::{Sparkline, Widget};

use super::Second;

/// Number of seconds in the picture, one in each column.
pub(super) const SECONDS_SHOWN: u16 = 60;
/// Columns before the seconds, for names and highest values.
const NAME_COLUMNS: u16 = 16;
/// Lines of a graph.
const GRAPH_LINES: u16 = 3;
/// Lines of the figures of the last second, the two graphs, the marks of faults, and the last faults in words.
const LINES: [u16; 5] = [1, GRAPH_LINES, GRAPH_LINES, 1, 1];
/// Marks a second in which a fault lasted.
const MARK: &str = "━";

/// These seconds as a picture, oldest first.
pub(super) struct Picture<'a>(pub(super) &'a VecDeque<Second>);

impl Picture<'_> {
    /// The picture as lines of text that fit a terminal with this many columns.
    pub(super) fn text(&self, columns: u16) -> String {
        let area = Rect::new(0, 0, columns.min(NAME_COLUMNS + SECONDS_SHOWN), LINES.iter().sum());
        let mut buffer = Buffer::empty(area);
        self.render(area, &mut buffer);
        let line = |cells: &[Cell]| cells.iter().map(Cell::symbol).collect::<String>();
        buffer.content().chunks(area.width.into()).map(line).collect::<Vec<_>>().join("\n")
    }

    /// The bars of a figure, beside its name and the highest value.
    fn draw_graph(
        &self,
        name: &str,
        figure: fn(&Second) -> f64,
        form: fn(f64) -> String,
        area: Rect,
        buffer: &mut Buffer,
    ) {
        let [names, bars] = columns(area);
        let values: Vec<f64> = self.latest(bars.width).map(figure).collect();
        let max = values.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        if !values.is_empty() {
            Text::from(format!("{name}\nmax {}", form(max))).render(names, buffer);
        }
        // Eighths of a line, rounded up: only zero has no bar.
        let levels = 8 * u64::from(area.height);
        let heights = values.iter().map(|value| (value / max * levels as f64).ceil() as u64);
        Sparkline::default().data(heights).max(levels).render(bars, buffer);
    }

    /// Marks the seconds with faults, and describes the last ones.
    fn draw_faults(&self, marks: Rect, words: Rect, buffer: &mut Buffer) {
        let Some(last) = self.0.iter().rfind(|second| !second.state.faults.is_empty()) else { return };
        let [names, seconds] = columns(marks);
        let mark = |second: &Second| if second.state.faults.is_empty() { " " } else { MARK };
        Text::from("faults").render(names, buffer);
        Text::from(self.latest(seconds.width).map(mark).collect::<String>()).render(seconds, buffer);
        Text::from(last.state.faults.join(", ")).render(words, buffer);
    }

    fn latest(&self, count: u16) -> impl Iterator<Item = &Second> {
        self.0.iter().skip(self.0.len().saturating_sub(count.into()))
    }
}

impl Widget for &Picture<'_> {
    fn render(self, area: Rect, buffer: &mut Buffer) {
        let [figures, answers, p99, marks, faults] = Layout::vertical(LINES).areas(area);
        Text::from(self.0.back().map(Second::summary).unwrap_or_default()).render(figures, buffer);
        self.draw_graph("answers/s", |second| second.answers_per_s, count, answers, buffer);
        self.draw_graph("p99", |second| second.response_ns[1] as f64, nanoseconds, p99, buffer);
        self.draw_faults(marks, faults, buffer);
    }
}

/// The places of a name and of the seconds.
fn columns(area: Rect) -> [Rect; 2] {
    Layout::horizontal([Constraint::Length(NAME_COLUMNS), Constraint::Fill(1)]).areas(area)
}

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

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
        let mut terminal = Terminal::new(TestBackend::new(80, LINES.iter().sum())).unwrap();
        terminal.draw(|frame| frame.render_widget(&Picture(&seconds), frame.area())).unwrap();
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
        terminal.backend().assert_buffer_lines(lines.map(|line| format!("{line:<80}")));
    }

    #[test]
    fn a_picture_fits_narrow_terminals_and_keeps_its_height() {
        let seconds: VecDeque<Second> = (1..=60).map(|number| second(number, 1.0, 2, "")).collect();
        let height = |seconds, columns| {
            let text = Picture(seconds).text(columns);
            assert!(text.lines().all(|line| line.chars().count() == usize::from(columns.min(76))), "{text}");
            text.lines().count()
        };
        assert_eq!((height(&seconds, 40), height(&seconds, 200), height(&VecDeque::new(), 80)), (9, 9, 9));
    }
}
