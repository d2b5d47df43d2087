//! The figures of a row for each site of its clients.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Quantiles;

/// What the clients at one site experienced during the window.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AtSite {
    /// Its name.
    pub site: String,
    /// The mean response time of all operations.
    pub mean_ns: Option<u64>,
    /// The response times of all operations.
    pub response_ns: Quantiles,
    /// Those of reads.
    pub read_ns: Quantiles,
    /// Those of writes and read-modify-writes.
    pub write_ns: Quantiles,
    /// The time of a read that follows from the distances alone.
    pub expected_read_ns: Option<u64>,
    /// The same of a write.
    pub expected_write_ns: Option<u64>,
    /// The operations without a result; `None` before format 14.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
    /// One for each fault `lose-site`.
    pub losses: Vec<SiteLoss>,
}

/// What the loss of a site did to the clients of one site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteLoss {
    /// The site that the fault names.
    pub lost_site: String,
    /// Whether these clients were there.
    pub is_lost: bool,
    /// The site of the leader at the end of the loss; `None` if no replica led.
    pub leader_site: Option<String>,
    /// The longest time without an answer during the loss.
    pub unavailable_ns: Option<u64>,
    /// The clients' part of that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_ns: Option<u64>,
    /// The response times of the operations that were due in the last third of the loss; none if nothing was answered then.
    pub after_ns: Quantiles,
    /// If the leader was lost and the next one is chance: the p50 after that which follows from the distances, by the site of that leader.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub expected_by_leader_ns: BTreeMap<String, u64>,
}

impl SiteLoss {
    /// The part of `unavailable_ns` that is not the clients'.
    pub(crate) fn protocol_ns(&self) -> Option<u64> {
        Some(self.unavailable_ns?.saturating_sub(self.client_ns?))
    }
}

impl AtSite {
    /// Whether no fault has taken these clients. Only such a site can be the worst, unless there is none.
    pub(crate) fn remains(&self) -> bool {
        self.losses.iter().all(|loss| !loss.is_lost)
    }
}
