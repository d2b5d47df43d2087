//! Paths of earlier releases.

pub use qlab_causality::{
    Dot, HybridClock, HybridTime, LamportClock, Order, Siblings, TooFarAhead, TooManySiblings, VectorClock,
    dotted, hybrid, lamport, vector,
};
