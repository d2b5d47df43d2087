use std::fs;
use std::io::{self, Read, Write};

use flate2::{Compression, write::GzEncoder};
use qlab_input::text::{self, FILE_BYTES_MAX};

const TEXT: &str = "# 5 µs\n\nname = \"a\"\n";

fn read(bytes: &[u8]) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    text::read(file.path()).map_err(|error| error.to_string())
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// A stream that yields one byte at a time, as a slow pipe may.
struct Trickle<'a>(&'a [u8]);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.by_ref().take(1).read(buffer)
    }
}

fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(order).collect()
}

#[test]
fn every_encoding_and_line_end_gives_the_same_text() {
    for saved in [TEXT.to_owned(), TEXT.replace('\n', "\r\n")] {
        let marked = format!("\u{feff}{saved}");
        let (little, big) = (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
        for bytes in [saved.as_bytes(), marked.as_bytes(), &little, &big] {
            for bytes in [bytes, &gzip(bytes)] {
                assert_eq!(read(bytes).as_deref(), Ok(TEXT), "{bytes:?}");
                assert_eq!(io::read_to_string(text::decoded(Trickle(bytes)).unwrap()).unwrap(), saved);
            }
        }
    }
}

#[test]
fn other_files_are_refused_with_the_cause() {
    assert!(read(b"a\n# 5 \xb5s\n").unwrap_err().starts_with("line 2 is not in UTF-8"));
    assert!(read(b"a\r\nb\rc").unwrap_err().starts_with("line 2 has a carriage return"));
    assert!(read(b"PK\x03\x04\x14\0").unwrap_err().contains("office document"));
    assert!(read(&utf16(TEXT, u16::to_le_bytes)).unwrap_err().contains("without a byte-order mark"));
    let compressed = gzip(TEXT.as_bytes());
    assert!(
        read(&compressed[..compressed.len() - 4]).is_err(),
        "a stream that is cut off is not a shorter text"
    );
}

#[test]
fn a_file_beyond_the_limit_is_not_read_to_its_end() {
    assert!(read(&vec![b'#'; FILE_BYTES_MAX as usize]).is_ok());
    // Reading to the end would fail at the zero byte.
    let larger = [vec![b'#'; 2 * FILE_BYTES_MAX as usize], vec![0]].concat();
    assert_eq!(read(&larger).unwrap_err(), "the file is larger than the limit of 1 MiB");
}
