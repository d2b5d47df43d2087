//! Reads a history file in any of its formats and encodings.

use std::io::BufRead;

use crate::cutter::Cutter;
use crate::dialect::Dialect;
use crate::events::Events;
use crate::fields::Event;
use crate::history::History;
use crate::recording::{FailedCas, Recording};
use crate::rows::{self, Rows};

/// A history file was refused.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("line {line}: {reason}")]
pub struct HistoryError {
    /// Line in which the faulty event begins, counted from 1.
    pub line: u64,
    /// The fault, and how to correct it.
    pub reason: String,
}

/// Reads a history file with the standard names to its end. Failed operations whose error names no mismatch are left out.
///
/// # Errors
///
/// If an event cannot be read or contradicts earlier events.
pub fn read_history(reader: impl BufRead, failed_cas: FailedCas) -> Result<History, HistoryError> {
    read_recording(reader, &Dialect::default()).map(|recording| recording.into_history(failed_cas))
}

/// Reads a history file to its end: JSON, EDN or Jepsen's `history.txt`, in any form that [`qlab_input::text`] decodes.
///
/// # Errors
///
/// If an event cannot be read or contradicts earlier events.
pub fn read_recording(reader: impl BufRead, dialect: &Dialect) -> Result<Recording, HistoryError> {
    let decoded = qlab_input::text::decoded(reader);
    let decoded = decoded.map_err(|error| HistoryError { line: 1, reason: error.to_string() })?;
    let (mut cutter, mut events) = (Cutter::new(decoded), Events::new(dialect));
    match read_events(&mut cutter, &mut events, dialect) {
        Ok(()) => Ok(events.finish()),
        Err(reason) => Err(HistoryError { line: cutter.line(), reason }),
    }
}

fn read_events(
    cutter: &mut Cutter<impl BufRead>,
    events: &mut Events<'_>,
    dialect: &Dialect,
) -> Result<(), String> {
    if cutter.first_byte()?.is_some_and(rows::begins_row) {
        let mut rows = Rows::default();
        while let Some(line) = cutter.next_line()? {
            rows.event(line)?.map_or(Ok(()), |event| events.take(&event))?;
        }
    } else {
        while let Some(text) = cutter.next()? {
            events.take(&Event::parse(text, dialect)?)?;
        }
    }
    Ok(())
}
