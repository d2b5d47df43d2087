//! Worlds with the lock service: its clients, and the clocks that leases depend on.

use bytes::Bytes;
use qlab_kernel::client::answers;
use qlab_kernel::{NodeId, Time};
use qlab_machines::MachineKind;
use qlab_machines::lock::lease::CLOCK_DRIFT_PPM_MAX;
use qlab_parts::Votes;
use rand::RngExt;

use super::World;
use crate::client_answers::ClientNumber;
use crate::clients::NextStep;
use crate::clock::Clock;
use crate::draw::below;
use crate::faults::Fault;
use crate::laws::Verdict;
use crate::lock_clients::{LockClient, pause};
use crate::trace::readable;
use crate::world::WorldEvent;

/// Largest difference between the rates of two clocks where safety does not depend on clocks, in parts per million. Such clocks only
/// cause early timeouts.
const UNTRUSTED_CLOCK_DRIFT_PPM: u32 = 600_000;

impl World<'_> {
    pub(super) fn draw_lock_clients(&mut self) {
        if self.facts.machine != MachineKind::Locks {
            return;
        }
        for number in 0..self.schedule.clients as u64 {
            let mut clock = Clock::starting_at(Time(self.chance.random_range(1 << 39..1 << 40)));
            if self.schedule.faults.contains(Fault::ClockDrift) {
                let half_ppm = i64::from(self.clock_drift_ppm() / 2 * self.facts.drift_factor);
                clock.set_drift(self.now, self.chance.random_range(-half_ppm..=half_ppm));
            }
            let (nodes, matching) = (self.schedule.nodes, self.facts.matching);
            let votes = (matching > 1).then(|| Votes::new(nodes, matching));
            self.lock_clients.push(LockClient::new(number, nodes, self.schedule.keys, clock, votes));
        }
    }

    /// Largest difference between the rates of two clocks, in parts per million. Leases tolerate less than most systems.
    pub(crate) fn clock_drift_ppm(&self) -> u32 {
        let system_ppm = self.facts.clock_drift_ppm_max.unwrap_or(UNTRUSTED_CLOCK_DRIFT_PPM);
        match self.facts.machine {
            MachineKind::Kv => system_ppm,
            MachineKind::Locks => system_ppm.min(2 * CLOCK_DRIFT_PPM_MAX as u32),
        }
    }

    /// Whether safety depends on clocks. If so, no clock jumps.
    pub(crate) fn trusts_clocks(&self) -> bool {
        self.facts.machine == MachineKind::Locks || self.facts.clock_drift_ppm_max.is_some()
    }

    pub(super) fn send_lock_request(&mut self, client: ClientNumber) {
        let lock_client = &mut self.lock_clients[client as usize];
        if self.clients_active && !lock_client.is_waiting() {
            let step = lock_client.ask(self.now, self.lock_laws.seen(), &mut self.chance);
            self.lock_laws.asked(client, lock_client.pending_request());
            self.schedule_step(client, 0, step);
        }
    }

    pub(super) fn on_lock_answer(&mut self, client: ClientNumber, from: NodeId, frame: Bytes) -> Verdict {
        let mut accepted = Vec::new();
        match &mut self.lock_clients[client as usize].votes {
            Some(votes) => _ = votes.take(from, &frame, &mut accepted),
            None => accepted.push(frame),
        }
        for answer in accepted.iter().flat_map(|frame| answers(frame)) {
            let answer = answer.expect("accepted frames are well-formed");
            let lock_client = &mut self.lock_clients[client as usize];
            let Some((step, lock_event)) = lock_client.on_answer(self.now, &answer) else { continue };
            self.trace.log(self.now, || format!("client {client} receives {}", readable(&lock_event)));
            self.outcome.marks.lock_event(lock_event);
            self.lock_laws.answered(self.now, client, lock_event, &self.lock_clients)?;
            if let NextStep::Pause = step {
                let usual = below(&mut self.chance, self.network.conditions.think_max);
                let wait = pause(usual, &mut self.chance);
                self.schedule_in(wait, WorldEvent::Ask { client, place: 0 });
            } else {
                self.schedule_step(client, 0, step);
            }
        }
        Ok(())
    }

    /// Whether all owners and all locks are gone. They must be, once no client renews any more.
    pub(super) fn all_leases_ended(&self) -> bool {
        let mut kept = self.correct_processes().filter_map(|(_, running)| running?.locks());
        kept.all(|locks| locks.owners().next().is_none() && locks.locks().next().is_none())
    }
}
