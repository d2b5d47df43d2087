//! Which figures of two runs decide, and the threshold and the margin of each.

use crate::analysis::{
    quantity::{Better, Nature, Quantity},
    rule::{Tolerance, Widening},
};

/// The figures that share a threshold and a margin. The noisier they are between two runs of one program, the wider these are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Throughput,
    Capacity,
    Median,
    /// A p99, a wait or a failure.
    Tail,
    /// A count that no noise moves.
    Count,
    /// It is too noisy to rule out a loss, so it decides only if it is worse.
    Secondary,
}

impl Kind {
    /// Of a figure that is judged by this rule in its row; `None` if it does not decide.
    pub(super) fn of(quantity: &Quantity, rule: Nature, is_exact: bool) -> Option<Self> {
        Some(match rule {
            Nature::Speed if quantity == Quantity::THROUGHPUT => Self::Throughput,
            Nature::Speed if quantity.is_capacity() => Self::Capacity,
            Nature::Speed if quantity.is_typical() => Self::Median,
            Nature::Speed | Nature::Wait | Nature::Failure => Self::Tail,
            Nature::Cost if is_exact => Self::Count,
            Nature::Detail => Self::Secondary,
            Nature::Cost | Nature::Context => return None,
        })
    }

    pub(crate) fn tolerance(self, chosen: Widening) -> Tolerance {
        let pair = |threshold, margin| Tolerance { threshold, margin };
        match self {
            // Runs of one program have differed by 11 %.
            Self::Throughput => pair(0.11, 0.2).with(chosen).of(Better::More),
            // The rates of a search are up to 16 % apart.
            Self::Capacity => pair(0.16, 0.4).widened(chosen).of(Better::More),
            Self::Median => pair(0.2, 0.5).widened(chosen),
            Self::Tail => pair(0.25, 1.0).widened(chosen),
            // Heartbeats and the edges of the window cause 1 %.
            Self::Count => pair(0.01, 0.01),
            Self::Secondary => pair(1.0, 1.0).widened(chosen),
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Throughput => "throughput",
            Self::Capacity => "capacity",
            Self::Median => "p50",
            Self::Tail => "p99, waits and failures",
            Self::Count => "counts",
            Self::Secondary => "secondary metrics",
        }
    }
}
