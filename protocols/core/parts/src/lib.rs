//! Parts that protocols are built from.
//!
//! The kernel defines the inputs and outputs of a protocol; this crate has mechanisms that several protocols use. A part does no
//! I/O and decides nothing that a paper defines: votes, quorums and the rules for commits are in the protocols.
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | how configurations are read and checked |
//! | [`intake`] | writes that wait to be packed into a log entry |
//! | [`reads`] | reads that wait until their leader has confirmed its leadership |
//! | [`election`] | the election timer of a follower |
//! | [`window`] | entries in flight to a follower |
//! | [`handover`] | leadership transfer while clients write |
//! | [`snapshot`] | snapshots, cut into chunks and reassembled |
//! | [`snapshot_sender`] | sends a snapshot to a peer |
//! | [`images`] | when to take a snapshot, and how fast to write it |
//! | [`table`] | a hash table that grows without a long pause |
//! | [`rewriting`] | when to rewrite a table in the journal, and how fast |
//! | `pace` | the rate limit for writing a copy of the state |
//! | [`session`] | exactly-once execution of numbered client requests |
//! | [`shared_table`] | bounded tables in which each client keeps a fair share |
//! | [`coordinator`] | requests at a replica that coordinates each command by itself |
//! | [`own_sessions`] | sessions that belong to the replica that opened them |
//! | [`incarnation`] | numbers that are never used again after a restart |
//! | [`steps`], [`outbox`] | messages that carry steps about many keys |
//! | [`resend`] | when to send an unanswered message again |
//! | [`alarms`] | timers of operations in progress |
//! | [`votes`] | voting on answers, for clients of Byzantine replicas |
//! | [`parcel`] | requests of such a client that share one proof |
//! | [`rounds`] | operations in progress, by round |
//! | [`bulk_window`], [`stream_window`] | windows in bytes, for data that shares a link with requests |
//! | [`slow_link`] | the slowest link that waits and back-offs allow for |
//! | [`copies`] | copies of keys, values and entries that do not keep a received frame in memory |
//! | [`prefetch`] | steps in groups, whose cache misses overlap |
//! | [`hash_maps`] | maps and sets with a fast hash function |

#![forbid(unsafe_code)]

pub mod alarms;
pub mod bulk_window;
pub mod config;
pub mod coordinator;
pub mod copies;
pub mod election;
pub mod handover;
pub mod hash_maps;
pub mod images;
pub mod incarnation;
pub mod intake;
#[cfg(feature = "mutants")]
mod mutants;
pub mod outbox;
pub mod own_sessions;
mod pace;
pub mod parcel;
pub mod prefetch;
pub mod reads;
pub mod resend;
pub mod rewriting;
pub mod rounds;
pub mod session;
pub mod shared_table;
#[cfg(test)]
mod silent;
pub mod slow_link;
pub mod snapshot;
pub mod snapshot_sender;
pub mod steps;
pub mod stream_window;
pub mod table;
pub mod votes;
pub mod window;

pub use alarms::Alarms;
pub use config::{ConfigError, Configuration};
pub use coordinator::{Coordinator, Limits};
pub use election::ElectionTimer;
pub use handover::Handover;
pub use images::Images;
pub use incarnation::Incarnation;
pub use intake::Intake;
pub use outbox::Outbox;
pub use own_sessions::OwnSessions;
pub use reads::WaitingReads;
pub use resend::Resend;
pub use session::{SavedSessions, Sessions};
pub use shared_table::SharedTable;
pub use snapshot::Snapshot;
pub use steps::Steps;
pub use table::{Keyed, Table};
pub use votes::Votes;
pub use window::Window;
