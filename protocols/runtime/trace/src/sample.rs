//! A sample of commands that halves its rate whenever it is full.
//!
//! A hash decides whether a command is sampled. The commands of a lower rate are among those of every higher one, so processes that
//! have ended at different rates share all commands of the lowest.

use qlab_kernel::{Sequence, SessionId};
use serde::{Deserialize, Serialize};

/// Most commands of a sample. After a halving, its slowest 1 % are still more than a hundred.
pub const SAMPLES_MAX: usize = 1 << 15;

/// Names a command in every process: a hash of its session and its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CommandId(u64);

impl CommandId {
    /// The command with this number in a session.
    #[must_use]
    pub const fn of(session: SessionId, sequence: Sequence) -> Self {
        // The step and the mixing of SplitMix64 (Steele, Lea and Flood, 2014).
        let state = session.0.wrapping_add(sequence.0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let state = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let state = (state ^ state >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        Self(state ^ state >> 31)
    }

    /// Whether it is in the samples that have been halved so often.
    #[must_use]
    pub const fn survives(self, halvings: u32) -> bool {
        self.0.leading_zeros() >= halvings
    }
}

/// What is known of each sampled command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sample<T> {
    halvings: u32,
    commands: Vec<(CommandId, T)>,
}

impl<T> Default for Sample<T> {
    fn default() -> Self {
        Self { halvings: 0, commands: Vec::new() }
    }
}

impl<T> Sample<T> {
    /// Whether the command belongs to the sample at its present rate.
    #[must_use]
    pub const fn wants(&self, command: CommandId) -> bool {
        command.survives(self.halvings)
    }

    /// Adds a command if it belongs to the sample.
    pub fn add(&mut self, command: CommandId, known: T) {
        if self.commands.len() >= SAMPLES_MAX {
            self.halvings += 1;
            self.commands.retain(|(command, _)| command.survives(self.halvings));
        }
        if self.wants(command) {
            self.commands.push((command, known));
        }
    }

    /// How often the rate was halved.
    #[must_use]
    pub const fn halvings(&self) -> u32 {
        self.halvings
    }

    /// The commands, in the order in which they were added.
    #[must_use]
    pub fn commands(&self) -> &[(CommandId, T)] {
        &self.commands
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(commands: u64) -> Sample<u64> {
        let mut sample = Sample::default();
        (0..commands).for_each(|at| sample.add(CommandId::of(SessionId(at % 16), Sequence(at / 16)), at));
        sample
    }

    #[test]
    fn a_sample_is_bounded_covers_the_whole_time_and_is_part_of_a_denser_one() {
        let (short, long) = (sample(100_000), sample(1_000_000));
        assert_eq!((sample(1_000).commands().len(), short.halvings(), long.halvings()), (1_000, 2, 5));
        let early: Vec<_> = long.commands().iter().filter(|(_, at)| *at < 100_000).collect();
        assert!((2_900..3_400).contains(&early.len()), "{}", early.len());
        assert!(early.iter().all(|(_, at)| short.commands().binary_search_by_key(at, |it| it.1).is_ok()));
    }
}
