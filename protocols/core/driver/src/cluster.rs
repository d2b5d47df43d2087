//! A cluster in memory, for tests that decide when messages are delivered, disks are synced and time passes.

use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::path::Path;
use qlab_kernel::{
    Batch, BatchBuilder, Chain, Command, Commit, Event, Input, Lsn, NodeId, NodeSet, Outgoing, Protocol,
    Refusal, ReplyBody, Request, Seat, Sequence, SessionId, Ticket, Time, WallTime,
};

use crate::Driver;

/// A replica, its clocks, its disk, and its output.
pub struct Member<P: Protocol> {
    seat: Seat,
    config: P::Config,
    driver: Driver<P>,
    /// Time on the clock that timeouts depend on.
    pub now: Time,
    /// Time on the wall clock.
    pub wall: WallTime,
    /// Durable records; the others are in `unsynced`.
    pub journal: Vec<(Lsn, P::Record)>,
    unsynced: Vec<(Lsn, P::Record)>,
    /// Messages that may leave.
    pub sends: Vec<Outgoing<P::Message>>,
    /// Refused requests.
    pub refusals: Vec<Refusal>,
    /// Events for observers.
    pub events: Vec<Event>,
    /// Work for the state machine.
    pub commits: Vec<Commit>,
    /// The state of the state machine, which depends on all entries that were applied.
    pub state: Chain,
    /// The state before the entry that was executed tentatively, if it is not committed yet.
    before: Option<Chain>,
    /// Minimum length of a snapshot of this state.
    pub snapshot_bytes: usize,
}

/// Bytes of a snapshot that hold the state.
const STATE_BYTES: usize = 32;

impl<P: Protocol> Member<P> {
    /// Starts replica `me` of `members` replicas.
    pub fn new(me: u16, members: usize, config: P::Config) -> Self {
        let seat = Seat { me: NodeId(me), members: NodeSet::first(members), seed: 1 };
        Self::recover(seat, config, (Time(1), WallTime(1)), Vec::new())
    }

    /// The replica loses all records that are not durable or not needed, and starts again from the others.
    pub fn restart(&mut self) {
        let journal = self.needed_records().cloned().collect();
        let snapshot_bytes = self.snapshot_bytes;
        *self = Self::recover(self.seat, self.config.clone(), (self.now, self.wall), journal);
        self.snapshot_bytes = snapshot_bytes;
    }

    fn recover(
        seat: Seat,
        config: P::Config,
        (now, wall): (Time, WallTime),
        journal: Vec<(Lsn, P::Record)>,
    ) -> Self {
        let durable = journal.last().map_or(Lsn::ZERO, |(lsn, _)| *lsn);
        let driver = Driver::recover(seat, &config, now, journal.iter().cloned(), durable);
        let mut member = Self {
            seat,
            config,
            driver,
            now,
            wall,
            journal,
            unsynced: Vec::new(),
            sends: Vec::new(),
            refusals: Vec::new(),
            events: Vec::new(),
            commits: Vec::new(),
            state: Chain::default(),
            before: None,
            snapshot_bytes: STATE_BYTES,
        };
        member.collect();
        let is_silent = member.unsynced.is_empty() && member.sends.is_empty();
        assert!(is_silent, "recovery must send and persist nothing");
        // Most protocols write the record of this incarnation first.
        member.burst(None);
        member
    }

    /// The core.
    pub const fn core(&self) -> &P {
        self.driver.core()
    }

    /// The first record that the journal must keep.
    pub const fn needed_from(&self) -> Lsn {
        self.driver.needed_from()
    }

    /// The records that the journal must keep.
    pub fn needed_records(&self) -> impl Iterator<Item = &(Lsn, P::Record)> {
        let needed_from = self.needed_from();
        self.journal.iter().filter(move |(lsn, _)| *lsn >= needed_from)
    }

    /// One of the core's counters.
    ///
    /// # Panics
    /// If the protocol has no counter of this name.
    pub fn counter(&self, name: &str) -> u64 {
        let counters = self.core().counters(self.now);
        counters.iter().find(|(known, _)| *known == name).expect("the protocol has this counter").1
    }

    /// Processes one input, in a burst of its own. Timeouts happen only as inputs.
    pub fn give(&mut self, input: Input<P::Message>) {
        self.burst(Some(input));
    }

    /// Asks for a change of the voters: see [`Protocol::change_members`].
    pub fn change_members(&mut self, voters: NodeSet) {
        self.driver.core_mut().change_members(voters);
        self.burst(None);
    }

    /// Tells the core what became of its messages to each replica, until the next call or restart.
    pub fn set_paths(&mut self, paths: &[Path]) {
        self.driver.set_paths(paths);
    }

    /// Processes one input, with a disk that syncs at once.
    pub fn give_and_sync(&mut self, input: Input<P::Message>) {
        self.give(input);
        while self.sync() {}
    }

    /// Makes all records durable. Returns whether there were any.
    pub fn sync(&mut self) -> bool {
        if self.unsynced.is_empty() {
            return false;
        }
        self.journal.append(&mut self.unsynced);
        self.burst(None);
        true
    }

    /// Advances the clock by `time`. Timeouts that are due happen.
    pub fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
        if self.core().deadline().is_some_and(|deadline| deadline <= self.now) {
            self.give(Input::Timeout);
        }
    }

    /// A client sends a request with one command, which no later request settles.
    pub fn ask(&mut self, session: u64, sequence: u64, command: Command<'_>) {
        let mut builder = BatchBuilder::new();
        builder.begin(SessionId(session), Sequence(sequence), Sequence(1));
        builder.push_bytes(&command.to_bytes());
        let batch = builder.finish();
        let is_read = matches!(command, Command::Get { .. });
        self.request(if is_read { Request::Read(batch) } else { Request::Write(batch) });
    }

    /// A client asks to open a session.
    pub fn open(&mut self, session: u64) {
        self.request(Request::Write(Batch::of(SessionId(session), Sequence::ZERO, &[])));
    }

    fn request(&mut self, request: Request) {
        self.give(Input::Request { ticket: Ticket(1), request, proof: Bytes::new() });
    }

    /// The answers to clients since the last call: session, number and result.
    pub fn take_answers(&mut self) -> Vec<(u64, u64, ReplyBody)> {
        let replies = self.driver.take_replies();
        replies.map(|reply| (reply.session.0, reply.sequence.0, reply.body)).collect()
    }

    fn burst(&mut self, input: Option<Input<P::Message>>) {
        let driver = &mut self.driver;
        driver.begin(self.now, self.wall, self.journal.last().map_or(Lsn::ZERO, |(lsn, _)| *lsn));
        input.into_iter().for_each(|input| driver.step(self.now, input));
        driver.end(self.now, |_| {});
        self.collect();
    }

    /// Takes the outputs of the last burst.
    fn collect(&mut self) {
        let driver = &mut self.driver;
        self.unsynced.extend(driver.records().map(|(lsn, record)| (lsn, record.clone())));
        self.sends.extend(driver.take_sends());
        self.refusals.extend(driver.take_refusals().map(|refused| refused.refusal));
        self.events.extend(driver.take_events());
        let commits: Vec<Commit> = driver.take_commits().collect();
        let snapshots: Vec<_> = commits.iter().filter_map(|commit| self.execute(commit)).collect();
        self.commits.extend(commits);
        snapshots.into_iter().for_each(|snapshot| self.give(snapshot));
    }

    /// Executes a commit. Returns the snapshot that it requests.
    fn execute(&mut self, commit: &Commit) -> Option<Input<P::Message>> {
        match commit {
            Commit::Apply { index, batch } => {
                self.state = self.before.take().unwrap_or(self.state);
                self.state.extend(*index, batch);
            }
            Commit::Tentative { index, batch, .. } => {
                self.state = *self.before.get_or_insert(self.state);
                self.state.extend(*index, batch);
            }
            Commit::Confirm => {
                self.before.take().expect("an entry was executed tentatively");
            }
            Commit::Query { .. } => {}
            Commit::Capture => {
                let mut image = self.state.hash.to_vec();
                image.resize(self.snapshot_bytes, 0);
                return Some(Input::Captured { index: self.state.index, image: Bytes::from(image).into() });
            }
            Commit::Restore { index, image } => {
                let sections = image.clone().into_sections();
                let hash = sections[0][..STATE_BYTES].try_into().expect("a snapshot holds the state");
                (self.state, self.before) = (Chain { index: *index, hash }, None);
            }
        }
        None
    }
}

/// What arrives instead of a message from one replica to another. `None` if it is lost.
pub type Network<M> = Box<dyn FnMut(NodeId, NodeId, M) -> Option<M>>;

/// A network that loses and changes nothing.
#[must_use]
pub fn reliable<M>() -> Network<M> {
    Box::new(|_, _, message| Some(message))
}

/// Replicas and the network between them.
pub struct Cluster<P: Protocol> {
    /// The replicas, by number.
    pub members: Vec<Member<P>>,
    /// Replicas without a connection. Their messages are lost.
    pub disconnected: NodeSet,
    /// Loses or changes messages between the other replicas.
    pub network: Network<P::Message>,
    /// Number of messages delivered.
    pub delivered: usize,
}

impl<P: Protocol> Cluster<P> {
    /// Starts new replicas, and waits until they are idle.
    pub fn new(members: usize, config: &P::Config) -> Self {
        let start = |me| Member::new(me, members, config.clone());
        let members = (0..members as u16).map(start).collect();
        let mut cluster = Self { members, disconnected: NodeSet::EMPTY, network: reliable(), delivered: 0 };
        cluster.settle();
        cluster
    }

    /// Delivers the messages that may leave now, but not the answers to them. Returns whether there were any.
    pub fn deliver(&mut self) -> bool {
        let before = self.delivered;
        let sends: Vec<_> = self.members.iter_mut().map(|member| std::mem::take(&mut member.sends)).collect();
        for (from, sends) in (0..).map(NodeId).zip(sends) {
            for Outgoing { to, message, .. } in sends {
                if self.disconnected.contains(to) || self.disconnected.contains(from) {
                    continue;
                }
                if let Some(message) = (self.network)(from, to, message) {
                    self.delivered += 1;
                    self.members[usize::from(to.0)].give(Input::Message { from, message });
                }
            }
        }
        self.delivered > before
    }

    /// Syncs disks and delivers messages until there is nothing left to do without a timeout. Returns how often messages were
    /// delivered one after the other: twice the number of round trips.
    pub fn settle(&mut self) -> usize {
        let mut deliveries = 0;
        loop {
            self.members.iter_mut().for_each(|member| while member.sync() {});
            if !self.deliver() {
                return deliveries;
            }
            deliveries += 1;
        }
    }

    /// Advances all clocks by `time`, from one timeout to the next. The replicas are idle after each of them.
    pub fn pass(&mut self, mut time: Duration) {
        while !time.is_zero() {
            let remaining = |member: &Member<P>| Some(member.core().deadline()?.since(member.now));
            let next = self.members.iter().filter_map(remaining).min().unwrap_or(time);
            // Clocks advance even if a timeout leaves its deadline unchanged.
            let step = next.max(Duration::from_micros(1)).min(time);
            self.members.iter_mut().for_each(|member| member.pass(step));
            self.settle();
            time -= step;
        }
    }

    /// The last answer to a client since the last call.
    pub fn answer(&mut self) -> Option<ReplyBody> {
        self.members.iter_mut().flat_map(Member::take_answers).last().map(|(_, _, body)| body)
    }
}
