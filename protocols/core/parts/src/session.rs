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
//!
//! # Why no request is executed twice
//!
//! A Byzantine replica can have any old request ordered again, at any time. An open session executes each number once. So it is enough that
//! an evicted session is never opened again.
//!
//! A client opens each session in one *generation*, with [`Batch::opening`](qlab_kernel::Batch::opening). Its proof covers the generation.
//! The table keeps a *floor* for each client, and opens no session
//! below it. An eviction raises the floor above the session's generation. Floors never fall and are never dropped, so every copy of that
//! opening is refused.
//!
//! The refusal names the floor, and the client opens another session in that generation. Processes that share a client's identity thus
//! need no common counter or clock. An opening at the floor fails only if another one has succeeded, and its session was evicted meanwhile.
//!
//! # Why replays do not choose the evicted session
//!
//! Once a client has named a generation, its session counts as used only when it is created or executes a new command. Each request does
//! that at most once. So a session that its client has left becomes older than all that still write.
//!
//! # Openings without a generation
//!
//! Logs of release a9cce771 contain such openings, and must give the state that they gave then. Their sessions are listed when they are
//! evicted, up to [`SESSIONS_MAX`] or the size of the table. A client that never names a generation is protected only by that list.
//!
//! The full list drops a session of the client with the largest share, and the largest share never grows again. So a client that has lost
//! one stays within one of the largest share for ever. The list alone thus shows who may have lost one, also in a snapshot of that release.
//! A client with fewer than [`SESSIONS_MAX`] ÷ clients − 1 listed sessions is never among them, whatever the others do.
//!
//! If a client may have lost one, its new openings without a generation look like replays. All are refused once it has named a generation.
//! When it first names one, its open sessions are closed too, because replays may have opened them.
//! From then on none of its writes is executed again.

mod encoding;
#[cfg(test)]
mod replay_tests;

use std::collections::{BTreeMap, VecDeque};

use crate::SharedTable;
use crate::shared_table::Visit;
use qlab_kernel::ids::Generation;
use qlab_kernel::limits::{SESSION_WINDOW, SESSIONS_CEILING, SESSIONS_MAX};
use qlab_kernel::{Outcome, Sequence, SessionId, mutant};

#[derive(Clone, Debug)]
struct Session {
    generation: Option<Generation>,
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
    /// The lowest generation in which each client can open a session. It has every client that has named a generation.
    floors: BTreeMap<u16, Generation>,
    /// The latest evicted sessions that had no generation.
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
            floors: BTreeMap::new(),
            forgotten: SharedTable::new(sessions_max.max(SESSIONS_MAX)),
        }
    }

    /// Opens a session. If the table is full, the client with the most sessions loses one. Opening a session twice has no effect,
    /// and an evicted session stays closed. `generation` is the one that the client has named, if any.
    pub fn open(&mut self, id: SessionId, generation: Option<Generation>) -> Outcome {
        if generation.is_some() && !self.floors.contains_key(&id.owner()) {
            self.begin_generations(id.owner());
        }
        let is_closed = self.is_closed(id, generation);
        mutant!("sessions: a delayed request reopens an evicted session", is_closed = false);
        if is_closed {
            // The session may be closed only by the list, which can lose it.
            generation.into_iter().for_each(|generation| self.raise_floor(id.owner(), generation));
            let floor = self.floors.get(&id.owner()).copied().unwrap_or_default();
            return Outcome { status: Outcome::EXPIRED, number: floor.0 };
        }
        if let Some(OpenSession { session, .. }) = self.visit(id) {
            // Its eviction will exclude only the opening that created it.
            if let Some(other) = generation.filter(|_| generation > session.generation) {
                self.raise_floor(id.owner(), other);
            }
        } else {
            let client = mutant!(id.owner(), "sessions: all clients share one quota", 0);
            while let Some((evicted, session)) = self.table.make_room(client, 1) {
                self.close(evicted, session.generation);
            }
            self.table.insert(
                client,
                id,
                1,
                Session { generation, settled: Sequence(1), answers: VecDeque::new() },
            );
        }
        Outcome::of(Outcome::OPENED)
    }

    /// A client names its first generation.
    fn begin_generations(&mut self, client: u16) {
        self.floors.insert(client, Generation::ZERO);
        if self.list_may_have_lost(client) {
            let open = self.table.iter().map(|(id, ..)| *id).filter(|id| id.owner() == client);
            for id in open.collect::<Vec<_>>() {
                self.table.remove(&id);
                self.forget(id);
            }
        }
    }

    fn list_may_have_lost(&self, client: u16) -> bool {
        self.forgotten.uses() > self.forgotten.len() as u64
            && self.forgotten.gap_to_largest_share(client) <= 1
    }

    fn visit(&mut self, id: SessionId) -> Option<OpenSession<'_>> {
        let (session, mut visit) = self.table.visit(&id)?;
        if session.generation.is_none() && !self.floors.contains_key(&id.owner()) {
            // Logs of release a9cce771 must evict the same sessions as they did then.
            visit.count_as_use();
        }
        Some(OpenSession { session, visit })
    }

    /// Whether the session may have been evicted.
    fn is_closed(&self, id: SessionId, generation: Option<Generation>) -> bool {
        let is_below = |floor: &Generation| match generation {
            Some(generation) => generation < *floor,
            None => self.list_may_have_lost(id.owner()),
        };
        self.forgotten.get(&id).is_some()
            || self.table.get(&id).is_none() && self.floors.get(&id.owner()).is_some_and(is_below)
    }

    fn close(&mut self, evicted: SessionId, generation: Option<Generation>) {
        mutant!(REPLAY, { return crate::mutants::list_only_the_latest(&mut self.forgotten, evicted) });
        let Some(generation) = generation else { return self.forget(evicted) };
        self.raise_floor(evicted.owner(), generation);
    }

    fn raise_floor(&mut self, client: u16, above: Generation) {
        mutant!(REPLAY, { return });
        let floor = self.floors.entry(client).or_default();
        *floor = above.next().max(*floor);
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

    /// Whether the session is open.
    #[must_use]
    pub fn contains(&self, id: SessionId) -> bool {
        self.table.get(&id).is_some()
    }

    /// The outcome of this command, if its session holds it.
    #[must_use]
    pub fn outcome(&self, id: SessionId, sequence: Sequence) -> Option<Outcome> {
        let session = self.table.get(&id)?;
        let offset = usize::try_from(sequence.0.checked_sub(session.settled.0)?).ok()?;
        *session.answers.get(offset)?
    }

    /// Forgets the answers below `settled` and returns the session, for [`OpenSession::once`]; `None` if the session is unknown
    /// or was forgotten.
    pub fn enter(&mut self, id: SessionId, settled: Sequence) -> Option<OpenSession<'_>> {
        mutant!(UNKNOWN_SESSION, { _ = self.open(id, id.counted_generation()) });
        let OpenSession { session, visit } = self.visit(id)?;
        while session.settled < settled {
            // No request after the last answer has arrived, so there is nothing left to forget: continue at `settled`.
            session.answers.pop_front();
            session.settled = if session.answers.is_empty() { settled } else { session.settled.next() };
        }
        Some(OpenSession { session, visit })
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
    visit: Visit<'a>,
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
        let execute = || {
            self.visit.count_as_use();
            execute()
        };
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

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use qlab_kernel::Wire;

    const SESSION: SessionId = SessionId(42);

    fn run(table: &mut Sessions, sequence: u64, settled: u64, fresh: u64) -> Outcome {
        let mut session = table.enter(SESSION, Sequence(settled)).expect("the session is open");
        session.once(Sequence(sequence), || Outcome { status: 0, number: fresh })
    }

    /// Opens a session in the generation that `Batch::of` gives it.
    fn open(table: &mut Sessions, id: SessionId) -> Outcome {
        table.open(id, id.counted_generation())
    }

    #[test]
    fn retry_returns_the_first_answer_even_out_of_order() {
        let mut table = Sessions::default();
        open(&mut table, SESSION);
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
        open(&mut table, SESSION);
        assert_eq!(run(&mut table, SESSION_WINDOW + 1, 1, 1).status, Outcome::OUT_OF_WINDOW);
        assert_eq!(run(&mut table, SESSION_WINDOW, 1, 1).status, 0);
    }

    #[test]
    fn a_snapshot_of_the_largest_table_keeps_its_sessions_and_its_room() {
        let mut table = Sessions::new(SESSIONS_CEILING);
        (0..2 * SESSIONS_CEILING as u64).for_each(|id| _ = open(&mut table, SessionId(id)));
        let mut restored = Sessions::decode_all(table.to_bytes().into()).unwrap();
        for id in [0, 1 << 20].map(SessionId) {
            assert_eq!(open(&mut restored, id), open(&mut table, id));
        }
        assert_eq!((restored.len(), restored.to_bytes()), (SESSIONS_CEILING, table.to_bytes()));
    }

    #[test]
    fn full_table_evicts_the_least_recently_used_session() {
        let mut table = Sessions::default();
        open(&mut table, SESSION);
        for id in 0..SESSIONS_MAX as u64 - 1 {
            open(&mut table, SessionId(1000 + id));
        }
        run(&mut table, 1, 1, 1);
        open(&mut table, SessionId(7));
        assert_eq!(table.len(), SESSIONS_MAX);
        assert!(table.enter(SESSION, Sequence(1)).is_some());
        assert!(table.enter(SessionId(1000), Sequence(1)).is_none());
    }

    #[test]
    fn late_copy_of_an_opening_request_does_not_reopen_an_evicted_session() {
        let mut table = Sessions::new(1);
        open(&mut table, SESSION);
        open(&mut table, SessionId(43));
        let mut restored = Sessions::decode_all(table.to_bytes().into()).unwrap();
        for table in [&mut table, &mut restored] {
            assert_eq!(open(table, SESSION).status, Outcome::EXPIRED);
            assert!(table.enter(SESSION, Sequence(1)).is_none());
        }
    }

    #[test]
    fn client_that_opens_too_many_sessions_evicts_only_its_own() {
        let mut table = Sessions::default();
        let others: Vec<SessionId> = (0..1000).map(|number| SessionId::owned(1, number)).collect();
        others.iter().for_each(|id| _ = open(&mut table, *id));
        for number in 0..2 * SESSIONS_MAX as u64 {
            open(&mut table, SessionId::owned(2, number));
        }
        assert!(others.iter().all(|id| table.enter(*id, Sequence(1)).is_some()));
        assert_eq!(table.len(), SESSIONS_MAX);
    }

    #[test]
    fn sessions_that_have_left_the_list_stay_closed_once_their_client_names_a_generation() {
        let mut table = Sessions::new(1);
        table.open(SessionId::owned(1, 0), Some(Generation::ZERO));
        assert_eq!(table.open(SessionId::owned(1, 1), None).status, Outcome::OPENED, "the list is complete");
        let old = || (0..SESSIONS_MAX as u64 + 9).map(SessionId);
        assert!(old().all(|id| table.open(id, None).status == Outcome::OPENED));
        assert_eq!(table.open(SessionId(1 << 40), Some(Generation::ZERO)).status, Outcome::OPENED);
        assert!(old().all(|id| table.open(id, None).status == Outcome::EXPIRED));
        assert_eq!(table.open(SessionId::owned(2, 1), None).status, Outcome::OPENED, "another client");
    }

    proptest! {
        #[test]
        fn no_session_is_opened_twice_and_a_refusal_names_a_generation_that_opens(
            calls in prop::collection::vec((0_u16..3, 0_u64..24), 1..100),
            room in 1_usize..5,
        ) {
            let (mut table, mut executed) = (Sessions::new(room), std::collections::BTreeSet::new());
            for (client, number) in calls {
                let id = SessionId::owned(client, number);
                let outcome = table.open(id, Some(Generation(number % 8)));
                if let Some(mut session) = table.enter(id, Sequence(1)) {
                    prop_assert_eq!(outcome.status, Outcome::OPENED);
                    session.once(Sequence(1), || {
                        assert!(executed.insert(id), "executed twice");
                        Outcome::of(0)
                    });
                } else {
                    let (other, floor) = (SessionId::owned(client, 99), Some(Generation(outcome.number)));
                    prop_assert_eq!(table.clone().open(other, floor).status, Outcome::OPENED);
                }
                table = Sessions::decode_all(table.to_bytes().into()).unwrap();
            }
        }

        #[test]
        fn each_request_number_is_executed_at_most_once(calls in prop::collection::vec((1_u64..40, 0_u64..40), 1..200)) {
            let mut table = Sessions::default();
            open(&mut table, SESSION);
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
