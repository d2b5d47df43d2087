//! Voting on answers: a client accepts a result only if several replicas returned it.
//!
//! In a Byzantine system of 3f + 1 replicas a client accepts a result once f + 1 different replicas returned it (Castro and
//! Liskov, OSDI '99, §4.1): at least one of them is correct. A tentative result needs 2f + 1 replicas that executed the entry in the
//! same view (§5.1): then the entry is committed. Reads that are not ordered have [their own rules](unordered).
//!
//! Results are compared command by command, because each replica may divide them into answers and frames differently.
//!
//! A command that is ordered again is answered again, from a later entry and for a read perhaps with another value. Results match only if
//! they come from the same entry, so a correct replica vouches for the index, too. Each replica has one vote for an entry. Any of these
//! entries will do: a write has the same outcome in all, and each was ordered between the request and its answer.
//!
//! A leader can repeat a command in every entry, so that the newest results of near and far replicas never match. So the client also keeps
//! some earlier votes, chosen such that they are those for the same entries. A vote has *rank* k if a multiple of 2ᵏ, and of no higher power of
//! two, lies after the entry of the replica's previous vote and up to its own. The client keeps each replica's first vote, and its latest of
//! each rank. Take the first repetition from a multiple of 2ᵏ on. Its votes have at least rank k at all replicas, whichever other answers
//! were lost or left out, and stay for 2ᵏ entries. So they match once 2ᵏ entries take longer than the delays differ. Ranks end at 20, which assumes
//! that neither that difference nor the time between two retries holds 2¹⁹ entries.
//!
//! An ordered read of a long value costs one copy too. A replica answers it in the form of the session's last unordered attempt, so the backups send
//! digests, and the leader the value. A digest is a vote like any other, but the client accepts only once it has a value with that digest.
//! If the leader sends none, the client repeats the request to all replicas, which asks them for the value. Its further reads do the same
//! for a while that doubles each time.
//!
//! Replicas can only vote on commands that the client has requested, and the client limits those: no replica can make this table
//! grow.

mod frames;
pub mod introduction;
pub mod responders;
mod slot;
pub mod unordered;
pub mod withholding;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use hashbrown::HashMap;
use qlab_kernel::knob::Knob;

use self::frames::Frames;
use self::slot::{ReplicaResult, ResultBody, Slot};
use self::unordered::{End, Experience, Readers, Tally, Vote};
use qlab_kernel::client::{Answer, AnswerBody, Form, Outcomes, Values, answers};
use qlab_kernel::limits::{SESSION_WINDOW, SESSIONS_MAX};
use qlab_kernel::wire::WireError;
use qlab_kernel::{Burst, NodeId, NodeSet, Refusal, Request, Sequence, SessionId, Time};

/// Sessions whose answers are voted on: two for each that a service can remember, because reads have their own. With
/// more, the session that was begun first is removed; its commands must be requested again.
pub(crate) const VOTED_SESSIONS_MAX: usize = 4 * SESSIONS_MAX;
const VOTED_SESSIONS_KNOB: Knob = Knob { usual: VOTED_SESSIONS_MAX, tiny: 4 };

/// The votes on the answers to one client.
#[derive(Debug)]
pub struct Votes {
    replicas: usize,
    matching: usize,
    /// Nothing may depend on the order of this map: it differs from run to run.
    sessions: HashMap<SessionId, Ring>,
    /// The sessions in the order in which they were begun.
    begun: VecDeque<SessionId>,
    /// The leader that each replica named last.
    named_leaders: Vec<Option<NodeId>>,
    leader: Option<NodeId>,
    /// The same, even if it is forgotten.
    last_leader: Option<NodeId>,
    /// The replicas that still name a leader that has been replaced.
    outdated: NodeSet,
    unordered_reads: bool,
    experience: Experience,
    now: Time,
    /// The unordered reads whose first 2f + 1 answers disagree, by the end of their wait.
    disputed: BTreeSet<(Time, SessionId, Sequence)>,
    /// Whether a replica has ever given a tentative answer.
    has_tentative: bool,
    frames: Frames,
}

impl Votes {
    /// No requests yet, to this number of replicas. An answer is accepted once `matching` of them returned it.
    ///
    /// # Panics
    /// If `matching` is 0 or more than there are replicas.
    #[must_use]
    pub fn new(replicas: usize, matching: usize) -> Self {
        assert!(
            (1..=replicas.min(NodeSet::CAPACITY)).contains(&matching),
            "matching is {matching}: expected 1 to {replicas}, the number of replicas"
        );
        Self {
            replicas,
            matching,
            sessions: HashMap::new(),
            begun: VecDeque::new(),
            named_leaders: vec![None; replicas],
            leader: None,
            last_leader: None,
            outdated: NodeSet::EMPTY,
            unordered_reads: false,
            experience: Experience::default(),
            now: Time::default(),
            disputed: BTreeSet::new(),
            has_tentative: false,
            frames: Frames::default(),
        }
    }

    /// Sets whether replicas answer reads without ordering them, at the first attempt.
    #[must_use]
    pub const fn with_unordered_reads(mut self, unordered_reads: bool) -> Self {
        self.unordered_reads = unordered_reads;
        self
    }

    /// Notes that the client sends this request, for the first time or again. Answers to other requests do not count. Returns its readers
    /// if it should not be ordered. If their answers differ, it is refused as a conflict, and must be sent again.
    pub fn asked(&mut self, request: &Request) -> Option<Readers> {
        self.asked_among(request, NodeSet::first(self.replicas))
    }

    /// The same if only these replicas can be readers.
    pub fn asked_among(&mut self, request: &Request, replicas: NodeSet) -> Option<Readers> {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let (mut is_new, mut lacks_value) = (true, false);
        let replier =
            self.last_leader.filter(|_| self.unordered_reads && matches!(request, Request::Read(_)));
        for burst in batch.bursts() {
            is_new &= self.ring(burst.session).ask(&burst, replier, &mut lacks_value);
        }
        if lacks_value {
            self.experience.distrust_replier();
        }
        if !self.unordered_reads
            || !is_new
            || matches!(request, Request::Write(_))
            || replicas.len() < self.quorum()
        {
            return None;
        }
        let has_attempted = |burst: Burst<'_>| {
            self.sessions.get(&burst.session).is_some_and(|ring| ring.attempted_under == self.leader)
        };
        let readers = self.experience.readers(replicas, self.leader, batch.bursts().all(has_attempted))?;
        for burst in batch.bursts() {
            let Some(ring) = self.sessions.get_mut(&burst.session) else { continue };
            ring.attempted_under = self.leader;
            for number in ring.unsettled_numbers(burst.first, burst.count) {
                if let Some(slot) = ring.slot(number) {
                    slot.unordered = Some(Tally::new(readers, self.matching, self.now));
                }
            }
        }
        Some(readers)
    }

    /// Tells the time of the next requests and answers. Without it, a read whose answers disagree waits for all readers or for its retry.
    pub const fn set_time(&mut self, now: Time) {
        self.now = now;
    }

    /// Ends the unordered reads that have waited long enough for their last readers. Appends the frames that say so.
    pub fn end_disputes(&mut self, accepted: &mut Vec<Bytes>) {
        while let Some(&(_, session, number)) = self.disputed.first().filter(|(until, ..)| *until <= self.now)
        {
            self.disputed.pop_first();
            let slot = self.sessions.get_mut(&session).and_then(|ring| ring.slot(number));
            if slot.and_then(|slot| slot.unordered.take()).is_some() {
                self.experience.note(true);
                self.frames.refuse(session, number, 1, Refusal::Conflict);
            }
        }
        self.frames.take(accepted);
    }

    /// When [`end_disputes`](Self::end_disputes) is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        self.disputed.first().map(|(until, ..)| *until)
    }

    /// Ends all unordered reads as conflicts, because one of their readers may have failed. Appends the frames that say so.
    pub fn give_up_unordered(&mut self, accepted: &mut Vec<Bytes>) {
        for session in &self.begun {
            let Some(ring) = self.sessions.get_mut(session) else { continue };
            for (number, slot) in (ring.base..).zip(&mut ring.slots) {
                if let Some(tally) = slot.unordered.take() {
                    if tally.lacks_value() {
                        self.experience.distrust_replier();
                    }
                    self.frames.refuse(*session, Sequence(number), 1, Refusal::Conflict);
                }
            }
        }
        self.frames.take(accepted);
    }

    /// Processes a frame of replica `from`. Appends frames to `accepted` with the answers that `matching` replicas have now
    /// returned. Each requested command is answered once. The frame is read up to its first malformed answer.
    pub fn take(&mut self, from: NodeId, frame: &[u8], accepted: &mut Vec<Bytes>) -> Result<(), WireError> {
        if usize::from(from.0) >= self.replicas {
            return Ok(());
        }
        let mut end = Ok(());
        for answer in answers(frame) {
            match answer {
                Ok(answer) => self.count_answer(from, &answer),
                Err(error) => end = Err(error),
            }
        }
        self.frames.take(accepted);
        end
    }

    /// Number of replicas.
    #[must_use]
    pub const fn replicas(&self) -> usize {
        self.replicas
    }

    /// Number of replicas that must return the same answer.
    #[must_use]
    pub const fn matching(&self) -> usize {
        self.matching
    }

    /// 2f + 1.
    const fn quorum(&self) -> usize {
        2 * self.matching - 1
    }

    /// The leader that `matching` replicas last agreed on, if any.
    #[must_use]
    pub const fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Forgets the leader, because it does not answer. Only what replicas say from now on counts.
    pub fn forget_leader(&mut self) {
        self.named_leaders.fill(None);
        (self.leader, self.outdated) = (None, NodeSet::EMPTY);
    }

    /// Whether f + 1 correct replicas may be too few: for tentative answers, or to name a leader, who does not name itself.
    fn needs_all(&self) -> bool {
        self.has_tentative || self.leader.is_none() && self.named_leaders.iter().any(Option::is_some)
    }

    /// The replicas that have returned a result for a command; `None` if it is not awaited.
    fn voters(&mut self, session: SessionId, number: Sequence) -> Option<NodeSet> {
        self.sessions.get_mut(&session)?.slot(number)?.voters()
    }

    /// The replicas that have answered an unordered read; `None` if that attempt has ended.
    fn unordered_voters(&mut self, session: SessionId, number: Sequence) -> Option<NodeSet> {
        Some(self.sessions.get_mut(&session)?.slot(number)?.unordered.as_ref()?.answered)
    }

    fn ring(&mut self, session: SessionId) -> &mut Ring {
        if !self.sessions.contains_key(&session) {
            if self.begun.len() == VOTED_SESSIONS_KNOB.get()
                && let Some(oldest) = self.begun.pop_front()
            {
                self.sessions.remove(&oldest);
            }
            self.begun.push_back(session);
        }
        self.sessions.entry(session).or_default()
    }

    fn count_answer(&mut self, from: NodeId, answer: &Answer<'_>) {
        self.has_tentative |= answer.tentative_in.is_some();
        match answer.body {
            AnswerBody::Moved(leader) | AnswerBody::Refused(Refusal::NotLeader(leader)) => {
                self.count_leader(from, leader);
            }
            AnswerBody::Refused(Refusal::Busy) => self.count_busy(from, answer),
            AnswerBody::Refused(Refusal::Conflict) => self.count_conflict(from, answer),
            AnswerBody::Written(outcomes) => self.count_outcomes(from, answer, outcomes),
            AnswerBody::Values(values) if answer.is_unordered => {
                for (number, (status, bytes)) in numbers(answer).zip(values.iter()) {
                    let vote = Vote { index: answer.index, status, form: answer.form, bytes };
                    self.count_unordered(from, (answer.session, number), Some(&vote));
                }
            }
            AnswerBody::Values(values) => self.count_values(from, answer, values),
        }
    }

    fn count_leader(&mut self, from: NodeId, leader: Option<NodeId>) {
        let named = &mut self.named_leaders[usize::from(from.0)];
        // Only a replica that changes its answer can change the leader. Otherwise two groups that disagree would send clients
        // back and forth.
        if std::mem::replace(named, leader) == leader {
            return;
        }
        self.outdated.remove(from);
        let Some(leader) = leader.filter(|leader| Some(*leader) != self.leader) else { return };
        if self.naming(leader).difference(self.outdated).len() < self.matching {
            return;
        }
        self.last_leader = Some(leader);
        if let Some(former) = self.leader.replace(leader) {
            // Otherwise a Byzantine replica could side with two correct ones in turn, and each change would restart the timeouts.
            self.outdated = self.outdated.union(self.naming(former));
        }
    }

    fn naming(&self, leader: NodeId) -> NodeSet {
        let replicas = NodeSet::first(self.replicas).iter();
        replicas.filter(|replica| self.named_leaders[usize::from(replica.0)] == Some(leader)).collect()
    }

    fn count_busy(&mut self, from: NodeId, answer: &Answer<'_>) {
        let Some(ring) = self.sessions.get_mut(&answer.session) else { return };
        if answer.first == Sequence::ZERO {
            if ring.opening.as_mut().is_some_and(|opening| opening.is_busy(from, self.matching)) {
                self.frames.refuse(answer.session, Sequence::ZERO, 0, Refusal::Busy);
            }
            return;
        }
        for number in ring.unsettled_numbers(answer.first, answer.count) {
            if ring.slot(number).is_some_and(|slot| slot.is_busy(from, self.matching)) {
                self.frames.refuse(answer.session, number, 1, Refusal::Busy);
            }
        }
    }

    /// A replica refuses unordered reads. That says nothing about their later attempts.
    fn count_conflict(&mut self, from: NodeId, answer: &Answer<'_>) {
        let Some(ring) = self.sessions.get(&answer.session) else { return };
        for number in ring.unsettled_numbers(answer.first, answer.count) {
            self.count_unordered(from, (answer.session, number), None);
        }
    }

    fn count_outcomes(&mut self, from: NodeId, answer: &Answer<'_>, outcomes: Outcomes<'_>) {
        let Some(ring) = self.sessions.get_mut(&answer.session) else { return };
        for (number, outcome) in numbers(answer).zip(outcomes.iter()) {
            let result = ReplicaResult {
                index: answer.index,
                view: answer.tentative_in,
                status: outcome.status,
                body: ResultBody::Number(outcome.number),
            };
            let Some(slot) = ring.slot(number) else { continue };
            if slot.vote(from, &result, self.matching) {
                self.frames.push_outcome(answer.session, number, answer.index, outcome);
                slot.close();
            }
        }
    }

    fn count_values(&mut self, from: NodeId, answer: &Answer<'_>, values: Values<'_>) {
        let Some(ring) = self.sessions.get_mut(&answer.session) else { return };
        for (number, (status, bytes)) in numbers(answer).zip(values.iter()) {
            let Some(slot) = ring.slot(number).filter(|slot| !slot.is_answered()) else { continue };
            let Some(body) = ResultBody::of_read(bytes, answer.form) else { continue };
            let result = ReplicaResult { index: answer.index, view: answer.tentative_in, status, body };
            let is_accepted = slot.vote(from, &result, self.matching);
            let value = match (answer.form, &result.body) {
                (Form::Values, _) if is_accepted => bytes,
                (Form::Values, ResultBody::Digest(digest)) if slot.replier == Some(from) => {
                    slot.keep(*digest, bytes);
                    continue;
                }
                (Form::Digests, ResultBody::Digest(digest)) if is_accepted => {
                    let Some(value) = slot.await_value(digest) else { continue };
                    value
                }
                _ => continue,
            };
            self.frames.push_value(answer.session, number, answer.index, status, value);
            slot.close();
        }
    }

    fn count_unordered(
        &mut self,
        from: NodeId,
        (session, number): (SessionId, Sequence),
        vote: Option<&Vote<'_>>,
    ) {
        let Some(slot) = self.sessions.get_mut(&session).and_then(|ring| ring.slot(number)) else { return };
        let Some(tally) = &mut slot.unordered else { return };
        let makes_quorum = tally.count(from, vote);
        match tally.end() {
            Some(End::Accepted { index, status, value }) => {
                self.experience.note(false);
                self.frames.push_value(session, number, index, status, value);
                slot.close();
            }
            Some(End::Conflict) => {
                self.experience.note(true);
                self.frames.refuse(session, number, 1, Refusal::Conflict);
                slot.unordered = None;
            }
            None if makes_quorum => {
                self.disputed.extend(tally.grace(self.now).map(|until| (until, session, number)))
            }
            None => {}
        }
    }
}

/// The unsettled commands of one session.
#[derive(Debug, Default)]
struct Ring {
    /// The session's opening, if the client requested it.
    opening: Option<Slot>,
    /// Number of the first slot; 0 before the first request.
    base: u64,
    slots: VecDeque<Slot>,
    /// The leader that was known at its last unordered attempt.
    attempted_under: Option<NodeId>,
}

impl Ring {
    /// The client sends these commands. Returns whether it does so for the first time. Their unordered attempts end. Sets
    /// `lacks_value` if one of them has had enough digests.
    fn ask(&mut self, burst: &Burst<'_>, replier: Option<NodeId>, lacks_value: &mut bool) -> bool {
        if burst.opens_session() {
            return self.opening.get_or_insert_default().ask();
        }
        self.settle(burst.settled.0.max(1));
        let last = burst.first.0 + u64::from(burst.count);
        let wanted = last.saturating_sub(self.base).min(SESSION_WINDOW);
        let wanted = usize::try_from(wanted).expect("below the window");
        if wanted > self.slots.len() {
            self.slots.resize_with(wanted, Slot::default);
        }
        let mut is_new = true;
        for number in self.unsettled_numbers(burst.first, burst.count) {
            let slot = self.slot(number).expect("an unsettled number has a slot");
            is_new &= slot.ask();
            slot.replier = replier;
            *lacks_value |= slot.end_attempt();
        }
        is_new
    }

    fn settle(&mut self, settled: u64) {
        while self.base < settled && self.slots.pop_front().is_some() {
            self.base += 1;
        }
        self.base = self.base.max(settled);
    }

    /// Those of the `count` numbers from `first` on that were requested and are not settled.
    fn unsettled_numbers(&self, first: Sequence, count: u32) -> impl Iterator<Item = Sequence> + use<> {
        let end = self.base + self.slots.len() as u64;
        (first.0.max(self.base)..first.0.saturating_add(count.into()).min(end)).map(Sequence)
    }

    fn slot(&mut self, number: Sequence) -> Option<&mut Slot> {
        if number == Sequence::ZERO {
            return self.opening.as_mut();
        }
        self.slots.get_mut(usize::try_from(number.0.checked_sub(self.base)?).ok()?)
    }
}

fn numbers(answer: &Answer<'_>) -> impl Iterator<Item = Sequence> + use<> {
    // Saturates: no command has a number near the end of the range.
    let first = answer.first.0;
    (0..u64::from(answer.count)).map(move |at| Sequence(first.saturating_add(at)))
}

#[cfg(test)]
mod tests;
