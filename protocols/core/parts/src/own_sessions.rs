//! Client sessions that belong to the replica that opened them and expire when that replica restarts, and the commands in
//! progress at that replica.
//!
//! These sessions have no generations. No replica passes an opening on, and a connection delivers it at most once. So only its client can
//! send it again, and a client must instead open another session if the answer is late: two replicas could otherwise own the same session.
//! The latest evicted sessions are listed all the same.

use hashbrown::HashSet;
use qlab_kernel::{Effects, Outcome, Protocol, ReplyBody, Sequence, SessionId};

use crate::{Sessions, SharedTable};

/// Sessions that were opened at this replica, in this incarnation or an earlier one.
#[derive(Clone, Debug)]
pub struct OwnSessions {
    /// Sessions of this incarnation, with the outcomes of their commands.
    open: Sessions,
    /// Whether each session was opened in this incarnation. When the table is full, the client with the most sessions loses the
    /// one that it opened first.
    remembered: SharedTable<SessionId, bool>,
    /// Commands in progress. Only looked up, never iterated, because the order of a hash set differs from run to run.
    waiting: HashSet<Client>,
}

/// Identifies a client's command.
pub type Client = (SessionId, Sequence);

/// A write as a client sent it. It may be malformed or a retry.
#[derive(Clone, Copy, Debug)]
pub struct ClientWrite<'a> {
    /// Identifies the write.
    pub client: Client,
    /// Every command of the session below this one has been answered.
    pub settled: Sequence,
    /// The encoded command.
    pub command: &'a [u8],
}

/// Result of a request to open a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Opening {
    /// The session is open now. This must be durable before the client is answered.
    New,
    /// The session was already open.
    AlreadyOpen,
    /// The session has expired: it was opened in an earlier incarnation, whose outcomes are lost, or it was evicted.
    /// It is never opened again.
    Expired,
}

/// What to do with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Admission {
    /// Execute it.
    New,
    /// It is in progress, and is answered when it completes.
    InProgress,
    /// Answer it at once: it has completed before, or is rejected.
    Answered(Outcome),
}

impl OwnSessions {
    /// Remembers at most `sessions_max` sessions.
    #[must_use]
    pub fn new(sessions_max: usize) -> Self {
        Self {
            open: Sessions::new(sessions_max),
            remembered: SharedTable::new(sessions_max),
            waiting: HashSet::new(),
        }
    }

    /// The journal shows that these sessions were opened in earlier incarnations.
    pub fn expire(&mut self, sessions: Vec<SessionId>) {
        sessions.into_iter().for_each(|session| self.remember(session, false));
    }

    /// Opens a session in this incarnation, and answers the client once the `record` of a new session is durable.
    pub fn answer_opening<P: Protocol>(
        &mut self,
        session: SessionId,
        record: impl FnOnce(Vec<SessionId>) -> P::Record,
        effects: &mut Effects<P>,
    ) {
        let status = match self.open(session) {
            Opening::New => {
                effects.persist(record(vec![session]));
                Outcome::OPENED
            }
            Opening::AlreadyOpen => Outcome::OPENED,
            Opening::Expired => Outcome::EXPIRED,
        };
        effects.reply(session, Sequence::ZERO, ReplyBody::Written(Outcome::of(status)));
    }

    fn open(&mut self, session: SessionId) -> Opening {
        match self.remembered.get(&session) {
            Some(true) => Opening::AlreadyOpen,
            Some(false) => Opening::Expired,
            // A late copy of the request that opened a session: the session was evicted to make room and stays closed.
            None if self.open.open(session, None).status == Outcome::EXPIRED => Opening::Expired,
            None => {
                self.remember(session, true);
                Opening::New
            }
        }
    }

    /// Admits a write, once however often the client retries it. `decision` is its outcome if it is executed, or why it is not.
    /// Returns whether to execute the write. Otherwise it is in progress, or is answered here.
    pub fn admit<P: Protocol>(
        &mut self,
        write: ClientWrite<'_>,
        decision: Result<Outcome, Outcome>,
        effects: &mut Effects<P>,
    ) -> bool {
        let admission = self.admission(write, decision);
        if let Admission::Answered(outcome) = admission {
            // Early: a completed write is durable on a quorum. A rejected one has no effect, now or after a crash.
            effects.reply_early(write.client.0, write.client.1, ReplyBody::Written(outcome));
        }
        admission == Admission::New
    }

    fn admission(&mut self, write: ClientWrite<'_>, decision: Result<Outcome, Outcome>) -> Admission {
        let ClientWrite { client, settled, .. } = write;
        // Checked before the session notes the command. The client may have given the number to a read by mistake, and a noted
        // write would be acknowledged without being executed.
        if self.waiting.contains(&client) {
            return Admission::InProgress;
        }
        let mut is_new = false;
        let outcome = match self.open.enter(client.0, settled) {
            Some(mut session) => session.once(client.1, || {
                is_new = true;
                decision.unwrap_or_else(|rejected| rejected)
            }),
            None => Outcome::of(Outcome::EXPIRED),
        };
        if is_new && decision.is_ok() {
            self.waiting.insert(client);
            Admission::New
        } else {
            Admission::Answered(outcome)
        }
    }

    /// Whether this write was admitted before, so that it is not executed again.
    #[must_use]
    pub fn is_retry(&self, (session, sequence): Client) -> bool {
        self.open.outcome(session, sequence).is_some()
    }

    /// Admits a read, which needs no session. Returns false if it is in progress: a retry is answered together with it.
    pub fn admit_read(&mut self, client: Client) -> bool {
        self.waiting.insert(client)
    }

    /// A write has completed with an outcome that was not known when it was admitted. Retries get this outcome.
    pub fn complete_with(&mut self, client: Client, outcome: Outcome) {
        let (session, sequence) = client;
        if let Some(mut session) = self.open.enter(session, Sequence::ZERO) {
            session.correct(sequence, outcome);
        }
        self.complete(client);
    }

    /// A command has completed.
    pub fn complete(&mut self, client: Client) {
        self.waiting.remove(&client);
    }

    /// Number of commands in progress.
    #[must_use]
    pub fn in_progress(&self) -> usize {
        self.waiting.len()
    }

    fn remember(&mut self, session: SessionId, is_open: bool) {
        if let Some(was_open) = self.remembered.get_mut(&session) {
            *was_open = is_open;
            return;
        }
        while let Some((evicted, _)) = self.remembered.make_room(session.owner(), 1) {
            // Otherwise a late copy of the opening request would open the session again, and late copies of its commands
            // would be executed twice.
            self.open.forget(evicted);
        }
        self.remembered.insert(session.owner(), session, 1, is_open);
    }

    /// All sessions that must never be opened again after a restart, in lists of at most
    /// [`SESSIONS_MAX`](qlab_kernel::limits::SESSIONS_MAX): first those that were evicted, then the remembered ones in the order
    /// in which they were opened.
    #[must_use]
    pub fn all(&self) -> Vec<Vec<SessionId>> {
        let mut remembered: Vec<_> =
            self.remembered.iter().map(|(session, opened, _)| (opened, *session)).collect();
        remembered.sort_unstable();
        let remembered = remembered.into_iter().map(|(_, session)| session).collect();
        [self.open.forgotten(), remembered].into_iter().filter(|sessions| !sessions.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::command;
    use qlab_kernel::limits::SESSIONS_MAX;

    #[test]
    fn sessions_of_earlier_incarnations_are_never_reopened() {
        let mut sessions = OwnSessions::new(SESSIONS_MAX);
        sessions.expire(vec![SessionId(1)]);
        assert_eq!(sessions.open(SessionId(1)), Opening::Expired);
        assert!(sessions.open.enter(SessionId(1), Sequence(1)).is_none());
        assert_eq!(sessions.open(SessionId(2)), Opening::New);
        assert_eq!(sessions.open(SessionId(2)), Opening::AlreadyOpen);
        assert!(sessions.open.enter(SessionId(2), Sequence(1)).is_some());
        assert_eq!(sessions.all(), [[SessionId(1), SessionId(2)]]);
    }

    #[test]
    fn late_copy_of_an_opening_request_does_not_reopen_an_evicted_session() {
        let mut sessions = OwnSessions::new(2);
        assert!((0..3).all(|id| sessions.open(SessionId(id)) == Opening::New));
        assert_eq!(sessions.open(SessionId(0)), Opening::Expired);
    }

    #[test]
    fn write_with_the_number_of_a_read_in_progress_is_not_acknowledged_unexecuted() {
        let (client, stored) = ((SessionId(1), Sequence(1)), Outcome::of(command::STORED));
        let write = ClientWrite { client, settled: Sequence(1), command: b"write" };
        let mut sessions = OwnSessions::new(2);
        sessions.open(client.0);
        assert!(sessions.admit_read(client));
        assert_eq!(sessions.admission(write, Ok(stored)), Admission::InProgress);
        sessions.complete(client);
        assert_eq!(sessions.admission(write, Ok(stored)), Admission::New);
    }

    #[test]
    fn evicted_sessions_of_earlier_incarnations_are_never_reopened() {
        let mut sessions = OwnSessions::new(2);
        sessions.expire(vec![SessionId(1)]);
        assert!((2..4).all(|id| sessions.open(SessionId(id)) == Opening::New));
        assert_eq!(sessions.open(SessionId(1)), Opening::Expired);
    }

    #[test]
    fn evicted_sessions_are_never_reopened_after_a_restart_from_a_rewritten_journal() {
        let mut sessions = OwnSessions::new(2);
        assert!((0..5).all(|id| sessions.open(SessionId(id)) == Opening::New));
        let mut restarted = OwnSessions::new(2);
        sessions.all().into_iter().for_each(|opened| restarted.expire(opened));
        assert!((0..5).all(|id| restarted.open(SessionId(id)) == Opening::Expired));
        assert_eq!(restarted.all().concat().len(), 5);
    }

    #[test]
    fn full_table_evicts_the_oldest_session() {
        let mut sessions = OwnSessions::new(SESSIONS_MAX);
        sessions.expire((0..=SESSIONS_MAX as u64).map(SessionId).collect());
        let [evicted, remembered] = &sessions.all()[..] else { panic!("one session was evicted") };
        assert_eq!((&evicted[..], remembered.len()), (&[SessionId(0)][..], SESSIONS_MAX));
    }

    #[test]
    fn client_cannot_evict_the_expired_sessions_of_another_client() {
        let mut sessions = OwnSessions::new(4);
        let expired = SessionId::owned(1, 7);
        sessions.expire(vec![expired]);
        (0..100).for_each(|number| _ = sessions.open(SessionId::owned(2, number)));
        assert_eq!(sessions.open(expired), Opening::Expired);
    }
}
