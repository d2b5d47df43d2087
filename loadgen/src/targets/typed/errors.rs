//! The errors that the clients of a product meet. They explain operations without an answer, and connections that do not open.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Distinct messages that are kept. A message may contain an address or a number.
const MESSAGES_MAX: usize = 16;

/// The errors of all connections of one target. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Errors(Arc<Mutex<Met>>);

#[derive(Debug, Default)]
struct Met {
    answers: BTreeMap<String, u64>,
    connection: Option<String>,
}

impl Errors {
    /// The number of calls that were answered with each error.
    #[must_use]
    pub fn answers(&self) -> BTreeMap<String, u64> {
        self.met().answers.clone()
    }

    /// Why the last connection failed or ended.
    #[must_use]
    pub fn of_last_connection(&self) -> Option<String> {
        self.met().connection.clone()
    }

    pub(super) fn note_answer(&self, message: String) {
        let answers = &mut self.met().answers;
        if answers.len() < MESSAGES_MAX || answers.contains_key(&message) {
            *answers.entry(message).or_default() += 1;
        }
    }

    pub(super) fn note_connection(&self, reason: String) {
        self.met().connection = Some(reason);
    }

    fn met(&self) -> MutexGuard<'_, Met> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
