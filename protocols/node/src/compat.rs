//! Items of earlier releases, by the module that exports them. The functions that take a name know only the built-in systems.

pub use qlab_host::{Tamper, clock, config, control};

pub(crate) mod keys {
    pub use qlab_host::keys::{PublicKey, PublicKeyError};
    use qlab_system::{Options, OptionsError, System};
    use qlab_transport::Identity;

    use crate::keys::Credentials;
    use crate::{options, with_system};

    /// The credentials of `client` for these replicas; `None` if the system does not tolerate Byzantine replicas.
    pub fn credentials(
        system: &str,
        options: &Options,
        replicas: &[Identity],
        client: &Identity,
    ) -> Result<Option<Credentials>, OptionsError> {
        let rules = with_system!(system, S => match S::ABOUT.tolerates_byzantine {
            true => S::client_rules(&options::read::<S>(options)?, replicas.len()),
            false => None,
        });
        Ok(rules.flatten().map(|rules| Credentials::new(rules, replicas, client)))
    }
}

pub(crate) mod process {
    use std::path::Path;

    use qlab_host::Tamper;
    use qlab_host::config::Config;
    pub use qlab_host::process::CLIENT_QUEUE_BYTES;
    use qlab_kernel::Protocol;
    use qlab_pbft::Pbft;

    use crate::entry;
    use crate::process::options;

    /// Runs the replica of a built-in system that `config` describes until it is ordered to stop or its standard input closes. An error is
    /// also reported on standard output.
    pub fn run(config: &Path) -> anyhow::Result<()> {
        qlab_host::process::run(config, |config| {
            (entry::find(&entry::builtin(), &config.system)?.serve)(config)
        })
    }

    /// Runs a PBFT replica whose inputs and outputs `tamper` changes. Lines of standard input that `takes` accepts do not reach the
    /// host.
    pub fn run_byzantine<T: Tamper<Pbft>>(
        config: &Path,
        tamper: impl FnOnce(&Config) -> anyhow::Result<T>,
        takes: impl FnMut(&str) -> bool + Send + 'static,
    ) -> anyhow::Result<()> {
        qlab_host::process::run(config, |config| {
            let system = &config.system;
            anyhow::ensure!(
                system == Pbft::NAME,
                "only replicas of {} can be Byzantine, not of {system}",
                Pbft::NAME
            );
            qlab_host::process::serve::<Pbft>(config, &options::<Pbft>(config)?, tamper(config)?, takes)
        })
    }
}

pub(crate) mod systems {
    use std::time::Duration;

    use qlab_machines::MachineKind;
    use qlab_quorum::Dynamo;
    use qlab_quorum::dynamo::Guarantee;
    pub use qlab_system::{About, Keys, Leader, OptionsError, System};

    use crate::entry::{self, Entry};
    use crate::options::configure;

    fn builtin(system: &str) -> Result<Entry, OptionsError> {
        entry::find(&entry::builtin(), system)
    }

    /// The properties of the system with this name.
    pub fn about(system: &str) -> Result<&'static About, OptionsError> {
        Ok(builtin(system)?.about)
    }

    /// Checks a system's name and its options for a cluster of `replicas` replicas, without starting anything.
    pub fn check(system: &str, options: &toml::Table, replicas: usize) -> Result<(), OptionsError> {
        (builtin(system)?.configure)(options, replicas).map(drop)
    }

    /// Options of a system that suit places with this longest round-trip time.
    pub fn options_for_distance(system: &str, round_trip: Duration) -> toml::Table {
        builtin(system).map(|entry| (entry.options_for_distance)(round_trip)).unwrap_or_default()
    }

    /// Checks that a system supports a state machine.
    pub fn check_machine(system: &str, machine: MachineKind) -> Result<(), OptionsError> {
        about(system)?.check_machine(machine)
    }

    /// Checks that a system has an option and that the value is of the right type. [`check`] also checks that the options are
    /// compatible.
    pub fn check_option(system: &str, key: &str, value: toml::Value) -> Result<(), OptionsError> {
        (builtin(system)?.check_types)(&toml::Table::from_iter([(key.to_owned(), value)]))
    }

    /// The consistency guarantee of Dynamo with these options. Reports must state it beside every figure.
    pub fn dynamo_guarantee(options: &toml::Table, replicas: usize) -> Result<Guarantee, OptionsError> {
        Ok(configure::<Dynamo>(options, replicas)?.guarantee(replicas))
    }
}
