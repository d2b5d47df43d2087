//! Published experiments, with the source's figure beside the measured one.

use std::time::Duration;

use qlab_studies::published::elections::{self, Delays};
use qlab_studies::published::staleness;
use serde_json::{Value, json};

/// Reads behind each share for each simulation that is asked for. The default number of these gives the paper's 50,000.
const READS_PER_WORLD: u64 = 2_500;

/// Ongaro's election times, from as many elections as he made.
pub(super) fn elections(_worlds: u64) -> Vec<Value> {
    let row = |(figure, delays, measured): (elections::Figure, Delays, Duration)| {
        let (min, max) = figure.timeouts_ms;
        let delays = match delays {
            Delays::Network => "network",
            Delays::Disk => "disk",
            Delays::Reply => "reply",
            Delays::Wan => "WAN",
        };
        json!({
            "delays": delays,
            "timeouts": format!("{min}–{max} ms"),
            "down": figure.down,
            "figure": figure.statistic.name(),
            "published_ns": figure.published.as_nanos() as u64,
            "measured_ns": measured.as_nanos() as u64,
            "tolerance": figure.tolerance.to_string(),
            "agrees": yes_or_no(figure.agrees(measured)),
        })
    };
    elections::measure_all(&elections::FIGURES).into_iter().map(row).collect()
}

/// The stale reads of Bailis et al.
pub(super) fn staleness(worlds: u64) -> Vec<Value> {
    let reads = worlds * READS_PER_WORLD;
    let row = |figure: &staleness::Figure| {
        let (measured, (read, write)) = (figure.measure(reads), figure.quorums);
        json!({
            "latencies": figure.profile.name,
            "quorums": format!("R = {read}, W = {write}"),
            "after_ns": (figure.after_ms * 1e6).round(),
            "reads": reads,
            "published_percent": figure.published_percent,
            "measured_percent": measured,
            "tolerance": figure.tolerance().to_string(),
            "agrees": yes_or_no(figure.agrees(measured, reads)),
        })
    };
    staleness::FIGURES.iter().map(row).collect()
}

const fn yes_or_no(agrees: bool) -> &'static str {
    if agrees { "yes" } else { "no" }
}
