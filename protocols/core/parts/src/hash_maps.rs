//! Maps and sets with a fast hash function and a random seed. No output may depend on their order.

pub use hashbrown::{HashMap, HashSet};
