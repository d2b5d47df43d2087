//! What the simulation tests of the built-in protocols share. Each protocol has them in `tests/simulation`.
//!
//! Every function panics if its check fails. Nothing here is promised to users.
//!
//! | module | checks that |
//! |---|---|
//! | `swarm` | a short campaign breaks no law, and reaches every fault and notable event |
//! | `seeds` | a seed repeats its world, and seeds vary the whole configuration |
//! | `control` | a known defect does break a law |
//! | `scenarios` | each scenario prints the output in its text |

#![forbid(unsafe_code)]

pub mod control;
pub mod scenarios;
pub mod seeds;
pub mod swarm;
