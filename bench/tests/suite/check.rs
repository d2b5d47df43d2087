//! `qlab check` from outside: verdicts, exit codes, and errors for invalid input.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::{End, Ended, list, program, temp_dir};

const VALID: &str = r#"{"process": 1, "type": "invoke", "f": "put", "key": "k", "value": 1, "time": 10}
{"process": 2, "type": "invoke", "f": "get", "key": "k", "value": null, "time": 12}
{"process": 1, "type": "ok", "f": "put", "key": "k", "value": 1, "time": 20}
{"process": 2, "type": "ok", "f": "get", "key": "k", "value": 1, "time": 22}
{"process": 3, "type": "invoke", "f": "put", "key": "k", "value": 2, "time": 30}
"#;

/// A read that misses an acknowledged write, and valid operations on another key.
const INVALID: &str = r#"{"process": 1, "type": "invoke", "f": "put", "key": "k", "value": 1, "time": 10}
{"process": 2, "type": "invoke", "f": "put", "key": "other", "value": 5, "time": 11}
{"process": 1, "type": "ok", "f": "put", "key": "k", "value": 1, "time": 20}
{"process": 2, "type": "ok", "f": "put", "key": "other", "value": 5, "time": 21}
{"process": 3, "type": "invoke", "f": "get", "key": "k", "value": null, "time": 30}
{"process": 3, "type": "ok", "f": "get", "key": "k", "value": null, "time": 40}
"#;

fn check(arguments: &[&str], input: &str) -> Ended {
    let mut child = program("check").args(arguments).stdin(Stdio::piped()).spawn().unwrap();
    // The program may refuse its arguments without reading its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.end()
}

fn check_file(history: &str, arguments: &[&str]) -> Ended {
    let folder = temp_dir();
    let file = folder.path().join("history.jsonl");
    fs::write(&file, history).unwrap();
    check(&[&[path(&file)], arguments].concat(), "")
}

fn path(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Expects exit code 2 and no verdict.
#[track_caller]
fn refused(ended: Ended) -> Ended {
    assert_eq!(ended.stdout, "");
    ended.exits(2)
}

#[test]
fn a_valid_history_gives_exit_code_0() {
    let text = check_file(VALID, &[]).exits(0).stdout;
    assert!(text.starts_with("valid: 3 operations judged, 1 of unknown outcome"), "{text}");
}

#[test]
fn an_invalid_history_gives_exit_code_1_and_a_witness() {
    let text = check_file(INVALID, &[]).exits(1).stdout;
    assert!(text.starts_with("INVALID: 3 operations judged"), "{text}");
    assert!(text.contains("key \"k\": no legal order exists for\n  process 1"), "{text}");
    assert!(!text.contains("other"), "a witness is of one key: {text}");
}

#[test]
fn json_output_contains_verdict_operations_and_witness() {
    let valid = check_file(VALID, &["--json"]).json();
    assert_eq!(
        (&valid["verdict"], &valid["operations"], &valid["witness"]),
        (&json!("valid"), &json!(3), &json!([]))
    );
    let invalid = check_file(INVALID, &["--json"]).exits(1).json();
    assert_eq!(invalid["verdict"], "invalid");
    let witness = list(&invalid["witness"]);
    assert!(!witness.is_empty() && witness.iter().all(|operation| operation["key"] == "k"), "{invalid}");
}

#[test]
fn the_page_has_a_drawing_only_for_an_invalid_history() {
    let folder = temp_dir();
    let out = folder.path().join("out.html");
    let page = |history| {
        let output = check_file(history, &["--html", path(&out)]);
        assert!(matches!(output.code, Some(0 | 1)), "{output}");
        fs::read_to_string(&out).unwrap()
    };
    let invalid = page(INVALID);
    assert!(invalid.starts_with("<!DOCTYPE html>") && invalid.contains("<svg"), "{invalid}");
    assert!(invalid.contains("Process 3, 30..40 ns: it read null, but could have read 1 only."), "{invalid}");
    let valid = page(VALID);
    assert!(valid.contains("<p>valid: 3 operations judged") && !valid.contains("<svg"), "{valid}");
}

#[test]
fn the_page_never_overwrites_a_history() {
    let folder = temp_dir();
    let [file, link] = ["history.jsonl", "link"].map(|name| folder.path().join(name));
    fs::write(&file, INVALID).unwrap();
    std::os::unix::fs::symlink(&file, &link).unwrap();
    for page in [&file, &link] {
        let output = check(&[path(&file), "--html", path(page)], "");
        refused(output).says("which the page would overwrite; name another file");
        assert_eq!(fs::read_to_string(&file).unwrap(), INVALID);
    }
    let output = check(&["-", "--html", "/no/such/folder/out.html"], VALID);
    refused(output).says("--html /no/such/folder/out.html: No such file");
}

#[test]
fn the_page_replaces_only_an_earlier_page_or_an_empty_file() {
    let folder = temp_dir();
    let [file, link] = ["file", "link"].map(|name| folder.path().join(name));
    std::os::unix::fs::symlink(&file, &link).unwrap();
    // With `--html *.jsonl`, the first history becomes the page.
    for content in [INVALID, "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<title>Mine</title>"] {
        fs::write(&file, content).unwrap();
        for page in [&file, &link] {
            let output = check(&["--html", path(page), "-"], VALID);
            assert_eq!(fs::read_to_string(&file).unwrap(), content);
            refused(output).says("is not a page of qlab check; name another file");
        }
    }
    fs::write(&file, "").unwrap();
    for page in [path(&file), path(&link), "/dev/null", "/dev/stdout"] {
        assert_eq!(check(&["--html", page, "-"], VALID).code, Some(0), "{page}");
    }
}

#[test]
fn histories_are_checked_separately_and_the_worst_determines_the_exit_code() {
    let folder = temp_dir();
    let names = ["valid", "invalid", "unknown", "missing"].map(|name| folder.path().join(name));
    // Each value was written twice, so the verdict needs a search.
    let done = |process, f, value| [(process, "invoke", f, json!(value)), (process, "ok", f, json!(value))];
    let written = [done(1, "put", 1), done(1, "put", 2), done(1, "put", 1), done(1, "get", 1)].concat();
    for (name, text) in names.iter().zip([VALID, INVALID, &events(&written)]) {
        fs::write(name, text).unwrap();
    }
    let [valid, invalid, unknown, missing] = names.each_ref().map(|name| path(name));
    let code = |files: &[&str]| check(&[files, &["--budget", "1"]].concat(), "").code;
    assert_eq!(code(&[valid, valid]), Some(0));
    assert_eq!(code(&[valid, unknown]), Some(3));
    assert_eq!(code(&[unknown, missing, valid]), Some(2));
    assert_eq!(code(&[invalid, missing, unknown]), Some(1));
    let text = check(&[valid, invalid], "").stdout;
    assert!(
        text.starts_with(&format!("{valid}: valid: ")) && text.contains(&format!("\n{invalid}: INVALID: "))
    );
}

/// A history of Jepsen for a register whose initial value is 0.
const JEPSEN: &str = "\
{:type :info, :f :start, :value nil, :process :nemesis, :time 1, :index 0}
{:type :invoke, :f :cas, :value [7 [0 1]], :process 0, :time 2, :index 1}
{:type :fail, :f :cas, :value [7 [0 1]], :process 0, :time 3, :index 2}
{:type :invoke, :f :read, :value [7 nil], :process 1, :time 4, :index 3}
{:type :ok, :f :read, :value [7 0], :process 1, :time 5, :index 4}
";

#[test]
fn a_history_of_jepsen_needs_the_flags_initial_and_failed_cas() {
    let code = |flags: &[&str]| check(&[&["-", "--model", "cas-register"], flags].concat(), JEPSEN).code;
    assert_eq!(code(&["--initial", "0", "--failed-cas", "not-done"]), Some(0));
    assert_eq!(code(&["--failed-cas", "not-done"]), Some(1), "no operation wrote 0");
    assert_eq!(code(&["--initial", "0"]), Some(1), "the failed cas expected the value that the register had");
    check(&["-", "--model", "cas-register", "--initial", "0"], JEPSEN).prints("(--failed-cas not-done)\n");
    refused(check(&["-", "--model", "set", "--initial", "0"], VALID)).says("has no initial value");
    refused(check(&["-", "--initial", "word"], VALID)).says("write a string in quotes");
}

#[test]
fn a_verdict_that_depends_on_a_failed_cas_says_so_in_text_json_and_page() {
    let refused = JEPSEN.replace(":index 2", ":error :no-leader");
    let folder = temp_dir();
    let page = folder.path().join("page.html");
    for (history, flags, code, other, advice) in [
        (JEPSEN, &[][..], 1, "valid", "(--failed-cas not-done)"),
        (JEPSEN, &["--failed-cas", "not-done"], 0, "invalid", "(--failed-cas differed)"),
        (&refused, &[], 0, "invalid", "(--mismatch-error TEXT, for errors such as :no-leader)"),
        (&refused, &["--mismatch-error", "leader"], 1, "valid", "(--failed-cas not-done)"),
    ] {
        let run = |more: &[&str]| check(&[&["-", "--initial", "0"], flags, more].concat(), history);
        let output = run(&["--html", path(&page)]).exits(code);
        let remark = output.stdout.lines().nth(1).unwrap();
        assert!(
            remark.starts_with("the verdict depends on what a failed cas means") && remark.ends_with(advice),
            "{remark}"
        );
        assert!(fs::read_to_string(&page).unwrap().contains(remark));
        let json = run(&["--json"]).json();
        let said = [&json["depends_on_failed_cas"], &json["other_verdict"], &json["remarks"]];
        assert_eq!(said, [&json!(true), &json!(other), &json!([remark])]);
    }
    let json = check(&["-", "--json"], VALID).json();
    assert_eq!([&json["depends_on_failed_cas"], &json["succeeded"]], [&json!(false), &json!(2)]);
}

#[test]
fn misnamed_fields_are_refused_until_flags_explain_them() {
    let history = INVALID.replace("\"time\"", "\"at\"").replace("\"key\"", "\"name\"");
    let output = check(&["-"], &history);
    refused(output).says("line 1: the event has no field key or time, but has the unknown fields name, at");
    check(&["-", "--field", "key=name,time=at"], &history).exits(1);
    check(&["-", "--field", "key=name", "--ignore-field", "at"], &history).exits(1);
    refused(check(&["-", "--field", "at=time"], &history)).says("expected FIELD=NAME");
}

#[test]
fn a_history_without_an_ok_gives_exit_code_3_and_an_empty_one_2() {
    for kind in ["fail", "info"] {
        check(&["-"], &VALID.replace("\"ok\"", &format!("\"{kind}\"")))
            .exits(3)
            .prints("\nno operation ended in ok");
    }
    refused(check(&["-"], "[]")).says("the history contains no operation");
}

#[test]
fn a_dash_reads_standard_input() {
    check(&["-"], VALID).exits(0);
    check(&["-", "--model", "register"], INVALID).exits(1);
    assert!(refused(check(&["-"], "nonsense\n")).stderr.starts_with("qlab: standard input: line 1: "));
}

#[test]
fn errors_for_invalid_lines_name_the_file_the_line_and_the_reason() {
    let torn = VALID.replace(r#""type": "ok", "f": "get""#, r#""type": "okay", "f": "get""#);
    refused(check_file(&torn, &[])).says("history.jsonl: line 4: ").says("okay");
}

#[test]
fn histories_that_cannot_be_checked_give_exit_code_2() {
    let output = check(&["no/such/history.jsonl"], "");
    refused(output).says("no/such/history.jsonl: No such file");
    let deletes = r#"{"process": 1, "type": "invoke", "f": "delete", "key": "k", "value": null, "time": 1}"#;
    let output = check_file(deletes, &["--model", "register"]);
    refused(output).says("the model register has no delete");
    refused(check(&["-", "--model", "queue"], VALID)).says("choose one of kv");
}

#[test]
fn a_closed_output_pipe_changes_neither_exit_code_nor_page() {
    let folder = temp_dir();
    let [valid, invalid, page] = ["valid", "invalid", "page"].map(|name| folder.path().join(name));
    fs::write(&valid, VALID).unwrap();
    fs::write(&invalid, INVALID).unwrap();
    let (reader, writer) = io::pipe().unwrap();
    drop(reader);
    let ended = program("check").args([&valid, &invalid]).arg("--html").arg(&page).stdout(writer).end();
    assert_eq!(ended.exits(1).stderr, "");
    assert!(fs::read_to_string(page).unwrap().contains("<svg"));
}

/// Events one nanosecond apart: process, type, function, value.
fn events(events: &[(u32, &str, &str, Value)]) -> String {
    let line = |(time, (process, kind, f, value)): (usize, &(u32, &str, &str, Value))| {
        json!({"process": process, "type": kind, "f": f, "key": "k", "value": value, "time": time})
            .to_string()
    };
    events.iter().enumerate().map(line).collect::<Vec<_>>().join("\n")
}

fn code(model: &str, history: &[(u32, &str, &str, Value)]) -> Option<i32> {
    check(&["-", "--model", model], &events(history)).code
}

#[test]
fn histories_of_mutexes_sets_and_write_once_registers_are_checked() {
    let done = |process, f, value: Value| {
        let invoked = if f == "read" { Value::Null } else { value.clone() };
        [(process, "invoke", f, invoked), (process, "ok", f, value)]
    };
    let null = Value::Null;
    let held = [done(1, "acquire", null.clone()), done(2, "acquire", null.clone())].concat();
    assert_eq!(code("mutex", &held), Some(1));
    assert_eq!(code("mutex", &[&held[..2], &done(1, "release", null), &held[2..]].concat()), Some(0));
    let added = [done(1, "add", json!(7)), done(2, "read", json!([7]))].concat();
    assert_eq!(code("set", &added), Some(0));
    assert_eq!(code("set", &[&added[..], &done(3, "read", json!([]))].concat()), Some(1));
    let mut written =
        [done(1, "write", json!(7)), done(2, "write", json!(8)), done(3, "read", json!(7))].concat();
    assert_eq!(code("write-once", &written), Some(1));
    written[3].1 = "fail";
    assert_eq!(code("write-once", &written), Some(0));
}
