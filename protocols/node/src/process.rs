//! The replica process of a system.

use qlab_host::Honest;
use qlab_host::config::Config;
use qlab_system::System;
use qlab_transport::Identity;

use crate::byzantine::{ByzantineReplica, OrderedBehaviour};
use crate::keys;

/// Runs a correct replica.
pub(crate) fn serve<S: System>(config: &Config) -> anyhow::Result<()> {
    qlab_host::process::serve::<S>(config, &options::<S>(config)?, Honest, |_| false)
}

/// Runs a replica that becomes Byzantine on order.
pub(crate) fn serve_byzantine<S: System>(config: &Config) -> anyhow::Result<()> {
    // `const`, so that this second host is compiled only for the systems that need it.
    if const { !S::ABOUT.tolerates_byzantine } {
        anyhow::bail!("{} does not tolerate Byzantine replicas", S::NAME);
    }
    let (options, ordered) = (options::<S>(config)?, OrderedBehaviour::default());
    let replica = ByzantineReplica::<S>::new(ordered.clone(), config.seat(), options.clone());
    qlab_host::process::serve::<S>(config, &options, replica, move |line| ordered.take(line))
}

/// The protocol's configuration, from the options in `config` and this replica's keys. Fails if the system does not support the state
/// machine.
fn options<S: System>(config: &Config) -> anyhow::Result<S::Config> {
    S::ABOUT.check_machine(config.machine.parse()?)?;
    let (spares, replicas) = (usize::from(config.spares), config.replicas.len());
    anyhow::ensure!(spares < replicas, "spares is {spares}, but there are only {replicas} replicas");
    let mut options = crate::options::configure::<S>(&config.options, replicas - spares)?;
    match S::SET_SPARES {
        Some(set_spares) => set_spares(&mut options, spares),
        None => anyhow::ensure!(spares == 0, "the members of {} cannot change: remove spares", S::NAME),
    }
    if S::ABOUT.tolerates_byzantine {
        S::set_keys(&mut options, keys::keyring(config, &Identity::load(&config.identity)?)?);
    }
    Ok(options)
}
