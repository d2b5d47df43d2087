//! Results: the files that a measured run writes, and everything that is derived from them.
//!
//! A run writes one folder, once. Every table, ratio and generated block of text is a pure function of such folders. It can
//! therefore be derived again, which reveals a stale or edited number. This crate measures nothing and does not depend on any
//! protocol.
//!
//! | module | contents |
//! |---|---|
//! | [`cell`] | [`Cell`]: one row, its parameters, its measurements, its verdict and its validity |
//! | [`metrics`] | id, unit, meaning and heading of everything in a row or a table |
//! | [`place`], [`activity`] | where in its plan a row stands; what its replicas did |
//! | `added`, `server` | figures for which a cell has no field; the table of those that a product reports |
//! | [`faults`] | [`FaultEffect`]: the effect of one fault, and `faults.csv` |
//! | [`slices`] | [`Slice`]: measurements of a short part of a window, and `slices.csv` |
//! | [`tail`] | where the time of requests went, and `courses.jsonl` |
//! | `operations` | samples of operations, and `operations.jsonl` |
//! | [`quantiles`] | quantiles of a histogram, absent if there are too few samples |
//! | [`columns`] | the flat CSV form of a cell |
//! | [`hlog`] | latency histograms as an HdrHistogram interval log (V2) |
//! | [`manifest`] | `run.json`: code, host machine, health, design, summary, file hashes |
//! | [`limits`] | conditions of a host machine that change figures |
//! | [`run_dir`] | a run's folder: written under a temporary name, renamed when it is complete |
//! | [`gossip`], [`clock`] | the figures that only gossip and clocks have |
//! | [`utc`] | the only module that reads wall-clock time |
//! | [`ratios`], [`ratio_table`] | ratios between two systems or settings, paired by round, and their table |
//! | [`capacity`], [`objective`] | the highest rate at which a system keeps a latency objective |
//! | [`comparison`], [`statistics`] | whether two runs differ by more than chance and noise explain |
//! | `trend` | the figures of a plan over the commits that stored its runs |
//! | [`rows`], [`spread`] | cells to table rows: median and min–max over repeats, and ranks where the data supports them |
//! | [`layout`], `metric_table` | a table as text; with the metric of each column |
//! | `figures`, `parameters` | the table of all figures |
//! | [`counters`] | the table of the counters that a protocol declares |
//! | [`side_by_side`] | one short row for each system, from a saturating load and a common rate |
//! | `summary` | the overview of all systems: one row for each |
//! | `joined`, `answer` | the short table of joined rounds; the result in one sentence |
//! | [`table`], [`markdown`], `latex` | a layout as terminal text, as Markdown and for LaTeX |
//! | [`numbers`] | numbers in short form: `12.3k`, `184 µs` |
//! | [`fault_table`] | the effects of faults, as a table |
//! | [`charts`] | charts of runs |
//! | [`page`], `terminal`, `export` | a run as a page for browsers, as text, and as files for a paper |
//! | `regions` | latency by the site of clients, as a table and as a chart |
//! | [`book`] | the generated blocks in README files and the charts, and whether they are stale |
//! | [`campaign`] | campaigns of simulated worlds: their files and tables |
//! | [`study`] | the findings of `qlab study`: their files and tables |
//! | [`files`] | writes that lose no file of the user |
//! | [`validate`] | whether a run's folder is complete and consistent |
//!
//! Trade-offs: folders are append-only and small, so readers load a whole run into memory. The CSV is the source of all tables
//! and has every parameter as a column. This makes it wide, and no other source is needed.

mod analysis;
pub mod book;
pub mod charts;
mod compat;
mod format;
#[doc(hidden)]
pub mod internal;
mod pages;
mod tables;
#[cfg(test)]
#[path = "../tests/common/mod.rs"]
mod testing;

pub use analysis::{capacity, comparison, objective, ratios, rows};
pub use format::activity::Activity;
pub use format::campaign::Campaign;
pub use format::cell::{
    Cell, CellKey, Convergence, CpuByRole, Durability, Freshness, Output, Reason, Validity, Verdict,
};
pub use format::clock::Clock;
pub use format::faults::{FaultEffect, OUTAGE, OVERLOAD_KIND, TRANSFER_LEADER};
pub use format::gossip::{Gossip, Quartet};
pub use format::hlog::{LatencyKind, LatencyRecord};
pub use format::limits::{Interference, Limits};
pub use format::manifest::{Code, Design, EchoCosts, Health, Machine, Manifest, Status};
pub use format::place::Place;
pub use format::quantiles::Quantiles;
pub use format::run_dir::{Run, RunError, RunWriter};
pub use format::slices::Slice;
pub use format::study::Study;
pub use format::{
    activity, campaign, cell, clock, columns, faults, files, gossip, hlog, limits, manifest, metrics,
    numbers, place, quantiles, run_dir, slices, study, tail, utc, validate,
};
pub use pages::page;
pub use qlab_statistics::{self as statistics, spread};
pub use tables::{counters, fault_table, layout, markdown, ratio_table, side_by_side, table};
