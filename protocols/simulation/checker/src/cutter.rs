//! Splits a history file into the texts of its events.
//!
//! Events are maps. They follow each other, as in a file of JSON lines, or are the elements of one list, as in JSON arrays and
//! many EDN files. Jepsen's `history.txt` is split into lines instead. At most one event is held in memory.

use std::io::{BufRead, Read};

use crate::forms::{Forms, Nesting, ends_line, is_blank};

/// Maximum length of an event in a history file, in bytes: 16 MiB, enough for a list of some million elements.
pub(crate) const EVENT_BYTES_MAX: usize = 16 << 20;

/// The events of a file, one at a time.
pub(crate) struct Cutter<R> {
    reader: R,
    /// The current line, counted from 1.
    line: u64,
    /// The line in which the list of events began, while it is open.
    list: Option<u64>,
    event: Vec<u8>,
    /// Number of following forms that `#_` discards.
    left_out: usize,
}

impl<R: BufRead> Cutter<R> {
    /// Splits the text that `reader` reads.
    pub(crate) fn new(reader: R) -> Self {
        Cutter { reader, line: 1, list: None, event: Vec::new(), left_out: 0 }
    }

    /// The line in which the last event began, or the line of the fault that ended the reading.
    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    /// The first byte after blanks and comments, which shows the format.
    pub(crate) fn first_byte(&mut self) -> Result<Option<u8>, String> {
        loop {
            match self.peek()? {
                Some(b';') => self.skip_comment()?,
                Some(byte) if is_blank(byte) => {
                    self.line += u64::from(byte == b'\n');
                    self.reader.consume(1);
                }
                first => return Ok(first),
            }
        }
    }

    /// The next line, with its end.
    pub(crate) fn next_line(&mut self) -> Result<Option<&[u8]>, String> {
        self.pass_event();
        self.cut_until(ends_line)?;
        Ok((!self.event.is_empty()).then_some(&self.event))
    }

    /// The text of the next event.
    pub(crate) fn next(&mut self) -> Result<Option<&[u8]>, String> {
        self.pass_event();
        while let Some(byte) = self.peek()? {
            match byte {
                b'{' | b'#' => {
                    self.cut_event()?;
                    if !self.is_left_out()? {
                        return Ok(Some(&self.event));
                    }
                    self.pass_event();
                    continue;
                }
                b'[' | b'(' if self.list.is_none() => self.list = Some(self.line),
                b']' | b')' if self.list.is_some() => self.list = None,
                b';' => self.skip_comment()?,
                b'\n' => self.line += 1,
                _ if is_blank(byte) => {}
                _ => return Err(self.refuse_text()),
            }
            self.reader.consume(usize::from(byte != b';'));
        }
        match self.list {
            Some(line) => Err(format!("the file ends within the list that began in line {line}")),
            None => Ok(None),
        }
    }

    fn pass_event(&mut self) {
        self.line += newlines(&self.event);
        self.event.clear();
    }

    /// Whether the event is commented out: `#_` leaves out the form that follows it.
    fn is_left_out(&mut self) -> Result<bool, String> {
        if self.left_out == 0 && !self.event.starts_with(b"#_") {
            return Ok(false);
        }
        let mut forms = Forms { text: &self.event, left_out: self.left_out };
        let is_left_out = forms.next()?.is_none();
        self.left_out = forms.left_out;
        Ok(is_left_out)
    }

    fn peek(&mut self) -> Result<Option<u8>, String> {
        self.reader.fill_buf().map(|bytes| bytes.first().copied()).map_err(|error| cannot_read(&error))
    }

    fn skip_comment(&mut self) -> Result<(), String> {
        while self.peek()?.is_some_and(|byte| !ends_line(byte)) {
            self.reader.consume(1);
        }
        Ok(())
    }

    fn cut_event(&mut self) -> Result<(), String> {
        let mut nesting = Nesting::default();
        let is_complete = self.cut_until(|byte| nesting.ends_with(byte))?;
        if is_complete { Ok(()) } else { Err("the file ends within this event".to_owned()) }
    }

    /// Adds bytes to the event, including the last one. Returns false if the file ends before it.
    fn cut_until(&mut self, mut is_last: impl FnMut(u8) -> bool) -> Result<bool, String> {
        loop {
            let bytes = self.reader.fill_buf().map_err(|error| cannot_read(&error))?;
            if bytes.is_empty() {
                return Ok(false);
            }
            let last = bytes.iter().position(|byte| is_last(*byte));
            let length = last.map_or(bytes.len(), |last| last + 1);
            self.event.extend_from_slice(&bytes[..length]);
            self.reader.consume(length);
            if self.event.len() > EVENT_BYTES_MAX {
                return Err(format!("the event is longer than {EVENT_BYTES_MAX} bytes"));
            }
            if last.is_some() {
                return Ok(true);
            }
        }
    }

    /// An error that quotes the beginning of a text that is no event.
    fn refuse_text(&mut self) -> String {
        let mut start = Vec::new();
        match (&mut self.reader).take(QUOTED_BYTES_MAX).read_until(b'\n', &mut start) {
            Err(error) => cannot_read(&error),
            Ok(_) => {
                let start = String::from_utf8_lossy(start.trim_ascii_end());
                format!("{start:?} is not an event: expected a map in braces")
            }
        }
    }
}

/// Maximum number of bytes quoted from a text that is no event.
const QUOTED_BYTES_MAX: u64 = 40;

fn newlines(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}

fn cannot_read(error: &std::io::Error) -> String {
    format!("the file cannot be read: {error}")
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    /// A text and its line.
    type Line = (u64, String);

    /// The events, and the fault that ended the reading, if any. The reader returns at most three bytes at a time.
    fn cut(text: &str) -> (Vec<Line>, Option<Line>) {
        let mut cutter = Cutter::new(BufReader::with_capacity(3, text.as_bytes()));
        let mut events = Vec::new();
        loop {
            match cutter.next().map(|event| event.map(|event| String::from_utf8_lossy(event).into_owned())) {
                Ok(Some(event)) => events.push((cutter.line(), event)),
                Ok(None) => return (events, None),
                Err(fault) => return (events, Some((cutter.line(), fault))),
            }
        }
    }

    #[test]
    fn events_are_read_from_lines_and_from_lists() {
        let events = vec![(1, "{1}".to_owned()), (2, "{\n}".to_owned()), (4, "#a.b{:c \"}\"}".to_owned())];
        for text in [
            "{1}\n{\n}\n#a.b{:c \"}\"}",
            "[{1},\n{\n}\n#a.b{:c \"}\"}]\n",
            "({1}\n{\n}\n#a.b{:c \"}\"} ; last\n)",
        ] {
            assert_eq!(cut(text), (events.clone(), None), "{text}");
        }
    }

    #[test]
    fn commented_events_are_skipped() {
        let events = vec![(1, "{1}".to_owned()), (3, "{4}".to_owned())];
        for text in ["{1} #_{2}\n#_ #t{3}\n{4}", "[{1} #_ #_{2} ; both\n\n{3} {4} #_[5] #_\"}\"]"] {
            assert_eq!(cut(text), (events.clone(), None), "{text}");
        }
        assert_eq!(cut("#_ 1 {2}").0, [(1, "#_ 1 {2}".to_owned())], "the reader of events refuses it");
    }

    #[test]
    fn errors_in_truncated_files_name_the_line() {
        let fault = |text: &str| cut(text).1.expect("the text is invalid");
        assert_eq!(fault("\n[{1}\n"), (3, "the file ends within the list that began in line 2".to_owned()));
        assert_eq!(fault("{1}\n{2"), (2, "the file ends within this event".to_owned()));
        assert_eq!(fault("{1}\nno\n"), (2, "\"no\" is not an event: expected a map in braces".to_owned()));
        assert_eq!(fault("{1}]").1, "\"]\" is not an event: expected a map in braces");
    }
}
