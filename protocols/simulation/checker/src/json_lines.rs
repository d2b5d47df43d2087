//! Writes histories as files of JSON lines.

use std::io::{self, Write};

use serde::Serialize;

use crate::history::History;
use crate::operation::{Function, Operation, Outcome};
use crate::values::Value;
use crate::witness::value_in_words;

/// Writes a history in the format of [`read_history`](crate::read_history): one event per line, sorted by time. An operation of
/// unknown outcome ends in `info` at the time of its invocation, so that its process may continue.
///
/// # Errors
///
/// Errors of the writer.
pub fn write_json_lines(history: &History, mut writer: impl Write) -> io::Result<()> {
    for (place, completes) in events_in_order(history.operations()) {
        let operation = &history.operations()[place as usize];
        serde_json::to_writer(&mut writer, &line(operation, completes, history))?;
        writer.write_all(b"\n")?;
    }
    writer.flush()
}

/// A line of the file.
#[derive(Serialize)]
struct Line {
    process: u32,
    #[serde(rename = "type")]
    kind: &'static str,
    f: &'static str,
    key: Value,
    value: Value,
    time: u64,
}

fn line(operation: &Operation, completes: bool, history: &History) -> Line {
    let kind = if completes { operation.outcome.name() } else { "invoke" };
    let is_result = operation.function != Function::Get || completes && operation.outcome == Outcome::Ok;
    Line {
        process: operation.process,
        kind,
        f: operation.function.name(),
        key: history.values().value(operation.key),
        value: if is_result { value_in_words(operation, history.values()) } else { Value::Null },
        time: if completes { end_ns(operation) } else { operation.invoke_ns },
    }
}

/// The calls and completions of all operations in real-time order. The operations of a process do not overlap.
fn events_in_order(operations: &[Operation]) -> impl Iterator<Item = (u32, bool)> {
    let mut order: Vec<u32> = (0..operations.len() as u32).collect();
    order.sort_by_key(|place| {
        let operation = &operations[*place as usize];
        (operation.invoke_ns, end_ns(operation))
    });
    let mut events = Vec::with_capacity(2 * order.len());
    for (rank, place) in (0u32..).zip(order) {
        let operation = &operations[place as usize];
        events.push((operation.invoke_ns, rank, false, place));
        events.push((end_ns(operation), rank, true, place));
    }
    events.sort_unstable();
    events.into_iter().map(|(_, _, completes, place)| (place, completes))
}

/// Time of the completing event.
fn end_ns(operation: &Operation) -> u64 {
    if operation.is_unknown() { operation.invoke_ns } else { operation.complete_ns }
}
