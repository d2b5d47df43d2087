//! Work that falls due by time: timeouts, ends of pauses, and delayed redirects.
//!
//! While at least 1,024 operations are outstanding, and until those would be given up, a client stays with a replica that answers. A
//! connection without answers leaves its replica once later commands of other connections have overtaken its own. A client of `pbft` then
//! asks all replicas, because the primary may censor.

use std::ops::Range;
use std::time::Duration;

use qlab_kernel::NodeId;

use super::session::{Opening, backoff_ns};
use super::{Action, Driver, Progress, Retry, Source, nanoseconds};
use crate::mix::Class;

/// Interval between checks of timeouts.
const HOUSEKEEPING_NS: u64 = 10_000_000;

/// Shortest time after which a command of a sweep is given up. It is long, because one missing answer spoils the whole run.
const SWEEP_GIVE_UP: Duration = Duration::from_secs(60);
/// Shortest timeout of a sweep's writes, unless a replica may censor them. Where a session belongs to one replica, leaving it during a stall
/// would lose their outcomes.
const SWEEP_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Outstanding operations from which a late answer may be due to the queue that they form.
pub(super) const QUEUE_MIN: u64 = 1024;

/// What a check of a session's timeouts found.
enum Overdue {
    /// A command has waited for the timeout.
    Timeout,
    /// A command was given up.
    GivenUp,
}

impl Driver {
    pub(super) fn run_housekeeping(&mut self, now_ns: u64) {
        self.housekeeping_ns = now_ns + HOUSEKEEPING_NS;
        if self.outstanding >= QUEUE_MIN {
            self.queued_until_ns = now_ns + nanoseconds(self.config.give_up);
        }
        let sessions = &mut self.sessions;
        self.watched_sessions.retain(|number| {
            let session = &mut sessions[*number];
            session.is_watched = session.waits();
            session.is_watched
        });
        for at in 0..self.watched_sessions.len() {
            let number = self.watched_sessions[at];
            self.resume(number, now_ns);
            let link = self.sessions[number].link;
            match self.expire(number, now_ns) {
                None => {}
                // Leaving a replica that works could lose the session, and with it the outcomes of all its writes.
                Some(_)
                    if !self.may_be_censored && self.is_moving_queue(self.links[link].progress, now_ns) =>
                {
                    self.resend_parked(number, now_ns)
                }
                Some(Overdue::Timeout) if self.is_held(link) => self.resend_parked(number, now_ns),
                Some(Overdue::GivenUp) if self.is_held(link) && !self.is_silent(link, now_ns) => {
                    self.resend_parked(number, now_ns);
                }
                // A replica that does not answer may have failed: use another one.
                Some(_) => self.redirect(link, None, now_ns),
            }
        }
        for link in std::mem::take(&mut self.watched_links) {
            self.redirect_if_due(link, now_ns);
        }
    }

    /// Checks the timeouts of a session from now on, until it is idle.
    pub(super) fn watch(&mut self, number: usize) {
        if !std::mem::replace(&mut self.sessions[number].is_watched, true) {
            self.watched_sessions.push(number);
        }
    }

    /// Delays the parked commands of a session.
    pub(super) fn pause(&mut self, number: usize, now_ns: u64) {
        let at_ns = self.sessions[number].pause(now_ns);
        self.watch(number);
        self.housekeeping_ns = self.housekeeping_ns.min(at_ns);
    }

    /// Redirects a connection: at once the first time, then after growing pauses until an answer arrives.
    pub(super) fn redirect(&mut self, link: usize, leader: Option<NodeId>, now_ns: u64) {
        let state = &mut self.links[link];
        if !state.up {
            return;
        }
        let pause_ns = state.moves.checked_sub(1).map_or(0, backoff_ns);
        state.up = false;
        state.moves += 1;
        state.redirect = Some((now_ns + pause_ns, leader));
        self.results.counters.redirects += 1;
        self.abandon(link, now_ns);
        self.redirect_if_due(link, now_ns);
    }

    /// Gives up the writes that must not be sent twice, on a connection that will deliver no more answers.
    pub(super) fn abandon(&mut self, link: usize, now_ns: u64) {
        if self.config.retry == Retry::ReadsOnly {
            self.sessions_of(link).for_each(|number| self.give_up_writes(number, now_ns));
        }
    }

    /// Numbers of the sessions that use a connection.
    pub(super) fn sessions_of(&self, link: usize) -> impl Iterator<Item = usize> + use<> {
        let all: Range<usize> = link..self.sessions.len();
        all.step_by(self.links.len())
    }

    /// Lets a session resend its parked commands over its present connection, after its pause if there is one.
    fn resend_parked(&mut self, number: usize, now_ns: u64) {
        self.sessions[number].again_at_ns.get_or_insert(now_ns);
        self.mark(number);
    }

    /// Whether leaving a connection would lose the outcomes of writes that may still be answered over it.
    fn is_held(&self, link: usize) -> bool {
        self.config.retry == Retry::ReadsOnly
            && self.sessions_of(link).any(|number| self.sessions[number].writes.has_sent())
    }

    /// Whether a connection has delivered no frame for so long that outstanding answers count as lost.
    fn is_silent(&self, link: usize, now_ns: u64) -> bool {
        self.links[link].last_frame_ns < now_ns.saturating_sub(nanoseconds(self.config.give_up))
    }

    fn redirect_if_due(&mut self, link: usize, now_ns: u64) {
        let Some((at_ns, leader)) = self.links[link].redirect else { return };
        if at_ns <= now_ns {
            self.links[link].redirect = None;
            self.actions.push(Action::Redirect { link, leader });
        } else {
            self.watched_links.push(link);
            self.housekeeping_ns = self.housekeeping_ns.min(at_ns);
        }
    }

    /// Marks a session for sending if its pause is over.
    fn resume(&mut self, number: usize, now_ns: u64) {
        match self.sessions[number].again_at_ns {
            Some(at_ns) if at_ns <= now_ns => self.mark(number),
            Some(at_ns) => self.housekeeping_ns = self.housekeeping_ns.min(at_ns),
            None => {}
        }
    }

    /// Whether operations may be outstanding that have waited in a long queue, and one was answered within the timeout.
    /// The last operations of a queue have waited longest, when few are left.
    fn is_moving_queue(&self, progress: Progress, now_ns: u64) -> bool {
        now_ns < self.queued_until_ns && progress.answered_ns + nanoseconds(self.config.timeout) > now_ns
    }

    /// Commands that were last sent over this connection before the returned time are overdue. In a queue that moves, a command
    /// is overdue only once one that was sent a timeout later has overtaken it: sending it again would lengthen the queue. A connection
    /// with one command has no answers of its own meanwhile, so those of the others to its group count.
    fn timeout_before_ns(&self, link: usize, now_ns: u64) -> u64 {
        let moving = [self.links[link].progress, self.by_group[self.groups.of_number(link)].progress]
            .into_iter()
            .find(|it| self.is_moving_queue(*it, now_ns));
        let until_ns = moving.map_or(now_ns, |progress| progress.attempt_ns);
        until_ns.saturating_sub(nanoseconds(self.config.timeout))
    }

    /// Parks commands that have waited for the timeout, and gives up those that have waited too long. Returns which of both
    /// happened. Writes that must not be sent twice are not parked: they go on waiting.
    fn expire(&mut self, number: usize, now_ns: u64) -> Option<Overdue> {
        let give_up = match self.source {
            Source::Sweep { .. } => self.config.give_up.max(SWEEP_GIVE_UP),
            _ => self.config.give_up,
        };
        let give_up_before_ns = now_ns.saturating_sub(nanoseconds(give_up));
        let timeout_before_ns = self.timeout_before_ns(self.sessions[number].link, now_ns);
        let is_patient = matches!(self.source, Source::Sweep { class: Class::Write, end: 1.., .. })
            && !self.may_be_censored;
        let writes_before_ns = match self.config.retry {
            Retry::SameNumber if is_patient => {
                timeout_before_ns.min(now_ns.saturating_sub(nanoseconds(SWEEP_WRITE_TIMEOUT)))
            }
            Retry::SameNumber => timeout_before_ns,
            Retry::ReadsOnly => 0,
        };
        let session = &mut self.sessions[number];
        let (mut expired, mut lost) = (0, 0);
        for (lane, parked_before_ns) in
            [(&mut session.writes, writes_before_ns), (&mut session.reads, timeout_before_ns)]
        {
            expired += lane.expire(parked_before_ns, give_up_before_ns, |op| {
                self.results.unknown(&op, now_ns);
                lost += 1;
            });
        }
        let is_opening_late =
            matches!(session.opening, Opening::Asked { at_ns } if at_ns < timeout_before_ns);
        if is_opening_late {
            // The session gets a new id, because another replica may be asked next. Where a session belongs to the replica that
            // opened it, two replicas would otherwise accept the same writes.
            session.renew(number, &mut self.rng);
        }
        self.results.counters.timeouts += expired as u64;
        (0..lost).for_each(|_| self.ended(number));
        match (lost > 0, expired > 0 || is_opening_late) {
            (true, _) => Some(Overdue::GivenUp),
            (false, true) => Some(Overdue::Timeout),
            (false, false) => None,
        }
    }
}
