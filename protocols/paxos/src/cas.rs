//! CASPaxos (Rystsov, "CASPaxos: Replicated State Machines without logs", 2018): registers that are changed by consensus, without
//! a log and without a leader.
//!
//! # Overview
//!
//! Each key is an independent register with its own ballots. Every replica is proposer and acceptor, and serves clients. A command
//! is a *change function*: the proposer learns the latest state from a quorum (phase 1), applies the command to it, and proposes
//! the result (phase 2). So registers support any command on one key, such as compare-and-set, which quorums alone cannot.
//!
//! Three rules make that fast. They need no configuration:
//!
//! - **One round trip for the last writer** (§2.2.1): an acceptor that accepts a state also promises the proposer's next ballot.
//!   A replica that changes a register again skips phase 1, unless another one has changed it since.
//! - **One round trip for reads** without a concurrent change: see [`read`].
//! - **Batches**: commands on the same register that wait at one replica are one change. Steps of many registers share messages
//!   and journal records.
//!
//! # Why it is safe
//!
//! 1. A ballot is used once, by one proposer, for one state. It contains the proposer's number and incarnation, and the incarnation
//!    is durable before any message of it is sent. Within an incarnation, the own acceptor knows which ballots are used.
//! 2. A promise or accept is durable before any proposer learns of it, including the proposer on the same replica. An acceptor
//!    accepts nothing below its promise.
//! 3. A state is chosen when a quorum has accepted it in *one* ballot. A proposer changes the state that its quorum of promises
//!    accepted in the highest ballot. Any two quorums intersect, so that state contains every change that was chosen before.
//! 4. An acceptor confirms an accept, for the first time or again, only while that is its last accept, and only when a promise of at
//!    least the proposer's next ballot is durable. A crash can keep the accept and lose the promise: nothing was confirmed then, and
//!    the acceptor promises when the accept is repeated. So a quorum of confirmations is a quorum of promises for the next ballot,
//!    and the highest state that they report is the confirmed one. Point 3 therefore holds without phase 1, too.
//! 5. Therefore the chosen states of a register form one sequence, in which each contains the changes before it. A command takes
//!    effect when the first state with its change is chosen, which is between its request and its answer.
//!
//! # Exactly once
//!
//! The paper leaves retries to clients: after a conflict, a proposer cannot know whether its change was chosen. It may be in a state
//! that another proposer has changed further. Two tables solve this:
//!
//! - Each state names the last change of each replica, with its outcomes. A replica makes one change of a register at a time. After
//!   a conflict it looks for its change in the latest state, and applies it only if it is missing. So a register needs to remember
//!   one change for each replica, however many clients there are. If a change has only puts and reads, the next one drops its outcomes
//!   and keeps its name: a put is `STORED` in any state, and a read is answered from the state that is chosen.
//! - A session belongs to the replica that opened it, as in ABD. That replica remembers the answers, however often the client
//!   retries. At every other replica, and after a restart, the session is `EXPIRED`: the request was not executed now, and whether
//!   it ever was is unknown. Reads need no session and may be sent to any replica.
//!
//! # Where things are
//!
//! | module | holds |
//! |---|---|
//! | [`config`] | timeouts, limits |
//! | [`state`], [`record`] | the state of a register, records in the journal |
//! | [`requests`], `commands` | client requests; commands that wait for an answer |
//! | [`change`] | change functions: what commands do |
//! | [`proposer`] | phase 1, phase 2, **when a state is chosen** |
//! | `contention` | how competing proposers take turns |
//! | [`acceptor`] | promises and accepts |
//! | [`read`] | reads |
//!
//! # Trade-offs
//!
//! A change costs one round trip and one sync at the replica that made the last one, and two of each elsewhere. A log with a stable
//! leader always needs one of each, but stops while it elects a leader. Replicas that change the same register at the same time
//! take turns, each with both phases. The paper avoids this by sending all commands for a key to the same
//! replica.
//!
//! Membership changes (§2.3) and the removal of deleted registers (§3.1) are not supported: deleted keys keep their ballots for
//! ever, because another replica may still hold an older state.

pub mod acceptor;
pub mod change;
mod commands;
pub mod config;
mod contention;
pub mod proposer;
pub mod read;
pub mod record;
pub mod requests;
pub mod state;

use qlab_kernel::{Effects, Input, Lsn, Protocol, Readings, Seat, Time};
use qlab_parts::OwnSessions;

use crate::instances::{Instances, RegisterProtocol};
use crate::{Ballot, message};

pub use config::Config;
pub use record::Record;
pub use state::{Applied, State};

use commands::Commands;

/// Steps of many registers.
pub type Message = message::Message<State>;
/// A protocol step of one register.
pub type Step = message::Step<State>;
/// A state and the ballot it was accepted in.
pub type Accepted = crate::record::Accepted<State>;

/// The ballot that an acceptor promises when it accepts a state in `ballot`: the next one of the same proposer.
#[must_use]
pub const fn successor(ballot: Ballot) -> Ballot {
    ballot.next_of(ballot.node).of_incarnation(ballot.incarnation)
}

/// A CASPaxos replica: proposer and acceptor of every register.
#[derive(Clone, Debug)]
pub struct CasPaxos {
    pub(crate) instances: Instances<State, Commands>,
    config: Config,
    sessions: OwnSessions,
}

impl Protocol for CasPaxos {
    const NAME: &'static str = "caspaxos";
    type Config = Config;
    type Message = Message;
    type Record = Record;

    fn recover(
        seat: Seat,
        config: &Config,
        _: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        let mut sessions = OwnSessions::new(config.limits.sessions_max);
        let acceptors = records.filter_map(|(_, record)| match record {
            Record::Acceptor(record) => Some(record),
            Record::Opened { sessions: opened } => {
                sessions.expire(opened);
                None
            }
        });
        let waits = (config.retry_interval, config.back_off);
        let instances = Instances::recover(seat, waits, &config.limits, acceptors, effects.last());
        Self { instances, config: config.clone(), sessions }
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        self.on_input(now, input, effects);
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.write(now, effects);
        self.instances.emit(effects);
        if self.instances.rewrite(self.config.limits.rewrite_log_bytes, effects) {
            for sessions in self.sessions.all() {
                effects.persist(Record::Opened { sessions });
            }
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.instances.attempts.deadline()
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        self.instances.counters()
    }

    fn readings(&self, _: Time) -> Readings {
        self.instances.readings()
    }

    fn backlog(&self) -> usize {
        self.sessions.in_progress()
    }

    fn check(&self) {
        self.instances.check();
        assert_eq!(
            self.sessions.in_progress() == 0,
            self.instances.attempts.deadline().is_none(),
            "commands must be in progress if and only if there is an attempt"
        );
    }
}
