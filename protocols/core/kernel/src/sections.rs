//! A list of byte strings that is shared instead of copied.
//!
//! Sections are in groups, and a clone shares the groups. The next change to a section copies its group's pointers, then the
//! section. So a snapshot copies one pointer for each group; the other copies are spread over the changes that follow.

use std::sync::Arc;

/// A part of a state machine's state and of its snapshots.
pub type Section = Arc<Vec<u8>>;

/// Sections in a group. Larger groups make a snapshot faster and the next change to a group slower.
const GROUP_SECTIONS: usize = 64;

/// A list of sections.
#[derive(Clone, Debug, Default)]
pub struct Sections {
    /// All groups but the last one are full.
    groups: Vec<Group>,
    bytes: usize,
}

/// Consecutive sections.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    pub(crate) sections: Arc<Vec<Section>>,
    /// Bytes of all sections in the group.
    pub(crate) bytes: usize,
}

impl Sections {
    /// Number of sections.
    #[must_use]
    pub fn len(&self) -> usize {
        let last = self.groups.last().map_or(0, |last| last.sections.len());
        self.groups.len().saturating_sub(1) * GROUP_SECTIONS + last
    }

    /// Whether the list has no sections.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Bytes of all sections.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The section at `at`, which must exist.
    #[must_use]
    pub fn get(&self, at: usize) -> &[u8] {
        &self.groups[at / GROUP_SECTIONS].sections[at % GROUP_SECTIONS]
    }

    /// Changes the section at `at`, which must exist. Clones of the list keep the old section.
    pub fn change(&mut self, at: usize, change: impl FnOnce(&mut Vec<u8>)) {
        let group = &mut self.groups[at / GROUP_SECTIONS];
        let section = Arc::make_mut(&mut Arc::make_mut(&mut group.sections)[at % GROUP_SECTIONS]);
        let bytes_before = section.len();
        change(section);
        group.bytes = group.bytes - bytes_before + section.len();
        self.bytes = self.bytes - bytes_before + section.len();
    }

    /// Replaces the section at `at`, which must exist.
    pub fn replace(&mut self, at: usize, section: Section) {
        let group = &mut self.groups[at / GROUP_SECTIONS];
        let bytes = section.len();
        let old = std::mem::replace(&mut Arc::make_mut(&mut group.sections)[at % GROUP_SECTIONS], section);
        group.bytes = group.bytes - old.len() + bytes;
        self.bytes = self.bytes - old.len() + bytes;
    }

    /// Appends a section.
    pub fn push(&mut self, section: Section) {
        let bytes = section.len();
        self.bytes += bytes;
        match self.groups.last_mut().filter(|last| last.sections.len() < GROUP_SECTIONS) {
            Some(last) => {
                Arc::make_mut(&mut last.sections).push(section);
                last.bytes += bytes;
            }
            None => self.groups.push(Group { sections: Arc::new(vec![section]), bytes }),
        }
    }

    /// All sections in order.
    pub fn iter(&self) -> impl Iterator<Item = &Section> {
        self.groups.iter().flat_map(|group| group.sections.iter())
    }

    pub(crate) fn into_groups(self) -> Vec<Group> {
        self.groups
    }
}

impl PartialEq for Sections {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for Sections {}

impl FromIterator<Section> for Sections {
    fn from_iter<I: IntoIterator<Item = Section>>(sections: I) -> Self {
        let mut all = Self::default();
        sections.into_iter().for_each(|section| all.push(section));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clone_does_not_change_with_the_original_and_shares_its_unchanged_sections() {
        let mut sections: Sections = (0..200_u8).map(|byte| Section::new(vec![byte; 3])).collect();
        let before = sections.clone();
        sections.change(130, |section| section.extend([7, 8]));
        assert_eq!((sections.len(), sections.get(130)), (200, &[130, 130, 130, 7, 8][..]));
        assert_eq!(before.get(130), [130; 3]);
        let shared = sections.iter().zip(before.iter()).filter(|(new, old)| Arc::ptr_eq(new, old)).count();
        assert_eq!(shared, 199);
        sections.replace(1, Section::new(vec![9; 5]));
        assert_eq!((before.get(1), sections.get(1)), (&[1; 3][..], &[9; 5][..]));
        let bytes: Vec<usize> = sections.groups.iter().map(|group| group.bytes).collect();
        assert_eq!(bytes, [64 * 3 + 2, 64 * 3, 64 * 3 + 2, 8 * 3]);
        assert_eq!(sections.bytes(), bytes.iter().sum());
    }
}
