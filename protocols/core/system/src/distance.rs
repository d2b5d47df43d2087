//! Options that suit distant replicas.

use std::time::Duration;

/// The options of a system by name, as in a plan.
pub type Options = toml::Table;

/// The bandwidth of one path for which windows are sized: 1.6 Gbit/s. That is about what a leader replicates
/// on two cores.
pub const PATH_BYTES_PER_MS: u128 = 200_000;
/// The largest window, which bounds the memory for a peer. A larger one would overflow the transport's queue.
const IN_FLIGHT_BYTES_MAX: u128 = 32 << 20;

/// The bandwidth of a path times its round trip.
#[must_use]
pub fn in_flight_bytes(round_trip: Duration) -> u32 {
    (PATH_BYTES_PER_MS * round_trip.as_millis()).min(IN_FLIGHT_BYTES_MAX) as u32
}

/// The option `window_bytes`, if the round trip needs more than the system's default.
#[must_use]
pub fn byte_window(round_trip: Duration, default_bytes: usize) -> Options {
    let bytes = in_flight_bytes(round_trip);
    Options::from_iter((bytes as usize > default_bytes).then(|| ("window_bytes".to_owned(), bytes.into())))
}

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
