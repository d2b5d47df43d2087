//! Seeded bugs of the lock service. The service is the same on every protocol.
//!
//! The tests of the state machine contain two more, which no world can detect. Only single commands show that shared claims
//! overtake a waiting exclusive claim. Two ticks never count the same period here, because their session executes only one of them.

use super::{Mutant, mutant};
use crate::subject::Subject;

/// Only clock faults: with other faults, a lease that ends too early is rarely noticed.
const CLOCKS: &str = "clock-drift,clock-strobe";

/// The seeded bugs, each with the laws that it breaks.
#[must_use]
pub const fn locks<P: Subject>() -> [Mutant<P>; 11] {
    [
        mutant("locks: a write with an old token is accepted", &["L1"]).of_locks(),
        mutant("locks: tokens are reused after a snapshot is restored", &["L1"]).of_locks(),
        mutant("locks: a client counts its lease from the reply instead of the request", &["L2"])
            .of_locks()
            .within(2_000),
        mutant("locks: the service counts a lease from the last tick instead of the next one", &["L2"])
            .of_locks()
            .within(2_000),
        mutant("locks: leases ignore clock drift", &["L2"]).of_locks().under(CLOCKS).within(20_000),
        mutant("locks: a client that does not hold a lock can release it", &["L3"]).of_locks(),
        mutant("locks: an owner keeps its locks after its lease has ended", &["L4"]).of_locks(),
        mutant("locks: only one of several waiting shared claims is granted", &["L5"]).of_locks(),
        mutant("locks: an exclusive lock can be shared", &["L2", "L6"]).of_locks(),
        mutant("locks: the victim of a deadlock keeps its locks", &["L7"]).of_locks(),
        mutant("locks: deadlocks are not detected", &["L7"]).of_locks(),
    ]
}
