//! Seeded bugs, each with the laws that must find it. A system names its own as [`Subject::MUTANTS`].
//!
//! | module | holds |
//! |---|---|
//! | `mutant` | the description of a seeded bug |
//! | `locks` | the seeded bugs of the lock service |
//! | `search` | looks for seeded bugs in worlds |

mod locks;
pub(crate) mod mutant;
mod search;

use qlab_machines::MachineKind;

use crate::setup::Setup;
use crate::subject::Subject;

pub use self::locks::locks;
pub use self::mutant::Mutant;
pub use self::search::Matrix;

/// A seeded bug that the swarm finds.
#[must_use]
pub const fn mutant<P: Subject>(name: &'static str, laws: &'static [&'static str]) -> Mutant<P> {
    Mutant {
        name,
        laws,
        faults: "swarm",
        variant: None,
        config: None,
        machine: MachineKind::Kv,
        setup: Setup::default,
        setup_name: None,
        seeds_max: 100,
    }
}

/// Faults that replace the leader often and separate each new leader from the followers of the previous one.
pub const LEADERS_CHANGE: &str = "partition,one-way,partial,transfer";
