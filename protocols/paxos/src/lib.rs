//! Paxos (Lamport, "The Part-Time Parliament", 1998, and "Paxos Made Simple", 2001).
//!
//! A value is *chosen* once a quorum of acceptors has accepted it in one [`Ballot`]. A proposer first asks a quorum which values it
//! has accepted in earlier ballots (phase 1). Then it proposes the one accepted in the highest of them, if any (phase 2). So a chosen
//! value stays chosen, even if messages are lost or late and replicas restart. The rest of this crate reduces the cost of these steps.
//!
//! Here a replica has accepted a value. It reports the value to the next proposer, which must propose it again:
//!
//! ```
//! use qlab_driver::Driver;
//! use qlab_kernel::{Input, Lsn, NodeId, NodeSet, Seat, Sequence, SessionId, Time, WallTime};
//! use qlab_paxos::message::KeyedStep;
//! use qlab_paxos::single::{Accepted, Config, Message, Step, Value};
//! use qlab_paxos::{Ballot, Paxos};
//!
//! let seat = Seat { me: NodeId(0), members: NodeSet::first(3), seed: 1 };
//! let mut acceptor = Driver::<Paxos>::recover(seat, &Config::default(), Time(0), std::iter::empty(), Lsn::ZERO);
//! let [first, second] = [1, 2].map(|proposer| Ballot::ZERO.next_of(NodeId(proposer)));
//! let value = Value { session: SessionId(1), sequence: Sequence(1), bytes: "value".into() };
//! let accept = Step::Accept { ballot: first, value: value.clone() };
//! for (from, step) in [(first.node, accept), (second.node, Step::Prepare { ballot: second })] {
//!     let message = Message { steps: vec![KeyedStep { key: "key".into(), step }] };
//!     acceptor.burst(Time(0), WallTime(0), acceptor.last(), [Input::Message { from, message }]);
//! }
//! acceptor.burst(Time(0), WallTime(0), acceptor.last(), []);
//! let reply = acceptor.take_sends().last().unwrap().message;
//! let step = Step::Promise { ballot: second, accepted: Some(Accepted { ballot: first, value }) };
//! assert_eq!(reply.steps, [KeyedStep { key: "key".into(), step }]);
//! ```
//!
//! | module | holds |
//! |---|---|
//! | [`ballot`] | proposal numbers |
//! | [`single`] | single-decree Paxos, one instance for each key: registers that are written once |
//! | [`cas`] | CASPaxos: registers that are changed by consensus, without a log |
//! | [`multi`] | Multi-Paxos: a log of values under a stable leader, which runs phase 1 once for all slots |
//! | `registers`, [`record`], `journal` | what the acceptors of registers hold, in memory and on disk |
//! | [`message`] | the steps of an instance, and messages with the steps of many instances |
//! | `instances` | what replicas of registers have in common: who is asked what, again when, and who has answered |
//! | `attempts`, `back_off` | registers with commands that wait, and how long proposers wait |
//! | `own` | replies to the own proposer |
//! | `system` | what the laboratory must know for a measurement |
//! | `simulation` | configurations, invariants across replicas, and seeded bugs for the simulator; the default feature `simulation` |

#![forbid(unsafe_code)]

mod attempts;
mod back_off;
pub mod ballot;
pub mod cas;
mod instances;
mod journal;
pub mod message;
pub mod multi;
mod own;
pub mod record;
mod registers;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod single;
mod system;

#[cfg(feature = "mutants")]
use simulation::mutants;

pub use ballot::Ballot;
pub use cas::CasPaxos;
pub use multi::MultiPaxos;
pub use single::Paxos;
