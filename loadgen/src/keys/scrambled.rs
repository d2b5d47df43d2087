//! The distribution that YCSB calls `zipfian`: a rank among ten billion, whatever the number of keys, and its hash as the key.
//!
//! Most ranks lie far beyond the number of keys, and spread evenly over them. So the hottest key gets about 4 % of the operations,
//! where `zipf:0.99` gives it 13 % among 1,000 keys.

use rand::{Rng, RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

use super::YCSB_SKEW;

const RANKS: f64 = 1e10;
/// The sum of the weights 1/k^0.99 of all ranks.
const WEIGHTS: f64 = 26.469_028_201_783_02;
/// The parameters of the hash FNV-1a with 64 bits.
const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// Draws ranks by the approximation that YCSB uses: Gray et al., "Quickly Generating Billion-Record Synthetic Databases", SIGMOD 1994.
#[derive(Debug)]
pub(super) struct Scrambled {
    /// The sum of the weights of the first two ranks, which are drawn exactly.
    first_two: f64,
    /// The paper's η.
    eta: f64,
}

impl Scrambled {
    pub(super) fn new() -> Self {
        let first_two = 1.0 + 0.5_f64.powf(YCSB_SKEW);
        Self { first_two, eta: (1.0 - (2.0 / RANKS).powf(1.0 - YCSB_SKEW)) / (1.0 - first_two / WEIGHTS) }
    }

    /// One of `keys` keys, or of the `inserted` ones that follow them.
    pub(super) fn draw(&self, keys: u32, inserted: u32, rng: &mut impl Rng) -> u32 {
        // YCSB's range includes the next key to be inserted. With the same range, the same ranks share a key.
        loop {
            let key = key(hash(self.rank(rng.random())), keys + 1, inserted);
            if key < keys + inserted {
                return key;
            }
        }
    }

    /// The rank at a quantile from 0 to 1.
    fn rank(&self, quantile: f64) -> u64 {
        match quantile * WEIGHTS {
            weight if weight < 1.0 => 0,
            weight if weight < self.first_two => 1,
            _ => (RANKS * (1.0 - self.eta * (1.0 - quantile)).powf(1.0 / (1.0 - YCSB_SKEW))) as u64,
        }
    }
}

fn hash(rank: u64) -> u64 {
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
    rank.to_le_bytes().into_iter().fold(FNV_OFFSET, mix).cast_signed().unsigned_abs()
}

/// YCSB reserves keys for the inserts that its number of operations predicts. A load here has no such number. So each inserted key
/// takes over its even share of the ranks, and all other ranks keep their keys (Lamping and Veach, "A Fast, Minimal Memory, Consistent
/// Hash Algorithm", 2014).
fn key(hash: u64, keys: u32, inserted: u32) -> u32 {
    let mut key = (hash % u64::from(keys)) as u32;
    if inserted > 0 {
        let (mut jumps, mut passed) = (Pcg64Mcg::seed_from_u64(hash), keys);
        loop {
            let next = f64::from(passed) / (1.0 - jumps.random::<f64>());
            if next >= f64::from(keys + inserted) {
                break;
            }
            (key, passed) = (next as u32, next as u32 + 1);
        }
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_ranks_have_the_hashes_of_ycsb() {
        // YCSB names its first records by the same hash: user6284781860667377211, and so on.
        assert_eq!([0, 1, 2].map(hash), [6284781860667377211, 8517097267634966620, 1820151046732198393]);
    }

    #[test]
    fn an_insert_moves_ranks_only_to_the_new_key_and_all_keys_have_equally_many() {
        let mut ranks = [0; 30];
        for hash in (0..30_000).map(hash) {
            for inserted in 1..=20 {
                let now = key(hash, 10, inserted);
                assert!(now == key(hash, 10, inserted - 1) || now == 9 + inserted);
            }
            ranks[key(hash, 10, 20) as usize] += 1;
        }
        assert!(ranks.iter().all(|count| (850..1150).contains(count)), "{ranks:?}");
    }
}
