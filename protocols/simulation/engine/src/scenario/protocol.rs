//! The interface of a protocol to scenarios.

use qlab_kernel::{Index, NodeId, Term};
use qlab_system::Byzantine;

use super::command::GivenLog;
use crate::subject::Subject;

/// A protocol that scenarios can run.
pub trait ScenarioProtocol: Subject {
    /// The kinds of messages, by the words that select them in a scenario.
    const KINDS: &'static [&'static str];

    /// The configuration of a scenario before its options are set.
    fn configuration() -> Self::Config;

    /// Sets an option of a configuration and validates the result. The error names the defect and the options that exist.
    fn configure(config: &mut Self::Config, option: &str, value: &str) -> Result<(), String>;

    /// The records of a replica with this log. [`given_entry`](super::given_entry) makes the batch of an entry. The error says why there can
    /// be no such log.
    fn records(given: &GivenLog) -> Result<Vec<Self::Record>, String>;

    /// Turns off what saves messages that the scenarios of a release may name.
    fn start_scripted(&mut self) {}

    /// The state of a replica.
    fn state(&self) -> ReplicaState;

    /// The value under a key, if the replica holds it without a state machine.
    fn value(&self, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// A Byzantine behaviour, by its name in a scenario. Protocols that trust replicas have none.
    fn behaviour(
        _name: &str,
        _node: NodeId,
        _nodes: usize,
        _config: &Self::Config,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        None
    }

    /// The kind of a message: one of [`KINDS`](Self::KINDS).
    fn kind(message: &Self::Message) -> &'static str;

    /// A description of a message, beginning with its kind.
    fn describe(message: &Self::Message) -> String;
}

/// Defines [`ScenarioProtocol::KINDS`] and [`ScenarioProtocol::kind`] by one list of patterns.
#[macro_export]
macro_rules! kinds {
    ($message:ty: $($pattern:pat => $kind:literal,)*) => {
        const KINDS: &'static [&'static str] = &[$($kind),*];

        fn kind(message: &$message) -> &'static str {
            match message {
                $($pattern => $kind,)*
            }
        }
    };
}

/// The state of a replica, as scenarios show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    /// Its present role, in one word.
    pub role: &'static str,
    /// Its term, view or ballot.
    pub term: Term,
    /// The last index that it knows to be committed.
    pub commit: Index,
    /// Its log: a word for each entry, and one for the range that a snapshot has replaced.
    pub log: String,
}
