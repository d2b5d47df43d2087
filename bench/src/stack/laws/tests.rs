//! Each law against made-up runs: one of a system that keeps it, and those of systems that break it.

use std::time::Duration;

use hdrhistogram::Histogram;
use qlab_loadgen::clock::nanoseconds;
use qlab_loadgen::recorder::Slice;
use qlab_os::model::Digest;
use qlab_os::model::census::{Census, Period, Sample};

use super::*;
use crate::plan::tests::plan;
use crate::plan::{Fault, System};
use crate::stack::capacity::{Capacity, Search};
use crate::stack::conditions::Conditions;
use crate::stack::experiment::Faults;
use crate::stack::observer::Record;
use crate::stack::runs::Arrivals;

const CAPACITY: Capacity = Capacity {
    per_s: 1000.0,
    outstanding: 64,
    first_per_s: 1000.0,
    answer_bytes: 100.0,
    unqueued_bytes: 1000.0,
    unqueued_operations: 100,
};
const SLICE: Duration = Duration::from_millis(100);
const USUAL_S: f64 = 0.01;

/// The conditions of a cell with 16 connections and links of 100 Mbit/s.
fn conditions(cell: &str, experiment: Experiment) -> Conditions {
    let mut drawn = (0..).map(|seed| Conditions::draw(System::DEFAULT, seed).unwrap());
    let mut conditions = drawn.find(|it| it.machine.link_bytes_per_s() == 12.5e6).unwrap();
    (conditions.point, conditions.experiment) = (plan(cell).unwrap().points.remove(0), experiment);
    conditions
}

/// A load of 400 operations per second, or less without a leader, whose fault begins after 0.8 s and ends after 2.8 s.
fn with_fault(cell: &str, kind: &str) -> Conditions {
    let faults = vec![Fault { kind: kind.parse().unwrap(), start: Duration::ZERO, duration: 20 * SLICE }];
    let is_minority = kind.ends_with("follower");
    conditions(cell, Experiment::Faults(Faults { load_share: 0.4, faults, is_minority }))
}

fn deep_queue(cell: &str) -> Conditions {
    conditions(cell, Experiment::DeepQueue { depth: 0.5 })
}

/// The seed's experiment. Its operations are due at `due_s`, and `answered_s` says when each gets its answer.
/// One without an answer is given up after ten seconds.
fn run_of(conditions: &Conditions, due_s: &[f64], answered_s: impl Fn(f64) -> Option<f64>) -> Run {
    let offer = offer(&Basis { conditions, capacity: CAPACITY }).unwrap();
    let response = Histogram::new(2).unwrap();
    let empty = Slice { offered: 0, completed: 0, errors: 0, unknown: 0, abandoned: 0, response };
    let mut slices = vec![empty; offer.length.div_duration_f64(SLICE).round() as usize];
    let ends = Vec::from_iter(due_s.iter().map(|due| (*due, answered_s(*due))));
    for (due, answered) in ends.iter().copied() {
        let (end, slice) = (answered.unwrap_or(due + 10.0), &mut slices[(10.0 * due) as usize]);
        slice.offered += 1;
        slice.unknown += u64::from(answered.is_none());
        slice.response.record(((end - due) * 1e9) as u64).unwrap();
        if let Some(slice) = slices.get_mut((10.0 * end) as usize) {
            *if answered.is_some() { &mut slice.completed } else { &mut slice.abandoned } += 1;
        }
    }
    let last_s = ends.iter().map(|(due, answered)| answered.unwrap_or(due + 10.0)).fold(0.0, f64::max);
    let sample = |step: u32| {
        let at_s = f64::from(step) / 10.0;
        let answers =
            ends.iter().filter(|(_, answered)| answered.is_some_and(|it| it <= at_s)).count() as u64;
        let commands = due_s.iter().filter(|due| **due < at_s).count() as u64;
        let census = Census { commands, answers, datagram_bytes: 1000 * answers, ..Census::default() };
        Sample { at_ns: nanoseconds(step * SLICE), census }
    };
    let steps = (10.0 * last_s.max(offer.length.as_secs_f64())).ceil() as u32;
    let load = Load {
        samples: (0..=steps).map(sample).collect(),
        slices,
        slice: SLICE,
        length: offer.length,
        client_timeout: Duration::from_millis(if offer.faults.is_overload_only() { 1000 } else { 250 }),
        converged_after: Some(Duration::ZERO),
        is_read_back: true,
        verdict: Verdict::Linearizable,
        ..Load::default()
    };
    let (record, digest) = (Record::default(), Digest::default());
    Run { offer, record, outcome: Ok(load), digest, events: 0, simulated: Duration::ZERO }
}

fn open_loop(conditions: &Conditions, answered_s: impl Fn(f64) -> Option<f64>) -> Run {
    let offer = offer(&Basis { conditions, capacity: CAPACITY }).unwrap();
    let Arrivals::Open { per_s } = offer.arrivals else { panic!("{offer:?}") };
    let count = (per_s * offer.length.as_secs_f64()).round() as u32;
    run_of(
        conditions,
        &Vec::from_iter((0..count).map(|number| (f64::from(number) + 0.5) / per_s)),
        answered_s,
    )
}

/// A closed loop that answers at this rate until `until_s`. Its last operations get their answers at
/// `last_s`.
fn closed_loop(conditions: &Conditions, per_s: f64, until_s: f64, last_s: f64) -> Run {
    let due_s = Vec::from_iter((0..(per_s * until_s) as u32).map(|number| f64::from(number) / per_s));
    run_of(conditions, &due_s, |due| Some(if due < 0.98 * until_s { due + USUAL_S } else { last_s }))
}

/// A server that stands still between two times, and then answers at this rate until its queue is empty.
fn stalling(from_s: f64, until_s: f64, per_s: f64) -> impl Fn(f64) -> Option<f64> {
    move |due| {
        let queued = if due < from_s { 0.0 } else { until_s + (due - from_s) * 400.0 / per_s };
        Some(queued.max(due + USUAL_S))
    }
}

fn changed(mut run: Run, change: impl FnOnce(&mut Load)) -> Run {
    change(run.outcome.as_mut().unwrap());
    run
}

fn with_sums(run: Run, change: impl FnOnce(&mut Census)) -> Run {
    changed(run, |load| change(&mut load.samples.last_mut().unwrap().census))
}

fn broken(conditions: &Conditions, run: &Run) -> Vec<Law> {
    let checks = check(&Basis { conditions, capacity: CAPACITY }, run);
    checks.into_iter().filter(|check| check.outcome.is_err()).map(|check| check.law).collect()
}

#[test]
fn a_deep_queue_must_keep_four_fifths_of_the_capacity_until_its_end() {
    let deep = &deep_queue("");
    assert_eq!(broken(deep, &closed_loop(deep, 850.0, 1.5, 1.5)), []);
    assert_eq!(broken(deep, &closed_loop(deep, 750.0, 1.5, 1.5)), [Law::NoCollapse]);
    assert_eq!(broken(deep, &closed_loop(deep, 1000.0, 0.3, 1.5)), [Law::NoCollapse], "it stalls");
    assert_eq!(broken(deep, &closed_loop(deep, 1000.0, 1.5, 5.0)), [], "a few operations are late");
}

#[test]
fn reads_of_new_keys_may_slow_a_full_link_only_by_the_values_that_they_find() {
    let breaks = |keys: &str, per_s, answer_bytes: u64| {
        let deep = &deep_queue(&format!("read_fraction = 0.5\nvalue_bytes = 300\n{keys}"));
        let run = changed(closed_loop(deep, per_s, 1.5, 1.5), |load| {
            (load.link_use, load.answered_bytes) = (1.0, answer_bytes * load.end().census.answers);
        });
        broken(deep, &run) == [Law::NoCollapse]
    };
    let fresh = "key_distribution = 'fresh'";
    assert!(!breaks(fresh, 600.0, 150));
    assert!(breaks(fresh, 600.0, 100), "the answers are as large as before");
    assert!(breaks(fresh, 450.0, 600), "they are larger than a value");
    assert!(breaks("", 600.0, 150), "all keys had values before");
}

#[test]
fn only_a_short_loop_that_misses_a_bound_is_made_again_and_only_once() {
    let deep = &deep_queue("");
    let basis = &Basis { conditions: deep, capacity: CAPACITY };
    assert!(longer_offer(basis, &closed_loop(deep, 850.0, 1.5, 1.5)).is_none());
    let slow = closed_loop(deep, 750.0, 1.5, 1.5);
    let offer = longer_offer(basis, &slow).unwrap();
    assert!(offer.length > slow.offer.length && offer.load() == slow.offer.load());
    let wedged = changed(closed_loop(deep, 750.0, 1.5, 1.5), |load| load.is_read_back = false);
    assert!(longer_offer(basis, &wedged).is_none());
    let again = Run { offer, ..slow };
    assert!(longer_offer(basis, &again).is_none());
    assert_eq!(broken(deep, &again), [Law::NoCollapse]);
}

#[test]
fn a_control_corrects_the_capacity_only_after_a_miss_and_only_so_far() {
    let deep = &deep_queue("");
    let basis = &Basis { conditions: deep, capacity: CAPACITY };
    assert!(control_offer(basis, &closed_loop(deep, 850.0, 1.5, 1.5)).is_none());
    let control = control_offer(basis, &closed_loop(deep, 750.0, 1.5, 3.0)).unwrap();
    assert_eq!((control.load().as_str(), control.length), ("closed:64", Duration::from_secs(3)));
    for (cell, expected) in [("", [true, false, false]), ("system = 'gossip'", [true, true, false])] {
        let conditions = &deep_queue(cell);
        let with = |per_s| Basis { conditions, capacity: Capacity { per_s, ..CAPACITY } };
        let holds = |per_s| check_control(&with(1000.0), &with(per_s)).outcome.is_ok();
        assert_eq!([550.0, 400.0, 300.0].map(holds), expected, "{cell}");
    }
}

#[test]
fn the_allowances_for_a_control_and_for_a_deep_queue_do_not_multiply() {
    for (cell, control_per_s, [kept, decayed]) in [
        ("", 510.0, [505.0, 420.0]),
        ("system = 'dynamo'\nkey_distribution = 'fresh'", 340.0, [338.0, 280.0]),
    ] {
        let conditions = &deep_queue(cell);
        let corrected = &Basis { conditions, capacity: Capacity { per_s: control_per_s, ..CAPACITY } };
        let outcome = |per_s| {
            let run = closed_loop(conditions, per_s, 1.5, 1.5);
            no_collapse::check_throughput(corrected, &run.offer, run.outcome.as_ref().unwrap())
        };
        assert_eq!((outcome(kept), outcome(decayed).is_err()), (Ok(()), true), "{cell}");
    }
}

#[test]
fn a_seed_whose_queue_cannot_be_deeper_draws_another_experiment() {
    let deep = &deep_queue("");
    let capacity = Capacity { outstanding: 40_000, ..CAPACITY };
    assert!(offer(&Basis { conditions: deep, capacity }).is_none());
    let (_, offer) = crate::stack::first_that_fits(deep, capacity).unwrap();
    assert_ne!(offer.name(), "deep queue");
}

#[test]
fn a_run_with_faults_is_replaced_only_if_its_load_was_too_high_and_its_cluster_works() {
    let cut = &with_fault("", "partition");
    let with = |per_s| Basis { conditions: cut, capacity: Capacity { per_s, ..CAPACITY } };
    let slow = || open_loop(cut, stalling(0.8, 2.8, 450.0));
    let lighter = |per_s, run| lighter_offer(&with(1000.0), &with(per_s), &run).map(|offer| offer.load());
    assert_eq!(lighter(500.0, slow()).as_deref(), Some("open:200.0/constant"));
    assert_eq!(lighter(850.0, slow()), None);
    assert_eq!(lighter(500.0, changed(slow(), |load| load.is_read_back = false)), None);
}

#[test]
fn the_capacity_for_a_backlog_leaves_out_the_quick_start_of_a_new_cluster() {
    let conditions = &with_fault("", "partition");
    let basis = Basis { conditions, capacity: CAPACITY };
    let faulty = offer(&basis).unwrap();
    let steady = (0..(300.0 * faulty.length.as_secs_f64()) as u32).map(|number| f64::from(number) / 300.0);
    let due_s = Vec::from_iter(std::iter::repeat_n(0.0, 6000).chain(steady));
    let control = run_of(conditions, &due_s, |due| Some(due + USUAL_S));
    let mut search = Search::ended(conditions, CAPACITY);
    search.correct(control.outcome.as_ref().unwrap(), drain_start(&basis, &faulty));
    assert!((search.basis().capacity.per_s - 300.0).abs() < 2.0, "{:?}", search.basis().capacity);
    assert_eq!(drain_start(&basis, &Offer::closed(64, faulty.length)), Duration::ZERO);
}

#[test]
fn only_the_bytes_of_siblings_and_the_refusals_of_full_keys_may_lower_the_throughput() {
    let hot = "system = 'dynamo'\nkeys = 16\nkey_distribution = 'hotspot:0.001:0.9'";
    for (cell, outstanding, per_s, expected) in [
        (&format!("{hot}\nvalue_bytes = 1024")[..], 256, 300.0, &[][..]),
        (&format!("{hot}\nvalue_bytes = 16"), 256, 300.0, &[Law::NoCollapse]),
        (&format!("{hot}\nvalue_bytes = 16"), 1024, 300.0, &[]),
        (&format!("{hot}\nvalue_bytes = 16"), 1024, 150.0, &[Law::NoCollapse]),
        ("system = 'dynamo'\nkey_distribution = 'fresh'", 1024, 300.0, &[Law::NoCollapse]),
        ("system = 'abd'\nkeys = 16", 1024, 300.0, &[Law::NoCollapse]),
    ] {
        let deep = &deep_queue(cell);
        let mut run = closed_loop(deep, per_s, 1.5, 1.5);
        run.offer.arrivals = Arrivals::Closed { outstanding };
        assert_eq!(broken(deep, &run), expected, "{cell}, closed:{outstanding}");
    }
}

#[test]
fn only_shared_cores_and_new_reno_lower_the_load_under_faults() {
    let load = |cell: &str, kind, cores| {
        let mut conditions = with_fault(cell, kind);
        conditions.machine.cores = cores;
        offer(&Basis { conditions: &conditions, capacity: CAPACITY }).unwrap().load()
    };
    let full = "open:400.0/constant";
    assert_eq!(
        [load("groups = 2", "partition", 2), load("groups = 2", "partition", 1)],
        [full, "open:200.0/constant"]
    );
    let far = "sites = 'virginia+ireland+california'\nvalue_bytes = 4096\nkeys = 10";
    assert_ne!(load(far, "loss", 1), full);
    assert_eq!(load(&format!("{far}\ncongestion = 'bbr'"), "loss", 1), full);
}

#[test]
fn a_full_link_may_carry_twice_the_needed_bytes() {
    let deep = &deep_queue("");
    let sending = |times: u64, link_use| {
        let run = with_sums(closed_loop(deep, 1000.0, 1.5, 1.5), |census| census.datagram_bytes *= times);
        broken(deep, &changed(run, |load| load.link_use = link_use))
    };
    assert_eq!([sending(2, 1.0), sending(3, 1.0), sending(3, 0.5)], [vec![], vec![Law::NoCollapse], vec![]]);
}

#[test]
fn the_backlog_must_be_gone_by_a_deadline_that_follows_from_the_spare_capacity() {
    let cut = &with_fault("", "partition");
    // An outage of 2 s, and three times 800 operations at a spare 600 per second. The load goes on for 0.8 s.
    assert_eq!(open_loop(cut, Some).offer.length, Duration::from_millis(2800 + 2000 + 4000 + 800));
    assert_eq!(broken(cut, &open_loop(cut, stalling(0.8, 4.0, 1000.0))), []);
    assert_eq!(broken(cut, &open_loop(cut, stalling(0.8, 2.8, 450.0))), [Law::Recovery]);
    let serves_newest = |due| Some(if (0.8..2.8).contains(&due) { 10.5 } else { due + USUAL_S });
    assert_eq!(broken(cut, &open_loop(cut, serves_newest)), [Law::Recovery]);
}

#[test]
fn operations_that_a_fault_strikes_or_that_are_given_up_do_not_loosen_the_bounds() {
    let cut = &with_fault("", "partition");
    assert_eq!(broken(cut, &open_loop(cut, |due| (due < 0.45).then_some(due + USUAL_S))), [Law::Recovery]);
    let gives_up_at_once = changed(open_loop(cut, |due| Some(due + USUAL_S)), |load| {
        load.slices.iter_mut().for_each(|slice| slice.unknown = slice.offered / 2);
    });
    assert_eq!(broken(cut, &gives_up_at_once), [Law::Recovery]);
}

#[test]
fn writes_of_unknown_outcome_excuse_no_later_refusals() {
    let cut =
        &with_fault("system = 'dynamo'\nkeys = 16\nkey_distribution = 'hotspot:0.001:0.9'", "partition:2");
    let gives_up =
        |load: &mut Load| load.slices[8..28].iter_mut().for_each(|slice| slice.unknown = slice.offered);
    let run = || changed(open_loop(cut, |due| Some(due + USUAL_S)), gives_up);
    assert_eq!(broken(cut, &run()), []);
    let refuses = changed(run(), |load| load.slices[28..].iter_mut().for_each(|slice| slice.offered *= 5));
    assert_eq!(broken(cut, &refuses), [Law::Recovery]);
}

#[test]
fn an_eventual_store_may_wait_for_its_anti_entropy_only_after_a_kill() {
    let converging = |kind, after| {
        let conditions = &with_fault("system = 'dynamo'\nreplicas = 5\nkeys = 10", kind);
        let run = open_loop(conditions, |due| Some(due + USUAL_S));
        broken(conditions, &changed(run, |load| load.converged_after = after))
    };
    let (soon, later) = (Some(10 * SLICE), Some(50 * SLICE));
    assert_eq!([converging("partition:2", soon), converging("kill:2", later)], [[]; 2]);
    assert_eq!([converging("partition:2", later), converging("kill:2", None)], [[Law::Recovery]; 2]);
}

#[test]
fn retries_are_bounded_by_the_delayed_operations_and_a_probe_for_each_replica() {
    // About 1,350 operations are delayed.
    let retrying = |cell, retries| {
        let cut = &with_fault(cell, "partition");
        broken(cut, &with_sums(open_loop(cut, stalling(0.8, 2.8, 1000.0)), |census| census.retries = retries))
    };
    for cell in ["", "replicas = 9", "system = 'pbft'"] {
        assert_eq!(
            [retrying(cell, 3500), retrying(cell, 5500)],
            [vec![], vec![Law::BoundedRetries]],
            "{cell}"
        );
    }
    let crowded = &with_fault("replicas = 9\nconnections = 512", "kill-follower");
    let prompt = |retries| {
        broken(crowded, &with_sums(open_loop(crowded, |due| Some(due + USUAL_S)), |it| it.retries = retries))
    };
    assert_eq!(
        [prompt(3000), prompt(3300)],
        [vec![], vec![Law::BoundedRetries]],
        "a faulty follower needs no search"
    );
    let deep = &deep_queue("");
    let calm =
        |retries| broken(deep, &with_sums(closed_loop(deep, 1000.0, 1.5, 1.5), |it| it.retries = retries));
    assert_eq!([calm(20), calm(100)], [vec![], vec![Law::BoundedRetries]]);
}

#[test]
fn sessions_must_open_with_few_attempts() {
    let deep = &deep_queue("");
    let opening = |openings, failure: Option<Failure>| {
        let samples = [0, openings]
            .map(|openings| Sample { at_ns: 0, census: Census { openings, ..Census::default() } });
        let periods = vec![Period { samples: samples.into(), ..Period::default() }];
        let run = closed_loop(deep, 1000.0, 1.5, 1.5);
        let outcome = failure.map_or(run.outcome, Err);
        broken(deep, &Run { record: Record { periods, ..Record::default() }, outcome, ..run })
    };
    assert_eq!([opening(160, None), opening(161, None)], [vec![], vec![Law::BoundedRetries]]);
    assert_eq!(opening(16, Some(Failure::Unserved)), [Law::NoCollapse]);
    assert_eq!(opening(16, Some(Failure::Error("replica 1 panicked".to_owned()))), [Law::Verdict]);
}

#[test]
fn a_returning_follower_may_cost_what_it_has_missed_up_to_one_window_and_no_election() {
    let small = &with_fault("value_bytes = 16", "kill-follower");
    assert_eq!(broken(small, &open_loop(small, stalling(2.8, 3.1, 1000.0))), [Law::HarmlessMinority]);
    let away = &with_fault("value_bytes = 8192", "kill-follower");
    assert_eq!(broken(away, &open_loop(away, stalling(2.8, 3.1, 1000.0))), []);
    assert_eq!(broken(away, &open_loop(away, stalling(2.8, 3.4, 1000.0))), [Law::HarmlessMinority]);
    let elects = with_sums(open_loop(away, |due| Some(due + USUAL_S)), |census| census.elections = 1);
    assert_eq!(broken(away, &elects), [Law::HarmlessMinority]);
}

#[test]
fn without_a_leader_only_the_clients_of_the_victim_may_wait_and_only_until_they_leave_it() {
    let away = &with_fault("system = 'abd'", "pause-follower");
    // Two replicas must be able to take the load of three.
    let is_of_victim = |due: f64| due >= 0.8 && ((400.0 * 2.0 / 3.0 * due) as u32).is_multiple_of(4);
    let leaving_at =
        |at_s: f64| move |due: f64| Some(USUAL_S + if is_of_victim(due) { due.max(at_s) } else { due });
    assert_eq!(broken(away, &open_loop(away, leaving_at(1.2))), []);
    assert_eq!(broken(away, &open_loop(away, leaving_at(2.8))), [Law::HarmlessMinority]);
    assert!(broken(away, &open_loop(away, stalling(0.8, 2.8, 10_000.0))).contains(&Law::HarmlessMinority));
    assert_eq!(broken(away, &open_loop(away, stalling(2.8, 3.8, 10_000.0))), [Law::HarmlessMinority]);
}

#[test]
fn an_idle_cluster_has_its_earlier_timers_and_messages_and_no_queue() {
    let [raft, epaxos] = ["", "system = 'epaxos'"].map(|cell| deep_queue(cell).point);
    let before =
        Census { datagram_bytes: 10_000, wake_ups: 100, messages: 100, timeouts: 50, ..Census::default() };
    let is_quiet = |after| quiet::holds(&raft, &before, &after);
    assert!(is_quiet(Census {
        datagram_bytes: 20_000,
        wake_ups: 200,
        messages: 122,
        timeouts: 58,
        ..before
    }));
    assert!(!is_quiet(Census { timeouts: 59, ..before }), "a leaked timer");
    assert!(!is_quiet(Census { messages: 123, ..before }));
    let with_vectors = Census { datagram_bytes: 25_000, ..before };
    assert!(!is_quiet(with_vectors) && quiet::holds(&epaxos, &before, &with_vectors));
    assert!(!is_quiet(Census { wake_ups: 201, ..before }));
    assert!(!is_quiet(Census { wake_ups: 401, sends: 1000, ..before }), "sends that acknowledge nothing");
    let in_step = Census { sends: 300, ..before };
    let [apart, busy] =
        [600, 601].map(|wake_ups| quiet::holds(&raft, &in_step, &Census { wake_ups, ..in_step }));
    assert!(apart && !busy);
    assert!(!is_quiet(Census { reported_backlog: 1, ..before }));
}

#[test]
fn only_a_collapse_excuses_an_unknown_verdict_and_nothing_a_violation() {
    let deep = &deep_queue("");
    let judged = |per_s, retries, verdict| {
        let run = with_sums(closed_loop(deep, per_s, 1.5, 1.5), |census| census.retries = retries);
        broken(deep, &changed(run, |load| load.verdict = verdict))
    };
    assert_eq!(judged(100.0, 0, Verdict::Unknown), [Law::NoCollapse]);
    assert_eq!(judged(1000.0, 500, Verdict::Unknown), [Law::BoundedRetries, Law::Verdict]);
    assert_eq!(judged(100.0, 0, Verdict::Violated), [Law::NoCollapse, Law::Verdict]);
    let unread = changed(closed_loop(deep, 1000.0, 1.5, 1.5), |load| load.is_read_back = false);
    assert_eq!(broken(deep, &unread), [Law::NoCollapse]);
}

#[test]
fn a_run_without_writes_may_have_an_unknown_verdict_but_no_violation() {
    let deep = &deep_queue("");
    let judged = |verdict| {
        let run = closed_loop(deep, 1000.0, 1.5, 1.5);
        broken(deep, &changed(run, |load| (load.has_only_reads, load.verdict) = (true, verdict)))
    };
    assert_eq!([judged(Verdict::Unknown), judged(Verdict::Violated)], [vec![], vec![Law::Verdict]]);
}
