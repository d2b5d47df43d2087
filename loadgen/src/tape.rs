//! The arrivals of a load, drawn once from a seed.
//!
//! Runs with the same seed get the same tape, and no time is spent on drawing during a measurement. A tape is finite and repeats:
//! position n holds the arrival of position n − length, one span later. If writes take new keys, these continue after
//! those of the previous pass.

use rand::SeedableRng;
use rand_distr::{Distribution, Exp};
use rand_pcg::Pcg64Mcg;

use crate::arrivals::{Load, Spacing, Surge};
use crate::keys::{KEYS_MAX, KeyDistribution, KeySampler};
use crate::mix::{Class, Mix};
use crate::seeds::stream_seed;

/// Entries of the longest tape: 64 MiB. A longer run repeats it.
pub const TAPE_ENTRIES_MAX: usize = 4 << 20;

/// One arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Nanoseconds from the start of the load to the intended start; 0 in closed loop.
    pub offset_ns: u64,
    /// The key's number.
    pub key: u32,
    /// The operation's class.
    pub class: Class,
}

/// A finite, repeating sequence of arrivals.
#[derive(Clone, Debug, PartialEq)]
pub struct Tape {
    entries: Vec<Arrival>,
    /// Duration of one pass, added to all offsets of the next.
    span_ns: u64,
    /// Keys used up by one pass, added to the keys of the next from `first_moving` on.
    span_keys: u32,
    first_moving: u32,
    /// For `conflict`: the number of keys after key 0 that the positions take in turn.
    keys_in_turn: Option<u32>,
    surges: Vec<Surge>,
}

impl Tape {
    /// Draws `entries` arrivals, 1 to [`TAPE_ENTRIES_MAX`].
    ///
    /// # Panics
    /// If `entries` or `keys` are out of their ranges.
    #[must_use]
    pub fn draw(
        load: Load,
        mix: Mix,
        distribution: KeyDistribution,
        keys: u32,
        entries: usize,
        seed: u64,
    ) -> Self {
        assert!((1..=TAPE_ENTRIES_MAX).contains(&entries), "{entries} entries on a tape");
        let keys_in_turn = distribution.conflict_share().map(|_| keys - 1);
        let mut keys = KeySampler::new(distribution, keys);
        let mut offsets = Offsets::of(load);
        // Separate streams, so that the keys do not depend on the load.
        let [mut gap_rng, mut key_rng, mut mix_rng] =
            [0, 1, 2].map(|stream| Pcg64Mcg::seed_from_u64(stream_seed(seed, stream)));
        let entries = (0..entries)
            .map(|_| {
                let (class, is_insert) = mix.draw_with_insert(&mut mix_rng);
                let key = match mix.insert_fraction() > 0.0 {
                    true => keys.draw_growing(class.writes(), is_insert, &mut key_rng),
                    false => keys.draw(class.writes(), &mut key_rng),
                };
                Arrival { offset_ns: offsets.next_ns(&mut gap_rng), key, class }
            })
            .collect();
        // The first gap precedes the first arrival, so each pass is later by exactly the last offset.
        Self {
            entries,
            span_ns: offsets.last_ns as u64,
            span_keys: keys.used_up(),
            first_moving: keys.first_moving(),
            keys_in_turn,
            surges: Vec::new(),
        }
    }

    /// The same arrivals, which come faster during the surges. These are in their order, and none overlaps another.
    #[must_use]
    pub(crate) fn with_surges(self, surges: Vec<Surge>) -> Self {
        Self { surges, ..self }
    }

    /// The tape for so many generators that take its positions in turn. With `conflict`, they have only key 0 in common, however far one of them is ahead.
    pub(crate) fn shared_by(mut self, generators: u32) -> Self {
        self.keys_in_turn = self.keys_in_turn.map(|keys| (keys - keys % generators).max(1));
        self
    }

    /// The arrival at `position`, which counts from 0 without limit.
    #[must_use]
    pub fn at(&self, position: u64) -> Arrival {
        let len = self.entries.len() as u64;
        let mut arrival = self.entries[(position % len) as usize];
        let laps = position / len;
        arrival.offset_ns += laps * self.span_ns;
        arrival.offset_ns =
            self.surges.iter().fold(arrival.offset_ns, |offset_ns, surge| surge.due_ns(offset_ns));
        if arrival.key >= self.first_moving {
            arrival.key =
                ((u64::from(arrival.key) + laps * u64::from(self.span_keys)) % u64::from(KEYS_MAX)) as u32;
        } else if let Some(keys) = self.keys_in_turn
            && arrival.key > 0
        {
            arrival.key = 1 + (position % u64::from(keys)) as u32;
        }
        arrival
    }

    /// Number of arrivals before the tape repeats.
    #[must_use]
    pub fn entries(&self) -> usize {
        self.entries.len()
    }
}

/// Draws the offsets of successive arrivals.
struct Offsets {
    gaps: Gaps,
    /// The last offset. An `f64` holds nanoseconds exactly for a hundred days.
    last_ns: f64,
}

/// Times between successive arrivals.
enum Gaps {
    None,
    Constant { gap_ns: f64 },
    Poisson { per_ns: Exp<f64> },
}

impl Offsets {
    fn of(load: Load) -> Self {
        let gaps = match load {
            Load::Closed { .. } => Gaps::None,
            Load::Open { rate_per_s, spacing: Spacing::Constant } => {
                Gaps::Constant { gap_ns: 1e9 / rate_per_s }
            }
            Load::Open { rate_per_s, spacing: Spacing::Poisson } => {
                Gaps::Poisson { per_ns: Exp::new(rate_per_s / 1e9).expect("the rate is above zero") }
            }
        };
        Self { gaps, last_ns: 0.0 }
    }

    fn next_ns(&mut self, rng: &mut Pcg64Mcg) -> u64 {
        self.last_ns += match &self.gaps {
            Gaps::None => 0.0,
            Gaps::Constant { gap_ns } => *gap_ns,
            Gaps::Poisson { per_ns } => per_ns.sample(rng),
        };
        self.last_ns as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRIES: usize = 100_000;

    fn tape(load: &str, mix: &str, seed: u64) -> Tape {
        let mix = mix.parse().unwrap();
        Tape::draw(load.parse().unwrap(), mix, KeyDistribution::Zipf { skew: 0.99 }, 1000, ENTRIES, seed)
    }

    #[test]
    fn tapes_are_equal_only_for_equal_seeds() {
        assert_eq!(tape("open:20000", "a", 7), tape("open:20000", "a", 7));
        assert_ne!(tape("open:20000", "a", 7), tape("open:20000", "a", 8));
    }

    #[test]
    fn keys_and_classes_do_not_depend_on_the_load() {
        let (open, closed) = (tape("open:20000", "a", 7), tape("closed:64", "a", 7));
        for position in 0..1000 {
            let (open, closed) = (open.at(position), closed.at(position));
            assert_eq!((open.key, open.class, closed.offset_ns), (closed.key, closed.class, 0));
        }
    }

    #[test]
    fn poisson_gaps_have_the_mean_and_the_variance_of_their_rate() {
        let tape = tape("open:20000", "a", 7);
        let gaps: Vec<f64> = (1..ENTRIES as u64)
            .map(|position| (tape.at(position).offset_ns - tape.at(position - 1).offset_ns) as f64)
            .collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let deviation = (gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64).sqrt();
        assert!((mean / 50_000.0 - 1.0).abs() < 0.02, "mean {mean}");
        assert!((deviation / 50_000.0 - 1.0).abs() < 0.03, "deviation {deviation}");
    }

    #[test]
    fn constant_gaps_are_equal_across_the_wrap() {
        let tape = tape("open:20000/constant", "a", 7);
        for position in 1..3 * ENTRIES as u64 {
            assert_eq!(tape.at(position).offset_ns - tape.at(position - 1).offset_ns, 50_000);
        }
    }

    #[test]
    fn an_entry_is_small() {
        assert!(size_of::<Arrival>() <= 16);
    }

    #[test]
    fn inserts_take_new_keys_in_every_pass_and_only_latest_follows_them() {
        for (distribution, follows) in [("latest", true), ("uniform", false)] {
            let (load, mix) = (Load::Closed { outstanding: 1 }, Mix::ycsb('d').unwrap());
            let tape = Tape::draw(load, mix, distribution.parse().unwrap(), 100, 2_000, 7);
            let mut next = 100;
            for arrival in (0..6_000).map(|position| tape.at(position)) {
                let wanted = match arrival.class {
                    Class::Read if follows => next - 100..next,
                    Class::Read => 0..100,
                    _ => next..next + 1,
                };
                assert!(wanted.contains(&arrival.key), "{arrival:?} before key {next}");
                next += u32::from(arrival.class.writes());
            }
            assert!((340..460).contains(&next), "{next}");
        }
    }

    #[test]
    fn conflict_sends_its_share_to_one_key_and_keeps_other_operations_apart() {
        let (load, mix) = ("open:20000".parse().unwrap(), "a".parse().unwrap());
        let tape = Tape::draw(load, mix, "conflict:2%".parse().unwrap(), 1001, ENTRIES, 7).shared_by(3);
        let mut positions = vec![Vec::new(); 1001];
        for position in 0..2 * ENTRIES as u64 {
            positions[tape.at(position).key as usize].push(position);
        }
        assert!((3_600..4_400).contains(&positions[0].len()), "{}", positions[0].len());
        for pair in positions[1..].iter().flat_map(|of_key| of_key.windows(2)) {
            assert!(pair[1] - pair[0] >= 999 && pair[0] % 3 == pair[1] % 3, "{pair:?}");
        }
    }
}
