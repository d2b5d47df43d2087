//! B13 (OSDI '99 §4.5.2): a replica leaves its view only after a timeout, unless another correct replica has voted for the new view or
//! a later one, or the view's own primary has left it.
//! The timeout doubles with each view in which the replica executes nothing. It is measured on the replica's own clock.

use std::collections::HashMap;
use std::time::Duration;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_engine::process::Done;
use qlab_kernel::{NodeId, Term, Time};

use crate::{Pbft, Record};

const LAW: &str = "B13 replicas leave a view only after a timeout that doubles without progress";
/// Largest number of doublings, as in the core.
const DOUBLINGS_MAX: u32 = 10;

/// The timeouts that every process must respect.
#[derive(Debug)]
pub(crate) struct Timers {
    timeout: Duration,
    waits: HashMap<usize, Wait>,
    /// The highest view that each correct replica ever voted for.
    voted: HashMap<NodeId, Term>,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    /// When the present wait began, on its own clock.
    since: Time,
    /// Views that it voted for since it last executed something.
    views_without_progress: u32,
    view: Term,
    /// The process started as the primary of its view. After a restart, such a primary sends nothing in its view and may leave it at
    /// once.
    began_as_primary: bool,
    /// Whether its view has begun.
    active: bool,
}

impl Timers {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, waits: HashMap::new(), voted: HashMap::new() }
    }

    pub(crate) fn begin(&mut self, burst: &ObservedBurst<'_, Pbft>) {
        let began = || Wait {
            since: burst.clock,
            views_without_progress: 0,
            view: burst.core.view(),
            began_as_primary: burst.core.is_primary(),
            active: burst.core.is_active(),
        };
        self.waits.entry(burst.process).or_insert_with(began);
    }

    pub(crate) fn check_record(&mut self, burst: &ObservedBurst<'_, Pbft>, record: &Record) -> Verdict {
        let (clock, node) = (burst.clock, burst.node);
        let wait = self.waits.get_mut(&burst.process).expect("its burst has begun");
        match record {
            Record::Began { view, .. } => {
                (wait.view, wait.since) = (*view, clock);
                (wait.active, wait.began_as_primary) = (true, false);
            }
            Record::Voted(vote) if vote.view > wait.view || self.voted.get(&node) < Some(&vote.view) => {
                let others = self.voted.iter().filter(|(other, _)| **other != node);
                let is_joining = others.map(|(_, view)| *view).max() >= Some(vote.view);
                let timeout = self.timeout * 2_u32.pow(wait.views_without_progress.min(DOUBLINGS_MAX));
                let is_early = clock < wait.since + timeout;
                let primary_vote = burst.core.views.votes.get(&burst.core.quorum.primary(wait.view));
                let follows_primary = wait.active
                    && vote.view == wait.view.next()
                    && primary_vote.is_some_and(|it| it.voter != node && it.view > wait.view);
                if is_early && !is_joining && !follows_primary && !wait.began_as_primary {
                    let (view, views) = (vote.view, wait.views_without_progress);
                    let waited = Duration::from_nanos(clock.0.saturating_sub(wait.since.0));
                    let what = format!(
                        "{node} votes for view {view} after {waited:?} and {views} views without progress"
                    );
                    return broken(LAW, what);
                }
                *wait = Wait {
                    since: clock,
                    views_without_progress: wait.views_without_progress + 1,
                    view: vote.view,
                    began_as_primary: false,
                    active: false,
                };
                let voted = self.voted.entry(node).or_default();
                *voted = (*voted).max(vote.view);
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn end(&mut self, burst: &ObservedBurst<'_, Pbft>) {
        let wait = self.waits.get_mut(&burst.process).expect("its burst has begun");
        if burst.output.done.iter().any(|done| matches!(done, Done::Applied { .. })) {
            wait.views_without_progress = 0;
        }
    }

    pub(crate) fn ended(&mut self, process: usize) {
        self.waits.remove(&process);
    }
}
