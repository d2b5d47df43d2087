//! The files that runs, campaigns and studies write: their fields, and how they are written, read and validated.

pub mod activity;
pub(crate) mod by_site;
pub(crate) mod campaign;
pub(crate) mod cell;
pub mod clock;
pub mod columns;
pub(crate) mod conditions;
pub(crate) mod congestion;
pub(crate) mod costs;
pub(crate) mod course;

pub(crate) mod fault_effect;
pub mod faults;
pub mod files;
pub mod gossip;
pub(crate) mod groups;
pub mod hlog;
pub(crate) mod latencies;
pub mod limits;
pub(crate) mod lines;
pub mod manifest;
pub(crate) mod memory;
pub mod metrics;
pub(crate) mod network;
pub mod numbers;
pub(crate) mod operations;
pub(crate) mod origin;

pub(crate) mod output;
pub mod place;
pub(crate) mod prediction;
pub mod quantiles;
pub(crate) mod records;
pub(crate) mod recovery;
pub mod run_dir;
pub mod slices;
pub mod study;
pub(crate) mod tail;
pub(crate) mod turn;
mod turns;
pub(crate) mod upgrade;
pub mod utc;
pub mod validate;
