//! Clock synchronisation. A configuration with only one source breaks the laws without a seeded bug; it is a positive control.

use qlab_engine::mutants::{Mutant, mutant};

use crate::sync::Clock;

pub(crate) const MUTANTS: &[Mutant<Clock>] = &[
    mutant("exchange: wrong sign on T3 − T4", &["T1", "L"]),
    mutant("served clock: the clock is stepped instead of slewed", &["T2"]),
    mutant("select: one source is enough instead of a majority", &["T1", "L"]),
    mutant("synchroniser: the nonce is not checked", &["T1", "panic"])
        .under("duplicate,replay,delay,loss")
        .within(1_000),
];
