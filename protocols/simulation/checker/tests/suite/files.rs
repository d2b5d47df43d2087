//! History files: which ones are refused, with which error, and which operations are read from the others.

use proptest::prelude::*;
use qlab_checker::{
    FailedCas, Function, History, HistoryError, Method, Model, NO_KEY, Operation, Outcome, Verdict,
    read_history, write_json_lines,
};

use crate::common::small::{Origin, kinds, small_history};
use crate::common::{random, verdict};

/// A put that completes at time 2.
const DONE: &str = r#"{"process": 1, "type": "invoke", "f": "put", "key": "k", "value": "a", "time": 1}
{"process": 1, "type": "ok", "f": "put", "key": "k", "value": "a", "time": 2}
"#;

fn read(file: &[u8]) -> Result<History, HistoryError> {
    read_history(file, FailedCas::Differed)
}

fn refusal(text: &str) -> HistoryError {
    read(text.as_bytes()).expect_err("the file should be refused")
}

/// Expects the line after [`DONE`] to be refused with these words.
fn assert_refused(line: &str, words: &str) {
    let error = refusal(&format!("{DONE}{line}"));
    assert_eq!(error.line, 3, "{error}");
    assert!(error.reason.contains(words), "{error}");
}

fn event(kind: &str, function: &str, value: &str, time: u64) -> String {
    format!(
        r#"{{"process": 1, "type": "{kind}", "f": "{function}", "key": "k", "value": {value}, "time": {time}}}"#
    )
}

#[test]
fn invalid_events_are_refused() {
    assert_refused("{", "the file ends within this event");
    assert_refused("nonsense", "\"nonsense\" is not an event");
    assert_refused("{\"process\": 1, \"process\": 2}", "invalid event: the field process occurs twice");
    assert_refused("{\"process\"}", "the field process has no value; an event looks like {");
    assert_refused(r#"{"type": "invoke", "f": "get", "time": 3}"#, "the event has no field process");
    assert_refused(r#"{"process": 1, "type": "invoke", "f": "get"}"#, "the event has no time");
    assert_refused(
        r#"{"process": -1, "type": "invoke", "f": "get", "time": 3}"#,
        "the process -1 is neither",
    );
    assert_refused(&event("begin", "get", "null", 3), "there is no type \"begin\"; choose invoke, ok");
    assert_refused(&event("invoke", "got", "null", 3), "there is no function \"got\"; choose get, put");
    assert_refused("[", "the file ends within the list that began in line 3");
}

#[test]
fn events_that_contradict_earlier_events_are_refused() {
    assert_refused(&event("invoke", "get", "null", 1), "the time of process 1 goes back from 2 to 1");
    assert_refused(&event("invoke", "get", "null", u64::MAX), "expected nanoseconds from 0 to");
    assert_refused(&event("ok", "get", "null", 3), "has none open; its invoke event is missing");
    let get = event("invoke", "get", "null", 3);
    let overlapping = refusal(&format!("{DONE}{get}\n{get}"));
    assert_eq!(overlapping.line, 4);
    assert!(overlapping.reason.contains("its operation of time 3 is open"), "{overlapping}");
    let other = refusal(&format!("{DONE}{get}\n{}", event("ok", "put", "1", 4)));
    assert!(
        other.reason.contains("has a get of key \"k\" open, but this event completes another"),
        "{other}"
    );
    let changed =
        refusal(&format!("{DONE}{}\n{}", event("invoke", "put", "1", 3), event("ok", "put", "2", 4)));
    assert!(changed.reason.contains("the put was invoked with 1"), "{changed}");
}

#[test]
fn values_that_do_not_fit_their_function_are_refused() {
    assert_refused(&event("invoke", "delete", "1", 3), "the value of delete must be null");
    assert_refused(&event("invoke", "acquire", "1", 3), "the value of acquire must be null");
    assert_refused(
        &event("invoke", "add", "null", 3),
        "the value of add cannot be null: expected the value to add",
    );
    assert_refused(&event("invoke", "cas", "[1]", 3), "the value of cas must be a pair [expected, new]");
    assert_refused(&event("invoke", "append", "null", 3), "cannot be null");
    assert_refused(&event("invoke", "put", "{}", 3), "a value is a string, a number");
    assert_refused(&event("invoke", "put", "[[1]]", 3), "a list holds strings, numbers");
    assert_refused(
        r#"{"process": 1, "type": "invoke", "f": "get", "key": true, "time": 3}"#,
        "neither a string nor",
    );
}

#[test]
fn outcomes_follow_from_the_types_of_events() {
    let lines = [
        event("invoke", "cas", "[null, 1.5]", 3),
        event("fail", "cas", "null", 4),
        event("invoke", "put", "7", 5),
        event("fail", "put", "7", 6),
        event("invoke", "delete", "null", 6),
        event("fail", "delete", "null", 6),
        event("invoke", "put", "8", 7),
        event("info", "put", "null", 8),
        event("invoke", "get", "null", 9),
        event("ok", "get", "true", 9),
        r#"{"process": 2, "type": "invoke", "f": "read", "time": 9, "index": 5}"#.to_owned(),
        String::new(),
    ];
    let history = read(format!("{DONE}{}", lines.join("\n")).as_bytes()).unwrap();
    let read: Vec<_> = history.operations().iter().map(|o| (o.function, o.outcome, o.invoke_ns)).collect();
    let expected = [
        (Function::Put, Outcome::Ok, 1),
        (Function::Cas, Outcome::Fail, 3),
        (Function::Put, Outcome::Fail, 5),
        (Function::Put, Outcome::Unknown, 7),
        (Function::Get, Outcome::Ok, 9),
        (Function::Get, Outcome::Unknown, 9),
    ];
    assert_eq!(read, expected);
    let value = |operation: &Operation| history.values().value(operation.value).to_string();
    let values: Vec<String> = history.operations().iter().map(value).collect();
    assert_eq!(values, ["\"a\"", "1.5", "7", "8", "true", "null"]);
    assert_eq!(history.operations()[5].key, NO_KEY);
}

/// The operations of a file, each as a line of text.
fn operations(file: &str) -> Vec<String> {
    let history = read(file.as_bytes()).unwrap_or_else(|error| panic!("{error} in {file}"));
    let value = |id| history.values().value(id);
    let words = |operation: &Operation| {
        let Operation { process, function, outcome, key, invoke_ns, complete_ns, .. } = *operation;
        let end = if operation.is_unknown() { String::new() } else { complete_ns.to_string() };
        let (name, value) = (function.name(), value(operation.value));
        format!(
            "{process} {name} {} {value} {} {invoke_ns}..{end}",
            history.values().value(key),
            outcome.name()
        )
    };
    history.operations().iter().map(words).collect()
}

#[test]
fn jepsen_histories_are_read_with_keys_and_without_nemesis_events() {
    let file = "\
{:type :info, :f :start, :process :nemesis, :time 5, :value {:isolated #{\"n1\"}}}
{:type :invoke, :f :write, :value [3 7], :process 0, :time 10, :index 1}
#jepsen.history.Op{:index 2, :time 9, :type :invoke, :process 1, :f :read, :value [\"b\" nil]}
{:type :ok, :f :write, :value [3 7], :process 0, :time 12, :index 3}
{:type :ok, :f :read, :value [\"b\" nil], :process 1, :time 13, :error [:none {:a 1}]}
{:type :invoke, :f :cas, :value [3 [7 8]], :process 1, :time 14}
{:type :info, :f :cas, :value nil, :process 1, :time 15, :error :timeout}
";
    let expected = ["0 put 3 7 ok 10..12", "1 get \"b\" null ok 9..13", "1 cas 3 8 info 14.."];
    assert_eq!(operations(file), expected);
    let in_a_list = format!("[{file}]");
    assert_eq!(operations(&in_a_list), expected);
}

#[test]
fn events_without_time_are_in_real_time_order() {
    let file = "\
[{:process 4, :type :invoke, :f :write, :value 2}
 {:process 4, :type :ok, :f :write, :value 2}
 ; the value that it will read
 {:process 14, :type :invoke, :f :read, :value 2} {:process 14 :type :ok :f :read :value 2}]";
    assert_eq!(operations(file), ["4 put null 2 ok 1..2", "14 get null 2 ok 3..4"]);
    let with_time = format!("{file}\n{{:process 4, :type :invoke, :f :read, :time 7}}");
    assert!(refusal(&with_time).reason.contains("the event has a time, but the first event has none"));
}

#[test]
fn events_in_a_json_array_may_be_in_any_order() {
    let file = r#"[{"type":"invoke","f":"acquire","process":1,"time":30,"index":0},{"type":"fail","f":"acquire",
"process":1,"time":40,"error":"held"},{"type":"invoke","f":"release","process":2,"time":20},
{"type":"info","f":"start","process":"nemesis","time":25}]"#;
    assert_eq!(operations(file), ["2 release null null info 20.."]);
}

#[test]
fn a_value_without_a_key_is_refused_if_the_first_value_had_one() {
    let error = refusal(
        "{:process 1 :type :invoke :f :write :value [1 2]}\n{:process 2 :type :invoke :f :read :value 3}",
    );
    assert_eq!(error.line, 2);
    assert!(error.reason.contains("the value 3 is not a pair [key, value]"), "{error}");
}

#[test]
fn a_failed_cas_is_read_as_the_caller_specifies() {
    let lines = [event("invoke", "cas", "[1, 2]", 3), event("fail", "cas", "null", 4)].join("\n");
    let read = |failed_cas| read_history(lines.as_bytes(), failed_cas).unwrap().operations().len();
    assert_eq!([FailedCas::Differed, FailedCas::NotDone].map(read), [1, 0]);
}

#[test]
fn numbers_are_compared_digit_by_digit() {
    let judge = |written: &str, read: &str| {
        let lines = [event("invoke", "put", written, 3), event("ok", "put", written, 4)];
        let reads = [event("invoke", "get", "null", 5), event("ok", "get", read, 6)];
        let history = self::read([lines, reads].concat().join("\n").as_bytes()).unwrap();
        verdict(&history, Model::Register, Method::Cheapest)
    };
    for (written, read) in [
        ("18446744073709551616", "18446744073709551617"),
        ("-9223372036854775809", "-9223372036854775810"),
        ("0.12345678901234567890", "0.12345678901234567891"),
        ("1e400", "1e401"),
        ("1", "1.0"),
    ] {
        assert_eq!(judge(written, read), Verdict::Invalid, "{written} and {read}");
        assert_eq!(judge(written, written), Verdict::Valid, "{written}");
    }
    assert_eq!(judge("1.5", "15e-1"), Verdict::Valid);
}

#[test]
fn a_file_is_judged_to_its_last_line() {
    let stale = format!("{DONE}{}\n{}\n", event("invoke", "get", "null", 3), event("ok", "get", "null", 4));
    let history = read(stale.as_bytes()).unwrap();
    assert_eq!(verdict(&history, Model::Kv, Method::Cheapest), Verdict::Invalid);
}

/// The sorted operations, with only the fields that a file contains: it does not contain the value of a get of unknown outcome.
fn in_words(history: &History) -> Vec<(u32, u64, u64, String)> {
    let words = |operation: &Operation| {
        let known = !(operation.function == Function::Get && operation.is_unknown());
        let value = |id| history.values().value(id);
        let Operation { process, invoke_ns, complete_ns, key, function, outcome, .. } = *operation;
        let values = known.then(|| (value(operation.expected), value(operation.value)));
        (process, invoke_ns, complete_ns, format!("{function:?} {outcome:?} {} {values:?}", value(key)))
    };
    let mut words: Vec<_> = history.operations().iter().map(words).collect();
    words.sort();
    words
}

fn written(history: &History) -> Vec<u8> {
    let mut file = Vec::new();
    write_json_lines(history, &mut file).expect("writing to a vector does not fail");
    file
}

#[test]
fn written_histories_are_read_unchanged() {
    for (seed, kind) in (0..200).flat_map(|seed| kinds().into_iter().map(move |kind| (seed, kind))) {
        let origin = if seed % 2 == 0 { Origin::Correct } else { Origin::Random };
        let history = small_history(&kind, origin, &mut random(seed));
        let file = written(&history);
        let again = read(&file[..]).unwrap_or_else(|error| panic!("{}, {seed}: {error}", kind.name));
        assert_eq!(in_words(&again), in_words(&history), "{}, {seed}", kind.name);
        assert_eq!(written(&again), file, "{}, {seed}", kind.name);
    }
}

/// Fragments that form nearly valid events when they are joined.
fn piece() -> impl Strategy<Value = String> {
    let pieces = [
        "{",
        "}",
        "[",
        "]",
        ",",
        ":",
        "\n",
        "null",
        "1",
        "-1",
        "1e400",
        "\"process\":1",
        "\"type\":\"invoke\"",
        "\"type\":\"ok\"",
        "\"f\":\"get\"",
        "\"f\":\"cas\"",
        "\"key\":\"k\"",
        "\"value\":[1,2]",
        "\"time\":5",
        ":process 1",
        ":value [1 nil]",
        "#_",
        "; ",
        "\\u0000",
        "{\"process\":1,\"type\":\"invoke\",\"f\":\"get\",\"time\":5}\n",
    ];
    proptest::sample::select(pieces.map(str::to_owned).to_vec())
}

/// A change to the bytes of a file. Positions are fractions of the file's length, or of its number of lines.
#[derive(Clone, Debug)]
enum Change {
    Replace(f64, u8),
    Remove(f64, usize),
    Insert(f64, String),
    SwapLines(f64, f64),
    Repeat(f64, usize),
}

fn change() -> impl Strategy<Value = Change> {
    let place = || 0.0..1.0;
    prop_oneof![
        (place(), any::<u8>()).prop_map(|(at, byte)| Change::Replace(at, byte)),
        (place(), 1..40usize).prop_map(|(at, bytes)| Change::Remove(at, bytes)),
        (place(), piece()).prop_map(|(at, piece)| Change::Insert(at, piece)),
        (place(), place()).prop_map(|(one, other)| Change::SwapLines(one, other)),
        (place(), 1..200usize).prop_map(|(at, bytes)| Change::Repeat(at, bytes)),
    ]
}

impl Change {
    fn make(&self, file: &mut Vec<u8>) {
        let length = file.len();
        let place = |share: f64| (share * length as f64) as usize;
        match self {
            _ if length == 0 => {}
            Change::Replace(at, byte) => file[place(*at)] = *byte,
            Change::Remove(at, bytes) => _ = file.drain(place(*at)..length.min(place(*at) + bytes)),
            Change::Insert(at, piece) => _ = file.splice(place(*at)..place(*at), piece.bytes()),
            Change::Repeat(at, bytes) => file.extend_from_within(place(*at)..length.min(place(*at) + bytes)),
            Change::SwapLines(one, other) => {
                let mut lines: Vec<&[u8]> = file.split(|byte| *byte == b'\n').collect();
                let line = |share: f64| (share * lines.len() as f64) as usize;
                let (one, other) = (line(*one), line(*other));
                lines.swap(one, other);
                *file = lines.join(&b'\n');
            }
        }
    }
}

/// Checks that a file is either read or refused. Operations that were read must stay equal when they are written and read again.
/// An error must name a line of the file.
fn assert_read_or_refused(file: &[u8]) {
    match read(file) {
        Ok(history) => {
            let again = written(&history);
            let history_again = read(&again[..]).expect("a written history can be read");
            // JSON has no keywords: they are written as strings.
            let mut expected = in_words(&history);
            expected.iter_mut().for_each(|(.., words)| *words = words.replace("Keyword(\"", "Text(\":"));
            expected.sort();
            assert_eq!(in_words(&history_again), expected);
        }
        Err(error) => {
            let lines = file.split(|byte| b"\r\n".contains(byte)).count() as u64;
            assert!((1..=lines).contains(&error.line), "{error} of {lines}");
            assert!(!error.reason.is_empty());
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        assert_read_or_refused(&bytes);
    }

    #[test]
    fn almost_events_are_read_or_refused(pieces in prop::collection::vec(piece(), 0..40)) {
        assert_read_or_refused(pieces.concat().as_bytes());
    }

    #[test]
    fn changed_histories_are_read_or_refused(
        seed in any::<u64>(),
        kind in 0..kinds().len(),
        changes in prop::collection::vec(change(), 1..4),
    ) {
        let mut file = written(&small_history(&kinds()[kind], Origin::Correct, &mut random(seed)));
        changes.iter().for_each(|change| change.make(&mut file));
        assert_read_or_refused(&file);
    }
}
