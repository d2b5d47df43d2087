//! Every reader of text files, with every form in which a file may be saved. A file is read correctly or refused with the cause.

use std::fs;
use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::{in_repository, qlab_in, temp_dir};

/// Both keys become the same one if a reader replaces the bytes that it cannot decode. The history is then invalid.
const HISTORY: &str = r#"{"process": 0, "type": "invoke", "f": "put", "key": "é", "value": 1}
{"process": 0, "type": "ok", "f": "put", "key": "é", "value": 1}
{"process": 0, "type": "invoke", "f": "get", "key": "è", "value": null}
{"process": 0, "type": "ok", "f": "get", "key": "è", "value": null}
"#;
const ROWS: &str =
    "0\t:invoke\t:write\t\"é\"\n0\t:ok\t:write\t\"é\"\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t\"è\"\n";
const CELLS: &str =
    "bench/tests/samples/runs/requests/ae4ed6939ce2/20261225T022608Z-365da005-fe4ddb/cells.csv";

/// The name of a file, its text, and a command whose output depends on it. Each text has a character outside ASCII. Where a comment
/// comes first, a reader that missed the line ends would take the whole file for that comment.
fn readers() -> Vec<(&'static str, String, &'static str)> {
    let stored = |path| fs::read_to_string(in_repository(path)).unwrap();
    let cells = stored(CELLS).replace("clients/", "cliénts/");
    let costs = stored("bench/tests/releases/later/costs.csv").replace(",raft,", ",räft,");
    let sites = "run --dry-run --json --replicas 2 --sites a+b --distances";
    vec![
        (
            "plan.toml",
            "# µs\nname = \"p\"\n[[cell]]\nname = \"c\"\nkeys = 77\n".into(),
            "run --dry-run --json",
        ),
        (
            "hosts.txt",
            "# µs\nleft\nright\n".into(),
            "run --dry-run --json --replicas 2 --system raft --hosts",
        ),
        (
            "hosts.toml",
            "# µs\n[[host]]\nname = \"left\"\n[[host]]\nname = \"right\"\n".into(),
            "run --dry-run --json --replicas 2 --system raft --hosts",
        ),
        (
            "cluster.toml",
            "# µs\nround_trip = \"70µs\"\n".into(),
            "predict --dry-run --json --system raft --cluster",
        ),
        ("distances.toml", "# µs\na = { b = 10 }\n".into(), sites),
        ("distances.csv", "région,a,b\na,0,10\nb,10,0\n".into(), sites),
        (
            "mix.properties",
            "# µs\nrecordcount=77\nreadproportion=0.25\nupdateproportion=0.75\n".into(),
            "run --dry-run --json --system raft --workload",
        ),
        ("history.jsonl", HISTORY.into(), "check --model kv"),
        ("history.txt", ROWS.into(), "check --model register"),
        ("table.csv", cells, "compare --json --margin 300% table.csv"),
        ("costs.csv", costs, "compare --json --costs costs.csv"),
    ]
}

fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(order).collect()
}

fn utf32(text: &str, order: fn(u32) -> [u8; 4]) -> Vec<u8> {
    text.chars().map(u32::from).flat_map(order).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// The name of each form and the bytes of the text in it. Forms that may be refused have a part of the refusal.
fn forms(text: &str) -> Vec<(&'static str, Vec<u8>, Option<&'static str>)> {
    let marked = format!("\u{feff}{text}");
    let windows = utf16(&marked.replace('\n', "\r\n"), u16::to_le_bytes);
    let latin = text.chars().map(|character| u8::try_from(character).unwrap()).collect();
    let zip = [b"PK\x03\x04\x14\0\0\0\0\0", text.as_bytes()].concat();
    vec![
        ("UTF-8 with a mark", marked.clone().into_bytes(), None),
        ("CRLF", text.replace('\n', "\r\n").into_bytes(), None),
        ("UTF-16BE with a mark", utf16(&marked, u16::to_be_bytes), None),
        ("gzip", gzip(text.as_bytes()), None),
        ("gzip of UTF-16LE with CRLF", gzip(&windows), None),
        ("UTF-16LE with CRLF", windows, None),
        ("UTF-16LE without a mark", utf16(text, u16::to_le_bytes), Some("without a byte-order mark")),
        ("UTF-16BE without a mark", utf16(text, u16::to_be_bytes), Some("without a byte-order mark")),
        ("UTF-32LE", utf32(&marked, u32::to_le_bytes), Some("UTF-32")),
        ("UTF-32BE", utf32(&marked, u32::to_be_bytes), Some("UTF-32")),
        ("Latin-1", latin, Some("UTF-8")),
        ("CR", text.replace('\n', "\r").into_bytes(), Some("carriage return")),
        ("zip", zip, Some("archives")),
    ]
}

#[test]
fn every_reader_reads_each_form_of_a_file_correctly_or_names_the_cause() {
    for (name, text, command) in readers() {
        let dir = temp_dir();
        let read = |bytes: &[u8]| {
            fs::write(dir.path().join(name), bytes).unwrap();
            qlab_in(dir.path(), &format!("{command} ./{name}"))
        };
        let plain = read(text.as_bytes());
        assert!(
            !text.is_ascii() && matches!(plain.code, Some(0 | 1)) && !plain.stdout.is_empty(),
            "{name}: {plain}"
        );
        for (form, bytes, cause) in forms(&text) {
            let ended = read(&bytes);
            let is_read = (ended.code, &ended.stdout) == (plain.code, &plain.stdout);
            let names_cause =
                cause.is_some_and(|cause| ended.stderr.contains(cause)) && ended.stderr.contains(name);
            assert!(is_read || ended.code != Some(0) && names_cause, "{name} as {form}: {ended}");
        }
    }
}
