//! V7: a write is acknowledged only after a write quorum holds it durably. If read and write quorums intersect, a read reflects every
//! write that was acknowledged before the read was requested. V2: the context of a read covers only values that the read returns, or
//! that were replaced.

use std::collections::HashMap;

use bytes::Bytes;
use qlab_causality::Dot;
use qlab_causality::context::{Put, Reading};
use qlab_engine::laws::{Verdict, broken};
use qlab_engine::world::WALL_CLOCKS_APART_MAX;
use qlab_kernel::command::{ABSENT, DELETED, FOUND, STORED};
use qlab_kernel::{Command, NodeId, Request, Time};
use qlab_parts::own_sessions::Client;

use super::disks::Disks;
use super::history::History;
use crate::Dynamo;
use crate::dynamo::{Config, State};
use crate::simulation::laws::clients::{Reply, commands, replies};

const WRITTEN: &str = "V7 acknowledged writes are durable on a write quorum";
const DOT: &str = "V1 the answer to a put contains its dot";
const LAST: &str = "V2 with last writer wins, no write loses to an earlier one";
const ANSWERED: &str = "V9 a read does not fail";
const READ: &str = "V7 with intersecting quorums, reads reflect all writes acknowledged before";

/// Requests and answered writes.
#[derive(Debug)]
pub(crate) struct Guarantees {
    write_quorum: usize,
    is_sloppy: bool,
    reads_see_writes: bool,
    asked: HashMap<Client, Asked>,
    /// Answered writes by key, in the order of their answers.
    answered: HashMap<Bytes, Vec<Answered>>,
    /// The world's time at the last burst.
    pub(crate) now: Time,
}

#[derive(Clone, Copy, Debug)]
struct Answered {
    client: Client,
    dot: Dot,
    /// Lower bound for the time of the first request.
    asked_at: Time,
    /// Time of the answer.
    answered_at: Time,
}

#[derive(Clone, Debug)]
struct Asked {
    key: Bytes,
    /// The value to write; `None` for a deletion or a read.
    value: Option<Bytes>,
    /// Number of writes of the key that had been answered before.
    answered: usize,
    at: Time,
}

impl Guarantees {
    pub(crate) fn new(nodes: usize, config: &Config) -> Self {
        Self {
            write_quorum: config.quorums(nodes).write,
            is_sloppy: config.sloppy,
            reads_see_writes: config.reads_see_writes(nodes),
            asked: HashMap::new(),
            answered: HashMap::new(),
            now: Time(0),
        }
    }

    /// Every acknowledged write.
    pub(crate) fn answered(&self) -> impl Iterator<Item = (&Bytes, Dot)> {
        self.answered.iter().flat_map(|(key, dots)| dots.iter().map(move |write| (key, write.dot)))
    }

    pub(crate) fn asked(&mut self, request: &Request, history: &mut History) {
        for (place, command) in commands(request) {
            if self.asked.contains_key(&place) {
                continue;
            }
            let key = Bytes::copy_from_slice(command.key());
            let mut put = None;
            if let Command::Put { value, .. } = command {
                let update =
                    Put::decode(Bytes::copy_from_slice(value)).expect("clients encode their puts correctly");
                history.ask(&key, update.value.clone(), update.context);
                put = update.value;
            }
            let answered = self.answered.get(&key).map_or(0, Vec::len);
            self.asked.insert(place, Asked { key, value: put, answered, at: self.now });
        }
    }

    /// Checks a frame of answers.
    pub(crate) fn check(&mut self, frame: &[u8], history: &History, disks: &Disks, core: &Dynamo) -> Verdict {
        for (client, reply) in replies(frame) {
            match reply {
                Reply::Written(outcome) if matches!(outcome.status, STORED | DELETED) => {
                    self.written(client, outcome.number, history, disks, core)?
                }
                Reply::Read((FOUND | ABSENT, value)) => self.read(client, value, history)?,
                Reply::Read((status, _)) => broken(ANSWERED, format!("a read fails with status {status}"))?,
                _ => {}
            }
        }
        Ok(())
    }

    fn written(
        &mut self,
        place: Client,
        number: u64,
        history: &History,
        disks: &Disks,
        core: &Dynamo,
    ) -> Verdict {
        let Some(Asked { key, value, at, .. }) = self.asked.get(&place).cloned() else { return Ok(()) };
        // Only its answer names the dot of a deletion.
        let named = Dot { node: NodeId(number as u16), count: number >> 16 };
        let dot = match value {
            Some(value) => history.dot_of(&key, &value),
            None => history.is_deletion(&key, named).then_some(named),
        };
        let Some(dot) = dot else {
            return broken(WRITTEN, format!("a write of {key:?} was acknowledged, but never recorded"));
        };
        if self.answered.get(&key).into_iter().flatten().any(|it| it.dot == dot && it.client != place) {
            return broken(DOT, format!("two writes of {key:?} were acknowledged with {dot:?}"));
        }
        if number != dot.count << 16 | u64::from(dot.node.0) {
            return broken(DOT, format!("{dot:?} of {key:?} was acknowledged with the number {number:#x}"));
        }
        let homes = core.homes_of(&key);
        let holders =
            disks.holders(&key, dot).iter().filter(|node| self.is_sloppy || homes.contains(*node)).count();
        if holders < self.write_quorum {
            return broken(
                WRITTEN,
                format!("{dot:?} of {key:?} was acknowledged, but only {holders} disks hold it"),
            );
        }
        let write = Answered { client: place, dot, asked_at: at, answered_at: self.now };
        self.answered.entry(key).or_default().push(write);
        Ok(())
    }

    /// Last writer wins: no write loses to one that was answered before the losing write was requested, unless both times are
    /// closer than wall clocks can differ.
    pub(crate) fn check_last(&self, key: &[u8], state: &State) -> Verdict {
        let writes = self.answered.get(key).map_or(&[][..], Vec::as_slice);
        let is_current = |write: &&Answered| state.dotted().any(|(dot, _)| dot == write.dot);
        let Some(winner) = writes.iter().find(is_current) else { return Ok(()) };
        let over_at = winner.answered_at + WALL_CLOCKS_APART_MAX;
        match writes.iter().find(|write| write.asked_at > over_at && state.knows(write.dot)) {
            Some(lost) => broken(LAST, format!("{key:?}: the later write {lost:?} lost to {winner:?}")),
            None => Ok(()),
        }
    }

    fn read(&mut self, place: Client, value: &[u8], history: &History) -> Verdict {
        let Some(Asked { key, answered, .. }) = self.asked.get(&place) else { return Ok(()) };
        let reading =
            Reading::decode(Bytes::copy_from_slice(value)).expect("correct replicas send valid answers");
        let context = &reading.context;
        history.check_reading(key, context, &reading.values)?;
        if !self.reads_see_writes {
            return Ok(());
        }
        let writes = self.answered.get(key).map_or(&[][..], |writes| &writes[..*answered]);
        let is_missed = |dot: &Dot| dot.count > context.get(dot.node) && !history.is_forgotten(key, *dot);
        match writes.iter().map(|write| write.dot).find(is_missed) {
            Some(dot) => {
                broken(READ, format!("a read of {key:?} misses {dot:?}, which was acknowledged before"))
            }
            None => Ok(()),
        }
    }
}
