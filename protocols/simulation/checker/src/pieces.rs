//! Checks a history in pieces, for runs that are too long to be kept.
//!
//! After each piece only those operations are carried over that later ones can still contradict. The verdict is the same as for
//! the whole history.
//!
//! # What is carried over
//!
//! Take a register whose clients write unique values. A write together with the reads of its value is a cluster, as in the
//! [zones](crate::zones): `first` is its earliest completion, `last` its latest invocation, and A must come before B if `first(A)
//! < last(B)`. Let every later operation be invoked at `open_ns` or after.
//!
//! A cluster C is *closed* if `first(C) < open_ns` and there is another cluster D with `first(D) < open_ns` and `first(C) <
//! last(D)`. C must then come before D. A later read of C's value would be invoked after `first(D)`, so D would have to come
//! before C as well. Closed clusters are therefore dropped. A later read of such a value finds no write and is reported as a
//! violation, which it is.
//!
//! A dropped cluster C never contradicts a later cluster E: this would require `first(E) < last(C)`, which closes E, too. Of each
//! other cluster, the write and those reads are carried over that determine `first` and `last`. A write of unknown outcome whose
//! value was not read is never closed.
//!
//! Reads of an absent value are dropped. In a valid history "must come before" has no cycle, so some cluster with a completed
//! operation is always carried over. It contradicts later reads of an absent value.
//!
//! For a write-once register, the writes are carried over, and the first operations that observed that it was written.
//!
//! Keys with a value that was written twice are carried over whole and checked again with every piece. Keys with operations other
//! than reads and writes are also carried over whole, and are checked with the last piece only.

use std::collections::HashSet;

use crate::check::{Options, Report, Verdict, check_part};
use crate::exclusion::{Breach, Tenure, check_exclusion};
use crate::history::History;
use crate::model::{Model, Unsupported};
use crate::operation::{ABSENT, Function, Operation, Outcome};

/// Checks the history of a run in pieces. Keys and values are plain numbers.
#[derive(Debug)]
pub struct Pieces {
    model: Model,
    options: Options,
    carried: Vec<Operation>,
    /// Number of carried operations that were counted with their piece.
    counted: u64,
    /// Number of operations of unknown outcome in all pieces so far.
    unknown_outcomes: u64,
    /// The combined report of the pieces so far.
    report: Option<Report>,
    /// The operations of the first piece that is not linearizable.
    violation: Option<History>,
}

impl Pieces {
    /// A check of keys that are objects of this model.
    #[must_use]
    pub fn new(model: Model, options: Options) -> Self {
        let carried = Vec::new();
        Self { model, options, carried, counted: 0, unknown_outcomes: 0, report: None, violation: None }
    }

    /// Checks the next piece. All operations of later pieces must be invoked at `since_ns` or after. Each operation takes at
    /// least a nanosecond.
    ///
    /// # Errors
    ///
    /// If the piece contains an operation that the model does not have.
    pub fn add(&mut self, mut piece: Vec<Operation>, since_ns: u64) -> Result<(), Unsupported> {
        if self.violation.is_some() {
            return Ok(());
        }
        self.take_carried(&mut piece);
        // A read of unknown outcome carries no information.
        piece.retain(|it| !(it.is_unknown() && it.function == Function::Get));
        // Operations that both read and write tie pieces together, so their keys are checked at the end.
        let tied: HashSet<u64> = piece.iter().filter(|it| !reads_or_writes(it)).map(|it| it.key).collect();
        let tied: Vec<Operation> = piece.extract_if(.., |it| tied.contains(&it.key)).collect();
        // A read that completed at `since_ns` or later may have returned the value of a write in a later piece.
        let open: Vec<Operation> =
            piece.extract_if(.., |it| it.only_observes() && it.complete_ns >= since_ns).collect();
        let history = self.judge(piece)?;
        let open_ns = open.iter().map(|operation| operation.invoke_ns).fold(since_ns, u64::min);
        self.carried = carry_over(&history, self.model, open_ns);
        self.counted = self.carried.len() as u64;
        self.carried.extend(open);
        self.carried.extend(tied);
        let is_violated = self.report.as_ref().is_some_and(|report| report.verdict == Verdict::Invalid);
        self.violation = is_violated.then_some(history);
        Ok(())
    }

    /// Checks the last piece. Returns the verdict on all pieces, and the operations of the first piece that is not linearizable,
    /// or otherwise of the last piece.
    ///
    /// # Errors
    ///
    /// If the piece contains an operation that the model does not have.
    pub fn finish(mut self, mut piece: Vec<Operation>) -> Result<(Report, History), Unsupported> {
        let history = match self.violation.take() {
            Some(violation) => violation,
            None => {
                self.take_carried(&mut piece);
                self.judge(piece)?
            }
        };
        Ok((self.report.expect("a piece was judged"), history))
    }

    /// Adds the carried operations to those of the next piece.
    fn take_carried(&mut self, piece: &mut Vec<Operation>) {
        self.unknown_outcomes += piece.iter().filter(|operation| operation.is_unknown()).count() as u64;
        piece.append(&mut self.carried);
    }

    fn judge(&mut self, operations: Vec<Operation>) -> Result<History, Unsupported> {
        let mut history = History::default();
        history.adopt(operations);
        let mut report = check_part(&history, self.model, &self.options, self.report.is_some())?;
        report.operations = report.operations.saturating_sub(self.counted);
        report.unknown_outcomes = self.unknown_outcomes;
        if let Some(before) = &self.report {
            report.operations += before.operations;
            report.keys_undecided = report.keys_undecided.max(before.keys_undecided);
            if report.verdict == Verdict::Valid {
                report.verdict = before.verdict;
            }
        }
        self.report = Some(report);
        Ok(history)
    }
}

fn reads_or_writes(operation: &Operation) -> bool {
    matches!(operation.function, Function::Get | Function::Put)
}

/// The operations of a checked history that operations invoked at `open_ns` or after may contradict.
fn carry_over(history: &History, model: Model, open_ns: u64) -> Vec<Operation> {
    let by_key = history.by_key();
    let mut carried = Vec::new();
    let mut operations = Vec::new();
    for key in 0..by_key.keys() {
        operations.clear();
        operations.extend(by_key.places(key).iter().map(|place| history.operations()[*place as usize]));
        if model == Model::WriteOnce {
            carry_write_once(&operations, &mut carried);
            continue;
        }
        // A failed put did not take effect.
        operations.retain(|it| it.function != Function::Put || it.outcome != Outcome::Fail);
        if !carry_register(&mut operations, open_ns, &mut carried) {
            carried.extend_from_slice(&operations);
        }
    }
    carried
}

/// Carries over the writes of a write-once register, the first read that returned a value, and the first put that was refused.
fn carry_write_once(operations: &[Operation], carried: &mut Vec<Operation>) {
    let (observing, writes): (Vec<&Operation>, Vec<_>) = operations.iter().partition(|it| it.only_observes());
    carried.extend(writes);
    for outcome in [Outcome::Ok, Outcome::Fail] {
        let saw = observing.iter().filter(|it| it.outcome == outcome && it.value != ABSENT);
        carried.extend(saw.min_by_key(|it| it.complete_ns).copied());
    }
}

/// A write and the reads of its value.
struct Cluster<'a> {
    operations: &'a [Operation],
    /// The earliest completion.
    first_ns: u64,
    /// The latest invocation.
    last_ns: u64,
}

impl<'a> Cluster<'a> {
    fn new(operations: &'a [Operation]) -> Self {
        let first_ns = operations.iter().map(|it| it.complete_ns).fold(u64::MAX, u64::min);
        let last_ns = operations.iter().map(|it| it.invoke_ns).fold(0, u64::max);
        Self { operations, first_ns, last_ns }
    }

    /// The write, and all reads that determine `first_ns` or `last_ns`. One read for each does not suffice, because a process may
    /// order operations that touch in an instant.
    fn bounds(&self) -> impl Iterator<Item = &'a Operation> {
        let (first_ns, last_ns) = (self.first_ns, self.last_ns);
        self.operations.iter().filter(move |it| {
            it.function != Function::Get || it.complete_ns == first_ns || it.invoke_ns == last_ns
        })
    }
}

/// Carries over the clusters of a register that are not closed. Returns false, and carries nothing, if a value was written twice
/// or an absent value was written.
fn carry_register(operations: &mut [Operation], open_ns: u64, carried: &mut Vec<Operation>) -> bool {
    operations.sort_unstable_by_key(|it| it.value);
    let values = operations.chunk_by(|a, b| a.value == b.value);
    let writes = |cluster: &[Operation]| cluster.iter().filter(|it| it.function == Function::Put).count();
    if values.clone().any(|cluster| writes(cluster) > usize::from(cluster[0].value != ABSENT)) {
        return false;
    }
    let clusters: Vec<Cluster<'_>> = values.filter(|it| it[0].value != ABSENT).map(Cluster::new).collect();
    let has_begun = |cluster: &&Cluster<'_>| cluster.first_ns < open_ns;
    // The two latest invocations suffice to find, for each cluster, the latest invocation of the others.
    let (mut latest_ns, mut second_ns) = (0, 0);
    for cluster in clusters.iter().filter(has_begun) {
        second_ns = second_ns.max(cluster.last_ns.min(latest_ns));
        latest_ns = latest_ns.max(cluster.last_ns);
    }
    let is_closed = |cluster: &&Cluster<'_>| {
        let others_ns = if cluster.last_ns == latest_ns { second_ns } else { latest_ns };
        has_begun(cluster) && cluster.first_ns < others_ns
    };
    carried.extend(clusters.iter().filter(|cluster| !is_closed(cluster)).flat_map(Cluster::bounds));
    true
}

/// Checks in pieces that clients held locks exclusively.
///
/// Take the tenures whose grants were known before any later tenure was requested. Later tenures can contradict only two of them
/// for each lock: the tenure that was relied on longest, and the tenure with the largest token.
#[derive(Debug, Default)]
pub struct TenurePieces {
    carried: Vec<Tenure>,
    breach: Option<Breach>,
}

impl TenurePieces {
    /// Checks the next piece. Every tenure of later pieces must have been requested at `since_ns` or after.
    pub fn add(&mut self, piece: impl IntoIterator<Item = Tenure>, since_ns: u64) {
        if self.breach.is_some() {
            return;
        }
        self.carried.extend(piece);
        self.breach = check_exclusion(&self.carried).err();
        let mut tenures = std::mem::take(&mut self.carried);
        self.carried = tenures.extract_if(.., |tenure| tenure.granted_ns >= since_ns).collect();
        tenures.sort_unstable_by_key(|tenure| (tenure.lock, tenure.token));
        for lock in tenures.chunk_by(|a, b| a.lock == b.lock) {
            let longest = lock.iter().max_by_key(|tenure| tenure.until_ns);
            let last = lock.last().filter(|last| Some(*last) != longest);
            self.carried.extend(longest.into_iter().chain(last));
        }
    }

    /// Checks the last piece. Returns the verdict on all pieces.
    ///
    /// # Errors
    ///
    /// Two tenures of one lock that contradict each other.
    pub fn finish(mut self, piece: impl IntoIterator<Item = Tenure>) -> Result<(), Breach> {
        self.add(piece, u64::MAX);
        self.breach.map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_explanation_mentions_values_that_were_overwritten_in_earlier_pieces() {
        let mut judge = Pieces::new(Model::Kv, Options::default());
        let puts = [1, 2].map(|value| Operation::put(1, 7, value).during(10 * value, 10 * value + 1));
        judge.add(puts.to_vec(), 30).unwrap();
        let (report, _) = judge.finish(vec![Operation::get(2, 7, 1).during(30, 31)]).unwrap();
        assert_eq!(
            report.witness.unwrap().explanation,
            "Process 2, 30..31 ns: it read 1, which was not written, or had been overwritten before this part of the history began."
        );
    }

    #[test]
    fn unknown_outcomes_are_counted_once_in_every_piece() {
        let mut judge = Pieces::new(Model::Kv, Options::default());
        let unknown = |at_ns| {
            vec![
                Operation::get(1, 7, 1).unknown_since(at_ns),
                Operation::put(2, 7, at_ns).unknown_since(at_ns),
            ]
        };
        judge.add(unknown(10), 20).unwrap();
        judge.add(unknown(20), 30).unwrap();
        assert_eq!(judge.finish(unknown(30)).unwrap().0.unknown_outcomes, 6);
    }

    #[test]
    fn the_number_of_carried_operations_does_not_grow_with_the_history() {
        let mut judge = Pieces::new(Model::Kv, Options::default());
        for value in 1..1_000 {
            let at_ns = 10 * value;
            let mut piece = vec![Operation::put(1, 7, value).during(at_ns, at_ns + 1)];
            piece.extend((2..5).map(|at| Operation::get(2, 7, value).during(at_ns + at, at_ns + at + 1)));
            judge.add(piece, at_ns + 10).unwrap();
            assert!(judge.carried.len() <= 3, "{:?}", judge.carried);
        }
        let (report, _) = judge.finish(vec![Operation::get(2, 7, 998).during(20_000, 20_001)]).unwrap();
        assert_eq!((report.verdict, report.operations), (Verdict::Invalid, 4 * 999 + 1));
    }
}
