//! What several commands use.
//!
//! | module | what it holds |
//! |---|---|
//! | [`clock`] | the one reader of monotonic time |
//! | [`code`], [`machine`] | facts about program and hardware that every result records |
//! | [`cgroups`] | the limits that control groups set |
//! | [`cores`] | the processors that a host machine's programs may use |
//! | [`folder`] | removal of a measurement's folders |
//! | [`flags`], [`exit`] | the values of flags, and exit codes |
//! | [`console`] | output at the terminal |
//! | [`log`] | the log of a replica or an agent |
//! | [`echo`] | the cost of a request and its answer without any protocol |
//! | [`interrupt`] | signals that end a command |

pub mod cgroups;
pub mod clock;
pub mod code;
pub mod console;
pub mod cores;
pub mod echo;
pub mod exit;
pub mod flags;
pub mod folder;
pub mod interrupt;
pub mod log;
pub mod machine;
