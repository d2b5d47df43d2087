//! Types and traits that all protocols and their hosts share.
//!
//! A replica is a deterministic function of its state and its inputs: `state' = step(state, input)`. It reads no clock and no
//! source of randomness: the host passes the time, a seed and the inputs in order. It returns its outputs as data: records to
//! persist, messages to send, entries to execute, replies. A host (a process over QUIC, a simulator, a microbenchmark) carries
//! them out. This crate defines both sides of that interface and does no I/O.
//!
//! | module | holds |
//! |---|---|
//! | [`ids`] | newtypes for nodes, times, positions in the log and numbers of journal records |
//! | [`node_set`] | sets of nodes as one word, and majorities of them |
//! | [`wire`](mod@wire) | the codec: little-endian, bounded, byte strings without copies |
//! | [`fields`] | the codec of a struct or an enum, from a list of its fields |
//! | [`batch`] | immutable encoded commands, the same bytes from the client to the state machine |
//! | [`protocol`] | the trait that protocols implement, its inputs, and a replica's identity |
//! | [`effects`] | the outputs of a replica, and the durability gate |
//! | `path` | what became of the messages to a peer, and when to send one again |
//! | [`command`] | commands to a key-value store, and their statuses |
//! | [`outcome`] | the result of a write |
//! | [`cursor`] | a reader that borrows from a command |
//! | [`client`] | the messages between clients and replicas |
//! | [`sections`] | a list of byte strings that is shared instead of copied |
//! | [`image`] | the serialised state machine in a snapshot |
//! | [`chain`] | a running hash of all applied entries |
//! | [`eventual`] | what a replica of an eventually consistent store tells its observers |
//! | [`readings`] | values of a replica on which figures and verdicts rest |
//! | [`limits`] | limits that all protocols share, by name and unit |
//! | `knob` | fixed limits that the simulator makes tiny |
//! | [`mutants`] | seeded bugs, activated by name; compiled only with the feature `mutants` |

#![forbid(unsafe_code)]

pub mod batch;
pub mod chain;
pub mod client;
pub mod command;
pub mod cursor;
pub mod effects;
pub mod eventual;
pub mod fields;
pub mod ids;
pub mod image;
pub mod knob;
pub mod limits;
pub mod mutants;
pub mod node_set;
pub mod outcome;
pub mod path;
pub mod protocol;
pub mod readings;
pub mod sections;
pub mod wire;

pub use batch::{Batch, BatchBuilder, BatchError, Burst};
pub use chain::Chain;
pub use command::Command;
pub use cursor::Cursor;
pub use effects::{Commit, Effects, Event, Lane, Outgoing, Refusal, Refused, Reply, ReplyBody};
pub use ids::{Index, Lsn, NodeId, Sequence, SessionId, Term, Ticket, Time, WallTime};
pub use image::Image;
pub use node_set::NodeSet;
pub use outcome::Outcome;
pub use protocol::{Input, Members, Message, Protocol, Request, Seat};
pub use readings::Readings;
pub use sections::{Section, Sections};
pub use wire::{Reader, Sink, Wire, WireError};
