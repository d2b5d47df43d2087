//! When clients leave a replica, and how they find another one.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Placement, Point};

/// The timeout of clients, unless sites need a longer one.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The same in runs with faults: a longer timeout would hide how fast a cluster recovers.
const FAULT_TIMEOUT: Duration = Duration::from_millis(250);
/// The same in a study. Its links may lose most datagrams, and a client that changes its replica does not learn the outcomes of its writes.
const STUDY_TIMEOUT: Duration = Duration::from_secs(10);

/// What the clients of built-in systems do to notice a failure before their timeout. Both cost datagrams, so only cells with faults have them.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Failover {
    /// Whether each keeps a connection to every replica, on which a new leader announces itself.
    pub(crate) has_standby: bool,
    /// Whether they leave a replica that acknowledges no ping.
    pub(crate) has_keepalive: bool,
    /// Whether they go back to their first replica when it serves again.
    pub(crate) returns_home: bool,
}

impl Point {
    /// Time without an answer after which a client sends a command again, to another replica.
    pub fn client_timeout(&self) -> Duration {
        let usual = match self.faults.is_overload_only() {
            _ if self.is_study() => STUDY_TIMEOUT,
            true => TIMEOUT,
            false => FAULT_TIMEOUT,
        };
        let of_sites = self.placement.as_ref().map(Placement::client_timeout).unwrap_or_default();
        self.client_timeout_ms.map_or(usual.max(of_sites), Duration::from_millis)
    }

    /// Pings make up for a timeout that distances have lengthened. One that the plan sets is waited for.
    pub(crate) fn failover(&self) -> Failover {
        let has_standby = self.is_service() && !self.faults.is_overload_only();
        let is_lengthened = self.client_timeout_ms.is_none() && self.client_timeout() > FAULT_TIMEOUT;
        let returns_home = has_standby && !self.system.has_leader();
        Failover { has_standby, has_keepalive: has_standby && is_lengthened, returns_home }
    }
}
