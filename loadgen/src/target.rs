//! The interface of systems under load: requests go in, frames with answers come out.

use bytes::Bytes;
use qlab_kernel::{NodeId, Request};

use crate::driver::Retry;

/// An event that a target reports.
#[derive(Clone, Debug)]
pub enum Event {
    /// A connection is up and takes requests. No frames of an earlier connection with this number follow.
    Up {
        /// The connection's number.
        link: usize,
    },
    /// A connection broke. The target is connecting it again, to the next replica.
    Down {
        /// The connection's number.
        link: usize,
    },
    /// A frame with answers arrived.
    Frame {
        /// The connection's number.
        link: usize,
        /// The answers.
        frame: Bytes,
    },
}

/// A system under load, as a number of connections to it.
pub trait Target {
    /// Which commands without an answer may be sent again.
    fn retry(&self) -> Retry;

    /// Whether a replica that answers may still ignore some commands on purpose. Only a redirect gets those executed.
    /// Such a target loses no request in a redirect without a leader, and all its replicas share the sessions.
    fn may_censor(&self) -> bool {
        false
    }

    /// Whether a session may be valid only at the replica that opened it, until that restarts.
    fn binds_sessions(&self) -> bool {
        false
    }

    /// Most operations that may be outstanding while every key is written or read once.
    fn sweep_outstanding_max(&self) -> u32 {
        u32::MAX
    }

    /// Number of the independent groups among which the keys are divided. Connection n belongs to group n modulo this number.
    fn groups(&self) -> usize {
        1
    }

    /// Number of connections. They are made by [`receive`](Self::receive) and announced by [`Event::Up`].
    fn links(&self) -> usize;

    /// Sends a request over a connection that is up. A request that cannot be sent is lost; the driver's timeouts cover that.
    fn send(&mut self, link: usize, request: Request);

    /// Connects to another replica: to `leader`, or to the next one if the leader is unknown. Replicas that cannot be reached are
    /// skipped. [`Event::Up`] follows once a connection is up.
    fn redirect(&mut self, link: usize, leader: Option<NodeId>);

    /// Every key is written, and the load begins.
    fn begin_load(&mut self) {}

    /// Takes a connection that should go back to this replica once it awaits no answer.
    fn take_returning(&mut self) -> Option<(usize, NodeId)> {
        None
    }

    /// Waits for events and appends them to `events`. Cancel safe: dropping the future loses no event.
    fn receive(&mut self, events: &mut Vec<Event>) -> impl Future<Output = ()>;
}
