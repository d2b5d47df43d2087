//! The result of checking one history: as text, as JSON, and as a part of an HTML page.

use std::fmt::Write as _;

use qlab_checker::{FailedCas, Finding, Model, Report, Section, Verdict, WitnessOperation};
use serde::Serialize;

use super::Origin;

/// A finding, and the remarks on its verdict.
pub(super) struct Output {
    finding: Finding,
    remarks: Vec<String>,
}

impl Output {
    pub(super) fn new(finding: Finding, model: Model, failed_cas: FailedCas) -> Self {
        let report = &finding.report;
        let mut remarks = Vec::new();
        if report.verdict == Verdict::Unknown && finding.succeeded == 0 {
            remarks.push(
                "no operation ended in ok, so the history does not show that the system works".to_owned(),
            );
        } else if report.verdict == Verdict::Unknown && report.keys_undecided == 0 {
            remarks
                .push("no read or cas has a result, so the history does not show what was stored".to_owned());
        }
        if report.keys_undecided > 0 {
            remarks.push("a larger --budget may decide the undecided keys".to_owned());
        }
        remarks.extend(dependence(&finding, model, failed_cas));
        Output { finding, remarks }
    }

    /// One line for the verdict, one for each remark, and the witness below them.
    pub(super) fn text(&self) -> String {
        let mut text = self.lines().join("\n") + "\n";
        if let Some(witness) = &self.finding.report.witness {
            write!(text, "\n{witness}").expect("writing to a string cannot fail");
        }
        text
    }

    /// One object on one line.
    pub(super) fn json(&self, origin: &Origin) -> serde_json::Result<String> {
        let Finding { report, succeeded, other_verdict, .. } = &self.finding;
        let Report { verdict, operations, unknown_outcomes, keys_violated, keys_undecided, .. } = *report;
        let json = Json {
            verdict,
            operations,
            witness: report.witness.as_ref().map_or(&[][..], |witness| &witness.operations),
            explanation: report.witness.as_ref().map(|witness| witness.explanation.as_str()),
            unknown_outcomes,
            keys_violated,
            keys_undecided,
            file: origin.to_string(),
            succeeded: *succeeded,
            depends_on_failed_cas: other_verdict.is_some(),
            other_verdict: *other_verdict,
            remarks: &self.remarks,
        };
        Ok(serde_json::to_string(&json)? + "\n")
    }

    /// The part of the page, with the witness drawn if there is one.
    pub(super) fn section(self, origin: &Origin) -> Section {
        let verdict = self.lines().join("; ");
        Section { heading: origin.to_string(), verdict, witness: self.finding.report.witness }
    }

    fn lines(&self) -> Vec<String> {
        [&[sentence(&self.finding.report)], &self.remarks[..]].concat()
    }
}

/// The remark on a verdict that depends on the meaning of failed operations, with the flag that gives the other verdict.
fn dependence(finding: &Finding, model: Model, failed_cas: FailedCas) -> Option<String> {
    let other = finding.other_verdict?;
    let function = if model == Model::WriteOnce { "put" } else { "cas" };
    let depends = if other == Verdict::Unknown { "may depend" } else { "depends" };
    let start = format!("the verdict {depends} on what a failed {function} means: it is {}", word(other));
    if finding.report.verdict == Verdict::Invalid {
        return Some(format!(
            "{start} if a cas can fail although the value is the expected one (--failed-cas not-done)"
        ));
    }
    let mut flags = Vec::new();
    if failed_cas == FailedCas::NotDone && model != Model::WriteOnce {
        flags.push("--failed-cas differed".to_owned());
    }
    if !finding.untried_errors.is_empty() {
        flags
            .push(format!("--mismatch-error TEXT, for errors such as {}", finding.untried_errors.join(", ")));
    }
    Some(format!("{start} if every failed {function} found another value ({})", flags.join(" and ")))
}

fn sentence(report: &Report) -> String {
    let Report { operations, unknown_outcomes, keys_without_search, keys_by_search, .. } = report;
    let mut sentence = format!(
        "{}: {operations} operations judged, {unknown_outcomes} of unknown outcome in the history; \
         keys: {keys_without_search} decided without search, {keys_by_search} by search",
        word(report.verdict)
    );
    for (keys, what) in [(report.keys_violated, "violated"), (report.keys_undecided, "undecided")] {
        if keys > 0 {
            sentence += &format!(", {keys} {what}");
        }
    }
    sentence
}

fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Valid => "valid",
        Verdict::Invalid => "INVALID",
        Verdict::Unknown => "unknown",
    }
}

/// The output of `--json`. The first three fields are a stable interface.
#[derive(Serialize)]
struct Json<'a> {
    verdict: Verdict,
    operations: u64,
    /// Empty unless the history is invalid.
    witness: &'a [WitnessOperation],
    /// Why there is no legal order; null unless the history is invalid.
    explanation: Option<&'a str>,
    unknown_outcomes: u64,
    keys_violated: u64,
    keys_undecided: u64,
    /// Where the history came from.
    file: String,
    /// Number of operations that ended in `ok`.
    succeeded: u64,
    depends_on_failed_cas: bool,
    /// The verdict with the other meaning of a failed cas; null unless it differs.
    other_verdict: Option<Verdict>,
    remarks: &'a [String],
}

#[cfg(test)]
mod tests {
    use qlab_checker::{Dialect, History, Operation, Options};

    use super::*;

    fn output(operations: &[Operation], steps_max: u64) -> Output {
        let (mut history, mut file) = (History::default(), Vec::new());
        history.extend(operations);
        qlab_checker::write_json_lines(&history, &mut file).unwrap();
        let recording = qlab_checker::read_recording(&file[..], &Dialect::default()).unwrap();
        let options = Options { search_steps_per_key_max: steps_max, ..Options::default() };
        let finding = recording.check(Model::Kv, FailedCas::Differed, &options).unwrap();
        Output::new(finding, Model::Kv, FailedCas::Differed)
    }

    #[test]
    fn an_unknown_verdict_suggests_a_larger_budget() {
        let puts = (0..12).map(|process| Operation::put(process, 1, process.into()).during(0, 10));
        let read_again = [Operation::put(20, 1, 1).during(11, 12), Operation::get(0, 1, 1).during(20, 21)];
        let spent = output(&puts.chain(read_again).collect::<Vec<_>>(), 3);
        assert_eq!(
            spent.text(),
            "unknown: 0 operations judged, 0 of unknown outcome in the history; \
             keys: 0 decided without search, 0 by search, 1 undecided\n\
             a larger --budget may decide the undecided keys\n"
        );
        let json: serde_json::Value =
            serde_json::from_str(&spent.json(&Origin::StandardInput).unwrap()).unwrap();
        assert_eq!((&json["verdict"], &json["keys_undecided"]), (&"unknown".into(), &1.into()));
    }

    #[test]
    fn the_witness_is_printed_below_the_verdict() {
        let stale = [Operation::put(1, 7, 1).during(0, 1), Operation::get(2, 7, 9).during(2, 3)];
        let text = output(&stale, 1000).text();
        assert!(text.starts_with("INVALID: ") && text.contains("1 violated\n\nkey 7: "), "{text}");
    }
}
