//! Values to write: each is unique and carries its id.
//!
//! ```text
//! value := id u64, mark u64 (as many of its bytes as fit), filler
//! ```
//!
//! The mark is a hash of the id. It distinguishes the generator's values from those of other clients. The filler is
//! incompressible: a slice of a random buffer, at an offset that depends on the id, so it costs one copy. A value is a function
//! of its id, so retries need no stored copy.

use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;

use crate::seeds::mixed;
use crate::sizes::ValueSizes;

const FILLER_OFFSETS: usize = 4096;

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
        let mut filler = vec![0; sizes.largest() as usize + FILLER_OFFSETS];
        Pcg64Mcg::seed_from_u64(seed).fill_bytes(&mut filler);
        Self { sizes, filler }
    }

    pub(crate) const fn sizes(&self) -> &ValueSizes {
        &self.sizes
    }

    /// Bytes of the value with this id.
    #[must_use]
    pub fn len(&self, id: u64) -> usize {
        self.sizes.bytes_of(id)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sizes::VALUE_BYTES_MIN;
    use proptest::prelude::*;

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
