//! The replica process of a system.

use std::path::Path;

use qlab_host::Honest;
pub use qlab_host::process::CLIENT_QUEUE_BYTES;
use qlab_kernel::Protocol;
use qlab_pbft::Pbft;
use qlab_transport::Identity;

use crate::config::Config;
use crate::systems::{self, System};
use crate::{Tamper, entry, keys};

/// Runs the replica of a built-in system that `config` describes until it is ordered to stop or its standard input closes. An error is
/// also reported on standard output.
pub fn run(config: &Path) -> anyhow::Result<()> {
    run_among(&entry::builtin(), config)
}

/// The same for a replica of one of these systems.
pub fn run_among(systems: &[entry::Entry], config: &Path) -> anyhow::Result<()> {
    qlab_host::process::run(config, |config| (entry::find(systems, &config.system)?.serve)(config))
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

/// Runs a correct replica.
pub(crate) fn serve<S: System>(config: &Config) -> anyhow::Result<()> {
    qlab_host::process::serve::<S>(config, &options::<S>(config)?, Honest, |_| false)
}

/// The protocol's configuration, from the options in `config` and this replica's keys. Fails if the system does not support the state
/// machine.
pub fn options<S: System>(config: &Config) -> anyhow::Result<S::Config> {
    S::ABOUT.check_machine(config.machine.parse()?)?;
    let mut options = systems::configure::<S>(&config.options, config.replicas.len())?;
    if S::ABOUT.tolerates_byzantine {
        S::set_keys(&mut options, keys::keyring(config, &Identity::load(&config.identity)?)?);
    }
    Ok(options)
}
