//! Newtypes for all numbered items, so that the compiler rejects a token where an owner is expected.

use std::fmt;

use qlab_kernel::wire;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        wire!(struct $name { 0 });
    };
}

number!(
    /// Identifier of a lock, and of the register that it protects. Clients choose it. A client that uses names takes a hash of
    /// the name.
    LockId
);
number!(
    /// Identifier of an owner, numbered from 1 in the order of opening, so an older owner has a smaller number. Deadlock
    /// prevention compares these numbers like timestamps. A victim that tries again keeps its number.
    OwnerId
);
number!(
    /// A fencing token, from 1. Of two grants of any locks, the later one has the larger token.
    Token
);
