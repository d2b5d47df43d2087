//! P3: promises never decrease, not even across restarts. Nothing is accepted below a promise. Promises and accepts are durable
//! before they are sent. A promise reports the last accept in each slot.

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::Index;

use super::ledger::Ledger;
use crate::multi::{Message, Record, Run, Span};
use crate::{Ballot, MultiPaxos};

const MONOTONE: &str = "P3 the promised ballot of a replica never decreases";
const BELOW: &str = "P3 a replica accepts no ballot below its promised ballot";
const PROMISE: &str = "P3 the promise of a replica is durable before it is sent";
const ACCEPT: &str = "P3 the accept of a slot is durable before it is sent";
const COMPLETE: &str = "P3 the promise of a replica reports its accepts in all slots";

/// Checks a record that a process is about to persist.
pub(crate) fn check_record(process: usize, record: &Record, ledger: &Ledger) -> Verdict {
    let promised = ledger.disks.disk(process).written.promised;
    match record {
        Record::Promise { ballot } if *ballot < promised => {
            broken(MONOTONE, format!("process {process} promises {ballot} after {promised}"))
        }
        Record::Accept { ballot, index, .. } if *ballot < promised => {
            broken(BELOW, format!("process {process} accepts {index} in {ballot} after promising {promised}"))
        }
        _ => Ok(()),
    }
}

/// Checks a message that a process sends.
pub(crate) fn check_message(process: usize, message: &Message, ledger: &Ledger) -> Verdict {
    match message {
        Message::Prepare { ballot, .. } | Message::Promise { ballot, .. }
            if ledger.disks.disk(process).durable.promised < *ballot =>
        {
            let what =
                format!("process {process} sends a message with {ballot}, which it has not promised durably");
            broken(PROMISE, what)
        }
        Message::Promise { ballot, first, until, chosen, runs } => {
            check_report(process, *ballot, *first, *until, *chosen, runs, ledger)
        }
        Message::Accepted { ballot, spans } => is_durable(process, *ballot, spans, ledger),
        _ => Ok(()),
    }
}

/// Checks that the promise in a process's memory agrees with its records.
pub(crate) fn check_state(burst: &ObservedBurst<'_, MultiPaxos>, ledger: &Ledger) -> Verdict {
    let (process, promised) = (burst.process, burst.core.promised());
    let disk = ledger.disks.disk(process);
    let (durable, written) = (disk.durable.promised, disk.written.promised);
    if promised < durable || promised != written {
        let what = format!(
            "process {process} has promised {promised}, but wrote {written}, and {durable} is durable"
        );
        return broken(MONOTONE, what);
    }
    Ok(())
}

fn check_report(
    process: usize,
    ballot: Ballot,
    first: Index,
    until: Option<Index>,
    chosen: Index,
    runs: &[Run],
    ledger: &Ledger,
) -> Verdict {
    let reported_in = |index: Index| {
        let run = runs.iter().find(|run| (run.first..=run.last).contains(&index));
        run.map_or(Ballot::ZERO, |run| run.ballot)
    };
    let from = first.max(chosen.next());
    for (&index, &accepted_in) in ledger.disks.disk(process).durable.accepted.range(from..) {
        // Accepts in this ballot or a later one came after the promise.
        if accepted_in < ballot
            && until.is_none_or(|until| index <= until)
            && reported_in(index) < accepted_in
        {
            let what = format!(
                "the promise of {ballot} by process {process} omits its accept of {index} in {accepted_in}"
            );
            return broken(COMPLETE, what);
        }
    }
    Ok(())
}

fn is_durable(process: usize, ballot: Ballot, spans: &[Span], ledger: &Ledger) -> Verdict {
    for index in spans.iter().flat_map(|span| span.first.0..=span.last.0).map(Index) {
        // A value that is chosen already may be acknowledged without being written again.
        if !ledger.has_accepted(process, index, ballot) && ledger.chosen.get(&index).is_none() {
            let what =
                format!("process {process} reports an accept of {index} in {ballot} that is not durable");
            return broken(ACCEPT, what);
        }
    }
    Ok(())
}
