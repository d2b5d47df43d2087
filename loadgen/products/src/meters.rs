//! What a member of a product has counted since it started.

use serde::{Deserialize, Deserializer, Serialize};

/// The meters of one member at one moment, or their growth.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reading {
    /// The syncs of its log.
    pub syncs: Times,
    /// The commits of its database.
    pub commits: Times,
    /// Its processor time, in seconds; `None` if it does not report that.
    pub cpu_s: Option<f64>,
    /// The changes of the leader that it has seen.
    pub leader_changes: u64,
    /// Equal in all readings of one process.
    pub started: Option<u64>,
}

/// A histogram of Prometheus.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Times {
    /// All times together, in seconds.
    pub sum_s: f64,
    /// Ascending bounds in seconds, each with the number of times up to it. The last bound is infinite.
    #[serde(deserialize_with = "buckets")]
    pub buckets: Vec<(f64, u64)>,
}

impl Reading {
    /// The growth since an earlier reading; `None` if that was of another process.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Option<Self> {
        (self.started == earlier.started).then_some(Self {
            syncs: self.syncs.since(&earlier.syncs)?,
            commits: self.commits.since(&earlier.commits)?,
            cpu_s: self.cpu_s.zip(earlier.cpu_s).map(|(now, then)| now - then),
            leader_changes: self.leader_changes.checked_sub(earlier.leader_changes)?,
            started: self.started,
        })
    }
}

impl Times {
    /// The mean; `None` without times.
    #[must_use]
    pub fn mean_s(&self) -> Option<f64> {
        Some(self.sum_s / self.count()? as f64)
    }

    /// The lowest bound that 99 % of the times keep; `None` without times, and if they exceed every bound.
    #[must_use]
    pub fn p99_s(&self) -> Option<f64> {
        let all = self.count()?;
        let (bound_s, _) = self.buckets.iter().find(|(_, count)| 100 * count >= 99 * all)?;
        bound_s.is_finite().then_some(*bound_s)
    }

    pub(crate) fn count(&self) -> Option<u64> {
        self.buckets.last().map(|(_, count)| *count).filter(|count| *count > 0)
    }

    fn since(&self, earlier: &Self) -> Option<Self> {
        let grown = |(now, then): (&(f64, u64), &(f64, u64))| Some((now.0, now.1.checked_sub(then.1)?));
        let buckets = self.buckets.iter().zip(&earlier.buckets).map(grown).collect::<Option<_>>()?;
        Some(Self { sum_s: self.sum_s - earlier.sum_s, buckets })
    }
}

/// JSON has `null` for an infinite bound.
fn buckets<'a, D: Deserializer<'a>>(stored: D) -> Result<Vec<(f64, u64)>, D::Error> {
    let buckets = Vec::<(Option<f64>, u64)>::deserialize(stored)?;
    Ok(buckets.into_iter().map(|(bound_s, count)| (bound_s.unwrap_or(f64::INFINITY), count)).collect())
}
