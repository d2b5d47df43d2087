//! The laws of every system.

use qlab_kernel::Protocol;

use super::g3_exactly_once::ExactlyOnce;
use super::g5_chain_hash::ChainHash;
use super::{ObservedBurst, Verdict};

/// Laws that hold for every protocol.
#[derive(Debug, Default)]
pub struct Common {
    exactly_once: ExactlyOnce,
    chain_hash: ChainHash,
}

impl Common {
    /// `opens_sessions`: a session must be opened before any other request in it.
    pub(crate) fn new(opens_sessions: bool) -> Self {
        Self { exactly_once: ExactlyOnce::new(opens_sessions), ..Self::default() }
    }

    /// Checks a burst, before its output leaves the process.
    pub(crate) fn after_burst<P: Protocol>(&mut self, burst: &ObservedBurst<'_, P>) -> Verdict {
        for done in &burst.output.done {
            self.chain_hash.check(burst.process, done)?;
        }
        for (_, frame) in &burst.output.answers {
            self.exactly_once.check(frame)?;
        }
        Ok(())
    }

    /// Checks a frame of answers that a client has accepted.
    pub(crate) fn accepted(&mut self, frame: &[u8]) -> Verdict {
        self.exactly_once.check(frame)
    }

    /// A process ended.
    pub(crate) fn ended(&mut self, process: usize) {
        self.chain_hash.forget(process);
    }
}
