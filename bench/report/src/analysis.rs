//! What is derived from rows: medians, ranks, ratios, capacities and comparisons.

pub(crate) mod bases;
pub(crate) mod capacity;
pub(crate) mod causes;
pub mod comparison;
pub(crate) mod configurations;
pub(crate) mod costs;
pub(crate) mod differences;
pub(crate) mod disturbance;
pub(crate) mod doubt;
pub(crate) mod floors;
pub(crate) mod interval;
pub mod objective;
pub(crate) mod parameters;
pub(crate) mod quantity;
pub mod ratios;
pub mod rows;
pub(crate) mod selection;
pub(crate) mod sites;
pub(crate) mod trend;
pub(crate) mod view;
