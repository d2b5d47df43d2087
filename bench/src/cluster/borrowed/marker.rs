//! The names of the keys in a cluster that already runs, and the marker that proves whose they are.
//!
//! A key is `BEGINNING RUN / NUMBER`, such as `qlab-3f9c0a1be2d47c65-2/0000002a`. `RUN` is random, and ends with the number of the
//! measurement. The marker of such a prefix repeats `RUN`, and has a counter that grows as long as the measurement lasts.

use std::time::Duration;

use qlab_loadgen::history::KEY_BYTES;
use qlab_products::steward::Choice;

/// Interval at which a measurement writes its marker again.
pub(super) const BEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A marker that stays the same for this time belongs to a run that has ended.
pub(crate) const SILENCE_MIN: Duration = Duration::from_secs(6);

/// The keys under a prefix that a load writes.
pub(super) const KEYS_OF_LOAD: Choice = Choice::Digits(KEY_BYTES);

/// Hexadecimal digits of the random part.
const RANDOM_DIGITS: usize = 16;

/// The marker of a prefix, with this value of its counter.
pub(super) fn text(prefix: &str, beat: u64) -> String {
    format!("{}{beat}", head(prefix))
}

/// Whether the laboratory has written this marker for this prefix.
pub(crate) fn is_of(prefix: &str, marker: &[u8]) -> bool {
    let beat = marker.strip_prefix(head(prefix).as_bytes());
    beat.is_some_and(|beat| !beat.is_empty() && beat.iter().all(u8::is_ascii_digit))
}

fn head(prefix: &str) -> String {
    let start = prefix.rfind('-').unwrap_or_default().saturating_sub(RANDOM_DIGITS);
    format!("quorumlab {} ", &prefix[start..])
}

/// The length of `RUN` in a key without its beginning; `None` if the key has another form.
pub(crate) fn run_len(key: &[u8]) -> Option<usize> {
    let run = &key[..key.iter().position(|byte| *byte == b'/')?];
    let (random, number) = run.split_at_checked(RANDOM_DIGITS)?;
    let number = number.strip_prefix(b"-").filter(|number| !number.is_empty())?;
    (Choice::Digits(RANDOM_DIGITS).has(random) && number.iter().all(u8::is_ascii_digit)).then_some(run.len())
}

#[cfg(test)]
mod tests {
    use qlab_loadgen::history::key_bytes;

    use super::*;

    #[test]
    fn a_marker_belongs_to_one_measurement_whatever_its_beginning() {
        let marker = text("/app/0123456789abcdef-2/", 7);
        assert!(is_of("app/0123456789abcdef-2/", marker.as_bytes()));
        assert!(!is_of("/app/0123456789abcdef-21/", marker.as_bytes()));
        assert!(!is_of("/app/0123456789abcdef-2/", b""));
    }

    #[test]
    fn keys_that_only_look_alike_are_not_those_of_a_run() {
        assert_eq!(run_len(b"0123456789abcdef-12/00000001"), Some(19));
        for key in
            ["0123456789abcdef-12", "0123456789abcdef-/1", "0123456789abcdeF-1/", "123456789abcdef-1/", "0/1"]
        {
            assert_eq!(run_len(key.as_bytes()), None, "{key}");
        }
        assert!(KEYS_OF_LOAD.has(&key_bytes(u32::MAX)));
        assert!(!KEYS_OF_LOAD.has(b"settings") && !KEYS_OF_LOAD.has(b"000000001"));
    }
}
