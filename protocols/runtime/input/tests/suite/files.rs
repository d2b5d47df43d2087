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

#[test]
fn every_encoding_and_line_end_gives_the_same_text() {
    for (mark, line_end) in
        ["", "\u{feff}"].into_iter().flat_map(|mark| ["\n", "\r\n", "\r"].map(|end| (mark, end)))
    {
        let saved = mark.to_owned() + &TEXT.replace('\n', line_end);
        let utf16 = |order: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(order).collect::<Vec<u8>>();
        for bytes in [saved.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(read(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
            assert_eq!(read(&gzip(&bytes)).as_deref(), Ok(TEXT), "{bytes:?}");
            assert_eq!(io::read_to_string(text::decoded(Trickle(&bytes)).unwrap()).unwrap(), TEXT);
        }
    }
}

#[test]
fn other_files_are_refused_with_the_cause() {
    assert!(read(b"a\n# 5 \xb5s\n").unwrap_err().starts_with("line 2 is not in UTF-8"));
    assert!(read(b"PK\x03\x04....").unwrap_err().contains("office document"));
    let compressed = gzip(TEXT.as_bytes());
    assert!(
        read(&compressed[..compressed.len() - 4]).is_err(),
        "a stream that is cut off is not a shorter text"
    );
}

#[test]
fn a_file_beyond_the_limit_is_not_read_to_its_end() {
    assert!(read(&vec![b'#'; FILE_BYTES_MAX as usize]).is_ok());
    let endless = text::read("/dev/zero".as_ref()).unwrap_err().to_string();
    assert_eq!(endless, "the file is larger than the limit of 1 MiB");
}
