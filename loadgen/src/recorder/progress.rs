//! Readings of a recorder while its window is still open, for the live display.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

use super::Recorder;
use super::records::{add, histogram};

/// What clients have experienced in a part of the window, all classes together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// Length of the part, in nanoseconds.
    pub length_ns: u64,
    /// Operations answered in it.
    pub completed: u64,
    /// Response times of the operations that ended in it, in nanoseconds. Only those with an intended start in the window count.
    #[serde(with = "crate::portable")]
    pub response: Histogram<u64>,
}

impl Progress {
    /// Adds what the clients of another load generator have experienced in the same time.
    pub fn merge(&mut self, other: &Self) {
        self.completed += other.completed;
        add(&mut self.response, &other.response);
    }

    /// The part since `earlier`, which began at the same time as this one.
    ///
    /// # Panics
    /// If `earlier` is not a part of this one.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let mut response = self.response.clone();
        response
            .subtract(&earlier.response)
            .expect("an earlier part has no operation that a later one lacks");
        Self {
            length_ns: self.length_ns - earlier.length_ns,
            completed: self.completed - earlier.completed,
            response,
        }
    }
}

impl Recorder {
    /// The progress from the beginning of the window until now, when `length_ns` of it have passed. It is made of what is recorded in any
    /// case, so operations cost nothing more.
    #[must_use]
    pub fn progress(&self, length_ns: u64) -> Progress {
        let mut response = histogram();
        self.classes.iter().for_each(|class| add(&mut response, &class.response));
        let completed = self.classes.iter().map(|class| class.completed).sum();
        Progress { length_ns, completed, response }
    }
}
