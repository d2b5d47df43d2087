//! Published experiments, repeated in virtual time with the replicas of Raft and Dynamo. The settings are those of the sources. Where a
//! source leaves one open, the module says what was assumed.
//!
//! | module | holds |
//! |---|---|
//! | [`elections`] | the time to elect a leader, from Ongaro's thesis |
//! | [`staleness`] | the share of stale reads, from Bailis et al. |
//! | `timed` | replicas whose messages and syncs take given times |

pub mod elections;
pub mod staleness;
mod timed;

/// When a measured figure agrees with a published one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Tolerance {
    /// It differs by at most this share of the published one.
    Within(f64),
    /// The source gives a lower bound.
    AtLeast,
    /// The source gives an upper bound.
    AtMost,
}

impl Tolerance {
    /// Whether `measured`, which may be off by `error` because it is a sample, agrees with `published`.
    #[must_use]
    pub fn admits(self, published: f64, measured: f64, error: f64) -> bool {
        match self {
            Self::Within(share) => (measured - published).abs() <= share * published + error,
            Self::AtLeast => measured + error >= published,
            Self::AtMost => measured - error <= published,
        }
    }
}

impl std::fmt::Display for Tolerance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Within(share) => write!(f, "±{:.0} %", share * 100.0),
            Self::AtLeast => f.write_str("at least"),
            Self::AtMost => f.write_str("at most"),
        }
    }
}
