//! Copies of keys, values and entries. A slice of a received frame would keep the whole frame in memory.

use bytes::{Bytes, BytesMut};
use qlab_kernel::Batch;
use qlab_kernel::knob::Knob;
use smallvec::SmallVec;

/// Size of a block of [`Scratch`].
const BLOCK_BYTES: usize = 4 << 10;

/// Size of a block of [`LogMemory`].
const LOG_BLOCK_BYTES: Knob = Knob { usual: 1 << 20, tiny: 100 };
/// More than a jumbo packet holds, so such a frame was put together in another buffer. A smaller one may be a slice of a block with many
/// other packets.
const OWN_BUFFER_BYTES_MIN: usize = 9000;

/// A stored key. A short one lies within its register.
pub type ShortKey = SmallVec<[u8; 16]>;

/// Memory for bytes that live no longer than an operation or a message. Neighbours share a block and its reference count, and each
/// keeps the block in memory.
#[derive(Clone, Debug, Default)]
pub struct Scratch {
    block: BytesMut,
}

impl Scratch {
    /// A copy of `bytes`.
    pub fn copy(&mut self, bytes: &[u8]) -> Bytes {
        self.write(bytes.len(), |block| block.extend_from_slice(bytes))
    }

    /// What `write` appends, which should be at most `bytes_max` long.
    pub fn write(&mut self, bytes_max: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
        if self.block.capacity() < bytes_max {
            self.block = BytesMut::with_capacity(bytes_max.max(BLOCK_BYTES));
        }
        write(&mut self.block);
        self.block.split().freeze()
    }
}

/// Memory for the entries of a log. Neighbours share a block, so an entry costs less than one allocation. A block holds nothing else, so a
/// limit on the bytes of a log limits its memory, however many reads and heartbeats arrive between its entries.
#[derive(Debug, Default)]
pub struct LogMemory {
    block: BytesMut,
}

impl LogMemory {
    /// The entry with the commands of a received batch.
    pub fn keep(&mut self, batch: Batch) -> Batch {
        match batch.len() {
            // Even an empty slice may refer to its buffer.
            0 => Batch::default(),
            bytes @ 1..OWN_BUFFER_BYTES_MIN => self.join(bytes, [batch]),
            _ => batch,
        }
    }

    /// The entry with the commands of several batches, which have so many bytes together.
    pub(crate) fn join(&mut self, bytes: usize, batches: impl IntoIterator<Item = Batch>) -> Batch {
        if self.block.capacity() < bytes {
            self.block = BytesMut::with_capacity(LOG_BLOCK_BYTES.get().max(bytes));
        }
        batches.into_iter().for_each(|batch| self.block.extend_from_slice(batch.bytes()));
        Batch::trusted(self.block.split().freeze())
    }
}

/// The same bytes, without a reference to a block of received packets.
#[must_use]
pub fn detached(bytes: &Bytes) -> Bytes {
    if bytes.len() < OWN_BUFFER_BYTES_MIN { Bytes::copy_from_slice(bytes) } else { bytes.clone() }
}

/// A copy of `value` for a store. It takes over the memory of the value that it replaces, if nothing else refers to that and the
/// size fits.
#[must_use]
pub fn keep(value: &[u8], replaced: Option<Bytes>) -> Bytes {
    let fits = |memory: &BytesMut| (value.len()..=value.len() + value.len() / 8).contains(&memory.capacity());
    let Some(mut memory) = replaced.and_then(|replaced| replaced.try_into_mut().ok()).filter(fits) else {
        return Bytes::copy_from_slice(value);
    };
    memory.clear();
    memory.extend_from_slice(value);
    // After a split, the memory of the reference count is reused, too.
    memory.split().freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_reused_only_if_it_fits_and_has_no_other_reference() {
        let first = keep(&[1; 100], None);
        let address = first.as_ptr();
        let second = keep(&[2; 99], Some(first));
        let third = keep(&[3; 99], Some(second.clone()));
        assert_eq!((second.as_ptr(), &second[..], &third[..]), (address, &[2; 99][..], &[3; 99][..]));
        assert_eq!(keep(&[4], Some(third)).try_into_mut().unwrap().capacity(), 1);
    }
}
