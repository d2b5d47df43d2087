//! A replica misses some writes, returns with a disk that stays slow, and must catch up all the same.

use std::time::Duration;

use super::World;
use super::healing::CHECK_INTERVAL;
use crate::draw::pick;
use crate::faults::Fault;
use crate::laws::{Verdict, broken};
use crate::slowness::Slowness;

const LAW: &str = "L a replica catches up while its disk stays slow";
/// How long clients make requests while the replica is down, and again after its start.
const LOAD_TIME: Duration = Duration::from_millis(600);
/// A replica that still advances after so many timeouts passes: a window of one entry takes a sync for each.
const TIMEOUTS: usize = 2;

impl World<'_> {
    /// Begins and ends in a world that has converged.
    pub(super) fn check_slow_catch_up(&mut self) -> Verdict {
        let nodes = self.schedule.nodes;
        let is_due = self.facts.reach.slow_catch_up
            && self.schedule.faults.contains(Fault::DiskStall)
            && self.facts.faulty_max > 0
            && self.correct_processes().count() == nodes
            && self.byzantine_clients.is_empty();
        let followers: Vec<usize> = (0..nodes).filter(|node| Some(*node) != self.leader()).collect();
        let Some(chance) = self.extremes.slowness.as_mut().filter(|_| is_due) else { return Ok(()) };
        let slow = pick(chance, &followers);
        let slowness = Slowness::of_disk(slow, chance);
        self.trace.log(self.now, || {
            format!("process {slow} stops, and returns with syncs of {:?}", slowness.sync(slow))
        });
        self.keep_down(slow)?;
        self.start_timely_clients();
        self.run_until(self.now + LOAD_TIME)?;
        self.network.slowness = slowness;
        self.processes[slow].stays_down = false;
        self.start(slow)?;
        self.run_until(self.now + LOAD_TIME)?;
        self.clients_active = false;
        self.await_catch_up(slow)?;
        self.network.slowness = Slowness::default();
        self.converge(self.facts.convergence_timeout)
    }

    /// Some replica must advance in each timeout, and the slow one in the last. Until then, it may be receiving a snapshot.
    fn await_catch_up(&mut self, slow: usize) -> Verdict {
        for timeout in 1..=TIMEOUTS {
            let progress =
                |world: &Self| if timeout < TIMEOUTS { world.applied() } else { world.applied_by(slow) };
            let (end, applied) = (self.now + self.facts.convergence_timeout * 2, progress(self));
            loop {
                let Some(missing) = self.unfinished_work()? else {
                    self.outcome.marks.add("caught up with a slow disk", 1);
                    return Ok(());
                };
                if self.now < end {
                    self.run_until(self.now + CHECK_INTERVAL)?;
                } else if progress(self) == applied {
                    return broken(LAW, missing);
                } else {
                    break;
                }
            }
        }
        Ok(())
    }
}
