//! A driver with a state machine and the clients that it answers.

use bytes::Bytes;
use qlab_kernel::{
    Batch, Chain, Commit, Effects, Event, Image, Index, Input, Lsn, NodeId, Protocol, Refusal, Refused,
    Request, Seat, Ticket, Time, WallTime,
};
use qlab_machines::{Answers, Application, RestoreError, answers};
use qlab_parts::prefetch::AHEAD;

use crate::Driver;

/// Commands that are executed between two looks at the clock, at least.
const COMMANDS_PER_LOOK: usize = 1024;

/// The ticket of requests that the replica makes itself.
const OWN_TICKET: Ticket = Ticket(u64::MAX);

/// The clients of a replica.
pub trait Clients: Answers {
    /// Refuses the request of the client with this ticket.
    fn refuse(&mut self, ticket: Ticket, batch: &Batch, refusal: Refusal);

    /// Notifies all clients of a change of leadership. `leader` is the new leader, if known.
    fn moved(&mut self, leader: Option<NodeId>);
}

/// An action of a replica, for statistics and for checks of invariants.
#[derive(Clone, Copy, Debug)]
pub enum News<'a> {
    /// The state machine executed a committed entry, or an entry that it had executed is committed now.
    Applied(&'a Batch),
    /// The state machine answered queries.
    Queried(&'a Batch),
    /// The state machine took a snapshot.
    Captured(&'a Image),
    /// The state machine restored a snapshot.
    Restored,
    /// The protocol itself answered a command.
    Replied,
    /// A client's request was refused.
    Refused,
    /// The core reported an event.
    Event(Event),
}

/// A whole replica, except for its journal and its connections.
#[derive(Debug)]
pub struct Replica<P: Protocol> {
    driver: Driver<P>,
    application: Application,
    me: NodeId,
    /// The snapshots that the core has requested. It receives them with the next burst.
    images: Vec<(Index, Image)>,
    /// The commits that [`serve`](Self::serve) has left for the next burst.
    postponed: Vec<Commit>,
}

impl<P: Protocol> Replica<P> {
    /// Starts a replica: see [`Driver::recover`]. [`serve`](Self::serve) then restores the state machine.
    pub fn recover(
        seat: Seat,
        config: &P::Config,
        mut application: Application,
        now: Time,
        records: impl Iterator<Item = (Lsn, P::Record)>,
        durable: Lsn,
    ) -> Self {
        if P::EVERY_REPLICA_TICKS {
            application.act_in_unison();
        }
        let driver = Driver::recover(seat, config, now, records, durable);
        Self { driver, application, me: seat.me, images: Vec::new(), postponed: Vec::new() }
    }

    /// Runs a burst. The journal is durable up to `durable`, and `inputs` have arrived. `tamper` is for [`Driver::end`].
    /// Afterwards, the host passes the records to the journal and the messages to the network, both from the
    /// [`driver`](Self::driver). Then it calls [`serve`](Self::serve).
    pub fn burst(
        &mut self,
        (now, wall): (Time, WallTime),
        durable: Lsn,
        inputs: impl Iterator<Item = Input<P::Message>>,
        tamper: impl FnOnce(&mut Effects<P>),
    ) {
        self.begin((now, wall), durable, inputs);
        if self.ticks()
            && let Some(batch) = self.application.propose(now)
        {
            let request = Request::Write(batch);
            self.driver.step(now, Input::Request { ticket: OWN_TICKET, request, proof: Bytes::new() });
        }
        self.driver.ring(now);
        self.driver.end(now, tamper);
    }

    /// Begins a burst with these inputs. [`Driver::end`] ends it.
    pub fn begin(
        &mut self,
        (now, wall): (Time, WallTime),
        durable: Lsn,
        inputs: impl Iterator<Item = Input<P::Message>>,
    ) {
        self.driver.begin(now, wall, durable);
        for (index, image) in self.images.drain(..) {
            self.driver.step(now, Input::Captured { index, image });
        }
        inputs.for_each(|input| self.driver.step(now, input));
    }

    /// Executes the commits and answers clients. `clock` reads the time. `watch` receives all [`News`], each with the hash chain
    /// at that time.
    ///
    /// A leader that is still executing at `until` leaves the other commits for the next burst. Its heartbeats wait for the
    /// end of this one.
    ///
    /// The core cannot notice. Commits keep their order, and only entries and queries are postponed, of which it
    /// hears nothing. Any other commit, and the loss of the leadership, makes all of them due. A postponed query
    /// reads the same state as it would have at once.
    pub fn serve(
        &mut self,
        until: Option<Time>,
        clock: impl Fn() -> Time,
        clients: &mut impl Clients,
        mut watch: impl FnMut(News<'_>, &Chain),
    ) -> Result<(), RestoreError> {
        let (leads, mut earlier) = (self.leads(), std::mem::take(&mut self.postponed));
        let mut commits = if earlier.is_empty() {
            self.driver.take_commits()
        } else {
            earlier.extend(self.driver.take_commits());
            earlier.drain(..)
        };
        let mut commands = 0;
        'executing: while let Some(group) = commits.as_slice().chunks(AHEAD).next() {
            // Reads outside the log have a commit each.
            self.application.prefetch(group.iter().filter_map(|commit| match commit {
                Commit::Query { batch, .. } => Some(batch),
                _ => None,
            }));
            for _ in 0..group.len() {
                if leads && commands >= COMMANDS_PER_LOOK {
                    commands = 0;
                    if until.is_some_and(|until| clock() >= until) && commits.as_slice().iter().all(may_wait)
                    {
                        break 'executing;
                    }
                }
                let Some(commit) = commits.next() else { break };
                if let Commit::Apply { batch, .. } = &commit {
                    commands += batch.commands();
                }
                self.images.extend(execute(&mut self.application, commit, &clock, clients, &mut watch)?);
            }
        }
        self.postponed.extend(commits);
        self.application.conclude(clock(), clients);
        let chain = self.application.chain();
        answers::pack(self.driver.take_replies().inspect(|_| watch(News::Replied, &chain)), clients);
        for Refused { ticket, batch, refusal } in self.driver.take_refusals() {
            // A request that the replica made itself has no client.
            if ticket != OWN_TICKET {
                clients.refuse(ticket, &batch, refusal);
                watch(News::Refused, &chain);
            }
        }
        let leader = self.driver.core().leader();
        for event in self.driver.take_events() {
            if let Event::Deposed(_) | Event::ViewEntered(_) = event {
                clients.moved(leader);
            }
            watch(News::Event(event), &chain);
        }
        Ok(())
    }

    /// The driver, which holds the records and messages of the burst.
    pub const fn driver(&self) -> &Driver<P> {
        &self.driver
    }

    /// The driver, to take the messages out.
    pub const fn driver_mut(&mut self) -> &mut Driver<P> {
        &mut self.driver
    }

    /// The state machine.
    pub const fn application(&self) -> &Application {
        &self.application
    }

    /// Whether this replica leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.driver.core().leader() == Some(self.me)
    }

    fn ticks(&self) -> bool {
        P::EVERY_REPLICA_TICKS || self.leads()
    }

    /// Whether a snapshot waits for the core. Then the next burst is due at once, without any input.
    pub const fn has_image(&self) -> bool {
        !self.images.is_empty()
    }

    /// Whether commits wait for the next burst, which is then due at once.
    pub const fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }

    /// The time at which the next burst is due if no input arrives.
    pub fn deadline(&self) -> Option<Time> {
        let own = self.application.deadline().filter(|_| self.ticks());
        self.driver.core().deadline().into_iter().chain(own).min()
    }
}

const fn may_wait(commit: &Commit) -> bool {
    matches!(commit, Commit::Apply { .. } | Commit::Query { .. })
}

/// Executes one commit. Returns the snapshot for the core if the commit was a capture.
fn execute(
    application: &mut Application,
    commit: Commit,
    clock: impl Fn() -> Time,
    clients: &mut impl Clients,
    mut watch: impl FnMut(News<'_>, &Chain),
) -> Result<Option<(Index, Image)>, RestoreError> {
    match commit {
        Commit::Apply { index, batch } => {
            application.apply(index, &batch, clients);
            watch(News::Applied(&batch), &application.chain());
        }
        Commit::Tentative { index, batch, view } => {
            application.apply_tentatively(index, &batch, view, clients);
        }
        Commit::Confirm => {
            let batch = application.confirm();
            watch(News::Applied(&batch), &application.chain());
        }
        Commit::Query { batch, unordered_in, .. } => {
            // Answers go to the client that last used the session, not to the ticket.
            application.query(&batch, unordered_in, clock(), clients);
            watch(News::Queried(&batch), &application.chain());
        }
        Commit::Capture => {
            let (chain, image) = (application.chain(), application.capture());
            watch(News::Captured(&image), &chain);
            return Ok(Some((chain.index, image)));
        }
        Commit::Restore { index, image } => {
            application.restore(index, image)?;
            watch(News::Restored, &application.chain());
        }
    }
    Ok(None)
}
