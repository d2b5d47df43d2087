//! The sizes of values: one size, a range, or a mix of these.
//!
//! The id of a value decides its size. So every share holds for the writes and for the stored values, however keys are chosen.

use std::fmt;
use std::ops::RangeInclusive;

use qlab_input::written_number;
use serde::{Deserialize, Serialize};

use crate::seeds::mixed;

/// Bytes of the smallest value: its id.
pub const VALUE_BYTES_MIN: u32 = 8;
/// Bytes of the largest value: the store's limit.
pub const VALUE_BYTES_MAX: u32 = qlab_kernel::command::VALUE_BYTES_MAX as u32;
/// Most parts of a mix. Each has a histogram, and two columns in tables.
pub const PARTS_MAX: usize = 8;
/// The share of all values.
pub const ALL_PPM: u32 = 1_000_000;

/// 0.618…, in units of 2⁻⁶⁴.
const GOLDEN_FRACTION: u64 = 0x9E37_79B9_7F4A_7C15;

/// Sizes of values. Written as `256` (bytes), `64-1024` (uniform, both ends included) or `200:99%+50000` (a mix).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueSizes {
    /// From the smallest values to the largest.
    parts: Vec<Part>,
    /// The ids up to this one are those of the first value of each key.
    keys: u32,
}

/// Some of the values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// Their sizes, which are equally likely.
    pub bytes: RangeInclusive<u32>,
    /// Their share, in parts per million.
    pub ppm: u32,
}

/// Why there are no such sizes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum ValueSizesError {
    #[error("a value has {VALUE_BYTES_MIN} bytes (its id) to {VALUE_BYTES_MAX}")]
    OutOfBounds,
    #[error("it is no range: write the smaller size first")]
    Reversed,
    #[error("a mix has at most {PARTS_MAX} sizes")]
    TooMany,
    #[error("two of its parts have a size in common")]
    Overlap,
    #[error("each share must be at least 0.0001%, and together they must be 100%")]
    Shares,
}

impl ValueSizes {
    /// All values of `bytes` bytes.
    pub fn fixed(bytes: u32) -> Result<Self, ValueSizesError> {
        Self::uniform(bytes..=bytes)
    }

    /// Sizes drawn uniformly from `bytes`.
    pub fn uniform(bytes: RangeInclusive<u32>) -> Result<Self, ValueSizesError> {
        Self::mix(vec![Part { bytes, ppm: ALL_PPM }])
    }

    /// The parts may be in any order.
    pub fn mix(mut parts: Vec<Part>) -> Result<Self, ValueSizesError> {
        if parts.len() > PARTS_MAX {
            return Err(ValueSizesError::TooMany);
        }
        parts.sort_by_key(|part| *part.bytes.start());
        for Part { bytes, .. } in &parts {
            if bytes.is_empty() {
                return Err(ValueSizesError::Reversed);
            }
            if *bytes.start() < VALUE_BYTES_MIN || *bytes.end() > VALUE_BYTES_MAX {
                return Err(ValueSizesError::OutOfBounds);
            }
        }
        if parts.windows(2).any(|pair| pair[0].bytes.end() >= pair[1].bytes.start()) {
            return Err(ValueSizesError::Overlap);
        }
        let all_ppm: u64 = parts.iter().map(|part| u64::from(part.ppm)).sum();
        if all_ppm != u64::from(ALL_PPM) || parts.iter().any(|part| part.ppm == 0) {
            return Err(ValueSizesError::Shares);
        }
        Ok(Self { parts, keys: 0 })
    }

    /// For a load on so many keys. Their first values then have the shares almost exactly: drawn at random, a few keys could
    /// lack a rare size, and a load of reads would never meet it.
    #[must_use]
    pub(crate) fn for_keys(self, keys: u32) -> Self {
        Self { keys, ..self }
    }

    /// From the smallest values to the largest.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Whether it has several parts.
    #[must_use]
    pub const fn is_mix(&self) -> bool {
        self.parts.len() > 1
    }

    /// Bytes of the largest value.
    #[must_use]
    pub fn largest(&self) -> u32 {
        *self.parts[self.parts.len() - 1].bytes.end()
    }

    /// The mean of the bytes, rounded down.
    #[must_use]
    pub fn mean(&self) -> u32 {
        self.weighted(|bytes| bytes.start().midpoint(*bytes.end()))
    }

    /// The bytes that a budget counts for each of many values: the largest size of each part, by its share.
    #[must_use]
    pub fn budgeted(&self) -> u32 {
        self.weighted(|bytes| *bytes.end())
    }

    fn weighted(&self, of: fn(&RangeInclusive<u32>) -> u32) -> u32 {
        let sum: u64 = self.parts.iter().map(|part| u64::from(of(&part.bytes)) * u64::from(part.ppm)).sum();
        (sum / u64::from(ALL_PPM)) as u32
    }

    /// The place of the part that has the value with this id.
    #[must_use]
    pub fn part_of(&self, id: u64) -> usize {
        if !self.is_mix() {
            return 0;
        }
        // Multiples of the golden ratio are spread evenly. A single hash chooses the size within the part, and the filler.
        let fraction =
            if id <= self.keys.into() { id.wrapping_mul(GOLDEN_FRACTION) } else { mixed(mixed(id)) };
        let mut ppm = (((fraction >> 32) * u64::from(ALL_PPM)) >> 32) as u32;
        let mut place = 0;
        while ppm >= self.parts[place].ppm {
            ppm -= self.parts[place].ppm;
            place += 1;
        }
        place
    }

    /// Bytes of the value with this id.
    pub(crate) fn bytes_of(&self, id: u64) -> usize {
        let bytes = &self.parts[self.part_of(id)].bytes;
        let spread = u64::from(bytes.end() - bytes.start()) + 1;
        // The upper half of the hash: its lower bits choose the filler.
        (u64::from(*bytes.start()) + (mixed(id) >> 32) % spread) as usize
    }
}

/// The last part has no share: it takes the rest.
impl fmt::Display for ValueSizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, Part { bytes, ppm }) in self.parts.iter().enumerate() {
            write!(f, "{}", bytes.start())?;
            if bytes.start() < bytes.end() {
                write!(f, "-{}", bytes.end())?;
            }
            if place + 1 < self.parts.len() {
                write!(f, ":{}%+", written_number(f64::from(*ppm) / 1e4))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mix<const N: usize>(parts: [(RangeInclusive<u32>, u32); N]) -> Result<ValueSizes, ValueSizesError> {
        ValueSizes::mix(parts.map(|(bytes, percent)| Part { bytes, ppm: 10_000 * percent }).into())
    }

    #[test]
    fn sizes_fill_their_range() {
        let sizes = ValueSizes::uniform(64..=127).unwrap();
        let mean = (0..10_000).map(|id| sizes.bytes_of(id)).sum::<usize>() as f64 / 10_000.0;
        assert!((94.0..97.0).contains(&mean), "{mean}");
    }

    #[test]
    fn each_part_of_a_mix_has_its_share_of_the_ids_and_its_own_sizes() {
        let sizes = mix([(50_000..=50_000, 1), (200..=200, 90), (1_000..=3_000, 9)]).unwrap();
        assert_eq!(sizes.to_string(), "200:90%+1000-3000:9%+50000");
        assert_eq!((sizes.mean(), sizes.budgeted(), sizes.largest()), (860, 950, 50_000));
        let mut counts = [0_u32; 3];
        // A generator takes every n-th id.
        for id in (0..400_000).step_by(4) {
            counts[sizes.part_of(id)] += 1;
            assert!(sizes.parts()[sizes.part_of(id)].bytes.contains(&(sizes.bytes_of(id) as u32)));
        }
        for (count, expected) in counts.into_iter().zip([90_000, 9_000, 1_000]) {
            assert!(count.abs_diff(expected) < 4 * expected.isqrt(), "{counts:?}");
        }
    }

    #[test]
    fn even_few_keys_begin_with_the_shares_of_the_mix() {
        for keys in [100, 200, 1_000, 10_000] {
            let sizes = mix([(200..=200, 99), (50_000..=50_000, 1)]).unwrap().for_keys(keys);
            let large: usize = (1..=keys.into()).map(|id| sizes.part_of(id)).sum();
            assert!(large > 0 && large.abs_diff(keys as usize / 100) <= 2, "{large} of {keys}");
        }
    }

    #[test]
    fn impossible_sizes_are_refused() {
        assert_eq!(ValueSizes::fixed(7), Err(ValueSizesError::OutOfBounds));
        assert_eq!(ValueSizes::fixed(300_000), Err(ValueSizesError::OutOfBounds));
        assert_eq!(mix([(8..=100, 50), (100..=100, 50)]), Err(ValueSizesError::Overlap));
        assert_eq!(mix([(8..=8, 50), (9..=9, 49)]), Err(ValueSizesError::Shares));
        assert_eq!(mix([(8..=8, 100), (9..=9, 0)]), Err(ValueSizesError::Shares));
        assert_eq!(mix([]), Err(ValueSizesError::Shares));
    }
}
