//! Numbers that follow from a seed or an id, without any state.

/// The seed of one of a run's independent random generators.
pub(crate) const fn stream_seed(seed: u64, stream: u64) -> u64 {
    mixed(mixed(seed) ^ stream)
}

/// A bijective hash (the finalizer of `splitmix64`, Steele, Lea and Flood, OOPSLA 2014).
pub(crate) const fn mixed(id: u64) -> u64 {
    let id = id.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let id = (id ^ (id >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let id = (id ^ (id >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    id ^ (id >> 31)
}
