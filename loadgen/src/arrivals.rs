//! When operations arrive: in a closed loop when another one ends, in an open loop by a clock, however slow the system is.

use std::fmt;
use std::str::FromStr;

use qlab_input::{count, name, rate, written_number};
use serde::{Deserialize, Serialize};

/// Most operations outstanding in a closed loop, over all sessions.
pub const OUTSTANDING_MAX: u32 = 1 << 20;
/// Lowest rate of an open loop, in arrivals per second.
pub const RATE_PER_S_MIN: f64 = 0.001;
/// Highest rate of an open loop, in arrivals per second.
pub const RATE_PER_S_MAX: f64 = 50e6;

/// How load is offered.
///
/// Written and parsed as `closed:64`, `open:20000` (Poisson) and `open:20000/constant`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Load {
    /// A fixed number of operations is outstanding; each one that ends is replaced at once. A slow system is offered less load.
    Closed {
        /// Operations outstanding over all sessions, 1 to [`OUTSTANDING_MAX`].
        outstanding: u32,
    },
    /// Operations arrive by a clock, however slow the system is; latency counts from the intended start.
    Open {
        /// Mean arrivals per second, [`RATE_PER_S_MIN`] to [`RATE_PER_S_MAX`].
        rate_per_s: f64,
        /// How the gaps between arrivals are drawn.
        spacing: Spacing,
    },
}

/// The gaps between arrivals of open loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Spacing {
    /// Exponential gaps: many independent users.
    Poisson,
    /// Equal gaps.
    Constant,
}

/// A time in which an open loop offers more than its rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Surge {
    /// When it begins, since the beginning of the load.
    pub start_ns: u64,
    /// How long it lasts.
    pub length_ns: u64,
    /// The rate, as a multiple of the usual one; above 1.
    pub factor: f64,
}

impl Surge {
    /// When an operation is due that would be due at `offset_ns` without the surge.
    #[must_use]
    pub fn due_ns(self, offset_ns: u64) -> u64 {
        let Some(since_start_ns) = offset_ns.checked_sub(self.start_ns) else { return offset_ns };
        let within_ns = (since_start_ns as f64 / self.factor) as u64;
        if within_ns < self.length_ns {
            return self.start_ns + within_ns;
        }
        offset_ns - ((self.factor - 1.0) * self.length_ns as f64) as u64
    }
}

/// A load that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "load `{text}`: {reason}; the forms are closed:N (N outstanding), open:RATE (Poisson, per second), open:RATE/constant"
)]
pub struct LoadError {
    text: String,
    reason: String,
}

impl FromStr for Load {
    type Err = LoadError;

    fn from_str(text: &str) -> Result<Self, LoadError> {
        type Read = fn(&str) -> Result<Load, String>;
        let error = |reason| LoadError { text: text.to_owned(), reason };
        let kinds: [(&str, Read); 2] = [("closed", closed), ("open", open)];
        let known =
            text.split_once(':').and_then(|(kind, rest)| Some((name(kind, kinds, |it| it.0)?.1, rest)));
        let (read, rest) = known.ok_or_else(|| error("unknown form".to_owned()))?;
        read(rest).map_err(error)
    }
}

fn closed(text: &str) -> Result<Load, String> {
    match u32::try_from(count(text)?) {
        Ok(outstanding @ 1..=OUTSTANDING_MAX) => Ok(Load::Closed { outstanding }),
        _ => Err(format!("1 to {OUTSTANDING_MAX} operations can be outstanding")),
    }
}

fn open(text: &str) -> Result<Load, String> {
    let (number, spacing) = Spacing::split(text);
    let rate_per_s = rate(number)?;
    if !(RATE_PER_S_MIN..=RATE_PER_S_MAX).contains(&rate_per_s) {
        return Err(format!("the rate must be {RATE_PER_S_MIN} to {RATE_PER_S_MAX} per second"));
    }
    Ok(Load::Open { rate_per_s, spacing })
}

impl Spacing {
    /// What follows the rate in the text of a load.
    #[must_use]
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Poisson => "",
            Self::Constant => "/constant",
        }
    }

    /// Splits the text after `open:` into the rate and the spacing.
    #[must_use]
    pub fn split(text: &str) -> (&str, Self) {
        let known = [("constant", Self::Constant), ("poisson", Self::Poisson)];
        let named =
            text.rsplit_once('/').and_then(|(rate, word)| Some((rate, name(word, known, |it| it.0)?.1)));
        named.unwrap_or((text, Self::Poisson))
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed { outstanding } => write!(f, "closed:{outstanding}"),
            Self::Open { rate_per_s, spacing } => {
                write!(f, "open:{}{}", written_number(*rate_per_s), spacing.suffix())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_documented_forms_are_parsed() {
        assert_eq!("closed:64".parse(), Ok(Load::Closed { outstanding: 64 }));
        assert_eq!("open:20000".parse(), Ok(Load::Open { rate_per_s: 20_000.0, spacing: Spacing::Poisson }));
        let constant = Load::Open { rate_per_s: 0.5, spacing: Spacing::Constant };
        assert_eq!("open:0.5/constant".parse(), Ok(constant));
    }

    #[test]
    fn errors_name_the_text_and_the_valid_forms() {
        for bad in [
            "",
            "closed",
            "closed:0",
            "closed:-1",
            "open:0",
            "open:nan",
            "open:inf",
            "open:5/burst",
            "ramp:3",
        ] {
            let message = bad.parse::<Load>().unwrap_err().to_string();
            assert!(message.contains(&format!("`{bad}`")), "{message}");
            assert!(message.contains("closed:N") && message.contains("open:RATE/constant"), "{message}");
        }
    }

    #[test]
    fn a_surge_brings_more_arrivals_in_its_time_and_changes_no_other_gap() {
        let surge = Surge { start_ns: 1_000, length_ns: 1_000, factor: 1.5 };
        let due: Vec<u64> = (0..40).map(|number| surge.due_ns(number * 100)).collect();
        let between = |from, to| due.iter().filter(|at_ns| (from..to).contains(*at_ns)).count();
        assert_eq!((between(0, 1_000), between(1_000, 2_000), between(2_000, 3_000)), (10, 15, 10));
        assert!(due.is_sorted());
    }

    proptest! {
        #[test]
        fn displayed_loads_can_be_parsed(outstanding in 1..=OUTSTANDING_MAX, rate_per_s in 0.001..RATE_PER_S_MAX, poisson: bool) {
            let spacing = if poisson { Spacing::Poisson } else { Spacing::Constant };
            for load in [Load::Closed { outstanding }, Load::Open { rate_per_s, spacing }] {
                prop_assert_eq!(load.to_string().parse(), Ok(load));
            }
        }
    }
}
