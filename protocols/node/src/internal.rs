//! For the laboratory only: any release may change these items.

use qlab_system::{Formulas, Options, OptionsError, System};

use crate::systems::NAMES;
use crate::{options, with_system};

/// The functions of a system that its [`Entry`](crate::entry::Entry) lacks. Programs build entries, so these get no further field.
#[derive(Clone, Copy, Debug)]
pub struct Hooks {
    /// [`System::awaited_peers`] with these options, for this many replicas.
    pub awaited_peers: fn(&Options, usize) -> Result<usize, OptionsError>,
    /// The same for [`System::value_bytes_max`].
    pub value_bytes_max: fn(&Options, usize) -> Result<usize, OptionsError>,
    /// The variant that these options choose.
    pub variant: fn(&Options) -> Result<Variant, OptionsError>,
}

/// The variant of a protocol that its options choose.
pub struct Variant {
    /// [`System::formulas`].
    pub formulas: Formulas,
    /// [`System::OPTIONS_IN_FORMULAS`].
    pub options_in_formulas: &'static [&'static str],
    /// [`System::rotates_leader`].
    pub rotates_leader: bool,
}

impl Hooks {
    /// Those of a system.
    #[must_use]
    pub fn of<S: System>() -> Self {
        Self {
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
        }
    }

    /// Those of the built-in systems, in the order of [their entries](crate::entry::builtin).
    #[must_use]
    pub fn builtin() -> Vec<Self> {
        NAMES.iter().filter_map(|name| with_system!(*name, S => Self::of::<S>())).collect()
    }
}
