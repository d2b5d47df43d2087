//! The timer: reports of progress, retries, and the choice of who recovers an instance. Safety depends on none of them.
//!
//! Only a replica that is connected to a majority begins a recovery. The connected replicas take turns, one timeout apart, beginning with the
//! owner. Each new ballot restarts the turns after a back-off, so that its recovery can finish. The back-off is one timeout in round 1, and
//! doubles with each round, up to eight timeouts. It also stretches the interval between that recovery's retries. Otherwise the retries of
//! competing recoveries could arrive faster than a slow replica answers them. A replica that crashes during a recovery waits for that back-off
//! too, after its restart.
//!
//! A back-off has room for one retry, and a recovery has up to three stages. So the turns also restart at the first question of each stage.
//! Otherwise two replicas whose questions each need a retry would take the instance from each other for ever. Repeated questions restart
//! nothing, so a recovery that cannot finish delays the next one by at most three waits. Only the time of a new ballot changes, and a ballot
//! is safe at any time.
//!
//! The writes of a no-op return in a new instance, whose ballots begin anew. So each owner has a back-off for round 0, which grows when its
//! proposals become no-ops. It applies only while the owner is connected to this replica and to a majority, and so can finish its instances.
//! While the proposals or commits of such an owner keep arriving, it has the longest back-off. Its commit then waits
//! in a queue that moves, and a recovery would only add copies of the proposal.
//!
//! A question is repeated only to the peers for which [`qlab_kernel::path`] allows it, which it does after a
//! bounded time on every working connection.
//!
//! A restarted replica begins its recoveries before it has a connection, so their first questions are lost. All later writes may depend on
//! these instances. So it repeats their questions to a peer at that peer's first message. To the peer, this equals any other retry.

use qlab_kernel::{NodeId, NodeSet};

use crate::attempt::Stage;
use crate::config::WINDOW_INSTANCES_MAX;
use crate::ids::{Ballot, Id};
use crate::step::Step;
use crate::{EPaxos, Effects};

/// Ticks in `Config::recovery_timeout`.
pub(crate) const TIMEOUT_TICKS: u64 = 4;
/// Ticks after which a question is sent again, before any back-off. The first one may follow the question at once.
const RETRY_TICKS: u64 = 3;
/// The round of a ballot from which its back-off no longer doubles.
const BACK_OFF_ROUND_MAX: u64 = 4;
/// A larger cluster reports its progress in every second tick, because its reports grow with the square of its size. A peer still
/// gets two within a timeout.
const SMALL_CLUSTER_MAX: usize = 5;

/// Counts a tick without an answer. Returns whether to ask again.
pub(crate) const fn is_retry_due(ticks: &mut u64) -> bool {
    *ticks += 1;
    ticks.is_multiple_of(RETRY_TICKS)
}

/// The timeouts that a recovery's ballot adds to the wait for the next one, and the factor for its retry interval.
fn ballot_back_off(ballot: Ballot) -> u64 {
    1 << (ballot.round.clamp(1, BACK_OFF_ROUND_MAX) - 1)
}

impl EPaxos {
    pub(crate) fn tick(&mut self, effects: &mut Effects) {
        self.next_tick = self.now + self.config.recovery_timeout / TIMEOUT_TICKS as u32;
        // Further messages would only pile up behind a stalled disk.
        if self.journal.durable < self.tick_record {
            // This tick was the one without a report.
            self.skips_report = false;
            return;
        }
        self.report_progress();
        self.retry_attempts(effects);
        self.take_own_steps(effects);
        self.retry_reads(effects);
        self.retry_catch_up();
        self.seat.members.iter().for_each(|owner| self.recover_overdue(owner, effects));
        self.take_own_steps(effects);
        self.peers.tick();
        self.tick_record = effects.awaited();
    }

    fn has_majority(&self) -> bool {
        self.peers.connected().len() + 1 >= self.quorums.slow
    }

    fn report_progress(&mut self) {
        if std::mem::take(&mut self.skips_report) {
            return;
        }
        self.skips_report = self.seat.members.len() > SMALL_CLUSTER_MAX;
        for peer in self.peers.iter() {
            let committed = self.instances.committed.clone();
            let discarded = self.instances.floor.discarded.clone();
            let (receives, has_majority) = (peer.reports(), self.has_majority());
            self.outbox.gated(peer.node, Step::Progress { committed, discarded, receives, has_majority });
        }
    }

    fn retry_attempts(&mut self, effects: &Effects) {
        let due = self.attempts.iter_mut().filter_map(|(id, it)| is_retry_due(&mut it.ticks).then_some(*id));
        for id in due.collect::<Vec<_>>() {
            if self.take_slow_path(id) {
                continue;
            }
            let Some(attempt) = self.attempts.get_mut(&id) else { continue };
            let back_off = ballot_back_off(self.instances.held(id).promised);
            if !attempt.ticks.is_multiple_of(RETRY_TICKS * back_off) {
                continue;
            }
            let silent = self.peers.connected().difference(attempt.answered);
            let peers = attempt.asked.repeat(self.now, silent, effects);
            if !peers.is_empty() {
                self.ask(id, peers);
            }
        }
    }

    /// Repeats the questions of recoveries that this peer has not answered, without waiting for a tick.
    pub(crate) fn repeat_recoveries_to(&mut self, peer: NodeId, effects: &Effects) {
        let mut open = Vec::new();
        for (id, attempt) in &mut self.attempts {
            let silent = NodeSet::from_iter([peer]).difference(attempt.answered);
            let is_recovery = self.instances.held(*id).promised != Ballot::FIRST;
            if is_recovery && !attempt.asked.repeat(self.now, silent, effects).is_empty() {
                open.push((*id, silent));
            }
        }
        for (id, silent) in open {
            self.ask(id, silent);
        }
    }

    fn recover_overdue(&mut self, owner: NodeId, effects: &mut Effects) {
        let connected = self.peers.connected();
        if !self.has_majority() {
            return;
        }
        let uncommitted = self.instances.uncommitted(owner, &self.instances.named).take(WINDOW_INSTANCES_MAX);
        // What a connected peer has committed is fetched instead.
        let open = uncommitted.filter(|id| connected.difference(self.peers.holders(*id)) == connected);
        for id in open.collect::<Vec<_>>() {
            self.instances.entry(id).ticks += 1;
            if self.is_recovery_due(id, connected) {
                self.start_recovery(id, effects);
            }
        }
    }

    fn is_recovery_due(&self, id: Id, connected: NodeSet) -> bool {
        let instance = self.instances.held(id);
        match self.attempts.get(&id).map(|attempt| &attempt.stage) {
            // The instance is from an earlier incarnation.
            None if id.owner() == self.seat.me && instance.promised == Ballot::FIRST => true,
            // A validation needs one particular majority. The other stages succeed by retries.
            None | Some(Stage::Validating { .. }) => {
                let turn = |node: NodeId| node.0.wrapping_sub(id.owner().0);
                let before = connected.iter().filter(|peer| turn(*peer) < turn(self.seat.me)).count() as u64;
                let back_off = match instance.promised.round {
                    0 => self.peers.back_off(id.owner()),
                    _ => ballot_back_off(instance.promised),
                };
                instance.ticks > TIMEOUT_TICKS * (1 + before + back_off)
            }
            Some(_) => false,
        }
    }
}
