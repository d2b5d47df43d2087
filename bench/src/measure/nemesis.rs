//! Injects the faults of a cell during its measurement, each at its time, and ends them.
//!
//! [`Nemesis::act`] does not block: its caller, which watches the load, calls it again after the time that it returns. The victim
//! of a fault is determined when the fault is due. If there is no leader then, the fault strikes as soon as there is one. It ends
//! at its planned time all the same, so that everything is healed when the window ends. A fault that has found no victim by then
//! is missed. If the caller itself comes too late, a kill still strikes, because the state that it destroys does not depend on its length.
//!
//! Where orders take long to reach other host machines, they are given that much earlier. The times of a fault are those at the replicas.
//!
//! A fault strikes a replica with all its groups.
//!
//! Faults may overlap. So no fault undoes anything: after each beginning and end, the cluster is given the sum of those that last.
//! In that sum, delays add up, and a replica stays down until the last of its kills ends. A fault that can have no effect
//! at any moment, such as the pause of a dead replica, is missed too.
//!
//! | module | what it holds |
//! |---|---|
//! | `strike` | the course of one fault, and what it asks for |
//! | `roles` | the leader and the follower of a moment |
//! | `reach` | whether a fault can have an effect |
//! | `processes` | kills, pauses and restarts |
//! | `catch_up` | when a restarted replica has the log of the others |
//! | `voters` | changes of the voters |

mod catch_up;
mod processes;
mod reach;
mod roles;
mod strike;
mod voters;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use qlab_host::control::{Order, Status};
use qlab_loadgen::clock::{monotonic_ns, nanoseconds};

use self::catch_up::{CatchUp, Progress};
use self::processes::Processes;
use self::reach::Reach;
use self::roles::Roles;
pub use self::roles::leaders;
use self::strike::Damage;
pub use self::strike::Strike;
use self::voters::Voters;
use crate::agent::ProcessName;
use crate::cluster::disturbance::Disturbance;
use crate::cluster::fleet::START_TIME_MAX;
use crate::cluster::{Cluster, Instruction};
use crate::common::clock::{Stopwatch, wait};
use crate::plan::{Kind, Schedule};
use crate::trial::Trial;

/// Interval between checks of a restarting replica, a transfer or a change, and between searches for a leader that a fault is due to strike.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The faults of one measurement.
pub struct Nemesis {
    /// When the window began.
    begun_ns: Option<u64>,
    /// The time in which an order reaches the replicas.
    delay: Duration,
    /// Whether the caller asks the replicas before a fault.
    is_watched: bool,
    /// Whether the system has a leader.
    has_leader: bool,
    /// Whether its replicas lead in turn.
    rotates_leader: bool,
    /// Whether one replica is to lead all groups, and for good.
    has_one_leader: bool,
    /// The course of each fault, in the order of their times, and how far it is.
    strikes: Vec<(Strike, Phase)>,
    voters: Voters,
    processes: Processes,
    /// The longest round trip between the sites; `None` if the replicas do not tell how far their logs are.
    catch_up_round_trip: Option<Duration>,
    /// By the number of the kill.
    catching_up: BTreeMap<usize, CatchUp>,
    /// When the replicas are next asked for their logs.
    next_question_ns: u64,
    /// What the cluster's links and disks were last given.
    disturbance: Disturbance,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Pending,
    /// It struck with these roles, after this many elections.
    Lasting {
        roles: Roles,
        candidacies: u64,
    },
    /// Its killed replicas may restart, and do not all serve yet.
    Restarting,
    Over,
}

impl Nemesis {
    /// The faults of `schedule` for a cluster that begins with this many replicas; none strikes before the window [begins](Self::begin).
    /// `has_leader` determines how victims are chosen.
    pub fn new(schedule: &Schedule, replicas: usize, has_leader: bool) -> Self {
        // The load generator overloads the system by itself.
        let phase = |kind: Kind| if kind.is_overload() { Phase::Over } else { Phase::Pending };
        Self {
            begun_ns: None,
            delay: Duration::ZERO,
            is_watched: false,
            has_leader,
            rotates_leader: false,
            has_one_leader: has_leader,
            strikes: schedule
                .faults()
                .iter()
                .map(|fault| (Strike::planned(*fault), phase(fault.kind)))
                .collect(),
            voters: Voters::first(replicas),
            processes: Processes::default(),
            catch_up_round_trip: None,
            catching_up: BTreeMap::new(),
            next_question_ns: 0,
            disturbance: Disturbance::default(),
        }
    }

    /// The faults of a measurement.
    pub fn of(trial: &Trial<'_>) -> Self {
        let mut nemesis =
            Self::new(&trial.faults(), trial.point.replicas as usize, trial.point.system.has_leader());
        (nemesis.rotates_leader, nemesis.has_one_leader) =
            (trial.point.rotates_leader(), trial.point.has_one_leader());
        nemesis.delay = trial.control_round_trip() / 2;
        nemesis.catch_up_round_trip =
            trial.point.system.capabilities().instructions.then(|| trial.point.round_trip());
        nemesis.is_watched = trial.point.workload().probe().is_some() || !trial.planned_leaders().is_empty();
        for (strike, _) in &mut nemesis.strikes {
            if let (Kind::LoseSite(site), Some(placement)) = (strike.fault.kind, &trial.point.placement) {
                strike.victims = placement.replicas_at(site);
                strike.stopped_clients = placement.clients_at(site);
            }
        }
        nemesis
    }

    /// Whether the next call of [`act`](Self::act) may begin a fault.
    pub fn is_about_to_strike(&self) -> bool {
        self.strikes
            .iter()
            .any(|(strike, phase)| *phase == Phase::Pending && self.is_due(self.aiming_time(strike)))
    }

    /// Whether a fault has begun.
    pub(super) fn has_struck(&self) -> bool {
        self.strikes.iter().any(|(strike, _)| strike.at_ns.is_some_and(|at_ns| at_ns <= self.arrival_ns()))
    }

    /// The measured window begins: the times of faults count from here.
    pub fn begin(&mut self, now_ns: u64) {
        self.begun_ns = Some(now_ns);
        for (strike, _) in self.strikes.iter_mut().filter(|(strike, _)| strike.fault.kind.is_overload()) {
            let at = |time: Duration| now_ns + u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
            (strike.at_ns, strike.until_ns) = (Some(at(strike.fault.start)), Some(at(strike.fault.end())));
            strike.has_effect = true;
        }
    }

    /// Begins and ends the faults that are due. Returns the time after which to call again; `None` if nothing is due later.
    pub fn act(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<Option<Duration>> {
        for number in 0..self.strikes.len() {
            let (Strike { fault, .. }, phase) = self.strikes[number];
            let is_late = self.is_due(fault.end());
            if is_late && phase == Phase::Pending && fault.kind.kills() {
                self.try_strike(number, cluster)?;
                self.note_effects();
            }
            self.try_end(number, is_late, cluster)?;
        }
        self.enforce(cluster)?;
        for number in 0..self.strikes.len() {
            let (strike, phase) = &self.strikes[number];
            if *phase == Phase::Pending && self.is_due(self.aiming_time(strike)) {
                self.try_strike(number, cluster)?;
            }
        }
        self.note_effects();
        self.follow_restarts(cluster)?;
        let question = (!self.catching_up.is_empty())
            .then(|| Duration::from_nanos(self.next_question_ns.saturating_sub(monotonic_ns())));
        Ok(self.next().into_iter().chain(question).min())
    }

    /// Notes which restarted replicas have caught up, if it is time to ask.
    fn follow_restarts(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        if self.catching_up.is_empty() || monotonic_ns() < self.next_question_ns {
            return Ok(());
        }
        let (groups, now_ns) = (cluster.statuses()?, reported_ns(self.delay));
        self.next_question_ns = monotonic_ns() + nanoseconds(catch_up::INTERVAL);
        self.catching_up.retain(|number, chase| {
            let progress = chase.note(&groups, now_ns);
            self.strikes[*number].0.caught_up_ns = (progress == Progress::CaughtUp).then_some(now_ns);
            progress == Progress::Behind
        });
        Ok(())
    }

    /// Ends all faults, and waits until every killed replica serves again and a change is complete.
    pub fn heal(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let waited = Stopwatch::start();
        loop {
            (0..self.strikes.len()).try_for_each(|number| self.try_end(number, true, cluster))?;
            self.enforce(cluster)?;
            // Without the load, a replica would catch up sooner.
            for (number, _) in std::mem::take(&mut self.catching_up) {
                self.strikes[number].0.is_behind = true;
            }
            let is_open = |(strike, phase): &&(Strike, Phase)| *phase != Phase::Over && !is_for_good(strike);
            let Some((strike, _)) = self.strikes.iter().find(is_open) else { return Ok(()) };
            let what = if strike.fault.kind.kills() {
                "a killed replica has not restarted"
            } else {
                "the change is not complete"
            };
            anyhow::ensure!(
                waited.elapsed() < START_TIME_MAX,
                "{}: {what} after {START_TIME_MAX:?}",
                strike.fault
            );
            wait(POLL_INTERVAL);
        }
    }

    /// The faults that lasted at some time of a part of the window, in words: `kill-leader (replica 1) from 2 s to 3.21 s`. The part is
    /// given in nanoseconds from the beginning of the window. It must be over.
    pub fn lasting(&self, part: &Range<u64>) -> Vec<String> {
        let begun_ns = self.begun_ns.unwrap_or_default();
        self.strikes.iter().filter_map(|(strike, _)| strike.within(part, begun_ns)).collect()
    }

    /// Whether a replica must have the common state at the end: it votes, and it was not Byzantine.
    pub fn must_agree(&self, node: usize) -> bool {
        let was_byzantine = |(strike, _): &(Strike, Phase)| {
            strike.fault.kind.is_byzantine() && strike.victims.contains(&node)
        };
        self.voters.nodes.contains(&node) && !self.strikes.iter().any(was_byzantine)
    }

    /// The course of each fault, in the order of their times.
    pub fn into_strikes(self) -> Vec<Strike> {
        let course = |(strike, _): (Strike, Phase)| {
            if strike.has_effect { strike } else { Strike::planned(strike.fault) }
        };
        self.strikes.into_iter().map(course).collect()
    }

    /// Notes which of the lasting faults can have an effect now.
    fn note_effects(&mut self) {
        let mut reach = Reach {
            processes: &self.processes,
            members: self.voters.nodes.clone(),
            others: Damage::default(),
        };
        let lasting = self.strikes.iter_mut().filter(|(_, phase)| matches!(phase, Phase::Lasting { .. }));
        let (effective, others): (Vec<_>, Vec<_>) =
            lasting.map(|(strike, _)| strike).partition(|it| it.has_effect);
        for strike in effective.into_iter().chain(others) {
            strike.has_effect = strike.has_effect || reach.has(strike);
            if strike.has_effect {
                strike.add_to(&mut reach.others);
            }
            if let Kind::Change(_) = strike.fault.kind {
                reach.members.extend(&strike.victims);
            }
        }
    }

    /// Begins a fault, unless a role that it names is vacant or an earlier change is not complete.
    fn try_strike(&mut self, number: usize, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let kind = self.strikes[number].0.fault.kind;
        let is_change = |kind| matches!(kind, Kind::Change(_));
        if is_change(kind) && self.roles_of_lasting(is_change).is_some() {
            return Ok(());
        }
        // Cuts that overlap form one partition, in which a leader may no longer be known.
        let shared = self.roles_of_lasting(|other| kind.is_cut() && other.is_cut() && other.has_roles());
        let serving = if shared.is_none() && needs_statuses(kind) { cluster.statuses()? } else { Vec::new() };
        // The questions may have been quicker than expected.
        self.time_to(self.strikes[number].0.fault.start)
            .filter(|left| !left.is_zero())
            .into_iter()
            .for_each(wait);
        let now_ns = self.arrival_ns();
        let roles = shared.unwrap_or_else(|| self.roles(kind, &serving));
        let (strike, phase) = &mut self.strikes[number];
        let aimed = match kind {
            Kind::Change(change) => self.voters.aim(change, strike, roles, &serving),
            _ => strike.aim(roles, &self.voters.nodes, cluster.replicas()),
        };
        if aimed.is_none() {
            return Ok(());
        }
        (strike.at_ns, *phase) = (Some(now_ns), Phase::Lasting { roles, candidacies: candidacies(&serving) });
        match (kind, strike.node()) {
            (Kind::Transfer, Some(node)) => {
                let led =
                    (0..).zip(leaders(&serving, self.voters.nodes.len())).filter(|(_, it)| *it == Some(node));
                strike.handed_over = led.map(|(group, _)| group).collect();
                strike.handed_over.iter().try_for_each(|&group| {
                    let process = ProcessName { node: node as u16, group };
                    cluster.instruct(Instruction::Order(process, Order::Yield { to: None }))
                })
            }
            (Kind::Byzantine(_, behaviour), Some(node)) => {
                cluster.instruct(Instruction::Behave(node, Some(behaviour)))
            }
            (Kind::Change(_), _) => self.voters.pursue(strike, cluster).map(drop),
            _ => self.enforce(cluster),
        }
    }

    /// The roles of this moment, for a fault of this kind.
    fn roles(&self, kind: Kind, serving: &[Vec<Status>]) -> Roles {
        match kind {
            // The row would name the site of a leader that does not last, or that is one of several.
            Kind::LoseSite(_) if !self.has_one_leader => Roles::default(),
            _ if self.rotates_leader => Roles::in_rotation(serving, &self.voters.nodes),
            _ => Roles::of(serving, &self.voters.nodes, self.has_leader),
        }
    }

    /// The roles with which the first lasting fault of such a kind struck.
    fn roles_of_lasting(&self, is_wanted: impl Fn(Kind) -> bool) -> Option<Roles> {
        self.strikes.iter().find_map(|(strike, phase)| match phase {
            Phase::Lasting { roles, .. } if is_wanted(strike.fault.kind) => Some(*roles),
            _ => None,
        })
    }

    /// Ends a fault that has done its work, or whose planned end has passed (`is_late`).
    fn try_end(&mut self, number: usize, is_late: bool, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let (strike, phase) = &mut self.strikes[number];
        if *phase == Phase::Pending && is_late {
            *phase = Phase::Over;
        }
        let Phase::Lasting { candidacies, .. } = *phase else { return Ok(()) };
        let kind = strike.fault.kind;
        let is_over = match kind {
            Kind::Change(_) => self.voters.pursue(strike, cluster)?,
            Kind::Transfer => {
                has_successor(strike, candidacies, &cluster.statuses()?, self.voters.nodes.len()) || is_late
            }
            _ => is_late && !is_for_good(strike),
        };
        if is_over && self.has_one_leader && matches!(kind, Kind::LoseSite(_)) {
            let groups = cluster.statuses()?;
            let leader = Roles::of(&groups, &self.voters.nodes, true).leader;
            let all = leaders(&groups, self.voters.nodes.len());
            strike.leader_after = leader.filter(|_| all.iter().all(|it| *it == all[0]));
        }
        if is_over && kind.kills() {
            *phase = Phase::Restarting;
        } else if is_over {
            // The end of a transfer or a change was reported; that of other faults is still to be ordered.
            let is_reported = matches!(kind, Kind::Transfer | Kind::Change(_));
            let until_ns =
                if is_reported { reported_ns(self.delay) } else { monotonic_ns() + nanoseconds(self.delay) };
            (strike.until_ns, *phase) = (Some(until_ns.max(strike.at_ns.unwrap_or(0))), Phase::Over);
        }
        match (kind, strike.node()) {
            (Kind::Byzantine(..), Some(node)) if is_over => cluster.instruct(Instruction::Behave(node, None)),
            _ => Ok(()),
        }
    }

    /// Gives the cluster the sum of the faults that last, and notes which killed replicas serve again.
    fn enforce(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let mut damage = Damage::default();
        let lasting = self.strikes.iter().filter(|(_, phase)| matches!(phase, Phase::Lasting { .. }));
        lasting.for_each(|(strike, _)| strike.add_to(&mut damage));
        if damage.disturbance != self.disturbance {
            cluster.disturb(&damage.disturbance)?;
            self.disturbance = damage.disturbance;
        }
        let ordered_ns = self.arrival_ns();
        self.processes.enforce(&damage.killed, &damage.paused, cluster)?;
        for (number, (strike, phase)) in self.strikes.iter_mut().enumerate() {
            if *phase != Phase::Restarting || strike.victims.iter().any(|node| damage.killed.contains(node)) {
                continue;
            }
            strike.restarted_ns.get_or_insert(ordered_ns);
            if strike.victims.iter().all(|node| self.processes.is_up(*node)) {
                (strike.until_ns, *phase) = (Some(reported_ns(self.delay)), Phase::Over);
                let chase = |time| (number, CatchUp::new(strike.victims.clone(), time + 2 * self.delay));
                self.catching_up.extend(self.catch_up_round_trip.map(chase));
            }
        }
        Ok(())
    }

    /// When the questions begin that a fault needs before it strikes. They wait for the faults that end before it.
    fn aiming_time(&self, strike: &Strike) -> Duration {
        let questions = u32::from(self.is_watched) + u32::from(needs_statuses(strike.fault.kind));
        let earlier_ends =
            self.strikes.iter().map(|(it, _)| it.fault.end()).filter(|end| *end <= strike.fault.start);
        earlier_ends.fold(strike.fault.start.saturating_sub(2 * questions * self.delay), Duration::max)
    }

    /// When an order that is given now reaches the replicas.
    fn arrival_ns(&self) -> u64 {
        monotonic_ns() + nanoseconds(self.delay)
    }

    fn is_due(&self, at: Duration) -> bool {
        self.time_to(at).is_some_and(|left| left.is_zero())
    }

    /// Time to a moment of the window; zero if it is past, `None` before the window.
    fn time_to(&self, at: Duration) -> Option<Duration> {
        let begun = Duration::from_nanos(self.begun_ns?);
        Some((begun + at).saturating_sub(Duration::from_nanos(self.arrival_ns())))
    }

    fn next(&self) -> Option<Duration> {
        let due = |(strike, phase): &(Strike, Phase)| match (phase, strike.fault.kind) {
            // A fault that is due and has not struck waits for a leader.
            (Phase::Pending, _) => self
                .time_to(self.aiming_time(strike))
                .map(|left| if left.is_zero() { POLL_INTERVAL } else { left }),
            (Phase::Lasting { .. }, Kind::Transfer | Kind::Change(_)) => Some(POLL_INTERVAL),
            (Phase::Lasting { .. }, _) if !is_for_good(strike) => self.time_to(strike.fault.end()),
            _ => None,
        };
        self.strikes
            .iter()
            .filter_map(due)
            .chain(self.processes.is_any_restarting().then_some(POLL_INTERVAL))
            .min()
    }
}

/// When a report that arrives now has left the replicas.
fn reported_ns(delay: Duration) -> u64 {
    monotonic_ns() - nanoseconds(delay)
}

/// Whether the victims of a fault, or its figures, depend on who leads.
fn needs_statuses(kind: Kind) -> bool {
    kind.has_roles() || matches!(kind, Kind::KillMajority | Kind::LoseSite(_))
}

/// Whether a fault has struck and has no end.
fn is_for_good(strike: &Strike) -> bool {
    matches!(strike.fault.kind, Kind::Crash { .. }) && strike.at_ns.is_some()
}

/// Whether other replicas lead after a transfer, before which there were `before` elections. The successor is that of its first group.
fn has_successor(strike: &mut Strike, before: u64, groups: &[Vec<Status>], voters: usize) -> bool {
    let leaders = leaders(groups, voters);
    let successor =
        |group: &u16| leaders[usize::from(*group)].filter(|leader| Some(*leader) != strike.node());
    let Some(successors) = strike.handed_over.iter().map(successor).collect::<Option<Vec<_>>>() else {
        return false;
    };
    // After more than one election in a group, leadership was not transferred: it was lost, and another candidate won it.
    strike.successor =
        successors.first().copied().filter(|_| candidacies(groups) == before + successors.len() as u64);
    true
}

/// Elections in which the serving replicas have been candidates, summed.
fn candidacies(groups: &[Vec<Status>]) -> u64 {
    groups.iter().flatten().map(|status| status.candidacies).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_described_in_every_second_in_which_they_lasted() {
        let second = |number: u64| number * 1_000_000_000..(number + 1) * 1_000_000_000;
        let mut nemesis = Nemesis::new(&"kill-leader@1s/200ms,loss@2500ms/500ms".parse().unwrap(), 3, true);
        nemesis.begin(1_000);
        // The first one begins and ends within a second, the second one ends with the fourth.
        (nemesis.strikes[0].0.victims, nemesis.strikes[0].0.at_ns) = (vec![2], Some(1_000_001_000));
        nemesis.strikes[0].0.until_ns = Some(1_310_001_000);
        (nemesis.strikes[1].0.at_ns, nemesis.strikes[1].0.until_ns) =
            (Some(2_500_001_000), Some(3_000_001_000));
        let lasting = [0, 1, 2, 3, 4].map(|number| nemesis.lasting(&second(number)).join(", "));
        let killed = "kill-leader (replica 2) from 1 s to 1.31 s";
        assert_eq!(lasting, ["", killed, "loss since 2.50 s", "loss from 2.50 s to 3 s", ""]);
    }

    #[test]
    fn no_fault_is_due_before_the_window_or_without_a_schedule() {
        assert_eq!(Nemesis::new(&Schedule::default(), 3, true).next(), None);
        let mut nemesis = Nemesis::new(&"loss@2s".parse().unwrap(), 3, true);
        assert_eq!(nemesis.next(), None);
        let waited = Stopwatch::start();
        nemesis.begin(monotonic_ns());
        let left = nemesis.next().unwrap();
        assert!(
            left <= Duration::from_secs(2) && left + waited.elapsed() >= Duration::from_secs(2),
            "{left:?}"
        );
    }
}
