//! The list of built-in systems. Each describes itself in its own crate.

pub use qlab_clocks::sync::Clock;
pub use qlab_epaxos::EPaxos;
pub use qlab_gossip::GossipStore;
pub use qlab_jolteon::Jolteon;
pub use qlab_paxos::{CasPaxos, MultiPaxos, Paxos};
pub use qlab_pbft::Pbft;
pub use qlab_quorum::{Abd, Dynamo};
pub use qlab_raft::Raft;
// For `with_system!`.
pub use qlab_system::System;
use qlab_system::{About, OptionsError};
pub use qlab_unreplicated::Unreplicated;

/// Selects a system by name. `with_system!(name, S => f::<S>())` evaluates the expression with the system's type as `S`. The
/// result is `Some` of its value, or `None` if no system has that name. `with_system!(names)` is the array of all names.
#[macro_export]
macro_rules! with_system {
    (names) => { $crate::with_system!(@every names []) };
    ($name:expr, $system:ident => $do:expr) => { $crate::with_system!(@every pick [$name, $system => $do]) };
    (@every $rule:ident $args:tt) => {
        $crate::with_system!(
            @$rule $args Unreplicated Raft MultiPaxos Paxos CasPaxos EPaxos Pbft Jolteon Abd Dynamo GossipStore Clock
        )
    };
    (@names [] $($each:ident)*) => { [$(<$crate::systems::$each as $crate::systems::System>::ABOUT.name),*] };
    (@pick [$name:expr, $system:ident => $do:expr] $($each:ident)*) => {
        match $name {
            $(name if name == <$crate::systems::$each as $crate::systems::System>::ABOUT.name => {
                type $system = $crate::systems::$each;
                Some($do)
            })*
            _ => None,
        }
    };
}

/// The names of the built-in systems.
pub const NAMES: &[&str] = &with_system!(names);

/// The properties of the built-in system with this name.
pub fn about(name: &str) -> Result<&'static About, OptionsError> {
    with_system!(name, S => const { &S::ABOUT }).ok_or_else(|| OptionsError::UnknownSystem(name.into()))
}
