//! A load on one replicated object, such as a set. A read may return all of it, so answers are judged as they arrive.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

/// Says what the writes of a load add, and takes the answers. Times are those of the monotonic clock.
pub trait Object: Debug + Send + Sync + RefUnwindSafe {
    /// The key of all commands.
    fn key(&self) -> &[u8];

    /// The value of the write with this id, which is about to be sent. A retry gets the same one.
    fn value(&self, id: u64) -> [u8; 8];

    /// That write was acknowledged, or else refused.
    fn written(&self, id: u64, sent_ns: u64, is_stored: bool);

    /// A read was answered with these bytes.
    fn read(&self, sent_ns: u64, answer: &[u8]);
}
