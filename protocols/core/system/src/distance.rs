//! Options that suit distant replicas.

use std::time::Duration;

/// The options of a system by name, as in a plan.
pub type Options = toml::Table;

/// Timeouts of elections, and a large window.
#[must_use]
pub fn elections(round_trip: Duration) -> Options {
    let timeouts = [("election_timeout_min_ms", 4 * round_trip), ("election_timeout_max_ms", 8 * round_trip)];
    millis(&timeouts).into_iter().chain(large_window()).collect()
}

/// Entries that a leader may have in flight. One round trip takes so long that the default would limit the rate.
#[must_use]
pub fn large_window() -> Options {
    Options::from_iter([("window_entries".to_owned(), 1024.into())])
}

/// Options whose values are numbers of milliseconds.
#[must_use]
pub fn millis(options: &[(&str, Duration)]) -> Options {
    options.iter().map(|(name, time)| ((*name).to_owned(), (time.as_millis() as i64).into())).collect()
}
