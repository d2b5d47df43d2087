//! P6: a value that a replica treats as decided was accepted by a quorum in one ballot. P8: while a replica runs, it does not forget
//! decisions. They do not change either, because an instance has one chosen value (P1).

use std::collections::HashMap;

use bytes::Bytes;
use qlab_engine::laws::{ObservedBurst, Verdict, broken};

use crate::simulation::laws::agreement::Chosen;
use crate::single::{Record, Value};
use crate::{Ballot, Paxos};

const CHOSEN: &str = "P6 replicas learn only the chosen value of an instance";
const KEEPS: &str = "P8 running replicas never forget a learned decision";

/// Number of registers that each process knows to be decided.
#[derive(Debug, Default)]
pub(crate) struct Learning(HashMap<usize, usize>);

impl Learning {
    pub(crate) fn check(
        &mut self,
        burst: &ObservedBurst<'_, Paxos>,
        chosen: &Chosen<Bytes, Value>,
    ) -> Verdict {
        let (process, count) = (burst.process, burst.core.decided_count());
        let before = self.0.insert(process, count).unwrap_or_default();
        if count < before {
            return broken(KEEPS, format!("process {process} knew {before} decisions and now knows {count}"));
        }
        if count == before {
            return Ok(());
        }
        let holder = format!("process {process}");
        burst.core.decided().try_for_each(|(key, value)| is_chosen(&holder, key, value, chosen))
    }

    /// The process ended. After a restart it learns decisions again.
    pub(crate) fn ended(&mut self, process: usize) {
        self.0.remove(&process);
    }
}

/// Checks a record that a process persists: a register that is written again as decided must hold the chosen value.
pub(crate) fn check_record(process: usize, record: &Record, chosen: &Chosen<Bytes, Value>) -> Verdict {
    let Record::Images { images } = record else { return Ok(()) };
    let accepted = images.iter().filter_map(|(key, image)| Some((key, image.accepted?)));
    let mut decided = accepted.filter(|(_, accepted)| accepted.ballot == Ballot::CHOSEN);
    let holder = format!("the disk of process {process}");
    decided.try_for_each(|(key, accepted)| is_chosen(&holder, &key, &accepted.value, chosen))
}

/// The chosen value never changes (P1), so the decision does not change either.
fn is_chosen(holder: &str, key: &Bytes, value: &Value, chosen: &Chosen<Bytes, Value>) -> Verdict {
    match chosen.get(key) {
        Some(chosen) if chosen.value == *value => Ok(()),
        Some(_) => {
            broken(CHOSEN, format!("{holder} holds another decision for {key:?} than the chosen value"))
        }
        None => broken(CHOSEN, format!("{holder} holds a decision for {key:?}, but no value is chosen")),
    }
}
