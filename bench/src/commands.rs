//! The command line, and a module for each of its verbs. `qlab run` and `qlab capacity` are in [`run`](crate::run).

pub mod ab;
pub mod check;
pub mod clean;
pub mod cli;
pub mod journal;
pub(crate) mod list;
pub(crate) mod predict;
pub mod results;
pub(crate) mod run;
pub mod sim;
pub mod study;
