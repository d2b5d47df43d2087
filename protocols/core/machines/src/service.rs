//! A state machine with its sessions and its hash chain, as a host drives it.

use std::sync::Arc;

use qlab_kernel::client::{AnswerBuilder, Form, is_long_value, long_value_digest};
use qlab_kernel::knob::Knob;
use qlab_kernel::limits::{FRAME_BYTES_MAX, SESSIONS_MAX};
use qlab_kernel::{
    Batch, Burst, Chain, Image, Index, Outcome, Reader, Sequence, SessionId, Sink, Term, Wire, WireError,
};
use qlab_parts::{SavedSessions, Sessions};

use crate::answers::{SHARED_FRAME_BYTES, item_bytes, outcomes_bytes, value_bytes};
use crate::lookahead::{Lookahead, commands};
use crate::{Answers, Machine};

/// The session of the commands that replicas send themselves. It belongs to no client, because no roster is that long, and hosts
/// accept a client's requests only in its own sessions.
pub const INTERNAL_SESSION: SessionId = SessionId::owned(u16::MAX, 0);

/// Outcomes in one answer. A burst of more commands gets several answers, and room is requested once for each.
const OUTCOMES_MAX: Knob = Knob { usual: 4096, tiny: 2 };

const _: () = assert!(outcomes_bytes(OUTCOMES_MAX.usual) <= FRAME_BYTES_MAX);

/// Why a snapshot was rejected. The state is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The bytes are not a snapshot of this state machine: fetch it again, from another replica.
    #[error("the snapshot is malformed: {0}; fetch it from another replica")]
    Malformed(#[from] WireError),
    /// The snapshot ends with another entry than expected: the replica that stored or sent it confused two snapshots.
    #[error("the snapshot ends with entry {found}; expected entry {wanted}")]
    WrongIndex {
        /// The last entry in the snapshot.
        found: Index,
        /// The last entry that the snapshot should contain.
        wanted: Index,
    },
}

/// A state machine on a log. Replicas that applied the same entries have the same state, down to the bytes of their snapshots.
#[derive(Clone, Debug)]
pub struct Service<M> {
    machine: M,
    sessions: Sessions,
    chain: Chain,
    /// The last entry, if it is not known to be committed.
    tentative: Option<Box<Tentative<M>>>,
}

/// An entry that was executed tentatively, and the state before it.
#[derive(Clone, Debug)]
struct Tentative<M> {
    batch: Batch,
    view: Term,
    machine: M,
    sessions: SavedSessions,
    chain: Chain,
}

impl<M: Machine> Default for Service<M> {
    fn default() -> Self {
        Self::new(0, SESSIONS_MAX)
    }
}

impl<M: Machine> Service<M> {
    /// Creates a state machine in its initial state, with room for `sessions_max` sessions. Both arguments must be the same on
    /// all replicas; see [`Machine::new`] for `hash_key`.
    #[must_use]
    pub fn new(hash_key: u64, sessions_max: usize) -> Self {
        let (machine, sessions) = (M::new(hash_key), Sessions::new(sessions_max));
        Self { machine, sessions, chain: Chain::default(), tentative: None }
    }

    /// Executes entry `index`, which must follow the last committed one, and answers the clients in `answers`.
    pub fn apply(&mut self, index: Index, batch: &Batch, answers: &mut impl Answers) {
        self.undo();
        self.extend(index, batch, answers);
    }

    /// Executes entry `index` like [`apply`](Self::apply), but so that it can be undone. See
    /// [`Commit::Tentative`](qlab_kernel::Commit::Tentative).
    pub fn apply_tentatively(&mut self, index: Index, batch: &Batch, view: Term, answers: &mut impl Answers) {
        self.undo();
        let sessions = self.sessions.save(batch.bursts().map(|burst| burst.session));
        let (machine, chain) = (self.machine.clone(), self.chain);
        self.tentative = Some(Box::new(Tentative { batch: batch.clone(), view, machine, sessions, chain }));
        self.extend(index, batch, answers);
    }

    /// The entry that was executed tentatively is committed. Returns its commands.
    ///
    /// # Panics
    /// If there is none.
    pub fn confirm(&mut self) -> Batch {
        self.tentative.take().expect("an entry was executed tentatively").batch
    }

    /// Undoes the entry that was executed tentatively, if there is one.
    fn undo(&mut self) {
        if let Some(tentative) = self.tentative.take() {
            let Tentative { machine, sessions, chain, .. } = *tentative;
            (self.machine, self.chain) = (machine, chain);
            self.sessions.put_back(sessions);
        }
    }

    fn extend(&mut self, index: Index, batch: &Batch, answers: &mut impl Answers) {
        self.chain.extend(index, batch);
        let mut ahead = Lookahead::new(commands(batch));
        for burst in batch.bursts() {
            if burst.opens_session() {
                self.open(&burst, answers);
            } else {
                self.execute(&burst, |machine| ahead.step(machine), answers);
            }
        }
    }

    /// Answers queries from the current state. Queries need no open session, because it is harmless to execute one twice. For
    /// `unordered_in` see [`Commit::Query`](qlab_kernel::Commit::Query).
    pub fn query(&self, batch: &Batch, unordered_in: Option<Form>, answers: &mut impl Answers) {
        let mut ahead = Lookahead::new(commands(batch));
        for burst in batch.bursts() {
            let queries = burst.commands().inspect(|_| ahead.step(&self.machine));
            self.look_up(burst.session, queries, unordered_in, answers);
        }
    }

    /// Answers those of these writes again that were executed. If a session is unknown, it answers nothing and
    /// returns false.
    pub fn repeat_outcomes(&self, batch: &Batch, answers: &mut impl Answers) -> bool {
        if !batch.bursts().all(|burst| self.sessions.contains(burst.session)) {
            return false;
        }
        for burst in batch.bursts() {
            for (sequence, _) in burst.commands() {
                if let Some(outcome) = self.sessions.outcome(burst.session, sequence)
                    && let Some(answer) = self.begin_outcomes(burst.session, sequence, 1, answers)
                {
                    answer.push_outcome(outcome);
                }
            }
        }
        true
    }

    pub(crate) fn query_one(
        &self,
        (session, sequence): (SessionId, Sequence),
        query: &[u8],
        answers: &mut impl Answers,
    ) {
        self.look_up(session, std::iter::once((sequence, query)), None, answers);
    }

    /// Takes a snapshot of the state. Replicas that applied the same entries return equal snapshots.
    #[must_use]
    pub fn capture(&self) -> Image {
        let mut header = Vec::new();
        self.chain.index.encode(&mut header);
        header.put(&self.chain.hash);
        self.sessions.encode(&mut header);
        self.machine.capture().behind(header)
    }

    /// Replaces the state by a snapshot, which must end with entry `index`.
    pub fn restore(&mut self, index: Index, image: Image) -> Result<(), RestoreError> {
        let restored = Self::decode(image)?;
        let found = restored.chain.index;
        if found != index {
            return Err(RestoreError::WrongIndex { found, wanted: index });
        }
        *self = restored;
        Ok(())
    }

    /// The hash of all applied entries, and the index of the last one.
    #[must_use]
    pub const fn chain(&self) -> Chain {
        self.chain
    }

    /// The state machine.
    #[must_use]
    pub const fn machine(&self) -> &M {
        &self.machine
    }

    fn open(&mut self, burst: &Burst<'_>, answers: &mut impl Answers) {
        let outcome = self.sessions.open(burst.session, burst.generation());
        if let Some(answer) = self.begin_outcomes(burst.session, Sequence::ZERO, 1, answers) {
            answer.push_outcome(outcome);
        }
    }

    fn execute(&mut self, burst: &Burst<'_>, mut look_ahead: impl FnMut(&M), answers: &mut impl Answers) {
        let mut commands = burst.commands();
        let is_internal = burst.session == INTERNAL_SESSION;
        // The session is entered for each piece, whether its client is connected here or not: the table counts uses, and the
        // counts must be equal on every replica.
        for (first, count) in pieces(burst) {
            let mut answer = self.begin_outcomes(burst.session, first, count, answers);
            let mut session = self.sessions.enter(burst.session, burst.settled);
            for (sequence, command) in commands.by_ref().take(count) {
                look_ahead(&self.machine);
                let outcome = match &mut session {
                    Some(_) if !is_internal && M::is_internal(command) => Outcome::of(Outcome::MALFORMED),
                    Some(session) => session.once(sequence, || self.machine.apply(command)),
                    None => Outcome::of(Outcome::EXPIRED),
                };
                if let Some(answer) = &mut answer {
                    answer.push_outcome(outcome);
                }
            }
        }
    }

    fn begin_outcomes<'a>(
        &self,
        session: SessionId,
        first: Sequence,
        count: usize,
        answers: &'a mut impl Answers,
    ) -> Option<&'a mut AnswerBuilder> {
        let answer = answers.room_for((session, first), self.chain.index, outcomes_bytes(count))?;
        answer.begin_written(session, first, self.chain.index);
        self.tentative.iter().for_each(|tentative| answer.mark_tentative(tentative.view));
        Some(answer)
    }

    fn look_up<'a>(
        &self,
        session: SessionId,
        queries: impl Iterator<Item = (Sequence, &'a [u8])>,
        unordered_in: Option<Form>,
        answers: &mut impl Answers,
    ) {
        assert!(
            unordered_in.is_none() || self.tentative.is_none(),
            "an unordered read must see only committed entries"
        );
        let digested = answers.digested(session);
        let mut answer: Option<&mut AnswerBuilder> = None;
        for (sequence, command) in queries {
            let value = self.machine.query(command);
            if is_long_value(&value.bytes) && unordered_in.unwrap_or(digested.form(sequence)) == Form::Digests
            {
                answer = None;
                let Some(digest) = digest_for(session, &value.bytes, answers) else { return };
                let Some(fresh) = answers.room(session, value_bytes(digest.len())) else { return };
                self.begin_values((session, sequence), fresh);
                if unordered_in.is_some() {
                    fresh.mark_unordered(Form::Digests);
                } else {
                    fresh.mark_digests();
                }
                fresh.push_value(value.status, &digest);
                continue;
            }
            let bytes = &value.bytes[..];
            let answer_with_room = match answer {
                Some(begun) if begun.len() + item_bytes(bytes.len()) <= SHARED_FRAME_BYTES => begun,
                _ => {
                    let Some(fresh) =
                        answers.room_for((session, sequence), self.chain.index, value_bytes(bytes.len()))
                    else {
                        return;
                    };
                    self.begin_values((session, sequence), fresh);
                    if unordered_in.is_some() {
                        fresh.mark_unordered(Form::Values);
                    }
                    fresh
                }
            };
            answer_with_room.push_value(value.status, bytes);
            answer = Some(answer_with_room);
        }
    }

    fn begin_values(&self, (session, first): (SessionId, Sequence), answer: &mut AnswerBuilder) {
        answer.begin_values(session, first, self.chain.index);
        self.tentative.iter().for_each(|tentative| answer.mark_tentative(tentative.view));
    }

    fn decode(image: Image) -> Result<Self, WireError> {
        let mut sections = image.into_sections().into_iter();
        let mut reader = Reader::new(Arc::unwrap_or_clone(sections.next().unwrap_or_default()).into());
        let index = Index::decode(&mut reader)?;
        let hash = reader.take(32)?.as_ref().try_into().expect("32 bytes were taken");
        let sessions = Sessions::decode(&mut reader)?;
        reader.finish()?;
        let machine = M::restore(sections)?;
        Ok(Self { machine, sessions, chain: Chain { index, hash }, tentative: None })
    }
}

/// The digest of a long value; `None` if the client cannot take so many bytes.
fn digest_for(session: SessionId, value: &[u8], answers: &mut impl Answers) -> Option<[u8; 32]> {
    answers.charge(session, value.len()).then(|| long_value_digest(value))?
}

/// A burst's commands in pieces of at most [`OUTCOMES_MAX`]: the first number and the length of each.
fn pieces(burst: &Burst<'_>) -> impl Iterator<Item = (Sequence, usize)> + use<> {
    let (first, count) = (burst.first.0, burst.count as usize);
    (0..count)
        .step_by(OUTCOMES_MAX.get())
        .map(move |at| (Sequence(first + at as u64), OUTCOMES_MAX.get().min(count - at)))
}
