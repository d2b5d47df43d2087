//! A correct leader on a timely network is not deposed, whatever Byzantine replicas do.
//!
//! The check begins in a world that has converged. Byzantine clients are excluded: a request that only some replicas can authenticate may
//! cost a correct leader its view.

use std::time::Duration;

use super::healing::CHECK_INTERVAL;
use super::{Replica, World, WorldEvent};
use crate::draw::percent;
use crate::laws::{Verdict, Violation, broken};

const LAW: &str = "L a correct leader on a timely network is not deposed";
/// Worlds with this check, in percent of those without a Byzantine replica. All others have it.
const WORLDS_PERCENT: u32 = 20;
/// Timeouts for which the leader is watched while clients make requests, and again without requests.
const TIMEOUTS: u32 = 3;
/// How often a leader may be deposed within its first timeout, by timers that began before the replicas agreed on it.
const EARLY_CHANGES_MAX: usize = 2;
/// Messages or syncs that fit into a timeout beside Byzantine replicas, which may keep the leader busy with old requests.
const STEPS_PER_TIMEOUT: u32 = 200;
/// Unread inputs beyond which a process is behind. Fewer are the heartbeats of one moment.
const BACKLOG_MIN: usize = 16;

impl World<'_> {
    pub(super) fn check_leader_stays(&mut self) -> Verdict {
        let Some(timeout) = self.facts.leader_timeout else { return Ok(()) };
        let has_byzantine = self.processes.iter().any(|host| host.is_byzantine);
        if !self.byzantine_clients.is_empty()
            || !has_byzantine && !percent(&mut self.phase_chance, WORLDS_PERCENT)
        {
            return Ok(());
        }
        if !has_byzantine {
            self.read_backlogs()?;
        }
        // Messages that a fault has delayed wait until the check is over.
        let (began, timely) = (self.now, self.now + self.network.conditions.latency_max * 2);
        let late = self.queue.take_after(timely, |event| matches!(event, WorldEvent::Arrive { .. }));
        if has_byzantine {
            let conditions = &mut self.network.conditions;
            for step in
                [&mut conditions.latency_max, &mut conditions.burst_wait_max, &mut conditions.sync_max]
            {
                *step = (*step).min(timeout / STEPS_PER_TIMEOUT);
            }
        }
        self.trace.log(self.now, || "the network is timely".to_owned());
        let (settled_at, mut early_changes) = (self.now + timeout, 0);
        while let Some(leader) = self.await_correct_leader(timeout)?
            && let Some(after) = self.watch(leader, timeout, has_byzantine)?
        {
            // In the first timeout, any number of elections may end that began while there were faults.
            early_changes += usize::from(self.now > settled_at);
            if after > timeout || early_changes > EARLY_CHANGES_MAX {
                let what =
                    format!("process {leader} is deposed {after:?} after all correct replicas followed it");
                return broken(LAW, what);
            }
        }
        self.clients_active = false;
        self.network.conditions = self.schedule.conditions.without_faults();
        for (at, event) in late {
            self.schedule_in(at.since(began), event);
        }
        self.converge(self.facts.convergence_timeout)
    }

    /// Lets slow processes read what has piled up during faults. Until then, messages do not reach them in time.
    fn read_backlogs(&mut self) -> Verdict {
        let end = self.now + self.facts.convergence_timeout;
        let burst_max = self.network.conditions.burst_inputs_max;
        while self.now < end
            && self.processes.iter().any(|host| host.inbox.len() > burst_max.max(BACKLOG_MIN))
        {
            self.run_until(self.now + CHECK_INTERVAL)?;
        }
        Ok(())
    }

    /// The correct replica that all correct replicas follow; `None` only in a protocol that tolerates Byzantine replicas. There, a
    /// Byzantine leader may stay, and a replica that has left a view alone may never return.
    fn await_correct_leader(&mut self, timeout: Duration) -> Result<Option<usize>, Violation> {
        let may_disagree = self.facts.tolerates_byzantine_replicas;
        let end = self.now + if may_disagree { timeout * TIMEOUTS } else { self.facts.convergence_timeout };
        let leader_of = |replica: &dyn Replica| {
            replica.leader().filter(|_| replica.takes_part() && !replica.has_left_leader())
        };
        loop {
            let named: Vec<_> = self.correct_processes().map(|(_, it)| leader_of(it?)).collect();
            let agreed = named.first().copied().flatten().filter(|_| named.iter().all(|it| *it == named[0]));
            let leader = agreed.map(|leader| usize::from(leader.0));
            if let Some(leader) = leader.filter(|leader| !self.processes[*leader].lost) {
                return Ok(Some(leader).filter(|leader| !self.processes[*leader].is_byzantine));
            }
            if self.now >= end {
                if !may_disagree {
                    broken(LAW, format!("the replicas follow no common leader: {named:?}"))?;
                }
                return Ok(None);
            }
            self.run_until(self.now + CHECK_INTERVAL)?;
        }
    }

    /// The time after which the leader is deposed; `None` if it stays, or if a correct replica drops out. That happens if a disk error
    /// that waited for a write ends its process. Beside Byzantine replicas, it is enough that it falls behind.
    fn watch(
        &mut self,
        leader: usize,
        timeout: Duration,
        has_byzantine: bool,
    ) -> Result<Option<Duration>, Violation> {
        let (began, starts, deposed) = (self.now, self.starts(), self.outcome.marks.count("deposed"));
        let installed = self.outcome.marks.count("installed a snapshot");
        self.start_timely_clients();
        while self.now < began + timeout * 2 * TIMEOUTS {
            self.clients_active = self.now < began + timeout * TIMEOUTS;
            self.run_until(self.now + CHECK_INTERVAL)?;
            let is_one_behind = self.outcome.marks.count("installed a snapshot") > installed
                || self.correct_processes().any(|(_, it)| it.is_some_and(|it| !it.takes_part()));
            // Byzantine replicas can join a vote from an earlier timer at any later time.
            let has_voted_early = self.now <= began + timeout
                && self.correct_processes().any(|(_, it)| it.is_some_and(|it| it.has_left_leader()));
            if self.starts() != starts || has_byzantine && (is_one_behind || has_voted_early) {
                return Ok(None);
            }
            // The count also shows a leader that was deposed and elected again between two checks.
            if !self.processes[leader].leads() || self.outcome.marks.count("deposed") > deposed {
                return Ok(Some(self.now.since(began)));
            }
        }
        self.outcome.marks.add("kept its leader on a timely network", 1);
        self.outcome.marks.add("kept its leader beside Byzantine replicas", u64::from(has_byzantine));
        Ok(None)
    }
}
