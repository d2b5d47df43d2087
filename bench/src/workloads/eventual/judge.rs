//! The verdict on an eventually consistent store, and the freshness of its reads.
//!
//! `converged` needs replicas that were compared and are equal, and a history that keeps the rules of [`qlab_checker::eventual`].
//! A store that promises fresh reads must also have no stale one.

use qlab_checker::eventual::{Anomaly, Cases, Conflicts, Details, Staleness};
use qlab_loadgen::history::History;
use qlab_loadgen::sightings::Sightings;
use qlab_loadgen::window::Window;
use qlab_report::{Freshness, Verdict};
use qlab_system::Eventual;

use super::convergence::Comparison;
use crate::workloads::verdict::Judgement;

/// What is known of a run besides its history.
pub(super) struct Facts<'a> {
    /// The store's promise.
    pub(super) eventual: &'a Eventual,
    /// All values of each read, if the store keeps siblings.
    pub(super) sightings: Option<&'a Sightings>,
    /// Largest difference between the wall clocks of two replicas, in nanoseconds.
    pub(super) skew_ns: u64,
    /// How the wait for convergence has ended.
    pub(super) comparison: &'a Comparison,
    /// Whether every key was read after that.
    pub(super) has_last_reads: bool,
    /// Shares of stale reads are of this time. The verdict is of the whole history.
    pub(super) window: Window,
}

/// What the checker has found in the operations on some keys.
#[derive(Default)]
pub(super) struct Found {
    operations: u64,
    details: Details,
}

impl Found {
    /// Adds what was found at other keys.
    pub(super) fn add(&mut self, other: &Self) {
        self.operations += other.operations;
        self.details.merge(&other.details);
    }
}

/// Judges what was found.
pub(super) fn judge(found: &Found, facts: &Facts<'_>) -> (Judgement, Freshness) {
    let Details { ref anomalies, unread_keys, unjudged_keys, staleness, in_window } = found.details;
    let mut judgement = Judgement::of(Verdict::Converged, found.operations);
    // Until the replicas are equal, a write that the last reads lack may still arrive. The caller says if these reads are missing.
    let is_final = matches!(facts.comparison, Comparison::Equal { .. }) && facts.has_last_reads;
    for (anomaly, cases) in anomalies {
        if is_final || !matches!(anomaly, Anomaly::Lost | Anomaly::Returned) {
            judgement.violate(&describe(*anomaly, *cases));
        }
    }
    if facts.eventual.reads_see_writes && staleness.stale > 0 {
        judgement.violate(&format!("{} reads missed a write that was acknowledged before", staleness.stale));
    }
    if facts.eventual.reads_see_writes && unjudged_keys > 0 {
        judgement.mark_incomplete(&format!(
            "{unjudged_keys} keys had too many concurrent writes to judge their reads"
        ));
    }
    match facts.comparison {
        Comparison::Stuck(difference) => judgement.violate(difference),
        Comparison::Unknown(why) => judgement.mark_incomplete(why),
        Comparison::Equal { .. } if is_final && unread_keys > 0 => {
            judgement.mark_incomplete(&format!("{unread_keys} keys were not read after their last write"));
        }
        Comparison::Equal { .. } => {}
    }
    // The busiest keys would be missing from the shares.
    let in_window = if unjudged_keys > 0 { Staleness::default() } else { in_window };
    (judgement, freshness(&in_window, &staleness, facts.eventual.promise))
}

fn describe(anomaly: Anomaly, Cases { count, first }: Cases) -> String {
    let cause = match anomaly {
        Anomaly::Unwritten => "values were read that no client wrote to their key",
        Anomaly::Future => "values were read before their writes were sent",
        Anomaly::Repeated => "values were found twice in one read",
        Anomaly::SeveralWinners => "values were read beside another one although the last writer wins",
        Anomaly::BesideReplacement => "values were read beside a write that had replaced them",
        Anomaly::Lost => "updates were acknowledged and then lost",
        Anomaly::Returned => "values were still there although a write had replaced them",
    };
    let example = first.map(|(key, _)| format!(", such as at key {key}")).unwrap_or_default();
    format!("{count} {cause}{example}")
}

pub(super) fn check(history: &History, facts: &Facts<'_>) -> Found {
    let (checked, replacements) = qlab_workloads::histories::eventual(history, facts.sightings);
    let conflicts = match facts.eventual.last_writer_wins {
        true => Conflicts::LastWriterWins { skew_ns: facts.skew_ns },
        false => Conflicts::Siblings { replacements },
    };
    let details = checked.check_with_window(&conflicts, &(facts.window.start_ns..facts.window.end_ns));
    Found { operations: history.len() as u64, details }
}

/// The figures for a row of a store with this promise; `None` where nothing was counted.
fn freshness(in_window: &Staleness, overall: &Staleness, promise: &str) -> Freshness {
    let share = |part: u64, all: u64| (all > 0).then(|| part as f64 / all as f64);
    let [below_1ms, below_2ms, below_5ms, below_10ms, below_50ms, later] =
        in_window.by_age.map(|(reads, stale)| share(reads - stale, reads));
    Freshness {
        promise: Some(promise.to_owned()),
        stale: share(in_window.stale, in_window.reads),
        missed_writes: share(in_window.missed, in_window.stale),
        // Under a load without reads, only the last reads show that siblings pile up.
        values_per_read: share(overall.values, overall.reads),
        repairs_per_op: None,
        below_1ms,
        below_2ms,
        below_5ms,
        below_10ms,
        below_50ms,
        later,
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::System;
    use qlab_loadgen::history::{ABSENT, End, FOREIGN, Kind, NEVER, Operation};
    use qlab_loadgen::sightings::Replacement;

    use super::*;

    const EQUAL: Comparison = Comparison::Equal { after_ns: 0 };

    fn put(value: u64, sent_ns: u64, end: End) -> Operation {
        let completed_ns = if end == End::Unknown { NEVER } else { sent_ns + 5 };
        Operation { sent_ns, completed_ns, value, expected: 0, key: 7, process: 0, kind: Kind::Put, end }
    }

    fn get(value: u64, sent_ns: u64) -> Operation {
        Operation { kind: Kind::Get, ..put(value, sent_ns, End::Ok) }
    }

    /// The verdict on a store of three replicas. Dynamo's reads are repeated as sightings, those of the same time as one.
    fn verdict(
        store: (&str, &str),
        operations: &[Operation],
        replaced: &[(u64, u64)],
        comparison: &Comparison,
    ) -> Verdict {
        judged(store, operations, replaced, comparison, Window::NONE).0.verdict
    }

    fn judged(
        store: (&str, &str),
        operations: &[Operation],
        replaced: &[(u64, u64)],
        comparison: &Comparison,
        window: Window,
    ) -> (Judgement, Freshness) {
        let system: System = store.0.parse().unwrap();
        let eventual =
            &(system.entry().unwrap().configure)(&store.1.parse().unwrap(), 3).unwrap().eventual.unwrap();
        let (mut history, mut sightings) = (History::default(), Sightings::default());
        operations.iter().for_each(|operation| history.push(*operation));
        let gets = Vec::from_iter(operations.iter().filter(|operation| operation.kind == Kind::Get));
        for read in gets.chunk_by(|a, b| a.sent_ns == b.sent_ns) {
            let values = read.iter().map(|get| get.value).filter(|id| *id != ABSENT);
            sightings.saw(7, read[0].sent_ns..read[0].completed_ns, values);
        }
        for &(replaced, by) in replaced {
            sightings.replaced(Replacement { replaced, by, is_certain: true });
        }
        let sightings = (store.0 == "dynamo").then_some(&sightings);
        let facts = Facts { eventual, sightings, skew_ns: 0, comparison, has_last_reads: true, window };
        // Other keys, which have no operations, change nothing.
        let mut found = Found::default();
        [check(&history, &facts), Found::default()].iter().for_each(|part| found.add(part));
        judge(&found, &facts)
    }

    const STORES: [(&str, &str); 3] =
        [("gossip", ""), ("dynamo", ""), ("dynamo", "conflicts = 'last-writer-wins'")];

    #[test]
    fn each_clause_can_fail_in_every_store() {
        for store in STORES {
            let written = [put(1, 0, End::Ok), put(2, 10, End::Ok), put(3, 10, End::Failed)];
            let after = |reads: &[Operation], comparison| {
                verdict(store, &[&written, reads].concat(), &[(1, 2)], comparison)
            };
            assert_eq!(after(&[get(1, 20), get(2, 30)], &EQUAL), Verdict::Converged, "{store:?}");
            for wrong in [
                &[get(ABSENT, 30)][..],
                &[get(1, 30)],
                &[get(FOREIGN, 20), get(2, 30)],
                &[get(3, 20), get(2, 30)],
            ] {
                assert_eq!(after(wrong, &EQUAL), Verdict::Violated, "{store:?}: {wrong:?}");
            }
            let (stuck, unknown) = (Comparison::Stuck(String::new()), Comparison::Unknown(String::new()));
            assert_eq!(after(&[get(2, 30)], &stuck), Verdict::Violated);
            assert_eq!(
                [after(&[get(2, 30)], &unknown), after(&[get(1, 30)], &unknown)],
                [Verdict::Unknown; 2]
            );
            assert_eq!(after(&[get(1, 7)], &EQUAL), Verdict::Unknown, "the key was not read in the end");
        }
    }

    #[test]
    fn an_impossible_read_is_named_even_if_the_replicas_were_not_seen_to_be_equal() {
        let [gossip, siblings, last_writer] = STORES;
        for (store, wrong, cause) in [
            (gossip, &[get(2, 1)][..], "before their writes were sent"),
            (siblings, &[get(2, 1)], "before their writes were sent"),
            (siblings, &[get(1, 20), get(1, 20)], "twice in one read"),
            (siblings, &[get(1, 20), get(2, 20)], "beside a write that had replaced them"),
            (last_writer, &[get(1, 20), get(2, 20)], "although the last writer wins"),
        ] {
            let history = [&[put(1, 0, End::Ok), put(2, 10, End::Unknown)], wrong, &[get(2, 30)]].concat();
            for comparison in [EQUAL, Comparison::Unknown(String::new())] {
                let (judgement, _) = judged(store, &history, &[(1, 2)], &comparison, Window::NONE);
                assert_eq!(judgement.verdict, Verdict::Violated, "{store:?}: {cause}");
                assert!(judgement.explanation.contains(cause), "{store:?}: {}", judgement.explanation);
            }
        }
    }

    #[test]
    fn a_deletion_explains_an_absent_key_and_its_value_must_not_return() {
        let deletion = Operation { expected: 2, ..put(ABSENT, 10, End::Ok) };
        for store in STORES {
            let ending =
                |value| verdict(store, &[put(1, 0, End::Ok), deletion, get(value, 30)], &[(1, 2)], &EQUAL);
            assert_eq!([ABSENT, 1].map(ending), [Verdict::Converged, Verdict::Violated], "{store:?}");
        }
    }

    #[test]
    fn a_write_of_unknown_outcome_excuses_a_loss_only_if_it_took_effect() {
        for store in STORES {
            let ending = |value| {
                verdict(
                    store,
                    &[put(1, 0, End::Ok), put(2, 10, End::Unknown), get(value, 30)],
                    &[(1, 2)],
                    &EQUAL,
                )
            };
            assert_eq!(
                [1, 2, ABSENT].map(ending),
                [Verdict::Converged, Verdict::Converged, Verdict::Violated]
            );
        }
    }

    #[test]
    fn a_write_of_unknown_outcome_follows_no_write_that_was_sent_after_it_was_read() {
        for store in STORES {
            let returning = [put(1, 0, End::Unknown), get(1, 10), put(2, 20, End::Ok), get(1, 30)];
            assert_eq!(verdict(store, &returning, &[(1, 2)], &EQUAL), Verdict::Violated, "{store:?}");
        }
    }

    #[test]
    fn the_warm_up_and_the_last_reads_do_not_lower_the_share_of_stale_reads() {
        let history =
            [put(1, 0, End::Ok), get(1, 8), put(2, 10, End::Ok), get(1, 20), get(2, 25), get(2, 30)];
        let stale_until =
            |end_ns| judged(STORES[0], &history, &[], &EQUAL, Window { start_ns: 10, end_ns }).1.stale;
        assert_eq!([30, 20].map(stale_until), [Some(0.5), None]);
    }

    #[test]
    fn a_stale_read_is_a_violation_where_quorums_intersect() {
        let stale = [put(1, 0, End::Ok), put(2, 10, End::Ok), get(1, 20), get(2, 30)];
        let with = |options| verdict(("dynamo", options), &stale, &[(1, 2)], &EQUAL);
        assert_eq!(
            [with(""), with("quorum_read = 2\nquorum_write = 2")],
            [Verdict::Converged, Verdict::Violated]
        );
    }
}
