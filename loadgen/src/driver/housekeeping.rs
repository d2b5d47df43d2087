//! Work that falls due by time: ends of pauses, giving up, timeouts, and delayed moves.

use std::time::Duration;

use super::session::LaneKind;
use super::{Driver, Retry, Source, nanoseconds};

/// Interval between checks of timeouts.
const HOUSEKEEPING_NS: u64 = 10_000_000;

/// Shortest time after which a command of a sweep is given up. It is long, because one missing answer spoils the whole run.
const SWEEP_GIVE_UP: Duration = Duration::from_secs(60);

impl Driver {
    pub(super) fn run_housekeeping(&mut self, now_ns: u64) {
        self.housekeeping_ns = now_ns + HOUSEKEEPING_NS;
        let sessions = &mut self.sessions;
        self.watched_sessions.retain(|number| {
            let session = &mut sessions[*number];
            session.is_watched = session.waits();
            session.is_watched
        });
        for at in 0..self.watched_sessions.len() {
            let number = self.watched_sessions[at];
            self.resume(number, now_ns);
            self.give_up_oldest(number, now_ns);
            for kind in LaneKind::BOTH {
                self.check_lane(number, kind, now_ns);
            }
        }
        let mut links = std::mem::take(&mut self.watched_links);
        links.sort_unstable();
        links.dedup();
        for link in links {
            self.move_if_due(link, now_ns);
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

    /// Lets a session resend its parked commands over its present connection, after its pause if there is one.
    pub(super) fn resend_parked(&mut self, number: usize, now_ns: u64) {
        self.sessions[number].again_at_ns.get_or_insert(now_ns);
        self.mark(number);
    }

    /// Marks a session for sending if its pause is over.
    fn resume(&mut self, number: usize, now_ns: u64) {
        match self.sessions[number].again_at_ns {
            Some(at_ns) if at_ns <= now_ns => self.mark(number),
            Some(at_ns) => self.housekeeping_ns = self.housekeeping_ns.min(at_ns),
            None => {}
        }
    }

    /// Gives up the commands of a session that have waited too long.
    fn give_up_oldest(&mut self, number: usize, now_ns: u64) {
        let give_up = match self.source {
            Source::Sweep { .. } => self.config.give_up.max(SWEEP_GIVE_UP),
            _ => self.config.give_up,
        };
        let (session, mut lost) = (&mut self.sessions[number], 0);
        for lane in [&mut session.writes, &mut session.reads] {
            lane.give_up_before(now_ns.saturating_sub(nanoseconds(give_up)), |op| {
                self.results.unknown(&op, now_ns);
                lost += 1;
            });
        }
        if lost == 0 {
            return;
        }
        let link = session.link;
        (0..lost).for_each(|_| self.ended(number));
        // A probe may be among them, and a window may have moved.
        self.resend_parked(number, now_ns);
        // Some commands are never late, such as writes that must not be sent twice. Only this shows that their
        // replica has failed.
        let is_silent =
            self.links[link].last_frame_ns < now_ns.saturating_sub(nanoseconds(self.config.give_up));
        if is_silent || self.config.retry == Retry::ReadsOnly && !self.is_held(link) {
            self.leave(link, now_ns);
        }
    }
}
