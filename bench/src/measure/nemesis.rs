//! Injects the faults of a cell during its measurement, each at its time, and ends them.
//!
//! [`Nemesis::act`] does not block: its caller, which watches the load, calls it again after the time that it returns. The victim
//! of a fault is determined when the fault is due. If there is no leader then, the fault strikes as soon as there is one. It ends
//! at its planned time all the same, so that everything is healed when the window ends. A fault that has found no victim by then
//! is missed.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use qlab_host::control::{Order, Status};
use qlab_loadgen::clock::monotonic_ns;
use qlab_report::numbers::nanoseconds;

use crate::cluster::fleet::{Fleet, START_TIME_MAX};
use crate::cluster::{Cluster, struck};
use crate::common::clock::{Stopwatch, wait};
use crate::plan::{Fault, Kind, Role, Schedule};
use crate::trial::Trial;

/// Interval between checks of a restarting replica, and between searches for a leader that a fault is due to strike.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The course of one fault. Times are those of the monotonic clock that also times the load.
#[derive(Clone, Debug)]
pub struct Strike {
    /// The planned fault.
    pub fault: Fault,
    /// The replica that was struck; `None` if every link was, or if the fault was missed.
    pub node: Option<usize>,
    /// The replica that won the first election after a transfer; `None` if the transfer failed, and for other faults.
    pub successor: Option<usize>,
    /// When it struck; `None` if it was missed.
    pub at_ns: Option<u64>,
    /// When the fault was over; for a killed replica, when it served again.
    pub until_ns: Option<u64>,
}

impl Strike {
    /// The fault in words, if it lasted at some time of this part of a window that began at `begun_ns`.
    fn within(&self, part: &Range<u64>, begun_ns: u64) -> Option<String> {
        let since_begin = |at_ns: u64| at_ns.saturating_sub(begun_ns);
        let start_ns = self.at_ns.map(since_begin).filter(|start_ns| *start_ns < part.end)?;
        let end_ns = self.until_ns.map(since_begin).filter(|end_ns| *end_ns < part.end);
        let replica = self.node.map(|node| format!(" (replica {node})")).unwrap_or_default();
        let name = self.fault.kind.name();
        let start = nanoseconds(start_ns as f64);
        match end_ns {
            None => Some(format!("{name}{replica} since {start}")),
            Some(end_ns) if end_ns < part.start => None,
            Some(end_ns) => Some(format!("{name}{replica} from {start} to {}", nanoseconds(end_ns as f64))),
        }
    }
}

/// The faults of one measurement.
pub struct Nemesis {
    /// When the window began.
    begun_ns: Option<u64>,
    /// Whether the system has a leader.
    has_leader: bool,
    /// The course of each fault, in the order of their times.
    strikes: Vec<Strike>,
    /// The faults to come, as indices into `strikes`.
    pending: VecDeque<usize>,
    /// The fault that lasts at present.
    active: Option<usize>,
    /// Elections before the last strike.
    candidacies: u64,
    /// Faults whose killed replica was started again and does not serve yet.
    restarting: Vec<usize>,
    /// The order that gives the links their condition outside faults; `None` if they are undisturbed then.
    usual_links: Option<Order>,
}

impl Nemesis {
    /// The faults of `schedule`; none strikes before the window [begins](Self::begin). `has_leader` determines how victims are
    /// chosen.
    pub fn new(schedule: &Schedule, has_leader: bool) -> Self {
        let strike = |fault: &Fault| Strike {
            fault: *fault,
            node: None,
            successor: None,
            at_ns: None,
            until_ns: None,
        };
        Self {
            begun_ns: None,
            has_leader,
            strikes: schedule.faults().iter().map(strike).collect(),
            pending: (0..schedule.faults().len())
                .filter(|number| schedule.faults()[*number].kind != Kind::Overload)
                .collect(),
            active: None,
            candidacies: 0,
            restarting: Vec::new(),
            usual_links: None,
        }
    }

    /// The faults of a measurement.
    pub fn of(trial: &Trial<'_>) -> Self {
        Self {
            usual_links: trial.point.usual_links(),
            ..Self::new(&trial.faults(), trial.point.system.has_leader())
        }
    }

    /// Gives the links the condition that they have outside faults.
    pub fn set_usual_links(&self, fleet: &mut Fleet) -> anyhow::Result<()> {
        let Some(order) = &self.usual_links else { return Ok(()) };
        fleet.serving().into_iter().try_for_each(|node| fleet.order(node, order))
    }

    /// Whether the next call of [`act`](Self::act) may begin a fault.
    pub fn is_about_to_strike(&self) -> bool {
        self.pending.front().is_some_and(|number| self.is_due(self.strikes[*number].fault.start))
    }

    /// The measured window begins: the times of faults count from here.
    pub fn begin(&mut self, now_ns: u64) {
        self.begun_ns = Some(now_ns);
        // The load generator overloads the system by itself.
        for strike in self.strikes.iter_mut().filter(|strike| strike.fault.kind == Kind::Overload) {
            let at = |time: Duration| now_ns + u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
            (strike.at_ns, strike.until_ns) = (Some(at(strike.fault.start)), Some(at(strike.fault.end())));
        }
    }

    /// Begins and ends the faults that are due. Returns the time after which to call again; `None` if nothing is due later.
    pub fn act(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<Option<Duration>> {
        self.record_restarts(cluster)?;
        if let Some(number) = self.active
            && (self.has_successor(number, cluster)? || self.is_due(self.strikes[number].fault.end()))
        {
            self.end(number, cluster)?;
        }
        if self.active.is_none()
            && let Some(number) =
                self.pending.front().copied().filter(|number| self.is_due(self.strikes[*number].fault.start))
        {
            self.try_strike(number, cluster)?;
        }
        Ok(self.next())
    }

    /// Ends the present fault, and waits until every killed replica serves again.
    pub fn heal(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        if let Some(number) = self.active {
            self.end(number, cluster)?;
        }
        self.pending.clear();
        let waited = Stopwatch::start();
        while !self.restarting.is_empty() {
            anyhow::ensure!(
                waited.elapsed() < START_TIME_MAX,
                "a killed replica has not restarted after {START_TIME_MAX:?}"
            );
            self.record_restarts(cluster)?;
            wait(POLL_INTERVAL);
        }
        Ok(())
    }

    /// The faults that lasted at some time of a part of the window, in words: `kill-leader (replica 1) from 2 s to 3.21 s`. The part is
    /// given in nanoseconds from the beginning of the window. It must be over.
    pub fn lasting(&self, part: &Range<u64>) -> Vec<String> {
        let begun_ns = self.begun_ns.unwrap_or_default();
        self.strikes.iter().filter_map(|strike| strike.within(part, begun_ns)).collect()
    }

    /// The replicas that were Byzantine, whose state is not to be compared.
    pub fn byzantine(&self) -> Vec<usize> {
        let faults = self.strikes.iter().filter(|strike| matches!(strike.fault.kind, Kind::Byzantine(_)));
        faults.filter_map(|strike| strike.node).collect()
    }

    /// The course of each fault, in the order of their times.
    pub fn into_strikes(self) -> Vec<Strike> {
        self.strikes
    }

    fn try_strike(&mut self, number: usize, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let fault = self.strikes[number].fault;
        if self.is_due(fault.end()) {
            self.pending.pop_front();
            return Ok(());
        }
        let node = match fault.kind.role() {
            None => None,
            Some(role) => {
                let serving = cluster.statuses()?;
                self.candidacies = candidacies(&serving);
                let found =
                    if self.has_leader { victim(role, &serving, cluster.replicas()) } else { last(&serving) };
                if found.is_none() {
                    return Ok(());
                }
                found
            }
        };
        self.pending.pop_front();
        let at_ns = monotonic_ns();
        cluster.strike(fault.kind, node)?;
        let strike = &mut self.strikes[number];
        (strike.node, strike.at_ns) = (node, Some(at_ns));
        // A crash has no end.
        self.active = Some(number).filter(|_| !matches!(fault.kind, Kind::Crash { .. }));
        Ok(())
    }

    /// Whether another replica leads after a transfer.
    fn has_successor(&mut self, number: usize, cluster: &mut dyn Cluster) -> anyhow::Result<bool> {
        let strike = &mut self.strikes[number];
        if strike.fault.kind != Kind::Transfer {
            return Ok(false);
        }
        let serving = cluster.statuses()?;
        let successor =
            victim(Role::Leader, &serving, cluster.replicas()).filter(|leader| Some(*leader) != strike.node);
        // After more than one election, leadership was not transferred: it was lost, and another candidate won it.
        strike.successor = successor.filter(|_| candidacies(&serving) == self.candidacies + 1);
        Ok(successor.is_some())
    }

    fn end(&mut self, number: usize, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let Strike { fault, node, .. } = self.strikes[number];
        self.active = None;
        cluster.undo(fault.kind, node)?;
        if let (Kind::Isolate { .. }, Some(fleet)) = (fault.kind, cluster.fleet()) {
            self.set_usual_links(fleet)?;
        }
        if matches!(fault.kind, Kind::Kill(_)) {
            self.restarting.push(number);
        } else {
            self.strikes[number].until_ns = Some(monotonic_ns());
        }
        Ok(())
    }

    /// Records which killed replicas serve again.
    fn record_restarts(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        let mut not_serving = Vec::new();
        for number in std::mem::take(&mut self.restarting) {
            let strike = &mut self.strikes[number];
            if cluster.restarted(struck(strike.node))? {
                strike.until_ns = Some(monotonic_ns());
            } else {
                not_serving.push(number);
            }
        }
        self.restarting = not_serving;
        Ok(())
    }

    fn is_due(&self, at: Duration) -> bool {
        self.time_to(at).is_some_and(|left| left.is_zero())
    }

    /// Time to a moment of the window; zero if it is past, `None` before the window.
    fn time_to(&self, at: Duration) -> Option<Duration> {
        let begun = Duration::from_nanos(self.begun_ns?);
        Some((begun + at).saturating_sub(Duration::from_nanos(monotonic_ns())))
    }

    fn next(&self) -> Option<Duration> {
        let active = self.active.map(|number| self.strikes[number].fault);
        let awaits_successor = active.is_some_and(|fault| fault.kind == Kind::Transfer);
        let pending = self.pending.front().map(|number| self.strikes[*number].fault.start);
        // A fault that is due and has not struck waits for a leader.
        let planned = self
            .time_to(active.map(|fault| fault.end()).or(pending)?)
            .map(|left| if left.is_zero() { POLL_INTERVAL } else { left });
        let polling = (awaits_successor || !self.restarting.is_empty()).then_some(POLL_INTERVAL);
        planned.into_iter().chain(polling).min()
    }
}

/// The leader, if it and a majority of the replicas agree on it.
pub fn leader(serving: &[Status], replicas: usize) -> Option<usize> {
    let followers = |leader: u16| serving.iter().filter(move |status| status.leader == Some(leader)).count();
    let leads =
        |status: &&Status| status.leader == Some(status.node) && 2 * followers(status.node) > replicas;
    serving.iter().find(leads).map(|status| usize::from(status.node))
}

/// The victim of a fault: the leader, or the first replica after it that serves.
fn victim(role: Role, serving: &[Status], replicas: usize) -> Option<usize> {
    let leader = leader(serving, replicas)?;
    match role {
        Role::Leader => Some(leader),
        Role::Follower => {
            let others = serving.iter().map(|status| usize::from(status.node)).filter(|node| *node != leader);
            others.min_by_key(|node| (node + replicas - leader) % replicas)
        }
    }
}

/// Elections in which the serving replicas have been candidates, summed.
fn candidacies(serving: &[Status]) -> u64 {
    serving.iter().map(|status| status.candidacies).sum()
}

/// The victim of a fault in a system without a leader.
fn last(serving: &[Status]) -> Option<usize> {
    serving.iter().map(|status| usize::from(status.node)).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(node: u16, leader: Option<u16>) -> Status {
        Status { node, leader, ..Status::default() }
    }

    #[test]
    fn the_leader_is_the_replica_that_a_majority_follows() {
        let all_agree = [status(0, Some(1)), status(1, Some(1)), status(2, Some(1))];
        assert_eq!(victim(Role::Leader, &all_agree, 3), Some(1));
        assert_eq!(victim(Role::Follower, &all_agree, 3), Some(2));
        let one_is_down = [status(0, Some(1)), status(1, Some(1))];
        assert_eq!(
            victim(Role::Follower, &one_is_down, 3),
            Some(0),
            "a replica that is down is not struck again"
        );
    }

    #[test]
    fn a_deposed_leader_is_not_struck() {
        let deposed = [status(0, Some(0)), status(1, Some(1)), status(2, Some(1))];
        assert_eq!(victim(Role::Leader, &deposed, 3), Some(1));
        let election = [status(0, Some(0)), status(1, None), status(2, Some(1))];
        assert_eq!(victim(Role::Leader, &election, 3), None);
        assert_eq!(victim(Role::Follower, &[], 3), None);
    }

    #[test]
    fn without_a_leader_the_last_serving_replica_is_struck() {
        assert_eq!(last(&[status(0, None), status(1, None)]), Some(1));
        assert_eq!(last(&[]), None);
    }

    #[test]
    fn faults_are_described_in_every_second_in_which_they_lasted() {
        let second = |number: u64| number * 1_000_000_000..(number + 1) * 1_000_000_000;
        let mut nemesis = Nemesis::new(&"kill-leader@1s/200ms,loss@2500ms/500ms".parse().unwrap(), true);
        nemesis.begin(1_000);
        // The first one begins and ends within a second, the second one ends with the fourth.
        (nemesis.strikes[0].node, nemesis.strikes[0].at_ns) = (Some(2), Some(1_000_001_000));
        nemesis.strikes[0].until_ns = Some(1_310_001_000);
        (nemesis.strikes[1].at_ns, nemesis.strikes[1].until_ns) = (Some(2_500_001_000), Some(3_000_001_000));
        let lasting = [0, 1, 2, 3, 4].map(|number| nemesis.lasting(&second(number)).join(", "));
        let killed = "kill-leader (replica 2) from 1 s to 1.31 s";
        assert_eq!(lasting, ["", killed, "loss since 2.50 s", "loss from 2.50 s to 3 s", ""]);
    }

    #[test]
    fn no_fault_is_due_before_the_window_or_without_a_schedule() {
        assert_eq!(Nemesis::new(&Schedule::default(), true).next(), None);
        let mut nemesis = Nemesis::new(&"loss@2s".parse().unwrap(), true);
        assert_eq!(nemesis.next(), None);
        nemesis.begin(monotonic_ns());
        let left = nemesis.next().unwrap();
        assert!(left <= Duration::from_secs(2) && left > Duration::from_secs(1), "{left:?}");
    }
}
