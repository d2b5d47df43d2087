//! Bit sets that fill from the lowest number up.

/// A bit set that fills from the lowest number up.
pub(crate) struct Members {
    words: Vec<u64>,
    /// All words before this one are full.
    pub(crate) full: usize,
    /// All words from this one on are empty.
    used: usize,
}

impl Members {
    pub(crate) fn new(capacity: usize) -> Self {
        Members { words: vec![0; capacity.div_ceil(64)], full: 0, used: 0 }
    }

    pub(crate) fn insert(&mut self, member: usize) {
        self.words[member / 64] |= 1 << (member % 64);
        self.used = self.used.max(member / 64 + 1);
        while self.words.get(self.full) == Some(&u64::MAX) {
            self.full += 1;
        }
    }

    pub(crate) fn remove(&mut self, member: usize) {
        self.words[member / 64] &= !(1 << (member % 64));
        self.full = self.full.min(member / 64);
        while self.used > 0 && self.words[self.used - 1] == 0 {
            self.used -= 1;
        }
    }

    pub(crate) fn contains(&self, member: usize) -> bool {
        self.words[member / 64] >> (member % 64) & 1 == 1
    }

    /// The words between those known to be full and those known to be empty.
    pub(crate) fn window(&self) -> &[u64] {
        &self.words[self.full..self.used.max(self.full)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_leaves_out_full_and_empty_words() {
        let mut members = Members::new(200);
        (0..70).for_each(|member| members.insert(member));
        members.insert(199);
        assert_eq!((members.full, members.window().len()), (1, 3));
        members.remove(199);
        assert_eq!(members.window(), &[(1 << 6) - 1]);
        members.remove(3);
        assert_eq!((members.full, members.window().len()), (0, 2));
    }
}
