//! Judges the history of a run: after the run if the history fits into memory, otherwise in pieces while the run goes on.
//!
//! Judging during a run uses one thread, so that the replicas keep the other processors. It begins when memory is full. Several
//! generators hand over their own pieces. Only load generators on this host machine do: sending pieces from others during a run would
//! disturb the measured network, and the order of their operations is known best after the run.

use std::thread::JoinHandle;

use anyhow::{Context, anyhow};
use qlab_checker::{Model, Operation, Options, Pieces, Tenure, TenurePieces};
use qlab_loadgen::arrivals::Load;
use qlab_loadgen::history::{self, Piece};
use qlab_loadgen::run::Spec;
use qlab_machines::MachineKind;
use qlab_report::Verdict;
use tokio::sync::mpsc::{self, Sender};

use crate::measure::generators::Generators;
use crate::measure::ordered::is_ordered;
use crate::measure::verdict::{Judgement, convert, sum_up, tenure};
use crate::plan::Point;

/// Pieces that may wait for the judge before the load ends: a quarter of what is kept in memory.
const PIECES_WAITING_MAX: usize = 4;

/// Expected throughput of a closed loop, in operations per second; it is unknown before the run.
pub const CLOSED_LOOP_PER_S: f64 = 200_000.0;

/// The guarantee that a history is checked for.
#[derive(Clone, Copy, Debug)]
pub enum Guarantee {
    /// Keys are linearizable objects.
    Linearizable(Model),
    /// No two clients hold a lock at the same time.
    Exclusive,
}

/// The guarantee of a system, if it can be judged in pieces; `None` if all operations must be known at once, or if
/// there are none.
pub fn guarantee(point: &Point) -> Option<Guarantee> {
    match point.machine.kind {
        _ if point.eventual().is_some() || is_ordered(point) || point.is_set() || !point.has_load() => None,
        MachineKind::Kv => Some(Guarantee::Linearizable(point.system.model())),
        MachineKind::Locks => Some(Guarantee::Exclusive),
    }
}

/// A warning before a run that will end early because all its operations must be known at once and do not fit into memory.
pub fn warning(point: &Point, spec: &Spec, generators: &Generators) -> Option<String> {
    let rate_per_s = match spec.load {
        Load::Open { rate_per_s, .. } => rate_per_s,
        Load::Closed { .. } => CLOSED_LOOP_PER_S,
    };
    let seconds = spec.history_operations_max as f64 / rate_per_s;
    let why = match guarantee(point) {
        None if !point.has_load() => return None,
        None => point.system.name(),
        Some(_) if !generators.are_here() => "a load from other host machines",
        Some(_) => return None,
    };
    ((spec.warmup + spec.measure).as_secs_f64() > seconds).then(|| {
        format!(
            "{why} can only be judged with all operations of the run in memory, where {} fit: the load will end after \
             {seconds:.0} s at {rate_per_s:.0} operations per second; choose a shorter window or a lower rate",
            spec.history_operations_max
        )
    })
}

/// A thread that judges the pieces of a run.
pub struct Judge {
    taker: Sender<Piece>,
    thread: JoinHandle<anyhow::Result<Progress>>,
}

impl Judge {
    /// Starts the thread, for the pieces of this number of load generators.
    pub fn start(guarantee: Guarantee, generators: u32) -> anyhow::Result<Self> {
        let (taker, mut pieces) = mpsc::channel::<Piece>(PIECES_WAITING_MAX);
        let judge = move || {
            let pool = rayon::ThreadPoolBuilder::new().num_threads(1).build()?;
            let mut progress = Progress::new(guarantee);
            // The times that limit the later pieces of each generator. The earliest one limits all later pieces.
            let mut since_ns = vec![0; generators as usize];
            while let Some(mut piece) = pieces.blocking_recv() {
                since_ns[piece.generator as usize] = piece.since_ns;
                piece.since_ns = since_ns.iter().copied().min().unwrap_or_default();
                pool.install(|| progress.add(piece))?;
            }
            Ok(progress)
        };
        let thread = std::thread::Builder::new().name("judge".into()).spawn(judge);
        Ok(Self { taker, thread: thread.context("cannot start the judge's thread")? })
    }

    /// Receives the oldest operations of a history. Every clone must be dropped before [`finish`](Self::finish).
    pub fn taker(&self) -> Sender<Piece> {
        self.taker.clone()
    }

    /// Judges the rest of a history and returns the verdict on all of it.
    pub fn finish(self, rest: history::History) -> anyhow::Result<Judgement> {
        drop(self.taker);
        let progress = self.thread.join().map_err(|_| anyhow!("the judge panicked"))??;
        progress.finish(rest)
    }
}

/// The state of judging so far.
enum Progress {
    Keys(Box<Pieces>),
    Locks { pieces: TenurePieces, judged_ops: u64 },
}

impl Progress {
    fn new(guarantee: Guarantee) -> Self {
        match guarantee {
            Guarantee::Linearizable(model) => Self::Keys(Box::new(Pieces::new(model, Options::default()))),
            Guarantee::Exclusive => Self::Locks { pieces: TenurePieces::default(), judged_ops: 0 },
        }
    }

    fn add(&mut self, piece: Piece) -> anyhow::Result<()> {
        let since_ns = piece.since_ns;
        match self {
            Self::Keys(pieces) => pieces.add(operations(piece.into_operations()), since_ns)?,
            Self::Locks { pieces, judged_ops } => {
                let tenures: Vec<Tenure> = piece.into_operations().filter_map(tenure).collect();
                *judged_ops += tenures.len() as u64;
                pieces.add(tenures, since_ns);
            }
        }
        Ok(())
    }

    fn finish(self, rest: history::History) -> anyhow::Result<Judgement> {
        match self {
            Self::Keys(pieces) => {
                let (report, history) = pieces.finish(operations(rest.into_operations()))?;
                Ok(Judgement { history: Some(history), ..sum_up(report) })
            }
            Self::Locks { pieces, judged_ops } => {
                let tenures: Vec<Tenure> = rest.into_operations().filter_map(tenure).collect();
                let judged_ops = judged_ops + tenures.len() as u64;
                let (verdict, explanation) = match pieces.finish(tenures) {
                    Ok(()) => (Verdict::Exclusive, String::new()),
                    Err(breach) => (Verdict::Violated, breach.to_string()),
                };
                Ok(Judgement { verdict, judged_ops, explanation, witness: None, history: None })
            }
        }
    }
}

/// Operations for the judge: without those that certainly had no effect.
fn operations(of: impl Iterator<Item = history::Operation>) -> Vec<Operation> {
    of.filter_map(convert).collect()
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::pending;
    use std::rc::Rc;
    use std::time::Duration;

    use qlab_kernel::Request;
    use qlab_loadgen::clock::monotonic_ns;
    use qlab_loadgen::run::run;
    use qlab_loadgen::share::Share;
    use qlab_loadgen::targets::memory::{Engine, Memory, Store};
    use qlab_machines::Answers;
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
        let judge = Judge::start(Guarantee::Linearizable(Model::Kv), 2).unwrap();
        let operations_max = 20_000;
        let (_start, started) = watch::channel(Some(monotonic_ns()));
        let spec = Spec {
            // No more than may wait for the judge, however slow it is.
            load: "open:100000".parse().unwrap(),
            mix: "a".parse().unwrap(),
            keys: 500,
            warmup: Duration::ZERO,
            measure: Duration::from_millis(400),
            cooldown: Duration::ZERO,
            history_operations_max: operations_max,
            history_taker: Some(judge.taker()),
            ..Spec::default()
        };
        let specs = [0, 1].map(|number| spec.clone().shared(Share { number, of: 2 }, started.clone()));
        drop(spec);
        let store = Shared::default();
        let generator = |spec| run(Memory::new(store.clone(), 2), spec, |_, _| {}, pending());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let outcomes = runtime.block_on(async { tokio::join!(generator(&specs[0]), generator(&specs[1])) });
        drop(specs);
        let (mut outcome, other) = (outcomes.0.unwrap(), outcomes.1.unwrap());
        assert!(outcome.handed_over_ns.is_some() && other.handed_over_ns.is_some());
        outcome.merge(other);
        assert!(!outcome.stopped && outcome.history.len() <= operations_max);
        let judgement = judge.finish(outcome.history).unwrap();
        assert_eq!((judgement.verdict, judgement.explanation), (Verdict::Linearizable, String::new()));
        assert_eq!(judgement.judged_ops, outcome.counters.completed);
    }
}
