//! What people type and save. Each kind of value has one reader, which flags, plans and options share.
//!
//! | reader | accepts |
//! |---|---|
//! | [`count`] | `10000`, `10k`, `1.5M`, `1_000`, `10,000`, `1e4` |
//! | [`size`] | a count of bytes, `256 B`, `1.20 kB`, `4KiB` |
//! | [`share`] | `0.5`, `50%` |
//! | [`duration`] | `1.5s`, `500µs`, `2.41 ms`, `1m30s`, `1h` |
//! | [`rate`] | a count that may have a fraction, `20k/s` |
//! | [`bandwidth`] | `10 Gbit/s`, `10GbE`, `125 MiB/s` |
//! | [`number`] | `0.99`, `1e-3` |
//! | [`name`], [`switch`] | `Multi_Paxos` for `multi-paxos`; `true`, `on`, `yes` |
//! | [`list`] | values with commas between them |
//! | [`path`] | `~/results` |
//! | [`text`] | files in UTF-8, or in UTF-16 with a byte-order mark; LF or CRLF; gzip |
//!
//! A text with two likely meanings is refused, and the error names both. An error quotes the text; the caller adds the flag, or the
//! file and the line. Numbers are read as decimals, so `0.1s` is exactly 100 ms.

#![forbid(unsafe_code)]

mod decimal;
mod quantity;
pub mod text;
mod time;
mod words;

pub use quantity::{bandwidth, count, number, rate, share, size, written_number};
pub use time::{duration, written_duration};
pub use words::{grouped_number, list, name, path, switch};

/// A text that is not a value of its kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} {reason}")]
pub struct ValueError {
    text: String,
    reason: String,
}

impl ValueError {
    fn new(text: &str, reason: impl Into<String>) -> Self {
        Self { text: text.trim().to_owned(), reason: reason.into() }
    }
}

impl From<ValueError> for String {
    fn from(error: ValueError) -> Self {
        error.to_string()
    }
}
