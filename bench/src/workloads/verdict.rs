//! Verdicts on the history of a run, and on the hashes that its replicas report.

use qlab_checker::{History, Report, Section, Witness};
use qlab_host::control::Status;
use qlab_report::Verdict;

/// The result of judging a run.
#[derive(Debug)]
pub struct Judgement {
    /// The verdict.
    pub verdict: Verdict,
    /// Number of operations that were judged.
    pub judged_ops: u64,
    /// Description of what was wrong; empty if nothing was.
    pub explanation: String,
    /// The contradiction in the history, if it has one.
    pub witness: Option<Witness>,
    /// The operations that were judged together: all of them, or for a long run those with the contradiction, or else the last
    /// ones.
    pub history: Option<History>,
}

impl Judgement {
    /// A verdict without an explanation.
    pub const fn of(verdict: Verdict, judged_ops: u64) -> Self {
        Self { verdict, judged_ops, explanation: String::new(), witness: None, history: None }
    }

    /// Records that a guarantee was violated.
    pub fn violate(&mut self, how: &str) {
        self.verdict = Verdict::Violated;
        self.explain(how);
    }

    /// Records that a check was incomplete: a verdict that holds becomes unknown.
    pub fn mark_incomplete(&mut self, why: &str) {
        if self.verdict.holds() {
            self.verdict = Verdict::Unknown;
        }
        self.explain(why);
    }

    /// Adds a sentence to the explanation.
    pub fn explain(&mut self, why: &str) {
        let separator = if self.explanation.is_empty() { "" } else { "; " };
        self.explanation += &format!("{separator}{why}");
    }
}

/// A judgement as a section of an HTML page.
pub fn section(heading: String, judgement: &Judgement) -> Section {
    // Where the contradiction is drawn, a description would only repeat it.
    let verdict = match judgement.witness {
        Some(_) => {
            let judged_ops = judgement.judged_ops;
            let is_part = |history: &History| (history.operations().len() as u64) < judged_ops;
            let part = match judgement.history.as_ref().is_some_and(is_part) {
                true => " The run was judged in parts: the kept history lacks earlier operations.",
                false => "",
            };
            format!("Not linearizable; {judged_ops} operations were judged.{part}")
        }
        None => judgement.explanation.clone(),
    };
    Section { heading, verdict, witness: judgement.witness.clone() }
}

/// A finding about one of so many groups.
pub(super) fn in_group(group: usize, groups: usize, finding: String) -> String {
    if groups == 1 { finding } else { format!("in group {group}, {finding}") }
}

/// Whether all replicas of a group applied the same commands: equal hashes at the same index. `None` while their indices differ. Replicas
/// without a log report neither. Their agreement is checked by the judge of the clients' reads, and by the simulator's laws.
pub fn agreement(statuses: &[Status]) -> Option<Result<(), String>> {
    let first = statuses.first()?;
    if statuses.iter().any(|status| status.applied_index != first.applied_index) {
        return None;
    }
    let different = statuses.iter().find(|status| status.chain != first.chain);
    Some(different.map_or(Ok(()), |different| {
        let index = first.applied_index;
        Err(format!(
            "replicas {} and {} applied different histories up to index {index}",
            first.node, different.node
        ))
    }))
}

/// The judgement for a report of the checker.
pub(crate) fn sum_up(report: Report) -> Judgement {
    let (verdict, explanation) = match report.verdict {
        qlab_checker::Verdict::Valid => (Verdict::Linearizable, String::new()),
        qlab_checker::Verdict::Unknown => (
            Verdict::Unknown,
            format!("the judge's search budget was too small for {} keys", report.keys_undecided),
        ),
        qlab_checker::Verdict::Invalid => {
            let witness = report.witness.as_ref().map(ToString::to_string).unwrap_or_default();
            (
                Verdict::Violated,
                format!(
                    "{} keys are not linearizable; the smallest window:\n{witness}",
                    report.keys_violated
                ),
            )
        }
    };
    Judgement { verdict, judged_ops: report.operations, explanation, witness: report.witness, history: None }
}

#[cfg(test)]
mod tests {
    use qlab_checker::{ABSENT, Model, Options};

    use super::*;

    #[test]
    fn the_page_shows_a_violation_as_a_drawing_or_as_text() {
        let mut stale = History::default();
        stale.push(qlab_checker::Operation::put(1, 7, 1).during(0, 1));
        stale.push(qlab_checker::Operation::get(2, 7, ABSENT).during(2, 3));
        let report = qlab_checker::check(&stale, Model::Kv, &Options::default()).unwrap();
        let mut violated = Judgement { history: Some(stale), ..sum_up(report) };
        assert_eq!(violated.verdict, Verdict::Violated);
        let page = |judgement: &Judgement| qlab_checker::page("run", &[section("round 1".into(), judgement)]);
        assert!(page(&violated).contains("<svg") && !page(&violated).contains("lacks earlier operations"));
        violated.judged_ops += 1;
        assert!(page(&violated).contains("the kept history lacks earlier operations"));
        let different = Judgement {
            verdict: Verdict::Violated,
            judged_ops: 0,
            explanation: "replicas differ".into(),
            witness: None,
            history: None,
        };
        assert!(page(&different).contains("<p>replicas differ</p>"));
    }
}
