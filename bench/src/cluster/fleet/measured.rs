//! The laboratory's own replicas as the cluster of a measurement.
//!
//! A log grows for many seconds, and each fresh page stops its replica. So a replica first *warms* the memory that the load is expected to
//! need: it touches the pages and leaves them to its allocator. No replica does so with faults other than `overload`. `memory_peak_bytes`
//! leaves out the warmed pages that the kernel reports as unused, so it is an estimate: too high if the peak came early, and too low if the
//! kernel is short of memory.

use std::time::Duration;

use anyhow::{Context, anyhow};
use qlab_host::config::Sizing;
use qlab_host::control::{Observation, Order, Report, Status};
use qlab_host::touch_memory;
use qlab_host::trace::Trace;
use qlab_kernel::limits::{SESSIONS_CEILING, SESSIONS_MAX};
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::clock::nanoseconds;
use qlab_probes::effort::Effort;
use qlab_report::Interference;
use qlab_system::Leader;

use super::{Condition, Fleet, FleetSpec, WATCH_INTERVAL, listening, ready};
use crate::agent::generator::Target;
use crate::agent::{self, ProcessName, Signal};
use crate::cluster::disturbance::Disturbance;
use crate::cluster::stations::Stations;
use crate::cluster::used::Used;
use crate::cluster::{Cluster, Instruction, until};
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::common::machine;
use crate::hosts::clock::Clocks;
use crate::model::Handicap;
use crate::plan::{CLOSED_LOOP_PER_S, Kind, Load, Placement, SEGMENT_BYTES_MIN, Subject};
use crate::trial::Trial;

/// Longest time until each group has its planned leader.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(30);
/// Operations per second that one client of a closed loop is expected to make. Memory that is warmed for nothing must be freed again,
/// which can stall the next measurement.
const CLIENT_PER_S: f64 = 1000.0;
/// The queues and the search of `saturate` need about as much memory as so many further seconds of a log.
const SATURATION_S: f64 = 0.35;
/// Bytes of an operation besides its value.
const OPERATION_BYTES: u64 = 64;
/// Most memory that a replica warms: a log at its longest. The allocator keeps 256 MiB.
const WARM_BYTES_MAX: u64 = 192 << 20;
/// All replicas together warm at most the memory of this host machine divided by this.
const WARM_MEMORY_SHARE: u64 = 16;

/// Starts the replicas of a measurement. `clocks` are those of its host machines.
pub(in crate::cluster) fn start(trial: &Trial<'_>, clocks: &Clocks) -> anyhow::Result<Fleet> {
    let point = trial.point;
    let mut spec = spec(trial, clocks)?;
    if trial.model.is_some() {
        // The replicas of a model share one allocator.
        touch_memory(std::mem::take(&mut spec.sizing.warm_bytes) * u64::from(spec.replicas * spec.groups));
    }
    let mut fleet = Fleet::start(spec, trial.interrupt)?;
    let sync_delay = emulated(trial).sync_delay;
    if !sync_delay.is_zero() {
        fleet.change_disturbance(|it| it.usual_sync_delay = sync_delay)?;
    }
    if let Subject::Gossip(setup) = &point.subject {
        fleet.hidden = setup.victims(point).len();
    }
    let do_places_differ = point.placement.is_some() || trial.model.is_some() || trial.handicap.is_some();
    if (do_places_differ || point.groups > 1) && point.system.about().leader == Leader::Transferable {
        make_first_members_lead(&mut fleet, trial.interrupt)?;
    }
    Ok(fleet)
}

impl Cluster for Fleet {
    fn target(&self) -> Target {
        Target::Fleet(Box::new(self.contact()))
    }

    fn replicas(&self) -> usize {
        self.stations.replicas
    }

    /// One that waits for a slow disk is left out.
    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
        let is_status = |report: &Report| matches!(report, Report::Status(_));
        let read = |report| if let Report::Status(status) = report { Some(*status) } else { None };
        let (slow, quick) = self.slow_and_quick();
        self.stations.receive(Duration::ZERO);
        // Answers that came too late for an earlier question.
        self.stations
            .processes
            .iter_mut()
            .for_each(|process| process.reports.retain(|report| !is_status(report)));
        slow.iter().try_for_each(|number| self.order(*number, &Order::Status))?;
        let (mut answers, waited) = (self.ask(quick, &Order::Status, read)?, Stopwatch::start());
        for number in slow {
            if let Some(status) =
                self.report_within(number, WATCH_INTERVAL.saturating_sub(waited.elapsed()), read)?
            {
                self.note_answer(number);
                answers.push((self.stations.name(number), status));
            }
        }
        answers.sort_by_key(|(name, _)| *name);
        let mut groups = vec![Vec::new(); self.spec.groups.into()];
        for (ProcessName { group, .. }, status) in answers {
            groups[usize::from(group)].push(self.spec.seating(group).outward(status));
        }
        Ok(groups)
    }

    fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        let mut statuses = self.statuses()?.concat();
        statuses.sort_by_key(|status| status.node);
        // The sums of a replica are unknown if one of its groups has not answered.
        let replicas = statuses
            .chunk_by(|a, b| a.node == b.node)
            .filter(|own| own.len() == usize::from(self.spec.groups));
        Ok(replicas.filter_map(|own| own.iter().map(Used::of_status).reduce(Used::beside)).collect())
    }

    /// A killed replica cannot shut down in order.
    fn signal(&mut self, node: usize, signal: Signal) -> anyhow::Result<()> {
        self.stations.signal(node, signal)
    }

    /// [`restarted`](Self::restarted) must be called until it returns true.
    fn begin_restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.respawn(node)
    }

    fn disturb(&mut self, disturbance: &Disturbance) -> anyhow::Result<()> {
        self.change_disturbance(|disturbed| disturbed.faults = disturbance.clone())
    }

    fn restarted(&mut self, node: usize) -> anyhow::Result<bool> {
        for number in self.stations.of_replica(node) {
            if self.stations.processes[number].condition == Condition::Started
                && self.report_within(number, Duration::ZERO, listening)?.is_some()
            {
                self.send_addresses(number)?;
            }
            if self.stations.processes[number].condition == Condition::Recovering
                && self.report_within(number, Duration::ZERO, ready)?.is_some()
            {
                self.stations.processes[number].condition = Condition::Serving;
            }
        }
        Ok(self
            .stations
            .of_replica(node)
            .all(|it| self.stations.processes[it].condition == Condition::Serving))
    }

    fn expect_alive(&mut self) -> anyhow::Result<()> {
        self.stations.first_ended().map_or(Ok(()), |number| Err(self.exit_error(number)))
    }

    fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort> {
        self.stations.effort(patience)
    }

    fn stand_still(&mut self) -> anyhow::Result<()> {
        let since = Stopwatch::start();
        self.order_all(&Order::StopClock)?;
        // Replicas answer in order.
        self.statuses()?;
        self.still_since = Some((since, since.elapsed()));
        Ok(())
    }

    fn resume(&mut self) -> anyhow::Result<()> {
        let Some((since, stopping)) = self.still_since.take() else { return Ok(()) };
        let skipped = since.elapsed();
        self.order_all(&Order::ResumeClock { skip_ns: nanoseconds(skipped) })?;
        self.statuses()?;
        // The last replica to stop is the last to go on.
        wait((skipped + stopping).saturating_sub(since.elapsed()));
        Ok(())
    }

    fn stations(&mut self) -> Option<&mut Stations> {
        Some(&mut self.stations)
    }

    fn interference(&mut self) -> anyhow::Result<Interference> {
        self.stations.interference()
    }

    fn instruct(&mut self, instruction: Instruction) -> anyhow::Result<()> {
        match instruction {
            Instruction::Order(process, order) => self.order(self.stations.number(process), &order),
            Instruction::Behave(node, behaviour) => self.set_behaviour(node, behaviour),
            Instruction::Track(one_in) => {
                self.tracked_one_in = one_in;
                self.order_all(&Order::Track { one_in })
            }
            Instruction::Trace(is_on) => {
                self.is_tracing = is_on;
                self.order_all(&Order::Tracing { is_on })
            }
            Instruction::UsualLinks(order) => self.change_disturbance(|it| it.usual_links = Some(order)),
            Instruction::Spin(threads) => self.stations.order_all(&agent::Order::Spin { threads }),
            Instruction::WaitForAll => {
                self.wait_for_all();
                Ok(())
            }
        }
    }

    /// One that may wait for a slow disk keeps its own for a later call. Only systems without a leader observe their members, so the
    /// numbers of those are the replicas'.
    fn observations(&mut self) -> anyhow::Result<Vec<(ProcessName, Vec<Observation>)>> {
        let answers = self.ask(self.slow_and_quick().1, &Order::Observations, |report| match report {
            Report::Observations { observations, forgotten } => Some((observations, forgotten)),
            _ => None,
        });
        let whole = |(name, (observations, forgotten))| match forgotten {
            0_u64 => Ok((name, observations)),
            _ => Err(anyhow!("{name} dropped {forgotten} observations: request them more often")),
        };
        answers?.into_iter().map(whole).collect()
    }

    fn traces(&mut self) -> anyhow::Result<Vec<(ProcessName, Trace)>> {
        let read = |report| if let Report::Trace(trace) = report { Some(*trace) } else { None };
        self.ask(self.stations.serving(), &Order::Trace, read)
    }

    fn stop(self: Box<Self>) -> anyhow::Result<()> {
        (*self).stop()
    }
}

/// Transfers the leadership of each group to its member 0, so that the plan determines the sites and machines of the leaders.
///
/// Every voter must follow that member. A voter that does not may be a candidate with a higher ballot, which can still win.
fn make_first_members_lead(fleet: &mut Fleet, interrupt: &Interrupt) -> anyhow::Result<()> {
    let voters = fleet.spec.replicas - fleet.spec.spares;
    let lead = until(fleet, TRANSFER_TIME_MAX, interrupt, |fleet| {
        let mut do_all_lead = true;
        for (group, statuses) in (0..).zip(fleet.statuses()?) {
            let first = fleet.spec.seating(group).node(0);
            let leader = statuses.iter().find(|it| it.leader == Some(it.node)).map(|it| it.node);
            do_all_lead &= statuses.iter().all(|it| it.leader == Some(first) || it.node >= voters);
            if let Some(node) = leader.filter(|node| *node != first) {
                fleet.instruct(Instruction::Order(
                    ProcessName { node, group },
                    Order::Yield { to: Some(first) },
                ))?;
            }
        }
        Ok(do_all_lead.then_some(()))
    })?;
    lead.with_context(|| format!("a planned leader has not taken over after {TRANSFER_TIME_MAX:?}"))
}

/// The configuration of a cluster of the laboratory's own replicas.
fn spec(trial: &Trial<'_>, clocks: &Clocks) -> anyhow::Result<FleetSpec> {
    let (point, faults) = (trial.point, trial.faults());
    let now_ns = |node: u32| clocks.now_ns(trial.place(node as usize));
    Ok(FleetSpec {
        program: trial.program.to_owned(),
        dir: trial.dir.clone(),
        hosts: trial.replica_hosts(),
        system: point.system.name().into(),
        options: point.options(),
        machine: point.machine.kind,
        replicas: u16::try_from(point.processes()).context("too many replicas")?,
        groups: point.groups,
        spreads_leaders: point.spreads_leaders(),
        spares: u16::try_from(faults.spares())?,
        loses_unsynced: faults.has(Kind::PowerLoss),
        durability: point.durability.name().into(),
        disks: point.disks.clone(),
        seed: trial.seed().wrapping_add(u64::from(trial.repeats) << 32),
        emulated_link: faults.needs_links()
            || point.placement.as_ref().is_some_and(Placement::is_emulated)
            || point.usual_links().is_some()
            || emulated(trial).link_bytes_per_s.is_some(),
        placement: point.placement.clone(),
        byzantine: faults.has_byzantine(),
        spin_us: point.spin_us,
        sizing: sizing(trial),
        oscillators: match &point.subject {
            Subject::Clocks(setup) => setup.oscillators(point.replicas, now_ns),
            Subject::Service | Subject::Gossip(_) => Vec::new(),
        },
    })
}

/// What real replicas emulate. A model has it in its hardware.
fn emulated(trial: &Trial<'_>) -> Handicap {
    trial.handicap.filter(|_| trial.model.is_none()).unwrap_or_default()
}

/// Fits the replicas to the load.
fn sizing(trial: &Trial<'_>) -> Sizing {
    let point = trial.point;
    let further_s = if trial.saturates() && point.system.has_leader() { SATURATION_S } else { 0.0 };
    let seconds = further_s
        + (point.warmup(trial.plan.warmup) + trial.measure() + point.faults.added_load()).as_secs_f64();
    let groups = f64::from(point.groups);
    let per_s = match point.load {
        Load::Offered(Offered::Closed { outstanding }) => {
            (f64::from(outstanding) * CLIENT_PER_S).min(groups * CLOSED_LOOP_PER_S)
        }
        Load::Saturate => groups * CLOSED_LOOP_PER_S,
        load => load.rate_per_s().unwrap_or_default(),
    };
    let writes = (per_s * seconds * (1.0 - point.mix.read_fraction()) + f64::from(point.keys)) / groups;
    // A replica may hold a write twice: in its log, and in the block in which it arrived.
    let growth = 2 * writes as u64 * (u64::from(point.values.budgeted()) + OPERATION_BYTES);
    let share = machine::memory_limit_bytes().unwrap_or_default()
        / WARM_MEMORY_SHARE
        / u64::from(point.all_processes());
    // With faults, replicas are asked for their status every few milliseconds, and counting warmed pages would slow them.
    let warms = point.is_service() && (point.faults.is_overload_only() || trial.model.is_some());
    // Counted work has no page faults. A restart reads a whole segment, in real time.
    let is_counted = qlab_os::model::is_counted();
    Sizing {
        // The rest is for sessions that clients have given up.
        sessions: (2 * point.connections as usize).clamp(SESSIONS_MAX, SESSIONS_CEILING),
        datagram_bytes: point.datagram_bytes,
        tuning: trial.tuning(),
        warm_bytes: if warms && !is_counted { growth.min(share).min(WARM_BYTES_MAX) } else { 0 },
        may_restart: trial.faults().kills(),
        cores: Vec::from_iter(emulated(trial).leader_core),
        segment_bytes: if is_counted { SEGMENT_BYTES_MIN } else { point.segment_bytes() },
        link_bytes_per_s: emulated(trial).link_bytes_per_s,
        client_delays: Vec::new(),
    }
}
