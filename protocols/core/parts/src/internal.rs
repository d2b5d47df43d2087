//! Parts that only the crates of this workspace use.

mod bulk_window;
mod copies;
mod prefetch;
mod rounds;
mod slow_link;
mod stream_window;

pub use bulk_window::BulkWindow;
pub use copies::{LogMemory, Scratch, ShortKey, detached, keep};
/// These have a fast hash function with a random seed. No output may depend on their order.
pub use hashbrown::{HashMap, HashSet};
pub use prefetch::{AHEAD, Group, next_group, prefetch, prefetch_value};
pub use rounds::Rounds;
pub use slow_link::time_on_slow_link;
pub use stream_window::StreamWindow;
