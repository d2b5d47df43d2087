//! G1: the clients' history is linearizable, including operations with unknown outcomes.

use qlab_checker::{History, Model, Options, check};

use super::{Verdict, broken};

const LAW: &str = "G1 the clients' history is linearizable";

/// Checks a history. At the end of a simulation, a client has read every key.
pub(crate) fn judge(history: &History, model: Model) -> Verdict {
    let report =
        check(history, model, &Options::default()).expect("clients send only operations of the model");
    match report.verdict {
        qlab_checker::Verdict::Valid => Ok(()),
        qlab_checker::Verdict::Invalid => {
            let witness = report.witness.map(|witness| witness.to_string()).unwrap_or_default();
            broken(
                LAW,
                format!(
                    "no order of the operations explains the answers; the smallest window without one:\n{witness}"
                ),
            )
        }
        qlab_checker::Verdict::Unknown => broken(LAW, "undecided: the checker has used up its budget"),
    }
}
