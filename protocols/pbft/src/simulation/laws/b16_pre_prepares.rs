//! B16: a replica sends a pre-prepare or prepare only if it could recall it after a crash. Its disk has a record of it, or all proofs of the
//! requests are valid at this replica. B17: a vote reports as pre-prepared only digests that are safe in their view, and not forged.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::{Index, Lsn, Term};
use qlab_keys::Digest;

use super::ledger::Ledger;
use crate::byzantine::forged_requests;
use crate::message::{Message, PrePrepare, Proposal, ViewChange};
use crate::{Config, Pbft, Record};

const RECALLED: &str = "B16 replicas send only pre-prepares and prepares that they can recall after a crash";
const SAFE: &str = "B17 a vote reports only safe digests of clients' requests as pre-prepared";

/// What each process has pre-prepared.
#[derive(Debug)]
pub(crate) struct PrePrepares {
    config: Config,
    processes: HashMap<usize, Process>,
}

#[derive(Debug, Default)]
struct Process {
    durable: Lsn,
    /// The first record of each, and whether its proofs are valid at the process.
    records: HashMap<(Term, Index, Digest), (Lsn, bool)>,
}

impl PrePrepares {
    pub(crate) fn new(config: &Config) -> Self {
        Self { config: config.clone(), processes: HashMap::new() }
    }

    pub(crate) fn write(&mut self, burst: &ObservedBurst<'_, Pbft>, lsn: Lsn, record: &Record) {
        let records = &mut self.processes.entry(burst.process).or_default().records;
        match record {
            Record::Accepted(PrePrepare { view, seq, requests }) => {
                let Config { keys, authentication, .. } = &self.config;
                let is_proved = requests
                    .iter()
                    .all(|it| keys.proves(burst.node, *authentication, it.client(), it.digest(), it.proof()));
                records.entry((*view, *seq, *requests.digest())).or_insert((lsn, is_proved));
            }
            Record::PrePrepared { view, first, digests } => {
                for (seq, digest) in (first.0..).zip(digests) {
                    records.entry((*view, Index(seq), *digest)).or_insert((lsn, false));
                }
            }
            _ => {}
        }
    }

    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) {
        self.processes.entry(process).or_default().durable = durable;
    }

    pub(crate) fn started(&mut self, process: usize, last: Lsn) {
        self.synced(process, last);
        self.processes.entry(process).or_default().records.retain(|_, (lsn, _)| *lsn <= last);
    }

    pub(crate) fn check_message(&self, burst: &ObservedBurst<'_, Pbft>, message: &Message) -> Verdict {
        let (view, seq, digest) = match message {
            Message::PrePrepare(it) => (it.view, it.seq, *it.requests.digest()),
            Message::Prepare { view, seq, digest } => (*view, *seq, *digest),
            _ => return Ok(()),
        };
        let Process { durable, records } = &self.processes[&burst.process];
        if records.get(&(view, seq, digest)).is_some_and(|(lsn, is_proved)| *is_proved || lsn <= durable) {
            return Ok(());
        }
        broken(RECALLED, format!("{} could forget {digest:?} at {seq} in view {view}", burst.node))
    }
}

pub(crate) fn check_vote(vote: &ViewChange, ledger: &Ledger) -> Verdict {
    let forged = *forged_requests().digest();
    for report in &vote.reports {
        for &Proposal { view, digest } in &report.pre_prepared {
            let committed = ledger.committed(report.seq);
            if digest == forged || committed.is_some_and(|it| it.view < view && it.digest != digest) {
                let (voter, seq) = (vote.voter, report.seq);
                return broken(
                    SAFE,
                    format!("{voter} reports {digest:?} at {seq} in view {view}; committed is {committed:?}"),
                );
            }
        }
    }
    Ok(())
}
