//! Results: the files that a measured run writes, and everything that is derived from them.
//!
//! A run writes one folder, once. Every table, ratio and generated block of text is a pure function of such folders. It can
//! therefore be derived again, which reveals a stale or edited number. This crate measures nothing and does not depend on any
//! protocol.
//!
//! Each folder imports only from those above it in this table. The types that most users need also stand at the root of the crate.
//!
//! | folder | contents | begin with |
//! |---|---|---|
//! | `format` | the files of runs, campaigns and studies, and how they are written, read and validated | [`Cell`], [`Run`], [`format::metrics`] |
//! | `analysis` | medians, ranks, ratios and capacities; whether two runs differ | [`View`], [`analysis::quantity`], [`analysis::comparison`] |
//! | `tables` | tables and sentences, for the terminal, as Markdown and for LaTeX | [`tables::layout`], [`tables::builder`] |
//! | `charts` | charts of runs, as SVG | `catalogue` |
//! | `pages` | a whole run for browsers, for the terminal and for a paper; the trend of a plan | [`pages::page`] |
//! | `book` | the generated blocks and charts of the documents, and whether they are stale | [`book`] |
//!
//! Trade-offs: folders are append-only and small, so readers load a whole run into memory. The CSV is the source of all tables
//! and has every parameter as a column. This makes it wide, and no other source is needed. The workspace compiles this crate without
//! optimisation, which shortens the first build; work on whole histograms therefore goes through `qlab_statistics::histograms`.

pub mod analysis;
pub mod book;
mod charts;

pub mod format;
pub mod pages;
pub mod tables;
#[cfg(test)]
#[path = "../tests/common/mod.rs"]
mod testing;

pub use analysis::view::View;
pub use format::activity::Activity;
pub use format::campaign::Campaign;
pub use format::cell::{
    Cell, CellKey, Convergence, CpuByRole, Durability, Freshness, Reason, Validity, Verdict,
};
pub use format::clock::Clock;
pub use format::fault_effect::{FaultEffect, OUTAGE, OVERLOAD_KIND, TRANSFER_LEADER};
pub use format::gossip::{Gossip, Quartet};
pub use format::hlog::{LatencyKind, LatencyRecord};
pub use format::limits::{Interference, Limits};
pub use format::manifest::{Code, Design, EchoCosts, Health, Machine, Manifest, Status};
pub use format::output::Output;
pub use format::place::Place;
pub use format::quantiles::Quantiles;
pub use format::run_dir::{Run, RunError, RunWriter};
pub use format::slices::Slice;
pub use format::study::Study;
pub use qlab_statistics::{self as statistics, spread};
