//! The load of a cell, as written in plans and on the command line.

use std::{fmt, str::FromStr};

use qlab_loadgen::arrivals::{Load as Offered, Spacing};
use qlab_report::analysis::objective::Objective;

/// Highest share of another cell's throughput that can be offered, in percent.
const PERCENT_MAX: f64 = 200.0;
/// Expected throughput of a closed loop, in operations per second; it is unknown before the run.
pub(crate) const CLOSED_LOOP_PER_S: f64 = 200_000.0;

/// How requests arrive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// One load: `closed:64`, `open:20000`, `open:20000/constant`.
    Offered(Offered),
    /// Open loops at several rates, until the highest one that keeps this objective is found: `capacity:p99=10ms`.
    Capacity(Objective),
    /// The closed loop with the highest throughput, which is searched for each system: `saturate`.
    Saturate,
    /// An open loop at a share of the lowest throughput in the cell that `percent_of` names, in the same round: `open:10%`.
    Relative {
        /// The share, in percent.
        percent: f64,
        /// The gaps between arrivals.
        spacing: Spacing,
    },
}

impl Load {
    /// The load to offer if the cell of `percent_of` had this throughput; at least one operation per second.
    #[must_use]
    pub fn relative_to(self, throughput_per_s: f64) -> Self {
        let Self::Relative { percent, spacing } = self else { return self };
        Self::Offered(Offered::Open { rate_per_s: (throughput_per_s * percent / 100.0).max(1.0), spacing })
    }

    /// Whether each answer releases the next request.
    pub(crate) const fn is_closed(self) -> bool {
        matches!(self, Self::Saturate | Self::Offered(Offered::Closed { .. }))
    }

    /// Operations per second of an open loop.
    pub fn rate_per_s(self) -> Option<f64> {
        match self {
            Self::Offered(Offered::Open { rate_per_s, .. }) => Some(rate_per_s),
            _ => None,
        }
    }
}

impl FromStr for Load {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
        let (rate, spacing) = Spacing::split(rest);
        match (qlab_input::name(kind, ["open", "capacity", "saturate"], |name| *name), rate.trim().strip_suffix('%')) {
            (Some("capacity"), _) => rest.parse().map(Self::Capacity),
            (Some("saturate"), _) if kind == text => Ok(Self::Saturate),
            (Some("open"), Some(percent)) => match qlab_input::number(percent)? {
                percent if percent > 0.0 && percent <= PERCENT_MAX => Ok(Self::Relative { percent, spacing }),
                _ => Err(format!("load `{text}`: the share must be above 0 and at most {PERCENT_MAX} %")),
            },
            _ => text.parse().map(Self::Offered).map_err(|error| {
                format!("{error}, saturate (the highest throughput), or capacity:p99=TIME (the highest rate within that time)")
            }),
        }
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Offered(load) => load.fmt(f),
            Self::Saturate => f.write_str("saturate"),
            Self::Capacity(objective) => write!(f, "capacity:{objective}"),
            Self::Relative { percent, spacing } => write!(f, "open:{percent}%{}", spacing.suffix()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_load_is_the_text_from_which_it_was_parsed() {
        for text in
            ["closed:64", "open:20000", "open:0.5/constant", "capacity:p99=10ms", "open:12.5%/constant"]
        {
            assert_eq!(text.parse::<Load>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn errors_for_invalid_loads_name_the_valid_forms() {
        let reason = |text: &str| text.parse::<Load>().unwrap_err();
        assert!(
            reason("poisson:3").contains("closed:N") && reason("poisson:3").contains("capacity:p99=TIME")
        );
        assert!(reason("capacity:10ms").contains("such as p99=10ms"));
        assert!(reason("open:1e-9").contains("must be 0.001 to 50000000 per second"));
        assert!(reason("open:20.000").contains("is ambiguous"));
    }
}
