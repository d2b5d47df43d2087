//! Everything that acts on the cluster or reads it while the load runs.

use std::time::Duration;

use qlab_host::control::Status;
use qlab_loadgen::run::{Moment, Outcome};
use qlab_products::client::Failure;
use qlab_report::Verdict;
use tokio::sync::watch;

use super::conditions::ConditionWatch;
use super::generators::WATCH_INTERVAL;
use super::leaders::{LeaderWatch, WrongLeader};
use super::live::{Live, State};
use super::nemesis::{self, Nemesis, Strike};
use super::pauses::HostWatch;
use super::probes::{self, Probe};
use super::profile;
use crate::agent::Profiling;
use crate::cluster::used::Used;
use crate::cluster::{Cluster, Instruction};
use crate::hosts::clock::Clocks;
use crate::trial::Trial;
use crate::workloads::{Check, Findings, Replicas, Settling};

/// Time between two readings of the replicas' memory. Each reading interrupts the replicas, so only long windows have any.
const MEMORY_INTERVAL: Duration = Duration::from_secs(10);
const MEMORY_WINDOW_MIN: Duration = Duration::from_secs(60);

pub(super) struct Watcher<'a> {
    trial: &'a Trial<'a>,
    nemesis: Nemesis,
    leader_watch: LeaderWatch,
    check: Box<dyn Check>,
    probe: Option<Box<dyn Probe>>,
    /// A probe of the caller, which keeps what it finds.
    observer: Option<&'a mut dyn Probe>,
    condition_watch: ConditionWatch,
    live: Live<'a>,
    /// The replicas' resources at the start of the window, at its end, and when the replicas had converged.
    edges: Vec<Vec<Used>>,
    memory_peaks: Vec<(Duration, u64)>,
    /// When the load ended; `None` before that, and once the last reads may begin.
    drained_ns: Option<u64>,
    /// Time from the end of the load until replicas that may differ were equal.
    pub(super) converged_after_ns: Option<u64>,
    /// Tells the load generators that the last reads may begin.
    settled: watch::Sender<bool>,
}

/// What is left of a [`Watcher`] when it no longer needs the cluster.
pub(super) struct Concluded {
    pub(super) findings: Findings,
    pub(super) memory_peaks: Vec<(Duration, u64)>,
    pub(super) strikes: Vec<Strike>,
    pub(super) wrong_leader: Option<WrongLeader>,
    pub(super) probe: Option<Box<dyn Probe>>,
    pub(super) condition_watch: ConditionWatch,
}

/// The cluster as its check sees it: without Byzantine and removed replicas.
struct Checked<'a> {
    cluster: &'a mut dyn Cluster,
    nemesis: &'a Nemesis,
    clocks: &'a Clocks,
    trial: &'a Trial<'a>,
}

impl Replicas for Checked<'_> {
    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
        let mut groups = self.cluster.statuses()?;
        groups.iter_mut().for_each(|statuses| statuses.retain(|it| self.nemesis.must_agree(it.node.into())));
        Ok(groups)
    }

    fn wall_skew_ns(&mut self) -> anyhow::Result<u64> {
        self.clocks.wall_skew_ns(&self.trial.replica_places())
    }

    fn ahead_ns(&self, node: usize) -> u64 {
        self.clocks.ahead_of(self.trial.place(node))
    }

    fn is_interrupted(&self) -> bool {
        self.trial.interrupt.is_requested()
    }

    fn read_all(&mut self) -> anyhow::Result<Option<Vec<Result<(), Failure>>>> {
        self.cluster.expect_alive()?;
        Ok((!self.is_interrupted()).then(|| self.cluster.read_all()))
    }
}

impl<'a> Watcher<'a> {
    pub(super) fn new(
        trial: &'a Trial<'a>,
        check: Box<dyn Check>,
        condition_watch: ConditionWatch,
        live: Live<'a>,
        settled: watch::Sender<bool>,
    ) -> Self {
        let (nemesis, probe) = (Nemesis::of(trial), probes::of(trial));
        Self {
            trial,
            nemesis,
            leader_watch: LeaderWatch::of(trial),
            check,
            probe,
            observer: None,
            condition_watch,
            live,
            edges: Vec::new(),
            memory_peaks: Vec::new(),
            drained_ns: None,
            converged_after_ns: None,
            settled,
        }
    }

    pub(super) fn add_observer(&mut self, observer: &'a mut dyn Probe) {
        self.observer = Some(observer);
    }

    pub(super) const fn clocks(&self) -> &Clocks {
        &self.condition_watch.clocks
    }

    pub(super) const fn pauses(&mut self) -> &mut HostWatch {
        &mut self.condition_watch.pauses
    }

    pub(super) fn prepare(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        if let Some(probe) = &mut self.probe {
            probe.started(cluster, self.trial)?;
            self.trial
                .point
                .usual_links()
                .map_or(Ok(()), |order| cluster.instruct(Instruction::UsualLinks(order)))?;
            probe.prepare(cluster, self.trial)?;
        }
        if let Some(observer) = &mut self.observer {
            observer.prepare(cluster, self.trial)?;
        }
        profile::step(self.trial, cluster, Profiling::Attach(self.trial.measure()))?;
        self.check.begin(&mut Checked {
            cluster,
            nemesis: &self.nemesis,
            clocks: &self.condition_watch.clocks,
            trial: self.trial,
        })
    }

    /// Called at every moment of the load, and in between. Returns the time after which it is to be called again.
    pub(super) fn watch(
        &mut self,
        cluster: &mut dyn Cluster,
        moment: Option<(Moment, u64)>,
    ) -> anyhow::Result<Duration> {
        let mut next = WATCH_INTERVAL;
        if let Some(observer) = &mut self.observer {
            next = next.min(observer.watch(cluster, moment.as_ref().map(|(moment, _)| moment))?);
        }
        if let Some(probe) = &mut self.probe {
            next = next.min(probe.watch(cluster, moment.as_ref().map(|(moment, _)| moment))?);
        }
        if let Some((moment, now_ns)) = moment {
            self.on_moment(cluster, moment, now_ns)?;
        }
        next = next.min(self.settle(cluster)?);
        if self.nemesis.is_about_to_strike() {
            if let Some(probe) = &mut self.probe {
                probe.before_strike(cluster)?;
            }
            self.end_leader_watch(cluster)?;
        }
        Ok(self.nemesis.act(cluster)?.map_or(next, |due| due.min(next)))
    }

    /// See [`Check::take_keys`].
    pub(super) fn take_keys(
        &mut self,
        cluster: &mut dyn Cluster,
        outcome: &mut Outcome,
    ) -> anyhow::Result<()> {
        let clocks = &self.condition_watch.clocks;
        self.check
            .take_keys(outcome, &mut Checked { cluster, nemesis: &self.nemesis, clocks, trial: self.trial })
    }

    /// Judges the run. Without a load, only the probe can give a verdict.
    pub(super) fn conclude(
        mut self,
        cluster: &mut dyn Cluster,
        outcome: &mut Outcome,
    ) -> anyhow::Result<Concluded> {
        let probed = self.probe.as_mut().map_or(Ok(()), |probe| probe.conclude(cluster, self.trial));
        if let Some(observer) = &mut self.observer {
            observer.conclude(cluster, self.trial)?;
        }
        let Self { trial, nemesis, leader_watch, check, probe, condition_watch, memory_peaks, .. } = self;
        let findings = check.finish(
            outcome,
            &mut Checked { cluster, nemesis: &nemesis, clocks: &condition_watch.clocks, trial },
        )?;
        // A violation gets its row even if a host machine is lost now.
        let probe = match probed {
            Err(_) if findings.judgement.verdict == Verdict::Violated => None,
            probed => probed.map(|()| probe)?,
        };
        Ok(Concluded {
            findings,
            memory_peaks,
            strikes: nemesis.into_strikes(),
            wrong_leader: leader_watch.wrong,
            probe,
            condition_watch,
        })
    }

    fn on_moment(&mut self, cluster: &mut dyn Cluster, moment: Moment, now_ns: u64) -> anyhow::Result<()> {
        match moment {
            Moment::MeasureStart => {
                profile::step(self.trial, cluster, Profiling::Begin)?;
                self.offer(cluster, Instruction::Trace(true))?;
                self.condition_watch.begin(cluster)?;
                self.nemesis.begin(now_ns);
                self.edges.push(cluster.used()?);
                cluster.note_edge();
                self.leader_watch.begin(cluster)?;
            }
            Moment::MeasureEnd => {
                profile::step(self.trial, cluster, Profiling::End)?;
                self.condition_watch.end(cluster)?;
                self.nemesis.heal(cluster)?;
                self.offer(cluster, Instruction::WaitForAll)?;
                self.edges.push(cluster.used()?);
                cluster.note_edge();
                self.end_leader_watch(cluster)?;
            }
            Moment::Progress(progress) => {
                self.read_memory(cluster, Duration::from_nanos(progress.length_ns))?;
                self.live.note(progress, |second| {
                    let leader = match self.trial.point.rotates_leader() {
                        true => Some("leaders rotate".to_owned()),
                        false => self.trial.point.system.has_leader().then(|| leader(cluster)).transpose()?,
                    };
                    Ok(State { leader, faults: self.nemesis.lasting(&second) })
                })?;
            }
            Moment::Drained => {
                self.offer(cluster, Instruction::Trace(false))?;
                self.drained_ns = Some(now_ns);
            }
            Moment::Connected | Moment::Preloaded | Moment::Ready | Moment::Verified => {}
        }
        Ok(())
    }

    fn end_leader_watch(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        if self.nemesis.has_struck() { Ok(()) } else { self.leader_watch.end(cluster) }
    }

    /// Reads the peak of the largest replica, if that is due at this time of the window. Under faults, a replica may not answer.
    fn read_memory(&mut self, cluster: &mut dyn Cluster, at: Duration) -> anyhow::Result<()> {
        let is_due = at.as_nanos().is_multiple_of(MEMORY_INTERVAL.as_nanos())
            // Each load generator reports each time.
            && self.memory_peaks.last().is_none_or(|(last, _)| *last < at);
        if is_due && self.trial.measure() >= MEMORY_WINDOW_MIN && self.trial.faults().is_empty() {
            let peak_bytes = cluster.used()?.iter().filter_map(|used| used.memory_peak_bytes).max();
            self.memory_peaks.extend(peak_bytes.map(|bytes| (at, bytes)));
        }
        Ok(())
    }

    /// Gives an instruction without which a measurement can do.
    fn offer(&self, cluster: &mut dyn Cluster, instruction: Instruction) -> anyhow::Result<()> {
        if self.trial.point.system.capabilities().instructions {
            cluster.instruct(instruction)
        } else {
            Ok(())
        }
    }

    /// Asks the check whether the last reads may begin, if the load has ended. Returns the time until the next question.
    fn settle(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<Duration> {
        let Some(drained_ns) = self.drained_ns else { return Ok(Duration::MAX) };
        match self.check.settle(
            &mut Checked {
                cluster,
                nemesis: &self.nemesis,
                clocks: &self.condition_watch.clocks,
                trial: self.trial,
            },
            drained_ns,
        )? {
            Settling::AskAfter(time) => return Ok(time),
            Settling::Converged { after_ns } => {
                self.converged_after_ns = Some(after_ns);
                self.edges.push(cluster.used()?);
            }
            Settling::GivenUp => {}
        }
        self.drained_ns = None;
        self.settled.send_replace(true);
        Ok(Duration::MAX)
    }

    /// The resources of a continuous window. An eventually consistent store may leave work for later: its
    /// resources count until it has converged, with the window's share of the commands that were answered by
    /// then.
    pub(super) fn used(&self) -> Vec<Used> {
        let since = |before: &[Used], after: &[Used]| -> Vec<Used> {
            before.iter().zip(after).map(|(before, after)| after.since(before)).collect()
        };
        let replies = |used: &[Used]| used.iter().map(|used| used.replies).sum::<u64>() as f64;
        match &self.edges[..] {
            // A killed replica's counters start again from zero, and a change leaves replicas idle.
            _ if self.trial.faults().kills() || self.trial.faults().changes().next().is_some() => Vec::new(),
            [before, after] => since(before, after),
            [before, after, converged] => {
                let all = since(before, converged);
                let share = replies(&since(before, after)) / replies(&all).max(1.0);
                all.iter().map(|used| used.scaled(share)).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// The leader of the moment, for a person who watches.
fn leader(cluster: &mut dyn Cluster) -> anyhow::Result<String> {
    Ok(match &nemesis::leaders(&cluster.statuses()?, cluster.replicas())[..] {
        [None] => "no replica leads".to_owned(),
        [Some(leader)] => format!("replica {leader} leads"),
        all => format!("{} of {} groups have a leader", all.iter().flatten().count(), all.len()),
    })
}
