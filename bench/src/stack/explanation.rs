//! The run that has broken a law, in a few lines.

use qlab_os::model::census::{Period, Sample};
use qlab_report::format::numbers::{bytes, count};

use super::numbers::{percent, seconds};
use super::observer::Stage;
use super::runs::Run;

/// Most rows of the course, and most kinds of messages.
const ROWS_MAX: u64 = 9;
const KINDS_MAX: usize = 4;
/// With the four headings.
#[cfg(test)]
pub(crate) const DETAIL_LINES_MAX: usize = 4 + ROWS_MAX as usize + KINDS_MAX;
/// The length of a row is a multiple of this.
const ROW_UNIT_NS: u64 = 500_000_000;

/// Its load and faults; and for one stage, its operations and retries per second and its largest kinds of
/// messages.
pub(super) fn details(run: &Run, stage: Stage) -> Vec<String> {
    let offer = &run.offer;
    let mut heading = format!("run: load {} for {}", offer.load(), seconds(offer.length));
    if !offer.faults.is_empty() {
        heading += &format!(", faults {}", offer.faults);
    }
    let mut lines = vec![heading];
    let Some(period) = run.record.period(stage) else { return lines };
    lines.push(
        match stage {
            Stage::Opening => "while the sessions opened:",
            Stage::Preload => "while every key was written before the load:",
            Stage::Load => "from the start of the load:",
            Stage::LastReads => "after the load:",
        }
        .to_owned(),
    );
    lines.extend(course(&period.samples));
    lines.extend(traffic(period));
    lines
}

fn course(samples: &[Sample]) -> Vec<String> {
    let [first, .., last] = samples else { return Vec::new() };
    let row_ns = (last.at_ns - first.at_ns).div_ceil(ROWS_MAX).next_multiple_of(ROW_UNIT_NS);
    let row = |cells: [&str; 5]| {
        format!("{:>8} {:>9} {:>10} {:>10} {:>10}", cells[0], cells[1], cells[2], cells[3], cells[4])
    };
    let (mut lines, mut from) = (vec![row(["until", "ops/s", "retries/s", "sent/s", "elections"])], first);
    for sample in samples {
        let is_due = sample.at_ns >= first.at_ns + lines.len() as u64 * row_ns || sample.at_ns == last.at_ns;
        if !is_due || sample.at_ns == from.at_ns {
            continue;
        }
        let census = sample.census.since(&from.census);
        let per_s = |sum: u64| sum as f64 * 1e9 / (sample.at_ns - from.at_ns) as f64;
        lines.push(row([
            &format!("{:.1} s", (sample.at_ns - first.at_ns) as f64 / 1e9),
            &count(per_s(census.answers)),
            &count(per_s(census.retries)),
            &bytes(per_s(census.datagram_bytes)),
            &census.elections.to_string(),
        ]));
        from = sample;
    }
    lines
}

fn traffic(period: &Period) -> Vec<String> {
    let mut kinds = Vec::from_iter(&period.traffic);
    kinds.sort_by_key(|(_, traffic)| std::cmp::Reverse(traffic.bytes));
    let all_bytes = kinds.iter().map(|(_, traffic)| traffic.bytes).sum::<u64>().max(1) as f64;
    let mut lines = Vec::from_iter((!kinds.is_empty()).then(|| "messages with the most bytes:".to_owned()));
    for (kind, traffic) in kinds.into_iter().take(KINDS_MAX) {
        let (sum, share) = (bytes(traffic.bytes as f64), percent(traffic.bytes as f64 / all_bytes));
        lines.push(format!("  {kind}: {sum} ({share}) in {}", count(traffic.messages as f64)));
    }
    lines
}
