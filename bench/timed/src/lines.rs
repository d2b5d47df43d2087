//! The lines of JSON between processes that can have megabytes.

use qlab_host::control::Report;
use qlab_loadgen::history::Operation;

/// The report of a replica, if the line is one.
pub fn report(line: &str) -> Option<Report> {
    serde_json::from_str(line).ok()
}

/// A part of a history, if the line is one.
pub fn operations(line: &str) -> Option<Vec<Operation>> {
    serde_json::from_str(line).ok()
}

/// The line for a part of a history.
pub fn of_operations(operations: &[Operation]) -> String {
    serde_json::to_string(operations).expect("operations are plain data")
}
