//! The files that runs, campaigns and studies write: their fields, and how they are written, read and validated.

pub mod activity;
pub(crate) mod added;
pub mod campaign;
pub mod cell;
pub mod clock;
pub mod columns;
pub mod faults;
pub mod files;
pub mod gossip;
pub mod hlog;
pub mod limits;
pub mod manifest;
pub mod metrics;
pub mod numbers;
pub(crate) mod operations;
pub mod place;
pub mod quantiles;
pub(crate) mod records;
pub mod run_dir;
pub mod slices;
pub mod study;
pub mod tail;
pub mod utc;
pub mod validate;
