//! The facts that measurements and simulations share.

use qlab_checker::Model;
use qlab_kernel::Protocol;
use qlab_system::{ClientRules, Keys, System};

type RulesOf<P> = fn(&<P as Protocol>::Config, usize) -> Option<ClientRules>;

/// What a protocol states as a [`System`], for the simulator, which also runs protocols that are no system.
#[derive(Debug)]
pub struct Description<P: Protocol> {
    keys: Keys,
    pub(crate) replicas: usize,
    pub(crate) swaps: bool,
    pub(crate) tolerates_byzantine: bool,
    pub(crate) client_rules: Option<RulesOf<P>>,
}

impl<P: System> Description<P> {
    /// The facts of the protocol's implementation of [`System`].
    pub const OF_SYSTEM: Self = Self {
        keys: P::ABOUT.keys,
        replicas: P::ABOUT.replicas as usize,
        swaps: P::SWAPS,
        tolerates_byzantine: P::ABOUT.tolerates_byzantine,
        client_rules: Some(P::client_rules),
    };
}

impl<P: Protocol> Description<P> {
    pub(crate) const STORE: Self =
        Self { keys: Keys::Store, replicas: 3, swaps: true, tolerates_byzantine: false, client_rules: None };

    pub(crate) const fn model(&self) -> Model {
        if matches!(self.keys, Keys::WriteOnce) { Model::WriteOnce } else { Model::Kv }
    }

    pub(crate) const fn has_contexts(&self) -> bool {
        matches!(self.keys, Keys::Siblings)
    }

    pub(crate) const fn is_linearizable(&self) -> bool {
        !matches!(self.keys, Keys::Siblings | Keys::LastWriterWins)
    }
}
