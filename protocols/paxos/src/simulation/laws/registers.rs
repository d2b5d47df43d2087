//! Laws that Paxos (P3, P4) and CASPaxos (K1, K2) share, because both keep a promise and an accepted value for each register.
//!
//! Promises never decrease, not even across restarts. Nothing is accepted below a promise. Promises and accepts are durable before
//! they are sent. A promise reports the last accept. The laws about ballots are in [`ballots`](super::ballots).

use std::collections::HashMap;
use std::fmt::Debug;

use bytes::Bytes;
use qlab_engine::laws::disks::{Content, Disks};
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::{Lsn, NodeSet, Wire};

use super::ballots::Ballots;
use crate::Ballot;
use crate::message::Step;
use crate::record::{Accepted, Change, Image, Record};

/// The names of the laws.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Names {
    pub(crate) one_proposer: &'static str,
    pub(crate) one_value: &'static str,
    /// A promise never decreases.
    pub(crate) monotone: &'static str,
    /// Nothing is accepted below a promise.
    pub(crate) below: &'static str,
    /// A promise is durable before it is sent.
    pub(crate) promise: &'static str,
    /// An accept is durable before it is sent.
    pub(crate) accept: &'static str,
    /// A promise reports the last accept.
    pub(crate) complete: &'static str,
}

/// The registers on all disks, present and past.
#[derive(Debug)]
pub(crate) struct Registers<V: Clone + Debug> {
    names: Names,
    pub(crate) ballots: Ballots<Bytes, V>,
    disks: Disks<Acceptor<V>>,
    /// Nodes that ever accepted something durably, by register and ballot. Twins count once.
    accepted_by: HashMap<(Bytes, Ballot), NodeSet>,
}

/// The registers on one disk.
#[derive(Clone, Debug)]
struct Acceptor<V>(HashMap<Bytes, Image<V>>);

impl<V> Default for Acceptor<V> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<V: Clone + Debug> Content for Acceptor<V> {
    type Record = (Bytes, Change<V>);

    fn apply(&mut self, (key, change): &Self::Record) {
        let empty = || Image { promised: Ballot::ZERO, accepted: None };
        let register = self.0.entry(key.clone()).or_insert_with(empty);
        let (Change::Promise { ballot } | Change::Accept { ballot, .. }) = change;
        register.promised = register.promised.max(*ballot);
        if let Change::Accept { ballot, value } = change {
            register.accepted = Some(Accepted { ballot: *ballot, value: value.clone() });
        }
    }
}

impl<V: Wire + Clone + Debug + Eq> Registers<V> {
    pub(crate) fn new(nodes: usize, names: Names) -> Self {
        Self {
            names,
            ballots: Ballots::new(names.one_proposer, names.one_value),
            disks: Disks::new(nodes),
            accepted_by: HashMap::new(),
        }
    }

    /// The ballot that a process has promised durably.
    pub(crate) fn promised(&self, process: usize, key: &Bytes) -> Ballot {
        promise(&self.disks.disk(process).durable.0, key)
    }

    /// What a process accepted last, durable or not.
    pub(crate) fn accepted(&self, process: usize, key: &Bytes) -> Option<&Accepted<V>> {
        self.disks.disk(process).written.0.get(key)?.accepted.as_ref()
    }

    /// A scenario starts with this record.
    pub(crate) fn given(&mut self, process: usize, lsn: Lsn, record: &Record<V>) -> Verdict {
        if let Record::Changes { changes } = record {
            for (key, change) in changes {
                if let Change::Accept { ballot, value } = change {
                    self.ballots.given(key, *ballot, value);
                }
            }
        }
        self.write(process, lsn, record)
    }

    /// Checks a record that a process persists.
    pub(crate) fn write(&mut self, process: usize, lsn: Lsn, record: &Record<V>) -> Verdict {
        match record {
            Record::Life { .. } => Ok(()),
            Record::Changes { changes } => {
                changes.iter().try_for_each(|(key, change)| self.change(process, lsn, key, change))
            }
            Record::Images { images } => {
                images.iter().try_for_each(|(key, image)| self.check_image(process, &key, &image))
            }
        }
    }

    fn change(&mut self, process: usize, lsn: Lsn, key: &Bytes, change: &Change<V>) -> Verdict {
        if let Change::Accept { ballot, value } = change {
            self.ballots.check_accept(self.disks.node(process), key, *ballot, value)?;
        }
        let promised = promise(&self.disks.disk(process).written.0, key);
        let (ballot, law, does) = match change {
            Change::Promise { ballot } => (*ballot, self.names.monotone, "promises"),
            Change::Accept { ballot, .. } => (*ballot, self.names.below, "accepts"),
        };
        if ballot < promised {
            let what = format!("process {process} {does} {ballot} for {key:?} after promising {promised}");
            return broken(law, what);
        }
        self.disks.write(process, lsn, (key.clone(), change.clone()));
        Ok(())
    }

    /// A register that is written again must have the same promise as before.
    fn check_image(&self, process: usize, key: &Bytes, image: &Image<V>) -> Verdict {
        let (promised, again) = (promise(&self.disks.disk(process).written.0, key), image.promised);
        if again == promised {
            return Ok(());
        }
        let what = format!("process {process} rewrites its promise of {promised} for {key:?} as {again}");
        broken(self.names.monotone, what)
    }

    /// Checks a step that an acceptor sends.
    pub(crate) fn check_acceptor(&self, process: usize, key: &Bytes, step: &Step<V>) -> Verdict {
        match step {
            Step::Promise { ballot, accepted } => {
                self.check_promise(process, key, *ballot, accepted.as_ref())
            }
            Step::Accepted { ballot } | Step::Told { accepted: Some(Accepted { ballot, .. }), .. } => {
                self.check_accepted(process, key, *ballot)
            }
            _ => Ok(()),
        }
    }

    /// Checks a promise that a process sends, and the accept that it reports.
    fn check_promise(
        &self,
        process: usize,
        key: &Bytes,
        ballot: Ballot,
        reported: Option<&Accepted<V>>,
    ) -> Verdict {
        if self.promised(process, key) < ballot {
            let what =
                format!("process {process} sends a promise of {ballot} for {key:?} that is not durable");
            return broken(self.names.promise, what);
        }
        if let Some(accepted) = reported {
            self.check_accepted(process, key, accepted.ballot)?;
        }
        let ballot_of =
            |accepted: Option<&Accepted<V>>| accepted.map_or(Ballot::ZERO, |accepted| accepted.ballot);
        let register = self.disks.disk(process).durable.0.get(key);
        let accepted_in = ballot_of(register.and_then(|register| register.accepted.as_ref()));
        // Accepts in this ballot or a later one came after the promise.
        if accepted_in >= ballot || ballot_of(reported) >= accepted_in {
            return Ok(());
        }
        let what = format!(
            "the promise of {ballot} by process {process} omits its accept of {key:?} in {accepted_in}"
        );
        broken(self.names.complete, what)
    }

    /// Checks that an accept is durable when a process reports it.
    fn check_accepted(&self, process: usize, key: &Bytes, ballot: Ballot) -> Verdict {
        let acceptors = self.accepted_by.get(&(key.clone(), ballot));
        if acceptors.is_some_and(|nodes| nodes.contains(self.disks.node(process))) {
            return Ok(());
        }
        let what = format!("process {process} reports an accept of {key:?} in {ballot} that is not durable");
        broken(self.names.accept, what)
    }

    /// Takes in the records that have become durable. Returns the values that are **chosen**: durably accepted by a majority in one
    /// ballot (Paxos Made Simple §2.2). Every further accept returns its value again.
    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) -> Vec<(Bytes, Accepted<V>)> {
        let (node, majority) = (self.disks.node(process), self.disks.nodes() / 2 + 1);
        let mut chosen = Vec::new();
        for (key, change) in self.disks.synced(process, durable) {
            let Change::Accept { ballot, value } = change else { continue };
            let acceptors = self.accepted_by.entry((key.clone(), ballot)).or_default();
            acceptors.insert(node);
            if acceptors.len() >= majority {
                chosen.push((key, Accepted { ballot, value }));
            }
        }
        chosen
    }

    pub(crate) fn started(&mut self, process: usize, last: Lsn) {
        self.ballots.started(process);
        self.disks.started(process, last);
    }
}

fn promise<V>(registers: &HashMap<Bytes, Image<V>>, key: &Bytes) -> Ballot {
    registers.get(key).map_or(Ballot::ZERO, |register| register.promised)
}
