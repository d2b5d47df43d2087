//! The systems of this program.

use std::sync::OnceLock;

use qlab_engine::Subject;
use qlab_node::entry::{self, Entry, Variant};
use qlab_system::{About, Counter, Options, OptionsError, System};

/// The flags of the command line list the systems, and clap makes their parsers without any argument. So a process has one registry.
static INSTALLED: OnceLock<Registry> = OnceLock::new();

/// The systems that a program can measure and simulate.
#[derive(Clone, Debug)]
pub struct Registry {
    systems: Vec<Entry>,
}

/// The systems of the feature `libraries`.
const LIBRARIES: [&str; 3] = ["raft-rs", "omnipaxos", "openraft"];

/// The built-in systems, with the libraries if the feature `libraries` is on.
pub fn builtin() -> Registry {
    Registry { systems: entry::builtin() }
}

/// Whether a system is one of those.
pub(crate) fn is_builtin(name: &str) -> bool {
    qlab_node::systems::NAMES.contains(&name) || LIBRARIES.contains(&name)
}

/// How to get a library that this build lacks; `None` for any other name.
pub(crate) fn advice_on_library(typed: &str) -> Option<String> {
    let name = qlab_input::name(typed, LIBRARIES, |name| *name).filter(|_| !cfg!(feature = "libraries"))?;
    Some(format!(
        "this build lacks {name}: use cargo run --release --features libraries, or the archive of a release"
    ))
}

impl Registry {
    /// Adds a protocol.
    ///
    /// # Panics
    /// If its name is taken, or a name is not valid: see the message.
    #[must_use]
    pub fn with<S: System + Subject>(mut self) -> Self {
        if let Some(reason) = self.obstacle(S::NAME, &S::ABOUT, S::COUNTERS) {
            panic!("cannot add the system {:?}: {reason}", S::ABOUT.name);
        }
        self.systems.push(Entry::of::<S>());
        self
    }

    fn obstacle(&self, protocol: &str, about: &About, counters: &[Counter]) -> Option<&'static str> {
        let is_plain = |name: &str, joint: char| {
            !name.is_empty()
                && name.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == joint)
        };
        if qlab_products::find(about.name).is_some() || self.entry(about.name).is_some() {
            Some("another system has this name; choose a new one")
        } else if about.name != protocol {
            Some("ABOUT.name must be NAME")
        } else if !is_plain(about.name, '-') {
            Some("its name must consist of lower-case letters, digits and dashes")
        } else if !counters.iter().all(|counter| is_plain(counter.name, '_')) {
            Some("the names of its counters must consist of lower-case letters, digits and underscores")
        } else {
            None
        }
    }

    /// Makes this the registry of the process.
    pub(crate) fn install(self) {
        INSTALLED.set(self).expect("the laboratory is started once in a process");
    }

    /// The registry of the process: the built-in systems, unless another one is installed.
    pub(crate) fn installed() -> &'static Self {
        INSTALLED.get_or_init(builtin)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> + Clone {
        self.systems.iter()
    }

    /// The error lists all names.
    pub(crate) fn find(&self, name: &str) -> Result<Entry, OptionsError> {
        entry::find(&self.systems, name)
    }

    pub(crate) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries().find(|entry| entry.about.name == name)
    }

    /// Most peers that a replica waits for before it answers; `None` for an unknown system or invalid options.
    pub(crate) fn awaited_peers(&self, name: &str, options: &Options, replicas: usize) -> Option<usize> {
        (self.entry(name)?.awaited_peers)(options, replicas).ok()
    }

    /// `None` for an unknown system or invalid options.
    pub(crate) fn value_bytes_max(&self, name: &str, options: &Options, replicas: usize) -> Option<usize> {
        (self.entry(name)?.value_bytes_max)(options, replicas).ok()
    }

    /// `None` for an unknown system or options that cannot be read.
    pub(crate) fn variant(&self, name: &str, options: &Options) -> Option<Variant> {
        (self.entry(name)?.variant)(options).ok()
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::Protocol;
    use qlab_node::systems::{NAMES, Raft};
    use qlab_node::with_system;

    use super::*;

    #[test]
    fn a_system_and_its_counters_need_new_and_plain_names() {
        let obstacle = |name, counter| {
            let counters = [Counter { name: counter, meaning: "" }];
            builtin().obstacle(name, &About { name, ..Raft::ABOUT }, &counters).unwrap_or_default()
        };
        assert_eq!(obstacle("raft-2", "sent_again"), "");
        assert!(["raft", "etcd"].iter().all(|name| obstacle(name, "x").starts_with("another system")));
        assert!(["", "My Raft", "a.b"].iter().all(|name| obstacle(name, "x").starts_with("its name")));
        assert!(obstacle("raft-2", "a,b").contains("its counters"));
    }

    #[test]
    fn the_peers_that_dynamo_waits_for_follow_from_its_quorums() {
        let peers = |name, options: &str| builtin().awaited_peers(name, &options.parse().unwrap(), 5);
        assert_eq!(
            [peers("dynamo", ""), peers("dynamo", "quorum_write = 4"), peers("raft", "")],
            [0, 3, 2].map(Some)
        );
    }

    #[test]
    fn every_built_in_system_could_be_added_from_outside() {
        let empty = Registry { systems: Vec::new() };
        for name in NAMES {
            let added = with_system!(*name, S => empty.obstacle(S::NAME, &S::ABOUT, S::COUNTERS));
            assert_eq!(added, Some(None), "{name}");
        }
    }
}
