//! Operations that ended in `fail` or `info`: their reasons, and whether a verdict depends on them.

use qlab_checker::{Dialect, FailedCas, Finding, Model, Options, Verdict, read_recording};

use Verdict::{Invalid, Unknown, Valid};

/// An operation of process 1. `end` is the completion's type and its further fields.
fn operation(f: &str, value: &str, end: &str) -> String {
    format!("{{:process 1 :f :{f} :type :invoke :value {value}}} {{:process 1 :f :{f} :type :{end}}}\n")
}

fn find_with(file: &str, model: Model, failed_cas: FailedCas, dialect: &Dialect) -> Finding {
    let recording =
        read_recording(file.as_bytes(), dialect).unwrap_or_else(|error| panic!("{error} in {file}"));
    recording.check(model, failed_cas, &Options::default()).unwrap()
}

/// The verdict, and the one with the other meaning of a failed cas.
fn verdicts(file: &str, model: Model, failed_cas: FailedCas) -> (Verdict, Option<Verdict>) {
    let finding = find_with(file, model, failed_cas, &Dialect::default());
    (finding.report.verdict, finding.other_verdict)
}

fn by_default(file: &str) -> (Verdict, Option<Verdict>) {
    verdicts(file, Model::CasRegister, FailedCas::Differed)
}

/// A cas fails although the register has the expected value. The failed read before it is left out.
fn refused_cas(fields: &str) -> String {
    operation("write", "[9 4]", "ok")
        + &operation("read", "[9 nil]", "ok :value [9 4]")
        + &operation("read", "[9 nil]", "fail")
        + &operation("cas", "[9 [4 5]]", &format!("fail {fields}"))
}

#[test]
fn the_value_of_a_fail_or_an_info_can_be_any_reason() {
    for reason in [":timed-out", "\"no leader\"", "{:code 11}", "[:crash \"n1\"]", "java.io.IOException", "7"]
    {
        for (written, asked, read) in [("4", "nil", "4"), ("[9 4]", "[9 nil]", "[9 4]")] {
            let file = |kind: &str| {
                let end = format!("{kind} :value {reason}");
                operation("write", written, &end)
                    + &operation("read", asked, &end)
                    + &operation("read", asked, &format!("ok :value {read}"))
            };
            assert_eq!(by_default(&file("info")), (Valid, None), "{reason}");
            assert_eq!(by_default(&file("fail")), (Invalid, None), "{reason}");
        }
    }
}

#[test]
fn a_failed_cas_whose_error_names_no_mismatch_is_left_out() {
    for fields in
        [":error :no-leader", ":error [11 \"busy\"]", ":value :timeout", ":value [9 :busy]", ":value {}"]
    {
        assert_eq!(by_default(&refused_cas(fields)), (Valid, Some(Invalid)), "{fields}");
    }
}

#[test]
fn a_failed_cas_without_an_error_or_with_a_mismatch_found_another_value() {
    let without = ["", ":value [9 [4 5]]", ":value [9 nil]", ":error nil", ":error \"\""];
    let mismatches = [":error [:precondition-failed \"is 3\"]", ":error :not-found", ":value [9 :mismatch]"];
    for fields in without.into_iter().chain(mismatches) {
        let file = refused_cas(fields);
        assert_eq!(by_default(&file), (Invalid, Some(Valid)), "{fields}");
        assert_eq!(
            verdicts(&file, Model::CasRegister, FailedCas::NotDone),
            (Valid, Some(Invalid)),
            "{fields}"
        );
    }
}

#[test]
fn only_the_cas_with_the_error_is_left_out() {
    let after = |value| refused_cas(":error :busy") + &operation("cas", value, "fail");
    assert_eq!(by_default(&after("[9 [3 5]]")), (Valid, Some(Invalid)));
    assert_eq!(by_default(&after("[9 [4 5]]")), (Invalid, Some(Valid)));
}

#[test]
fn further_errors_can_name_a_mismatch() {
    for (text, verdict) in [("STALE-version", Invalid), ("", Invalid), ("other", Valid)] {
        let mut dialect = Dialect::default();
        dialect.mismatch_errors.push(text.to_owned());
        let finding =
            find_with(&refused_cas(":error :stale-Version"), Model::Kv, FailedCas::Differed, &dialect);
        assert_eq!(finding.report.verdict, verdict, "{text}");
    }
}

#[test]
fn a_verdict_that_holds_with_both_meanings_does_not_depend_on_them() {
    let differs = operation("write", "4", "ok")
        + &operation("read", "nil", "ok :value 4")
        + &operation("cas", "[3 5]", "fail :error :busy");
    assert_eq!(by_default(&differs), (Valid, None));
    let phantom = refused_cas("") + &operation("read", "[9 nil]", "ok :value [9 8]");
    assert_eq!(by_default(&phantom), (Invalid, None));
    assert_eq!(verdicts(&refused_cas(""), Model::Register, FailedCas::NotDone), (Valid, None));
}

#[test]
fn a_failed_put_of_a_write_once_register_is_read_like_a_failed_cas() {
    let judge = |end| {
        let file = operation("write", "4", end) + &operation("read", "nil", "ok");
        verdicts(&file, Model::WriteOnce, FailedCas::Differed)
    };
    assert_eq!(judge("fail :error :no-leader"), (Valid, Some(Invalid)));
    assert_eq!(judge("fail :error :already-written"), (Invalid, None));
    assert_eq!(judge("fail"), (Invalid, None));
}

#[test]
fn a_history_without_an_ok_is_never_valid() {
    for (f, value, end) in
        [("write", "4", "info"), ("write", "4", "fail"), ("read", "nil", "fail"), ("cas", "[1 2]", "fail")]
    {
        assert_eq!(by_default(&operation(f, value, end)), (Unknown, None), "{f} {end}");
    }
    assert_eq!(by_default(&operation("cas", "[nil 2]", "fail")), (Invalid, Some(Unknown)));
}
