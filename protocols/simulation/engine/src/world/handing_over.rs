//! A planned handover in a healed world: clients send requests as fast as they can, no fault happens, and the leader must hand over.

use std::time::Duration;

use qlab_kernel::Input;

use super::World;
use super::traffic::TIMELY_BURST_INPUTS;
use crate::faults::Fault;
use crate::laws::{Violation, broken};

const LAW: &str = "L another replica leads soon after a planned leadership transfer";
/// How long clients send requests before the handover. Every place has had a request by then.
const WARM_UP: Duration = Duration::from_millis(40);
/// Interval at which the leader is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(1);
/// Longest duration of a message, a burst and a sync meanwhile. Earlier requests must be in the log within the time allowed.
const STEP_MAX: Duration = Duration::from_micros(50);

impl World<'_> {
    /// Worlds with the fault `Transfer` have one more handover here. Without other faults, a law can demand that it succeeds in time.
    pub(super) fn check_handover(&mut self) -> Result<(), Violation> {
        let is_due = self.schedule.faults.contains(Fault::Transfer) && self.facts.twins == 0;
        let others = self.correct_processes().count() - 1;
        let Some(within) = self.facts.handover_max.filter(|_| is_due && others > 0) else {
            return Ok(());
        };
        self.start_fast_clients();
        self.run_until(self.now + WARM_UP)?;
        if let Some(old) = self.leader() {
            self.trace.log(self.now, || format!("process {old} is asked to transfer leadership"));
            self.give(old, Input::Yield { to: None });
            let (end, starts) = (self.now + within, self.starts());
            while !self.has_other_leader(old) {
                if self.starts() != starts {
                    // A pending disk fault has ended a process: the world is not calm.
                    break;
                }
                if self.now >= end {
                    return broken(
                        LAW,
                        format!("no process but {old} leads {within:?} after the transfer was requested"),
                    );
                }
                self.run_until(self.now + CHECK_INTERVAL)?;
            }
            self.outcome.marks.add("handed over in a calm world", u64::from(self.has_other_leader(old)));
        }
        self.clients_active = false;
        self.converge(self.facts.convergence_timeout)
    }

    fn start_fast_clients(&mut self) {
        let conditions = &mut self.network.conditions;
        for time in [&mut conditions.latency_max, &mut conditions.burst_wait_max, &mut conditions.sync_max] {
            *time = STEP_MAX.min(*time);
        }
        conditions.think_max = conditions.think_max.min(Duration::from_millis(1));
        conditions.burst_inputs_max = conditions.burst_inputs_max.max(TIMELY_BURST_INPUTS);
        self.start_clients(STEP_MAX);
    }

    /// How often processes were started, and how many are running.
    pub(super) fn starts(&self) -> (u64, usize) {
        let running = self.processes.iter().filter(|host| host.running.is_some());
        (self.processes.iter().map(|host| host.starts).sum(), running.count())
    }

    fn has_other_leader(&self, old: usize) -> bool {
        self.processes.iter().enumerate().any(|(process, host)| process != old && host.leads())
    }
}
