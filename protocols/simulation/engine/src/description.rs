//! The facts that measurements and simulations share.

use std::marker::PhantomData;

use qlab_checker::Model;
use qlab_system::{Keys, System};

/// What the simulator concludes from a protocol's implementation of [`System`]. It holds no data of its own, so a
/// protocol is simulated under the assumptions under which it is measured.
#[derive(Debug)]
pub struct Description<S>(PhantomData<S>);

impl<S: System> Description<S> {
    /// The only value.
    pub const OF_SYSTEM: Self = Self(PhantomData);

    /// The kind of object behind each key.
    #[must_use]
    pub const fn model(&self) -> Model {
        if matches!(S::ABOUT.keys, Keys::WriteOnce) { Model::WriteOnce } else { Model::Kv }
    }

    /// Whether each write carries the context of the client's last read, as in [`qlab_causality::context`].
    #[must_use]
    pub const fn has_contexts(&self) -> bool {
        matches!(S::ABOUT.keys, Keys::Siblings)
    }

    /// Whether the clients' history is linearizable. If not, the protocol's own laws define what holds instead.
    #[must_use]
    pub const fn is_linearizable(&self) -> bool {
        !matches!(S::ABOUT.keys, Keys::Siblings | Keys::LastWriterWins)
    }

    /// Whether clients ask all replicas to answer reads without ordering them.
    #[must_use]
    pub fn unordered_reads(&self, config: &S::Config) -> bool {
        S::client_rules(config, S::ABOUT.replicas as usize).is_some_and(|rules| rules.unordered_reads)
    }
}
