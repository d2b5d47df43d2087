//! Shows a measurement while it runs, second by second. The progress bar always has the figures of the last second. On request, a
//! terminal shows the last minute below the bar, and anything else gets a line for each second.
//!
//! The load generators only copy a histogram each second, which they keep in any case. Everything else happens here, on the thread
//! that watches the cluster, except for the writing.

mod picture;
mod screen;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;

use indicatif::ProgressBar;
use qlab_loadgen::recorder::Progress;
use qlab_report::format::numbers::{count, nanoseconds};

use self::picture::{SECONDS_SHOWN, picture};
use self::screen::{Screen, Update};
use crate::common::console;

/// The view of one measurement.
pub struct Live<'a> {
    /// `None` if nothing is shown.
    screen: Option<Screen>,
    /// Whether there is no progress bar. Asking that would wait for the terminal.
    is_hidden: bool,
    /// Names the measurement.
    step: &'a str,
    /// Whether more than the figures of the last second is shown.
    is_detailed: bool,
    reports: Reports,
    /// The last seconds, oldest first.
    seconds: VecDeque<Second>,
}

/// The state of the cluster in a second, in words.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// Which replica leads; `None` if the system has no leaders.
    pub leader: Option<String>,
    /// The faults that lasted at some time of the second.
    pub faults: Vec<String>,
}

/// What is shown of a second.
#[derive(Clone, Debug)]
struct Second {
    /// Time from the beginning of the window to the end of the second.
    end_ns: u64,
    answers_per_s: f64,
    /// Median, 99th percentile and maximum of the response times; 0 if no operation ended.
    response_ns: [u64; 3],
    state: State,
}

impl<'a> Live<'a> {
    /// The view of a measurement with this many load generators, before it begins.
    pub fn new(progress: &ProgressBar, step: &'a str, is_detailed: bool, generators: u32) -> Self {
        let is_hidden = progress.is_hidden();
        let screen = (is_detailed || !is_hidden).then(|| Screen::of(progress.clone()));
        let (reports, seconds) = (Reports::of(generators), VecDeque::new());
        let live = Self { screen, is_hidden, step, is_detailed, reports, seconds };
        live.draw();
        live
    }

    /// Takes the report of a load generator. If it completes a second and more than the figures is shown, `state` is called with the
    /// time of that second, in nanoseconds from the beginning of the window.
    pub fn note(
        &mut self,
        report: Progress,
        state: impl FnOnce(Range<u64>) -> anyhow::Result<State>,
    ) -> anyhow::Result<()> {
        let end_ns = report.length_ns;
        let Some(progress) = self.reports.add(report) else { return Ok(()) };
        let state =
            if self.is_detailed { state(end_ns - progress.length_ns..end_ns)? } else { State::default() };
        let second = Second::new(end_ns, &progress, state);
        if !self.is_detailed {
            self.show(Update::Message(format!("{} in round {}", second.brief(), self.step)));
        } else if self.is_hidden {
            self.show(Update::Line(format!("{}: {}", self.step, second.line())));
        }
        self.seconds.push_back(second);
        if self.seconds.len() > SECONDS_SHOWN {
            self.seconds.pop_front();
        }
        self.draw();
        Ok(())
    }

    /// Shows the picture, if the template of the progress bar has a place for it.
    fn draw(&self) {
        if self.is_detailed && !self.is_hidden {
            let columns = console::columns(&io::stderr()).unwrap_or(u16::MAX);
            self.show(Update::Picture(picture(&self.seconds, columns.into())));
        }
    }

    fn show(&self, update: Update) {
        if let Some(screen) = &self.screen {
            screen.show(update);
        }
    }
}

impl Second {
    fn new(end_ns: u64, progress: &Progress, state: State) -> Self {
        let Progress { length_ns, completed, response } = progress;
        let quantile = |quantile| response.value_at_quantile(quantile);
        Self {
            end_ns,
            answers_per_s: *completed as f64 * 1e9 / *length_ns as f64,
            response_ns: [quantile(0.5), quantile(0.99), response.max()],
            state,
        }
    }

    /// Throughput and p99, which leave room for the name of the measurement in a narrow terminal.
    fn brief(&self) -> String {
        format!("{}/s, p99 {}", count(self.answers_per_s), nanoseconds(self.response_ns[1] as f64))
    }

    fn figures(&self) -> String {
        let rate = count(self.answers_per_s);
        match self.response_ns.map(|time_ns| nanoseconds(time_ns as f64)) {
            [p50, p99, max] if self.response_ns[2] > 0 => {
                format!("{rate}/s, p50 {p50}, p99 {p99}, max {max}")
            }
            _ => format!("{rate}/s"),
        }
    }

    /// The second without its faults.
    fn summary(&self) -> String {
        let leader = self.state.leader.iter().map(|leader| format!(", {leader}"));
        format!("{:>6}  {}{}", nanoseconds(self.end_ns as f64), self.figures(), leader.collect::<String>())
    }

    /// The second in one line.
    fn line(&self) -> String {
        let faults = self.state.faults.iter().map(|fault| format!(", {fault}"));
        self.summary() + &faults.collect::<String>()
    }
}

/// Adds the reports of all load generators, and divides them into seconds.
struct Reports {
    generators: u32,
    /// The sums for times that some generators have not reported yet, with the number of those that have.
    incomplete: BTreeMap<u64, (u32, Progress)>,
    /// The progress until the end of the last complete second.
    last: Option<Progress>,
}

impl Reports {
    fn of(generators: u32) -> Self {
        Self { generators, incomplete: BTreeMap::new(), last: None }
    }

    /// The progress in the second that ends with this report, if it is the last one for this time.
    fn add(&mut self, report: Progress) -> Option<Progress> {
        let end_ns = report.length_ns;
        let (reported, sum) = match self.incomplete.remove(&end_ns) {
            None => (1, report),
            Some((reported, mut sum)) => {
                sum.merge(&report);
                (reported + 1, sum)
            }
        };
        if reported < self.generators {
            self.incomplete.insert(end_ns, (reported, sum));
            return None;
        }
        let second = self.last.as_ref().map_or_else(|| sum.clone(), |last| sum.since(last));
        self.last = Some(sum);
        Some(second)
    }
}

#[cfg(test)]
mod tests {
    use qlab_loadgen::mix::Class;
    use qlab_loadgen::recorder::{Recorder, Times};
    use qlab_loadgen::window::Window;

    use super::*;

    const MS: u64 = 1_000_000;

    /// A generator whose operations begin at these times and take so long, in milliseconds.
    fn generator(operations: &[(u64, u64)]) -> impl Fn(u64) -> Progress {
        move |length_ms| {
            let mut recorder = Recorder::new(Window { start_ns: 0, end_ns: 10_000 * MS }, 833 * MS);
            for (start_ms, response_ms) in operations.iter().filter(|(start, took)| start + took < length_ms)
            {
                let (intended_ns, completed_ns) = (start_ms * MS, (start_ms + response_ms) * MS);
                let times = Times { intended_ns, sent_ns: intended_ns, completed_ns };
                recorder.answered(Class::Write, times, false);
            }
            recorder.progress(length_ms * MS)
        }
    }

    #[test]
    fn a_second_has_the_figures_of_all_generators_that_ended_in_it() {
        let slow = generator(&[(100, 40), (900, 300), (1500, 40)]);
        let fast = generator(&[(200, 2), (1100, 2), (1200, 2), (2100, 2)]);
        let mut reports = Reports::of(2);
        let mut figures = |report: Progress| {
            let end_ns = report.length_ns;
            reports.add(report).map(|second| Second::new(end_ns, &second, State::default()).line())
        };
        assert_eq!(figures(slow(1000)), None);
        // The first generator is ahead by a second.
        assert_eq!(figures(slow(2000)), None);
        assert_eq!(figures(fast(1000)).unwrap(), "   1 s  2/s, p50 2.00 ms, p99 40.0 ms, max 40.0 ms");
        assert_eq!(figures(fast(2000)).unwrap(), "   2 s  4/s, p50 2.00 ms, p99 300 ms, max 300 ms");
        assert_eq!(figures(fast(2500)), None);
        assert_eq!(figures(slow(2500)).unwrap(), "2.50 s  2/s, p50 2.00 ms, p99 2.00 ms, max 2.00 ms");
    }
}
