//! The main loop: waits for a burst of inputs, passes it to the replica, and carries out the replica's effects.

use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use qlab_driver::News;
use qlab_journal::{Counters, JournalThread, Pressure};
use qlab_kernel::client::{Form, split_request};
use qlab_kernel::limits::BURST_INPUTS_MAX;
use qlab_kernel::{Event, Index, Lane, Lsn, NodeId, NodeSet, Request, Sink, Ticket, Time, WireError};
use qlab_os::model::{self, census};
use qlab_parts::votes::introduction::Introduction;
use qlab_parts::votes::withholding::{Delivery, KEPT_BYTES_MAX, Withheld, may_withhold};
use qlab_transport::{Arrival, Endpoint, LinkControl, LinkId, LinkRule, Room};
use rustc_hash::FxHashMap;

use crate::back_pressure::BackPressure;
use crate::clients::{CLIENT_QUEUE_BYTES, Clients};
use crate::control::{JournalStatus, Order, Report, Status, report};
use crate::core_clock::CoreClock;
use crate::hosted::Hosted;
use crate::observed::Observations;
use crate::paths::Paths;
use crate::trace::Tracer;
use crate::usage::Memory;
use crate::waits::Waits;
use crate::waker::Waker;
use crate::{clock, counted};

/// The state of the journal, set by the journal's thread and read by the host's.
#[derive(Debug)]
pub(crate) struct Durability {
    lsn: AtomicU64,
    failure: OnceLock<String>,
    waker: Arc<Waker>,
}

impl Durability {
    pub(crate) fn new(last: Lsn, waker: Arc<Waker>) -> Self {
        Self { lsn: AtomicU64::new(last.0), failure: OnceLock::new(), waker }
    }

    pub(crate) fn durable(&self, lsn: Lsn) {
        self.lsn.store(lsn.0, Ordering::SeqCst);
        self.waker.wake();
    }

    pub(crate) fn failed(&self, reason: String) {
        // A journal fails once.
        let _ = self.failure.set(reason);
        self.waker.wake();
    }

    fn lsn(&self) -> Lsn {
        Lsn(self.lsn.load(Ordering::SeqCst))
    }
}

// Withheld answers fit the part of a queue that `clients` leaves free.
const _: () = assert!(KEPT_BYTES_MAX <= CLIENT_QUEUE_BYTES / 16);

/// The time from the start of a burst after which a leader postpones further entries.
const EXECUTION_TIME_MAX: Duration = Duration::from_millis(25);

const JOURNAL_FAILED: &str = "the journal failed; a replica that cannot write its journal must stop";

/// A replica with its journal, connections and clock.
pub(crate) struct Host<'a> {
    pub(crate) replica: Box<dyn Hosted + 'a>,
    pub(crate) every_replica_answers: bool,
    pub(crate) clients: Clients,
    /// The connections whose clients take their answers from other replicas.
    pub(crate) withheld: FxHashMap<LinkId, Withheld>,
    pub(crate) endpoint: Endpoint,
    pub(crate) paths: Paths,
    pub(crate) journal: JournalThread,
    pub(crate) journal_counters: Arc<Counters>,
    pub(crate) durability: Arc<Durability>,
    pub(crate) link: Option<LinkControl>,
    pub(crate) orders: Receiver<Order>,
    pub(crate) waker: Arc<Waker>,
    pub(crate) pressure: Pressure,
    pub(crate) counts: Status,
    pub(crate) observations: Observations,
    pub(crate) tracer: Tracer,
    /// Time for which the loop looks for news before it sleeps.
    pub(crate) spin: Duration,
    pub(crate) back_pressure: BackPressure,
    pub(crate) waits: Waits,
    pub(crate) core_clock: CoreClock,
    pub(crate) memory: Memory,
}

impl Host<'_> {
    /// Runs until an order stops the replica, standard input closes, or an error is final.
    pub(crate) fn run(mut self) -> anyhow::Result<()> {
        let mut arrivals = Vec::with_capacity(BURST_INPUTS_MAX);
        let mut host_now = clock::now();
        loop {
            match self.wait(host_now, &mut arrivals) {
                Some(Order::Stop) => return self.stop(),
                Some(order) => self.execute_order(order)?,
                None => {}
            }
            // The clock is read after the burst has been received: a lease that holds now covers every read in it.
            host_now = clock::now();
            let now = self.core_clock.read(host_now);
            let durable = self.durability.lsn();
            self.tracer.begin_burst(host_now, durable);
            if let Some(reason) = self.durability.failure.get() {
                return Err(anyhow!(reason.clone()).context(JOURNAL_FAILED));
            }
            arrivals.drain(..).for_each(|arrival| self.take_arrival(arrival));
            if let Some(sessions) = self.clients.note_backed_up(self.endpoint.backed_up_clients()) {
                self.replica.set_backed_up(sessions);
            }
            self.replica.burst(now, durable, self.paths.read(&mut self.endpoint, now));
            self.counts.bursts += 1;
            self.carry_out(host_now, Some(now + EXECUTION_TIME_MAX))?;
        }
    }

    /// Sends what the last burst has queued, then waits for an input, a deadline or an order. Returns the order, if there is one.
    fn wait(&mut self, burst_began: Time, arrivals: &mut Vec<Arrival>) -> Option<Order> {
        let (began, backlog) = (clock::now(), self.replica.backlog());
        self.back_pressure.end_burst(burst_began, began, backlog);
        let sync_ns = self.journal_counters.sync_ns.load(Ordering::Relaxed);
        self.waits.set_own_sync_time(Duration::from_nanos(sync_ns));
        self.back_pressure.set_phases(self.waits.phase(), self.waits.own_phase());
        let room = match self.pressure {
            Pressure::High => Room::NONE,
            Pressure::Room if self.replica.has_postponed() => Room::NONE,
            Pressure::Room => self.back_pressure.room(backlog, self.replica.request_room()),
        };
        self.endpoint.limit_clients(room);
        self.tracer.hold_clients(!room.is_open(), began);
        let mut turn_began = Some(burst_began);
        loop {
            self.endpoint.flush();
            self.endpoint.receive(arrivals, BURST_INPUTS_MAX);
            if let Some(began) = turn_began.take() {
                self.back_pressure.end_turn(clock::now().since(began));
            }
            self.tracer.end_burst(clock::now);
            // Messages have left before the disk is awaited.
            self.journal.commit_due(arrivals.is_empty());
            let sleep = self.waker.announce_sleep();
            match self.orders.try_recv() {
                Ok(order) => return Some(order),
                // Standard input is closed: no parent process is left to report to.
                Err(TryRecvError::Disconnected) => return Some(Order::Stop),
                Err(TryRecvError::Empty) => {}
            }
            let time_max = self.time_to_deadline();
            if !arrivals.is_empty() || self.has_news() || time_max.is_zero() {
                return None;
            }
            if self.spin.is_zero() || clock::now().since(began) >= self.spin {
                self.endpoint.wait(Some(sleep.as_fd()), time_max);
            }
        }
    }

    /// Whether there are inputs that did not come from a connection.
    fn has_news(&self) -> bool {
        self.replica.has_news(self.durability.lsn())
            || self.durability.failure.get().is_some()
            || self.clients.has_drained(self.endpoint.backed_up_clients())
    }

    fn time_to_deadline(&self) -> Duration {
        let left = self.replica.deadline().map(|deadline| deadline.since(self.core_clock.read(clock::now())));
        // Without a deadline that can come, the replica is stepped once a minute.
        left.filter(|left| left.is_zero() || !self.core_clock.stands_still())
            .unwrap_or(Duration::from_secs(60))
    }

    fn take_arrival(&mut self, arrival: Arrival) {
        match arrival {
            Arrival::Peer { from, lane, frame } => {
                if let Err(error) = self.take_message(from, lane, frame) {
                    tracing::warn!(%from, %error, "a peer sent a frame that cannot be decoded");
                    self.endpoint.reject_peer(from);
                }
            }
            // An empty frame is a subscription. It also opens the stream, without which a client can be sent nothing.
            Arrival::Client { from, frame } if frame.is_empty() => self.clients.subscribe(from),
            Arrival::Client { from, frame }
                if self.every_replica_answers
                    && let Some(Introduction(session)) = Introduction::of_frame(&frame) =>
            {
                self.clients.introduce(from, session);
            }
            Arrival::Client { from, frame } => {
                match Delivery::of_frame(&frame).filter(|_| self.every_replica_answers) {
                    None => self.take_request(from, frame),
                    Some(Delivery::Withhold) => _ = self.withheld.entry(from).or_default(),
                    Some(Delivery::Send) => {
                        for frame in self.withheld.remove(&from).unwrap_or_default().into_frames() {
                            let _ = self.endpoint.reply(from, |sink| sink.put_shared(&frame));
                        }
                    }
                }
            }
            Arrival::ClientUp { client, index } => self.clients.connect(client, index),
            Arrival::ClientDown(client) => {
                self.withheld.remove(&client);
                self.clients.disconnect(client);
            }
            Arrival::PeerUp(node) => {
                tracing::info!(%node, "peer connected");
                self.paths.note_loss(node);
            }
            Arrival::PeerDown(node) => {
                tracing::info!(%node, "peer disconnected");
                self.waits.forget(node);
            }
        }
    }

    fn take_message(&mut self, from: NodeId, lane: Lane, mut frame: Bytes) -> Result<(), WireError> {
        if lane != Lane::Datagram {
            self.waits.take_header(from, &mut frame)?;
        }
        self.replica.add_message(from, frame)
    }

    fn take_request(&mut self, from: LinkId, frame: Bytes) {
        let (request, proof) = match split_request(frame) {
            Ok(split) => split,
            Err(error) => {
                tracing::warn!(client = from.0, %error, "a client sent a frame that cannot be decoded");
                return self.endpoint.reject_client(from);
            }
        };
        let (Request::Write(batch) | Request::Read(batch)) = &request;
        if !self.clients.owns(from, batch) {
            tracing::warn!(client = from.0, "a client sent a request in a session of another client");
            return self.endpoint.reject_client(from);
        }
        self.back_pressure.requested(batch.commands(), batch.len());
        let is_repeated = self.clients.set_routes(from, batch, self.form_of(&proof));
        self.tracer.arrived(&request);
        // Here a repeated write is ordered again: answers that clients compare must come from the same entry.
        if self.every_replica_answers {
            if let Some((request, proof)) = self.clients.parcel(from).and_then(|it| it.add(request, proof)) {
                self.replica.add_request(Ticket(from.0), request, proof);
            }
            return;
        }
        if is_repeated
            && matches!(request, Request::Write(_))
            && self.replica.repeat_outcomes(batch, &mut self.clients)
        {
            return;
        }
        self.replica.add_request(Ticket(from.0), request, proof);
    }

    fn form_of(&self, suffix: &[u8]) -> Form {
        Form::of_suffix(suffix).filter(|_| self.every_replica_answers).unwrap_or(Form::Values)
    }

    /// Carries out the replica's effects. `until` limits a leader's execution, by the core's clock.
    pub(crate) fn carry_out(&mut self, now: Time, until: Option<Time>) -> anyhow::Result<()> {
        self.pressure = self.replica.write(now, &mut self.journal).context(JOURNAL_FAILED)?;
        self.replica.send(&self.waits.header(), &mut self.endpoint, &mut self.paths, &mut self.counts);
        self.replica.observe(now, &mut self.tracer, &mut self.observations);
        self.clients.note_queues(|client| self.endpoint.queued_bytes(client));
        let (elected_before, is_counted) = (self.counts.elected, model::is_counted());
        let served_before = served_commands(&self.counts);
        let Self { counts, observations, tracer, core_clock, .. } = self;
        let served = self.replica.serve(
            until,
            &|| core_clock.read(clock::now()),
            &mut self.clients,
            &mut |news, _| {
                count(counts, &news);
                if is_counted {
                    counted::served(&news);
                }
                tracer.note(&news);
                if let News::Event(event) = news
                    && !observations.note(&event, now)
                {
                    tracing::info!(?event);
                }
            },
        );
        served.context("a snapshot cannot be restored")?;
        if self.counts.elected > elected_before && self.replica.leads() {
            self.clients.announce(self.endpoint.node());
        }
        let (mut answered_at, mut answer_bytes) = (None, 0);
        for (client, frame) in self.clients.take_frames() {
            self.tracer.answered(
                &frame,
                *answered_at.get_or_insert_with(clock::now),
                self.every_replica_answers,
            );
            if let Some(withheld) = self.withheld.get_mut(&client).filter(|_| may_withhold(&frame)) {
                withheld.push(now, frame);
                continue;
            }
            answer_bytes += frame.len();
            if is_counted {
                counted::answered(&frame);
            }
            // If the client has disconnected or does not read, the answer is lost. The client then retries, here or at another
            // replica.
            let _ = self.endpoint.reply(client, |sink| sink.put_shared(&frame));
        }
        let answered = (served_commands(&self.counts) - served_before) as usize;
        self.back_pressure.answered(now, answered, answer_bytes);
        Ok(())
    }

    fn execute_order(&mut self, order: Order) -> anyhow::Result<()> {
        match order {
            Order::Status => {
                let status = self.status();
                qlab_os::thread::rename(&status.process_name());
                report(&Report::Status(Box::new(status)));
            }
            Order::Observations => report(&self.observations.take()),
            Order::Track { one_in } => self.observations.track(one_in),
            Order::Tracing { is_on: true } => self.tracer.start(clock::now()),
            Order::Tracing { is_on: false } => self.tracer.stop(),
            Order::Trace => report(&Report::Trace(Box::new(self.tracer.take()))),
            Order::Yield { to } => self.replica.add_yield(to.map(NodeId)),
            Order::SyncDelay { ms } => self.journal.set_sync_delay(Duration::from_millis(ms)),
            Order::Link { delay_ms, jitter_ms, loss } => {
                let (delay, jitter) = (Duration::from_millis(delay_ms), Duration::from_millis(jitter_ms));
                self.link()?.set(LinkRule { delay, jitter, loss, ..LinkRule::default() });
                self.waits.set_delay(delay + jitter);
            }
            Order::Cut { to, from } => self.link()?.cut(&to, &from),
            Order::ChangeMembers { voters } => {
                ensure!(
                    voters.iter().all(|node| usize::from(*node) < NodeSet::CAPACITY),
                    "a voter of {voters:?} does not exist"
                );
                self.replica.change_members(voters.into_iter().map(NodeId).collect());
            }
            Order::StopClock => self.core_clock.stop(clock::now()),
            Order::ResumeClock { skip_ns } => self.core_clock.resume(clock::now(), skip_ns),
            Order::Start { .. } | Order::Stop => {}
        }
        Ok(())
    }

    fn link(&self) -> anyhow::Result<&LinkControl> {
        self.link
            .as_ref()
            .context("this replica was started without emulated_link: its link cannot be disturbed")
    }

    fn status(&mut self) -> Status {
        let (chain, now, usage) = (self.replica.chain(), clock::now(), self.memory.usage());
        census::report(|census| census.reported_backlog += self.replica.backlog() as u64);
        let mut status = Status { at_ns: now.0, ..self.counts.clone() };
        let counters = self.replica.describe(self.core_clock.read(now), &mut status);
        let mut status = Status {
            node: self.endpoint.node().0,
            wall_ns: clock::wall().0,
            applied_index: chain.index.0,
            chain: (chain.index > Index::ZERO)
                .then(|| chain.hash.iter().map(|byte| format!("{byte:02x}")).collect()),
            cpu_us: usage.cpu_us,
            memory_peak_kib: usage.memory_peak_kib.unwrap_or_default(),
            journal: journal_status(&self.journal_counters),
            transport: self.endpoint.counts(),
            congested_ns: self.endpoint.congested_ns(),
            ..status
        };
        status.counters.extend(counters.into_iter().map(|(name, count)| (name.to_owned(), count)));
        status
    }

    fn stop(self) -> anyhow::Result<()> {
        self.journal.shutdown();
        self.endpoint.close();
        Ok(())
    }
}

const fn served_commands(counts: &Status) -> u64 {
    counts.commands + counts.queries + counts.replies
}

fn count(counts: &mut Status, news: &News<'_>) {
    match news {
        News::Applied(batch) => {
            counts.entries += 1;
            counts.commands += batch.commands() as u64;
        }
        News::Queried(batch) => counts.queries += batch.commands() as u64,
        News::Captured(_) | News::Restored => counts.images += 1,
        News::Replied => counts.replies += 1,
        News::Refused => counts.refused += 1,
        News::Event(Event::Campaigned(_)) => counts.candidacies += 1,
        News::Event(Event::Elected(_)) => counts.elected += 1,
        News::Event(Event::Misbehaved(_)) => counts.misbehaved += 1,
        News::Event(_) => {}
    }
}

fn journal_status(counters: &Counters) -> JournalStatus {
    JournalStatus {
        commits: counters.commits.load(Ordering::Relaxed),
        syncs: counters.syncs.load(Ordering::Relaxed),
        records: counters.records.load(Ordering::Relaxed),
        bytes: counters.bytes.load(Ordering::Relaxed),
        commit_ns_total: counters.commit_ns_total.load(Ordering::Relaxed),
        commit_ns_max: counters.commit_ns_max.load(Ordering::Relaxed),
    }
}
