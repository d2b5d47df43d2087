//! What several commands use.
//!
//! | module | what it holds |
//! |---|---|
//! | [`clock`] | the one reader of monotonic time |
//! | [`code`], [`machine`] | facts about program and hardware that every result records |
//! | [`doctor`] | whether this host machine is suitable for measurements, and what to change |
//! | `conditions` | the quick probes before every run |
//! | `calibration` | what its kernel and its disk take, for predictions |
//! | [`cgroups`] | the limits that control groups set |
//! | [`cores`] | the processors that a host machine's programs may use |
//! | [`processors`], [`interference`] | processor time of this program and of others, and what else a kernel does to a measurement |
//! | [`witness`], `sentinel` | whether this host machine was disturbed, whatever system ran on it; whether this program stood still |
//! | `pauses` | the short times in which this host machine stood still |
//! | [`resources`] | the memory and the disk that a measurement may use |
//! | [`work`], [`folder`] | the temporary folder of replicas, and its removal |
//! | [`files`] | how plans, matrices and hosts files are found and read |
//! | [`flags`], [`exit`] | the values of flags, and exit codes |
//! | [`child`], [`listeners`] | programs that this one starts; the local processes behind endpoints |
//! | `huge_pages` | a start of this program whose allocator uses them |
//! | [`console`] | output at the terminal |
//! | [`log`] | the log of a replica or an agent |
//! | [`echo`] | the cost of a request and its answer without any protocol |
//! | [`interrupt`] | signals that end a command |

pub(crate) mod calibration;
pub mod cgroups;
pub mod child;
pub mod code;
pub(crate) mod conditions;
pub mod console;
pub mod doctor;
pub mod exit;
pub mod files;
pub mod flags;
pub mod folder;
pub(crate) mod huge_pages;
pub mod interference;
pub mod interrupt;
pub mod listeners;
pub mod log;
pub mod machine;
pub(crate) mod pauses;
pub mod ports;
pub mod processors;
pub mod resources;
pub(crate) mod sentinel;
pub mod usage;
pub mod witness;
pub mod work;

pub use qlab_probes::{clock, cores, echo};
