//! Load generators on other host machines, and their histories.

use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::{Context, bail};
use qlab_loadgen::history::Piece;
use qlab_loadgen::run::{Moment, Outcome, RunError, Taken};
use qlab_loadgen::share::Share;
use qlab_report::Interference;
use qlab_report::format::operations::Sampled;
use qlab_workloads::packed::{Histories, PIECE_OPERATIONS, Packed};
use qlab_workloads::sample::Sampler;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch;

use super::Loaded;
use crate::agent::generator::{Load, LoadFailure};
use crate::agent::{Order, Report};
use crate::common::interrupt::Interrupt;
use crate::hosts::Berth;
use crate::hosts::clock::Readings;

/// Longest time until a generator learns that its load begins or ends.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A load generator at an agent. Each of its phases has a deadline there, and the connection reports its own end.
pub(super) struct Remote {
    pub(super) berth: std::sync::Arc<Berth>,
    pub(super) reports: Receiver<Report>,
    /// About how far its clock is ahead.
    pub(super) ahead_ns: u64,
    /// Whether it reports the interference on its host machine. Of several there, one does.
    pub(super) is_first_there: bool,
}

/// What follows from the histories of all generators.
pub(in crate::measure) struct Gathered {
    /// Some of the operations of the window.
    pub(in crate::measure) sample: Vec<Sampled>,
    /// For each generator on another host machine, the distance below which the order of two operations is unknown. It is 0 for those
    /// that read the common clock.
    pub(in crate::measure) clock_errors_ns: Vec<u64>,
}

impl Remote {
    /// Has the agent offer a load.
    pub(super) fn offer(
        self,
        load: Load,
        took: impl Fn(Taken),
        observe: impl Fn(Moment, u64),
        start: &watch::Receiver<Option<u64>>,
        interrupts: [&Interrupt; 2],
    ) -> anyhow::Result<Loaded> {
        let Self { berth, reports, ahead_ns, is_first_there } = self;
        let mut settled = load.spec.settled.clone();
        let edges = if load.has_turns {
            [Moment::Ready, Moment::Drained]
        } else {
            [Moment::MeasureStart, Moment::MeasureEnd]
        };
        berth.carry_out(&Order::Load(Box::new(load)));
        let (mut has_begun, mut is_stopped) = (false, false);
        let (mut packed, mut interference) = (Packed::default(), Interference::default());
        let (mut ended, mut unanswered, mut stacks) = (None::<Outcome>, 0, Ok(Vec::new()));
        let mut outcome = loop {
            if let Some(outcome) = ended.take_if(|_| unanswered == 0) {
                break outcome;
            }
            if !has_begun && let Some(start_ns) = *start.borrow() {
                berth.carry_out(&Order::BeginLoad { at_ns: start_ns.wrapping_add(ahead_ns) });
                has_begun = true;
            }
            if settled.take_if(|settled| *settled.borrow()).is_some() {
                berth.carry_out(&Order::Settled);
            }
            if !is_stopped && interrupts.iter().any(|interrupt| interrupt.is_requested()) {
                berth.carry_out(&Order::EndLoad);
                is_stopped = true;
            }
            match reports.recv_timeout(CHECK_INTERVAL) {
                Ok(Report::Moment { moment, now_ns }) => {
                    if is_first_there && edges.contains(&moment) {
                        berth.carry_out(&Order::Interference);
                        unanswered += 1;
                    }
                    observe(moment, now_ns.wrapping_sub(ahead_ns));
                }
                Ok(Report::Took(mut taken)) => {
                    taken.recorder.begin_at(taken.recorder.window().start_ns.wrapping_sub(ahead_ns));
                    taken.drained_ns = taken.drained_ns.wrapping_sub(ahead_ns);
                    took(*taken);
                }
                Ok(Report::Interference(reported)) => (interference, unanswered) = (reported, unanswered - 1),
                Ok(Report::LoadStacks(reported)) => stacks = reported,
                Ok(Report::Operations(chunk)) => packed.chunks.push(chunk),
                Ok(Report::Sightings(sightings)) => packed.sightings = Some(sightings),
                Ok(Report::LoadEnded { outcome: Ok(outcome), parts }) => {
                    packed.check(parts).with_context(|| format!("host {}", berth.name))?;
                    ended = Some(*outcome);
                }
                Ok(Report::LoadEnded { outcome: Err(LoadFailure::Stopped), .. }) => bail!(RunError::Stopped),
                Ok(
                    Report::LoadEnded { outcome: Err(LoadFailure::Error(reason)), .. }
                    | Report::Lost { reason, .. },
                ) => {
                    bail!("the load generator on host {}: {reason}", berth.name)
                }
                Ok(_) | Err(_) => {}
            }
        };
        outcome.recorder.begin_at(outcome.recorder.window().start_ns.wrapping_sub(ahead_ns));
        Ok(Loaded { outcome, by_site: Vec::new(), packed: vec![packed], interference, stacks })
    }
}

/// Completes `outcome` with the histories of the generators at these `places`. The check gets most of a long one at once: its `taker` the
/// oldest operations, or else `take_keys` those on a share of the keys.
pub(in crate::measure) fn gather(
    outcome: &mut Outcome,
    packed: Vec<Packed>,
    places: &[usize],
    readings: &Readings,
    taker: Option<Sender<Piece>>,
    take_keys: &mut dyn FnMut(&mut Outcome) -> anyhow::Result<()>,
) -> anyhow::Result<Gathered> {
    let mut sampler = Sampler::new(outcome.recorder.window());
    sampler.add_all(&outcome.history);
    let histories = Histories(packed.into_iter().zip(places.iter().map(|place| &readings[place])).collect());
    let (parts, piece_operations) =
        if taker.is_some() { (1, PIECE_OPERATIONS) } else { (histories.parts(), usize::MAX) };
    // A judge that has failed says so when it is asked for the verdict.
    let take = &mut |piece| _ = taker.as_ref().map(|taker| taker.blocking_send(piece));
    for keys in (0..parts).map(|number| Share { number, of: parts }).filter(|_| !places.is_empty()) {
        if keys.number > 0 {
            take_keys(outcome)?;
        }
        outcome.history = histories.operations(keys, &mut sampler, piece_operations, take)?;
        outcome.sightings = histories.sightings(keys)?;
    }
    // Both operations are widened.
    let clock_errors_ns = places.iter().map(|place| 2 * readings[place].error_ns()).collect();
    Ok(Gathered { sample: sampler.finish(), clock_errors_ns })
}
