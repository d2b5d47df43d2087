//! When a system is normal again after a fault.

/// The first format in which a recovery waits for the backlog and for normal latency.
pub(crate) const FORMAT_WITH_BACKLOG: u32 = 13;
/// Share of the throughput before the first fault below which a slice counts as degraded.
pub const DEGRADED_SHARE: f64 = 0.5;
/// Share of that throughput from which a slice counts as normal.
pub const NORMAL_SHARE: f64 = 0.95;
/// Normal slices in a row that end the effects of a fault.
pub const NORMAL_SLICES: usize = 3;

/// How a slice compares with those before the first fault, from the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It is like them.
    Normal,
    /// A recovery cannot begin with it.
    Impaired,
    /// It also undoes a recovery.
    Degraded,
}

impl State {
    /// By its throughput, as a share of the usual one.
    pub fn of(share: f64) -> Self {
        match share {
            NORMAL_SHARE.. => Self::Normal,
            DEGRADED_SHARE.. => Self::Impaired,
            _ => Self::Degraded,
        }
    }
}

/// The slice with which a recovery begins, counted from that of the strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// The system is normal from this slice on.
    At(usize),
    /// The slices end too early. Further ones could show a recovery from this slice on.
    NotBefore(usize),
}

impl Recovery {
    /// `states` has each slice from the strike on.
    ///
    /// A recovery follows the last degraded slice. One such slice does not undo an earlier recovery, because
    /// any stall of the host can empty it. It counts only as a late effect of the fault: if it is the only
    /// degraded slice, and a recovery follows it.
    pub fn of(states: &[State]) -> Self {
        let after_all = Self::after_last_degraded(states);
        let Some(last) = last_degraded(states) else { return after_all };
        let earlier = &states[..last];
        let is_late_effect = last_degraded(earlier).is_none() && matches!(after_all, Self::At(_));
        match Self::after_last_degraded(earlier) {
            Self::At(slice) if !is_late_effect => Self::At(slice),
            _ => after_all,
        }
    }

    fn after_last_degraded(states: &[State]) -> Self {
        let from = last_degraded(states).map_or(0, |slice| slice + 1);
        let mut first = from;
        for (slice, state) in states.iter().enumerate().skip(from) {
            if *state != State::Normal {
                first = slice + 1;
            } else if slice + 1 - first == NORMAL_SLICES {
                return Self::At(first);
            }
        }
        Self::NotBefore(first)
    }
}

fn last_degraded(states: &[State]) -> Option<usize> {
    states.iter().rposition(|state| *state == State::Degraded)
}

#[cfg(test)]
mod tests {
    use super::Recovery::{At, NotBefore};
    use super::*;

    fn recovery(percents: &[u8]) -> Recovery {
        Recovery::of(&Vec::from_iter(percents.iter().map(|percent| State::of(f64::from(*percent) / 100.0))))
    }

    #[test]
    fn one_empty_slice_does_not_undo_a_recovery() {
        assert_eq!(recovery(&[0, 0, 250, 100, 100, 100, 0]), At(2));
        assert_eq!(recovery(&[0, 0, 250, 100, 100, 78, 0, 210]), At(2));
        assert_eq!(recovery(&[0, 0, 250, 100, 100, 0, 200, 100, 100]), At(2));
        assert_eq!(recovery(&[100, 100, 100, 0]), At(0), "the fault had no effect");
    }

    #[test]
    fn a_longer_or_repeated_relapse_undoes_a_recovery() {
        assert_eq!(recovery(&[0, 100, 100, 100, 0, 0]), NotBefore(6));
        assert_eq!(recovery(&[0, 100, 100, 100, 0, 0, 100, 100, 100]), At(6));
        assert_eq!(recovery(&[0, 100, 100, 100, 0, 100, 0]), NotBefore(7));
    }

    #[test]
    fn normal_slices_at_the_end_may_begin_a_recovery() {
        assert_eq!(recovery(&[0, 0, 0, 250, 100]), NotBefore(3));
        assert_eq!(recovery(&[0, 100, 60, 60]), NotBefore(4));
        assert_eq!(recovery(&[]), NotBefore(0));
    }
}
