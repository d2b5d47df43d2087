//! Lasting faults: links stay cut and replicas stay down, and the protocol must answer its clients all the same.
//!
//! Only the links that [`crate::Subject::progress`] names are certain to work. They lose no message, and the processes at their ends are timely.
//! Byzantine replicas and clients continue to act. The kinds of the lasting faults are among those of the schedule.

use std::time::Duration;

use qlab_checker::Function;
use qlab_kernel::{NodeId, NodeSet, Time};
use rand::RngExt;

use super::World;
use crate::connectivity::Connectivity;
use crate::draw::{percent, some_of};
use crate::faults::Fault;
use crate::laws::Verdict;
use crate::network::Cut;
use crate::slowness::Slowness;

const LAW: &str = "L requests are answered while faults last, if the promised links work";
/// Worlds with lasting faults, in percent of those that can have some. The others heal at once, which finds other bugs: new
/// requests can hide that an old one is stuck.
const WORLDS_PERCENT: u32 = 60;
/// Worlds in which the leader is not among the connected replicas, if others are enough, in percent.
const LEADER_OUTSIDE_PERCENT: u32 = 70;
/// Replicas outside the connected ones that are down, in percent.
const DOWN_PERCENT: u32 = 30;
/// Time in which answers do not count yet: a leader that is cut off may still hold a lease, or not have noticed.
const SETTLING: Duration = Duration::from_millis(300);
/// Name of the lasting cut. Scheduled cuts have the number of their injection.
const CUT: u64 = u64::MAX;

/// The faults that last.
#[derive(Debug)]
struct LastingFaults {
    /// The replicas that the promise is about. The first is the one in the middle, if the promise has one.
    quorum: Vec<usize>,
    down: Vec<usize>,
    cut: Option<Cut>,
}

impl World<'_> {
    /// Replaces all faults by lasting ones, if the protocol promises progress under some. Leaves them in place.
    pub(super) fn check_lasting_faults(&mut self) -> Verdict {
        let Some(connectivity) = self.facts.progress else { return Ok(()) };
        let has_clients = !self.clients.is_empty() || !self.lock_clients.is_empty();
        if !has_clients || !percent(&mut self.phase_chance, WORLDS_PERCENT) {
            return Ok(());
        }
        let Some(faults) = self.draw_lasting_faults(connectivity) else { return Ok(()) };
        let is_coordinated = matches!(connectivity, Connectivity::Coordinator(_));
        self.begin_lasting_faults(faults, is_coordinated)?;
        self.run_until(self.now + SETTLING)?;

        let (since, before) = (self.now, self.operations());
        let timeout = self.late_max() + self.facts.convergence_timeout;
        let answers_before = self.lock_laws.answers();
        let history_before = self.client_state.history.operations().len();
        self.wait_for(LAW, timeout, |world| {
            // Coordinators that compete for a key promise an answer only when the competition ends.
            let starves = !is_coordinated && world.clients.iter().any(|client| client.waits_since(since));
            let missing = if starves {
                Some("an old request is not answered while clients make new ones")
            } else if world.clients.is_empty() {
                (world.lock_laws.answers() < answers_before + 2 * world.lock_clients.len() as u64)
                    .then_some("too few requests for locks are answered")
            } else {
                world.missing_success(history_before, since)
            };
            Ok(missing.map(|missing| format!("{missing}; {}", world.describe_progress())))
        })?;
        self.clients_active = false;
        self.wait_for(LAW, timeout, |world| {
            Ok((!world.all_requests_answered()).then(|| world.describe_progress()))
        })?;
        self.outcome.marks.add("made progress while faults lasted", 1);
        self.outcome.marks.add("operations while faults lasted", self.operations() - before);
        Ok(())
    }

    /// `None` if no replica and no link would be faulty, or if too few correct replicas remain.
    fn draw_lasting_faults(&mut self, connectivity: Connectivity) -> Option<LastingFaults> {
        let (nodes, kinds) = (self.schedule.nodes, self.schedule.faults);
        let quorum = self.draw_quorum(connectivity.replicas())?;
        let kills = [Fault::Kill, Fault::PowerLoss, Fault::Blackout].iter().any(|kind| kinds.contains(*kind));
        let outside = (0..nodes).filter(|node| kills && !quorum.contains(node));
        let down: Vec<usize> = outside.filter(|_| percent(&mut self.phase_chance, DOWN_PERCENT)).collect();
        let cut = self.draw_cut(connectivity, &quorum);
        let has_faulty = self.processes.iter().any(|host| host.lost || host.is_byzantine);
        (has_faulty || !down.is_empty() || cut.is_some()).then_some(LastingFaults { quorum, down, cut })
    }

    /// At least `count` correct replicas in random order, with a majority of each set of voters.
    fn draw_quorum(&mut self, count: usize) -> Option<Vec<usize>> {
        let nodes = self.schedule.nodes;
        let mut correct = some_of(&mut self.phase_chance, nodes, nodes);
        correct.retain(|node| !self.processes[*node].lost && !self.processes[*node].is_byzantine);
        let last = self.leader().filter(|_| percent(&mut self.phase_chance, LEADER_OUTSIDE_PERCENT));
        if let Some(place) = correct.iter().position(|node| Some(*node) == last) {
            correct[place..].rotate_left(1);
        }
        let is_enough = |count: &usize| {
            let quorum: NodeSet = correct[..*count].iter().map(|node| NodeId(*node as u16)).collect();
            self.voter_sets.iter().all(|voters| voters.has_majority_in(quorum))
        };
        let count = (count..=correct.len()).find(is_enough)?;
        correct.truncate(count);
        Some(correct)
    }

    /// Cuts links that the protocol does not need. `None` if the schedule has no cuts, or if the draw cuts nothing.
    fn draw_cut(&mut self, connectivity: Connectivity, quorum: &[usize]) -> Option<Cut> {
        let nodes = self.schedule.nodes;
        let mut kinds = vec![Fault::Partition, Fault::OneWay, Fault::Partial];
        kinds.retain(|kind| self.schedule.faults.contains(*kind));
        let fault = *kinds.get(self.phase_chance.random_range(0..kinds.len().max(1)))?;
        let share = [30, 50, 50, 100][self.phase_chance.random_range(0..4)];
        let drawn: Vec<bool> = (0..nodes * nodes).map(|_| percent(&mut self.phase_chance, share)).collect();
        let is_cut = |from: usize, to: usize| match fault {
            Fault::Partition => quorum.contains(&from) != quorum.contains(&to),
            Fault::OneWay => drawn[from * nodes + to],
            _ => drawn[from.min(to) * nodes + from.max(to)],
        };
        let is_blocked = |from: usize, to: usize| {
            from != to && connectivity.requires(quorum, from, to).map_or(is_cut(from, to), |works| !works)
        };
        let blocked: Vec<bool> =
            (0..nodes * nodes).map(|link| is_blocked(link / nodes, link % nodes)).collect();
        blocked.contains(&true).then_some(Cut { id: CUT, fault, blocked })
    }

    fn begin_lasting_faults(&mut self, faults: LastingFaults, is_coordinated: bool) -> Verdict {
        let LastingFaults { quorum, down, cut } = faults;
        self.end_faults();
        if let Some(chance) = &mut self.extremes.slowness {
            self.network.slowness = Slowness::timely(self.schedule, chance);
        }
        self.trace.log(self.now, || {
            let links = cut.as_ref().map_or_else(String::new, |cut| cut.in_words(self.schedule.nodes));
            format!("LASTING FAULTS: connected {quorum:?}; down {down:?}; cut [{links}]")
        });
        self.outcome.marks.add("lasting cuts", u64::from(cut.is_some()));
        self.outcome.marks.add("replicas kept down", down.len() as u64);
        for process in down {
            self.keep_down(process)?;
        }
        cut.into_iter().for_each(|cut| self.network.cut(cut));
        self.client_state.coordinator = is_coordinated.then(|| NodeId(quorum[0] as u16));
        self.start_timely_clients();
        Ok(())
    }

    /// Names the kind of request that has not succeeded, among those made since then. The history had `skipped` operations at that time.
    fn missing_success(&self, skipped: usize, since: Time) -> Option<&'static str> {
        let new = &self.client_state.history.operations()[skipped..];
        let has = |reads: bool| {
            let mut new = new.iter().filter(|it| it.invoke_ns >= since.0 && !it.is_unknown());
            new.any(|operation| (operation.function == Function::Get) == reads)
        };
        if !has(true) {
            return Some("no new read succeeds");
        }
        (!has(false) && !self.facts.may_fill).then_some("no new write succeeds")
    }
}
