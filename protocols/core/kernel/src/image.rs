//! Images: the serialised state machine in a snapshot.
//!
//! An image is a list of sections. The state machine writes and reads each section as a whole. A state machine that keeps its
//! state in [`Sections`] shares them with its images: the state can change while an image is written to disk and sent to other
//! replicas piece by piece.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::sections::{Group, Section, Sections};

/// Bytes of the length that precedes a section.
const PREFIX_BYTES: usize = 4;

/// A list of sections, shared by all holders of this image.
#[derive(Clone, Default)]
pub struct Image(Arc<Groups>);

#[derive(Clone, Default)]
struct Groups {
    groups: Vec<Group>,
    /// Offset in the whole image at which each group ends.
    ends: Vec<u64>,
}

impl Image {
    /// Inserts `header` as the first section.
    #[must_use]
    pub fn behind(self, header: Vec<u8>) -> Self {
        let header: Sections = [Section::new(header)].into_iter().collect();
        let others = Arc::unwrap_or_clone(self.0).groups;
        Self::of(header.into_groups().into_iter().chain(others).collect())
    }

    fn of(groups: Vec<Group>) -> Self {
        let mut end = 0;
        let end_of = |group: &Group| {
            end += (group.bytes + PREFIX_BYTES * group.sections.len()) as u64;
            end
        };
        let ends = groups.iter().map(end_of).collect();
        Self(Arc::new(Groups { groups, ends }))
    }

    /// Bytes of the image as it is stored and sent.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.ends.last().copied().unwrap_or(0)
    }

    /// Whether the image has no section.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.groups.is_empty()
    }

    /// Copies up to `bytes_max` bytes from `offset` on. `offset` must not lie past the end.
    #[must_use]
    pub fn piece(&self, offset: u64, bytes_max: usize) -> Bytes {
        let Groups { groups, ends } = &*self.0;
        let len = usize::try_from(self.len() - offset).map_or(bytes_max, |left| left.min(bytes_max));
        let mut piece = BytesMut::with_capacity(len);
        let first = ends.partition_point(|end| *end <= offset);
        let begin = first.checked_sub(1).map_or(0, |before| ends[before]);
        // Fits a `usize`: it is less than the length of one group, which is in memory.
        let mut skipped = (offset - begin) as usize;
        for section in groups[first..].iter().flat_map(|group| group.sections.iter()) {
            if piece.len() == len {
                break;
            }
            for part in [&prefix(section)[..], section] {
                let rest = &part[skipped.min(part.len())..];
                skipped = skipped.saturating_sub(part.len());
                piece.put_slice(&rest[..rest.len().min(len - piece.len())]);
            }
        }
        piece.freeze()
    }

    /// Frees the groups that end in `range` and returns true. Returns false if the image is shared. Freed groups cannot be read.
    pub fn release(&mut self, range: Range<u64>) -> bool {
        let Some(Groups { groups, ends }) = Arc::get_mut(&mut self.0) else { return false };
        let until = |offset: u64| ends.partition_point(|end| *end <= offset);
        groups[until(range.start)..until(range.end)].fill(Group::default());
        true
    }

    /// Frees up to `count` groups and returns whether none is left. Returns false if the image is shared.
    pub fn discard(&mut self, count: usize) -> bool {
        let Some(Groups { groups, .. }) = Arc::get_mut(&mut self.0) else { return false };
        groups.truncate(groups.len().saturating_sub(count));
        groups.is_empty()
    }

    /// Whether one is a clone of the other.
    #[must_use]
    pub fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The BLAKE3 hash of all bytes.
    #[must_use]
    pub fn hash(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        for section in self.sections() {
            hasher.update(&prefix(section)).update(section);
        }
        hasher.finalize().into()
    }

    fn sections(&self) -> impl Iterator<Item = &Section> {
        self.0.groups.iter().flat_map(|group| group.sections.iter())
    }

    /// The sections. Their bytes are never copied.
    #[must_use]
    pub fn into_sections(self) -> Vec<Section> {
        let groups = Arc::unwrap_or_clone(self.0).groups;
        groups.into_iter().flat_map(|group| Arc::unwrap_or_clone(group.sections)).collect()
    }
}

impl PartialEq for Image {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.sections().eq(other.sections())
    }
}

impl Eq for Image {}

fn prefix(section: &Section) -> [u8; PREFIX_BYTES] {
    u32::try_from(section.len()).expect("sections are far below 4 GiB").to_le_bytes()
}

impl From<Sections> for Image {
    fn from(sections: Sections) -> Self {
        Self::of(sections.into_groups())
    }
}

impl FromIterator<Section> for Image {
    fn from_iter<I: IntoIterator<Item = Section>>(sections: I) -> Self {
        Sections::from_iter(sections).into()
    }
}

impl From<Bytes> for Image {
    fn from(section: Bytes) -> Self {
        Self::from_iter([Section::new(section.into())])
    }
}

impl fmt::Debug for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Image({} bytes in {} sections)", self.len(), self.sections().count())
    }
}

/// Reassembles an image from its bytes, piece by piece.
#[derive(Debug, Default)]
pub struct ImageBuilder {
    sections: Vec<Section>,
    /// The start of an incomplete section, beginning with its length.
    begun: BytesMut,
    len: u64,
}

impl ImageBuilder {
    /// Bytes added so far.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.len
    }

    /// Adds the next bytes.
    pub fn push(&mut self, mut bytes: Bytes) {
        self.len += bytes.len() as u64;
        while !bytes.is_empty() {
            if self.begun.is_empty()
                && let Some(section) = take_section(&mut bytes)
            {
                self.sections.push(section);
                continue;
            }
            let wanted = section_end(&self.begun).unwrap_or(PREFIX_BYTES) - self.begun.len();
            self.begun.put(bytes.split_to(wanted.min(bytes.len())));
            if section_end(&self.begun) == Some(self.begun.len()) {
                self.begun.advance(PREFIX_BYTES);
                self.sections.push(Section::new(self.begun.split().to_vec()));
            }
        }
    }

    /// Returns the image. If the bytes end within a section, the incomplete section becomes a section. The hash of such an image
    /// differs from the hash of its bytes, and no state machine can read it.
    #[must_use]
    pub fn finish(mut self) -> Image {
        if !self.begun.is_empty() {
            self.sections.push(Section::new(self.begun.to_vec()));
        }
        self.sections.into_iter().collect()
    }
}

/// Takes the first section off `bytes`, if it is complete.
fn take_section(bytes: &mut Bytes) -> Option<Section> {
    let end = section_end(bytes).filter(|end| *end <= bytes.len())?;
    let mut section = bytes.split_to(end);
    section.advance(PREFIX_BYTES);
    Some(Section::new(section.to_vec()))
}

/// Offset at which the first section of `bytes` ends, if `bytes` contain its length.
fn section_end(bytes: &[u8]) -> Option<usize> {
    let prefix = bytes.first_chunk::<PREFIX_BYTES>()?;
    Some(PREFIX_BYTES + u32::from_le_bytes(*prefix) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn released_sections_are_freed_and_the_others_stay_readable() {
        // 130 sections of 5 bytes each as they are stored, in groups of 64, 64 and 2.
        let mut image: Image = (0..130_u8).map(|byte| Section::new(vec![byte])).collect();
        let shared = image.clone();
        assert!(!image.release(0..650) && !image.discard(9), "shared sections are not freed");
        drop(shared);
        let rest = image.piece(320, 400);
        assert!(image.release(0..320) && image.release(320..630));
        assert_eq!((image.sections().count(), image.piece(320, 400)), (66, rest));
        assert!(!image.discard(2) && image.discard(2));
    }

    proptest! {
        #[test]
        fn image_is_rebuilt_from_pieces_of_any_size(
            lens in prop::collection::vec(0_usize..9, 0..9),
            piece_bytes in 1_usize..30,
        ) {
            let image: Image = lens.iter().map(|len| Section::new(vec![*len as u8; *len])).collect();
            let mut builder = ImageBuilder::default();
            while builder.bytes() < image.len() {
                let piece = image.piece(builder.bytes(), piece_bytes);
                prop_assert!(piece.len() == piece_bytes || builder.bytes() + piece.len() as u64 == image.len());
                builder.push(piece);
            }
            let again = builder.finish();
            prop_assert_eq!(again.hash(), image.hash());
            prop_assert_eq!(again.into_sections(), image.into_sections());
        }

        #[test]
        fn image_hash_equals_the_hash_of_the_input_only_for_valid_images(bytes in prop::collection::vec(0_u8..4, 1..40)) {
            let mut builder = ImageBuilder::default();
            builder.push(Bytes::from(bytes.clone()));
            let image = builder.finish();
            let is_image = image.len() == bytes.len() as u64 && image.piece(0, bytes.len()) == bytes;
            prop_assert_eq!(image.hash() == <[u8; 32]>::from(blake3::hash(&bytes)), is_image);
        }
    }
}
