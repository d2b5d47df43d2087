//! An interval that contains the true time, instead of a single estimate (Marzullo and Owicki, "Maintaining the Time in a
//! Distributed System", 1983).
//!
//! Times are nanoseconds on the common scale, in 64 bits that wrap. Two times are compared by their difference, which must be
//! less than 2⁶³ ns, 292 years.

/// An interval that contains the true time, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interval {
    /// Earliest possible true time, in nanoseconds on the common scale.
    pub earliest_ns: u64,
    /// Latest possible true time, in nanoseconds on the common scale.
    pub latest_ns: u64,
}

impl Interval {
    /// The interval of `half_ns` to either side of `middle_ns`.
    #[must_use]
    pub const fn around(middle_ns: u64, half_ns: u64) -> Self {
        Self { earliest_ns: middle_ns.wrapping_sub(half_ns), latest_ns: middle_ns.wrapping_add(half_ns) }
    }

    /// Distance between the ends.
    #[must_use]
    pub const fn width_ns(self) -> u64 {
        self.latest_ns.wrapping_sub(self.earliest_ns)
    }

    /// The best estimate of the true time: it has the smallest error in the worst case.
    #[must_use]
    pub const fn middle_ns(self) -> u64 {
        self.earliest_ns.wrapping_add(self.width_ns() / 2)
    }

    /// Maximum error of the middle.
    #[must_use]
    pub const fn half_ns(self) -> u64 {
        self.width_ns().div_ceil(2)
    }

    /// Whether `time_ns` may be the true time.
    #[must_use]
    pub const fn contains(self, time_ns: u64) -> bool {
        time_ns.wrapping_sub(self.earliest_ns) <= self.width_ns()
    }

    /// Maximum error of a clock that shows `reading_ns`.
    #[must_use]
    pub fn error_ns(self, reading_ns: u64) -> u64 {
        let to_ends = [self.earliest_ns, self.latest_ns].map(|end| difference_ns(end, reading_ns));
        to_ends[0].unsigned_abs().max(to_ends[1].unsigned_abs())
    }

    /// Whether an event at this time certainly happened after one at `other`, on any hosts. If two events may have happened in
    /// either order, neither is definitely after the other.
    #[must_use]
    pub(crate) const fn definitely_after(self, other: Self) -> bool {
        difference_ns(self.earliest_ns, other.latest_ns) > 0
    }

    /// The times that both intervals contain; `None` if there are none.
    #[must_use]
    pub const fn intersection(self, other: Self) -> Option<Self> {
        if !self.overlaps(other) {
            return None;
        }
        let begins_later = difference_ns(self.earliest_ns, other.earliest_ns) > 0;
        let ends_later = difference_ns(self.latest_ns, other.latest_ns) > 0;
        Some(Self {
            earliest_ns: if begins_later { self.earliest_ns } else { other.earliest_ns },
            latest_ns: if ends_later { other.latest_ns } else { self.latest_ns },
        })
    }

    /// Whether the intervals share a time.
    #[must_use]
    pub const fn overlaps(self, other: Self) -> bool {
        !self.definitely_after(other) && !other.definitely_after(self)
    }
}

/// `a − b`: how much later `a` is.
pub(crate) const fn difference_ns(a: u64, b: u64) -> i64 {
    a.wrapping_sub(b) as i64
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn results_do_not_depend_on_where_the_time_scale_wraps(start in any::<u64>(), half in 0_u64..1000, at in 0_u64..5000) {
            let (original, shifted) = (Interval::around(2000, half), Interval::around(start.wrapping_add(2000), half));
            let moved = start.wrapping_add(at);
            prop_assert_eq!(original.contains(at), shifted.contains(moved));
            prop_assert_eq!(original.contains(at), at.abs_diff(2000) <= half);
            prop_assert_eq!(original.error_ns(at), shifted.error_ns(moved));
            prop_assert_eq!(original.error_ns(at), at.abs_diff(2000) + half);
            let late = Interval::around(start.wrapping_add(at), 500);
            if let Some(both) = shifted.intersection(late) {
                prop_assert_eq!(late.intersection(shifted), Some(both));
                let begin = (2000 - half).max(at.saturating_sub(500));
                let end = (2000 + half).min(at + 500);
                prop_assert_eq!((both.earliest_ns, both.latest_ns), (start.wrapping_add(begin), start.wrapping_add(end)));
            }
            prop_assert_eq!((shifted.half_ns(), shifted.middle_ns()), (half, start.wrapping_add(2000)));
        }

        /// T8: the true order of two events is never contradicted.
        #[test]
        fn definitely_after_never_contradicts_the_true_order(
            first in any::<u64>(),
            gap in 0_u64..1000,
            errors in prop::array::uniform4(0_u64..800),
        ) {
            let second = first.wrapping_add(gap);
            let a = Interval { earliest_ns: first.wrapping_sub(errors[0]), latest_ns: first.wrapping_add(errors[1]) };
            let b = Interval { earliest_ns: second.wrapping_sub(errors[2]), latest_ns: second.wrapping_add(errors[3]) };
            prop_assert!(!a.definitely_after(b));
            prop_assert_eq!(b.definitely_after(a), gap > errors[1] + errors[2]);
            prop_assert_eq!(a.overlaps(b), gap <= errors[1] + errors[2]);
            prop_assert_eq!(a.intersection(b).is_some(), a.overlaps(b));
        }
    }
}
