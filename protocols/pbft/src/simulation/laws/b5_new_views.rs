//! B5: a view begins with proposals that its votes allow. The rules are checked here again. A replica prepares nothing against them. B6: the
//! proposals contain all entries that were committed in earlier views. A vote reports all entries that are prepared at its sender.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_engine::laws::{ObservedBurst, Verdict, Violation, broken};
use qlab_kernel::{Index, Lsn, NodeSet, Term};
use qlab_keys::Digest;

use super::ledger::{Certificate, Ledger};
use crate::message::{Message, Proposal, Report, StableCheckpoint, ViewChange, checkpoint_statement};
use crate::{Begun, Pbft};

const PROPOSALS: &str = "B5 a new view contains only proposals that its votes allow";
const FOLLOWED: &str = "B5 a replica prepares nothing against the new view that it entered";
const COMMITTED: &str = "B6 a new view contains all entries committed in earlier views";
const COMPLETE: &str = "B6 a view-change vote reports all prepared entries of its sender";

/// Every new view that a correct replica accepted.
#[derive(Debug, Default)]
pub(crate) struct NewViews {
    log_window: usize,
    /// Every new view, by the statement that its primary signed.
    checked: HashMap<Digest, StartedView>,
    /// How each process entered a view. A view that it left in the same burst is missing: its plan cannot be observed.
    entered: HashMap<(usize, Term), Entered>,
    /// Views that only their primary has entered. They have not begun: until the primary sends its new-view message, a crash can
    /// undo its own vote, and the earlier view continues.
    unsent: HashSet<Digest>,
    started: Vec<StartedView>,
}

#[derive(Debug)]
struct Entered {
    /// The statement of the new view.
    statement: Digest,
    /// The first record of it.
    lsn: Lsn,
    /// Whether the process has sent a pre-prepare or prepare in this view.
    has_prepared: bool,
}

#[derive(Clone, Debug)]
struct StartedView {
    view: Term,
    stable: Index,
    proposals: BTreeMap<Index, Digest>,
}

impl NewViews {
    pub(crate) fn new(log_window: usize) -> Self {
        Self { log_window, ..Self::default() }
    }

    /// A process starts with the records up to `last`. A view whose record is lost binds it only if it has sent a pre-prepare or prepare in it.
    pub(crate) fn started(&mut self, process: usize, last: Lsn) {
        self.entered.retain(|(other, _), it| *other != process || it.lsn <= last || it.has_prepared);
    }

    /// Checks the beginning of a view that a replica enters with the record `lsn`.
    pub(crate) fn check(
        &mut self,
        burst: &ObservedBurst<'_, Pbft>,
        view: Term,
        lsn: Lsn,
        ledger: &Ledger,
    ) -> Verdict {
        let Some(begun) = burst.core.begun().filter(|begun| begun.new_view.view == view) else {
            return Ok(());
        };
        let statement = begun.new_view.statement();
        if !self.checked.contains_key(&statement) {
            let started = self.check_proposals(begun, ledger).map_err(|why| Violation {
                law: PROPOSALS,
                what: format!("{} enters view {view}: {why}", burst.node),
            })?;
            self.checked.insert(statement, started);
            self.unsent.insert(statement);
        }
        self.entered.entry((burst.process, view)).or_insert(Entered { statement, lsn, has_prepared: false });
        if burst.node == ledger.primary(view) { Ok(()) } else { self.start(&statement, ledger) }
    }

    /// A process sends a message.
    pub(crate) fn check_message(&mut self, process: usize, message: &Message, ledger: &Ledger) -> Verdict {
        match message {
            Message::NewView(new_view) => self.start(&new_view.statement(), ledger),
            Message::PrePrepare(it) => self.check_prepared(process, it.view, it.seq, it.requests.digest()),
            Message::Prepare { view, seq, digest, .. } => self.check_prepared(process, *view, *seq, digest),
            _ => Ok(()),
        }
    }

    /// A process has sent a pre-prepare or prepare. The entry must come after the new view's checkpoint, and agree with its proposals.
    fn check_prepared(&mut self, process: usize, view: Term, seq: Index, digest: &Digest) -> Verdict {
        let Some(entered) = self.entered.get_mut(&(process, view)) else { return Ok(()) };
        entered.has_prepared = true;
        let StartedView { stable, proposals, .. } = &self.checked[&entered.statement];
        if seq <= *stable || proposals.get(&seq).is_some_and(|proposed| proposed != digest) {
            let what = format!(
                "process {process} prepares {digest:?} at {seq}, but view {view} begins after {stable} with {proposals:?}"
            );
            return broken(FOLLOWED, what);
        }
        Ok(())
    }

    /// A view begins. Its proposals must contain all entries that are committed.
    fn start(&mut self, statement: &Digest, ledger: &Ledger) -> Verdict {
        if !self.unsent.remove(statement) {
            return Ok(());
        }
        let started = self.checked[statement].clone();
        ledger.all_committed().try_for_each(|certificate| check_contains(&started, certificate))?;
        self.started.push(started);
        Ok(())
    }

    /// An entry has become committed. No later view may have begun without it.
    pub(crate) fn check_committed(&self, certificate: &Certificate) -> Verdict {
        self.started.iter().try_for_each(|started| check_contains(started, certificate))
    }

    /// Checks that a replica's vote reports everything prepared.
    pub(crate) fn check_own_vote(&self, process: usize, vote: &ViewChange, ledger: &Ledger) -> Verdict {
        let reported: BTreeMap<Index, Term> = vote.prepared().map(|(seq, it)| (seq, it.view)).collect();
        for (seq, (view, _)) in ledger.prepared_after(process, vote.stable.seq) {
            if reported.get(seq).is_none_or(|reported| reported < view) {
                let what =
                    format!("the vote of process {process} omits {seq}, which is prepared in view {view}");
                return broken(COMPLETE, what);
            }
        }
        Ok(())
    }

    /// Verifies the votes one by one, and the plan against them. The error names the defect.
    fn check_proposals(&self, begun: &Begun, ledger: &Ledger) -> Result<StartedView, String> {
        let Begun { new_view, votes, plan } = begun;
        let view = new_view.view;
        let primary = ledger.primary(view);
        if !ledger.is_signed(primary, &new_view.statement(), new_view.signature) {
            return Err(format!("the new-view message lacks the signature of {primary}"));
        }
        let voters: NodeSet = votes.iter().map(|vote| vote.voter).collect();
        if voters.len() < ledger.certificate_size() || voters.len() != votes.len() {
            return Err(format!("there are {} votes of {} replicas", votes.len(), voters.len()));
        }
        votes.iter().try_for_each(|vote| self.is_valid(vote, view, ledger))?;
        let stable = votes.iter().map(|vote| vote.stable.seq).max().unwrap_or_default();
        if plan.stable.seq != stable {
            return Err(format!("it begins after {}, not after {stable}", plan.stable.seq));
        }
        let proposals: BTreeMap<Index, Digest> =
            (stable.0 + 1..).map(Index).zip(plan.digests.clone()).collect();
        let last = votes.iter().flat_map(|vote| &vote.reports).map(|it| it.seq).fold(plan.last(), Index::max);
        for seq in (stable.0 + 1..=last.0).map(Index) {
            if !allows(votes, seq, proposals.get(&seq), ledger) {
                return Err(format!("its votes do not allow {:?} at {seq}", proposals.get(&seq)));
            }
        }
        Ok(StartedView { view, stable, proposals })
    }

    fn is_valid(&self, vote: &ViewChange, view: Term, ledger: &Ledger) -> Result<(), String> {
        let ViewChange { voter, stable, reports, .. } = vote;
        if vote.view != view || !ledger.is_signed(*voter, &vote.digest(), vote.signature) {
            return Err(format!("the vote of {voter} has a wrong view or signature"));
        }
        prove_stable(stable, ledger)?;
        let last = stable.seq.0 + self.log_window as u64;
        match reports.iter().find(|report| report.seq <= stable.seq || report.seq.0 > last) {
            Some(report) => Err(format!("the vote of {voter} reports {}, which is out of range", report.seq)),
            None => Ok(()),
        }
    }
}

/// Whether votes allow a digest for an entry, or that it stays free: rules A and B, tried for every view.
fn allows(votes: &[Arc<ViewChange>], seq: Index, digest: Option<&Digest>, ledger: &Ledger) -> bool {
    let reports: Vec<&Report> = votes.iter().filter_map(|vote| vote.report(seq)).collect();
    let prepared: Vec<Proposal> = reports.iter().filter_map(|report| report.prepared).collect();
    let may_oppose = votes.len() - ledger.certificate_size();
    if prepared.len() <= may_oppose && digest.is_none_or(|digest| digest == Requests::null().digest()) {
        return true;
    }
    let Some(&digest) = digest else { return false };
    let all = |report: &Report| Vec::from_iter(report.pre_prepared.iter().copied().chain(report.prepared));
    reports.iter().flat_map(|report| all(report)).any(|Proposal { view, .. }| {
        let opposing = prepared.iter().filter(|it| it.view >= view && it.digest != digest);
        let supports =
            |report: &&&Report| all(report).iter().any(|it| it.view >= view && it.digest == digest);
        opposing.count() <= may_oppose && reports.iter().filter(supports).count() > ledger.faulty()
    })
}

fn check_contains(started: &StartedView, certificate: &Certificate) -> Verdict {
    let Certificate { seq, view, digest } = *certificate;
    if view < started.view && seq > started.stable && started.proposals.get(&seq) != Some(&digest) {
        let what = format!(
            "{digest:?} was committed at {seq} in view {view}, but view {} does not contain it",
            started.view
        );
        return broken(COMMITTED, what);
    }
    Ok(())
}

/// Verifies the proof that a checkpoint is stable. The error names its defect.
pub(crate) fn prove_stable(stable: &StableCheckpoint, ledger: &Ledger) -> Result<(), String> {
    let StableCheckpoint { seq, digest, signatures } = stable;
    if *seq == Index::ZERO {
        return Ok(());
    }
    let statement = checkpoint_statement(*seq, digest);
    let signed =
        signatures.iter().filter(|(node, signature)| ledger.is_signed(*node, &statement, *signature));
    let signers: NodeSet = signed.map(|(node, _)| *node).collect();
    if signers.len() < ledger.certificate_size() {
        return Err(format!("the checkpoint at {seq} is signed by {} replicas", signers.len()));
    }
    Ok(())
}
