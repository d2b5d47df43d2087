//! The text of a scenario: commands, their expected output below them, and everything else unchanged.

use super::command::Command;
use super::{ScenarioError, reader};

/// Largest size of a scenario, in bytes.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// Starts a line of expected output.
const PRINTED: char = '|';
/// Starts a comment.
const COMMENT: char = '#';

/// A line that is not expected output.
#[derive(Debug)]
pub(crate) struct Line<'a> {
    /// From 1.
    pub(crate) number: usize,
    /// The line without trailing spaces.
    pub(crate) text: &'a str,
    /// The command in it; `None` for empty lines and comments.
    pub(crate) command: Option<Command>,
    /// The expected output, without the mark.
    pub(crate) expected: Vec<&'a str>,
}

/// Parses a whole scenario.
pub(crate) fn read(text: &str) -> Result<Vec<Line<'_>>, ScenarioError> {
    if text.len() > TEXT_BYTES_MAX {
        let what = format!("a scenario may have at most {TEXT_BYTES_MAX} bytes, not {}", text.len());
        return Err(ScenarioError::Unreadable { line: 1, column: 1, what });
    }
    let mut lines: Vec<Line<'_>> = Vec::new();
    for (number, text) in (1..).zip(text.lines()) {
        let text = text.trim_end();
        let Some(printed) = text.strip_prefix(PRINTED) else {
            lines.push(Line { number, text, command: command(number, text)?, expected: Vec::new() });
            continue;
        };
        match lines.last_mut() {
            Some(line) if line.command.is_some() => {
                line.expected.push(printed.strip_prefix(' ').unwrap_or(printed))
            }
            _ => {
                let what = "expected output must follow a command".to_owned();
                return Err(ScenarioError::Unreadable { line: number, column: 1, what });
            }
        }
    }
    Ok(lines)
}

/// Appends a line and its output to a text.
pub(crate) fn write(text: &mut String, line: &str, printed: impl IntoIterator<Item = impl AsRef<str>>) {
    text.push_str(line);
    text.push('\n');
    for printed in printed {
        let printed = printed.as_ref();
        text.push(PRINTED);
        text.push_str(if printed.is_empty() { "" } else { " " });
        text.push_str(printed);
        text.push('\n');
    }
}

fn command(line: usize, text: &str) -> Result<Option<Command>, ScenarioError> {
    let command_text = text.split(COMMENT).next().unwrap_or_default();
    if command_text.trim().is_empty() {
        return Ok(None);
    }
    reader::command(command_text).map(Some).map_err(|error| ScenarioError::Unreadable {
        line,
        column: error.column,
        what: error.what,
    })
}
