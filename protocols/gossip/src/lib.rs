//! Gossip: a key-value store, anti-entropy over version digests, SWIM membership, and replicated objects that converge.
//!
//! The system `gossip` of the laboratory is the durable key-value store in [`kv`]. It spreads its writes in the rounds of a
//! [`Node`], which this page describes.
//!
//! # Overview
//!
//! Every node numbers the entries that it writes. In each round a node sends some random peers a digest of the versions that it
//! knows of every writer, and the two nodes exchange the entries that one of them lacks. This is push, pull and push-pull
//! anti-entropy (Demers et al., 1987) over the digests of Scuttlebutt (van Renesse et al., 2008), extended with deletion. SWIM
//! (Das et al., 2002) detects failures. The payload consists of conflict-free replicated data types with delta mutators (Shapiro
//! et al., 2011; Almeida et al., 2018).
//!
//! The set of nodes is fixed: the transport accepts no other node. There is no leader, no quorum and no order of writes. Any node
//! accepts a write at once, and a node can read the write as soon as it has arrived there.
//!
//! # Example
//!
//! Two nodes write to the same set. After one round of push-pull, both hold the same objects:
//!
//! ```
//! use qlab_gossip::{Config, Life, Node, Operation, Roster};
//! use qlab_kernel::{NodeId, Time};
//!
//! let roster = Roster::new([NodeId(0), NodeId(1)]);
//! let start = |me| Node::new(NodeId(me), Life::FIRST, roster.clone(), &Config::default(), 1, Time(0));
//! let mut nodes = [start(0), start(1)];
//! nodes[0].operate(&"set".into(), Operation::Add("apple".into()))?;
//! nodes[1].operate(&"set".into(), Operation::Add("pear".into()))?;
//! assert_ne!(nodes[0].content(), nodes[1].content());
//!
//! let mut outbox = Vec::new();
//! nodes[0].tick(Time(0), &mut outbox);
//! while let Some((to, message)) = outbox.pop() {
//!     let from = NodeId(1 - to.0);
//!     nodes[usize::from(to.0)].receive(Time(0), from, message, &mut outbox);
//! }
//! assert_eq!(nodes[0].content(), nodes[1].content());
//! # Ok::<(), qlab_gossip::WriteError>(())
//! ```
//!
//! # Why it is safe
//!
//! 1. A writer is one life of a node, from a start to the next crash or restart. The number of a life is durable before any
//!    message carries it, so versions and dots are never used twice.
//! 2. A node accepts a writer's entries only if they continue the entries that it knows, so two numbers describe its knowledge.
//! 3. A node that may have missed a deletion whose tombstone is collected fetches the writer's entries again from the beginning,
//!    so deleted entries do not come back. See [`store`].
//! 4. An entry's newer version contains everything of the older one, so skipping the older loses nothing while some node holds
//!    the newer. If no node does, nodes that hold different entries amend each other. See [`objects`] and [`store`].
//! 5. Joins are commutative, associative and idempotent. Loss, duplication and reordering of messages change when a node learns
//!    an entry, but not the result: nodes that know the same entries hold the same objects, to the byte.
//! 6. Membership states are joined, too, and only a node itself raises its incarnation. See [`membership`].
//!
//! # Modules
//!
//! | module | holds |
//! |---|---|
//! | [`kv`] | the key-value store |
//! | [`config`] | times, limits, switches |
//! | [`identity`] | lives of nodes, and writers |
//! | [`roster`] | the members of the cluster, and random selection among them |
//! | [`key`], [`delta`], [`store`], [`digest`] | entries, a node's knowledge of them, and its compact summary |
//! | [`crdt`], [`objects`] | the data types, and their mapping to entries |
//! | [`history`] | random histories of an object, and the value that its specification demands |
//! | [`membership`], [`member_state`] | SWIM |
//! | [`message`] | messages between nodes |
//! | [`node`] | one node of a cluster of any size |
//! | `events` | events for observers |
//! | `system` | what the laboratory must know for a measurement |
//! | `simulation` | configurations, invariants across replicas, and seeded bugs for the simulator; the default feature `simulation` |
//!
//! # Trade-offs
//!
//! Messages are bounded: a node that is far behind catches up writer by writer, over several rounds. Peers are drawn from all
//! members. Messages to dead nodes are therefore wasted, but a healed partition needs no intervention.
//!
//! Of a node, only the life is durable: the entries of a crashed node survive on the nodes that have received them. A node that lost its
//! disk starts a later life once a peer reports the old one. Entries that it writes before that may conflict with its earlier
//! entries, so give it a new node id instead.

#![forbid(unsafe_code)]

pub mod config;
pub mod crdt;
pub mod delta;
pub mod digest;
mod events;
pub mod history;
pub mod identity;
pub mod key;
pub mod kv;
pub mod member_state;
pub mod membership;
pub mod message;
pub mod node;
pub mod objects;
pub mod roster;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod store;
mod system;

#[cfg(feature = "mutants")]
use simulation::mutants;

pub use config::{Config, Exchange};
pub use identity::{Actor, Life};
pub use kv::GossipStore;
pub use message::Message;
pub use node::{Node, WriteError};
pub use objects::{Object, Operation};
pub use roster::Roster;
