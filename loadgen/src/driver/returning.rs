//! Connections that go back to their first replica when it serves again.
//!
//! Without a leader, nothing else spreads the clients again, and one replica could keep the whole load.
//! A session may belong to its replica, so a move can lose the outcomes of writes. Therefore a returning
//! connection sends no new commands, waits for its answers, and then opens new sessions. If its replica
//! falls silent meanwhile, it goes home at once.

use qlab_kernel::{NodeId, mutant};

use super::{Action, Driver};

impl Driver {
    /// The first replica of a connection serves again.
    pub(crate) fn return_home(&mut self, link: usize, home: NodeId) {
        mutant!("client: a move is for good", { return });
        if self.links[link].up {
            self.returning.insert(link, home);
        }
    }

    /// Moves the returning connections that await no answer.
    pub(super) fn return_drained(&mut self) {
        for (link, home) in std::mem::take(&mut self.returning) {
            if !self.links[link].up {
                // It has begun another move.
                continue;
            }
            if self.sessions_of(link).any(|number| self.sessions[number].has_sent()) {
                self.returning.insert(link, home);
                continue;
            }
            for number in self.sessions_of(link) {
                self.sessions[number].renew(number, &mut self.rng);
            }
            self.links[link].up = false;
            self.results.counters.redirects += 1;
            self.actions.push(Action::Redirect { link, leader: Some(home) });
        }
    }
}
