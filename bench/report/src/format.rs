//! The files that runs, campaigns and studies write: their fields, and how they are written, read and validated.

pub(crate) mod activity;
pub mod by_site;
pub mod by_size;
pub mod campaign;
pub mod cell;
pub(crate) mod clock;
pub mod columns;
pub mod conditions;
pub mod congestion;
pub mod costs;
pub mod course;

pub(crate) mod fault_effect;
pub mod faults;
pub mod files;
pub(crate) mod gossip;
pub mod groups;
pub mod hlog;
pub(crate) mod latencies;
pub(crate) mod limits;
pub mod lines;
pub mod manifest;
pub mod memory;
pub mod metrics;
pub mod network;
pub mod numbers;
pub mod operations;
pub mod origin;

pub(crate) mod output;
pub mod pauses;
pub mod place;
pub mod prediction;
pub mod profile;
pub mod quantiles;
pub(crate) mod records;
pub mod recovery;
pub mod run_dir;
pub(crate) mod slices;
pub mod slo;
pub mod study;
pub mod tail;
pub mod turn;
mod turns;
pub(crate) mod upgrade;
pub mod utc;
pub mod validate;
