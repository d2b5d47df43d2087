//! Text files as editors save them: UTF-8, or UTF-16 with a byte-order mark, perhaps compressed with gzip.
//!
//! One call of `encoding_rs_io` decodes them. No encoding is guessed: a file in any other form is refused with the cause.

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::read::MultiGzDecoder;

/// Most bytes of a file that is read whole: a plan, a hosts file, a matrix of distances or a scenario.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// The first bytes of a gzip file.
const GZIP: &[u8] = b"\x1f\x8b";
const ZERO_BYTES: &str = "it has zero bytes, as archives, office documents, UTF-32, and UTF-16 without a byte-order mark have: \
                          unpack it, or save it as plain text in UTF-8";

/// The whole text of a file of at most [`FILE_BYTES_MAX`] bytes, with `\n` in place of `\r\n`. No more than that is read of a larger one.
/// The caller names the file in errors.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    decoded(File::open(path)?)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(format!("the file is larger than the limit of {} MiB", FILE_BYTES_MAX >> 20)));
    }
    let text = String::from_utf8(bytes).map_err(|error| {
        let line = line_at(error.as_bytes(), error.utf8_error().valid_up_to());
        invalid(format!("line {line} is not in UTF-8: save the file as plain text in UTF-8"))
    })?;
    let text = text.replace("\r\n", "\n");
    if let Some(offset) = text.find('\r') {
        let line = line_at(&text, offset);
        return Err(invalid(format!(
            "line {line} has a carriage return without a line feed: save the file with LF or CRLF as line ends"
        )));
    }
    Ok(text)
}

/// The text of a stream of any length, in UTF-8. Line ends, and bytes that are not valid UTF-8, are passed on. Reading fails at a zero byte.
pub fn decoded<'a>(mut stream: impl Read + 'a) -> io::Result<impl BufRead + 'a> {
    let mut beginning = Vec::new();
    stream.by_ref().take(GZIP.len() as u64).read_to_end(&mut beginning)?;
    let is_compressed = beginning == GZIP;
    let stream = Cursor::new(beginning).chain(stream);
    let bytes: Box<dyn Read + 'a> =
        if is_compressed { Box::new(Gzip(MultiGzDecoder::new(stream))) } else { Box::new(stream) };
    let text = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(bytes);
    Ok(BufReader::new(WithoutZeros(text)))
}

/// The line, from 1, that contains the byte at `offset`.
#[must_use]
pub fn line_at(text: impl AsRef<[u8]>, offset: usize) -> usize {
    text.as_ref().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason)
}

/// Unpacks a stream. Its errors say that it was compressed, which the name of a file need not show.
struct Gzip<R>(MultiGzDecoder<R>);

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let explained = |error: io::Error| {
            io::Error::new(error.kind(), format!("the gzip file is damaged or cut off: {error}"))
        };
        self.0.read(buffer).map_err(explained)
    }
}

/// Fails at a zero byte. Zero bytes are valid UTF-8, so a parser would otherwise take another encoding for a text with wrong names.
struct WithoutZeros<R>(R);

impl<R: Read> Read for WithoutZeros<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        if buffer[..length].contains(&0) {
            return Err(invalid(ZERO_BYTES.to_owned()));
        }
        Ok(length)
    }
}

/// Text from outside, for HTML. Characters that could be markup are escaped. Control characters, and characters that would reverse the
/// direction of the surrounding text, are replaced.
#[derive(Clone, Copy, Debug)]
pub struct Escaped<'a>(pub &'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|character| match character {
            '&' => f.write_str("&amp;"),
            '<' => f.write_str("&lt;"),
            '>' => f.write_str("&gt;"),
            '"' => f.write_str("&quot;"),
            '\'' => f.write_str("&#39;"),
            '\n' => f.write_char('\n'),
            '\u{202A}'..='\u{202E}' | '\u{2066}'..='\u{2069}' => f.write_char(char::REPLACEMENT_CHARACTER),
            _ if character.is_control() => f.write_char(char::REPLACEMENT_CHARACTER),
            _ => f.write_char(character),
        })
    }
}
