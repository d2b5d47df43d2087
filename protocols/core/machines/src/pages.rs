//! A hash table that shares its memory with its snapshots.
//!
//! Entries are stored one after the other in pages of about [`PAGE_BYTES`]. The table grows by one page at a time (linear
//! hashing: Litwin 1980), and each step moves entries of a single page. Snapshots share the pages, see [`Sections`].
//!
//! Clients choose the keys. Their hash is keyed, so that no client can fill one page on purpose. All replicas use the same hash
//! key: tables with the same history have the same pages.

use std::hash::Hasher;
use std::ops::Range;

use qlab_kernel::command::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use qlab_kernel::{Image, Section, Sections, WireError};
use qlab_parts::prefetch::{Group, prefetch};
use siphasher::sip::SipHasher13;

/// Average bytes of a page. Larger pages take longer to search and to copy, smaller ones need more pointers.
const PAGE_BYTES: usize = 1024;
/// Bytes of an entry before its key: a part of the key's hash, then the lengths of key and value.
pub(crate) const HEADER_BYTES: usize = 8;

/// A map from keys to values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pages {
    hash_key: u64,
    pages: Sections,
    entries: usize,
}

/// The position of an entry in its page.
struct Place {
    begin: usize,
    value: Range<usize>,
}

impl Pages {
    pub(crate) fn new(hash_key: u64) -> Self {
        Self { hash_key, pages: [Section::default()].into_iter().collect(), entries: 0 }
    }

    pub(crate) const fn len(&self) -> usize {
        self.entries
    }

    /// Bytes of all entries, headers included.
    pub(crate) const fn bytes(&self) -> usize {
        self.pages.bytes()
    }

    /// The key of the hash function.
    pub(crate) const fn hash_key(&self) -> u64 {
        self.hash_key
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&[u8]> {
        let hash = self.hash(key);
        let page = self.pages.get(page_of(hash, self.pages.len()));
        find(page, tag(hash), key).map(|place| &page[place.value])
    }

    /// Asks for the entries of a few keys. Their searches advance together, so they wait for memory at the same time.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        let (hashes, count) = (Group::from_iter(keys.map(|key| self.hash(key))), self.pages.len());
        let mut searches = Group::from_iter(
            hashes.iter().map(|hash| (tag(*hash).to_le_bytes(), self.pages.get(page_of(*hash, count)))),
        );
        while !searches.is_empty() {
            searches.iter().filter_map(|(_, rest)| rest.first()).for_each(prefetch);
            searches.retain(|(tag, rest)| {
                let Some(entry) = place(rest, 0).and_then(|it| rest.split_off(..it.value.end)) else {
                    return false;
                };
                let is_found = entry.starts_with(tag);
                if is_found {
                    prefetch(entry);
                }
                !is_found
            });
        }
    }

    /// Sets the value of `key`.
    pub(crate) fn put(&mut self, key: &[u8], value: &[u8]) {
        self.write(key, value, |old| old);
    }

    /// Appends `value` to the value of `key`.
    pub(crate) fn append(&mut self, key: &[u8], value: &[u8]) {
        self.write(key, value, |old| old.end..old.end);
    }

    /// Removes `key`. Returns whether it was there.
    pub(crate) fn remove(&mut self, key: &[u8]) -> bool {
        let hash = self.hash(key);
        let at = page_of(hash, self.pages.len());
        let Some(place) = find(self.pages.get(at), tag(hash), key) else { return false };
        self.entries -= 1;
        self.pages.change(at, |page| _ = page.drain(place.begin..place.value.end));
        true
    }

    /// Writes `value` over the part of the old value that `part` selects. A key without a value is inserted.
    fn write(&mut self, key: &[u8], value: &[u8], part: impl FnOnce(Range<usize>) -> Range<usize>) {
        let hash = self.hash(key);
        let at = page_of(hash, self.pages.len());
        let place = find(self.pages.get(at), tag(hash), key);
        self.entries += usize::from(place.is_none());
        self.pages.change(at, |page| match place {
            Some(Place { begin, value: old }) => {
                let part = part(old.clone());
                let len = old.len() - part.len() + value.len();
                overwrite(page, part, value);
                page[begin + 4..begin + HEADER_BYTES].copy_from_slice(&length(len));
            }
            None => push(page, tag(hash), key, value),
        });
        while self.bytes() > self.pages.len() * PAGE_BYTES {
            self.split();
        }
    }

    /// Adds a page, and moves the entries that belong there. All of them come from one other page.
    fn split(&mut self) {
        let count = self.pages.len() + 1;
        // The number of the new page without its highest bit: the page where its hashes belonged before.
        let old = self.pages.len() - (1 << self.pages.len().ilog2());
        let (mut kept, mut moved) = (Vec::new(), Vec::new());
        for (entry, key) in entries(self.pages.get(old)) {
            let is_moved = page_of(self.hash(key), count) != old;
            if is_moved { &mut moved } else { &mut kept }.extend_from_slice(entry);
        }
        kept.shrink_to_fit();
        moved.shrink_to_fit();
        self.pages.replace(old, Section::new(kept));
        self.pages.push(Section::new(moved));
    }

    /// Takes a snapshot that shares all pages.
    pub(crate) fn capture(&self) -> Image {
        self.pages.clone().into()
    }

    /// Restores a table from its pages.
    pub(crate) fn restore(hash_key: u64, pages: impl Iterator<Item = Section>) -> Result<Self, WireError> {
        let mut table = Self { hash_key, pages: pages.collect(), entries: 0 };
        for at in 0..table.pages.len() {
            table.entries += table.check_page(at)?;
        }
        let fits = !table.pages.is_empty() && table.bytes() <= table.pages.len() * PAGE_BYTES;
        if fits {
            Ok(table)
        } else {
            Err(WireError::Invalid { what: "number of pages", value: table.pages.len() as u64 })
        }
    }

    /// Checks a page from an untrusted snapshot. Returns the number of its entries.
    fn check_page(&self, at: usize) -> Result<usize, WireError> {
        let page = self.pages.get(at);
        let (mut begin, mut count) = (0, 0);
        while begin < page.len() {
            let place = place(page, begin).filter(|place| place.value.len() <= VALUE_BYTES_MAX);
            let key = place.as_ref().map(|place| &page[begin + HEADER_BYTES..place.value.start]);
            let hash = key.filter(|key| key.len() <= KEY_BYTES_MAX).map(|key| self.hash(key));
            let belongs_here = |hash: &u64| {
                page_of(*hash, self.pages.len()) == at && page[begin..begin + 2] == tag(*hash).to_le_bytes()
            };
            let (Some(place), Some(_)) = (place, hash.filter(belongs_here)) else {
                return Err(WireError::Invalid { what: "entry of a page", value: begin as u64 });
            };
            begin = place.value.end;
            count += 1;
        }
        Ok(count)
    }

    fn hash(&self, key: &[u8]) -> u64 {
        let mut hasher = SipHasher13::new_with_keys(self.hash_key, 0);
        hasher.write(key);
        hasher.finish()
    }
}

/// The page of a hash among `count` pages: the lowest bits of the hash, one fewer if there is no such page yet.
fn page_of(hash: u64, count: usize) -> usize {
    let bits = count.ilog2();
    let wide = hash as usize & ((2 << bits) - 1);
    if wide < count { wide } else { wide & ((1 << bits) - 1) }
}

/// The highest bits of a hash, which do not select a page. They alone tell most keys of a page apart.
const fn tag(hash: u64) -> u16 {
    (hash >> 48) as u16
}

fn find(page: &[u8], tag: u16, key: &[u8]) -> Option<Place> {
    let mut begin = 0;
    while begin < page.len() {
        let place = place(page, begin).expect("a page contains only complete entries");
        if page[begin..begin + 2] == tag.to_le_bytes()
            && page[begin + HEADER_BYTES..place.value.start] == *key
        {
            return Some(place);
        }
        begin = place.value.end;
    }
    None
}

/// The entry that begins at `begin`, if the page contains all of it.
fn place(page: &[u8], begin: usize) -> Option<Place> {
    let header = u64::from_le_bytes(*page.get(begin..)?.first_chunk::<HEADER_BYTES>()?);
    let value = begin + HEADER_BYTES + (header >> 16 & 0xffff) as usize;
    let end = value + (header >> 32) as usize;
    (end <= page.len()).then_some(Place { begin, value: value..end })
}

/// All entries of a page, each with its key.
fn entries(page: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut begin = 0;
    std::iter::from_fn(move || {
        let entry = place(page, begin)?;
        let key = &page[begin + HEADER_BYTES..entry.value.start];
        begin = entry.value.end;
        Some((&page[entry.begin..entry.value.end], key))
    })
}

fn push(page: &mut Vec<u8>, tag: u16, key: &[u8], value: &[u8]) {
    // Reserves no more than needed: spare memory in each of many pages would add up.
    page.reserve_exact(HEADER_BYTES + key.len() + value.len());
    page.extend_from_slice(&tag.to_le_bytes());
    page.extend_from_slice(&u16::try_from(key.len()).expect("within KEY_BYTES_MAX").to_le_bytes());
    page.extend_from_slice(&length(value.len()));
    page.extend_from_slice(key);
    page.extend_from_slice(value);
}

fn length(len: usize) -> [u8; 4] {
    u32::try_from(len).expect("within VALUE_BYTES_MAX").to_le_bytes()
}

/// Replaces `part` by `bytes`, and moves the bytes after it.
fn overwrite(page: &mut Vec<u8>, part: Range<usize>, bytes: &[u8]) {
    let (end, len) = (part.start + bytes.len(), page.len());
    if end > part.end {
        let more = end - part.end;
        // A large page reserves spare memory, so that a value that grows repeatedly is not copied each time. A small page takes
        // no more memory than it needs.
        if len > PAGE_BYTES {
            page.reserve(more)
        } else {
            page.reserve_exact(more)
        }
        page.resize(len + end - part.end, 0);
    }
    if end != part.end {
        page.copy_within(part.end..len, end);
        page.truncate(len - part.len() + bytes.len());
    }
    page[part.start..end].copy_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(count: u32, value: &[u8]) -> Pages {
        let mut pages = Pages::new(7);
        for key in 0..count {
            pages.put(&key.to_be_bytes(), value);
        }
        pages
    }

    fn captured(pages: &Pages) -> Vec<Section> {
        pages.capture().into_sections()
    }

    #[test]
    fn every_key_is_found_after_the_table_has_grown() {
        let pages = filled(10_000, &[9; 50]);
        assert_eq!((pages.len(), pages.bytes()), (10_000, 10_000 * (HEADER_BYTES + 54)));
        assert!(pages.pages.len() > 100, "{} pages", pages.pages.len());
        assert!((0..10_000_u32).all(|key| pages.get(&key.to_be_bytes()) == Some(&[9; 50])));
        assert_eq!(pages.get(b"nothing"), None);
    }

    #[test]
    fn a_snapshot_does_not_change_and_shares_the_unchanged_pages() {
        let mut pages = filled(1000, &[1; 100]);
        let before = captured(&pages);
        let copies: Vec<Section> = before.iter().map(|page| Section::new(page.to_vec())).collect();
        pages.put(&5_u32.to_be_bytes(), &[2; 100]);
        assert_eq!(before, copies);
        let shared =
            captured(&pages).iter().zip(&before).filter(|(new, old)| new.as_ptr() == old.as_ptr()).count();
        assert_eq!(shared, before.len() - 1);
    }

    #[test]
    fn a_restored_table_equals_the_original_and_misplaced_pages_are_refused() {
        let pages = filled(1000, b"value");
        let image = captured(&pages);
        assert_eq!(Pages::restore(7, image.clone().into_iter()), Ok(pages));
        let mut swapped = image.clone();
        swapped.swap(0, 1);
        assert!(Pages::restore(7, swapped.into_iter()).is_err());
        assert!(
            Pages::restore(8, image.clone().into_iter()).is_err(),
            "another hash key places entries in other pages"
        );
        assert!(Pages::restore(7, image.into_iter().skip(1)).is_err());
        assert!(Pages::restore(7, std::iter::empty()).is_err());
    }
}
