//! A busy client takes answers from only f + 1 replicas, its *responders*. The others [withhold](super::withholding) theirs.
//!
//! # Rules
//!
//! 1. The client times one command after the other, the *probe*. If it sends enough other requests meanwhile, it chooses the f + 1
//!    replicas that answered the probe first. The leader replaces the last of them, because its answers carry the acknowledgements of requests.
//!    It loses that preference while choices keep ending early.
//! 2. After the first answer to a probe, the others may take half as long again. Any excess adds to the *lag*, and the rest reduces it.
//! 3. The client *recalls* all replicas once the lag reaches [`LAG_MAX`], or if a probe gets no answer at all. It also does after a *fault*: a
//!    timeout, a change of the leader, or the loss of a responder's connection. The replicas then send what they have kept.
//! 4. It pauses before its next choice, twice as long after each one that ended by a fault or did not last.
//!
//! The same rules choose the 2f + 1 [readers](super::unordered) of unordered reads, with such reads as probes. The other replicas do not get
//! them, so a recall ends those in flight as conflicts. A reader may wait for an entry that the others have executed, so it is never late before an
//! ordered request would be. Readers are chosen only by a probe that they have agreed on, and recalled while conflicts are common.
//!
//! # Why it is safe
//!
//! A result still needs f + 1 matching answers. To the votes, a withheld answer is one that the network has delayed or lost.
//!
//! # Why every request is answered
//!
//! A Byzantine responder may answer only the probes, and kept answers may have been discarded. Then the request times out. The client recalls
//! all replicas before it repeats the request, over the same ordered connections. If the next choice comes before the answers, the
//! next timeout doubles the pause after faults, which is never reset. So that pause grows until it covers the answers, if they
//! take less than its limit of 25 s.
//!
//! # Trade-offs
//!
//! A client waits for the slowest responder, not for the fastest f + 1 of all. A responder that fails delays the requests in flight by
//! [`LAG_MAX`] and half their latency, and a slow one can raise the mean latency by half without being replaced.

use std::time::Duration;

use qlab_kernel::{NodeId, NodeSet, Request, Sequence, SessionId, Time};

use super::Votes;
use super::withholding::KEPT;

/// More than the usual pauses of a scheduler.
pub const LAG_MAX: Duration = Duration::from_millis(25);
/// Longest wait for a first answer, after which rule 3 still finds the others kept.
const SILENCE_MAX: Duration = Duration::from_millis(150);
const _: () = assert!(SILENCE_MAX.as_millis() * 3 / 2 + LAG_MAX.as_millis() <= KEPT.as_millis());
/// The load from which a client chooses: about six requests beside each probe.
const LOAD_MIN: u64 = 24;
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(25);
/// A choice that lasts so long resets the pause after a late probe.
const LASTING: Duration = Duration::from_secs(1);

/// A client's choice of responders.
#[derive(Debug, Default)]
pub struct Responders {
    /// Whether they are the readers of unordered reads.
    are_readers: bool,
    /// The time that the last probe took.
    latency: Duration,
    /// No probe is due sooner after it was sent.
    patience: Duration,
    /// `None` while all replicas answer.
    choice: Option<Choice>,
    probe: Option<Probe>,
    /// The last request after the probe. It becomes the next one, so that responders are also watched when the load ends.
    latest: Option<Probe>,
    /// The requests beside earlier probes. Each probe reduces it by a quarter; at zero, the choice ends.
    load: u64,
    pause_after_lag: Duration,
    pause_after_fault: Duration,
    /// Whether there has been a choice since the last fault.
    has_chosen: bool,
    paused_until: Time,
}

#[derive(Debug)]
struct Choice {
    replicas: NodeSet,
    since: Time,
    lag: Duration,
}

#[derive(Debug)]
struct Probe {
    session: SessionId,
    number: Sequence,
    sent: Time,
    /// When the other answers are due; `None` before the first.
    due: Option<Time>,
    voters: NodeSet,
}

impl Responders {
    /// A choice of the readers of unordered reads.
    #[must_use]
    pub fn of_unordered_reads() -> Self {
        Self { are_readers: true, ..Self::default() }
    }

    /// The responders; `None` if all replicas should answer.
    pub fn chosen(&self) -> Option<NodeSet> {
        self.choice.as_ref().map(|choice| choice.replicas)
    }

    /// Lets a probe take as long as the last one of `ordered` took, within the longest wait for a first answer.
    pub fn wait_like(&mut self, ordered: &Self) {
        self.patience = ordered.latency.min(SILENCE_MAX);
    }

    /// The client sends a request.
    pub fn asked(&mut self, now: Time, request: &Request) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let probe = batch.bursts().next().map(|burst| Probe {
            session: burst.session,
            number: burst.first,
            sent: now,
            due: None,
            voters: NodeSet::EMPTY,
        });
        if self.probe.is_some() {
            self.load += 1;
            self.latest = probe;
        } else {
            (self.probe, self.latest) = (probe, None);
        }
    }

    /// `votes` has taken a frame of this replica.
    pub fn answered(&mut self, now: Time, from: NodeId, votes: &mut Votes) {
        let needs_all =
            if self.are_readers { votes.experience.has_many_conflicts() } else { votes.needs_all() };
        if needs_all {
            return self.recall(now);
        }
        let Some(mut probe) = self.probe.take() else { return };
        let Some(voters) = self.voters(&probe, votes) else {
            // A read that has ended in a conflict is still awaited.
            if votes.voters(probe.session, probe.number).is_none() {
                self.conclude(now, &probe, from, votes);
            }
            self.probe = self.latest.take().filter(|it| self.voters(it, votes).is_some());
            return;
        };
        probe.voters = voters;
        if !voters.is_empty() {
            probe.due.get_or_insert((now + now.since(probe.sent) / 2).max(probe.sent + self.patience));
        }
        self.probe = Some(probe);
    }

    fn voters(&self, &Probe { session, number, .. }: &Probe, votes: &mut Votes) -> Option<NodeSet> {
        if self.are_readers { votes.unordered_voters(session, number) } else { votes.voters(session, number) }
    }

    /// When [`advance`](Self::advance) is due.
    pub fn deadline(&self) -> Option<Time> {
        let (choice, probe) = (self.choice.as_ref()?, self.probe.as_ref()?);
        Some(probe.due.map_or(probe.sent + SILENCE_MAX, |due| due + LAG_MAX.saturating_sub(choice.lag)))
    }

    /// Recalls all replicas if the probe is late.
    pub fn advance(&mut self, now: Time) {
        if self.deadline().is_some_and(|deadline| deadline <= now) {
            let has_lasted = self.choice.take().is_some_and(|choice| choice.since + LASTING <= now);
            self.pause_after_lag = if has_lasted { PAUSE_MIN } else { doubled(self.pause_after_lag) };
            (self.probe, self.paused_until) = (None, now + self.pause_after_lag);
        }
    }

    /// Lets all replicas answer after a fault, at least for the pause.
    pub fn recall(&mut self, now: Time) {
        (self.probe, self.choice) = (None, None);
        if std::mem::take(&mut self.has_chosen) {
            self.pause_after_fault = doubled(self.pause_after_fault);
        }
        self.paused_until = self.paused_until.max(now + self.pause_after_fault);
    }

    /// The answer of replica `last` has completed the probe.
    fn conclude(&mut self, now: Time, probe: &Probe, last: NodeId, votes: &Votes) {
        self.latency = now.since(probe.sent);
        let Some(due) = probe.due else { return };
        if let Some(Choice { lag, .. }) = &mut self.choice {
            // A single long wait that did not reach the deadline was a pause of the client itself.
            *lag = (*lag + now.since(due).min(LAG_MAX / 4)).saturating_sub(due.since(now));
        } else if self.load >= LOAD_MIN && (self.paused_until..probe.sent + SILENCE_MAX).contains(&now) {
            let others = NodeSet::first(votes.replicas()).difference(probe.voters);
            let leader = votes.leader().filter(|_| self.pause_after_lag <= PAUSE_MIN);
            let last = others.iter().find(|other| Some(*other) == leader).unwrap_or(last);
            let replicas: NodeSet = probe.voters.iter().chain([last]).collect();
            let needed = if self.are_readers { votes.quorum() } else { votes.matching() };
            // With more voters, one of them has disagreed.
            self.choice =
                (replicas.len() == needed).then_some(Choice { replicas, since: now, lag: Duration::ZERO });
            self.has_chosen |= self.choice.is_some();
        }
        self.load = self.load * 3 / 4;
        self.choice.take_if(|_| self.load == 0);
    }
}

fn doubled(pause: Duration) -> Duration {
    (pause * 2).clamp(PAUSE_MIN, PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use qlab_kernel::client::{AnswerBuilder, Form};
    use qlab_kernel::{Batch, Index, Outcome, Term};

    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    struct Client {
        responders: Responders,
        votes: Votes,
        now: Time,
        tentative_in: Option<Term>,
    }

    impl Client {
        fn new() -> Self {
            Self {
                responders: Responders::default(),
                votes: Votes::new(4, 2),
                now: Time(1),
                tentative_in: None,
            }
        }

        /// Sends so many requests. The first is answered by these replicas, each after a further wait. Returns the responders.
        fn round(&mut self, requests: usize, waits_ms: &[(u16, u32)]) -> Vec<u16> {
            let (session, number) = (SessionId(1), Sequence(self.now.0));
            let request = Request::Write(Batch::of(session, number, &[b"x"]));
            self.votes.asked(&request);
            (0..requests).for_each(|_| self.responders.asked(self.now, &request));
            for &(from, wait_ms) in waits_ms {
                self.now = self.now + MILLISECOND * wait_ms;
                self.responders.advance(self.now);
                self.receive(from, self.tentative_in, |answer| {
                    answer.begin_written(session, number, Index(1));
                    answer.push_outcome(Outcome::of(0));
                });
            }
            self.responders.chosen().into_iter().flat_map(NodeSet::iter).map(|node| node.0).collect()
        }

        fn receive(&mut self, from: u16, view: Option<Term>, write: impl FnOnce(&mut AnswerBuilder)) {
            let mut answer = AnswerBuilder::new();
            write(&mut answer);
            view.into_iter().for_each(|view| answer.mark_tentative(view));
            self.votes.take(NodeId(from), &answer.finish(), &mut Vec::new()).unwrap();
            self.responders.answered(self.now, NodeId(from), &mut self.votes);
        }
    }

    const TIMELY: &[(u16, u32)] = &[(3, 4), (1, 1)];

    #[test]
    fn only_a_busy_client_chooses_and_it_keeps_timely_responders() {
        let mut client = Client::new();
        assert!((0..100).all(|_| client.round(2, TIMELY).is_empty()));
        assert!((0..100).all(|_| client.round(30, TIMELY) == [1, 3]));
        assert!((0..20).any(|_| client.round(1, TIMELY).is_empty()));
    }

    #[test]
    fn all_answer_until_the_leader_is_known_and_once_an_answer_is_tentative() {
        let mut client = Client::new();
        client.receive(1, None, |answer| answer.moved(Some(NodeId(0))));
        assert_eq!(client.round(30, TIMELY), [0; 0]);
        client.receive(2, None, |answer| answer.moved(Some(NodeId(0))));
        assert_eq!(client.round(30, TIMELY), [0, 3]);
        client.tentative_in = Some(Term(0));
        assert_eq!(client.round(30, TIMELY), [0; 0]);
    }

    #[test]
    fn three_readers_are_chosen_only_if_they_agree() {
        let chosen = |values: [u8; 3]| {
            let mut client = Client { responders: Responders::of_unordered_reads(), ..Client::new() };
            client.votes = client.votes.with_unordered_reads(true);
            let (session, number) = (SessionId(1), Sequence(1));
            let request = Request::Read(Batch::of(session, number, &[b"x"]));
            client.votes.asked(&request);
            (0..30).for_each(|_| client.responders.asked(client.now, &request));
            for (from, value) in (1..).zip(values) {
                client.receive(from, None, |answer| {
                    answer.begin_values(session, number, Index(1));
                    answer.mark_unordered(Form::Values);
                    answer.push_value(0, &[value]);
                });
            }
            client.responders.chosen()
        };
        assert_eq!(chosen([7, 7, 7]), Some(NodeSet::first(4).without(NodeId(0))));
        assert_eq!([chosen([7, 7, 8]), chosen([7, 8, 9])], [None, None]);
    }

    #[test]
    fn a_leader_that_does_not_answer_is_chosen_only_twice() {
        let mut client = Client::new();
        (1..3).for_each(|from| client.receive(from, None, |answer| answer.moved(Some(NodeId(0)))));
        for expected in [[0, 3], [0, 3], [1, 3]] {
            let chosen = (0..100).map(|_| client.round(30, TIMELY)).find(|chosen| !chosen.is_empty());
            assert_eq!(chosen.unwrap(), expected);
            client.round(30, &[(3, 4), (1, 27)]);
        }
    }

    #[test]
    fn the_last_request_of_a_load_has_a_deadline() {
        let mut client = Client::new();
        client.round(30, TIMELY);
        client.round(1, &[]);
        let last = Request::Write(Batch::of(SessionId(2), Sequence(1), &[b"x"]));
        client.votes.asked(&last);
        client.responders.asked(client.now, &last);
        let deadline = client.now + SILENCE_MAX;
        client.round(0, TIMELY);
        assert_eq!(client.responders.deadline(), Some(deadline));
    }

    #[test]
    fn silent_late_and_steadily_slow_responders_are_replaced_after_pauses_that_double() {
        let mut client = Client::new();
        client.round(30, TIMELY);
        for (waits_ms, tolerated, pause_ms) in
            [([(3, 150), (1, 0)], 0, 100), ([(3, 4), (1, 27)], 0, 200), ([(3, 4), (1, 7)], 4, 400)]
        {
            assert_eq!((0..9).position(|_| client.round(30, &waits_ms).is_empty()), Some(tolerated));
            let recalled = client.now;
            assert!((0..100).any(|_| !client.round(30, TIMELY).is_empty()));
            assert_eq!(client.now.since(recalled), MILLISECOND * pause_ms);
        }
    }
}
