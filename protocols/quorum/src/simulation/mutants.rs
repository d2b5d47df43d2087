//! Seeded bugs, each with the invariants that must find it.

pub(super) mod abd;
pub(super) mod dynamo;
