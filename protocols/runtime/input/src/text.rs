//! Text files as editors save them: UTF-8 or UTF-16, with or without a byte-order mark, with any line ends, perhaps compressed with
//! gzip. Readers get UTF-8 with `\n`.

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;
use flate2::read::MultiGzDecoder;

/// Most bytes of a file that is read whole: a plan, a hosts file, a matrix of distances or a scenario.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

const GZIP: &[u8] = b"\x1f\x8b";
/// The first bytes of files that are not read, and what such a file is.
const OTHER_FORMATS: [(&[u8], &str); 8] = [
    (b"PK\x03\x04", "a zip archive or an office document"),
    (b"\xd0\xcf\x11\xe0", "an office document"),
    (b"{\\rtf", "in rich text format"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd"),
    (b"\xfd7zXZ", "compressed with xz"),
    (b"BZh9", "compressed with bzip2"),
    (b"\xff\xfe\0\0", "in UTF-32"),
    (b"\0\0\xfe\xff", "in UTF-32"),
];
/// Enough bytes to recognise each of these formats.
const BEGINNING_BYTES: u64 = 8;

/// The whole text of a file of at most [`FILE_BYTES_MAX`] bytes. No more than that is read of a larger one. The caller names the file
/// in errors.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    decoded(File::open(path)?)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(format!("the file is larger than the limit of {} MiB", FILE_BYTES_MAX >> 20)));
    }
    String::from_utf8(bytes).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        invalid(format!(
            "line {} is not in UTF-8 or UTF-16: save the file as UTF-8",
            line_at(before, before.len())
        ))
    })
}

/// The text of a stream of any length. Bytes that are not valid UTF-8 are passed on.
pub fn decoded<'a>(stream: impl Read + 'a) -> io::Result<impl BufRead + 'a> {
    let (mut beginning, mut rest): (_, Box<dyn Read + 'a>) = split(Box::new(stream))?;
    if beginning.starts_with(GZIP) {
        (beginning, rest) = split(Box::new(Gzip(MultiGzDecoder::new(Cursor::new(beginning).chain(rest)))))?;
    }
    if let Some((_, what)) = OTHER_FORMATS.iter().find(|(magic, _)| beginning.starts_with(magic)) {
        return Err(invalid(format!("the file is {what}: save it as plain text in UTF-8")));
    }
    // Without a byte-order mark, UTF-16 shows in the zero bytes of its first characters.
    let mark: &[u8] = match beginning[..] {
        [1..=127, 0, _, 0, ..] => b"\xff\xfe",
        [0, 1..=127, 0, _, ..] => b"\xfe\xff",
        _ => b"",
    };
    let marked = mark.chain(Cursor::new(beginning)).chain(rest);
    let utf8 = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(marked);
    Ok(BufReader::new(LineEnds { text: utf8, is_after_return: false }))
}

/// The line, from 1, that contains the byte at `offset`.
#[must_use]
pub fn line_at(text: impl AsRef<[u8]>, offset: usize) -> usize {
    text.as_ref().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

/// The first bytes of a stream, and the stream after them.
fn split<'a>(mut stream: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut beginning = Vec::new();
    stream.by_ref().take(BEGINNING_BYTES).read_to_end(&mut beginning)?;
    Ok((beginning, stream))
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

/// Replaces `\r\n` and `\r` by `\n`.
struct LineEnds<R> {
    text: R,
    is_after_return: bool,
}

impl<R: Read> Read for LineEnds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.text.read(buffer)?;
            if read == 0 || (!self.is_after_return && !buffer[..read].contains(&b'\r')) {
                return Ok(read);
            }
            let mut kept = 0;
            for at in 0..read {
                let byte = buffer[at];
                if !(self.is_after_return && byte == b'\n') {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
                self.is_after_return = byte == b'\r';
            }
            // Returning no byte would mean the end of the text.
            if kept > 0 {
                return Ok(kept);
            }
        }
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
