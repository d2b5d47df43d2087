//! A generator that has only some of the keys: its share of the writes, and its part in a [shared closed loop](crate::shared_loop).

use super::{Driver, Source};

/// A generator's part in a closed loop that it shares with others.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LoopPart {
    /// Its part of the loop's outstanding operations. They may begin at any generator.
    outstanding: u32,
    /// The operations of the load that have ended here.
    ended: u64,
    /// The positions of the tape that may begin.
    released: u64,
}

impl Driver {
    /// From now on, a closed loop begins only the positions that are [released](Self::set_released).
    pub(crate) fn share_loop(&mut self) {
        self.loop_part = Some(LoopPart::default());
    }

    /// The vacancies for this generator's part of a closed loop. In a shared loop, all operations may be its own at times.
    pub(super) const fn take_part(&mut self, outstanding: u32) -> u32 {
        let Some(part) = &mut self.loop_part else { return outstanding };
        part.outstanding = outstanding;
        (outstanding + 1) * self.config.share.of
    }

    pub(super) const fn count_ended(&mut self, operations: u64) {
        if !self.is_sweeping()
            && let Some(part) = &mut self.loop_part
        {
            part.ended += operations;
        }
    }

    /// The positions that this generator has released for all generators.
    pub(crate) fn releases(&self) -> u64 {
        let LoopPart { outstanding, ended, .. } = self.loop_part.unwrap_or_default();
        if self.source == Source::Closed { ended + u64::from(outstanding) } else { ended }
    }

    /// All generators together have released so many positions.
    pub(crate) const fn set_released(&mut self, released: u64) {
        if let Some(part) = &mut self.loop_part {
            part.released = released;
        }
    }

    /// The next position of a shared loop, if that is not released yet.
    pub(crate) fn awaited_position(&self) -> Option<u64> {
        let part = self.loop_part.filter(|_| self.source == Source::Closed)?;
        (self.position >= part.released).then_some(self.position)
    }

    /// The share of the tape's writes that have a key of this generator.
    pub(super) fn count_own_writes(&self) -> f64 {
        if !self.divides_keys() {
            return 1.0;
        }
        let (mut own, mut all) = (0_u32, 0_u32);
        for arrival in (0..self.tape.entries() as u64).map(|position| self.tape.at(position)) {
            own += u32::from(arrival.class.writes() && self.has_key(arrival.key));
            all += u32::from(arrival.class.writes());
        }
        f64::from(own) / f64::from(all.max(1))
    }
}
