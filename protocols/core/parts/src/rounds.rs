//! Operations in progress, by round.

use std::collections::{BTreeMap, VecDeque};

use qlab_kernel::knob::Knob;

/// The window may have this many positions for each operation, and some spare ones.
const POSITIONS_PER_OPERATION: usize = 4;
const SPARE_POSITIONS: Knob = Knob { usual: 1024, tiny: 0 };

/// A map from ascending rounds to operations. Most operations end soon, so a round is a position in a window. Those that last
/// longer move to a tree, so that memory depends only on the number of operations.
#[derive(Clone, Debug)]
pub struct Rounds<T> {
    /// The rounds from `first` on.
    window: VecDeque<Option<T>>,
    first: u64,
    earlier: BTreeMap<u64, T>,
    count: usize,
}

impl<T> Default for Rounds<T> {
    fn default() -> Self {
        Self { window: VecDeque::new(), first: 0, earlier: BTreeMap::new(), count: 0 }
    }
}

impl<T> Rounds<T> {
    /// Adds an operation. Its round must be above all earlier ones.
    pub fn insert(&mut self, round: u64, operation: T) {
        assert!(round >= self.first + self.window.len() as u64, "rounds must ascend");
        let positions_max = (POSITIONS_PER_OPERATION * self.count + SPARE_POSITIONS.get()) as u64;
        while let Some(oldest) = self.window.front_mut()
            && (oldest.is_none() || round - self.first > positions_max)
        {
            if let Some(oldest) = oldest.take() {
                self.earlier.insert(self.first, oldest);
            }
            self.window.pop_front();
            self.first += 1;
        }
        if self.window.is_empty() {
            // Begins again at the start of the buffer, which is in the processor's cache.
            self.window.clear();
            self.first = round;
        }
        while self.first + (self.window.len() as u64) < round {
            self.window.push_back(None);
        }
        self.window.push_back(Some(operation));
        self.count += 1;
    }

    /// The operation of a round.
    #[must_use]
    pub fn get(&self, round: u64) -> Option<&T> {
        match self.position(round) {
            Some(at) => self.window.get(at)?.as_ref(),
            None => self.earlier.get(&round),
        }
    }

    /// The operation of a round, for changes.
    pub fn get_mut(&mut self, round: u64) -> Option<&mut T> {
        match self.position(round) {
            Some(at) => self.window.get_mut(at)?.as_mut(),
            None => self.earlier.get_mut(&round),
        }
    }

    /// Whether a round is in progress.
    #[must_use]
    pub fn contains(&self, round: u64) -> bool {
        self.get(round).is_some()
    }

    /// Ends a round.
    pub fn remove(&mut self, round: u64) -> Option<T> {
        let operation = match self.position(round) {
            Some(at) => self.window.get_mut(at)?.take(),
            None => self.earlier.remove(&round),
        };
        self.count -= usize::from(operation.is_some());
        operation
    }

    /// Number of operations.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
    }

    /// The operations, oldest first.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.earlier.values().chain(self.window.iter().flatten())
    }

    fn position(&self, round: u64) -> Option<usize> {
        round.checked_sub(self.first)?.try_into().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn rounds_hold_the_same_as_a_map_in_a_bounded_window(steps in prop::collection::vec((1_u64..99, 0_usize..60), 0..60)) {
            let (mut rounds, mut model, mut begun) = (Rounds::default(), BTreeMap::new(), vec![1 << 40]);
            for (gap, ended) in steps {
                let round = begun.last().unwrap() + gap;
                begun.push(round);
                rounds.insert(round, round);
                model.insert(round, round);
                prop_assert!(rounds.window.len() <= POSITIONS_PER_OPERATION * model.len() + SPARE_POSITIONS.get());
                let ended = begun[ended % begun.len()];
                prop_assert_eq!(rounds.get(ended), model.get(&ended));
                prop_assert_eq!(rounds.get_mut(ended), model.get_mut(&ended));
                prop_assert_eq!(rounds.remove(ended), model.remove(&ended));
            }
            prop_assert!(rounds.count() == model.len() && rounds.values().eq(model.values()));
        }
    }
}
