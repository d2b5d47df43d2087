//! Whole runs against a store inside the process.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use qlab_kernel::{NodeId, Request};
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::driver::Retry;
use qlab_loadgen::history::{End, Kind};
use qlab_loadgen::mix::Class;
use qlab_loadgen::run::{Moment, Outcome, RunError, Spec, run};
use qlab_loadgen::share::Share;
use qlab_loadgen::target::{Event, Target};
use qlab_loadgen::targets::memory::{Engine, Memory, Store};
use qlab_machines::Answers;
use qlab_os::model::task::sleep_until;
use tokio::sync::{Notify, mpsc, watch};

use crate::virtually;

fn spec(load: &str, mix: &str) -> Spec {
    let measure = Duration::from_millis(200);
    Spec { mix: mix.parse().unwrap(), keys: 500, measure, ..crate::spec(load) }
}

fn execute(spec: Spec) -> Result<Outcome, RunError> {
    virtually(async move || run(Memory::new(Store::default(), 2), &spec, None, |_, _| {}, pending()).await)
}

#[test]
fn an_open_loop_run_offers_its_rate_and_its_history_is_complete() {
    let (outcome, moments) = virtually(async || {
        let (mut moments, target) = (Vec::new(), Memory::new(Store::default(), 2));
        let observe = |moment, at_ns| moments.push((moment, at_ns));
        (run(target, &spec("open:20000", "a"), None, observe, pending()).await.unwrap(), moments)
    });
    use Moment::{Connected, Drained, MeasureEnd, MeasureStart, Preloaded, Verified};
    let expected = [Connected, Preloaded, MeasureStart, MeasureEnd, Drained, Verified];
    assert!(moments.is_sorted_by_key(|(_, at_ns)| *at_ns));
    let (reports, others): (Vec<Moment>, Vec<Moment>) = moments
        .into_iter()
        .map(|(moment, _)| moment)
        .partition(|moment| matches!(moment, Moment::Progress(_)));
    assert_eq!(others, expected);
    let [Moment::Progress(progress)] = &reports[..] else { panic!("{reports:?}") };
    assert_eq!((progress.length_ns, progress.completed), (200_000_000, outcome.recorder.total().completed));

    let total = outcome.recorder.total();
    assert!((3600..4400).contains(&total.offered()), "20,000/s for 200 ms offer {}", total.offered());
    assert_eq!((total.answered, total.lag.len()), (total.offered(), total.offered()));
    assert_eq!(outcome.recorder.slices().iter().map(|slice| slice.offered).sum::<u64>(), total.offered());
    // Preload, the whole load and verification.
    assert_eq!(outcome.history.len() as u64, outcome.counters.completed);
    assert!(outcome.counters.completed > total.offered() * 5 / 4 + 1000);
    assert!(outcome.verified && !outcome.stopped && outcome.cpu_ns > 0);
}

#[test]
fn generators_that_share_a_load_offer_the_arrivals_of_a_single_one() {
    let whole = Spec { verify: false, ..spec("open:20000", "a") };
    let single = execute(whole.clone()).unwrap();
    let (mut first, second) = virtually(async move || {
        let (begin, start) = watch::channel(None);
        let ready = Cell::new(0);
        let generator = |number| {
            let spec = whole.clone().shared(Share { number, of: 2 }, start.clone());
            let (begin, ready) = (&begin, &ready);
            let observe = move |moment, now_ns| {
                ready.set(ready.get() + u32::from(moment == Moment::Ready));
                if (moment, ready.get()) == (Moment::Ready, 2) {
                    begin.send(Some(now_ns + 10_000_000)).unwrap();
                }
            };
            async move { run(Memory::new(Store::default(), 2), &spec, None, observe, pending()).await.unwrap() }
        };
        tokio::join!(generator(0), generator(1))
    });
    // The ids of values are positions on the tape. The first 2,000 are offered in any case.
    let writes = |outcome: &Outcome| -> BTreeSet<(u64, u32)> {
        let writes = outcome.history.iter().filter(|op| op.kind == Kind::Put && op.value < 2_500);
        writes.map(|op| (op.value, op.key)).collect()
    };
    assert!(writes(&second).len() > 300 && writes(&first).is_disjoint(&writes(&second)));
    let processes = |outcome: &Outcome| outcome.history.iter().map(|op| op.process).collect::<BTreeSet<_>>();
    assert!(processes(&first).is_disjoint(&processes(&second)));
    assert_eq!(first.recorder.window(), second.recorder.window());
    first.merge(second);
    assert_eq!(writes(&first), writes(&single));
    assert_eq!(first.history.len() as u64, first.counters.completed);
}

#[test]
fn verification_reads_the_last_written_values() {
    let outcome = execute(spec("closed:16", "f")).unwrap();
    let operations: Vec<_> = outcome.history.iter().collect();
    let (load, verification) = operations.split_at(operations.len() - 500);
    for read in verification {
        let mut writes = load.iter().rev().filter(|op| op.key == read.key && op.kind != Kind::Get);
        // One store, one thread: operations end in the order of their effects.
        let last = writes.find(|op| op.end == End::Ok).unwrap();
        assert_eq!((read.kind, read.value), (Kind::Get, last.value));
    }
    let keys: BTreeSet<_> = verification.iter().map(|op| op.key).collect();
    assert_eq!(keys.len(), 500);
    assert!(outcome.recorder.class(Class::ReadModifyWrite).answered > 100);
}

#[test]
fn a_full_history_without_a_receiver_ends_the_load_and_is_complete() {
    let spec =
        Spec { measure: Duration::from_secs(3600), history_operations_max: 5_000, ..spec("open:20000", "a") };
    let outcome = execute(spec).unwrap();
    assert!(outcome.stopped && outcome.verified);
    assert!(outcome.recorder.window().len_ns() < 3_600_000_000_000);
    assert_eq!(outcome.history.len() as u64, outcome.counters.completed);
}

#[test]
fn a_slow_receiver_of_the_history_ends_the_load_and_does_not_delay_it() {
    let (taker, _waits) = mpsc::channel(1);
    let spec = Spec {
        measure: Duration::from_secs(3600),
        history_operations_max: 5_000,
        history_taker: Some(taker),
        ..spec("open:20000", "a")
    };
    let outcome = execute(spec).unwrap();
    assert!(outcome.stopped && outcome.verified);
    assert!(outcome.handed_over_ns.unwrap() < outcome.recorder.window().end_ns);
}

#[test]
fn a_stopped_run_keeps_its_measurements() {
    let spec = Spec { measure: Duration::from_secs(3600), ..spec("open:5000/constant", "0") };
    let outcome = execute_and_stop(&spec, |_| true, Some(Moment::MeasureStart)).unwrap();
    let total = outcome.recorder.total();
    let expected = outcome.recorder.window().len_ns() / 200_000;
    assert!(outcome.stopped && expected > 500);
    assert!(total.offered().abs_diff(expected) <= 1, "{} instead of {expected}", total.offered());
    assert_eq!(total.answered, total.offered());
}

/// Far below every timeout of the specification.
const STOP_NS_MAX: u64 = 5_000_000_000;

/// A store that ignores some requests.
struct PartialStore {
    store: Store,
    accepts: fn(&Request) -> bool,
}

impl Engine for PartialStore {
    fn answer(&mut self, request: &Request, answers: &mut impl Answers) {
        if (self.accepts)(request) {
            self.store.answer(request, answers);
        }
    }
}

fn opens_sessions(request: &Request) -> bool {
    matches!(request, Request::Write(batch) if batch.bursts().all(|burst| burst.opens_session()))
}

/// Runs against a store that ignores some requests, and stops it a little after `stop_after`, or after the start.
fn execute_and_stop(
    spec: &Spec,
    accepts: fn(&Request) -> bool,
    stop_after: Option<Moment>,
) -> Result<Outcome, RunError> {
    let spec = spec.clone();
    virtually(async move || {
        let (signal, target) =
            (Notify::new(), Memory::new(PartialStore { store: Store::default(), accepts }, 2));
        if stop_after.is_none() {
            signal.notify_one();
        }
        let observe = |moment, _| {
            if Some(moment) == stop_after {
                signal.notify_one();
            }
        };
        // An async block panics when it is polled again after it has ended.
        let stop = async {
            signal.notified().await;
            sleep_until(monotonic_ns() + 125_000_000).await;
        };
        let began_ns = monotonic_ns();
        let outcome = run(target, &spec, None, observe, stop).await;
        assert!(monotonic_ns() - began_ns < STOP_NS_MAX, "the run ends soon after the stop");
        outcome
    })
}

/// A store whose connections come up one after the other, each after a pause. Only the first `up_max` do.
struct SlowStart {
    memory: Memory<Store>,
    next_ns: u64,
    up: usize,
    up_max: usize,
}

impl Target for SlowStart {
    fn retry(&self) -> Retry {
        self.memory.retry()
    }

    fn links(&self) -> usize {
        self.memory.links()
    }

    fn send(&mut self, link: usize, request: Request) {
        self.memory.send(link, request);
    }

    fn redirect(&mut self, link: usize, leader: Option<NodeId>) {
        self.memory.redirect(link, leader);
    }

    async fn receive(&mut self, events: &mut Vec<Event>) {
        tokio::select! {
            biased;
            () = self.memory.receive(events) => events.retain(|it| !matches!(it, Event::Up { link } if *link >= self.up)),
            () = sleep_until(self.next_ns), if self.up < self.up_max => {
                events.push(Event::Up { link: self.up });
                self.up += 1;
                self.next_ns += 100_000_000;
            }
        }
    }
}

/// Runs with 25 connections, of which `up_max` come up, ten in a second.
fn start_slowly(up_max: usize, connect_timeout: Duration) -> Result<Outcome, RunError> {
    let spec = Spec { sessions: 25, connect_timeout, ..spec("closed:25", "a") };
    virtually(async move || {
        let memory = Memory::new(Store::default(), 25);
        run(SlowStart { memory, next_ns: monotonic_ns(), up: 0, up_max }, &spec, None, |_, _| {}, pending())
            .await
    })
}

#[test]
fn a_run_waits_beyond_its_timeout_while_further_sessions_open() {
    assert!(start_slowly(25, Duration::from_secs(2)).unwrap().verified);
}

#[test]
fn a_run_fails_once_no_further_session_opens() {
    for up_max in [0, 3] {
        let error = start_slowly(up_max, Duration::from_millis(300)).unwrap_err();
        assert!(matches!(error, RunError::NotReady { sessions: 25, .. }), "{error}");
    }
}

#[test]
fn a_stop_before_the_load_is_an_error() {
    let spec = spec("closed:8", "0");
    let connecting = execute_and_stop(&spec, |_| false, None);
    assert!(matches!(connecting, Err(RunError::Stopped)), "{connecting:?}");
    let preloading = execute_and_stop(&spec, opens_sessions, Some(Moment::Connected));
    assert!(matches!(preloading, Err(RunError::Stopped)), "{preloading:?}");
}

#[test]
fn a_stop_during_the_load_is_not_followed_by_verification() {
    let spec = Spec { measure: Duration::from_secs(3600), ..spec("closed:8", "0") };
    let outcome = execute_and_stop(&spec, |_| true, Some(Moment::MeasureStart)).unwrap();
    assert!(outcome.stopped && !outcome.verified && outcome.recorder.total().answered > 0);
    assert!(outcome.history.iter().all(|op| op.kind == Kind::Put && op.end == End::Ok));
}

#[test]
fn a_stop_during_the_cool_down_keeps_the_window_and_skips_verification() {
    let spec = Spec { cooldown: Duration::from_secs(3600), ..spec("closed:8", "0") };
    let outcome = execute_and_stop(&spec, |_| true, Some(Moment::MeasureEnd)).unwrap();
    assert!(!outcome.stopped && !outcome.verified);
}

#[test]
fn a_stop_during_verification_keeps_the_whole_window() {
    let writes_only = |request: &Request| matches!(request, Request::Write(_));
    let outcome = execute_and_stop(&spec("closed:8", "0"), writes_only, Some(Moment::Drained)).unwrap();
    assert!(!outcome.stopped && !outcome.verified && outcome.recorder.total().answered > 0);
    let reads: Vec<_> = outcome.history.iter().filter(|op| op.kind == Kind::Get).collect();
    assert!(!reads.is_empty() && reads.iter().all(|op| op.end == End::Unknown));
}

#[test]
fn errors_name_the_invalid_field_of_a_specification() {
    let message = |spec| execute(spec).unwrap_err().to_string();
    assert!(message(Spec { sessions: 1, ..spec("closed:1", "a") }).contains("2 connections"));
    assert!(message(Spec { window: 1, ..spec("closed:64", "a") }).contains("closed:64"));
    assert!(message(Spec { give_up: Duration::ZERO, ..spec("closed:1", "a") }).contains("give_up"));
}
