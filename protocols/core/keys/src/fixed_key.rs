//! Verification with tables, for the few keys that sign every entry.
//!
//! A signature (R, s) of key A is valid if s is canonical, R is a point, and 8 (s B − k A − R) is the identity, where k = SHA-512(R ‖ A ‖
//! statement). These are the rules of ZIP 215, which `ed25519-zebra` follows too, so both agree on every input. Only the products are
//! computed differently: as sums of stored multiples, without any doubling. The time depends on s and k, which are public.

use std::sync::{LazyLock, OnceLock};

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_zebra::VerificationKey;
use sha2::{Digest as _, Sha512};

use crate::{Signature, Statement};

/// Bits of a scalar for each addition. A table then has 222 KiB; one more bit would almost double it, and save a seventh of the additions.
const DIGIT_BITS: usize = 6;
const RADIX: usize = 1 << DIGIT_BITS;
/// A canonical scalar has 253 bits, and signed digits can carry into one more.
const DIGITS: usize = 254_usize.div_ceil(DIGIT_BITS);

static BASE: LazyLock<Multiples> = LazyLock::new(|| Multiples::of(ED25519_BASEPOINT_POINT));

/// A public key whose table is computed for its first signature.
pub(crate) struct FixedKey {
    pub(crate) public: VerificationKey,
    negated: OnceLock<Multiples>,
}

impl FixedKey {
    pub(crate) const fn new(public: VerificationKey) -> Self {
        Self { public, negated: OnceLock::new() }
    }

    pub(crate) fn verify(&self, statement: &Statement, signature: &Signature) -> bool {
        let (signature, key) = (ed25519_zebra::Signature::from(signature.0), <[u8; 32]>::from(self.public));
        let Some(s) = Scalar::from_canonical_bytes(*signature.s_bytes()).into_option() else { return false };
        let Some(r) = CompressedEdwardsY(*signature.r_bytes()).decompress() else { return false };
        let k = Scalar::from_hash(
            Sha512::new().chain_update(signature.r_bytes()).chain_update(key).chain_update(statement.0),
        );
        let negated = self.negated.get_or_init(|| {
            Multiples::of(-CompressedEdwardsY(key).decompress().expect("a verification key is a point"))
        });
        (BASE.times(&s) + negated.times(&k) - r).is_small_order()
    }
}

/// Row i holds d · `RADIX`ⁱ times a point, for d from 0 to `RADIX` / 2.
struct Multiples(Vec<[EdwardsPoint; RADIX / 2 + 1]>);

impl Multiples {
    fn of(mut unit: EdwardsPoint) -> Self {
        let mut rows = vec![[EdwardsPoint::default(); RADIX / 2 + 1]; DIGITS];
        for row in &mut rows {
            for digit in 1..row.len() {
                row[digit] = row[digit - 1] + unit;
            }
            unit = row[RADIX / 2] + row[RADIX / 2];
        }
        Self(rows)
    }

    fn times(&self, scalar: &Scalar) -> EdwardsPoint {
        let byte = |at: usize| usize::from(scalar.as_bytes().get(at).copied().unwrap_or_default());
        let mut carries = false;
        // All terms are copied before the first is added, so that their cache misses overlap.
        let terms: [(bool, EdwardsPoint); DIGITS] = std::array::from_fn(|row| {
            let (at, shift) = (row * DIGIT_BITS / 8, row * DIGIT_BITS % 8);
            let digit = ((byte(at) | byte(at + 1) << 8) >> shift) % RADIX + usize::from(carries);
            carries = digit > RADIX / 2;
            (carries, self.0[row][if carries { RADIX - digit } else { digit }])
        });
        assert!(!carries, "the last digit of a canonical scalar does not carry");
        terms.iter().fold(
            EdwardsPoint::default(),
            |sum, (is_negative, term)| if *is_negative { sum - term } else { sum + term },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn products_from_the_table_equal_those_of_the_library() {
        let small = (0..2 * RADIX as u64).map(Scalar::from);
        let patterns = (0..=u8::MAX).map(|byte| Scalar::from_bytes_mod_order([byte; 32]));
        for scalar in small.chain(patterns).flat_map(|scalar| [scalar, -scalar]) {
            assert_eq!(BASE.times(&scalar), EdwardsPoint::mul_base(&scalar), "{scalar:?}");
        }
    }
}
