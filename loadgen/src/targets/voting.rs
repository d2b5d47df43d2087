//! Byzantine fault-tolerant replicas over QUIC: an answer counts once f + 1 replicas gave it.
//!
//! A connection of this target is a bundle: one QUIC connection to each replica. Where replicas answer reads without ordering
//! them, a read goes to its readers, without a proof. Any other request goes to the primary that the replicas named last,
//! followed by a proof of the client's identity, which requests that leave together may share. If no answer comes, the driver sends a
//! probe, to all replicas; then the backups watch the primary (Castro and Liskov, OSDI '99, §4.1). New commands still go to the primary alone: backups would
//! relay them, which multiplies the work of a cluster that is only slow.
//!
//! Backups get an introduction in place of the first request of a session, so that each knows which generator awaits its answers. Each
//! replica is asked for its primary when it connects.
//! Answers of all bundles are counted together, because a replica may answer over any of them.
//!
//! Replicas that lead in turn name no primary. Every request then goes to all of them, and a change of the leader sends nothing again.
//!
//! On request, a busy target takes answers from only f + 1 replicas, and has only 2f + 1 readers: see `qlab_parts::votes::responders`. All
//! bundles share these choices.
//!
//! With several groups, a bundle belongs to one of them, and all this holds for each group by itself.

mod linger;

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::client::AnswerBuilder;
use qlab_kernel::{NodeId, NodeSet, Request, Sequence, SessionId, Sink, Time, Wire};
use qlab_parts::Votes;
use qlab_parts::parcel::Limits;
use qlab_parts::votes::introduction::Introduction;
use qlab_parts::votes::responders::Responders;
use qlab_parts::votes::withholding::Delivery;
use qlab_transport::ClientEndpoint;

use self::linger::{Linger, Parcels};
use super::links::{Links, Reach, Redial};
use super::quic::Wires;
use crate::clock::monotonic_ns;
use crate::driver::Retry;
use crate::groups::Groups;
use crate::target::{Event, Target};

/// Requests of a session that go to all replicas after a redirect. Backups keep only a few dozen, and each costs
/// them many messages.
const COMPLAINTS_MAX: u32 = 16;
/// The time in which replicas that have a primary name it, after a complaint.
const NAMING_TIME: Duration = Duration::from_millis(500);

/// Makes the proof of the client's identity that follows a request in its frame.
pub trait Prove {
    /// The proof, at most [`PROOF_BYTES_MAX`](qlab_kernel::limits::PROOF_BYTES_MAX).
    fn prove(&mut self, request: &Request) -> Bytes;
}

impl<F: FnMut(&Request) -> Bytes> Prove for F {
    fn prove(&mut self, request: &Request) -> Bytes {
        self(request)
    }
}

/// Bundles of connections to replicas whose answers count only if enough of them match.
#[derive(Debug)]
pub struct Voting<P> {
    /// The connection of bundle b to replica p has the number b × replicas + p.
    links: Links<Wires>,
    replicas: Vec<NodeId>,
    bundles: Vec<Bundle>,
    groups: Groups,
    by_group: Vec<Group<P>>,
    /// Events of the connections that are not processed yet.
    received: Vec<Event>,
    /// Events for the driver.
    output: Vec<Event>,
    agreed: Vec<Bytes>,
    parcels: Parcels<Receivers>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Receivers {
    Connection(usize),
    /// All connections of this bundle.
    Bundle(usize),
}

#[derive(Debug)]
struct Group<P> {
    prover: P,
    votes: Votes,
    /// `None` if all replicas always answer.
    responders: Option<Responders>,
    /// `None` if unordered reads always go to all replicas.
    readers: Option<Responders>,
    /// The readers that were chosen when `readers` was last updated.
    chosen_readers: Option<NodeSet>,
    /// The replicas that were last told to withhold their answers.
    withholding: NodeSet,
    /// Index of the primary that was named last.
    primary: Option<usize>,
    /// The bundle over which it has last sent a frame; `None` after any connection to it has ended.
    primary_link: Option<usize>,
    /// When the replicas were asked to name it again; `None` once they have.
    unnamed_since: Option<Time>,
    /// Whether they answer and still name none, as wary replicas of Jolteon do.
    asks_all: bool,
}

#[derive(Clone, Debug)]
struct Bundle {
    /// For each replica, whether its connection is up.
    connected: Vec<bool>,
    /// Whether the driver may use it. It comes up when all but f replicas are connected, and goes down when fewer than f + 1 are.
    up: bool,
    /// Whether a command went another way because the primary was not connected.
    has_bypassed: bool,
    /// The replicas that lead in turn and may lack its commands, because their connections have ended.
    interrupted: NodeSet,
    sessions: BTreeMap<SessionId, Session>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Session {
    /// Whether all replicas have heard of it since the last of them connected.
    is_introduced: bool,
    /// The first number that was never sent.
    fresh: Sequence,
    /// Retries that still go to all replicas. A new command ends a complaint.
    complaints: u32,
    linger: Linger,
}

impl Bundle {
    fn connections(&self) -> usize {
        self.connected.iter().filter(|connected| **connected).count()
    }

    /// Notes a new connection. Returns whether the driver must send its commands again, now that `enough` replicas are connected.
    fn connect(&mut self, place: usize, enough: usize) -> bool {
        self.connected[place] = true;
        // After a restart of all replicas, connections may be replaced one by one, so the bundle stays up.
        let lacks_quorum = self.connected.len() - self.interrupted.len() < enough;
        if self.up && !lacks_quorum || self.connections() < enough {
            return false;
        }
        self.up = true;
        self.interrupted = self.interrupted.iter().filter(|it| !self.connected[usize::from(it.0)]).collect();
        true
    }
}

impl<P: Prove> Voting<P> {
    /// Starts `clients` bundles of connections to each of the endpoint's groups, in the current runtime. The groups have equally many
    /// replicas, and each has the votes that decide which answers count. For the endpoint's queue see
    /// [`Quic::start`](super::quic::Quic::start).
    pub fn start(
        endpoint: ClientEndpoint,
        of_groups: Vec<(Votes, P)>,
        clients: usize,
        reach: Reach,
    ) -> io::Result<Self> {
        let replicas: Vec<NodeId> = NodeSet::first(of_groups[0].0.replicas()).iter().collect();
        let (groups, size) = (Groups::new(of_groups.len()), replicas.len());
        let links = clients * groups.count();
        let wires = Wires::new(endpoint, vec![replicas.clone(); groups.count()], links * size)?;
        let group = |(votes, prover)| Group {
            prover,
            votes,
            responders: None,
            readers: None,
            chosen_readers: None,
            withholding: NodeSet::EMPTY,
            primary: None,
            primary_link: None,
            unnamed_since: None,
            asks_all: false,
        };
        Ok(Self {
            links: Links::start(wires, groups, size, links * size, Redial::Same, reach)?,
            replicas,
            bundles: vec![
                Bundle {
                    connected: vec![false; size],
                    up: false,
                    has_bypassed: false,
                    interrupted: NodeSet::EMPTY,
                    sessions: BTreeMap::new()
                };
                links
            ],
            groups,
            by_group: of_groups.into_iter().map(group).collect(),
            received: Vec::new(),
            output: Vec::new(),
            agreed: Vec::new(),
            parcels: Parcels::new(links, Limits::NONE),
        })
    }

    /// Leaves a replica that acknowledges nothing, without waiting for a timeout.
    pub fn keep_alive(&mut self) {
        self.links.connections.keep_alive();
    }

    /// Lets requests share a proof, within these limits.
    pub fn send_parcels(&mut self, limits: Limits) {
        self.parcels = Parcels::new(self.bundles.len(), limits);
    }

    /// Sends the requests of a bundle that wait for their proof.
    fn seal(&mut self, link: usize) {
        let (size, Self { parcels, links, by_group, groups, .. }) = (self.replicas.len(), self);
        let outbox = parcels.take(link);
        let connections = match outbox.to() {
            Some(Receivers::Connection(only)) => only..only + 1,
            Some(Receivers::Bundle(link)) => link * size..(link + 1) * size,
            None => return,
        };
        let prover = &mut by_group[groups.of_number(connections.start / size)].prover;
        outbox.seal(
            |whole| prover.prove(whole),
            |request, suffix| {
                connections.clone().for_each(|connection| send(links, connection, request, suffix));
            },
        );
    }

    /// Sends the parcels whose wait is over, and returns when the next one is due.
    fn seal_due(&mut self) -> Option<Time> {
        let now = Time(monotonic_ns());
        while let Some((until, link)) = self.parcels.next() {
            if until > now {
                return Some(until);
            }
            self.seal(link);
        }
        None
    }

    /// How long a request may wait for others to join it. One that is sent again does not.
    fn linger(&mut self, now: Time, link: usize, request: &Request) -> Duration {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let Some(burst) = batch.bursts().next() else { return Duration::ZERO };
        let session = self.bundles[link].sessions.entry(burst.session).or_default();
        if burst.first < session.fresh {
            return Duration::ZERO;
        }
        session.linger.of(now, burst.first, burst.settled)
    }

    /// Lets all but f + 1 replicas withhold their answers under load, and asks only 2f + 1 for unordered reads.
    pub fn choose_responders(&mut self) {
        for group in &mut self.by_group {
            (group.responders, group.readers) =
                (Some(Responders::default()), Some(Responders::of_unordered_reads()));
        }
    }

    /// Changes the readers and the responders, and tells the replicas that this concerns.
    fn update_responders(&mut self, group: usize, change: impl Fn(&mut Responders)) {
        let Group { readers, chosen_readers, .. } = &mut self.by_group[group];
        readers.iter_mut().for_each(&change);
        let chosen = readers.as_ref().and_then(Responders::chosen);
        if std::mem::replace(chosen_readers, chosen).is_some() && chosen.is_none() {
            self.by_group[group].votes.give_up_unordered(&mut self.agreed);
            self.pass_on(group);
        }
        let Group { responders: Some(responders), withholding, .. } = &mut self.by_group[group] else {
            return;
        };
        change(responders);
        let all = NodeSet::first(self.replicas.len());
        let after = all.difference(responders.chosen().unwrap_or(all));
        let before = std::mem::replace(withholding, after);
        for (replicas, delivery) in
            [(before.difference(after), Delivery::Send), (after.difference(before), Delivery::Withhold)]
        {
            for replica in replicas.iter() {
                tracing::debug!(%replica, ?delivery, "the responders change");
                self.bundles_of(group).for_each(|link| self.order(link, replica.0.into(), delivery));
            }
        }
    }

    /// Gives the driver the frames that the votes have made. The first bundle of a group has the number of the group.
    fn pass_on(&mut self, link: usize) {
        self.output.extend(self.agreed.drain(..).map(|frame| Event::Frame { link, frame }));
    }

    fn bundles_of(&self, group: usize) -> impl Iterator<Item = usize> + use<P> {
        (group..self.bundles.len()).step_by(self.groups.count())
    }

    /// The group of a bundle.
    fn group(&mut self, link: usize) -> &mut Group<P> {
        &mut self.by_group[self.groups.of_number(link)]
    }

    /// An order to send that finds the queue full would be lost for good, so that connection starts anew.
    fn order(&mut self, link: usize, place: usize, delivery: Delivery) {
        let connection = link * self.replicas.len() + place;
        if self.bundles[link].connected[place]
            && !self.links.connections.notify(connection, &delivery.frame())
            && delivery == Delivery::Send
        {
            self.links.redial(connection);
        }
    }

    /// Who gets the request, and whether it is a complaint. After a restart, a primary may need long for the handshakes of all bundles.
    /// Meanwhile they share those that it has made.
    fn receivers(&mut self, link: usize, request: &Request) -> (Receivers, bool) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        let (mut is_for_all, mut new_sessions) = (false, Vec::new());
        for burst in batch.bursts() {
            let fresh = Sequence(burst.first.0 + u64::from(burst.count));
            let session = self.bundles[link].sessions.entry(burst.session).or_default();
            if !std::mem::replace(&mut session.is_introduced, true) {
                new_sessions.push(burst.session);
            }
            let is_repeated = burst.first < session.fresh || batch.opens_session();
            is_for_all |= session.complaints > 0 && is_repeated;
            session.complaints = if is_repeated { session.complaints.saturating_sub(1) } else { 0 };
            session.fresh = session.fresh.max(fresh);
        }
        let group = self.group(link);
        let (all, other_link) = ((Receivers::Bundle(link), is_for_all), group.primary_link);
        let Some(primary) = group.primary.filter(|_| !group.asks_all) else { return all };
        let bundle = &mut self.bundles[link];
        bundle.has_bypassed |= !bundle.connected[primary] && !batch.opens_session();
        let carrier = if bundle.connected[primary] { Some(link) } else { other_link };
        let Some(carrier) = carrier.filter(|_| !is_for_all) else { return all };
        for session in new_sessions {
            for place in (0..self.replicas.len()).filter(|place| *place != primary) {
                self.links
                    .connections
                    .notify(link * self.replicas.len() + place, &Introduction(session).frame());
            }
        }
        (Receivers::Connection(carrier * self.replicas.len() + primary), false)
    }

    fn on_event(&mut self, now: Time, event: Event) {
        let (Event::Up { link } | Event::Down { link } | Event::Frame { link, .. }) = event;
        let (bundle, place) = (link / self.replicas.len(), link % self.replicas.len());
        match event {
            Event::Up { .. } => self.connected(bundle, place),
            Event::Down { .. } => self.disconnected(now, bundle, place),
            Event::Frame { frame, .. } => self.on_frame(now, bundle, place, &frame),
        }
    }

    fn connected(&mut self, link: usize, place: usize) {
        // The number of replicas that are left when all that may fail have failed.
        let enough = self.replicas.len() - (self.group(link).votes.matching() - 1);
        let primary = self.group(link).primary;
        let bundle = &mut self.bundles[link];
        bundle.sessions.values_mut().for_each(|session| session.is_introduced = false);
        if bundle.connect(place, enough) {
            self.output.push(Event::Up { link });
        } else if bundle.up && bundle.has_bypassed && primary == Some(place) {
            // Backups keep only a few of the requests that they got in its place.
            bundle.has_bypassed = false;
            self.output.push(Event::Up { link });
        }
        self.links.connections.subscribe(link * self.replicas.len() + place);
        if self.by_group[self.groups.of_number(link)].withholding.contains(self.replicas[place]) {
            self.order(link, place, Delivery::Withhold);
        }
    }

    fn disconnected(&mut self, now: Time, link: usize, place: usize) {
        let has_responder = |responders: &&mut Responders| {
            responders.chosen().is_some_and(|chosen| chosen.contains(self.replicas[place]))
        };
        let group = &mut self.by_group[self.groups.of_number(link)];
        let all_responders = group.responders.iter_mut().chain(&mut group.readers);
        all_responders.filter(has_responder).for_each(|responders| responders.recall(now));
        if group.primary == Some(place) {
            group.primary_link = None;
        }
        let bundle = &mut self.bundles[link];
        bundle.connected[place] = false;
        if group.primary.is_none() {
            bundle.interrupted.insert(self.replicas[place]);
        }
        if bundle.up && bundle.connections() < group.votes.matching() {
            bundle.up = false;
            self.output.push(Event::Down { link });
        } else if bundle.up && group.primary == Some(place) {
            // Requests to the primary may be lost. The driver sends them again, and their timeouts run on.
            self.output.push(Event::Up { link });
        }
    }

    fn on_frame(&mut self, now: Time, link: usize, place: usize, frame: &[u8]) {
        let Group { votes, responders, readers, primary, primary_link, unnamed_since, asks_all, .. } =
            &mut self.by_group[self.groups.of_number(link)];
        if *primary == Some(place) {
            *primary_link = Some(link);
        }
        if let Err(error) = votes.take(self.replicas[place], frame, &mut self.agreed) {
            tracing::debug!(place, %error, "a replica sent a frame that cannot be decoded");
        }
        if let (Some(readers), Some(ordered)) = (&mut *readers, &*responders) {
            readers.wait_like(ordered);
        }
        for responders in responders.iter_mut().chain(readers) {
            responders.answered(now, self.replicas[place], votes);
        }
        *asks_all |= !self.agreed.is_empty() && unnamed_since.is_some_and(|since| since + NAMING_TIME <= now);
        self.output.extend(self.agreed.drain(..).map(|frame| Event::Frame { link, frame }));
        let Some(leader) = votes.leader().filter(|leader| usize::from(leader.0) < self.replicas.len()) else {
            return;
        };
        (*unnamed_since, *asks_all) = (None, false);
        // Until a primary is known, requests go to all replicas.
        if primary.replace(leader.0.into()).is_some_and(|before| before != usize::from(leader.0)) {
            *primary_link = None;
            self.report_primary(self.groups.of_number(link), leader);
        }
    }

    /// Makes the driver send again what it had sent to the former primary.
    fn report_primary(&mut self, group: usize, leader: NodeId) {
        let mut moved = AnswerBuilder::new();
        moved.moved(Some(leader));
        let frame = moved.finish();
        let up = self.bundles_of(group).filter(|link| self.bundles[*link].up);
        self.output.extend(up.map(|link| Event::Frame { link, frame: frame.clone() }));
    }
}

fn send(links: &mut Links<Wires>, connection: usize, request: &Request, suffix: &[u8]) {
    links.connections.send(connection, |sink| {
        request.encode(sink);
        sink.put(suffix);
    });
}

impl<P: Prove> Target for Voting<P> {
    fn retry(&self) -> Retry {
        Retry::SameNumber
    }

    fn may_censor(&self) -> bool {
        true
    }

    fn groups(&self) -> usize {
        self.groups.count()
    }

    fn links(&self) -> usize {
        self.bundles.len()
    }

    fn send(&mut self, link: usize, request: Request) {
        let first_connection = link * self.replicas.len();
        let Group { votes, responders, readers, chosen_readers, .. } =
            &mut self.by_group[self.groups.of_number(link)];
        let (connected, now) = (&self.bundles[link].connected, Time(monotonic_ns()));
        votes.set_time(now);
        let candidates = chosen_readers.unwrap_or(NodeSet::first(connected.len())).iter();
        let unordered =
            votes.asked_among(&request, candidates.filter(|it| connected[usize::from(it.0)]).collect());
        if let Some(responders) = if unordered.is_some() { readers } else { responders } {
            responders.asked(now, &request);
        }
        let linger = if unordered.is_some() { Duration::ZERO } else { self.linger(now, link, &request) };
        let (to, is_complaint) = self.receivers(link, &request);
        // Replicas recognise a repeated complaint by its digest, so it shares no proof.
        if is_complaint || unordered.is_none() && !self.parcels.has_room(link, to, &request) {
            self.seal(link);
        }
        if let Some(readers) = unordered {
            for reader in readers.replicas.iter() {
                send(
                    &mut self.links,
                    first_connection + usize::from(reader.0),
                    &request,
                    readers.form(reader).suffix(),
                );
            }
            return;
        }
        self.parcels.push(link, to, request, now, linger);
        if is_complaint {
            self.seal(link);
        }
    }

    /// Makes no new connection. Without a leader, the retries that follow go to all replicas. A given leader
    /// is the one that this target reported, so it is the primary already.
    fn redirect(&mut self, link: usize, leader: Option<NodeId>) {
        let now = Time(monotonic_ns());
        self.update_responders(self.groups.of_number(link), |responders| responders.recall(now));
        if leader.is_none() {
            self.links.connections.suspect_group(self.groups.of_number(link));
            // What a replica has named long ago must not outweigh what the others say now.
            self.group(link).votes.forget_leader();
            self.group(link).unnamed_since.get_or_insert(now);
        }
        let complaints = if leader.is_none() { COMPLAINTS_MAX } else { 0 };
        self.bundles[link].sessions.values_mut().for_each(|session| session.complaints = complaints);
        if self.bundles[link].up {
            self.output.push(Event::Up { link });
        }
    }

    async fn receive(&mut self, events: &mut Vec<Event>) {
        loop {
            let parcel = self.seal_due();
            let choices =
                self.by_group.iter().flat_map(|group| group.responders.iter().chain(&group.readers));
            let disputes = self.by_group.iter().filter_map(|group| group.votes.deadline());
            let deadline = choices.filter_map(Responders::deadline).chain(disputes).chain(parcel).min();
            // The socket is read even if events wait: a driver that redirects in every turn must see answers.
            let until_ns = if self.output.is_empty() { deadline.map(|deadline| deadline.0) } else { Some(0) };
            self.links.receive(&mut self.received, until_ns).await;
            let now = Time(monotonic_ns());
            self.by_group.iter_mut().for_each(|group| group.votes.set_time(now));
            let mut received = std::mem::take(&mut self.received);
            received.drain(..).for_each(|event| self.on_event(now, event));
            self.received = received;
            for group in 0..self.by_group.len() {
                self.update_responders(group, |responders| responders.advance(now));
                self.by_group[group].votes.end_disputes(&mut self.agreed);
                self.pass_on(group);
            }
            if !self.output.is_empty() {
                return events.append(&mut self.output);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_sent_again_once_connections_that_were_replaced_one_by_one_leave_no_quorum_with_them() {
        let mut bundle = Bundle {
            connected: vec![true; 4],
            up: true,
            has_bypassed: false,
            interrupted: NodeSet::EMPTY,
            sessions: BTreeMap::new(),
        };
        let sends_again = [0, 1, 2, 3].map(|replica: u16| {
            bundle.connected[usize::from(replica)] = false;
            bundle.interrupted.insert(NodeId(replica));
            bundle.connect(replica.into(), 3)
        });
        assert_eq!(sends_again, [false, true, false, true]);
    }
}
