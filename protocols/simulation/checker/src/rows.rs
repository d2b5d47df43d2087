//! Jepsen's `history.txt`: one event in each line, with columns for process, type, function, value and, optionally, error.
//!
//! Jepsen separates the columns by tabs; blanks are accepted, too. It prints errors without quotes, so an error can continue in the
//! following lines.

use crate::dialect::Field;
use crate::fields::{Event, EventKind, Process};
use crate::forms::{self, Forms};

const COLUMNS: &str = "expected the columns process, type, f and value, as in 3 :invoke :write 7";

/// Reads the lines of a file in their order.
#[derive(Default)]
pub(crate) struct Rows {
    /// Whether the last event can have a text of several lines.
    may_continue: bool,
}

impl Rows {
    /// The event of a client that begins in this line, if there is one.
    pub(crate) fn event<'a>(&mut self, line: &'a [u8]) -> Result<Option<Event<'a>>, String> {
        let line = line.trim_ascii();
        if line.is_empty() || line.starts_with(b";") || self.may_continue && !resembles_event(line) {
            return Ok(None);
        }
        let refuse =
            || format!("\"{}\" is not an event: {COLUMNS}", forms::excerpt(&String::from_utf8_lossy(line)));
        let (mut event, mut columns) = (Event::default(), Forms { text: line, left_out: 0 });
        for field in [Field::Process, Field::Type, Field::F] {
            event.set(field, columns.next().ok().flatten().ok_or_else(refuse)?);
        }
        if matches!(event.process().map_err(|_| refuse())?, Process::Nemesis) {
            self.may_continue = true;
            return Ok(None);
        }
        let (kind, rest) = (event.kind()?, columns.text.trim_ascii());
        let has_result = matches!(kind, EventKind::Invoke | EventKind::Ok);
        let (value, error) = match columns.next() {
            Ok(Some(value)) => (value, columns.text.trim_ascii()),
            // The value is a reason that is no complete form.
            Err(_) if !has_result => (rest, &[][..]),
            Ok(None) | Err(_) => return Err(refuse()),
        };
        if kind == EventKind::Invoke && !error.is_empty() {
            return Err(format!("the invoke event has more than four columns: {COLUMNS}"));
        }
        event.set(Field::Value, value);
        event.set(Field::Error, error);
        self.may_continue =
            !has_result && (!error.is_empty() || value == rest && forms::value(value).is_err());
        Ok(Some(event))
    }
}

/// Whether a file that begins with this byte has columns: a process is a number or `:nemesis`.
pub(crate) fn begins_row(byte: u8) -> bool {
    byte.is_ascii_digit() || byte == b':'
}

/// Whether the line is an event, possibly a damaged one, and not the continuation of an error.
fn resembles_event(line: &[u8]) -> bool {
    let words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let mut words = words.take(2).peekable();
    let is_type = |word: &[u8]| matches!(word, b":invoke" | b":ok" | b":fail" | b":info");
    let is_process = words.peek().is_some_and(|word| word.iter().all(u8::is_ascii_digit));
    is_process || words.any(is_type)
}
