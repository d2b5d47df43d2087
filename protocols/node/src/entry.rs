//! A system as a value, so that a list of systems can be made while the program runs.

use std::time::Duration;

use qlab_engine::scenario::Scenarios;
use qlab_engine::{Choice, Subject, Worlds};
use qlab_host::config::Config;
use qlab_kernel::{NodeId, NodeSet, Seat};
#[cfg(feature = "libraries")]
use qlab_libraries::{Adapter, OmniPaxos, Openraft, RaftRs};
use qlab_machines::MachineKind;
use qlab_parts::Configuration;
use qlab_parts::config::Describe;
use qlab_parts::parcel;
use qlab_system::{
    About, Behaviour, ClientRules, Counter, Eventual, Formulas, Options, OptionsError, System,
};
use strum::IntoEnumIterator;

use crate::systems::NAMES;
use crate::{options, process, with_system};

/// A [`System`] without its type. Its replicas still run code that is compiled for that type.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// Its properties.
    pub about: &'static About,
    /// [`System::VERSION`].
    pub version: Option<&'static str>,
    /// Its formulas.
    pub formulas: Formulas,
    /// Whether it has compare-and-set.
    pub swaps: bool,
    /// Whether its voters can change.
    pub changes_members: bool,
    /// Its own counters.
    pub counters: &'static [Counter],
    /// Describes its options.
    pub schema: Option<Describe>,
    /// Checks that it has these options and that their values have the right types, but not that they fit together.
    pub check_types: fn(&Options) -> Result<(), OptionsError>,
    /// Checks its options for this many replicas.
    pub configure: fn(&Options, usize) -> Result<Configured, OptionsError>,
    /// [`System::awaited_peers`] with these options, for this many replicas.
    pub awaited_peers: fn(&Options, usize) -> Result<usize, OptionsError>,
    /// The same for [`System::value_bytes_max`].
    pub value_bytes_max: fn(&Options, usize) -> Result<usize, OptionsError>,
    /// The variant that these options choose.
    pub variant: fn(&Options) -> Result<Variant, OptionsError>,
    /// Options that suit places with this longest round-trip time.
    pub options_for_distance: fn(Duration) -> Options,
    /// Runs a replica until it is ordered to stop or its standard input closes.
    pub serve: fn(&Config) -> anyhow::Result<()>,
    /// The same for a replica that becomes Byzantine [on order](crate::byzantine::order).
    pub serve_byzantine: fn(&Config) -> anyhow::Result<()>,
    /// Its simulations.
    pub worlds: fn(MachineKind, Choice) -> Worlds,
    /// Runs its scripted scenarios, if it has any.
    pub scenarios: Option<Scenarios>,
}

/// What follows from the options of a system.
#[derive(Clone, Debug, Default)]
pub struct Configured {
    /// What it promises, if it is an eventually consistent store.
    pub eventual: Option<Eventual>,
    /// What its clients must do, if it tolerates Byzantine replicas.
    pub client_rules: Option<(ClientRules, parcel::Limits)>,
    /// What a Byzantine replica can do in a measured run.
    pub behaviours: Vec<Behaviour>,
}

/// The variant of a protocol that its options choose.
#[derive(Clone, Copy, Debug)]
pub struct Variant {
    /// [`System::formulas`].
    pub formulas: Formulas,
    /// [`System::OPTIONS_IN_FORMULAS`].
    pub options_in_formulas: &'static [&'static str],
    /// [`System::rotates_leader`].
    pub rotates_leader: bool,
}

impl Entry {
    /// The entry of a system.
    #[must_use]
    pub fn of<S: System + Subject>() -> Self {
        Self {
            about: const { &S::ABOUT },
            version: S::VERSION,
            formulas: S::FORMULAS,
            swaps: S::SWAPS,
            changes_members: S::SET_SPARES.is_some(),
            counters: S::COUNTERS,
            schema: S::Config::SCHEMA,
            check_types: |options| options::read::<S>(options).map(drop),
            configure: configure::<S>,
            awaited_peers: |options, replicas| {
                Ok(S::awaited_peers(&options::configure::<S>(options, replicas)?, replicas))
            },
            value_bytes_max: |options, replicas| {
                Ok(S::value_bytes_max(&options::configure::<S>(options, replicas)?, replicas))
            },
            variant: |options| {
                let config = options::read::<S>(options)?;
                Ok(Variant {
                    formulas: S::formulas(&config),
                    options_in_formulas: S::OPTIONS_IN_FORMULAS,
                    rotates_leader: S::rotates_leader(&config),
                })
            },
            options_for_distance: S::options_for_distance,
            serve: process::serve::<S>,
            serve_byzantine: process::serve_byzantine::<S>,
            worlds: Worlds::new::<S>,
            scenarios: S::SCENARIOS,
        }
    }
}

fn configure<S: System>(options: &Options, replicas: usize) -> Result<Configured, OptionsError> {
    let config = options::configure::<S>(options, replicas)?;
    let client_rules = S::client_rules(&config, replicas).map(|rules| (rules, S::parcel_limits(&config)));
    if client_rules.is_some() != S::ABOUT.tolerates_byzantine {
        return Err(options::invalid::<S>(
            "a system must have client_rules exactly if it tolerates Byzantine replicas".into(),
        ));
    }
    if client_rules.is_some_and(|(rules, _)| rules.matching > 1) && !S::EVERY_REPLICA_ANSWERS {
        return Err(options::invalid::<S>(
            "its clients wait for several answers, so EVERY_REPLICA_ANSWERS must be true".into(),
        ));
    }
    let has = |behaviour: &Behaviour| {
        let seat = || Seat { me: NodeId(0), members: NodeSet::first(replicas), seed: 0 };
        S::ABOUT.tolerates_byzantine && S::misbehave(*behaviour, seat(), &config).is_some()
    };
    let behaviours = Behaviour::iter().filter(has).collect();
    Ok(Configured { eventual: S::eventual(&config, replicas), client_rules, behaviours })
}

/// The built-in systems, and the libraries if that feature is on. Their hosts are compiled here, with the same optimisation.
#[must_use]
pub fn builtin() -> Vec<Entry> {
    let own = NAMES.iter().filter_map(|name| with_system!(*name, S => Entry::of::<S>()));
    #[cfg(feature = "libraries")]
    let own = own.chain([
        Entry::of::<Adapter<RaftRs>>(),
        Entry::of::<Adapter<OmniPaxos>>(),
        Entry::of::<Adapter<Openraft>>(),
    ]);
    own.collect()
}

/// The system with this name.
pub fn find(systems: &[Entry], name: &str) -> Result<Entry, OptionsError> {
    let found = systems.iter().find(|entry| entry.about.name == name);
    found.copied().ok_or_else(|| OptionsError::UnknownSystem(name.into()))
}
