//! Values to write: each is unique and carries its id.
//!
//! ```text
//! value := id u64, mark u64 (as many of its bytes as fit), filler
//! ```
//!
//! The mark is a hash of the id. It distinguishes the generator's values from those of other clients. The filler is
//! incompressible: a slice of a random buffer, at an offset that depends on the id, so it costs one copy. A value is a function
//! of its id, so retries need no stored copy.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde::{Deserialize, Serialize};

/// Bytes of the smallest value: its id.
pub const VALUE_BYTES_MIN: u32 = 8;
/// Bytes of the largest value: the store's limit.
pub const VALUE_BYTES_MAX: u32 = qlab_kernel::command::VALUE_BYTES_MAX as u32;
const FILLER_OFFSETS: usize = 4096;

/// Sizes of values. Written and parsed as `256` (bytes) or `64-1024` (uniform, both ends included).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueSizes {
    bytes: RangeInclusive<u32>,
}

/// A value size that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "value size `{text}` is not BYTES or BYTES-BYTES, each from {VALUE_BYTES_MIN} (the value's id) to {VALUE_BYTES_MAX}"
)]
pub struct ValueSizesError {
    text: String,
}

impl ValueSizes {
    /// All values of `bytes` bytes, [`VALUE_BYTES_MIN`] to [`VALUE_BYTES_MAX`].
    pub fn fixed(bytes: u32) -> Result<Self, ValueSizesError> {
        Self::uniform(bytes..=bytes)
    }

    /// Bytes of the largest value.
    #[must_use]
    pub fn largest(&self) -> u32 {
        *self.bytes.end()
    }

    /// The mean of the bytes, rounded down.
    #[must_use]
    pub fn mean(&self) -> u32 {
        self.bytes.start().midpoint(*self.bytes.end())
    }

    /// Sizes drawn uniformly from `bytes`, which must lie within [`VALUE_BYTES_MIN`] to [`VALUE_BYTES_MAX`].
    pub fn uniform(bytes: RangeInclusive<u32>) -> Result<Self, ValueSizesError> {
        let sizes = Self { bytes };
        if sizes.bytes.is_empty()
            || *sizes.bytes.start() < VALUE_BYTES_MIN
            || *sizes.bytes.end() > VALUE_BYTES_MAX
        {
            return Err(ValueSizesError { text: sizes.to_string() });
        }
        Ok(sizes)
    }
}

impl FromStr for ValueSizes {
    type Err = ValueSizesError;

    fn from_str(text: &str) -> Result<Self, ValueSizesError> {
        let (low, high) = text.split_once('-').unwrap_or((text, text));
        match (low.parse(), high.parse()) {
            (Ok(low), Ok(high)) => Self::uniform(low..=high),
            _ => Err(ValueSizesError { text: text.to_owned() }),
        }
    }
}

impl fmt::Display for ValueSizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (low, high) = (self.bytes.start(), self.bytes.end());
        if low == high { write!(f, "{low}") } else { write!(f, "{low}-{high}") }
    }
}

/// Writes values.
#[derive(Debug)]
pub struct Values {
    sizes: ValueSizes,
    filler: Vec<u8>,
}

impl Values {
    /// Values of these sizes with filler from `seed`.
    #[must_use]
    pub fn new(sizes: ValueSizes, seed: u64) -> Self {
        let mut filler = vec![0; *sizes.bytes.end() as usize + FILLER_OFFSETS];
        Pcg64Mcg::seed_from_u64(seed).fill_bytes(&mut filler);
        Self { sizes, filler }
    }

    /// Bytes of the value with this id.
    #[must_use]
    pub fn len(&self, id: u64) -> usize {
        let (low, high) = (*self.sizes.bytes.start(), *self.sizes.bytes.end());
        let spread = u64::from(high - low) + 1;
        // The upper half of the hash: its lower bits choose the filler.
        (u64::from(low) + (mixed(id) >> 32) % spread) as usize
    }

    /// Appends the value with this id.
    pub fn write(&self, id: u64, into: &mut Vec<u8>) {
        into.extend_from_slice(&id.to_le_bytes());
        into.extend_from_slice(&mixed(id).to_le_bytes()[..(self.len(id) - 8).min(8)]);
        into.extend_from_slice(self.filler(id));
    }

    /// The id of a value that was read; `None` unless its length and every byte are those that were written.
    #[must_use]
    pub fn id(&self, value: &[u8]) -> Option<u64> {
        value_id(value).filter(|id| value.len() == self.len(*id) && value.ends_with(self.filler(*id)))
    }

    fn filler(&self, id: u64) -> &[u8] {
        &self.filler[mixed(id) as usize % FILLER_OFFSETS..][..self.len(id).saturating_sub(16)]
    }
}

/// The id of a value with a matching mark. [`Values::id`] also checks the rest.
#[must_use]
pub fn value_id(value: &[u8]) -> Option<u64> {
    let (id, rest) = value.split_first_chunk::<8>()?;
    let id = u64::from_le_bytes(*id);
    let marked = rest.len().min(8);
    (rest[..marked] == mixed(id).to_le_bytes()[..marked]).then_some(id)
}

/// The seed of one of a run's independent random generators.
pub(crate) const fn stream_seed(seed: u64, stream: u64) -> u64 {
    mixed(mixed(seed) ^ stream)
}

/// A bijective hash (the finalizer of `splitmix64`, Steele, Lea and Flood, OOPSLA 2014).
pub(crate) const fn mixed(id: u64) -> u64 {
    let id = id.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let id = (id ^ (id >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let id = (id ^ (id >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    id ^ (id >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn sizes_are_parsed_and_errors_name_the_limits() {
        for text in ["8", "256", "64-1024"] {
            assert_eq!(text.parse::<ValueSizes>().unwrap().to_string(), text);
        }
        for bad in ["", "7", "64-8", "300000", "x"] {
            let message = bad.parse::<ValueSizes>().unwrap_err().to_string();
            assert!(message.contains(&format!("`{bad}`")) && message.contains("from 8"), "{message}");
        }
    }

    #[test]
    fn sizes_fill_their_range() {
        let values = Values::new("64-127".parse().unwrap(), 7);
        let mean = (0..10_000).map(|id| values.len(id)).sum::<usize>() as f64 / 10_000.0;
        assert!((94.0..97.0).contains(&mean), "{mean}");
    }

    proptest! {
        #[test]
        fn a_value_contains_its_id_and_has_the_expected_size(id: u64, low in VALUE_BYTES_MIN..600, more in 0_u32..600) {
            let values = Values::new(ValueSizes::uniform(low..=low + more).unwrap(), 7);
            let mut bytes = Vec::new();
            values.write(id, &mut bytes);
            prop_assert_eq!(bytes.len(), values.len(id));
            prop_assert!((low as usize..=(low + more) as usize).contains(&bytes.len()));
            prop_assert_eq!(values.id(&bytes), Some(id));
        }

        #[test]
        fn a_changed_shortened_or_extended_value_has_no_id(id: u64, at in 0_usize..100, flip in 1_u8..) {
            let (values, mut bytes) = (Values::new(ValueSizes::fixed(100).unwrap(), 7), Vec::new());
            values.write(id, &mut bytes);
            prop_assert_eq!(values.id(&bytes[..at]), None);
            prop_assert_eq!(values.id(&[&bytes[..], &bytes[at..]].concat()), None);
            bytes[at] ^= flip;
            prop_assert_eq!(values.id(&bytes), None);
        }
    }
}
