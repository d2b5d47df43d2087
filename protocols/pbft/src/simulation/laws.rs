//! The laws of PBFT, one file for each. They share a ledger: a model of everything that the disks of correct replicas ever held.
//!
//! The laws do not rely on the state of a replica. They compute committed entries from durable certificates, count the
//! prepares behind each certificate, and check the plan of a new view against its votes. Byzantine replicas are not checked. Each
//! of them is assumed to hold every certificate.
//!
//! B10 (entries are executed in order, once) is G5 and G3. B12 (batch and single verification of signatures agree) is a property test
//! of the core; a wrong result violates B5 or B7. B14 (liveness) is L: all replicas converge after the last fault.

mod b11_conflicting_messages;
mod b13_timers;
mod b16_pre_prepares;
mod b18_reads;
mod b19_available_requests;
mod b1_agreement;
mod b2_acceptance;
mod b3_certificates;
mod b4_commitment;
mod b5_new_views;
mod b7_watermarks;
mod b8_view_changes;
mod b9_clients;
mod ledger;

use qlab_engine::laws::{ClientNumber, Laws, ObservedBurst, Verdict};
use qlab_kernel::{Lsn, NodeId, SessionId};

use crate::message::{Message, Proposal};
use crate::{Config, Pbft, Record};
use ledger::{Certificate, Ledger};

/// The checks of all laws, and their common ledger.
#[derive(Debug)]
pub struct PbftLaws {
    ledger: Ledger,
    agreement: b1_agreement::Agreement,
    acceptance: b2_acceptance::Acceptance,
    certificates: b3_certificates::Certificates,
    commitment: b4_commitment::Commitment,
    new_views: b5_new_views::NewViews,
    watermarks: b7_watermarks::Watermarks,
    view_changes: b8_view_changes::ViewChanges,
    clients: b9_clients::Clients,
    messages: b11_conflicting_messages::Messages,
    timers: b13_timers::Timers,
    pre_prepares: b16_pre_prepares::PrePrepares,
    reads: b18_reads::Reads,
    requests: b19_available_requests::AvailableRequests,
}

impl PbftLaws {
    fn check_record(&mut self, burst: &ObservedBurst<'_, Pbft>, lsn: Lsn, record: &Record) -> Verdict {
        let process = burst.process;
        self.view_changes.check_record(process, record)?;
        self.timers.check_record(burst, record)?;
        match record {
            Record::Accepted(pre_prepare) => {
                self.acceptance.check(process, lsn, pre_prepare)?;
                self.watermarks.check_window(burst, pre_prepare.seq)?;
            }
            Record::Prepared { seq, proposal: Proposal { view, digest } } => {
                let certificate = Certificate { seq: *seq, view: *view, digest: *digest };
                self.certificates.check(burst.node, &certificate, &self.ledger)?;
                self.watermarks.check_window(burst, *seq)?;
            }
            Record::Voted(vote) => {
                self.new_views.check_own_vote(process, vote, &self.ledger)?;
                self.pre_prepares.check_complete(process, vote, &self.ledger)?;
                b16_pre_prepares::check_vote(vote, &self.ledger)?;
            }
            Record::Began { view, .. } => self.new_views.check(burst, *view, lsn, &self.ledger)?,
            Record::Stable(stable) => self.watermarks.check_stable(stable, &self.ledger)?,
            _ => {}
        }
        self.pre_prepares.write(burst, lsn, record);
        self.ledger.write(process, lsn, record);
        Ok(())
    }
}

impl Laws<Pbft> for PbftLaws {
    fn new(nodes: usize, config: &Config) -> Self {
        Self {
            ledger: Ledger::new(nodes, config.keys.clone()),
            agreement: b1_agreement::Agreement::default(),
            acceptance: b2_acceptance::Acceptance::default(),
            certificates: b3_certificates::Certificates::default(),
            commitment: b4_commitment::Commitment::default(),
            new_views: b5_new_views::NewViews::new(config.log_window),
            watermarks: b7_watermarks::Watermarks::new(config.log_window),
            view_changes: b8_view_changes::ViewChanges::default(),
            clients: b9_clients::Clients::new((nodes - 1) / 3 + 1),
            messages: b11_conflicting_messages::Messages::default(),
            timers: b13_timers::Timers::new(config.view_timeout),
            pre_prepares: b16_pre_prepares::PrePrepares::new(config),
            reads: b18_reads::Reads::default(),
            requests: b19_available_requests::AvailableRequests::default(),
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Pbft>) -> Verdict {
        self.view_changes.begin(burst);
        self.timers.begin(burst);
        for (lsn, record) in &burst.output.records {
            self.check_record(burst, *lsn, record)?;
        }
        self.requests.check(burst, &self.ledger)?;
        for outgoing in &burst.output.released {
            self.messages.check(burst.node, &outgoing.message)?;
            self.certificates.note_message(burst.node, &outgoing.message);
            self.pre_prepares.check_message(burst, &outgoing.message)?;
            self.new_views.check_message(burst.process, &outgoing.message, &self.ledger)?;
            self.view_changes.check_message(burst, &outgoing.message, &self.ledger)?;
            self.watermarks.check_message(burst, &outgoing.message, &self.ledger)?;
        }
        self.commitment.check(burst, &mut self.agreement, &self.ledger)?;
        self.watermarks.check_state(burst, &self.ledger)?;
        self.timers.end(burst);
        self.view_changes.end(burst);
        self.reads.check()
    }

    fn received(&mut self, _: NodeId, message: &Message) {
        self.requests.received(message);
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.pre_prepares.synced(process, durable);
        for (certificate, is_committed) in self.ledger.synced(process, durable) {
            self.certificates.check_unique(process, &certificate)?;
            self.reads.note_certificate(self.ledger.node(process), &certificate);
            if is_committed {
                let source = format!("2f + 1 certificates of view {}", certificate.view);
                self.agreement.check(certificate.seq, certificate.digest, &source)?;
                self.new_views.check_committed(&certificate)?;
            }
        }
        Ok(())
    }

    fn ended(&mut self, process: usize) {
        self.commitment.ended(process);
        self.view_changes.ended(process);
        self.timers.ended(process);
    }

    fn became_byzantine(&mut self, node: NodeId) {
        self.ledger.became_byzantine(node);
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.ledger.started(process, last);
        self.acceptance.started(process, last);
        self.new_views.started(process, last);
        self.pre_prepares.started(process, last);
        Ok(())
    }

    fn queried(&mut self, session: SessionId, sequence: u64) {
        self.reads.queried(session, sequence, &self.ledger);
    }

    fn answered(&mut self, client: ClientNumber, from: NodeId, frame: &[u8]) {
        self.clients.answered(client, from, frame);
        self.reads.answered(from, frame, &self.ledger);
    }

    fn accepted(&mut self, client: ClientNumber, frame: &[u8]) -> Verdict {
        b9_clients::check_entries(client, frame, &self.ledger)?;
        self.clients.accepted(client, frame)
    }
}
