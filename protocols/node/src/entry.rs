//! A system as a value, so that a list of systems can be made while the program runs.

use std::time::Duration;

use crate::config::Config;
use crate::formulas::Formulas;
use crate::systems::{self, About, Eventual, NAMES, OptionsError, System};
use crate::{process, with_system};

/// A [`System`] without its type. Its replicas still run code that is compiled for that type.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// Its properties.
    pub about: &'static About,
    /// Its formulas.
    pub formulas: Formulas,
    /// Checks that it has these options and that their values have the right types, but not that they fit together.
    pub check_types: fn(&toml::Table) -> Result<(), OptionsError>,
    /// Checks its options for this many replicas. Returns what it promises with them, if it is an eventually consistent store.
    pub configure: fn(&toml::Table, usize) -> Result<Option<Eventual>, OptionsError>,
    /// Options that suit places with this longest round-trip time.
    pub options_for_distance: fn(Duration) -> toml::Table,
    pub(crate) serve: fn(&Config) -> anyhow::Result<()>,
}

impl Entry {
    /// The entry of a system.
    #[must_use]
    pub fn of<S: System>() -> Self {
        Self {
            about: const { &S::ABOUT },
            formulas: S::FORMULAS,
            check_types: |options| systems::read::<S>(options).map(drop),
            configure: |options, replicas| {
                Ok(S::eventual(&systems::configure::<S>(options, replicas)?, replicas))
            },
            options_for_distance: S::options_for_distance,
            serve: process::serve::<S>,
        }
    }
}

/// The built-in systems.
#[must_use]
pub fn builtin() -> Vec<Entry> {
    NAMES.iter().filter_map(|name| with_system!(*name, S => Entry::of::<S>())).collect()
}

/// The system with this name.
pub fn find(systems: &[Entry], name: &str) -> Result<Entry, OptionsError> {
    let found = systems.iter().find(|entry| entry.about.name == name);
    found.copied().ok_or_else(|| OptionsError::UnknownSystem(name.into()))
}
