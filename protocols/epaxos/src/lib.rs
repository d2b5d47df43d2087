//! EPaxos*: consensus without a leader, which orders only commands that conflict.
//!
//! The source is F. Ryabinin, A. Gotsman and P. Sutra, "Making Democracy Work: Fixing and Simplifying Egalitarian Paxos" (OPODIS 2025), in
//! the form of its TLA+ specification by A. Siret (`TerismanRashek/Spec-EPaxos`, commit b4c5696 of May 2026). Names such as
//! `HandleRecoverOK` are actions of that specification.
//!
//! Each replica packs the writes of its clients into *instances*, which it *owns* and numbers. Two instances *conflict* if they write a
//! common key. The replicas agree on the *dependencies* of each instance: in one round trip if a fast quorum knows of no conflict that the
//! owner missed, and otherwise in two. Every replica derives the same order of each key's writes from the dependencies.
//!
//! # Why it is safe
//!
//! 1. **Agreement.** An instance has one decision. Ballots work as in Paxos. A recovery that finds no accepted decision proposes the
//!    initial dependencies, which are the only ones that the fast path commits, or proves that the fast path was not taken (`recovery`).
//! 2. **Visibility.** Of two committed instances that conflict, at least one depends on the other. Each was pre-accepted or validated by a
//!    majority. A replica in both majorities knew one instance when it answered for the other, and reported it (`commit`, `validation`).
//! 3. **Order.** By 1 and 2, all replicas execute the writes of a key in the same order (`execution`).
//! 4. **Linearizability.** A write is answered after its execution, so a write that begins later follows it in that order. A read waits for
//!    every write of its key that any replica had executed when the read began (`reads`). Each command has one key.
//! 5. **Crashes.** Votes, promises and fast commits are durable before another replica or a client learns of them (`commit`, `proposing`).
//!    Discarded instances leave behind what 1 and 2 need (`discarding`).
//!
//! # What comes from the source
//!
//! The sizes of quorums, the fast and the slow path, the two ballots of an instance, recovery with validation and waiting, no-ops that
//! conflict with everything, and the invariants Agreement and Visibility.
//!
//! # What is ours
//!
//! The authors' proofs do not cover these parts. Each module has its own argument.
//!
//! | part | in the source | here | module |
//! |---|---|---|---|
//! | instance | one command | a batch of writes; one conflict sends all of them on the slow path, so contended keys go apart | `proposing` |
//! | dependencies | a set | a prefix of each owner's instances, which contains that set | `ids` |
//! | execution | components of the whole graph, which can grow without end | components among each owner's next write of a key | `execution` |
//! | reads | commands like all others | one round trip that collects dependencies and stores nothing; no write depends on a read | `reads` |
//! | commits | taken in the current ballot | taken in any ballot, and sent in answer to any request | `acceptor` |
//! | crashes | final | a journal and restarts | `journal` |
//! | messages | never lost | retries, and timeouts that choose who recovers | `ticks`, `asked`, `peers` |
//! | memory | unbounded | old instances are discarded, and a replica that missed them copies registers | `discarding`, `catch_up` |
//! | clients | none | sessions that belong to one replica, and back-pressure | `requests` |
//!
//! `replica` holds the state, which consists of `instances` and the `store` with its `registers`. `step` and `record` are the formats.
//!
//! # Trade-offs
//!
//! A write on the fast path waits for two syncs in turn: that of the peers, then that of the owner. Each key keeps two numbers for each
//! replica, also after its deletion. There are no commands with several keys, no changes of members, and no thrifty mode.

#![forbid(unsafe_code)]

mod acceptor;
mod asked;
mod attempt;
mod catch_up;
mod commit;
mod config;
mod discarding;
mod execution;
mod ids;
mod instances;
mod journal;
#[cfg(feature = "mutants")]
mod mutants;
mod peers;
mod proposing;
mod quorums;
mod reads;
mod record;
mod recovery;
mod register;
mod registers;
mod replica;
mod requests;
#[cfg(feature = "simulation")]
mod simulation;
mod step;
mod store;
mod system;
#[cfg(all(test, feature = "simulation"))]
mod tests;
mod ticks;
mod validation;

pub use config::Config;
pub use replica::EPaxos;

type Effects = qlab_kernel::Effects<EPaxos>;
