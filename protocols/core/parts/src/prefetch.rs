//! Prefetching. A step of a store follows a few pointers, and each misses the processor's caches. So a store takes its steps in
//! groups, and first asks for the memory of a whole group, whose misses then overlap. No result depends on this.

use bytes::Bytes;
use smallvec::SmallVec;

/// Steps in a group.
pub const AHEAD: usize = 16;
const LINE_BYTES: usize = 64;
/// The processor finds the rest of a longer value by itself.
const PREFETCHED_BYTES_MAX: usize = 512;

/// One item for each step of a group.
pub type Group<T> = SmallVec<[T; AHEAD]>;

/// The next [`AHEAD`] steps; `None` at the end.
#[must_use]
pub fn next_group<S>(steps: &std::vec::IntoIter<S>) -> Option<&[S]> {
    steps.as_slice().chunks(AHEAD).next()
}

/// Asks for the memory of `item` itself, not for what it points to.
#[inline]
pub fn prefetch<T: ?Sized>(item: &T) {
    let start = std::ptr::from_ref(item).cast::<u8>();
    let bytes = start.addr() % LINE_BYTES + size_of_val(item).min(PREFETCHED_BYTES_MAX);
    for line in 0..bytes.div_ceil(LINE_BYTES) {
        branches::prefetch_read_data::<u8, 0>(start.wrapping_add(line * LINE_BYTES));
    }
}

/// Asks for the bytes of a value, and for its reference count.
#[inline]
pub fn prefetch_value(value: Option<&Bytes>) {
    if let Some(value) = value {
        prefetch(&value[..]);
        // The address of the count is private. Later instructions need not wait for this read, but would for an atomic change.
        std::hint::black_box(value.is_unique());
    }
}
