//! The laziest wrong systems that a verdict would pass without the audit, in this process.

use std::future::pending;
use std::time::Duration;

use qlab_host::control::Status;
use qlab_kernel::command::TAKEN;
use qlab_kernel::{Command, Index, Outcome, Request};
use qlab_loadgen::run::{Spec, run};
use qlab_loadgen::targets::memory::{Engine, Memory, Store};
use qlab_loadgen::values::value_id;
use qlab_machines::answers::outcomes_bytes;
use qlab_machines::{Answers, kv, lock};
use qlab_products::client::Failure;
use qlab_report::Verdict;

use super::*;
use crate::plan::tests::plan;
use crate::workloads::{Replicas, Setting};

const KEYS: u32 = 10;

/// A single replica.
struct One;

impl Replicas for One {
    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
        Ok(vec![vec![Status::default()]])
    }

    fn read_all(&mut self) -> anyhow::Result<Option<Vec<Result<(), Failure>>>> {
        Ok(None)
    }
}

/// The verdicts on a system under the load of a cell: without the audit, and with it.
fn verdicts<E: Engine>(cell: &str, engine: impl Fn() -> E) -> [Verdict; 2] {
    let point = &plan(cell).unwrap().points[0];
    let spec = Spec {
        // One operation at a time, so that none contends with another.
        load: "closed:1".parse().unwrap(),
        workload: point.workload().operations().service,
        mix: point.mix,
        keys: KEYS,
        key_distribution: point.key_distribution,
        preload: point.preloads(),
        verify: point.verifies(),
        warmup: Duration::ZERO,
        measure: Duration::from_millis(300),
        cooldown: Duration::ZERO,
        ..Spec::default()
    };
    let runtime = qlab_loadgen::offer::runtime().unwrap();
    [None, Some(point.audit(Duration::ZERO))].map(|audit| {
        let spec = Spec { audit: audit.clone().unwrap_or_default(), ..spec.clone() };
        let mut outcome =
            runtime.block_on(run(Memory::new(engine(), 1), &spec, None, |_, _| {}, pending())).unwrap();
        let check = point.workload().check(Setting { generators: 1, is_one_host: true }).unwrap();
        let mut judgement = check.finish(&mut outcome, &mut One).unwrap().judgement;
        if audit.is_some() {
            require(point, outcome.recorder.tally(), &mut judgement);
        }
        judgement.verdict
    })
}

/// A correct store, except for the writes to which `outcome` gives an outcome without their execution.
struct Answering<F> {
    store: Store,
    outcome: F,
}

fn answering<F: FnMut(&[u8]) -> Option<Outcome>>(outcome: F) -> Answering<F> {
    Answering { store: Store::default(), outcome }
}

impl<F: FnMut(&[u8]) -> Option<Outcome>> Engine for Answering<F> {
    fn answer(&mut self, request: &Request, answers: &mut impl Answers) {
        let Request::Write(batch) = request else { return self.store.answer(request, answers) };
        let outcomes =
            batch.bursts().flat_map(|burst| burst.commands()).map(|(_, command)| (self.outcome)(command));
        let Some(outcomes) = outcomes.collect::<Option<Vec<_>>>().filter(|outcomes| !outcomes.is_empty())
        else {
            return self.store.answer(request, answers);
        };
        let mut outcomes = outcomes.into_iter();
        for burst in batch.bursts() {
            let answer = answers.room(burst.session, outcomes_bytes(burst.count as usize)).unwrap();
            answer.begin_written(burst.session, burst.first, Index::ZERO);
            outcomes.by_ref().take(burst.count as usize).for_each(|outcome| answer.push_outcome(outcome));
        }
    }
}

/// The place of a put in the load; `None` for other commands, and for the puts before the load.
fn put_of_load(command: &[u8]) -> Option<u64> {
    let Ok(Command::Put { value, .. }) = Command::parse(command) else { return None };
    value_id(value)?.checked_sub(Spec::default().first_value_id + u64::from(KEYS))
}

#[test]
fn a_store_that_loses_writes_which_are_overwritten_later_is_violated() {
    let forgetful = || answering(|command| (put_of_load(command)? < 4).then_some(Outcome::of(kv::STORED)));
    assert_eq!(verdicts("", forgetful), [Verdict::Linearizable, Verdict::Violated]);
    assert_eq!(verdicts("system = \"zookeeper\"", forgetful), [Verdict::Ordered, Verdict::Violated]);
    assert_eq!(verdicts("", Store::default), [Verdict::Linearizable; 2]);
}

#[test]
fn a_store_that_only_acknowledges_deletions_is_violated() {
    let cell = "read_fraction = 0.5\ndelete_fraction = 0.2";
    let is_deletion = |command: &[u8]| matches!(Command::parse(command), Ok(Command::Delete { .. }));
    let keeping = || answering(|command| is_deletion(command).then_some(Outcome::of(kv::DELETED)));
    assert_eq!(verdicts(cell, keeping), [Verdict::Violated; 2]);
    assert_eq!(verdicts(cell, Store::default), [Verdict::Linearizable; 2]);
}

#[test]
fn a_store_that_refuses_every_write_of_the_load_is_unknown() {
    let full = || answering(|command| put_of_load(command).map(|_| Outcome::of(kv::FULL)));
    assert_eq!(verdicts("", full), [Verdict::Linearizable, Verdict::Unknown]);
}

#[test]
fn a_store_that_was_never_written_is_unknown() {
    let cell = "key_distribution = \"fresh\"\nread_fraction = 1";
    assert_eq!(verdicts(cell, Store::default), [Verdict::Linearizable, Verdict::Unknown]);
}

#[test]
fn an_ordered_store_whose_swaps_always_mismatch_is_unknown() {
    let is_swap = |command: &[u8]| matches!(Command::parse(command), Ok(Command::CompareAndSet { .. }));
    let mismatching = || answering(|command| is_swap(command).then_some(Outcome::of(kv::MISMATCH)));
    let cell = "system = \"zookeeper\"\nworkload = \"f\"";
    assert_eq!(verdicts(cell, mismatching), [Verdict::Ordered, Verdict::Unknown]);
    assert_eq!(verdicts(cell, Store::default), [Verdict::Ordered; 2]);
}

#[test]
fn registers_that_accept_a_second_value_or_none_do_not_pass() {
    assert_eq!(verdicts("system = \"paxos\"", Store::default), [Verdict::Linearizable, Verdict::Violated]);
    let taken = || answering(|_| Some(Outcome::of(TAKEN)));
    assert_eq!(verdicts("system = \"paxos\"", taken)[1], Verdict::Violated);
}

#[test]
fn a_lock_service_that_grants_every_lock_or_none_does_not_pass() {
    let service = |acquired: u8| {
        let mut number = 0;
        answering(move |command| {
            number += 1;
            let status = match lock::Command::parse(command).ok()? {
                lock::Command::Open { .. } => lock::OPENED,
                lock::Command::Renew { .. } => lock::RENEWED,
                lock::Command::Acquire { .. } => acquired,
                _ => lock::RELEASED,
            };
            Some(Outcome { status, number })
        })
    };
    let locks = "machine = \"locks\"";
    assert_eq!(verdicts(locks, || service(lock::GRANTED)), [Verdict::Exclusive, Verdict::Violated]);
    assert_eq!(verdicts(locks, || service(lock::FULL)), [Verdict::Exclusive, Verdict::Unknown]);
}

#[test]
fn clocks_that_could_hide_a_stale_read_leave_no_verdict_on_the_order() {
    let mut recorder =
        Recorder::new(qlab_loadgen::window::Window { start_ns: 0, end_ns: 10_000_000 }, 10_000_000);
    recorder.answered(
        Class::Write,
        qlab_loadgen::recorder::Times { intended_ns: 0, sent_ns: 0, completed_ns: 1_000_000 },
        false,
    );
    let judged = |system: &str, verdict, error_ns| {
        let mut judgement = Judgement::of(verdict, 1);
        require_order(
            &plan(&format!("system = '{system}'")).unwrap().points[0],
            [(&recorder, error_ns)].into_iter(),
            &mut judgement,
        );
        judgement.verdict
    };
    let linearizable = [0, 1_500_000, 2_500_000].map(|it| judged("raft", Verdict::Linearizable, it));
    assert_eq!(linearizable, [Verdict::Linearizable, Verdict::Linearizable, Verdict::Unknown]);
    assert_eq!(judged("raft", Verdict::Violated, 2_500_000), Verdict::Violated);
    assert_eq!(judged("gossip", Verdict::Converged, 2_500_000), Verdict::Converged);
}
