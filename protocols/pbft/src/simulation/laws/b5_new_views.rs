//! B5: a view begins with exactly the proposals that its 2f + 1 votes require. They are computed here again. A replica signs
//! nothing against them. B6: the proposals contain all entries that were committed in earlier views. A vote reports all entries that
//! are prepared at its sender.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_engine::laws::{ObservedBurst, Verdict, Violation, broken};
use qlab_kernel::{Index, Lsn, NodeSet, Term};
use qlab_keys::Digest;

use super::b3_certificates::prove;
use super::ledger::{Certificate, Ledger};
use crate::Pbft;
use crate::message::{Message, NewView, StableCheckpoint, ViewChange, checkpoint_statement};

const PROPOSALS: &str = "B5 a new view contains exactly the proposals that its votes require";
const FOLLOWED: &str = "B5 a replica signs nothing against the new view that it entered";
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
    /// Whether the process has sent a signature in this view.
    has_signed: bool,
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

    /// A process starts with the records up to `last`. A view whose record is lost binds it only if it has sent a signature in it.
    pub(crate) fn started(&mut self, process: usize, last: Lsn) {
        self.entered.retain(|(other, _), it| *other != process || it.lsn <= last || it.has_signed);
    }

    /// Checks the beginning of a view that a replica enters with the record `lsn`.
    pub(crate) fn check(
        &mut self,
        burst: &ObservedBurst<'_, Pbft>,
        view: Term,
        lsn: Lsn,
        ledger: &Ledger,
    ) -> Verdict {
        let Some((new_view, votes)) = burst.core.begun().filter(|(new_view, _)| new_view.view == view) else {
            return Ok(());
        };
        let statement = new_view.statement();
        if !self.checked.contains_key(&statement) {
            let started = self.check_proposals(burst, new_view, votes, ledger)?;
            self.checked.insert(statement, started);
            self.unsent.insert(statement);
        }
        self.entered.entry((burst.process, view)).or_insert(Entered { statement, lsn, has_signed: false });
        if burst.node == ledger.primary(view) { Ok(()) } else { self.start(&statement, ledger) }
    }

    /// A process sends a message.
    pub(crate) fn check_message(&mut self, process: usize, message: &Message, ledger: &Ledger) -> Verdict {
        match message {
            Message::NewView(new_view) => self.start(&new_view.statement(), ledger),
            Message::PrePrepare(it) => self.check_signed(process, it.view, it.seq, it.requests.digest()),
            Message::Prepare { view, seq, digest, .. } => self.check_signed(process, *view, *seq, digest),
            _ => Ok(()),
        }
    }

    /// A process has signed a digest. The entry must come after the new view's checkpoint, and agree with its proposals.
    fn check_signed(&mut self, process: usize, view: Term, seq: Index, digest: &Digest) -> Verdict {
        let Some(entered) = self.entered.get_mut(&(process, view)) else { return Ok(()) };
        entered.has_signed = true;
        let StartedView { stable, proposals, .. } = &self.checked[&entered.statement];
        if seq <= *stable || proposals.get(&seq).is_some_and(|proposed| proposed != digest) {
            let what = format!(
                "process {process} signs {digest:?} at {seq}, but view {view} begins after {stable} with {proposals:?}"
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

    /// Checks that a new view begins with the proposals that its votes require.
    fn check_proposals(
        &self,
        burst: &ObservedBurst<'_, Pbft>,
        new_view: &NewView,
        votes: &[Arc<ViewChange>],
        ledger: &Ledger,
    ) -> Result<StartedView, Violation> {
        let view = new_view.view;
        let violation = |what| Violation { law: PROPOSALS, what };
        let (stable, required) = self
            .required(new_view, votes, ledger)
            .map_err(|why| violation(format!("{} enters view {view}: {why}", burst.node)))?;
        let proposals: BTreeMap<Index, Digest> =
            new_view.proposals.iter().map(|it| (it.seq, it.digest)).collect();
        if proposals != required || proposals.len() != new_view.proposals.len() {
            let what = format!("view {view} begins with {proposals:?}, but its votes require {required:?}");
            return Err(violation(what));
        }
        Ok(StartedView { view, stable, proposals })
    }

    /// An entry has become committed. No later view may have begun without it.
    pub(crate) fn check_committed(&self, certificate: &Certificate) -> Verdict {
        self.started.iter().try_for_each(|started| check_contains(started, certificate))
    }

    /// Checks that a replica's vote reports everything prepared.
    pub(crate) fn check_own_vote(&self, process: usize, vote: &ViewChange, ledger: &Ledger) -> Verdict {
        let reported: BTreeMap<Index, Term> = vote.prepared.iter().map(|it| (it.seq, it.view)).collect();
        for (seq, (view, _)) in ledger.prepared_after(process, vote.stable.seq) {
            if reported.get(seq).is_none_or(|reported| reported < view) {
                let what =
                    format!("the vote of process {process} omits {seq}, which is prepared in view {view}");
                return broken(COMPLETE, what);
            }
        }
        Ok(())
    }

    /// The paper's *min-s* and *O*, computed from votes that are verified one by one. The error names the defect of a vote.
    fn required(
        &self,
        new_view: &NewView,
        votes: &[Arc<ViewChange>],
        ledger: &Ledger,
    ) -> Result<(Index, BTreeMap<Index, Digest>), String> {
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
        let latest = votes.iter().map(|vote| vote.stable.seq).max().unwrap_or_default();
        let reports = votes.iter().flat_map(|vote| &vote.prepared);
        let last = reports.map(|report| report.seq).max().unwrap_or_default();
        let open = (latest.0 + 1..=last.0).map(Index);
        Ok((latest, open.map(|seq| (seq, require(seq, votes))).collect()))
    }

    fn is_valid(&self, vote: &ViewChange, view: Term, ledger: &Ledger) -> Result<(), String> {
        let ViewChange { voter, stable, prepared, .. } = vote;
        if vote.view != view || !ledger.is_signed(*voter, &vote.digest(), vote.signature) {
            return Err(format!("the vote of {voter} has a wrong view or signature"));
        }
        prove_stable(stable, ledger)?;
        let last = stable.seq.0 + self.log_window as u64;
        for it in prepared {
            prove(it, ledger)?;
            if it.view >= view || it.seq <= stable.seq || it.seq.0 > last {
                return Err(format!(
                    "the vote of {voter} reports {} as prepared in view {}, which is out of range",
                    it.seq, it.view
                ));
            }
        }
        Ok(())
    }
}

/// What the votes require for an entry: the digest that is prepared in the highest view, or a null request.
fn require(seq: Index, votes: &[Arc<ViewChange>]) -> Digest {
    let reports = votes.iter().flat_map(|vote| &vote.prepared).filter(|report| report.seq == seq);
    reports.max_by_key(|report| report.view).map_or(*Requests::null().digest(), |report| report.digest)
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
