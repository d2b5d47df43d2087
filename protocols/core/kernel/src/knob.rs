//! Fixed limits that the simulator makes tiny, like the knobs of FoundationDB. A short simulation never fills a table of the usual size.
//!
//! All replicas of a simulation run on one thread, and see the same sizes from its beginning to its end. Nothing else changes them.

use std::cell::Cell;

thread_local! {
    /// Each knob has one of these bits, and is tiny while that is set. Some share a bit.
    static TINY: Cell<u64> = const { Cell::new(0) };
}

/// The size of a table, or of a piece of work.
#[derive(Clone, Copy, Debug)]
pub struct Knob {
    /// The size in measurements, and in most simulations.
    pub usual: usize,
    /// A size that simulations reach often.
    pub tiny: usize,
}

impl Knob {
    /// The size that applies on this thread.
    #[inline]
    #[must_use]
    pub fn get(self) -> usize {
        let bit = (self.usual + 7 * self.tiny) % 61;
        if TINY.get() >> bit & 1 == 1 { self.tiny } else { self.usual }
    }
}

/// Makes some knobs of this thread tiny until it is dropped.
#[derive(Debug)]
pub struct TinyKnobs {
    before: u64,
}

impl TinyKnobs {
    /// Random `bits` choose about half of them, and `u64::MAX` all.
    #[must_use]
    pub fn choose(bits: u64) -> Self {
        Self { before: TINY.replace(bits) }
    }
}

impl Drop for TinyKnobs {
    fn drop(&mut self) {
        TINY.set(self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_knob_is_tiny_only_on_its_thread_and_until_its_simulation_ends() {
        let size = || Knob { usual: 1024, tiny: 2 }.get();
        let tiny = TinyKnobs::choose(u64::MAX);
        assert_eq!((size(), std::thread::spawn(size).join().unwrap()), (2, 1024));
        drop(tiny);
        assert_eq!(size(), 1024);
    }
}
