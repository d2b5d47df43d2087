//! The lines of JSON between processes that can have megabytes.

use qlab_host::control::Report;

use crate::packed::Chunk;

/// The report of a replica, if the line is one.
pub fn report(line: &str) -> Option<Report> {
    serde_json::from_str(line).ok()
}

/// A part of a history, if the line is one.
pub fn chunk(line: &str) -> Option<Chunk> {
    serde_json::from_str(line).ok()
}

/// The line for a part of a history.
pub fn of_chunk(chunk: &Chunk) -> String {
    serde_json::to_string(chunk).expect("a chunk is plain data")
}
