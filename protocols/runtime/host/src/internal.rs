//! What only the laboratory's own crates use. It is not promised.

use std::time::Duration;

use anyhow::{Context, ensure};
use qlab_journal::SEGMENT_BYTES_DEFAULT;
use qlab_kernel::limits::{SESSIONS_CEILING, SESSIONS_MAX};
use qlab_transport::internal::Tuning;
use serde::{Deserialize, Serialize};

use crate::control::Status;
pub use crate::core_clock::ClockOrder;
pub use crate::usage::touch_memory;

/// How a replica is fitted to a measurement. It reads this as JSON from the environment variable [`Sizing::VARIABLE`], if that is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Sizing {
    /// Sessions that the service remembers. The number must be equal on all replicas, and at each start.
    pub sessions: usize,
    /// The largest datagram that the replica takes; `None` for all that the path carries.
    pub datagram_bytes: Option<u16>,
    /// The congestion controller and the windows of its connections.
    pub tuning: Tuning,
    /// Memory that the replica takes from the kernel before its first start, so that the load causes no page faults.
    pub warm_bytes: u64,
    /// Whether it may be started again. If not, a modelled disk keeps no contents.
    pub may_restart: bool,
    /// The only processors that it uses; none for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cores: Vec<usize>,
    /// What its journal reserves at a time.
    pub segment_bytes: u64,
    /// The bandwidth of its emulated link, for all that it sends.
    pub link_bytes_per_s: Option<u64>,
    /// The time that its datagrams take to each of n sites of clients. A client with the port p is at site p mod n.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_delays: Vec<Duration>,
}

impl Sizing {
    /// The name of the variable.
    pub const VARIABLE: &str = "QLAB_REPLICA_SIZING";

    pub(crate) fn read() -> anyhow::Result<Self> {
        let Some(text) = qlab_os::process::variable(Self::VARIABLE) else { return Ok(Self::default()) };
        Self::parse(&text)
            .with_context(|| format!("in the variable {}, which only qlab should set", Self::VARIABLE))
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let sizing: Self = serde_json::from_str(text)?;
        ensure!(
            (1..=SESSIONS_CEILING).contains(&sizing.sessions),
            "sessions must be 1 to {SESSIONS_CEILING}"
        );
        Ok(sizing)
    }
}

impl Default for Sizing {
    fn default() -> Self {
        Self {
            sessions: SESSIONS_MAX,
            datagram_bytes: None,
            tuning: Tuning::default(),
            warm_bytes: 0,
            may_restart: true,
            cores: Vec::new(),
            segment_bytes: SEGMENT_BYTES_DEFAULT,
            link_bytes_per_s: None,
            client_delays: Vec::new(),
        }
    }
}

/// The key of [`congested_ns`] among the counters of a status. Programs build a [`Status`], so that struct
/// cannot grow. No counter of a protocol has such a name.
const CONGESTED_NS: &str = "(congested_ns)";

/// The time in which a connection of the replica had a full congestion window, since its start.
#[must_use]
pub fn congested_ns(status: &Status) -> u64 {
    status.counters.get(CONGESTED_NS).copied().unwrap_or(0)
}

/// The same for [`recorded_at_ns`].
const UNCHANGED_NS: &str = "(unchanged_ns)";

/// When a replica of an eventually consistent store made its last record, by the clock of its host. Its
/// content has not changed since. For any other, and without a record, it is the time of the status.
#[must_use]
pub fn recorded_at_ns(status: &Status) -> u64 {
    status.at_ns.saturating_sub(status.counters.get(UNCHANGED_NS).copied().unwrap_or(0))
}

pub(crate) fn set_unchanged_ns(status: &mut Status, time_ns: u64) {
    status.counters.insert(UNCHANGED_NS.to_owned(), time_ns);
}

pub(crate) fn set_congested_ns(status: &mut Status, time_ns: u64) {
    if time_ns > 0 {
        status.counters.insert(CONGESTED_NS.to_owned(), time_ns);
    }
}
