//! Distributions of keys.
//!
//! Keys are numbers below the key count. Skewed distributions draw a *rank*. Ranks are then spread over the key space, so that
//! hot keys are not neighbours in an ordered store.

mod scrambled;

use std::fmt;
use std::str::FromStr;

use rand::{Rng, RngExt};
use rand_distr::{Distribution, Zipf};
use serde::{Deserialize, Serialize};

use self::scrambled::Scrambled;

/// Highest number of keys of a run.
pub const KEYS_MAX: u32 = 1 << 31;
/// The skew of YCSB, which is the default of `latest`.
pub const YCSB_SKEW: f64 = 0.99;
/// The largest skew: beyond it nearly every draw is the same key.
pub const SKEW_MAX: f64 = 10.0;
/// A prime above [`KEYS_MAX`], so that multiplying by it permutes the keys, whatever their count.
const SPREAD: u64 = 2_654_435_761;

/// How keys are chosen. Written and parsed as `uniform`, `zipf:0.99`, `zipfian`, `latest`, `latest:0.8`, `hotspot:0.2:0.8`,
/// `conflict:2%` and `fresh`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum KeyDistribution {
    /// Every key with the same probability.
    Uniform,
    /// The k-th hottest key has weight 1/k^skew; the hot keys are spread over the key space.
    Zipf {
        /// From 0 (uniform) to [`SKEW_MAX`].
        skew: f64,
    },
    /// What YCSB calls `zipfian`: ten billion ranks with the weights of `zipf:0.99`, hashed onto the keys, including inserted ones.
    Zipfian,
    /// Writes go around the key space in order; reads prefer the key written last, with zipf weights. In a mix with inserts, all other
    /// operations prefer the key inserted last.
    Latest {
        /// From 0 (uniform) to [`SKEW_MAX`].
        skew: f64,
    },
    /// Each write takes the next key, which has not been written before, without end. Reads choose among the keys written last,
    /// as many as there are keys. For registers that are written once.
    Fresh,
    /// A share of the operations goes to a share of the keys, and the others go to the other keys. The number of hot keys is rounded
    /// down, but at least one key is hot and at least one is not.
    Hotspot {
        /// Share of the keys that are hot, 0 to 1.
        keys: f64,
        /// Share of the operations that go to them, 0 to 1.
        operations: f64,
    },
    /// A share of the operations goes to key 0. A [`Tape`](crate::tape::Tape) gives the other operations the other keys in turn.
    Conflict {
        /// Share of the operations that go to key 0, 0 to 1.
        operations: f64,
    },
}

impl KeyDistribution {
    /// The share of the operations that go to key 0, if it is `conflict`.
    #[must_use]
    pub const fn conflict_share(self) -> Option<f64> {
        if let Self::Conflict { operations } = self { Some(operations) } else { None }
    }

    /// Checks that there are enough keys for so many generators.
    ///
    /// # Errors
    /// If `conflict` leaves a generator without a key of its own.
    pub fn check_keys(self, keys: u32, generators: u32) -> Result<(), String> {
        if keys <= generators && self.conflict_share().is_some_and(|share| share < 1.0) {
            return Err(format!(
                "keys is {keys}, but {self} needs one key for conflicts and at least one for each load generator: set more keys"
            ));
        }
        Ok(())
    }

    /// The number of hot keys among `keys`; `None` if it is no hotspot, or one that cannot or need not set any keys apart.
    #[must_use]
    pub fn hot_keys(self, keys: u32) -> Option<u32> {
        let Self::Hotspot { keys: share, operations } = self else { return None };
        let is_all_or_nothing = share == operations && (share == 0.0 || share == 1.0);
        (keys > 1 && !is_all_or_nothing).then(|| ((f64::from(keys) * share) as u32).clamp(1, keys - 1))
    }
}

/// A key distribution that cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "key distribution `{text}` is not one of uniform, fresh, zipfian, zipf:S, latest, latest:S (S the skew, 0 to {SKEW_MAX}), hotspot:KEYS:OPERATIONS (two shares, 0 to 1), conflict:SHARE (0% to 100%)"
)]
pub struct KeyDistributionError {
    text: String,
}

impl FromStr for KeyDistribution {
    type Err = KeyDistributionError;

    fn from_str(text: &str) -> Result<Self, KeyDistributionError> {
        let parsed = match text.split_once(':') {
            None if text == "uniform" => Some(Self::Uniform),
            None if text == "fresh" => Some(Self::Fresh),
            None if text == "zipfian" => Some(Self::Zipfian),
            None if text == "latest" => Some(Self::Latest { skew: YCSB_SKEW }),
            Some(("zipf", text)) => up_to(SKEW_MAX, text).map(|skew| Self::Zipf { skew }),
            Some(("latest", text)) => up_to(SKEW_MAX, text).map(|skew| Self::Latest { skew }),
            Some(("hotspot", shares)) => shares.split_once(':').and_then(|(keys, operations)| {
                Some(Self::Hotspot { keys: up_to(1.0, keys)?, operations: up_to(1.0, operations)? })
            }),
            Some(("conflict", share)) => share
                .strip_suffix('%')
                .map_or_else(|| up_to(1.0, share), |percent| Some(up_to(100.0, percent)? / 100.0))
                .map(|operations| Self::Conflict { operations }),
            _ => None,
        };
        parsed.ok_or_else(|| KeyDistributionError { text: text.to_owned() })
    }
}

fn up_to(max: f64, text: &str) -> Option<f64> {
    text.parse().ok().filter(|number| (0.0..=max).contains(number))
}

impl fmt::Display for KeyDistribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Uniform => write!(f, "uniform"),
            Self::Fresh => write!(f, "fresh"),
            // Without rounding, 0.07 would be 7.000000000000001%.
            Self::Conflict { operations } => write!(f, "conflict:{}%", (operations * 1e12).round() / 1e10),
            Self::Hotspot { keys, operations } => write!(f, "hotspot:{keys}:{operations}"),
            Self::Zipfian => write!(f, "zipfian"),
            Self::Zipf { skew } => write!(f, "zipf:{skew}"),
            Self::Latest { skew: YCSB_SKEW } => write!(f, "latest"),
            Self::Latest { skew } => write!(f, "latest:{skew}"),
        }
    }
}

/// Draws keys.
#[derive(Debug)]
pub(crate) struct KeySampler {
    keys: u32,
    ranks: Option<Zipf<f64>>,
    /// For `zipfian`.
    scrambled: Option<Scrambled>,
    /// The key written last, for `latest`.
    cursor: Option<u32>,
    /// Keys written so far, for `fresh`.
    written: Option<u32>,
    /// The number of hot keys and their share of the operations, for `hotspot` and `conflict`.
    hot: Option<(u32, f64)>,
    /// Keys inserted so far. They follow the others.
    inserted: u32,
}

impl KeySampler {
    /// Draws among `keys` keys, 1 to [`KEYS_MAX`].
    ///
    /// # Panics
    /// If `keys` or the skew are out of their ranges.
    #[must_use]
    pub(crate) fn new(distribution: KeyDistribution, keys: u32) -> Self {
        assert!((1..=KEYS_MAX).contains(&keys), "{keys} keys: 1 to {KEYS_MAX} are possible");
        let zipf = |skew| {
            Some(Zipf::new(f64::from(keys), skew).expect("the skew is not negative, and there is a key"))
        };
        let uniform =
            Self { keys, ranks: None, scrambled: None, cursor: None, written: None, hot: None, inserted: 0 };
        match distribution {
            KeyDistribution::Uniform => uniform,
            KeyDistribution::Fresh => Self { written: Some(0), ..uniform },
            KeyDistribution::Zipfian => Self { scrambled: Some(Scrambled::new()), ..uniform },
            KeyDistribution::Zipf { skew } => Self { ranks: zipf(skew), ..uniform },
            KeyDistribution::Latest { skew } => Self { ranks: zipf(skew), cursor: Some(keys - 1), ..uniform },
            KeyDistribution::Hotspot { operations, .. } => {
                Self { hot: distribution.hot_keys(keys).zip(Some(operations)), ..uniform }
            }
            KeyDistribution::Conflict { operations } => {
                Self { hot: (keys > 1).then_some((1, operations)), ..uniform }
            }
        }
    }

    /// Number of keys that the writes so far have used up: by inserts, or because each write takes a fresh key.
    #[must_use]
    pub(crate) const fn used_up(&self) -> u32 {
        match self.written {
            Some(written) => written,
            None => self.inserted,
        }
    }

    /// The lowest key that is replaced by a newer one when keys are used up.
    pub(crate) const fn first_moving(&self) -> u32 {
        if self.written.is_some() || self.cursor.is_some() { 0 } else { self.keys }
    }

    /// The next key in a mix with inserts.
    pub(crate) fn draw_growing(&mut self, writes: bool, is_insert: bool, rng: &mut impl Rng) -> u32 {
        self.inserted += u32::from(is_insert);
        let newest = self.keys + self.inserted - 1;
        match (self.cursor, &self.ranks) {
            _ if is_insert && self.written.is_none() => newest,
            (Some(_), Some(ranks)) => newest - rank(ranks, self.keys, rng),
            _ => self.draw(writes, rng),
        }
    }

    /// The next key, for an operation that writes or only reads.
    pub(crate) fn draw(&mut self, writes: bool, rng: &mut impl Rng) -> u32 {
        if let Some(scrambled) = &self.scrambled {
            return scrambled.draw(self.keys, self.inserted, rng);
        }
        if let Some(written) = &mut self.written {
            if writes {
                *written += 1;
                return *written - 1;
            }
            let recent = (*written).clamp(1, self.keys);
            return (*written).max(1) - 1 - rng.random_range(0..recent);
        }
        match (&mut self.cursor, &self.ranks) {
            (Some(cursor), _) if writes => {
                *cursor = (*cursor + 1) % self.keys;
                *cursor
            }
            (Some(cursor), Some(ranks)) => (*cursor + self.keys - rank(ranks, self.keys, rng)) % self.keys,
            (None, Some(ranks)) => spread(rank(ranks, self.keys, rng), self.keys),
            (_, None) => match self.hot {
                Some((hot, share)) if rng.random_bool(share) => rng.random_range(0..hot),
                Some((hot, _)) => rng.random_range(hot..self.keys),
                None => rng.random_range(0..self.keys),
            },
        }
    }
}

/// A rank below `keys`; rank 0 is the most likely.
fn rank(ranks: &Zipf<f64>, keys: u32, rng: &mut impl Rng) -> u32 {
    // The sampler returns 1 to `keys` as a float; rounding must not exceed that range.
    (ranks.sample(rng) as u32).clamp(1, keys) - 1
}

fn spread(rank: u32, keys: u32) -> u32 {
    ((u64::from(rank) * SPREAD) % u64::from(keys)) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    fn frequencies(distribution: KeyDistribution, keys: u32, draws: u32) -> Vec<u32> {
        let mut sampler = KeySampler::new(distribution, keys);
        let mut rng = Pcg64Mcg::seed_from_u64(7);
        let mut counts = vec![0; keys as usize];
        for _ in 0..draws {
            counts[sampler.draw(false, &mut rng) as usize] += 1;
        }
        counts
    }

    #[test]
    fn zipf_frequencies_match_the_distribution() {
        const DRAWS: u32 = 400_000;
        let mut counts = frequencies(KeyDistribution::Zipf { skew: 0.99 }, 1000, DRAWS);
        counts.sort_unstable_by(|a, b| b.cmp(a));
        let harmonic: f64 = (1..=1000).map(|k| f64::from(k).powf(-0.99)).sum();
        for k in [1_u32, 2, 5, 20] {
            let expected = f64::from(DRAWS) * f64::from(k).powf(-0.99) / harmonic;
            let found = f64::from(counts[k as usize - 1]);
            assert!((found / expected - 1.0).abs() < 0.05, "rank {k}: {found} instead of {expected}");
        }
    }

    #[test]
    fn the_hottest_keys_of_zipfian_get_the_shares_that_they_get_in_ycsb() {
        let mut counts = frequencies("zipfian".parse().unwrap(), 1000, 400_000);
        counts.sort_unstable_by(|a, b| b.cmp(a));
        for (hottest, expected) in [(1, 0.039), (10, 0.126), (100, 0.291)] {
            let share = f64::from(counts[..hottest].iter().sum::<u32>()) / 400_000.0;
            assert!((share / expected - 1.0).abs() < 0.04, "the hottest {hottest} get {share}");
        }
    }

    #[test]
    fn reads_reach_inserted_keys_with_zipfian_and_not_with_zipf() {
        for (text, expected) in [("zipfian", 4_000..6_000), ("zipf:0.99", 0..1)] {
            let (mut sampler, mut rng) =
                (KeySampler::new(text.parse().unwrap(), 1000), Pcg64Mcg::seed_from_u64(7));
            (1000..2000).for_each(|key| assert_eq!(sampler.draw_growing(true, true, &mut rng), key));
            let reads: Vec<u32> = (0..10_000).map(|_| sampler.draw_growing(false, false, &mut rng)).collect();
            let of_inserted = reads.iter().filter(|key| **key >= 1000).count();
            assert!(
                expected.contains(&of_inserted) && reads.iter().all(|key| *key < 2000),
                "{text}: {of_inserted}"
            );
        }
    }

    #[test]
    fn a_hotspot_that_rounds_to_no_key_or_to_all_keeps_its_share_of_the_operations() {
        for (text, key) in [("hotspot:0.0001:0.02", 0), ("hotspot:0:0.02", 0), ("hotspot:1:0.98", 999)] {
            let counts = frequencies(text.parse().unwrap(), 1000, 100_000);
            assert!((1_800..2_200).contains(&counts[key]), "{text}: {}", counts[key]);
        }
        assert_eq!(frequencies("hotspot:0.2:0.8".parse().unwrap(), 1, 10), [10]);
    }

    #[test]
    fn hot_keys_are_not_adjacent() {
        let counts = frequencies(KeyDistribution::Zipf { skew: 0.99 }, 1000, 100_000);
        let mut hot: Vec<usize> = (0..1000).collect();
        hot.sort_unstable_by_key(|key| std::cmp::Reverse(counts[*key]));
        assert!(hot[..4].windows(2).all(|pair| pair[0].abs_diff(pair[1]) > 10), "{:?}", &hot[..4]);
    }

    #[test]
    fn uniform_draws_all_keys_equally_often() {
        let counts = frequencies(KeyDistribution::Uniform, 100, 100_000);
        assert!(counts.iter().all(|count| (850..1150).contains(count)), "{counts:?}");
    }

    #[test]
    fn a_hotspot_gets_its_share_of_the_operations() {
        let counts = frequencies(KeyDistribution::Hotspot { keys: 0.1, operations: 0.7 }, 100, 100_000);
        assert!((69_000..71_000).contains(&counts[..10].iter().sum::<u32>()), "{counts:?}");
        assert!(counts[10..].iter().all(|count| (250..420).contains(count)), "{counts:?}");
    }

    #[test]
    fn latest_reads_near_the_last_write() {
        let mut sampler = KeySampler::new(KeyDistribution::Latest { skew: 0.99 }, 1000);
        let mut rng = Pcg64Mcg::seed_from_u64(7);
        for _ in 0..500 {
            sampler.draw(true, &mut rng);
        }
        let near = (0..1000).filter(|_| (490..500).contains(&sampler.draw(false, &mut rng))).count();
        assert!(near > 300, "{near} of 1000 reads are among the last ten writes");
    }

    #[test]
    fn fresh_writes_use_new_keys_and_reads_use_recently_written_keys() {
        let mut sampler = KeySampler::new(KeyDistribution::Fresh, 10);
        let mut rng = Pcg64Mcg::seed_from_u64(7);
        assert_eq!(sampler.draw(false, &mut rng), 0, "the first read uses key 0");
        for key in 0..100 {
            assert_eq!(sampler.draw(true, &mut rng), key);
            let read = sampler.draw(false, &mut rng);
            assert!(read <= key && key - read < 10, "{read} after {key}");
        }
        assert_eq!(sampler.used_up(), 100);
    }

    #[test]
    fn names_are_parsed_and_errors_list_them() {
        for text in [
            "uniform",
            "fresh",
            "zipf:0.99",
            "zipfian",
            "latest",
            "latest:0.5",
            "hotspot:0.2:0.8",
            "conflict:7%",
        ] {
            assert_eq!(text.parse::<KeyDistribution>().unwrap().to_string(), text);
        }
        for bad in [
            "",
            "zipf",
            "zipf:-1",
            "zipf:-0.99",
            "zipfian:0.5",
            "zipf:nan",
            "zipf:11",
            "hot:3",
            "hotspot:0.2",
            "hotspot:2:1",
            "hotspot:-1:0.02",
            "conflict:2",
            "conflict:101%",
        ] {
            let message = bad.parse::<KeyDistribution>().unwrap_err().to_string();
            assert!(message.contains(&format!("`{bad}`")) && message.contains("zipf:S"), "{message}");
        }
    }

    proptest! {
        #[test]
        fn spreading_permutes_the_keys(keys in 1_u32..3000) {
            let mut seen = vec![false; keys as usize];
            for rank in 0..keys {
                let key = spread(rank, keys) as usize;
                prop_assert!(!std::mem::replace(&mut seen[key], true));
            }
        }

        #[test]
        fn every_key_is_in_range(keys in 1..=KEYS_MAX, skew in 0.0..=SKEW_MAX, seed: u64) {
            let mut rng = Pcg64Mcg::seed_from_u64(seed);
            for distribution in [KeyDistribution::Zipf { skew }, KeyDistribution::Latest { skew }, KeyDistribution::Uniform, KeyDistribution::Zipfian] {
                let mut sampler = KeySampler::new(distribution, keys);
                for writes in [true, false, false] {
                    prop_assert!(sampler.draw(writes, &mut rng) < keys);
                }
            }
        }
    }
}
