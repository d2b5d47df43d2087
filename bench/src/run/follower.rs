//! A run whose turns another program deals out: `qlab run --turns TIME --follow 1`, which `qlab ab --turns` starts.
//!
//! The run prints an [`Answer::Offer`], measures one of its rows, and ends as any run does. Each [`Request`] is a line of JSON on standard
//! input, and gets one [`Answer`] on standard output. The run rests between an answer and the next request. It ends when its input does.
//!
//! The two programs may be of different releases. Unknown fields are ignored; any other change needs a new [`VERSION`], beside this one.

use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use qlab_report::format::turn::Turn;
use serde::{Deserialize, Serialize};

use super::clusters::Clusters;
use super::job::Job;
use super::measurer::Measurer;
use super::results::Results;
use super::turns::{IDLE_TIME, Seat};
use crate::common::clock::{milliseconds, wait};
use crate::common::console;
use crate::measure::turns::{Call, Closing, Reply};
use crate::plan::{Load, Plan, Point, Slot};

/// The value of `--follow`.
pub(crate) const VERSION: &str = "1";

/// What the dealer asks, in this order. `Turn` and `Close` are repeated.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "request")]
pub(crate) enum Request {
    /// Starts the cluster of the row at this place of the offer.
    Start {
        row: usize,
        /// Replaces the search of `saturate`.
        outstanding: Option<u32>,
        /// The throughput to which a load in percent refers.
        base_per_s: Option<f64>,
    },
    WarmUp,
    Turn,
    Close(Closing),
    /// Makes the continuous window, if the system needs one. Then judges the history, and ends the cluster.
    End,
}

/// What the run says.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "answer")]
pub(crate) enum Answer {
    /// The rows of the plan, and its window.
    Offer {
        rows: Vec<Offered>,
        measure_ms: u64,
    },
    Ready,
    Warm {
        turn_ms: u64,
    },
    Took {
        operations: u64,
        length_ns: u64,
        cpu_ns: u64,
        p50_ns: Option<u64>,
    },
    /// With the result of `saturate`. It answers any request if the load has ended early.
    Ended {
        outstanding: Option<u32>,
    },
}

/// A row of the plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Offered {
    pub(crate) system: String,
    pub(crate) cell: String,
    pub(crate) saturates: bool,
    /// The cell to whose lowest throughput its load refers.
    pub(crate) percent_of: Option<String>,
    /// Whether only the throughput of its own system counts there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) percent_of_own: bool,
    /// Why it cannot take turns, for people.
    pub(crate) obstacle: Option<String>,
}

impl Clusters<'_> {
    pub(super) fn follow(&mut self, plan: &Plan, results: &mut Results<'_>) -> anyhow::Result<()> {
        let length = plan.turns.context("--follow needs --turns")?;
        let rows = plan.points.iter().map(|point| self.offered(point)).collect();
        say(&Answer::Offer { rows, measure_ms: milliseconds(plan.measure) })?;
        let Request::Start { row, outstanding, base_per_s } = request()? else {
            return say(&Answer::Ended { outstanding: None });
        };
        let can_start = |point: &&Point| {
            self.offered(point).obstacle.is_none() && point.percent_of.is_some() == base_per_s.is_some()
        };
        let point = plan
            .points
            .get(row)
            .filter(can_start)
            .with_context(|| format!("row {row} was not offered in this form"))?;
        let mut point = outstanding.map_or_else(|| point.clone(), |it| point.with_outstanding(it));
        // `qlab ab` deals the same window to all rows.
        point.measure_length = None;
        if let Some(base_per_s) = base_per_s {
            point.load = point.load.relative_to(base_per_s);
        }
        self.follow_job(plan, &Job { slot: Slot { round: 1, point: row }, point }, length, results)?;
        say(&Answer::Ended { outstanding: results.carried.saturating.get(&row).copied() })
    }

    fn offered(&self, point: &Point) -> Offered {
        let kind = point.why_undivided().or(point.objective.map(|_| "searches for a capacity"));
        Offered {
            system: point.system.to_string(),
            cell: point.cell.clone(),
            saturates: point.load == Load::Saturate,
            percent_of: point.percent_of.clone(),
            percent_of_own: point.percent_of_own,
            obstacle: kind
                .map(|kind| format!("{kind} cannot be compared in turns"))
                .or_else(|| self.obstacle(point)),
        }
    }

    fn follow_job(
        &mut self,
        plan: &Plan,
        job: &Job,
        length: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<()> {
        let (trial, started) = (self.trial(plan, job), self.elapsed());
        let measured = std::thread::scope(|scope| {
            // Without its line, the cluster ends.
            let (served, thread) = {
                let seat = Seat::start(scope, 0, trial, job.step(), length);
                (serve(&seat), seat.thread)
            };
            served.and(thread.join().unwrap_or_else(|_| Err(anyhow!("the measurement panicked"))))
        });
        self.record_turns(plan, job, measured.with_context(|| job.step())?, started, results).map(drop)
    }
}

/// Passes requests to the cluster, until they or its load end.
fn serve(seat: &Seat<'_>) -> anyhow::Result<()> {
    let mut next = seat.replies.recv().ok();
    wait(IDLE_TIME);
    while let Some(reply) = next {
        say(&match reply {
            Reply::Ready => Answer::Ready,
            Reply::Warm(length) => Answer::Warm { turn_ms: milliseconds(length) },
            Reply::Took(Turn { operations, length_ns, cpu_ns, p50_ns, .. }) => {
                Answer::Took { operations, length_ns, cpu_ns, p50_ns }
            }
        })?;
        next = match request()? {
            Request::Start { .. } => {
                bail!("the dealer asks for a second cluster, but a run follows with one")
            }
            Request::WarmUp => seat.call(Call::WarmUp),
            Request::Turn => seat.call(Call::Turn),
            Request::Close(closing) => seat.call(Call::Close(closing)),
            // The dealer expects no answer before the last.
            Request::End => seat.call(Call::Sustain).and(None),
        };
    }
    Ok(())
}

fn request() -> anyhow::Result<Request> {
    let Some(line) = std::io::stdin().lines().next().transpose()? else { return Ok(Request::End) };
    serde_json::from_str(&line).with_context(|| format!("invalid request {line:?} on standard input"))
}

fn say(answer: &Answer) -> anyhow::Result<()> {
    Ok(console::print(&(serde_json::to_string(answer)? + "\n"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other releases write and read these lines: never change them.
    const VERSION_1: &str = r#"{"answer":"offer","rows":[{"system":"a","cell":"b","saturates":false,"percent_of":"c","obstacle":"d"}],"measure_ms":5000}
{"request":"start","row":0,"outstanding":64,"base_per_s":1000.5}
{"answer":"ready"}
{"request":"warm_up"}
{"answer":"warm","turn_ms":200}
{"request":"turn"}
{"answer":"took","operations":1,"length_ns":2,"cpu_ns":3,"p50_ns":4}
{"request":"close","cycle":1,"noise":"programs","is_replaced":true}
{"answer":"ready"}
{"request":"close","cycle":2,"noise":"hypervisor","is_replaced":true}
{"answer":"ready"}
{"request":"close","cycle":3,"noise":"disk","is_replaced":false}
{"answer":"ready"}
{"request":"end"}
{"answer":"ended","outstanding":null}"#;

    #[test]
    fn the_lines_of_version_1_stay_as_they_are_and_may_get_further_fields() {
        for (number, line) in VERSION_1.lines().enumerate() {
            let later = line.replace('}', r#","later":1}"#);
            let written = match number % 2 {
                0 => serde_json::to_string(&serde_json::from_str::<Answer>(&later).unwrap()),
                _ => serde_json::to_string(&serde_json::from_str::<Request>(&later).unwrap()),
            };
            assert_eq!(written.unwrap(), line);
        }
    }
}
