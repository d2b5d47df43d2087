//! The component to which a sample belongs: that of the innermost function that has one.
//!
//! So the time of a map, of the allocator or of a checksum counts for the component that has called it.

use qlab_report::format::profile::Component;

/// A function in a stack.
#[derive(Debug)]
pub(super) struct Frame {
    /// `None` if its file has no symbol for it.
    pub(super) function: Option<String>,
    /// The name of that file.
    pub(super) file: String,
    pub(super) is_kernel: bool,
}

/// The beginnings of paths and symbols. If a name has several, as `<Type as Trait>::f` may, the first one in the name counts.
const PATHS: &[(Component, &[&str])] = &[
    (Component::Transport, &["quinn", "rustls", "ring::", "ring_core", "qlab_transport"]),
    (Component::Hashes, &["blake3", "_blake3", "qlab_kernel::chain"]),
    (Component::Signatures, &["ed25519", "curve25519"]),
    (Component::Journal, &["qlab_journal"]),
    (Component::Machine, &["qlab_machines"]),
    (Component::Generator, &["qlab_loadgen"]),
    // `hosted` decodes messages and runs the driver, also for a protocol from another crate.
    (
        Component::Protocol,
        &["qlab_host::hosted", "qlab_driver", "qlab_parts", "qlab_bft", "qlab_keys", "qlab_causality"],
    ),
    (
        Component::Protocol,
        &["qlab_raft", "qlab_paxos", "qlab_epaxos", "qlab_pbft", "qlab_jolteon", "qlab_quorum"],
    ),
    (Component::Protocol, &["qlab_gossip", "qlab_unreplicated"]),
    (Component::Rest, &["qlab_host", "qlab_trace"]),
];

/// `frames` begin with the innermost.
pub(super) fn component(frames: &[Frame]) -> Component {
    if frames.first().is_some_and(|frame| frame.is_kernel) {
        return Component::Kernel;
    }
    if is_copy(frames) {
        return Component::Copies;
    }
    frames.iter().find_map(|frame| of_function(frame.function.as_deref()?)).unwrap_or(Component::Rest)
}

/// Most C libraries have no symbols for the variants of `memcpy` and its kin. No other function that a program calls lacks its name.
fn is_copy(frames: &[Frame]) -> bool {
    let is_libc = |frame: &Frame| frame.file.starts_with("libc.so") || frame.file.starts_with("libc-");
    let Some((innermost, callers)) = frames.split_first().filter(|(it, _)| is_libc(it)) else { return false };
    match &innermost.function {
        Some(name) => ["memcpy", "memmove", "memset", "memcmp"].iter().any(|it| name.contains(it)),
        None => !callers.first().is_some_and(is_libc),
    }
}

fn of_function(name: &str) -> Option<Component> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut paths = name.split(|c| !is_word(c));
    paths.find_map(|path| {
        PATHS.iter().find(|(_, own)| own.iter().any(|it| path.starts_with(it))).map(|it| it.0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A name that begins with `c:` is in the C library, and `c:` alone is unknown.
    fn of(names: &[&str]) -> Component {
        let frame = |name: &&str| Frame {
            function: Some(name.trim_start_matches("c:").to_owned()).filter(|it| !it.is_empty()),
            file: if name.starts_with("c:") { "libc.so.6" } else { "qlab" }.to_owned(),
            is_kernel: false,
        };
        component(&Vec::from_iter(names.iter().map(frame)))
    }

    #[test]
    fn shared_code_counts_for_its_caller() {
        let put = "<qlab_machines::kv::Kv as qlab_driver::Machine>::apply";
        for (names, expected) in [
            (&["hashbrown::raw::RawTable<T>::find", put, "qlab_driver::serve"][..], Component::Machine),
            (&["alloc::string::String::push", "qlab_raft::Raft::propose"], Component::Protocol),
            (&["sha2::sha512::compress", "ed25519_dalek::verify", "qlab_pbft::vote"], Component::Signatures),
            (&["_blake3_compress_in_place_sse41"], Component::Hashes),
            (
                &["core::ptr::drop_in_place<quinn_proto::Packet>", "qlab_host::host::Host::run"],
                Component::Transport,
            ),
            (&["chain::Chain::step", "<qlab_host::hosted::Typed<P> as X>::burst"], Component::Protocol),
            (&["qlab_host::host::Host::run"], Component::Rest),
            (&[], Component::Rest),
        ] {
            assert_eq!(of(names), expected, "{names:?}");
        }
    }

    #[test]
    fn copies_are_found_with_and_without_the_symbols_of_the_c_library() {
        assert_eq!(of(&["c:__memmove_avx_unaligned_erms", "qlab_journal::write"]), Component::Copies);
        assert_eq!(of(&["c:", "qlab_journal::write"]), Component::Copies);
        assert_eq!(of(&["c:", "c:malloc", "qlab_journal::write"]), Component::Journal);
        assert_eq!(of(&["c:_int_malloc", "c:malloc", "qlab_journal::write"]), Component::Journal);
    }
}
