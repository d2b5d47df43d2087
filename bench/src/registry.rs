//! The systems of this program.

use std::sync::OnceLock;

use qlab_machines::MachineKind;
use qlab_node::entry::{self, Entry};
use qlab_node::systems::{About, System};
use qlab_node::with_system;
use qlab_simulator::{Choice, Subject, Worlds};

/// The flags of the command line list the systems, and clap makes their parsers without any argument. So a process has one registry.
static INSTALLED: OnceLock<Registry> = OnceLock::new();

/// The name of the one system that is a program of its own.
pub(crate) const ETCD: &str = "etcd";

/// The systems that a program can measure and simulate.
#[derive(Clone, Debug)]
pub struct Registry {
    entries: Vec<Entry>,
    /// The worlds of each entry.
    worlds: Vec<fn(MachineKind, Choice) -> Worlds>,
}

/// The built-in systems.
pub fn builtin() -> Registry {
    let entries = entry::builtin();
    let worlds = |entry: &Entry| with_system!(entry.about.name, S => Worlds::new::<S> as fn(_, _) -> _);
    Registry { worlds: entries.iter().filter_map(worlds).collect(), entries }
}

impl Registry {
    /// Adds a protocol.
    ///
    /// # Panics
    /// If the laboratory cannot measure it: see the message.
    #[must_use]
    pub fn with<S: System + Subject>(mut self) -> Self {
        if let Some(reason) = self.obstacle(&S::ABOUT) {
            panic!("cannot add the system {:?}: {reason}", S::ABOUT.name);
        }
        self.entries.push(Entry::of::<S>());
        self.worlds.push(Worlds::new::<S>);
        self
    }

    fn obstacle(&self, about: &About) -> Option<&'static str> {
        let is_plain = |character: char| {
            character.is_ascii_lowercase() || character.is_ascii_digit() || character == '-'
        };
        if about.name == ETCD || self.entry(about.name).is_some() {
            Some("another system has this name; choose a new one")
        } else if about.name.is_empty() || !about.name.chars().all(is_plain) {
            Some("its name must consist of lower-case letters, digits and dashes")
        } else if about.tolerates_byzantine {
            Some(
                "only the clients of pbft can authenticate themselves and count answers; set tolerates_byzantine to false",
            )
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

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub(crate) fn entry(&self, name: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.about.name == name)
    }

    pub(crate) fn worlds(&self, name: &str, machine: MachineKind, choice: Choice) -> Option<Worlds> {
        let place = self.entries.iter().position(|entry| entry.about.name == name)?;
        Some(self.worlds[place](machine, choice))
    }
}

#[cfg(test)]
mod tests {
    use qlab_node::systems::{Pbft, Raft};

    use super::*;

    #[test]
    fn a_system_needs_a_new_and_plain_name_and_trusted_replicas() {
        let obstacle = |name, about: About| builtin().obstacle(&About { name, ..about }).unwrap_or_default();
        assert_eq!(obstacle("raft-2", Raft::ABOUT), "");
        assert!(
            ["raft", "etcd"].iter().all(|name| obstacle(name, Raft::ABOUT).starts_with("another system"))
        );
        assert!(
            ["", "My Raft", "a.b"].iter().all(|name| obstacle(name, Raft::ABOUT).starts_with("its name"))
        );
        assert!(obstacle("hotstuff", Pbft::ABOUT).contains("tolerates_byzantine"));
    }
}
