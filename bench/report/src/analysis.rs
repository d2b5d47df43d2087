//! What is derived from rows: medians, ranks, ratios, capacities and comparisons.

pub(crate) mod bases;
pub mod capacity;
pub(crate) mod causes;
pub mod comparison;
pub(crate) mod configurations;
pub mod costs;
pub mod differences;
pub mod disturbance;
pub(crate) mod doubt;
pub(crate) mod floors;
pub mod interval;
pub mod objective;
pub(crate) mod order;
pub(crate) mod parameters;
pub mod quantity;
pub mod ratios;
pub(crate) mod rows;
pub mod rule;
pub mod selection;
pub(crate) mod sites;
pub(crate) mod slo;
pub(crate) mod trend;
pub(crate) mod view;
