//! One cluster's side of a measurement in turns. It rests until it is [called](Call), and joins the turns that count to one window.
//!
//! A closed loop begins a turn with empty queues, and all its operations count, over the time until the last answer. An open loop has a
//! margin of load before its window, for the cold caches, and the window goes on while the system stalls.

mod deferred;
mod here;

use std::sync::mpsc::{Receiver, Sender};
use std::task::Poll;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use qlab_loadgen::clock::{monotonic_ns, nanoseconds};
use qlab_loadgen::run::{Glance, Joined, Moment, Offer, Spec, Taken};
use qlab_report::format::cell::Server;
use qlab_report::format::turn::{Noise, Turn};
use serde::{Deserialize, Serialize};

use self::deferred::Deferred;
use self::here::Here;
use super::continuous::{self, Disagreement};
use super::generators::{Generators, Loaded, Offering, WATCH_INTERVAL};
use super::saturation::Saturation;
use super::watcher::Watcher;
use super::window::{Turns, Window};
use crate::agent::turn::{Attended, Duty, REST_TIME_MAX, attend};
use crate::cluster::used::Used;
use crate::cluster::{Cluster, Stations};
use crate::hosts::Tickets;
use crate::plan::Load;
use crate::trial::Trial;

/// The shortest margin, and the least number of unqueued latencies in it.
const MARGIN_MIN: Duration = Duration::from_millis(10);
const MARGIN_LATENCIES: u32 = 3;
/// Stalls may double a window, within these limits. What a turn leaves of that time goes to the next, with half its own length.
const OVERTIME_MIN: Duration = Duration::from_secs(1);
const OVERTIME_MAX: Duration = Duration::from_secs(10);
/// A turn has at least so many unqueued latencies, and that of a closed loop so many median ones. Under `saturate` even the first
/// answer has waited in a queue, and only the throughput matters, so one median latency is enough.
const TURN_LATENCIES: u32 = 8;
const TURN_MEDIANS: u32 = 3;
/// A step of `saturate` lasts so many median latencies, and at most half a turn.
const STEP_MEDIANS: u32 = 8;
const STEP_MIN: Duration = Duration::from_millis(20);
/// Several generators begin a turn so long after the replicas are ready, and later by the time that this news travels.
const NOTICE_MIN: Duration = Duration::from_millis(2);
/// A turn is made again if its generators begin further apart than its length divided by this, and than a margin.
const APART_SHARE: u32 = 10;
const ATTEMPTS_MAX: u32 = 6;
/// Replicas on other hosts are asked for their observations between cycles, after so much load. They keep several times as many.
const UNWATCHED_MAX: Duration = Duration::from_secs(10);

/// What a cluster is asked to do. Its load ends when no further call can come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call {
    WarmUp,
    Turn,
    /// Says what becomes of its last turn.
    Close(Closing),
    /// After the last turn: makes a [continuous] window, if its system needs one.
    Sustain,
}

/// How a cycle has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Closing {
    /// Its number in the run.
    pub(crate) cycle: u32,
    pub(crate) noise: Option<Noise>,
    /// Whether it is measured again.
    pub(crate) is_replaced: bool,
}

/// A cluster gives one when it has started, and one for each call. It then rests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reply {
    Ready,
    /// With the length of its turns.
    Warm(Duration),
    /// Without what its [`Closing`] adds.
    Took(Turn),
}

/// The channels on which a cluster receives calls and sends replies.
pub(crate) struct Line {
    /// The planned length of a turn.
    pub(crate) length: Duration,
    pub(crate) calls: Receiver<Call>,
    pub(crate) replies: Sender<Reply>,
}

/// Offers the load in the turns that come over `line`.
pub(super) fn interleaved(
    cluster: &mut (dyn Cluster + 'static),
    trial: &Trial<'_>,
    generators: &Generators,
    spec: &Spec,
    watcher: &mut Watcher<'_>,
    line: Line,
) -> anyhow::Result<(Loaded, Window)> {
    let start_ns = monotonic_ns();
    let mut taker = Taker {
        offering: Offering::start(&cluster.target(), generators, spec, true, trial.interrupt)?,
        notice: NOTICE_MIN + watcher.clocks().one_way_max(),
        cluster,
        trial,
        watcher,
        deferred: Deferred::of(trial),
        unwatched: Duration::ZERO,
        offer: Offer {
            at_ns: None,
            length: line.length,
            margin: Duration::ZERO,
            overtime: Duration::ZERO,
            outstanding: None,
            is_warmup: false,
        },
        length: line.length,
        has_begun: false,
        joined: (0..generators.count).map(|_| Joined::new(start_ns)).collect(),
        convergences: Vec::new(),
        used: Vec::new(),
        turns: Turns::default(),
    };
    taker.follow(line)?;
    taker.finish()
}

struct Taker<'a, 'w> {
    offering: Offering,
    cluster: &'a mut (dyn Cluster + 'static),
    trial: &'a Trial<'a>,
    watcher: &'a mut Watcher<'w>,
    deferred: Deferred,
    /// The length of each measured turn, and the order for it.
    length: Duration,
    offer: Offer,
    /// See [`NOTICE_MIN`].
    notice: Duration,
    /// The time of all turns since the last [pause for the watcher](Self::watch_pause).
    unwatched: Duration,
    /// Whether the warm-up is over.
    has_begun: bool,
    /// By generator.
    joined: Vec<Joined>,
    convergences: Vec<Duration>,
    /// Resources of each replica for the turns that count.
    used: Vec<Used>,
    turns: Turns,
}

/// A turn whose cycle has not ended.
struct Pending {
    turn: Turn,
    glance: Glance,
    taken: Vec<Taken>,
    used: Vec<Used>,
    converged_after: Option<Duration>,
    was_host_late: bool,
}

/// What the replicas and the generators say of a turn.
type Reports = (Attended<Vec<Used>>, Vec<Taken>);

impl Taker<'_, '_> {
    /// Answers calls until there are no more, or until the load has ended.
    fn follow(&mut self, line: Line) -> anyhow::Result<()> {
        if !self.offering.await_ready(self.cluster, &mut watch(self.watcher))?
            || self.attend(self.deferred.duty(), None)?.is_none()
        {
            return Ok(());
        }
        let (mut reply, mut pending) = (Some(Reply::Ready), None);
        while reply.is_some_and(|reply| line.replies.send(reply).is_ok())
            && let Ok(call) = line.calls.recv()
        {
            reply = match call {
                Call::WarmUp => self.warm_up()?.map(Reply::Warm),
                Call::Turn => {
                    pending = self.turn(self.offer)?;
                    pending.as_ref().map(|pending| Reply::Took(pending.turn))
                }
                Call::Close(closing) => {
                    pending.take().into_iter().for_each(|pending| self.close(pending, closing));
                    self.watch_pause()?;
                    Some(Reply::Ready)
                }
                Call::Sustain => self.sustain()?.then_some(Reply::Ready),
            };
        }
        Ok(())
    }

    /// Fits the turns to the latency, and returns their length; `None` if the load has ended.
    fn warm_up(&mut self) -> anyhow::Result<Option<Duration>> {
        let (point, planned) = (self.trial.point, self.offer.length);
        let mut latencies = None;
        if point.load == Load::Saturate {
            let Some(median) = self.saturate()? else { return Ok(None) };
            latencies = Some([Duration::ZERO, median]);
        }
        let left = point.warmup(self.trial.plan.warmup).saturating_sub(self.unwatched);
        if latencies.is_none() || !left.is_zero() {
            latencies = self.latencies(left.max(STEP_MIN))?;
        }
        // One stall may have filled a short warm-up.
        if left < planned && latencies.is_some_and(|it| self.needed_for(it) > planned) {
            latencies = self.latencies(planned)?;
        }
        let Some([unqueued, median]) = latencies else { return Ok(None) };
        self.offer.length = self.needed_for([unqueued, median]).min(self.trial.measure()).max(planned);
        self.offer.margin =
            MARGIN_MIN.max(MARGIN_LATENCIES * unqueued).max((2 * median).min(self.offer.length / 4));
        self.offer.overtime = self.trial.measure().clamp(OVERTIME_MIN, OVERTIME_MAX);
        let start_ns = monotonic_ns();
        self.joined.fill_with(|| Joined::new(start_ns));
        self.watcher.watch(self.cluster, Some((Moment::MeasureStart, start_ns)))?;
        self.has_begun = true;
        self.cluster.effort(None)?;
        self.length = self.offer.length;
        if point.load.is_closed() {
            // The last answers take the rest.
            self.offer.length -= median.min(self.length / 2);
        }
        Ok(Some(self.length))
    }

    /// The unqueued and the median latency in a warm-up of this length; `None` if the load has ended.
    fn latencies(&mut self, length: Duration) -> anyhow::Result<Option<[Duration; 2]>> {
        let warm = self.turn(Offer { length, is_warmup: true, ..self.offer })?;
        Ok(warm.map(|it| [it.glance.unqueued_ns, it.glance.p50_ns.unwrap_or(0)].map(Duration::from_nanos)))
    }

    /// The shortest turn for these latencies.
    fn needed_for(&self, [unqueued, median]: [Duration; 2]) -> Duration {
        match self.trial.point.load.is_closed() {
            _ if self.trial.saturates() => median,
            true => (TURN_LATENCIES * unqueued).max(TURN_MEDIANS * median),
            // The median of an overloaded open loop grows with the turn.
            false => TURN_LATENCIES * unqueued,
        }
    }

    /// Searches the outstanding requests that saturate the cluster, which also warms it. Returns about their median latency; `None` if
    /// the load has ended.
    fn saturate(&mut self) -> anyhow::Result<Option<Duration>> {
        let (point, planned) = (self.trial.point, self.offer.length);
        let mut search = Saturation::new(point.outstanding_range());
        // The last step's median latency for each outstanding request.
        let mut each = Duration::ZERO;
        while let Some(outstanding) = search.next() {
            let expected = each * outstanding;
            if search.has_levelled() && expected > point.saturated_latency_max() {
                break;
            }
            let length = (STEP_MEDIANS * expected).min(planned / 2).max(STEP_MIN);
            let offer = Offer { length, outstanding: Some(outstanding), is_warmup: true, ..self.offer };
            let Some(Pending { turn, glance, converged_after, .. }) = self.turn(offer)? else {
                return Ok(None);
            };
            let median = Duration::from_nanos(glance.p50_ns.unwrap_or(0));
            each = median / outstanding;
            let is_bounded = glance.failed == 0
                && median <= point.saturated_latency_max()
                && !self.deferred.falls_behind(converged_after, length.max(planned));
            search.note(is_bounded.then(|| turn.operations as f64 * 1e9 / turn.length_ns as f64));
        }
        let outstanding = search.outstanding();
        (self.offer.outstanding, self.turns.saturation) = (Some(outstanding), Some(search));
        Ok(Some(each * outstanding))
    }

    /// Compares the turns with a continuous window, once in a run. Returns false if the load has ended.
    fn sustain(&mut self) -> anyhow::Result<bool> {
        let Trial { point, slot, .. } = self.trial;
        let turns = Vec::from_iter(self.turns.all.iter().copied().filter(|turn| !turn.is_replaced));
        if !point.needs_continuous_window() || slot.round > 1 || turns.is_empty() || self.turns.is_compared {
            return Ok(true);
        }
        self.turns.is_compared = true;
        let length = continuous::length(self.trial.measure(), &turns);
        let offer = Offer { length, overtime: Duration::ZERO, is_warmup: true, ..self.offer };
        for _ in 0..continuous::ATTEMPTS {
            let Some(Pending { turn, glance, .. }) = self.turn(offer)? else { return Ok(false) };
            self.turns.disagreement = if point.load.is_closed() {
                Disagreement::of_throughput(&turns, &turn)
            } else {
                Disagreement::of_latency(&turns, &turn).filter(|_| glance.has_grown)
            };
            if self.turns.disagreement.is_none() {
                break;
            }
        }
        Ok(true)
    }

    /// A turn in which all hosts keep step, and all generators overlap; `None` if the load has ended. Each generator would
    /// otherwise have the cluster to itself.
    fn turn(&mut self, offer: Offer) -> anyhow::Result<Option<Pending>> {
        let apart_max = MARGIN_MIN.max(offer.length / APART_SHARE);
        let mut notice = self.notice;
        for _ in 0..ATTEMPTS_MAX {
            let Some(pending) = self.attempt(offer, notice)? else { return Ok(None) };
            let apart = Duration::from_nanos(pending.glance.apart_ns);
            if apart <= apart_max && !pending.was_host_late {
                return Ok(Some(pending));
            }
            notice += 2 * apart;
        }
        bail!(
            "the hosts and load generators did not keep step in {ATTEMPTS_MAX} attempts at a turn: use fewer generators, or longer turns"
        )
    }

    fn attempt(&mut self, offer: Offer, notice: Duration) -> anyhow::Result<Option<Pending>> {
        self.watcher.pauses().resume()?;
        let reports = self.attend(self.deferred.duty(), Some((offer, notice)))?;
        self.watcher.pauses().rest();
        let Some((attended, taken)) = reports else { return Ok(None) };
        let (glance, late) =
            (Glance::of(&taken), self.deferred.note_pause(attended.pause, nanoseconds(self.length)));
        let aftermath =
            self.deferred.aftermath(&attended, self.trial, self.watcher.clocks(), glance.drained_ns);
        let Attended { during, before, after, was_late: was_host_late, .. } = attended;
        self.unwatched += Duration::from_nanos(glance.length_ns);

        let deferred = late.then(aftermath.effort);
        let of_window = |whole: u64| (whole as f64 * glance.share) as u64;
        let deferred_ns = match self.trial.point.load.is_closed() {
            true => of_window(deferred.needed_ns),
            false => deferred::beyond_window(
                during.then(deferred),
                glance.share,
                nanoseconds(offer.margin),
                glance.length_ns,
            ),
        };
        let turn = Turn {
            operations: glance.operations,
            length_ns: glance.length_ns + deferred_ns,
            deferred_ns,
            cpu_ns: of_window(during.then(deferred).cpu_ns + taken.iter().map(|it| it.cpu_ns).sum::<u64>()),
            p50_ns: glance.p50_ns,
            max_ns: glance.max_ns,
            ..Turn::default()
        };
        let late_us = late.cpu_ns / 1000 / after.len().max(1) as u64;
        let used = after.iter().zip(&before).map(|(after, before)| after.since(before));
        let used =
            used.map(|used| Used { cpu_us: used.cpu_us + late_us, ..used }.scaled(glance.share)).collect();
        Ok(Some(Pending {
            turn,
            glance,
            taken,
            used,
            converged_after: aftermath.converged_after,
            was_host_late,
        }))
    }

    /// Gives the replicas a duty, and the generators a load with its notice, if there is one. `None` if the load has ended.
    fn attend(&mut self, duty: Duty, load: Option<(Offer, Duration)>) -> anyhow::Result<Option<Reports>> {
        let mut taken = Some(Vec::new());
        let attended = if let Some(coordinator) = self.trial.coordinator() {
            let generators = if load.is_some() { self.joined.len() } else { 0 };
            let tickets = Tickets::new(coordinator.clone(), self.trial.replica_places().len(), generators);
            stations(self.cluster)?.book(&tickets, duty);
            load.into_iter()
                .for_each(|(offer, notice)| self.offering.order_turn(offer, notice, Some(&tickets)));
            let attended = self.await_hosts(&tickets, load.is_some())?;
            if load.is_some() && attended.is_some() {
                // A question would disturb the turn of another cluster.
                let watcher = &mut *self.watcher;
                let watch = &mut |cluster: &mut (dyn Cluster + 'static), moment: Option<_>| {
                    moment.map_or(Ok(WATCH_INTERVAL), |moment| watcher.watch(cluster, Some(moment)))
                };
                taken = self.offering.await_turn(self.cluster, watch)?;
            }
            attended
        } else {
            let load = &mut |cluster: &mut (dyn Cluster + 'static)| {
                if let Some((offer, notice)) = load {
                    self.offering.order_turn(offer, notice, None);
                    taken = self.offering.await_turn(cluster, &mut watch(self.watcher))?;
                }
                Ok(taken.is_some())
            };
            attend(&mut Here { cluster: self.cluster, load, interrupt: self.trial.interrupt }, duty)?
        };
        ensure!(
            attended.as_ref().is_none_or(|it| !it.aftermath.goes_on),
            "{} still works {REST_TIME_MAX:?} after its last answer, and would slow the turns of others: measure it with --turns off",
            self.trial.point.system
        );
        Ok(attended.zip(taken))
    }

    /// `None` if the turn is broken off, or if it has a load that has ended.
    fn await_hosts(
        &mut self,
        tickets: &Tickets,
        has_load: bool,
    ) -> anyhow::Result<Option<Attended<Vec<Used>>>> {
        loop {
            let news = stations(self.cluster)?.attended(tickets, WATCH_INTERVAL);
            self.cluster.expect_alive()?;
            match news {
                Poll::Ready(attended) => return Ok(attended),
                Poll::Pending
                    if has_load && (self.offering.has_ended() || self.trial.interrupt.is_requested()) =>
                {
                    return Ok(None);
                }
                Poll::Pending => {}
            }
        }
    }

    /// Lets the watcher ask replicas on other hosts, which it cannot do during their turns.
    fn watch_pause(&mut self) -> anyhow::Result<()> {
        let has_observations = self.trial.coordinator().is_some() && self.trial.point.eventual().is_some();
        if has_observations && self.unwatched >= UNWATCHED_MAX {
            self.unwatched = Duration::ZERO;
            self.watcher.watch(self.cluster, None)?;
            // The answers are no late work.
            self.cluster.effort(None)?;
        }
        Ok(())
    }

    fn close(&mut self, pending: Pending, Closing { cycle, noise, is_replaced }: Closing) {
        let Pending { turn, glance, taken, mut used, converged_after, .. } = pending;
        self.turns.all.push(Turn { cycle, noise, is_replaced, ..turn });
        if is_replaced {
            self.turns.replaced_failures += glance.failed;
        } else {
            let Offer { length, overtime, .. } = self.offer;
            self.offer.overtime = (overtime + length * 3 / 2)
                .saturating_sub(Duration::from_nanos(glance.length_ns))
                .min(OVERTIME_MAX);
            self.joined
                .iter_mut()
                .zip(&taken)
                .for_each(|(joined, taken)| joined.add(taken, glance.length_ns, turn.deferred_ns));
            used.iter_mut().zip(&self.used).for_each(|(used, before)| *used = before.plus(used));
            self.used = used;
            self.turns.spans.push(taken[0].recorder.window());
            self.turns.growing += usize::from(glance.has_grown);
            self.convergences.extend(converged_after);
        }
    }

    fn finish(mut self) -> anyhow::Result<(Loaded, Window)> {
        self.attend(Duty::Wake, None)?;
        if self.has_begun {
            self.watcher.watch(self.cluster, Some((Moment::MeasureEnd, monotonic_ns())))?;
        }
        let loaded = self.offering.finish(self.cluster, &mut watch(self.watcher), self.joined)?;
        self.convergences.sort_unstable();
        let converged_after = self.convergences.get(self.convergences.len() / 2).copied();
        let window = Window {
            length: Duration::from_nanos(loaded.outcome.recorder.window().len_ns()),
            used: self.used,
            // The readings at the edges enclose the pauses, so their sums of times belong to no turn.
            server: self.cluster.server().map(|server| Server { cpu_ns: None, syncing_ns: None, ..server }),
            // The median counts only if the replicas are also equal in the end.
            converged_after_ns: self.watcher.converged_after_ns.and(converged_after.map(nanoseconds)),
            needs_pauses: self.deferred.falls_behind(converged_after, self.length),
            turns: Some(self.turns),
        };
        Ok((loaded, window))
    }
}

fn stations<'a>(cluster: &'a mut (dyn Cluster + 'static)) -> anyhow::Result<&'a mut Stations> {
    cluster.stations().context("this cluster cannot take turns on other hosts")
}

fn watch(
    watcher: &mut Watcher<'_>,
) -> impl FnMut(&mut (dyn Cluster + 'static), Option<(Moment, u64)>) -> anyhow::Result<Duration> {
    |cluster, moment| watcher.watch(cluster, moment)
}
