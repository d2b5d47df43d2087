//! Wall-clock time, which only dates result files.

use jiff::{Timestamp, Unit, civil::DateTime};

/// The form for file and folder names: `20261122T120902Z`.
const COMPACT: &str = "%Y%m%dT%H%M%SZ";

/// The current time, to the second. It dates files and never measures durations.
#[expect(
    clippy::disallowed_methods,
    reason = "wall-clock time dates result files; this is the one place that reads it"
)]
pub fn now() -> Timestamp {
    Timestamp::now().round(Unit::Second).expect("the current time is far below the latest possible time")
}

/// The form for file and folder names.
pub fn compact(time: Timestamp) -> String {
    time.strftime(COMPACT).to_string()
}

/// Whether a text has the form for file and folder names.
pub(crate) fn is_compact(text: &str) -> bool {
    DateTime::strptime(COMPACT, text).is_ok_and(|time| time.strftime(COMPACT).to_string() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_compact_form_of_a_time_is_accepted() {
        let time = Timestamp::from_second(1_000_000_000).unwrap();
        assert_eq!(
            (time.to_string(), compact(time)),
            ("2001-09-09T01:46:40Z".into(), "20010909T014640Z".into())
        );
        assert!(is_compact("20010909T014640Z"));
        for invalid in ["", "20010909T014640Z0", "2001-09-09T01:46:40Z", "20010931T014640Z", "20010909T0146é"]
        {
            assert!(!is_compact(invalid), "{invalid}");
        }
    }
}
