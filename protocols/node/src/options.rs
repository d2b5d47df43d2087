//! Reads the options of a system. An unknown key is an error that lists the valid ones.

use qlab_parts::Configuration;
use qlab_system::{Options, OptionsError, System};

/// Creates the configuration from a table of options.
pub(crate) fn configure<S: System>(options: &Options, replicas: usize) -> Result<S::Config, OptionsError> {
    let config = read::<S>(options)?;
    config.validate(replicas).map_err(|error| invalid::<S>(error.to_string()))?;
    Ok(config)
}

/// Reads the options, without checking that they are compatible.
pub(crate) fn read<S: System>(options: &Options) -> Result<S::Config, OptionsError> {
    options.clone().try_into().map_err(|error: toml::de::Error| invalid::<S>(error.message().to_owned()))
}

pub(crate) const fn invalid<S: System>(reason: String) -> OptionsError {
    OptionsError::Invalid { system: S::ABOUT.name, reason }
}
