//! Seeded bugs of the unreplicated server.

use qlab_engine::mutants::{Mutant, mutant};

use crate::Unreplicated;

pub(crate) const MUTANTS: &[Mutant<Unreplicated>] =
    &[mutant("unreplicated: entries are executed before they are durable", &["G1", "G5"])];
