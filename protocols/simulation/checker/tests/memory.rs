//! How much memory it takes to read and to judge a history. This test has a process of its own, because the memory of the whole
//! process is counted.

mod common;
mod unsafe_counting_allocator;

use common::small::{HISTORIES, kinds, origin_of, small_history};
use common::{Load, history_of, random, simulate};
use qlab_checker::Function::{Cas, Delete, Get, Put};
use qlab_checker::{
    FailedCas, Function, History, Method, Model, NEVER_NS, Operation, Options, Values, Verdict, check,
    read_history,
};
use unsafe_counting_allocator::{Counting, peak_bytes};

#[global_allocator]
static COUNTING: Counting = Counting;

const OPERATIONS: usize = 200_000;

/// What an operation may take while its history is judged, the history itself included.
const BYTES_PER_OPERATION_MAX: usize = 250;

/// What a byte of a file may take while it is read: a list of one-digit numbers is the worst.
const BYTES_PER_BYTE_READ_MAX: usize = 100;
/// Buffers and tables that do not depend on the file.
const BYTES_FIXED_MAX: usize = 64 << 10;

/// The peak for each operation of a simulated history of 64 clients, judged by two threads.
fn bytes_per_operation(keys: u64, functions: &[Function], values: Option<u64>, method: Method) -> usize {
    let unique = Load::unique(64, keys, OPERATIONS);
    let load = Load { functions: functions.to_vec(), values, unknown_one_in: 1000, ..unique };
    let mut values = Values::default();
    let operations = simulate(&load, &mut values, &mut random(1));
    let pool = rayon::ThreadPoolBuilder::new().num_threads(2).build().expect("two threads");
    let (report, bytes) = peak_bytes(|| {
        let mut history = History::with_capacity(operations.len());
        *history.values_mut() = values;
        history.extend(&operations);
        pool.install(|| check(&history, Model::Kv, &Options { method, ..Options::default() }))
    });
    assert_eq!(report.map(|report| report.verdict), Ok(Verdict::Valid), "{keys} keys, {functions:?}");
    bytes / OPERATIONS
}

#[expect(clippy::print_stdout, reason = "the figures are worth reading where the limits hold, too")]
fn assert_judged_within_limits() {
    let judged = [
        ("one key", bytes_per_operation(1, &[Get, Put], None, Method::Cheapest)),
        ("10 keys", bytes_per_operation(10, &[Get, Put], None, Method::Cheapest)),
        ("1000 keys", bytes_per_operation(1000, &[Get, Put], None, Method::Cheapest)),
        ("10 keys by search", bytes_per_operation(10, &[Get, Put], None, Method::Search)),
        (
            "10 keys of few values",
            bytes_per_operation(10, &[Get, Put, Cas, Delete], Some(16), Method::Cheapest),
        ),
    ];
    println!("bytes for each operation: {judged:?}");
    assert!(judged.iter().all(|(_, bytes)| *bytes <= BYTES_PER_OPERATION_MAX), "{judged:?}");
}

fn assert_read_within_limits(file: &[u8]) {
    let (read, bytes) =
        peak_bytes(|| read_history(file, FailedCas::Differed).map(|history| history.operations().len()));
    let bytes_max = BYTES_FIXED_MAX + BYTES_PER_BYTE_READ_MAX * file.len();
    assert!(bytes <= bytes_max, "{bytes} for {} bytes of file: {read:?}", file.len());
}

fn event(process: usize, value: &str, time: usize) -> String {
    format!(r#"{{"process":{process},"type":"invoke","f":"put","value":{value},"time":{time}}}"#) + "\n"
}

/// Every small history, of each kind, is judged in few steps and less than 200 MB.
fn assert_small_histories_are_cheap() {
    for (kind, seed) in kinds().iter().flat_map(|kind| (0..HISTORIES).map(move |seed| (kind, seed))) {
        let history = small_history(kind, origin_of(seed), &mut random(seed));
        let options = Options { search_steps_per_key_max: 100_000, ..kind.options(&history) };
        let (report, bytes) = peak_bytes(|| check(&history, kind.model, &options));
        let is_decided = report.is_ok_and(|report| report.verdict != Verdict::Unknown);
        assert!(is_decided && bytes < 200_000_000, "{}, seed {seed}: {bytes} bytes", kind.name);
    }
}

/// Many clients that write few values to one key, with many unknown outcomes, and one read too many of an old value.
fn assert_search_is_bounded() {
    let load = Load { values: Some(5), unknown_one_in: 3, ..Load::unique(32, 1, 100_000) };
    let mut values = Values::default();
    let mut operations = simulate(&load, &mut values, &mut random(1));
    operations.extend([40, 41].map(|process| Operation::put(process, 0, 7).during(0, 5)));
    let options = Options { search_memory_bytes_max: 50_000_000, ..Options::default() };
    for (end_ns, expected) in [(5, Verdict::Valid), (NEVER_NS - 1, Verdict::Invalid)] {
        operations.push(Operation::get(42, 0, 7).during(end_ns, end_ns));
        let history = history_of(&operations, &values);
        let (report, bytes) = peak_bytes(|| check(&history, Model::Kv, &options));
        assert_eq!(report.map(|report| report.verdict), Ok(expected));
        assert!(bytes < 50_000_000 + 100_000 * BYTES_PER_OPERATION_MAX, "{bytes}");
    }
}

#[test]
fn memory_is_bounded_by_the_operations_judged_and_by_the_bytes_read() {
    assert_judged_within_limits();
    assert_small_histories_are_cheap();
    assert_search_is_bounded();
    let list = |elements: usize| format!("[{}]", vec!["1"; elements].join(","));
    let lists: String = (0..400).map(|line| event(line, &list(line), line)).collect();
    let different: String = (0..20_000).map(|line| event(line, &format!("\"{line}\""), line)).collect();
    let files =
        [event(0, &list(200_000), 0), lists, different, "[".repeat(300_000), "{\"a\":".repeat(50_000)];
    files.iter().for_each(|file| assert_read_within_limits(file.as_bytes()));
}
