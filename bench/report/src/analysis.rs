//! What is derived from rows: medians, ranks, ratios, capacities and comparisons.

pub(crate) mod answer;
pub mod capacity;
pub mod comparison;
pub mod objective;
pub(crate) mod parameters;
pub mod ratios;
pub mod rows;
pub(crate) mod selection;
