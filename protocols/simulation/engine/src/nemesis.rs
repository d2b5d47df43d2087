//! Injects the scheduled faults, and ends them.

use std::time::Duration;

use qlab_journal::{FaultDisk, FrameReport};
use qlab_kernel::{Input, Lsn, Time};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use crate::draw::{below, percent};
use crate::faults::Fault;
use crate::laws::{Verdict, Violation, broken};
use crate::network::Cut;
use crate::process::can_start;
use crate::schedule::{Injection, Target};
use crate::world::{CLOCKS_START, World, WorldEvent};

/// Longest time for which a strobing clock runs fast or slow.
const STROBE_MAX: Duration = Duration::from_millis(40);
const LAW: &str = "W2 replicas refuse damaged journals";

impl World<'_> {
    pub(crate) fn inject(&mut self, number: usize) -> Result<(), Violation> {
        let injection = self.schedule.injections[number];
        let target = match injection.target {
            Target::Leader => self.leader().unwrap_or_default(),
            Target::Process(process) => process % self.processes.len(),
        };
        let until = self.now + injection.duration;
        if self.apply_fault(number, injection, target, until)? {
            self.trace.log(self.now, || {
                format!("FAULT {} at process {target} for {:?}", injection.fault, injection.duration)
            });
            self.outcome.tally.count(injection.fault);
        }
        Ok(())
    }

    /// Injects a fault. Returns whether it had any effect.
    fn apply_fault(
        &mut self,
        number: usize,
        injection: Injection,
        target: usize,
        until: Time,
    ) -> Result<bool, Violation> {
        let is_up = self.processes[target].running.is_some();
        match injection.fault {
            Fault::Kill | Fault::PowerLoss if is_up => {
                self.kill(target, injection.fault == Fault::PowerLoss, until)?
            }
            Fault::Blackout => {
                for process in 0..self.processes.len() {
                    let restart_at = self.now + below(&mut self.chance, injection.duration);
                    self.kill(process, true, restart_at)?;
                }
            }
            Fault::Pause if is_up => self.processes[target].paused_until = until,
            Fault::SlowNode if is_up => self.processes[target].slow_until = until,
            Fault::DiskStall if is_up => self.processes[target].stalled_until = until,
            Fault::DiskFull if is_up => {
                let disk = &self.processes[target].disk;
                let used = disk.segments().iter().map(|(_, bytes)| *bytes).sum::<u64>();
                disk.set_capacity(Some(usize::try_from(used).expect("simulated disks are small")));
                self.schedule_at(until, WorldEvent::EndFault { number });
            }
            Fault::SyncError if is_up => self.processes[target].disk.fail_sync_after(0),
            Fault::ReadError if is_up => {
                self.kill(target, false, self.now + injection.duration / 2)?;
                let disk = &self.processes[target].disk;
                let segment = disk.segments().first().map(|(segment, _)| *segment);
                disk.fail_reads(segment);
                self.schedule_at(until, WorldEvent::EndFault { number });
                return Ok(segment.is_some());
            }
            Fault::BitFlip if self.may_lose(target) => return self.flip(target, injection.salt, until),
            Fault::Wipe if self.may_lose(target) => {
                self.end(target)?;
                self.wipe(target, until);
            }
            Fault::Partition | Fault::OneWay | Fault::Partial => {
                let blocked = blocked(injection, target % self.schedule.nodes, self.schedule.nodes);
                let any = blocked.contains(&true);
                self.network.cut(Cut { id: number as u64, fault: injection.fault, blocked });
                self.schedule_at(until, WorldEvent::EndFault { number });
                // Counts the cut itself. Each message that it drops is counted, too.
                return Ok(any);
            }
            Fault::ClockJump if !self.trusts_clocks() => {
                self.processes[target].clock.jump(self.now, injection.duration)
            }
            Fault::ClockStrobe if !self.facts.steady_clocks => {
                let healing = Time(1) + self.schedule.fault_phase;
                self.strobe(target, until.min(healing), true);
            }
            Fault::Transfer if is_up => self.give(target, Input::Yield { to: None }),
            Fault::Reconfigure => return Ok(self.draw_change(injection.salt)),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Makes a clock run fast and slow by turns until `until`. Then it runs at the normal rate.
    pub(crate) fn strobe(&mut self, process: usize, until: Time, is_fast: bool) {
        let half_ppm = i64::from(self.clock_drift_ppm() / 2);
        let drift_ppm = match (self.now < until, is_fast) {
            (false, _) => 0,
            (true, true) => half_ppm,
            (true, false) => -half_ppm,
        };
        self.processes[process].clock.set_drift(self.now, drift_ppm);
        if self.now < until {
            let wait = below(&mut self.chance, STROBE_MAX);
            self.schedule_in(wait, WorldEvent::Strobe { process, until, is_fast: !is_fast });
        }
    }

    pub(crate) fn end_fault(&mut self, number: usize) {
        self.network.mend(number as u64);
        // All disks are repaired, because the target was chosen when the fault began. If two faults overlap, the first end ends both.
        for host in &self.processes {
            host.disk.set_capacity(None);
            host.disk.fail_reads(None);
        }
    }

    /// Ends a process, and restarts it at `restart_at`. With `loses_power` its host machine loses power.
    fn kill(&mut self, process: usize, loses_power: bool, restart_at: Time) -> Verdict {
        self.end(process)?;
        let chance = &mut self.chance;
        // Without a loss of power, the operating system keeps everything that was written.
        let keep_percent = if loses_power { [0, 50, 90][chance.random_range(0..3)] } else { 100 };
        self.processes[process].disk.lose_power(|| percent(chance, keep_percent));
        if loses_power && !self.facts.with_true_time.contains(self.processes[process].node) {
            let shown = Time(self.chance.random_range(CLOCKS_START));
            self.processes[process].clock.restart(self.now, shown);
        }
        self.schedule_at(restart_at, WorldEvent::Start { process });
        Ok(())
    }

    /// Kills a process, and does not start it until the faults end.
    pub(crate) fn keep_down(&mut self, process: usize) -> Verdict {
        self.processes[process].stays_down = true;
        self.kill(process, false, self.now)
    }

    /// Whether the cluster tolerates that this replica is lost for good.
    fn may_lose(&self, process: usize) -> bool {
        let faulty = self.processes.iter().filter(|host| host.lost || host.is_byzantine).count();
        let host = &self.processes[process];
        let is_tolerated = faulty < self.facts.faulty_max;
        !host.lost && !host.is_byzantine && is_tolerated && self.keeps_majorities_without(process)
    }

    fn wipe(&mut self, process: usize, restart_at: Time) {
        self.processes[process].disk = FaultDisk::default();
        if self.facts.rejoins_empty {
            self.schedule_at(restart_at, WorldEvent::Start { process });
        } else {
            // A host refuses an empty disk under an identity that has run before.
            self.processes[process].lost = true;
        }
    }

    /// Flips a bit of a synced record while its replica is down. No replica may start from such a disk.
    fn flip(&mut self, process: usize, salt: u64, restart_at: Time) -> Result<bool, Violation> {
        let durable = self.processes[process].running.as_ref().map_or(Lsn::ZERO, |running| running.durable());
        self.kill(process, false, restart_at)?;
        let host = &mut self.processes[process];
        let segments = qlab_journal::inspect(&mut host.disk.image())
            .expect("the disk of a stopped process can be read")
            .segments;
        // A last frame that was not acknowledged looks like a torn write.
        let is_synced = |frame: &&FrameReport| frame.first.is_some_and(|first| first <= durable);
        let frames: Vec<_> = segments.iter().flat_map(|report| &report.frames).filter(is_synced).collect();
        if frames.is_empty() {
            return Ok(false);
        }
        let mut chance = Pcg32::seed_from_u64(salt);
        let FrameReport { segment, offset, bytes, .. } = *frames[chance.random_range(0..frames.len())];
        let at = offset + chance.random_range(0..bytes);
        host.disk.flip_bit(segment, at, chance.random_range(0..8)).expect("frames lie within their segments");
        host.lost = true;
        self.outcome.marks.add("refused a damaged journal", 1);
        let host = &self.processes[process];
        if can_start(host.node, &host.disk.image()) {
            broken(LAW, format!("a replica starts although a bit at {at} of segment {segment} was flipped"))?;
        }
        Ok(true)
    }
}

/// The directions that a cut blocks, by sender × nodes + receiver.
fn blocked(injection: Injection, target: usize, nodes: usize) -> Vec<bool> {
    let mut chance = Pcg32::seed_from_u64(injection.salt);
    let side: Vec<bool> = if injection.target == Target::Leader {
        (0..nodes).map(|node| node == target).collect()
    } else {
        (0..nodes).map(|_| chance.random()).collect()
    };
    let shape = chance.random_range(0..5);
    let sends = chance.random::<bool>();
    let other = (target + chance.random_range(1..nodes.max(2))) % nodes;
    let scattered: Vec<bool> = (0..nodes * nodes).map(|_| chance.random_bool(0.3)).collect();
    let is_blocked = |from: usize, to: usize| match injection.fault {
        Fault::Partition => side[from] != side[to],
        Fault::OneWay if sends => to == target,
        Fault::OneWay => from == target,
        _ => match shape {
            // All replicas reach the target, and no other replica.
            0 => from != target && to != target,
            // A ring, a chain.
            1 => (from + 1) % nodes != to && (to + 1) % nodes != from,
            2 => from.abs_diff(to) != 1,
            // The target and one other replica do not reach each other; all others reach both.
            3 => (from, to) == (target, other) || (from, to) == (other, target),
            _ => scattered[from * nodes + to],
        },
    };
    let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
    pairs.map(|(from, to)| from != to && is_blocked(from, to)).collect()
}
