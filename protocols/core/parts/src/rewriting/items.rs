//! The items of a table in a journal record or a message.

use std::marker::PhantomData;

use bytes::Bytes;
use qlab_kernel::fields::Key;
use qlab_kernel::{Reader, Sink, Wire, WireError};

/// Items with their keys. Only their encoding is kept: a rewrite handles as many items as there are writes, and a copy of each
/// would cost more than its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Items<T> {
    count: u32,
    bytes: Bytes,
    item: PhantomData<T>,
}

impl<T: Wire> Items<T> {
    /// Whether there is no item.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Bytes of the encoded items and keys.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Decodes the items, each with its key.
    pub fn iter(&self) -> impl Iterator<Item = (Bytes, T)> + use<T> {
        let mut reader = Reader::new(self.bytes.clone());
        (0..self.count)
            .map(move |_| take(&mut reader).expect("the items were encoded here, or decoded before"))
    }
}

impl<T: Wire> FromIterator<(Bytes, T)> for Items<T> {
    fn from_iter<I: IntoIterator<Item = (Bytes, T)>>(items: I) -> Self {
        let mut builder = ItemsBuilder::default();
        items.into_iter().for_each(|(key, item)| builder.push(&key, &item));
        builder.finish()
    }
}

/// Collects [`Items`].
#[derive(Debug)]
pub struct ItemsBuilder<T> {
    count: u32,
    bytes: Vec<u8>,
    item: PhantomData<T>,
}

impl<T> Default for ItemsBuilder<T> {
    fn default() -> Self {
        Self { count: 0, bytes: Vec::new(), item: PhantomData }
    }
}

impl<T: Wire> ItemsBuilder<T> {
    /// A builder with memory for `bytes` of items.
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), ..Self::default() }
    }

    /// Adds an item.
    pub fn push(&mut self, key: &[u8], item: &T) {
        self.count += 1;
        Key::encode(key, &mut self.bytes);
        item.encode(&mut self.bytes);
    }

    /// Adds an item, unless it follows others and would end beyond `bytes_max`. Returns whether it has.
    pub(super) fn push_within(&mut self, key: &[u8], item: &T, bytes_max: usize) -> bool {
        let before = self.bytes.len();
        self.push(key, item);
        let fits = before == 0 || self.bytes.len() <= bytes_max;
        if !fits {
            self.count -= 1;
            self.bytes.truncate(before);
        }
        fits
    }

    /// Bytes of the items and keys so far.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Takes the items out.
    pub fn finish(&mut self) -> Items<T> {
        let Self { count, bytes, item } = std::mem::take(self);
        Items { count, bytes: bytes.into(), item }
    }
}

impl<T: Wire> Wire for Items<T> {
    fn encode(&self, sink: &mut impl Sink) {
        self.count.encode(sink);
        sink.put_shared(&self.bytes);
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let count = reader.u32()?;
        let mut checked = reader.clone();
        for _ in 0..count {
            take::<T>(&mut checked)?;
        }
        let bytes = reader.take(reader.left() - checked.left())?;
        Ok(Self { count, bytes, item: PhantomData })
    }
}

fn take<T: Wire>(reader: &mut Reader) -> Result<(Bytes, T), WireError> {
    Ok((Key::decode(reader)?, T::decode(reader)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_decoded_unchanged_and_invalid_ones_are_refused() {
        let pairs = [(Bytes::from_static(b"a"), true), (Bytes::from_static(b"key"), false)];
        let items: Items<bool> = pairs.clone().into_iter().collect();
        assert_eq!(items.iter().collect::<Vec<_>>(), pairs);
        let mut bytes = items.to_bytes();
        assert_eq!(Items::decode_all(bytes.clone().into()), Ok(items));
        *bytes.last_mut().unwrap() = 2;
        assert!(Items::<bool>::decode_all(bytes.into()).is_err());
    }
}
