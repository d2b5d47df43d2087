//! History files as other programs write them: other field names, special numbers, columns and encodings.

use proptest::prelude::*;
use qlab_checker::{Dialect, FailedCas, HistoryError, Model, Options, Verdict, read_history, read_recording};

fn judge_with(file: &[u8], dialect: &Dialect) -> Result<Verdict, HistoryError> {
    let finding = read_recording(file, dialect)?.check(Model::Kv, FailedCas::Differed, &Options::default());
    Ok(finding.unwrap().report.verdict)
}

fn judge(file: &str) -> Result<Verdict, HistoryError> {
    judge_with(file.as_bytes(), &Dialect::default())
}

fn dialect(aliases: &[&str], ignored: &[&str]) -> Dialect {
    let mut dialect = Dialect::default();
    dialect.aliases = aliases.iter().map(|alias| alias.parse().unwrap()).collect();
    dialect.ignored = ignored.iter().map(|name| name.to_string()).collect();
    dialect
}

/// A stale read. Without its keys, its values or its times, the history would be valid.
const STALE: &str = r#"{"process": 1, "type": "invoke", "f": "put", "key": "x", "value": 3, "time": 10}
{"process": 1, "type": "ok", "f": "put", "key": "x", "value": 3, "time": 20}
{"process": 2, "type": "invoke", "f": "get", "key": "x", "value": null, "time": 70}
{"process": 1, "type": "invoke", "f": "put", "key": "x", "value": 4, "time": 30}
{"process": 1, "type": "ok", "f": "put", "key": "x", "value": 4, "time": 40}
{"process": 1, "type": "invoke", "f": "put", "key": "y", "value": 3, "time": 50}
{"process": 1, "type": "ok", "f": "put", "key": "y", "value": 3, "time": 60}
{"process": 2, "type": "ok", "f": "get", "key": "x", "value": 3, "time": 80}
"#;

#[test]
fn every_misnamed_field_is_refused_with_both_names_and_can_be_mapped() {
    for field in ["process", "type", "f", "key", "value", "time"] {
        for name in [field.to_uppercase(), "zz".to_owned()] {
            let file = STALE.replace(&format!("\"{field}\""), &format!("\"{name}\""));
            let HistoryError { line, reason } = judge(&file).expect_err(field);
            assert_eq!(line, 1);
            assert!(
                reason.contains(&format!("no field {field}, but has the unknown field {name};")),
                "{reason}"
            );
            assert!(reason.contains(&format!("--field {field}={name}")), "{reason}");
            let mapped = dialect(&[&format!("{field}={name}")], &[]);
            assert_eq!(judge_with(file.as_bytes(), &mapped), Ok(Verdict::Invalid), "{file}");
        }
    }
}

#[test]
fn a_field_that_is_misnamed_in_one_event_is_refused_there() {
    let error = judge(&STALE.replace(r#""key": "y""#, r#""Key": "y""#)).unwrap_err();
    assert!(error.line == 6 && error.reason.contains("--field key=Key"), "{error}");
    let error = judge(&STALE.replace(r#""value": 3, "time": 80"#, r#""got": 3, "time": 80"#)).unwrap_err();
    assert!(error.line == 8 && error.reason.contains("--field value=got"), "{error}");
}

#[test]
fn an_alias_takes_precedence_over_the_standard_name_unless_it_is_null() {
    let file = "{:process 1 :type :invoke :f :put :value 3 :got nil} {:process 1 :type :ok :f :put}
        {:process 1 :type :invoke :f :get} {:process 1 :type :ok :f :get :got 3 :value 9}";
    assert_eq!(judge_with(file.as_bytes(), &dialect(&["value=got"], &[])), Ok(Verdict::Valid));
    assert_eq!(judge(file), Ok(Verdict::Invalid));
}

#[test]
fn unknown_fields_need_a_flag_only_if_they_may_hold_a_missing_field() {
    assert_eq!(judge(&STALE.replace('}', r#", "host": "a"}"#)), Ok(Verdict::Invalid));
    let file = "{:process 1 :type :invoke :f :write :value 3 :index 0 :node \"n1\" :final? true :note nil}
        {:process :nemesis :type :info :f :kill :target 2}
        {:process 1 :type :ok :f :write :value 3 :latency 17}
        {:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 3}";
    assert_eq!(judge(file), Ok(Verdict::Valid));
    let with_host = file.replace(":node", ":host");
    let reason = judge(&with_host).unwrap_err().reason;
    assert!(reason.contains("no field key or time") && reason.ends_with("--ignore-field host"), "{reason}");
    assert_eq!(judge_with(with_host.as_bytes(), &dialect(&[], &[":host"])), Ok(Verdict::Valid));
}

#[test]
fn a_word_that_begins_like_a_tag_does_not_hide_the_next_field() {
    for word in ["##NaN", "##Inf", "##-Inf", "#'a/b", "#<Object of Java>", "#inst \"2020\"", "#\"a\"", "#{1}"]
    {
        let file = format!(
            "{{:process 1 :type :invoke :f :read}} {{:process 1 :type :ok :f :read :a {word} :value 5 :b {word} :c 1}}"
        );
        assert_eq!(judge(&file), Ok(Verdict::Invalid), "{word}");
    }
}

#[test]
fn numbers_that_are_not_finite_are_values() {
    let judge = |written: &str, read: &str| {
        judge(&format!(
            "{{:process 1 :type :invoke :f :write :value {written}}} {{:process 1 :type :ok :f :write}}
             {{:process 1 :type :invoke :f :read}} {{:process 1 :type :ok :f :read :value {read}}}"
        ))
    };
    assert_eq!(judge("##NaN", "##NaN"), Ok(Verdict::Valid));
    assert_eq!(judge("##Inf", "##-Inf"), Ok(Verdict::Invalid));
    assert_eq!(judge("##NaN", "\"##NaN\""), Ok(Verdict::Invalid));
    assert_eq!(serde_json::to_string(&"##NaN".parse::<qlab_checker::Value>().unwrap()).unwrap(), "\"##NaN\"");
}

const COLUMNS: &str = "\
:nemesis\t:info\t:start\t[:isolated {\"n1\" #{\"n2\"}}]
4\t:invoke\t:write\t[\"a b\" 6]
4\t:ok\t:write\t[\"a b\" 6]
5\t:invoke\t:cas\t[\"a b\" [6 7]]
5\t:fail\t:cas\t[\"a b\" [6 7]]\tERROR: can't reach \"n2 (retry
  Hint: the error has a second line
6\t:invoke\t:write\t[\"a b\" 8]
6\t:info\t:write\t:timed-out

4\t:invoke\t:read\t[\"a b\" nil]
4\t:ok\t:read\t[\"a b\" 8]
";

#[test]
fn the_columns_of_jepsen_are_read() {
    for file in [
        COLUMNS.to_owned(),
        COLUMNS.replace('\t', "   "),
        COLUMNS.replace('\n', "\r\n"),
        COLUMNS.replace('\n', "\r"),
    ] {
        assert_eq!(judge(&file), Ok(Verdict::Valid), "{file}");
        assert_eq!(judge(&file.replacen("8]", "9]", 1)), Ok(Verdict::Invalid), "{file}");
        assert_eq!(read_history(file.as_bytes(), FailedCas::Differed).unwrap().operations().len(), 3);
    }
}

#[test]
fn damaged_rows_are_refused_even_after_an_error_of_several_lines() {
    for (row, words) in [
        ("6\t:invoke\t:write", "expected the columns process, type, f and value"),
        ("6\t:invoke\t:write\t[1", "expected the columns"),
        ("6", "expected the columns"),
        (":invoke\t:write\t8", "expected the columns"),
        ("6\t:invoked\t:write\t8", "there is no type \"invoked\""),
        ("6\t:invoke\t:write\t\"a b\"\t8", "more than four columns"),
    ] {
        let error = judge(&COLUMNS.replace("6\t:invoke\t:write\t[\"a b\" 8]", row)).unwrap_err();
        assert!(error.line == 7 && error.reason.contains(words), "{row}: {error}");
    }
    assert_eq!(judge(&format!("{COLUMNS}some text")).unwrap_err().line, 12);
}

#[test]
fn byte_order_marks_select_the_encoding() {
    for (text, verdict) in [(STALE.replace('x', "é"), Verdict::Invalid), (COLUMNS.to_owned(), Verdict::Valid)]
    {
        let marked = format!("\u{feff}{text}");
        let utf16 =
            |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for file in [utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into_bytes()]
        {
            assert_eq!(judge_with(&file, &Dialect::default()), Ok(verdict));
        }
        let unmarked = judge_with(&utf16(&text, u16::to_le_bytes), &Dialect::default()).unwrap_err();
        assert!(unmarked.reason.contains("UTF-16 without a byte-order mark"), "{unmarked}");
    }
}

#[test]
fn a_file_of_another_kind_is_refused_with_its_beginning_or_as_binary() {
    let reason = |file: &[u8]| judge_with(file, &Dialect::default()).unwrap_err().reason;
    assert!(reason(b"process,type,f\r\n").starts_with("\"process,type,f\" is not an event"));
    assert!(reason(b"\x1f\x8b\x08\x00").contains("damaged or cut off"));
    assert!(reason(b"\0\0\0\0").contains("unpack it"));
}

#[test]
fn a_comment_ends_at_a_carriage_return() {
    let file = STALE.replacen('\n', " ; the first put\n", 2).replace('\n', "\r");
    assert_eq!(judge(&file), Ok(Verdict::Invalid));
}

proptest! {
    #[test]
    fn almost_rows_are_read_or_refused(
        rows in "(([12]|:nemesis)\t:(invoke|ok|fail|info)\t:(read|write|cas)\t[\\[\\]#<>_'\"\\\\;:é12 \t\n]{0,8}\n){1,4}",
    ) {
        if let Err(error) = judge(&rows) {
            prop_assert!((1..=rows.lines().count() as u64).contains(&error.line), "{}", error);
        }
    }
}
