//! Judges the history of a run: after the run if the history fits into memory, otherwise in pieces while the run goes on.
//!
//! Judging during a run uses one thread, so that the replicas keep the other processors. It begins when memory is full. Several
//! generators hand over their own pieces. Only load generators on this host machine do: sending pieces from others during a run would
//! disturb the measured network, and the order of their operations is known best after the run. Their histories arrive packed, and are
//! judged piece by piece as they are unpacked.
//!
//! Replicas with a log also keep a hash of all entries that they applied. If the hashes differ after the load, the row is `VIOLATED`,
//! whatever the clients saw. It is `unknown` if the replicas do not reach one index within 20 seconds, or if a key cannot be read at the
//! end.
//!
//! A piece is a sixteenth of the memory for the history. The load never waits for the judge: if four pieces wait, it ends as `INVALID`.

use std::collections::BTreeSet;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, anyhow};
use qlab_loadgen::history::{History, Piece};
use qlab_loadgen::run::Outcome;
use tokio::sync::mpsc::{self, Sender};

use super::verdict::{Judgement, agreement, in_group};
use super::{Check, Findings, Replicas};
use crate::common::clock::{Stopwatch, wait};

/// Pieces that may wait for the judge before the load ends: a quarter of what is kept in memory.
const PIECES_WAITING_MAX: usize = 4;
/// Longest time that replicas may take after the load to reach the same index.
const AGREEMENT_TIME_MAX: Duration = Duration::from_secs(20);
/// Interval between comparisons of their indices.
const AGREEMENT_INTERVAL: Duration = Duration::from_millis(50);

/// The state of judging so far.
pub trait Progress: Send + 'static {
    /// Judges the oldest operations.
    fn add_piece(&mut self, piece: Piece) -> anyhow::Result<()>;

    /// Judges the rest, and returns the verdict on all of them.
    fn conclude(self, rest: History) -> anyhow::Result<Judgement>;
}

/// A thread that judges the pieces of a run.
pub struct Judge<P> {
    taker: Sender<Piece>,
    thread: JoinHandle<anyhow::Result<P>>,
    has_hashes: bool,
}

impl<P: Progress> Judge<P> {
    /// Starts the thread, for the pieces of this number of load generators. With `has_hashes`, the check also compares the replicas.
    pub fn start(mut progress: P, generators: u32, has_hashes: bool) -> anyhow::Result<Self> {
        let (taker, mut pieces) = mpsc::channel::<Piece>(PIECES_WAITING_MAX);
        let judge = move || {
            let pool = rayon::ThreadPoolBuilder::new().num_threads(1).build()?;
            // The times that limit the later pieces of each generator. The earliest one limits all later pieces.
            let mut since_ns = vec![0; generators as usize];
            while let Some(mut piece) = pieces.blocking_recv() {
                since_ns[piece.generator as usize] = piece.since_ns;
                piece.since_ns = since_ns.iter().copied().min().unwrap_or_default();
                pool.install(|| progress.add_piece(piece))?;
            }
            Ok(progress)
        };
        let thread = std::thread::Builder::new().name("judge".into()).spawn(judge);
        Ok(Self { taker, thread: thread.context("cannot start the judge's thread")?, has_hashes })
    }

    /// Judges the rest of a history and returns the verdict on all of it.
    pub fn conclude(self, rest: History) -> anyhow::Result<Judgement> {
        drop(self.taker);
        self.thread.join().map_err(|_| anyhow!("the judge panicked"))??.conclude(rest)
    }
}

impl<P: Progress> Check for Judge<P> {
    fn taker(&self) -> Option<Sender<Piece>> {
        Some(self.taker.clone())
    }

    fn finish(
        self: Box<Self>,
        outcome: &mut Outcome,
        replicas: &mut dyn Replicas,
    ) -> anyhow::Result<Findings> {
        let has_hashes = self.has_hashes;
        let mut judgement = self.conclude(std::mem::take(&mut outcome.history))?;
        if has_hashes && let Err(error) = judge_agreement(replicas, &mut judgement) {
            judgement.mark_incomplete(&format!("the replicas could not be compared: {error:#}"));
        }
        Ok(judgement.into())
    }
}

/// Waits until the replicas of each group have applied the same index, then compares their hashes.
fn judge_agreement(replicas: &mut dyn Replicas, judgement: &mut Judgement) -> anyhow::Result<()> {
    let (waited, mut compared) = (Stopwatch::start(), BTreeSet::new());
    loop {
        let (groups, is_late) = (replicas.statuses()?, waited.elapsed() > AGREEMENT_TIME_MAX);
        for (group, statuses) in groups.iter().enumerate() {
            match agreement(statuses) {
                _ if compared.contains(&group) => {}
                Some(Ok(())) => {}
                Some(Err(difference)) => judgement.violate(&in_group(group, groups.len(), difference)),
                None if is_late => {
                    let lag =
                        format!("the replicas have not applied the same index after {AGREEMENT_TIME_MAX:?}");
                    judgement.mark_incomplete(&in_group(group, groups.len(), lag));
                }
                None => continue,
            }
            compared.insert(group);
        }
        if compared.len() == groups.len() {
            return Ok(());
        }
        wait(AGREEMENT_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::pending;
    use std::rc::Rc;

    use qlab_checker::{Model, Options, Pieces};
    use qlab_kernel::Request;
    use qlab_loadgen::clock::monotonic_ns;
    use qlab_loadgen::run::{Spec, run};
    use qlab_loadgen::share::Share;
    use qlab_loadgen::targets::memory::{Engine, Memory, Store};
    use qlab_machines::Answers;
    use qlab_report::Verdict;
    use tokio::sync::watch;

    use super::*;

    /// A store that several generators use, which run on one thread.
    #[derive(Clone, Default)]
    struct Shared(Rc<RefCell<Store>>);

    impl Engine for Shared {
        fn answer(&mut self, request: &Request, answers: &mut impl Answers) {
            self.0.borrow_mut().answer(request, answers);
        }
    }

    #[test]
    fn histories_of_two_generators_that_do_not_fit_into_memory_are_judged_in_pieces() {
        let judge = Judge::start(Pieces::new(Model::Kv, Options::default()), 2, false).unwrap();
        let operations_max = 2_000;
        let (_start, started) = watch::channel(Some(monotonic_ns()));
        let spec = Spec {
            // No more than may wait for the judge, however slow it is.
            load: "open:15000".parse().unwrap(),
            mix: "a".parse().unwrap(),
            keys: 500,
            warmup: Duration::ZERO,
            measure: Duration::from_millis(400),
            cooldown: Duration::ZERO,
            history_operations_max: operations_max,
            history_taker: judge.taker(),
            ..Spec::default()
        };
        let specs = [0, 1].map(|number| spec.clone().shared(Share { number, of: 2 }, started.clone()));
        drop(spec);
        let store = Shared::default();
        let generator = |spec| run(Memory::new(store.clone(), 2), spec, None, |_, _| {}, pending());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let outcomes = runtime.block_on(async { tokio::join!(generator(&specs[0]), generator(&specs[1])) });
        drop(specs);
        let (mut outcome, other) = (outcomes.0.unwrap(), outcomes.1.unwrap());
        assert!(outcome.handed_over_ns.is_some() && other.handed_over_ns.is_some());
        outcome.merge(other);
        assert!(!outcome.stopped && outcome.history.len() <= operations_max);
        let judgement = judge.conclude(outcome.history).unwrap();
        assert_eq!((judgement.verdict, judgement.explanation), (Verdict::Linearizable, String::new()));
        assert_eq!(judgement.judged_ops, outcome.counters.completed);
    }
}
