//! The verdict on a history file, and whether it depends on the meaning of failed operations.
//!
//! A failed cas changes nothing, so leaving it out never creates a violation. One further check therefore shows whether a verdict
//! depends on it: a valid history is checked again with all failed operations, and an invalid one without its failed cas.

use std::borrow::Cow;

use crate::check::{Options, Report, Verdict, check};
use crate::history::History;
use crate::model::{Model, Unsupported};
use crate::operation::{Function, Operation, Outcome};
use crate::values::Values;

/// Meaning of a cas that ended in `fail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailedCas {
    /// The value differed from the expected one at some moment of the cas's interval. A cas with an error that names no mismatch
    /// was not tried, and is left out.
    #[default]
    Differed,
    /// The cas did not take effect, for any reason. It is left out.
    NotDone,
}

/// The operations of a history file, before it is decided which of the failed ones count.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// Contains every failed cas and put.
    pub(crate) history: History,
    /// Sorted indices of the failed operations whose error names no mismatch.
    pub(crate) untried: Vec<u32>,
    /// The first few distinct errors of these, for each function.
    pub(crate) untried_errors: Vec<(Function, String)>,
    /// Number of operations in the file.
    pub(crate) invoked: u64,
}

/// The result of checking a history file.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Finding {
    /// The result of the check. Its verdict is unknown, not valid, if no operation ended in `ok`, or if none has shown a
    /// state: no history of puts alone can be invalid.
    pub report: Report,
    /// Number of operations that ended in `ok`.
    pub succeeded: u64,
    /// The verdict with the other meaning of a failed cas, or of a failed put of a write-once register, if it differs. For a
    /// valid history, the other meaning is that each found another value. For an invalid one, it is that no failed cas was tried.
    pub other_verdict: Option<Verdict>,
    /// The first few distinct errors for which failed operations were left out.
    pub untried_errors: Vec<String>,
}

impl Recording {
    /// Number of operations in the file, with any outcome.
    pub fn invoked(&self) -> u64 {
        self.invoked
    }

    /// The values of the operations, to intern an initial value.
    pub fn values_mut(&mut self) -> &mut Values {
        self.history.values_mut()
    }

    /// Checks the operations, a second time if the verdict may depend on the meaning of failed operations.
    ///
    /// # Errors
    ///
    /// If the history contains an operation that the model does not have.
    pub fn check(
        &self,
        model: Model,
        failed_cas: FailedCas,
        options: &Options,
    ) -> Result<Finding, Unsupported> {
        let can_mismatch = |function| function == Function::Cas || model == Model::WriteOnce;
        let history = self.history.filtered(|place, operation| {
            !can_mismatch(operation.function) || counts(&self.untried, failed_cas, place, operation)
        });
        let succeeded =
            history.operations().iter().filter(|operation| operation.outcome == Outcome::Ok).count();
        let shows_state = |operation: &Operation| {
            let is_blind = matches!(
                operation.function,
                Function::Put | Function::Delete | Function::Append | Function::Add
            );
            operation.outcome != Outcome::Unknown && (!is_blind || model == Model::WriteOnce)
        };
        let judge = |history: &History| {
            let report = check(history, model, options)?;
            let is_vacuous = (succeeded == 0 || !history.operations().iter().any(shows_state))
                && report.verdict == Verdict::Valid;
            Ok(if is_vacuous { Report { verdict: Verdict::Unknown, ..report } } else { report })
        };
        let report = judge(&history)?;
        let other =
            self.other_history(&history, report.verdict, model).map(|other| judge(&other)).transpose()?;
        let errors = self.untried_errors.iter().filter(|(function, _)| can_mismatch(*function));
        Ok(Finding {
            other_verdict: other.map(|other| other.verdict).filter(|other| *other != report.verdict),
            report,
            succeeded: succeeded as u64,
            untried_errors: errors.map(|(_, error)| error.clone()).collect(),
        })
    }

    /// The history with the other meaning of failed operations, if that could change the verdict.
    fn other_history<'a>(
        &'a self,
        judged: &'a History,
        verdict: Verdict,
        model: Model,
    ) -> Option<Cow<'a, History>> {
        let other = match verdict {
            Verdict::Valid => self.history.filtered(|_, operation| model.supports(operation.function)),
            Verdict::Invalid => judged.filtered(|_, operation| !is_failed_cas(operation)),
            Verdict::Unknown => return None,
        };
        (other.operations().len() != judged.operations().len()).then_some(other)
    }

    /// The operations that count.
    pub(crate) fn into_history(self, failed_cas: FailedCas) -> History {
        let Recording { mut history, untried, .. } = self;
        history.retain(|place, operation| counts(&untried, failed_cas, place, operation));
        history
    }
}

fn counts(untried: &[u32], failed_cas: FailedCas, place: usize, operation: &Operation) -> bool {
    let is_not_done = failed_cas == FailedCas::NotDone && is_failed_cas(operation);
    !is_not_done && (operation.outcome != Outcome::Fail || untried.binary_search(&(place as u32)).is_err())
}

fn is_failed_cas(operation: &Operation) -> bool {
    (operation.function, operation.outcome) == (Function::Cas, Outcome::Fail)
}
