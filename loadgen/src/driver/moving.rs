//! Connections that move to another replica.
//!
//! A move costs a handshake, and another copy of every unanswered command. Two rules keep an outage from
//! multiplying these costs:
//!
//! - **Probing.** After a move, each lane sends one old and one new command. The first answer releases the
//!   rest. Only a first move to a named leader sends everything at once.
//! - **Scouting.** While a group answers nothing, one connection looks for a replica that serves. The others
//!   follow as soon as it is told of a new leader, or is answered.
//!
//! A group always has a scout while commands wait: the role is free once its holder is answered, has no
//! commands, or has not moved for two timeouts.
//!
//! Where a replica may censor, the target *replaces* a connection whenever the primary closes it. The commands are
//! sent again, but a replacement restarts no timeout and cancels no move. So a primary gains no time by it.

use std::ops::Range;

use qlab_kernel::{NodeId, mutant};

use super::session::{LaneKind, Opening, backoff_ns};
use super::{Action, Driver, Retry};

/// A connection, as the driver sees it.
#[derive(Debug, Default)]
pub(super) struct Link {
    pub(super) up: bool,
    /// When it last came up.
    pub(super) up_ns: u64,
    /// The same without replacements.
    pub(super) moved_ns: u64,
    /// Whether its lanes send only probes until it gets an answer.
    pub(super) is_probing: bool,
    /// Sessions of this connection that have something to send.
    pub(super) dirty: Vec<usize>,
    /// Time of the last frame, or of the connection's start.
    pub(super) last_frame_ns: u64,
    /// When a write, and a read, was last answered over it.
    pub(super) answered_ns: [u64; 2],
    delayed: Option<Move>,
    /// Moves since the last answer.
    moves: u32,
    /// The group's leader when it last moved or was answered.
    leader: Option<NodeId>,
    /// Whether the target keeps the connection in its present move, so that nothing is lost.
    is_kept: bool,
    /// Whether it was kept in a move, and no write, or no read, has been answered at its first attempt since.
    pub(super) has_complained: [bool; 2],
}

/// A move that has not begun.
#[derive(Clone, Copy, Debug)]
struct Move {
    to: Option<NodeId>,
    /// The end of its pause.
    at_ns: u64,
    /// Since when it waits for news from the scout; `None` if it needs none.
    waits_since_ns: Option<u64>,
    /// Whether the parked commands are known to be lost, so that they need no probe.
    is_loss: bool,
}

/// The search for a replica of a group that serves.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Search {
    /// The leader that a replica has named last.
    leader: Option<NodeId>,
    scout: Option<Scout>,
}

#[derive(Clone, Copy, Debug)]
struct Scout {
    link: usize,
    moved_ns: u64,
}

impl Driver {
    /// A connection to some replica is up: its sessions resend the commands that await an answer.
    pub fn link_up(&mut self, link: usize) {
        self.returning.remove(&link);
        let state = &mut self.links[link];
        let is_replaced = self.may_be_censored && (state.up || state.delayed.is_some());
        if state.up {
            // The target itself has moved the connection.
            self.results.counters.redirects += 1;
            state.is_probing = true;
        }
        let is_kept = !is_replaced && std::mem::take(&mut state.is_kept);
        if !is_replaced {
            (state.up, state.delayed, state.moved_ns) = (true, None, self.woken_ns);
            state.has_complained = [is_kept; 2];
        }
        (state.up_ns, state.last_frame_ns) = (self.woken_ns, self.woken_ns);
        for number in self.sessions_of(link) {
            let session = &mut self.sessions[number];
            match session.opening {
                // Byzantine fault tolerance needs sessions that all replicas share. So a late answer counts.
                Opening::Asked { at_ns } | Opening::Repeated { at_ns } if self.may_be_censored => {
                    session.opening = if is_replaced { Opening::Repeated { at_ns } } else { Opening::Wanted };
                }
                // The replica asked before may have opened this session for itself. Two replicas would then
                // accept the same writes.
                Opening::Asked { .. } => session.renew(number, &mut self.rng),
                // Its next write would find it expired, and so have no known outcome.
                Opening::Open if self.has_bound_sessions && !session.writes.has_sent() => {
                    mutant!(session.renew(number, &mut self.rng), "client: an idle session is kept", ());
                }
                Opening::Wanted | Opening::Repeated { .. } | Opening::Open => {}
            }
            if !is_kept {
                session.writes.park_all();
                session.reads.park_all();
            }
            session.again_at_ns = Some(0);
            self.mark(number);
        }
    }

    /// A connection broke; the target connects it again, to the next replica.
    pub fn link_down(&mut self, link: usize, now_ns: u64) {
        self.results.counters.disconnects += 1;
        let state = &mut self.links[link];
        (state.up, state.is_probing, state.is_kept) = (false, true, false);
        self.abandon(link, now_ns);
    }

    /// The replica of a connection serves.
    pub(super) fn link_answered(&mut self, link: usize, now_ns: u64) {
        let state = &mut self.links[link];
        (state.moves, state.leader) = (0, self.by_group[self.groups.of_number(link)].search.leader);
        if state.up && std::mem::take(&mut state.is_probing) {
            self.sessions_of(link).for_each(|number| self.resend_parked(number, now_ns));
            self.by_group[self.groups.of_number(link)].progress.released_ns = now_ns;
            // Other connections may wait for this answer.
            self.housekeeping_ns = 0;
        }
    }

    /// The replica of a connection does not lead.
    pub(super) fn redirect(&mut self, link: usize, leader: Option<NodeId>, now_ns: u64) {
        let search = &mut self.by_group[self.groups.of_number(link)].search;
        if leader.is_some() && std::mem::replace(&mut search.leader, leader) != leader {
            // Other connections may wait for this name.
            self.housekeeping_ns = 0;
        }
        self.links[link].is_kept = false;
        let is_first_hint = leader.is_some() && self.links[link].moves == 0;
        let waits_since_ns = (!is_first_hint).then_some(now_ns);
        self.begin_move(link, Move { to: leader, at_ns: now_ns, waits_since_ns, is_loss: false }, now_ns);
    }

    /// The replica of a connection is silent.
    pub(super) fn leave(&mut self, link: usize, now_ns: u64) {
        self.move_on(link, false, now_ns);
    }

    /// The parked commands of a connection may have been censored, so they go to all replicas.
    pub(super) fn complain(&mut self, link: usize, now_ns: u64) {
        self.move_on(link, true, now_ns);
    }

    fn move_on(&mut self, link: usize, is_loss: bool, now_ns: u64) {
        if self.links[link].up {
            self.links[link].is_kept = self.may_be_censored && !self.has_new_leader(link);
            let to = self.returning.remove(&link);
            self.begin_move(link, Move { to, at_ns: now_ns, waits_since_ns: None, is_loss }, now_ns);
        }
    }

    /// The first move begins at once. Later ones follow growing pauses, until an answer arrives.
    fn begin_move(&mut self, link: usize, mut delayed: Move, now_ns: u64) {
        let state = &mut self.links[link];
        if !state.up {
            return;
        }
        delayed.at_ns += state.moves.checked_sub(1).map_or(0, backoff_ns);
        (state.up, state.delayed) = (false, Some(delayed));
        state.moves += 1;
        self.results.counters.redirects += 1;
        self.abandon(link, now_ns);
        self.move_if_due(link, now_ns);
    }

    pub(super) fn move_if_due(&mut self, link: usize, now_ns: u64) {
        let Some(Move { to, at_ns, waits_since_ns, is_loss }) = self.links[link].delayed else { return };
        if now_ns < at_ns {
            self.housekeeping_ns = self.housekeeping_ns.min(at_ns);
            return self.watched_links.push(link);
        }
        let group = self.by_group[self.groups.of_number(link)];
        let is_new = self.has_new_leader(link);
        let waits = waits_since_ns.is_some_and(|since_ns| group.progress.answered_ns() <= since_ns);
        if waits && !is_new && self.has_commands(link) && !self.take_scouting(link, now_ns) {
            return self.watched_links.push(link);
        }
        let leader = if is_new { group.search.leader } else { to };
        let state = &mut self.links[link];
        (state.delayed, state.leader) = (None, group.search.leader);
        state.is_probing = !is_loss && (leader.is_none() || state.moves > 1);
        self.actions.push(Action::Redirect { link, leader });
    }

    /// Whether the last complaint of a connection was answered, and nothing else. A leader may serve only what
    /// other replicas demand of it.
    pub(super) fn is_served_only_by_probes(&self, link: usize, kind: LaneKind) -> bool {
        self.links[link].has_complained[kind as usize] && self.links[link].moves == 0
    }

    /// Whether the group has named a leader that this connection has not tried.
    pub(super) fn has_new_leader(&self, link: usize) -> bool {
        self.by_group[self.groups.of_number(link)].search.leader != self.links[link].leader
    }

    /// Makes a connection the scout of its group for a move, unless another one is.
    pub(super) fn take_scouting(&mut self, link: usize, now_ns: u64) -> bool {
        let group = self.groups.of_number(link);
        if let Some(scout) = self.by_group[group].search.scout
            && scout.link != link
            && now_ns.saturating_sub(scout.moved_ns) < 2 * self.patience_ns(link, now_ns)
            && self.links[scout.link].moves > 0
            && self.has_commands(scout.link)
        {
            return false;
        }
        self.by_group[group].search.scout = Some(Scout { link, moved_ns: now_ns });
        true
    }

    fn has_commands(&self, link: usize) -> bool {
        self.sessions_of(link).any(|number| self.sessions[number].has_commands())
    }

    /// Whether leaving a connection would lose the outcomes of writes that may still be answered over it.
    pub(super) fn is_held(&self, link: usize) -> bool {
        self.config.retry == Retry::ReadsOnly
            && self.sessions_of(link).any(|number| self.sessions[number].writes.has_sent())
    }

    /// Gives up the writes that must not be sent twice, on a connection that will deliver no more answers.
    fn abandon(&mut self, link: usize, now_ns: u64) {
        if self.config.retry == Retry::ReadsOnly {
            self.sessions_of(link).for_each(|number| self.give_up_writes(number, now_ns));
        }
    }

    /// Numbers of the sessions that use a connection.
    pub(super) fn sessions_of(&self, link: usize) -> impl Iterator<Item = usize> + use<> {
        let all: Range<usize> = link..self.sessions.len();
        all.step_by(self.links.len())
    }
}
