//! The feed: the places of the registers, in the order in which they last changed.

use std::collections::BTreeMap;

/// Positions in a piece. The tree of the pieces is small enough for the processor's caches; one of single positions is not.
const PIECE_POSITIONS: u64 = 32;
/// Marks a position whose register has changed again.
const VACANT: u32 = u32::MAX;

/// The number of a change. It grows with each one, and starts again at a restart.
pub(super) type Position = u64;

#[derive(Debug)]
pub(super) struct Feed {
    /// The pieces that have a register, by their numbers.
    pieces: BTreeMap<u64, Box<[u32; PIECE_POSITIONS as usize]>>,
    end: Position,
}

impl Default for Feed {
    fn default() -> Self {
        // An empty feed ends after the first cursor, too: each life has an exchange, which carries the knowledge.
        Self { pieces: BTreeMap::new(), end: 1 }
    }
}

impl Feed {
    /// The last position.
    pub(super) const fn end(&self) -> Position {
        self.end
    }

    /// Appends the register at a place of the table.
    pub(super) fn push(&mut self, place: usize) -> Position {
        self.end += 1;
        let piece = self.pieces.entry(self.end / PIECE_POSITIONS).or_insert_with(|| Box::new([VACANT; _]));
        piece[(self.end % PIECE_POSITIONS) as usize] = place as u32;
        self.end
    }

    pub(super) fn remove(&mut self, position: Position) {
        let number = position / PIECE_POSITIONS;
        let piece = self.pieces.get_mut(&number).expect("the position must be in the feed");
        piece[(position % PIECE_POSITIONS) as usize] = VACANT;
        if **piece == [VACANT; _] {
            self.pieces.remove(&number);
        }
    }

    /// The places of the registers that have changed after a position.
    pub(super) fn after(&self, position: Position) -> impl Iterator<Item = usize> {
        let pieces = self.pieces.range(position / PIECE_POSITIONS..);
        let all = pieces.flat_map(|(number, piece)| (number * PIECE_POSITIONS..).zip(piece.iter()));
        all.filter(move |(at, place)| *at > position && **place != VACANT).map(|(_, place)| *place as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_feed_lists_each_register_once_and_keeps_no_empty_piece() {
        let mut feed = Feed::default();
        let first = feed.push(7);
        let mut last = feed.push(8);
        for _ in 0..1_000 {
            feed.remove(last);
            last = feed.push(8);
        }
        let after = |position| feed.after(position).collect::<Vec<_>>();
        assert_eq!([0, first - 1, first, last - 1, last].map(after), [&[7, 8][..], &[7, 8], &[8], &[8], &[]]);
        assert_eq!((feed.end(), feed.pieces.len()), (last, 2));
    }
}
