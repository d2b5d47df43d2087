//! P5 (Paxos Made Simple §2.2, P2b): ballots above the one in which a value was chosen propose that value.

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::NodeId;

use super::ledger::Ledger;
use crate::multi::Record;

const LAW: &str = "P5 higher ballots propose the chosen value of a slot";

/// Checks a record that a proposer persists. Accepts that are not durable yet may still complete a choice in an earlier ballot;
/// P1 detects that.
pub(crate) fn check(node: NodeId, record: &Record, ledger: &Ledger) -> Verdict {
    let Record::Accept { ballot, index, batch } = record else { return Ok(()) };
    let Some(chosen) = ledger.chosen.get(index) else { return Ok(()) };
    if ballot.node == node && *ballot > chosen.ballot && chosen.value != *batch {
        let first = chosen.ballot;
        return broken(
            LAW,
            format!("{node} proposes another value for {index} in {ballot} than was chosen in {first}"),
        );
    }
    Ok(())
}
