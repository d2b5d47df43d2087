//! Tables and sentences, and their forms for the terminal, Markdown and LaTeX.

pub(crate) mod answer;
pub(crate) mod builder;
pub(crate) mod campaign;
pub(crate) mod capacity;
pub(crate) mod comparison;
pub mod counters;
pub mod fault_table;
pub(crate) mod figures;
pub(crate) mod joined;
pub(crate) mod latex;
pub mod layout;
pub(crate) mod lost_sites;
pub mod markdown;
pub(crate) mod notes;
pub(crate) mod ratio_list;
pub mod ratio_table;
pub(crate) mod regions;
pub(crate) mod server;
pub mod side_by_side;
pub(crate) mod sites;
pub(crate) mod study;
pub(crate) mod summary;
pub mod table;
pub(crate) mod table_csv;
pub(crate) mod usage;
pub(crate) mod what_if;
