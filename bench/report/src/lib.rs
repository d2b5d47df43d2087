//! Results: the files that a measured run writes, and everything that is derived from them.
//!
//! A run writes one folder, once. Every table, ratio and generated block of text is a pure function of such folders. It can
//! therefore be derived again, which reveals a stale or edited number. This crate measures nothing and does not depend on any
//! protocol.
//!
//! Each folder imports only from those above it in this table. The public modules stand at the root of the crate, whatever their folder.
//!
//! | folder | contents | begin with |
//! |---|---|---|
//! | `format` | the files of runs, campaigns and studies, and how they are written, read and validated | [`Cell`], [`Run`], [`metrics`] |
//! | `analysis` | medians, ranks, ratios and capacities; whether two runs differ | [`rows`], [`ratios`], [`capacity`], [`comparison`] |
//! | `tables` | tables and sentences, for the terminal, as Markdown and for LaTeX | [`layout`], [`table`], [`markdown`] |
//! | `charts` | charts of runs, as SVG | [`charts`] |
//! | `pages` | a whole run for browsers, for the terminal and for a paper; the trend of a plan | [`page`] |
//! | `book` | the generated blocks and charts of the documents, and whether they are stale | [`book`] |
//!
//! Trade-offs: folders are append-only and small, so readers load a whole run into memory. The CSV is the source of all tables
//! and has every parameter as a column. This makes it wide, and no other source is needed. The workspace compiles this crate without
//! optimisation, which shortens the first build; work on whole histograms therefore goes through `qlab_statistics::histograms`.

mod analysis;
pub mod book;
pub mod charts;

mod format;
#[doc(hidden)]
pub mod internal;
mod pages;
mod tables;
#[cfg(test)]
#[path = "../tests/common/mod.rs"]
mod testing;

pub use analysis::view::View;
pub use analysis::{comparison, objective, ratios, rows};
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
pub use format::{
    activity, clock, columns, faults, files, gossip, hlog, limits, manifest, metrics, numbers, place,
    quantiles, run_dir, slices, study, utc, validate,
};
pub use pages::page;
pub use qlab_statistics::{self as statistics, spread};
pub use tables::{counters, fault_table, layout, markdown, ratio_table, side_by_side, table};

/// Campaigns of simulated worlds: the file that each writes under `results/campaigns`, and its tables.
pub mod campaign {
    pub use crate::{format::campaign::*, tables::campaign::*};
}

/// Capacity: the highest rate at which a system keeps a latency objective. A rate passes if it meets no [`Obstacle`](capacity::Obstacle).
pub mod capacity {
    pub use crate::analysis::{capacity::*, objective::Objective, view::verdicts_in_words};
    pub use crate::format::{cell::OBJECTIVE, place::SEARCH_PREFIX};
    pub use crate::tables::capacity::layout;
}

/// One row of results: one measurement of a system under a load.
pub mod cell {
    pub use crate::format::{cell::*, output::Output};
}

/// Where the time of requests went: the stages of the median request and of the slowest 1 %, and the causes of the latter.
pub mod tail {
    pub use crate::analysis::causes::sentences;
    pub use crate::format::{course::*, tail::*};
}
