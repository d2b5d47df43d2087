//! The pauses of the host machines of a measurement, and their part in its figures.

mod delays;
mod timeline;

use std::collections::BTreeMap;

use anyhow::bail;
use qlab_loadgen::run::Outcome;
use qlab_loadgen::window::Window;
use qlab_probes::pauses::{CorePauses, Pause};
use qlab_report::analysis::objective::Objective;
use qlab_report::format::pauses::{Added, Pauses};

use self::delays::Delays;
use self::timeline::Timeline;
use crate::agent::{Order, Report};
use crate::common::pauses::PauseWatch;
use crate::hosts::Dialogue;
use crate::trial::Trial;

/// Watches other host machines from its start. It watches this one only under load, so that a cluster costs no other one's turn anything.
pub(super) struct HostWatch {
    /// By the place of the host machine.
    there: Vec<(usize, Dialogue)>,
    is_used_here: bool,
    here: Option<PauseWatch>,
    found: HostPauses,
}

/// The pauses of each host machine by its place, on the common clock. The place of this one is `None`. A host machine whose kernel cannot
/// measure them has no entry.
#[derive(Default)]
pub(super) struct HostPauses(BTreeMap<Option<usize>, CorePauses>);

impl HostWatch {
    pub(super) fn start(trial: &Trial<'_>, is_used_here: bool) -> anyhow::Result<Self> {
        let mut places = trial.replica_places();
        places.extend(&trial.point.generator_places);
        let there = Vec::from_iter(places.into_iter().map(|place| (place, trial.hosts[place].dialogue())));
        let watch = Self { there, is_used_here, here: None, found: HostPauses::default() };
        watch.ask().map(|_| watch)
    }

    /// A load begins.
    pub(super) fn resume(&mut self) -> anyhow::Result<()> {
        self.here = self.is_used_here.then(PauseWatch::start).transpose()?;
        Ok(())
    }

    /// It has ended.
    pub(super) fn rest(&mut self) {
        if let Some(pauses) = self.here.take().and_then(|watch| watch.pauses()) {
            let CorePauses(found) = self.found.0.entry(None).or_default();
            found.resize(found.len().max(pauses.0.len()), Vec::new());
            found.iter_mut().zip(pauses.0).for_each(|(found, pauses)| found.extend(pauses));
        }
    }

    /// `convert` takes a time of the host machine at a place to the common clock.
    pub(super) fn finish(mut self, convert: impl Fn(usize, u64) -> u64) -> anyhow::Result<HostPauses> {
        for ((place, _), report) in self.there.iter().zip(self.ask()?) {
            let Report::Paused(pauses) = report else { bail!("a host has not watched for pauses") };
            let Some(mut pauses) = pauses else { continue };
            for pause in pauses.0.iter_mut().flatten() {
                let end_ns = convert(*place, pause.end);
                *pause = end_ns.saturating_sub(pause.end - pause.start)..end_ns;
            }
            self.found.0.insert(Some(*place), pauses);
        }
        Ok(self.found)
    }

    fn ask(&self) -> anyhow::Result<Vec<Report>> {
        Dialogue::ask_all(self.there.iter().map(|(_, host)| (host, Order::Pauses)))
    }
}

impl HostPauses {
    /// The times in which any processor of the host machine at a place stood still, in order.
    pub(super) fn at(&self, place: Option<usize>) -> Vec<Pause> {
        Timeline::of(self.0.get(&place).into_iter().flat_map(CorePauses::all)).into_spans()
    }

    /// The figures of a row whose window has these parts, which are in order.
    pub(super) fn figures(
        &self,
        parts: &[Window],
        outcome: &Outcome,
        objective: Option<Objective>,
    ) -> Pauses {
        let length_ns: u64 = parts.iter().map(|part| part.len_ns()).sum();
        if self.0.is_empty() || length_ns == 0 {
            return Pauses::default();
        }
        let window = Timeline::of(Vec::from_iter(parts.iter().map(|part| part.start_ns..part.end_ns)).iter());
        let within_ns = |pause: &Pause| window.covered_ns(pause.clone());
        let all = || self.0.values().flat_map(CorePauses::all);
        let paused_ns = self.0.values().map(|host| host.mean_ns(within_ns)).max().unwrap_or(0);
        let longest_ns = all().filter(|it| within_ns(it) > 0).map(|it| it.end - it.start).max().unwrap_or(0);
        let delays = Delays::of(responses(outcome, &window), &Timeline::of(all()));
        let added_ns = |share: f64| delays.added_ns(share);
        Pauses {
            // Rounded, so that JSON keeps it exactly.
            paused_share: Some((1e6 * paused_ns as f64 / length_ns as f64).round() / 1e6),
            longest_pause_ns: Some(longest_ns),
            added_by_pauses_ns: Added {
                p50: added_ns(0.5),
                p90: added_ns(0.9),
                p99: added_ns(0.99),
                p999: added_ns(0.999),
                objective: objective.and_then(|objective| added_ns(objective.share())),
            },
        }
    }
}

/// The sampled operations that were due in this window, on the common clock. All load generators have the same rate of sampling.
fn responses(outcome: &Outcome, window: &Timeline) -> Vec<std::ops::Range<u64>> {
    let halvings = outcome.traces.iter().map(|trace| trace.responses.halvings()).max().unwrap_or_default();
    let mut responses = Vec::new();
    for trace in &outcome.traces {
        let ahead_ns = trace.window.start_ns.wrapping_sub(outcome.recorder.window().start_ns);
        for (id, response) in trace.responses.commands() {
            let due_ns = response.start.wrapping_sub(ahead_ns);
            if id.survives(halvings) && window.covered_ns(due_ns..due_ns + 1) > 0 {
                responses.push(due_ns..due_ns + response.end.saturating_sub(response.start));
            }
        }
    }
    responses
}
