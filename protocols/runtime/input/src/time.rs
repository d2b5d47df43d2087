//! Durations.

use std::time::Duration;

use crate::ValueError;
use crate::decimal::Decimal;

const SECOND_NS: u64 = 1_000_000_000;
/// The names of each unit, and its nanoseconds. The Greek letter mu and the micro sign look alike.
const UNITS: [(&[&str], u64); 6] = [
    (&["ns"], 1),
    (&["us", "µs", "μs"], 1_000),
    (&["ms", "msec"], 1_000_000),
    (&["s", "sec", "second", "seconds"], SECOND_NS),
    (&["m", "min", "minute", "minutes"], 60 * SECOND_NS),
    (&["h", "hour", "hours"], 3_600 * SECOND_NS),
];

/// Numbers with units, the largest unit first. Only zero needs no unit.
pub fn duration(text: &str) -> Result<Duration, ValueError> {
    const FORM: &str = "is not a time such as 500ms, 1.5s or 1m30s";
    let error = |reason: &str| ValueError::new(text, reason);
    let (mut rest, mut total_ns, mut last_unit_ns) = (text, 0_u64, u64::MAX);
    loop {
        let (number, after) = Decimal::split(rest, FORM).map_err(|reason| error(&reason))?;
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));
        let unit_ns = match UNITS.iter().find(|(names, _)| names.contains(&&unit.to_lowercase()[..])) {
            Some((_, unit_ns)) if *unit_ns < last_unit_ns => *unit_ns,
            None if unit.is_empty() && after.is_empty() && number.real() == Some(0.0) => 1,
            None if unit.is_empty() && after.is_empty() => {
                return Err(error("needs a unit, such as ms, s or m"));
            }
            _ => return Err(error(FORM)),
        };
        let part = number.times(unit_ns).ok_or_else(|| error("is too long"))?;
        if !part.is_whole() {
            return Err(error("has a fraction of a nanosecond"));
        }
        total_ns =
            part.whole().and_then(|ns| total_ns.checked_add(ns)).ok_or_else(|| error("is too long"))?;
        (rest, last_unit_ns) = (after, unit_ns);
        if rest.is_empty() {
            return Ok(Duration::from_nanos(total_ns));
        }
    }
}

/// The text of a duration in the largest unit up to seconds that leaves no fraction: `90s`, `1500ms`.
#[must_use]
pub fn written_duration(duration: Duration) -> String {
    let ns = duration.as_nanos();
    let fits = |(_, unit_ns): &&(&[&str], u64)| *unit_ns <= SECOND_NS && ns.is_multiple_of((*unit_ns).into());
    let (names, unit_ns) = UNITS.iter().rfind(fits).expect("a duration is a whole number of nanoseconds");
    format!("{}{}", ns / u128::from(*unit_ns), names[0])
}
