//! B16: a replica sends a pre-prepare or prepare only if it could recall it after a crash. Its disk has a record of it, or all proofs of the
//! requests are valid at this replica. Its votes report what it has pre-prepared. B17: a vote reports as pre-prepared only digests that are safe in their view, and not forged.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::{Index, Lsn, Term};
use qlab_keys::Digest;

use super::ledger::Ledger;
use crate::byzantine::forged_requests;
use crate::message::{Message, PrePrepare, Proposal, Report, ViewChange};
use crate::{Config, Pbft, Record};

const RECALLED: &str = "B16 replicas send only pre-prepares and prepares that they can recall after a crash";
const REPORTED: &str = "B16 a vote reports on all pre-prepared entries of its sender";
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
            Record::Began { view, after, digests } => {
                for (seq, digest) in (after.0 + 1..).zip(digests) {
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

    /// A vote must have every pre-prepared digest in its window, unless the report on that entry is full.
    pub(crate) fn check_complete(&self, process: usize, vote: &ViewChange, ledger: &Ledger) -> Verdict {
        let window = vote.stable.seq.0 + 1..=vote.stable.seq.0 + self.config.log_window as u64;
        let records = self.processes.get(&process).into_iter().flat_map(|it| it.records.keys());
        let omitted = records.filter(|(view, seq, digest)| {
            let is_reported = |it: &Report| {
                it.pre_prepared_in(digest) >= Some(*view) || it.pre_prepared.len() == 3 * ledger.faulty()
            };
            window.contains(&seq.0) && !vote.report(*seq).is_some_and(is_reported)
        });
        match omitted.min() {
            Some((view, seq, _)) => broken(
                REPORTED,
                format!("{} omits {seq}, which it has pre-prepared in view {view}", vote.voter),
            ),
            None => Ok(()),
        }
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
