//! How a scenario ends, and what runs it.

/// Runs the scenarios of one protocol.
#[derive(Clone, Copy, Debug)]
pub struct Scenarios {
    pub(super) system: &'static str,
    pub(super) run: fn(&str, &mut String) -> Result<ScenarioOutput, ScenarioError>,
}

/// Why a scenario did not reach its end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScenarioError {
    /// The text is not a valid scenario: correct it at this place.
    #[error("{line}:{column}: {what}")]
    Unreadable {
        /// From 1.
        line: usize,
        /// From 1, in bytes.
        column: usize,
        /// The error, and what would be valid.
        what: String,
    },
    /// The command is not possible in the present state: correct the scenario.
    #[error("{line}: {what}")]
    Impossible {
        /// From 1.
        line: usize,
        /// Why it is not possible.
        what: String,
    },
    /// An expectation does not hold: the scenario is wrong, or the protocol.
    #[error("{line}: expected {expected}; found {found}")]
    Unexpected {
        /// From 1.
        line: usize,
        /// The expected state.
        expected: String,
        /// The actual state.
        found: String,
    },
    /// A law was broken: the protocol is wrong, or the scenario must say `expect broken` next.
    #[error("{line}: BROKEN {law}: {what}")]
    Broken {
        /// From 1.
        line: usize,
        /// Number and name of the law.
        law: String,
        /// How it was broken.
        what: String,
    },
}

/// A scenario that reached its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScenarioOutput {
    /// The text with the actual output. A run of this text changes nothing.
    pub rewritten: String,
    /// The first command whose output differs from the text.
    pub difference: Option<Difference>,
}

/// A command whose output differs from the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}: the output differs from the text\n- {}\n+ {}", .expected.join("\n- "), .printed.join("\n+ "))]
pub struct Difference {
    /// Its line, from 1.
    pub line: usize,
    /// The output according to the text.
    pub expected: Vec<String>,
    /// The actual output.
    pub printed: Vec<String>,
}
