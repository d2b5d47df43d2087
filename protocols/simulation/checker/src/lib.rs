//! Checks whether histories are linearizable.
//!
//! A history is the list of operations that clients invoked, each with its interval and its result. It is *linearizable* (Herlihy
//! & Wing 1990) if its operations can be put in one legal order that respects real time: an operation that completed before
//! another was invoked comes first. The order contains every completed operation, and some, all or none of those whose outcome is
//! unknown.
//!
//! The checker shares no code with the systems that it checks.
//!
//! # Method
//!
//! Linearizability is local: a history is linearizable if and only if the operations of each object are. [`check`] therefore
//! splits the history by key and checks the keys in parallel, each with the cheapest method that is sound for it:
//!
//! - **Zones.** If every value read has one certain writer, which holds when clients write unique values, the reads determine
//!   almost the whole order. Gibbons & Korach's zones then decide in O(n log n).
//! - **Levels.** The reads of a grow-only set, or of a list of distinct elements, determine the order up to choices that do not
//!   matter. One sort then decides.
//! - **Search.** All other keys go through the search of Wing & Gong with Lowe's memoisation. It is exponential in the worst case
//!   and therefore has a budget. If the budget is spent, the verdict is `Unknown`, never `Valid`.
//!
//! A violation is reduced to a [`Witness`]: a few operations of one key that contradict each other on their own.
//!
//! # Layout
//!
//! | module | contents |
//! |---|---|
//! | `operation` | one operation, 48 bytes, and its constructors |
//! | `values` | the values of a history, each with a 64-bit id |
//! | `number` | numbers of any length, in a canonical form |
//! | `history` | the operations of a run, split by key |
//! | `file` | reads a history file in any of its formats and encodings |
//! | `cutter` | splits history files into events |
//! | `forms` | the syntax of JSON and EDN, and the values that it represents |
//! | `rows` | the columns of Jepsen's `history.txt` |
//! | `dialect` | other names of fields, and further errors that name a mismatch |
//! | `fields` | the fields of an event; refuses those that may be misnamed |
//! | `failures` | what the error of a failed operation says about the object |
//! | `events` | pairs events into operations, or refuses them with a reason |
//! | `recording` | the verdict on a file, and whether it depends on the meaning of failed operations |
//! | `json_lines` | writes history files |
//! | `model` | the supported objects, and the reduction of some of them to others |
//! | `specification` | sequential specifications of the objects |
//! | `process_order` | the order of a process's operations where timestamps do not show it |
//! | `clusters` | the writer of each value read, if it is certain |
//! | `zones` | the method for certain writers, with its proof |
//! | `levels` | the method for sets and lists, with its proof |
//! | `refutation` | detects reads of values that the object cannot have had |
//! | `search` | the general method |
//! | `timeline` | the operations that remain to be linearized |
//! | `arrangement` | the operations of a key in the form that the search uses |
//! | `unknown_outcomes` | operations of unknown outcome, grouped by their effect |
//! | `demand` | which values are still needed, so that the search does not replace them |
//! | `members` | the set of linearized operations |
//! | `configurations` | the memo table of the search: the set of configurations visited |
//! | `shrink` | reduces a violation without creating a new one |
//! | `explanation` | which operation of a contradiction is impossible, and why |
//! | `witness` | the contradiction, as text and as data |
//! | `pieces` | checks a long history in pieces, with the proof that no violation is missed |
//! | [`eventual`] | checks an eventually consistent store for lost writes and unwritten values |
//! | `exclusion` | checks mutual exclusion of lock holders, and their fencing tokens |
//! | `page` | draws contradictions on an HTML page |
//! | `mutants` | seeded bugs, activated by name; only with the feature `mutants` |
//! | `check` | checks the keys in parallel and combines their verdicts into the report |
//!
//! # Trade-offs
//!
//! - Operations of different processes whose intervals touch in one instant count as concurrent. Clocks have a finite resolution,
//!   and to report a violation of a correct system is worse than to miss one that lasts a nanosecond. Operations of one process
//!   are ordered.
//! - An operation that never completed may take effect at any time after its invocation, or never. A timeout does not mean that
//!   it had no effect.
//! - The budget counts steps of the search, not seconds, so that a history has the same verdict on every host and in every run.
//!   The memory of all searches together is bounded, too. The number of threads matters only if that memory is full.
//! - The effort to explain a violation is bounded and comes after the verdict, so a witness may be larger than necessary.
//! - The search works best if reads distinguish the values. Its worst case is many clients that concurrently write few different
//!   values to one key.
//! - Each key is copied while it is checked. This takes memory for the largest keys in progress, and gives a loop without
//!   indirection.

/// Inserts a seeded bug of the module `mutants`, in the forms of the kernel's macro. The checker shares no code with the systems.
macro_rules! mutant {
    ($name:ident $(if $when:expr)?, $wrong:block) => {
        #[cfg(feature = "mutants")]
        if crate::mutants::active(crate::mutants::$name) $(&& $when)? $wrong;
    };
    ($name:ident, $variable:ident = $wrong:expr) => {
        #[cfg(feature = "mutants")]
        let $variable = if crate::mutants::active(crate::mutants::$name) { $wrong } else { $variable };
    };
    ($variable:ident = $function:ident $arguments:tt) => {
        #[cfg(feature = "mutants")]
        let $variable = crate::mutants::$function $arguments;
    };
}

mod arrangement;
mod check;
mod clusters;
mod configurations;
mod cutter;
mod demand;
mod dialect;
mod events;
pub mod eventual;
mod exclusion;
mod explanation;
mod failures;
mod fields;
mod file;
mod forms;
mod history;
mod json_lines;
mod levels;
mod members;
mod model;
#[cfg(feature = "mutants")]
pub mod mutants;
mod number;
mod operation;
mod page;
mod pieces;
mod process_order;
mod recording;
mod refutation;
mod rows;
mod search;
mod shrink;
mod specification;
mod timeline;
mod unknown_outcomes;
mod values;
mod witness;
mod zones;

pub use check::{Method, Options, Report, Verdict, check};
pub use dialect::{Alias, Dialect, Field, InvalidAlias};
pub use exclusion::{Breach, BreachKind, Tenure, check_exclusion};
pub use file::{HistoryError, read_history, read_recording};
pub use forms::InvalidValue;
pub use history::{History, OPERATIONS_MAX};
pub use json_lines::write_json_lines;
pub use model::{Model, UnknownModel, Unsupported};
pub use operation::{ABSENT, Function, NEVER_NS, NO_KEY, Operation, Outcome};
pub use page::{Section, page};
pub use pieces::{Pieces, TenurePieces};
pub use recording::{FailedCas, Finding, Recording};
pub use values::{PLAIN_NUMBER_MAX, Value, Values};
pub use witness::{Witness, WitnessOperation};
