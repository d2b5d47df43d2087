//! Which operation arrives: reads, writes and read-modify-writes by their shares.

use std::fmt;
use std::str::FromStr;

use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

/// Class of an operation as its caller sees it; each class has its own histograms.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    strum::EnumIter,
    strum::IntoStaticStr,
    strum::EnumCount,
    strum::VariantArray,
)]
#[repr(u8)]
#[strum(serialize_all = "lowercase")]
pub enum Class {
    /// Reads a key.
    Read,
    /// Puts a new value under a key.
    Write,
    /// Reads a key, then replaces what it read by compare-and-set: two commands, one wait.
    #[strum(serialize = "rmw")]
    ReadModifyWrite,
    /// Acquires a lock and releases it: two commands one after the other, one wait.
    Lock,
}

impl Class {
    /// Name in tables and files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether it changes its key.
    #[must_use]
    pub const fn writes(self) -> bool {
        !matches!(self, Self::Read)
    }
}

/// Shares of the classes; operations that are neither reads nor read-modify-writes are writes.
///
/// Parsed from a read fraction (`0.5`) or a YCSB preset: `a` (half reads, half writes), `b` (95 % reads), `c`
/// (reads only), `d` (95 % reads, 5 % inserts), `f` (half reads, half read-modify-writes).
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mix {
    read_fraction: f64,
    modify_fraction: f64,
    /// Share of the operations that write a new key.
    #[serde(default)]
    insert_fraction: f64,
    /// Share of the operations that delete their key. They are measured as writes.
    #[serde(default)]
    delete_fraction: f64,
}

/// A mix that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("mix `{text}` is not one of a, b, c, d, f (YCSB) or a read fraction from 0 to 1")]
pub struct MixError {
    text: String,
}

impl Mix {
    /// A mix with this share of reads, writes otherwise; `None` unless the share lies in 0 to 1.
    #[must_use]
    pub fn reads(read_fraction: f64) -> Option<Self> {
        Self::of(read_fraction, 0.0, 0.0)
    }

    /// A mix with these shares of reads, read-modify-writes and inserts; `None` if one is negative or their sum exceeds 1.
    #[must_use]
    pub fn of(read_fraction: f64, modify_fraction: f64, insert_fraction: f64) -> Option<Self> {
        let shares = [read_fraction, modify_fraction, insert_fraction];
        // The sum of shares that were divided by their total may be rounded up.
        let fit =
            shares.iter().all(|share| (0.0..=1.0).contains(share)) && shares.iter().sum::<f64>() < 1.0 + 1e-9;
        fit.then_some(Self { read_fraction, modify_fraction, insert_fraction, delete_fraction: 0.0 })
    }

    /// The same with this share of all operations as deletions, in place of writes; `None` if there are fewer writes, or inserts.
    #[must_use]
    pub fn with_deletions(self, delete_fraction: f64) -> Option<Self> {
        let fit = Self::of(self.read_fraction, self.modify_fraction, delete_fraction).is_some();
        (fit && self.insert_fraction == 0.0).then_some(Self { delete_fraction, ..self })
    }

    /// The same with this share of read-modify-writes, for which writes make room; `None` if they cannot.
    #[must_use]
    pub fn with_modifications(self, modify_fraction: f64) -> Option<Self> {
        let others =
            Self::of(self.read_fraction, modify_fraction, self.insert_fraction + self.delete_fraction);
        others.map(|_| Self { modify_fraction, ..self })
    }

    /// Share of deletions.
    #[must_use]
    pub const fn delete_fraction(self) -> f64 {
        self.delete_fraction
    }

    /// The share of deletions among the operations of the class [`Class::Write`].
    pub(crate) fn deletions_of_writes(self) -> f64 {
        let writes = 1.0 - self.read_fraction - self.modify_fraction;
        self.delete_fraction / writes.max(f64::MIN_POSITIVE)
    }

    /// The YCSB workload of this letter (Cooper et al., SoCC 2010, Table 2); `None` for `e`, which scans, and others.
    #[must_use]
    pub fn ycsb(letter: char) -> Option<Self> {
        match letter {
            'a' => Self::reads(0.5),
            'b' => Self::reads(0.95),
            'c' => Self::reads(1.0),
            'd' => Self::of(0.95, 0.0, 0.05),
            'f' => Self::of(0.5, 0.5, 0.0),
            _ => None,
        }
    }

    /// Share of reads.
    #[must_use]
    pub const fn read_fraction(self) -> f64 {
        self.read_fraction
    }

    /// Share of read-modify-writes.
    #[must_use]
    pub const fn modify_fraction(self) -> f64 {
        self.modify_fraction
    }

    /// Share of the operations that write a new key.
    #[must_use]
    pub const fn insert_fraction(self) -> f64 {
        self.insert_fraction
    }

    /// Draws the next operation's class.
    pub fn draw(self, rng: &mut impl Rng) -> Class {
        self.draw_with_insert(rng).0
    }

    /// The same, and whether the operation is an insert.
    pub(crate) fn draw_with_insert(self, rng: &mut impl Rng) -> (Class, bool) {
        let (chance, before_writes) = (rng.random::<f64>(), self.read_fraction + self.modify_fraction);
        if chance < self.read_fraction {
            (Class::Read, false)
        } else if chance < before_writes {
            (Class::ReadModifyWrite, false)
        } else {
            (Class::Write, chance < before_writes + self.insert_fraction)
        }
    }
}

impl FromStr for Mix {
    type Err = MixError;

    fn from_str(text: &str) -> Result<Self, MixError> {
        let mut letters = text.chars();
        let preset = match (letters.next(), letters.next()) {
            (Some(letter), None) => Self::ycsb(letter),
            _ => None,
        };
        let mix = preset.or_else(|| text.parse().ok().and_then(Self::reads));
        mix.ok_or_else(|| MixError { text: text.to_owned() })
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { read_fraction, modify_fraction, insert_fraction, delete_fraction } = self;
        match ['d', 'f'].into_iter().find(|letter| Self::ycsb(*letter) == Some(*self)) {
            Some(letter) => write!(f, "{letter}"),
            None if *delete_fraction > 0.0 => write!(
                f,
                "{read_fraction} reads, {modify_fraction} read-modify-writes, {delete_fraction} deletions"
            ),
            None if modify_fraction + insert_fraction == 0.0 => write!(f, "{read_fraction}"),
            None => write!(
                f,
                "{read_fraction} reads, {modify_fraction} read-modify-writes, {insert_fraction} inserts"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    fn shares(mix: Mix) -> [f64; 3] {
        const DRAWS: u32 = 100_000;
        let mut rng = Pcg64Mcg::seed_from_u64(7);
        let mut counts = [0_u32; 3];
        for _ in 0..DRAWS {
            counts[mix.draw(&mut rng) as usize] += 1;
        }
        counts.map(|count| f64::from(count) / f64::from(DRAWS))
    }

    #[test]
    fn drawn_shares_match_the_mix() {
        for (text, expected) in [
            ("a", [0.5, 0.5, 0.0]),
            ("b", [0.95, 0.05, 0.0]),
            ("c", [1.0, 0.0, 0.0]),
            ("d", [0.95, 0.05, 0.0]),
            ("f", [0.5, 0.0, 0.5]),
            ("0.25", [0.25, 0.75, 0.0]),
            ("0", [0.0, 1.0, 0.0]),
        ] {
            let mix: Mix = text.parse().unwrap();
            let found = shares(mix);
            assert!(found.iter().zip(expected).all(|(f, e)| (f - e).abs() < 0.01), "{text}: {found:?}");
            assert_eq!(mix.to_string().parse(), Ok(mix));
        }
    }

    #[test]
    fn errors_name_the_text_and_the_valid_forms() {
        for bad in ["", "e", "aa", "1.5", "-0.1", "nan"] {
            let message = bad.parse::<Mix>().unwrap_err().to_string();
            assert!(message.contains(&format!("`{bad}`")) && message.contains("read fraction"), "{message}");
        }
    }
}
