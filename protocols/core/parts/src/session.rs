//! Exactly-once execution of numbered client requests (Raft §8; Ongaro's thesis §6.3).
//!
//! The session table is part of the replicated state: only applied entries change it, in order, and snapshots contain it. A
//! client numbers its requests and keeps at most [`SESSION_WINDOW`] of them unanswered. It may retry a request at any replica,
//! with the same number. Each burst says below which number everything is answered; the table keeps the answers from there on.
//! Requests in a forgotten session are not executed, and the client learns that the session expired.
//!
//! When the table is full, the client with the most sessions loses its least recently used one ([`SharedTable`]). The upper bits
//! of a [`SessionId`] name its client, and hosts check them before they accept a request. So the quota is replicated with the
//! requests themselves. A client that has at most [`SESSIONS_MAX`] ÷ clients sessions never loses one to another client.

use std::collections::VecDeque;

use crate::SharedTable;
use qlab_kernel::limits::{SESSION_WINDOW, SESSIONS_CEILING, SESSIONS_MAX};
use qlab_kernel::wire::{Reader, Sink, Wire, WireError};
use qlab_kernel::{Outcome, Sequence, SessionId, mutant};

#[derive(Clone, Debug)]
struct Session {
    /// Every request below this one has been answered.
    settled: Sequence,
    /// Answers from `settled` on; `None` where the request has not arrived yet.
    answers: VecDeque<Option<Outcome>>,
}

/// Some sessions as they were before an entry: see [`Sessions::save`].
#[derive(Clone, Debug)]
pub struct SavedSessions {
    uses: u64,
    /// Each with the time of its last use.
    sessions: Vec<(SessionId, u64, Session)>,
}

/// The sessions of all clients.
#[derive(Clone, Debug)]
pub struct Sessions {
    table: SharedTable<SessionId, Session>,
    /// Evicted sessions. A late copy of the request that opened such a session must not open it again: late copies of its
    /// commands would then be executed again.
    forgotten: SharedTable<SessionId, ()>,
}

impl Default for Sessions {
    fn default() -> Self {
        Self::new(SESSIONS_MAX)
    }
}

impl Sessions {
    /// A table with room for `sessions_max` sessions, 1 to 8,192. The number must be the same on all replicas;
    /// snapshots contain it.
    #[must_use]
    pub fn new(sessions_max: usize) -> Self {
        assert!(
            (1..=SESSIONS_CEILING).contains(&sessions_max),
            "sessions_max is {sessions_max}: expected 1 to {SESSIONS_CEILING}"
        );
        Self {
            table: SharedTable::new(sessions_max),
            forgotten: SharedTable::new(sessions_max.max(SESSIONS_MAX)),
        }
    }

    /// Opens a session. If the table is full, the client with the most sessions loses one. Opening a session twice has no effect,
    /// and an evicted session stays closed.
    pub fn open(&mut self, id: SessionId) -> Outcome {
        let is_forgotten = self.forgotten.get(&id).is_some();
        mutant!("sessions: a delayed request reopens an evicted session", is_forgotten = false);
        if is_forgotten {
            return Outcome::of(Outcome::EXPIRED);
        }
        if self.table.use_entry(&id).is_none() {
            let client = mutant!(id.owner(), "sessions: all clients share one quota", 0);
            while let Some((evicted, _)) = self.table.make_room(client, 1) {
                self.forget(evicted);
            }
            self.table.insert(client, id, 1, Session { settled: Sequence(1), answers: VecDeque::new() });
        }
        Outcome::of(Outcome::OPENED)
    }

    /// Marks a session as evicted, so that it is not opened again.
    pub fn forget(&mut self, id: SessionId) {
        if self.forgotten.get(&id).is_none() {
            while self.forgotten.make_room(id.owner(), 1).is_some() {}
            self.forgotten.insert(id.owner(), id, 1, ());
        }
    }

    /// Evicted sessions, in the order in which they were evicted.
    pub(crate) fn forgotten(&self) -> Vec<SessionId> {
        let mut forgotten: Vec<_> = self.forgotten.iter().map(|(id, used, ())| (used, *id)).collect();
        forgotten.sort_unstable();
        forgotten.into_iter().map(|(_, id)| id).collect()
    }

    /// Whether the session holds the outcome of this command.
    pub(crate) fn has_outcome(&self, id: SessionId, sequence: Sequence) -> bool {
        self.table.get(&id).is_some_and(|session| {
            let offset = sequence.0.checked_sub(session.settled.0).and_then(|at| usize::try_from(at).ok());
            offset.and_then(|offset| *session.answers.get(offset)?).is_some()
        })
    }

    /// Forgets the answers below `settled` and returns the session, for [`OpenSession::once`]; `None` if the session is unknown
    /// or was forgotten.
    pub fn enter(&mut self, id: SessionId, settled: Sequence) -> Option<OpenSession<'_>> {
        mutant!("sessions: a request of an unknown session opens that session", { _ = self.open(id) });
        let session = self.table.use_entry(&id)?;
        while session.settled < settled {
            // No request after the last answer has arrived, so there is nothing left to forget: continue at `settled`.
            session.answers.pop_front();
            session.settled = if session.answers.is_empty() { settled } else { session.settled.next() };
        }
        Some(OpenSession { session })
    }

    /// A copy of these sessions as they are now, for [`put_back`](Self::put_back).
    #[must_use]
    pub fn save(&self, ids: impl Iterator<Item = SessionId>) -> SavedSessions {
        let copy = |id| self.table.get_with_use(&id).map(|(used, session)| (id, used, session.clone()));
        SavedSessions { uses: self.table.uses(), sessions: ids.filter_map(copy).collect() }
    }

    /// Undoes what requests have done since `saved` was made, if they used only these sessions and opened none.
    pub fn put_back(&mut self, saved: SavedSessions) {
        for (id, used, session) in saved.sessions {
            self.table.restore(id.owner(), id, 1, used, session);
        }
        self.table.restore_uses(saved.uses);
    }

    /// Number of sessions remembered.
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Whether no session is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }
}

/// An open session.
#[derive(Debug)]
pub struct OpenSession<'a> {
    session: &'a mut Session,
}

impl OpenSession<'_> {
    /// Executes request `sequence` unless that was done before. Returns the same answer every time.
    pub fn once(&mut self, sequence: Sequence, execute: impl FnOnce() -> Outcome) -> Outcome {
        let Some(offset) = sequence.0.checked_sub(self.session.settled.0) else {
            mutant!("sessions: a request with an acknowledged reply is executed again", { return execute() });
            mutant!(NEWEST_REPLY, { return crate::mutants::newest(&self.session.answers) });
            return Outcome::of(Outcome::SETTLED);
        };
        if offset >= SESSION_WINDOW {
            return Outcome::of(Outcome::OUT_OF_WINDOW);
        }
        let offset = usize::try_from(offset).expect("below the window");
        let answers = &mut self.session.answers;
        mutant!("sessions: a repeated request is executed again", { return execute() });
        if offset < answers.len() {
            return *answers[offset].get_or_insert_with(execute);
        }
        // Usually this is the next request. Otherwise a gap is left for requests that arrive later.
        while answers.len() < offset {
            answers.push_back(None);
        }
        let outcome = execute();
        answers.push_back(Some(outcome));
        outcome
    }

    /// Replaces the answer to request `sequence`, unless it is forgotten.
    pub fn correct(&mut self, sequence: Sequence, outcome: Outcome) {
        let offset = sequence.0.checked_sub(self.session.settled.0).and_then(|at| usize::try_from(at).ok());
        if let Some(answer) = offset.and_then(|offset| self.session.answers.get_mut(offset)) {
            *answer = Some(outcome);
        }
    }
}

impl Wire for Sessions {
    fn encode(&self, sink: &mut impl Sink) {
        (self.table.weight_max() as u64).encode(sink);
        self.table.uses().encode(sink);
        mutant!(NO_SESSIONS_IN_SNAPSHOT, { return (0..3).for_each(|_| 0_u64.encode(sink)) });
        (self.table.len() as u64).encode(sink);
        for (id, used, session) in self.table.iter() {
            id.encode(sink);
            used.encode(sink);
            session.settled.encode(sink);
            (session.answers.len() as u64).encode(sink);
            for answer in &session.answers {
                answer.encode(sink);
            }
        }
        self.forgotten.uses().encode(sink);
        (self.forgotten.len() as u64).encode(sink);
        for (id, used, _) in self.forgotten.iter() {
            id.encode(sink);
            used.encode(sink);
        }
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let sessions_max = bounded(reader, "room for sessions", SESSIONS_CEILING as u64)?;
        if sessions_max == 0 {
            return Err(WireError::Invalid { what: "room for sessions", value: 0 });
        }
        let Self { mut table, mut forgotten } =
            Self::new(usize::try_from(sessions_max).expect("it is bounded"));
        table.restore_uses(reader.u64()?);
        for _ in 0..bounded(reader, "sessions", sessions_max)? {
            let id = SessionId::decode(reader)?;
            let (used, settled) = (reader.u64()?, Sequence::decode(reader)?);
            let answers = bounded(reader, "answers", SESSION_WINDOW)?;
            let answers = (0..answers).map(|_| Option::decode(reader)).collect::<Result<_, _>>()?;
            table.restore(id.owner(), id, 1, used, Session { settled, answers });
        }
        forgotten.restore_uses(reader.u64()?);
        for _ in 0..bounded(reader, "forgotten sessions", forgotten.weight_max() as u64)? {
            let id = SessionId::decode(reader)?;
            forgotten.restore(id.owner(), id, 1, reader.u64()?, ());
        }
        Ok(Self { table, forgotten })
    }
}

fn bounded(reader: &mut Reader, what: &'static str, limit: u64) -> Result<u64, WireError> {
    let value = reader.u64()?;
    if value > limit { Err(WireError::Invalid { what, value }) } else { Ok(value) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SESSION: SessionId = SessionId(42);

    fn run(table: &mut Sessions, sequence: u64, settled: u64, fresh: u64) -> Outcome {
        let mut session = table.enter(SESSION, Sequence(settled)).expect("the session is open");
        session.once(Sequence(sequence), || Outcome { status: 0, number: fresh })
    }

    #[test]
    fn retry_returns_the_first_answer_even_out_of_order() {
        let mut table = Sessions::default();
        table.open(SESSION);
        assert_eq!(run(&mut table, 2, 1, 20).number, 20);
        assert_eq!(run(&mut table, 1, 1, 10).number, 10);
        assert_eq!(run(&mut table, 2, 1, 99).number, 20);
        assert_eq!(run(&mut table, 3, 3, 30).number, 30);
        assert_eq!(run(&mut table, 2, 3, 99).status, Outcome::SETTLED);
        assert_eq!(run(&mut table, 2, 1, 99).status, Outcome::SETTLED);
    }

    #[test]
    fn requests_without_a_session_or_beyond_the_window_are_not_executed() {
        let mut table = Sessions::default();
        assert!(table.enter(SESSION, Sequence(1)).is_none());
        table.open(SESSION);
        assert_eq!(run(&mut table, SESSION_WINDOW + 1, 1, 1).status, Outcome::OUT_OF_WINDOW);
        assert_eq!(run(&mut table, SESSION_WINDOW, 1, 1).status, 0);
    }

    #[test]
    fn a_snapshot_of_the_largest_table_keeps_its_sessions_and_its_room() {
        let mut table = Sessions::new(SESSIONS_CEILING);
        (0..2 * SESSIONS_CEILING as u64).for_each(|id| _ = table.open(SessionId(id)));
        let mut restored = Sessions::decode_all(table.to_bytes().into()).unwrap();
        for id in [0, 1 << 20].map(SessionId) {
            assert_eq!(restored.open(id), table.open(id));
        }
        assert_eq!((restored.len(), restored.to_bytes()), (SESSIONS_CEILING, table.to_bytes()));
    }

    #[test]
    fn full_table_evicts_the_least_recently_used_session() {
        let mut table = Sessions::default();
        table.open(SESSION);
        for id in 0..SESSIONS_MAX as u64 - 1 {
            table.open(SessionId(1000 + id));
        }
        run(&mut table, 1, 1, 1);
        table.open(SessionId(7));
        assert_eq!(table.len(), SESSIONS_MAX);
        assert!(table.enter(SESSION, Sequence(1)).is_some());
        assert!(table.enter(SessionId(1000), Sequence(1)).is_none());
    }

    #[test]
    fn late_copy_of_an_opening_request_does_not_reopen_an_evicted_session() {
        let mut table = Sessions::new(1);
        table.open(SESSION);
        table.open(SessionId(43));
        let mut restored = Sessions::decode_all(table.to_bytes().into()).unwrap();
        for table in [&mut table, &mut restored] {
            assert_eq!(table.open(SESSION).status, Outcome::EXPIRED);
            assert!(table.enter(SESSION, Sequence(1)).is_none());
        }
    }

    #[test]
    fn client_that_opens_too_many_sessions_evicts_only_its_own() {
        let mut table = Sessions::default();
        let others: Vec<SessionId> = (0..1000).map(|number| SessionId::owned(1, number)).collect();
        others.iter().for_each(|id| _ = table.open(*id));
        for number in 0..2 * SESSIONS_MAX as u64 {
            table.open(SessionId::owned(2, number));
        }
        assert!(others.iter().all(|id| table.enter(*id, Sequence(1)).is_some()));
        assert_eq!(table.len(), SESSIONS_MAX);
    }

    proptest! {
        #[test]
        fn each_request_number_is_executed_at_most_once(calls in prop::collection::vec((1_u64..40, 0_u64..40), 1..200)) {
            let mut table = Sessions::default();
            table.open(SESSION);
            let mut executed = std::collections::BTreeMap::new();
            for (fresh, (sequence, settled)) in calls.into_iter().enumerate() {
                let mut session = table.enter(SESSION, Sequence(settled)).unwrap();
                let answer = session.once(Sequence(sequence), || {
                    assert!(executed.insert(sequence, fresh as u64).is_none(), "executed twice");
                    Outcome { status: 0, number: fresh as u64 }
                });
                if answer.status == 0 {
                    prop_assert_eq!(Some(&answer.number), executed.get(&sequence));
                }
                prop_assert_eq!(Sessions::decode_all(table.to_bytes().into()).unwrap().to_bytes(), table.to_bytes());
            }
        }
    }
}
