//! The feed: the places of the registers, in the order in which they last changed.

use std::collections::BTreeMap;

/// Positions in a piece.
const PIECE_POSITIONS: u64 = u32::BITS as u64;

/// The number of a change. It grows with each one, and starts again at a restart.
pub(super) type Position = u64;
/// Where a piece is stored.
pub(super) type Slot = usize;

#[derive(Debug)]
pub(super) struct Feed {
    /// The slots of the pieces that have a register, by the pieces' numbers.
    slots: BTreeMap<u64, Slot>,
    /// By slot: the places, and a bit for each whose register has not changed again. The bits lie apart, because a removal needs
    /// nothing else.
    places: Vec<[u32; PIECE_POSITIONS as usize]>,
    current: Vec<u32>,
    vacant: Vec<Slot>,
    end: Position,
}

impl Default for Feed {
    fn default() -> Self {
        // An empty feed ends after the first cursor, too: each life has an exchange, which carries the knowledge.
        Self { slots: BTreeMap::new(), places: Vec::new(), current: Vec::new(), vacant: Vec::new(), end: 1 }
    }
}

impl Feed {
    /// The last position.
    pub(super) const fn end(&self) -> Position {
        self.end
    }

    /// Appends the register at a place of the table.
    pub(super) fn push(&mut self, place: usize) -> (Position, Slot) {
        self.end += 1;
        let (number, at) = (self.end / PIECE_POSITIONS, self.end % PIECE_POSITIONS);
        let slot = match self.slots.last_key_value() {
            Some((last, slot)) if *last == number => *slot,
            _ => self.add_piece(number),
        };
        self.places[slot][at as usize] = place as u32;
        self.current[slot] |= 1 << at;
        (self.end, slot)
    }

    fn add_piece(&mut self, number: u64) -> Slot {
        let slot = self.vacant.pop().unwrap_or_else(|| {
            self.places.push([0; _]);
            self.current.push(0);
            self.current.len() - 1
        });
        self.slots.insert(number, slot);
        slot
    }

    pub(super) fn remove(&mut self, position: Position, slot: Slot) {
        self.current[slot] &= !(1 << (position % PIECE_POSITIONS));
        if self.current[slot] == 0 {
            self.slots.remove(&(position / PIECE_POSITIONS)).expect("the position must be in the feed");
            self.vacant.push(slot);
        }
    }

    /// The places of the registers that have changed after a position.
    pub(super) fn after(&self, position: Position) -> impl Iterator<Item = usize> {
        self.slots.range(position / PIECE_POSITIONS..).flat_map(move |(number, &slot)| {
            let is_listed =
                move |at: &u64| self.current[slot] >> at & 1 == 1 && number * PIECE_POSITIONS + at > position;
            (0..PIECE_POSITIONS).filter(is_listed).map(move |at| self.places[slot][at as usize] as usize)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_feed_lists_each_register_once_and_keeps_no_empty_piece() {
        let mut feed = Feed::default();
        let (first, _) = feed.push(7);
        let (mut last, mut slot) = feed.push(8);
        for _ in 0..1_000 {
            feed.remove(last, slot);
            (last, slot) = feed.push(8);
        }
        let after = |position| feed.after(position).collect::<Vec<_>>();
        assert_eq!([0, first - 1, first, last - 1, last].map(after), [&[7, 8][..], &[7, 8], &[8], &[8], &[]]);
        assert_eq!((feed.end(), feed.slots.len(), feed.places.len()), (last, 2, 2));
    }
}
