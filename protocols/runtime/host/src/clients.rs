//! The connections of clients, their sessions, and answers to be sent.
//!
//! A small request can read a large value many times. So the answers of a burst have a limit for each connection and for each client. Further
//! answers are not encoded, and the client retries.
//!
//! Where every replica answers, a Byzantine leader can cause answers by ordering old requests again. There, answers stop at half of each
//! limit, and a connection's queue counts too. So replays never overflow the queue, which would end the connection.
//!
//! The room above is a reserve for the oldest unsettled command of each session. A client that waits sends its request to all
//! replicas, and so tells them which that is. A leader can repeat that command too, so its answers get rarer: the k-th one after a request is
//! followed by none before the next entry that is a multiple of 2ᵏ. Among e entries, at most log₂ e + 2 are thus answered. Wherever a replica
//! began to count, these include the first repetition from each multiple of 2ᵏ > 2e on. [The client keeps those votes](qlab_parts::votes).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use qlab_kernel::client::{AnswerBuilder, Form};
use qlab_kernel::limits::SESSIONS_CEILING;
use qlab_kernel::{Batch, Index, NodeId, Refusal, Sequence, SessionId, Ticket};
use qlab_machines::Answers;
use qlab_machines::answers::{Digested, SHARED_FRAME_BYTES};
use qlab_parts::SharedTable;
use qlab_parts::parcel::Inbox;
use qlab_transport::LinkId;
use rustc_hash::FxHashMap;

use crate::taken::Taken;

/// Bytes that may wait on a client's connection: requests at the client, and answers at the replica. A frame that finds the queue
/// full is lost until the client retries.
pub const CLIENT_QUEUE_BYTES: usize = 64 << 20;
/// Number of a client's connections whose queues the answers of one burst can fill.
const FULL_CONNECTIONS: usize = 4;
/// Maximum number of sessions whose connection is remembered: twice the most sessions that a service keeps. Beyond
/// it, the client with the most sessions loses the route of one. That session is answered again after its next request.
const ROUTES_MAX: usize = 2 * SESSIONS_CEILING;

/// Every connected client, and the connection over which each session sent its last request.
pub(crate) struct Clients {
    /// Whether a session that sent no request here is answered as well, over a connection of its owner.
    answers_every_session: bool,
    connections: FxHashMap<LinkId, Connection>,
    /// The connections of each client. Their numbers ascend with time.
    by_owner: BTreeMap<usize, BTreeSet<LinkId>>,
    /// A route may outlast its connection.
    routes: SharedTable<SessionId, Route>,
    /// Connections with answers to send. If a connection is listed twice, nothing is left to send the second time.
    unsent: Vec<LinkId>,
    /// Complete frames, in order.
    frames: Vec<(LinkId, Bytes)>,
    connection_bytes_max: usize,
    /// Bytes of each client's answers in this burst.
    client_bytes: FxHashMap<usize, usize>,
    /// The frame that was handed out last, and its length then. What it has gained since is not counted yet.
    growing: Option<(LinkId, usize)>,
    /// Bytes of earlier bursts that connections have not sent yet. Kept only if every session is answered.
    queued: FxHashMap<LinkId, usize>,
    /// The connections that were backed up when the core was last told.
    backed_up: BTreeSet<LinkId>,
    /// Whether a session has got another route since then.
    is_rerouted: bool,
    leader: Option<NodeId>,
    leader_changes: u64,
}

/// What the last request of a session has shown.
struct Route {
    link: LinkId,
    /// The oldest unsettled command.
    awaited: Sequence,
    /// Answers that it has had from the reserve.
    reserved_answers: u32,
    /// The first entry that can give it another.
    next_entry: Index,
    /// It holds while the leader has changed so often.
    digested: (u64, Digested),
    taken: Taken,
}

impl Route {
    const fn new(link: LinkId, awaited: Sequence, digested: (u64, Digested), taken: Taken) -> Self {
        Self { link, awaited, reserved_answers: 0, next_entry: Index::ZERO, digested, taken }
    }

    fn digested(&self, leader_changes: u64) -> Digested {
        if self.digested.0 == leader_changes { self.digested.1 } else { Digested::default() }
    }
}

struct Connection {
    /// The client, by its position in the roster.
    owner: usize,
    /// Whether the client is told when this replica becomes the leader.
    is_subscribed: bool,
    parcel: Inbox,
    answers: AnswerBuilder,
    /// Bytes of its complete frames in this burst, and of the values whose digests it gets.
    framed_bytes: usize,
}

impl Clients {
    pub(crate) fn new(answers_every_session: bool) -> Self {
        Self {
            answers_every_session,
            connections: FxHashMap::default(),
            by_owner: BTreeMap::new(),
            routes: SharedTable::new(ROUTES_MAX),
            unsent: Vec::new(),
            frames: Vec::new(),
            connection_bytes_max: CLIENT_QUEUE_BYTES,
            client_bytes: FxHashMap::default(),
            growing: None,
            queued: FxHashMap::default(),
            backed_up: BTreeSet::new(),
            is_rerouted: false,
            leader: None,
            leader_changes: 0,
        }
    }

    /// The client at position `owner` of the roster has connected.
    pub(crate) fn connect(&mut self, client: LinkId, owner: usize) {
        self.connections.insert(
            client,
            Connection {
                owner,
                is_subscribed: false,
                parcel: Inbox::default(),
                answers: AnswerBuilder::new(),
                framed_bytes: 0,
            },
        );
        self.by_owner.entry(owner).or_default().insert(client);
    }

    pub(crate) fn disconnect(&mut self, client: LinkId) {
        if let Some(Connection { owner, .. }) = self.connections.remove(&client) {
            self.by_owner.entry(owner).or_default().remove(&client);
        }
    }

    /// The client wants to know when this replica becomes the leader. One that counts votes is told the
    /// present leader, because it may have missed a change while it was not connected.
    pub(crate) fn subscribe(&mut self, client: LinkId) {
        self.connections.entry(client).and_modify(|connection| connection.is_subscribed = true);
        if let Some(leader) = self.leader.filter(|_| self.answers_every_session)
            && let Some(answer) = self.builder(client, 64)
        {
            answer.moved(Some(leader));
        }
    }

    /// Tells the subscribers that this replica has become the leader.
    pub(crate) fn announce(&mut self, leader: NodeId) {
        let subscribed = self.connections.iter().filter(|(_, connection)| connection.is_subscribed);
        for client in Vec::from_iter(subscribed.map(|(client, _)| *client)) {
            if let Some(answer) = self.builder(client, 64) {
                answer.moved(Some(leader));
            }
        }
    }

    /// Whether every session in a request belongs to the client that sent it. No client may use the session of another.
    pub(crate) fn owns(&self, client: LinkId, batch: &Batch) -> bool {
        self.connections.get(&client).is_some_and(|connection| batch.belongs_to(connection.owner))
    }

    /// The parcel that is arriving over a connection.
    pub(crate) fn parcel(&mut self, client: LinkId) -> Option<&mut Inbox> {
        self.connections.get_mut(&client).map(|connection| &mut connection.parcel)
    }

    /// Routes the answers of the sessions in a request to the connection over which it came. Returns whether
    /// the request only repeats commands that were taken.
    pub(crate) fn set_routes(&mut self, client: LinkId, batch: &Batch, form: Form) -> bool {
        let mut is_repeated = true;
        for burst in batch.bursts() {
            let awaited = burst.settled.min(burst.first);
            let changes = self.leader_changes;
            let route = |digested: Digested, taken| {
                Route::new(client, awaited, (changes, digested.after(&burst, form)), taken)
            };
            if let Some(known) = self.routes.use_entry(&burst.session) {
                is_repeated &= known.taken.note(&burst, self.leader_changes);
                self.is_rerouted |= known.link != client;
                *known = route(known.digested(changes), std::mem::take(&mut known.taken));
                continue;
            }
            let mut taken = Taken::default();
            is_repeated &= taken.note(&burst, self.leader_changes);
            self.add_route(burst.session, route(Digested::default(), taken));
        }
        is_repeated
    }

    /// Routes the answers of a session to a connection, if that belongs to its owner.
    pub(crate) fn introduce(&mut self, client: LinkId, session: SessionId) {
        if self.connections.get(&client).is_none_or(|it| it.owner != usize::from(session.owner())) {
            return;
        }
        match self.routes.use_entry(&session) {
            Some(known) => known.link = client,
            None => self
                .add_route(session, Route::new(client, Sequence::ZERO, Default::default(), Taken::default())),
        }
    }

    fn add_route(&mut self, session: SessionId, route: Route) {
        self.is_rerouted = true;
        while self.routes.make_room(session.owner(), 1).is_some() {}
        self.routes.insert(session.owner(), session, 1, route);
    }

    /// Learns how many bytes still wait in the connections that were answered.
    pub(crate) fn note_queues(&mut self, mut queued_bytes: impl FnMut(LinkId) -> usize) {
        self.queued.retain(|client, bytes| {
            *bytes = queued_bytes(*client);
            *bytes > 0
        });
    }

    /// Learns which connections are backed up. Returns their sessions if those may have changed.
    pub(crate) fn note_backed_up(&mut self, links: &BTreeSet<LinkId>) -> Option<Vec<SessionId>> {
        let is_rerouted = std::mem::take(&mut self.is_rerouted);
        if self.backed_up == *links && (links.is_empty() || !is_rerouted) {
            return None;
        }
        self.backed_up.clone_from(links);
        let routes = self.routes.iter().filter(|(_, _, route)| links.contains(&route.link));
        Some(routes.map(|(session, ..)| *session).collect())
    }

    /// Whether a connection has room again, now that only `links` are backed up.
    pub(crate) fn has_drained(&self, links: &BTreeSet<LinkId>) -> bool {
        !self.backed_up.is_subset(links)
    }

    /// Takes the answers gathered so far: one frame for each client, or more if they are long.
    pub(crate) fn take_frames(&mut self) -> impl Iterator<Item = (LinkId, Bytes)> {
        self.count_growth();
        for client in self.unsent.drain(..) {
            let Some(Connection { answers, framed_bytes, .. }) = self.connections.get_mut(&client) else {
                continue;
            };
            *framed_bytes = 0;
            if self.answers_every_session {
                self.queued.entry(client).or_default();
            }
            if !answers.is_empty() {
                self.frames.push((client, answers.finish()));
            }
        }
        self.client_bytes.clear();
        self.frames.drain(..)
    }

    fn route(&self, session: SessionId) -> Option<LinkId> {
        let last_used =
            self.routes.get(&session).map(|route| route.link).filter(|it| self.connections.contains_key(it));
        let owner = || self.by_owner.get(&session.owner().into())?.last().copied();
        last_used.or_else(|| if self.answers_every_session { owner() } else { None })
    }

    /// The frame may grow to its full size, so the answers exceed a limit by less than one frame.
    fn fits(&mut self, client: LinkId, bytes: usize, limit: usize) -> bool {
        self.count_growth();
        self.connections.get(&client).is_some_and(|Connection { owner, answers, framed_bytes, .. }| {
            let queued = self.queued.get(&client).copied().unwrap_or_default();
            let client_bytes = self.client_bytes.get(owner).copied().unwrap_or_default();
            queued + framed_bytes + answers.len() + bytes <= limit
                && client_bytes + bytes <= FULL_CONNECTIONS * limit
        })
    }

    const fn limit_without_reserve(&self) -> usize {
        if self.answers_every_session { self.connection_bytes_max / 2 } else { self.connection_bytes_max }
    }

    fn builder(&mut self, client: LinkId, bytes: usize) -> Option<&mut AnswerBuilder> {
        self.fits(client, bytes, self.limit_without_reserve()).then(|| self.frame(client, bytes))?
    }

    fn frame(&mut self, client: LinkId, bytes: usize) -> Option<&mut AnswerBuilder> {
        let Connection { answers, framed_bytes, .. } = self.connections.get_mut(&client)?;
        if answers.is_empty() {
            self.unsent.push(client);
        } else if answers.len() + bytes > SHARED_FRAME_BYTES {
            *framed_bytes += answers.len();
            self.frames.push((client, answers.finish()));
        }
        self.growing = Some((client, answers.len()));
        Some(answers)
    }

    fn count_growth(&mut self) {
        if let Some((client, before)) = self.growing.take()
            && let Some(Connection { owner, answers, .. }) = self.connections.get(&client)
        {
            *self.client_bytes.entry(*owner).or_default() += answers.len() - before;
        }
    }
}

impl qlab_driver::Clients for Clients {
    fn refuse(&mut self, ticket: Ticket, batch: &Batch, refusal: Refusal) {
        for burst in batch.bursts() {
            if let Some(route) = self.routes.get_mut(&burst.session) {
                route.taken = Taken::default();
            }
            if let Some(answer) = self.builder(LinkId(ticket.0), 64) {
                answer.refuse(&burst, refusal);
            }
        }
    }

    fn moved(&mut self, leader: Option<NodeId>) {
        (self.leader, self.leader_changes) = (leader, self.leader_changes + 1);
        for client in self.connections.keys().copied().collect::<Vec<_>>() {
            if let Some(answer) = self.builder(client, 64) {
                answer.moved(leader);
            }
        }
    }
}

impl Answers for Clients {
    fn room(&mut self, session: SessionId, bytes: usize) -> Option<&mut AnswerBuilder> {
        let client = self.route(session)?;
        self.builder(client, bytes)
    }

    fn room_for(
        &mut self,
        (session, first): (SessionId, Sequence),
        entry: Index,
        bytes: usize,
    ) -> Option<&mut AnswerBuilder> {
        let client = self.route(session)?;
        if !self.fits(client, bytes, self.limit_without_reserve()) {
            // The last eighth is left for the growth of a frame, and for headers.
            let fits = self.fits(client, bytes, self.connection_bytes_max / 8 * 7);
            let route = self.routes.get_mut(&session)?;
            if !fits || route.awaited != first || entry < route.next_entry {
                return None;
            }
            route.reserved_answers += 1;
            route.next_entry = Index(entry.next().0.next_multiple_of(1 << route.reserved_answers));
        }
        self.frame(client, bytes)
    }

    fn digested(&self, session: SessionId) -> Digested {
        let route = self.answers_every_session.then(|| self.routes.get(&session)).flatten();
        route.map_or_else(Digested::default, |route| route.digested(self.leader_changes))
    }

    fn charge(&mut self, session: SessionId, bytes: usize) -> bool {
        let client =
            self.route(session).filter(|client| self.fits(*client, bytes, self.limit_without_reserve()));
        let Some((client, connection)) = client.and_then(|it| Some((it, self.connections.get_mut(&it)?)))
        else {
            return false;
        };
        connection.framed_bytes += bytes;
        *self.client_bytes.entry(connection.owner).or_default() += bytes;
        self.unsent.push(client);
        true
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::client::{Form, answers};
    use qlab_kernel::limits::FRAME_BYTES_MAX;
    use qlab_kernel::{BatchBuilder, Command};
    use qlab_machines::answers::NoClients;
    use qlab_machines::{Kv, Service};

    use super::*;

    #[test]
    fn a_client_that_counts_votes_learns_the_leader_and_introduces_only_its_own_sessions() {
        use qlab_driver::Clients as _;
        let mut clients = Clients::new(true);
        clients.moved(Some(NodeId(2)));
        [(1, 0), (2, 0), (3, 1)].into_iter().for_each(|(link, owner)| clients.connect(LinkId(link), owner));
        clients.subscribe(LinkId(1));
        let mut moved = AnswerBuilder::new();
        moved.moved(Some(NodeId(2)));
        assert_eq!(Vec::from_iter(clients.take_frames()), [(LinkId(1), moved.finish())]);
        let session = SessionId::owned(0, 7);
        assert_eq!(clients.route(session), Some(LinkId(2)));
        [1, 3].into_iter().for_each(|link| clients.introduce(LinkId(link), session));
        assert_eq!(clients.route(session), Some(LinkId(1)));
    }

    fn opening(sessions: impl Iterator<Item = SessionId>) -> Batch {
        let mut batch = BatchBuilder::new();
        sessions.for_each(|session| batch.begin(session, Sequence::ZERO, Sequence::ZERO));
        batch.finish()
    }

    #[test]
    fn a_session_is_backed_up_only_while_its_route_is() {
        let (mut clients, session) = (Clients::new(false), SessionId::owned(0, 7));
        (1..=2).for_each(|link| clients.connect(LinkId(link), 0));
        let full = BTreeSet::from([LinkId(1)]);
        clients.set_routes(LinkId(1), &opening(std::iter::once(session)), Form::Values);
        assert_eq!([(); 2].map(|()| clients.note_backed_up(&full)), [Some(vec![session]), None]);
        clients.set_routes(LinkId(2), &opening(std::iter::once(session)), Form::Values);
        assert_eq!(clients.note_backed_up(&full), Some(vec![]));
        assert!(!clients.has_drained(&full) && clients.has_drained(&BTreeSet::new()));
    }

    #[test]
    fn a_client_with_too_many_sessions_loses_its_own_routes_only() {
        let mut clients = Clients::new(false);
        let (victim, flooder) = (SessionId::owned(1, 7), LinkId(2));
        (1..=3).for_each(|owner| clients.connect(LinkId(owner), owner as usize));
        clients.set_routes(LinkId(1), &opening(std::iter::once(victim)), Form::Values);
        for batch in 0..5 {
            let flood = (0..ROUTES_MAX as u64 / 4).map(|number| SessionId::owned(2, batch << 32 | number));
            clients.set_routes(flooder, &opening(flood), Form::Values);
        }
        assert_eq!(clients.route(victim), Some(LinkId(1)));
        let newcomer = SessionId::owned(3, 1);
        clients.set_routes(LinkId(3), &opening(std::iter::once(newcomer)), Form::Values);
        assert_eq!(clients.route(newcomer), Some(LinkId(3)), "other clients can still add routes");
    }

    #[test]
    fn a_value_that_is_hashed_counts_like_one_that_is_sent() {
        let (mut store, writer, reader) = (Service::<Kv>::default(), SessionId(1), SessionId::owned(0, 7));
        let put = Command::Put { key: b"k", value: &[7; 60 << 10] }.to_bytes();
        store.apply(Index(1), &opening(std::iter::once(writer)), &mut NoClients);
        store.apply(Index(2), &Batch::of(writer, Sequence(1), &[&put]), &mut NoClients);
        let get = Command::Get { key: b"k" }.to_bytes();
        let mut clients = Clients { connection_bytes_max: 2 << 20, ..Clients::new(true) };
        clients.connect(LinkId(1), 0);
        for _ in 0..2 {
            store.query(&Batch::of(reader, Sequence(1), &[&get[..]; 500]), Some(Form::Digests), &mut clients);
            let frames = Vec::from_iter(clients.take_frames());
            let forms = Vec::from_iter(answers(&frames[0].1).map(|answer| answer.unwrap().form));
            assert_eq!(forms, [Form::Digests; 17]);
        }
    }

    #[test]
    fn an_ordered_read_gets_a_digest_until_it_is_repeated_or_the_leader_changes() {
        let (mut store, writer, reader) = (Service::<Kv>::default(), SessionId(1), SessionId::owned(0, 7));
        let put = Command::Put { key: b"k", value: &[7; 2000] }.to_bytes();
        store.apply(Index(1), &opening(std::iter::once(writer)), &mut NoClients);
        store.apply(Index(2), &Batch::of(writer, Sequence(1), &[&put]), &mut NoClients);
        let read = |number| Batch::of(reader, Sequence(number), &[&Command::Get { key: b"k" }.to_bytes()]);
        let mut clients = Clients::new(true);
        clients.connect(LinkId(1), 0);
        let form = |clients: &mut Clients, number| {
            store.query(&read(number), None, clients);
            let (_, frame) = clients.take_frames().next().unwrap();
            answers(&frame).last().unwrap().unwrap().form
        };
        clients.set_routes(LinkId(1), &read(1), Form::Digests);
        assert_eq!([1, 2].map(|number| form(&mut clients, number)), [Form::Digests; 2]);
        clients.set_routes(LinkId(1), &read(1), Form::Values);
        assert_eq!([1, 2].map(|number| form(&mut clients, number)), [Form::Values; 2]);
        clients.set_routes(LinkId(1), &read(2), Form::Digests);
        assert_eq!([1, 2].map(|number| form(&mut clients, number)), [Form::Values, Form::Digests]);
        qlab_driver::Clients::moved(&mut clients, Some(NodeId(1)));
        assert_eq!(form(&mut clients, 2), Form::Values);
    }

    #[test]
    fn reads_of_a_large_value_fill_only_the_share_of_their_connection_and_client_in_each_burst() {
        const LIMIT: usize = 2 << 20;
        let (mut store, writer) = (Service::<Kv>::default(), SessionId(1));
        let put = Command::Put { key: b"k", value: &[7; 64 << 10] }.to_bytes();
        store.apply(Index(1), &opening(std::iter::once(writer)), &mut NoClients);
        store.apply(Index(2), &Batch::of(writer, Sequence(1), &[&put]), &mut NoClients);
        let get = Command::Get { key: b"k" }.to_bytes();
        let mut clients = Clients { connection_bytes_max: LIMIT, ..Clients::new(false) };
        (0..=100).for_each(|link| clients.connect(LinkId(link), usize::from(link == 100)));
        for (links, reads, limit) in [(1, 500, LIMIT), (100, 5, FULL_CONNECTIONS * LIMIT), (1, 500, LIMIT)] {
            for link in (0..links).chain([100]) {
                let session = SessionId::owned(u16::from(link == 100), link);
                let batch = Batch::of(session, Sequence(1), &vec![&get[..]; reads]);
                clients.set_routes(LinkId(link), &batch, Form::Values);
                store.query(&batch, None, &mut clients);
            }
            let (other, own): (Vec<_>, Vec<_>) = clients.take_frames().partition(|(link, _)| link.0 == 100);
            let bytes: usize = own.iter().map(|(_, frame)| frame.len()).sum();
            assert!(bytes.abs_diff(limit) <= FRAME_BYTES_MAX, "{bytes} bytes over {links} connections");
            assert!(!other.is_empty());
        }
    }

    #[test]
    fn replayed_reads_neither_displace_awaited_answers_nor_overflow_the_queue() {
        const LIMIT: usize = 16 << 20;
        let (mut store, link) = (Service::<Kv>::default(), LinkId(1));
        let [writer, reader, idle, stranger] = [1, 2, 3, 4].map(SessionId);
        let put = Command::Put { key: b"k", value: &[7; 64 << 10] }.to_bytes();
        let write = |sequence| Batch::of(writer, Sequence(sequence), &[&put]);
        let get = Command::Get { key: b"k" }.to_bytes();
        let read = |session, first, count| Batch::of(session, Sequence(first), &vec![&get[..]; count]);
        store.apply(Index(1), &opening(std::iter::once(writer)), &mut NoClients);
        store.apply(Index(2), &write(1), &mut NoClients);
        let mut clients = Clients { connection_bytes_max: LIMIT, ..Clients::new(true) };
        clients.connect(link, 0);
        clients.set_routes(link, &read(idle, 1, 300), Form::Values);
        let mut queued = 0;
        for entry in 3..13 {
            clients.note_queues(|_| queued);
            [read(reader, 301, 1), write(2)]
                .iter()
                .for_each(|retry| _ = clients.set_routes(link, retry, Form::Values));
            for session in [stranger, reader, idle] {
                store.query(&read(session, 1, 300), None, &mut clients);
            }
            (0..20).for_each(|_| store.query(&read(reader, 301, 1), None, &mut clients));
            store.apply(Index(entry), &write(2), &mut clients);
            let mut answered = Vec::new();
            for (_, frame) in clients.take_frames() {
                queued += frame.len();
                answered.extend(
                    qlab_kernel::client::answers(&frame)
                        .map(|it| it.unwrap())
                        .map(|it| (it.session, it.first.0)),
                );
            }
            assert!(answered.ends_with(&[(reader, 301), (writer, 2)]), "entry {entry}: {answered:?}");
            assert!(queued < LIMIT);
        }
        clients.note_queues(|_| 0);
        assert!(clients.room(stranger, 64).is_some());
    }

    /// The leader repeats a read in some entries, and keeps the connections full. For each replica, requests take 40 entries longer, and
    /// answers 280.
    #[test]
    fn a_repeated_read_is_accepted_although_each_replica_gets_the_retries_at_other_entries() {
        let (session, link) = (SessionId(1), LinkId(1));
        let read = Batch::of(session, Sequence(1), &[&Command::Get { key: b"k" }.to_bytes()]);
        for gap in [1, 3, 7] {
            let mut arrivals = BTreeMap::new();
            for replica in 0..3 {
                let (mut clients, delay) = (Clients::new(true), 40 * u64::from(replica));
                clients.connect(link, 0);
                clients.queued.insert(link, CLIENT_QUEUE_BYTES / 2);
                for entry in 1_100..2_100 {
                    if entry % 200 == delay {
                        clients.set_routes(link, &read, Form::Values);
                    }
                    if entry % gap == 0
                        && let Some(answer) =
                            clients.room_for((session, Sequence(1)), Index(entry), 128 << 10)
                    {
                        answer.begin_values(session, Sequence(1), Index(entry));
                        answer.push_value(0, &[entry as u8; 128 << 10]);
                    }
                    arrivals.extend(
                        clients.take_frames().map(|(_, frame)| ((entry + 7 * delay, replica), frame)),
                    );
                }
            }
            assert!(
                arrivals.len() <= 3 * 5 * 9,
                "{} answers of three replicas to five retries",
                arrivals.len()
            );
            let (mut votes, mut agreed) = (qlab_parts::Votes::new(7, 3), Vec::new());
            votes.asked(&qlab_kernel::Request::Read(read.clone()));
            arrivals
                .iter()
                .for_each(|((_, from), frame)| votes.take(NodeId(*from), frame, &mut agreed).unwrap());
            assert_eq!(agreed.len(), 1, "a repetition in every {gap} entries");
        }
    }

    #[test]
    fn a_retry_of_taken_writes_is_recognised_once_unless_they_were_refused_or_the_leader_has_changed() {
        use qlab_driver::Clients as _;
        let write = |number| {
            let mut batch = BatchBuilder::new();
            batch.begin(SessionId(1), Sequence(number), Sequence(1));
            batch.push(1, |bytes| bytes.extend_from_slice(b"x"));
            batch.finish()
        };
        let recognised = |meanwhile: &dyn Fn(&mut Clients)| {
            let mut clients = Clients::new(false);
            assert!((1..=3).all(|number| !clients.set_routes(LinkId(1), &write(number), Form::Values)));
            meanwhile(&mut clients);
            [1, 9, 2, 3, 4, 3].map(|number| clients.set_routes(LinkId(2), &write(number), Form::Values))
        };
        assert_eq!(recognised(&|_| {}), [true, false, true, true, false, false]);
        let afresh = [false, false, false, false, false, true];
        assert_eq!(recognised(&|clients| clients.moved(None)), afresh);
        assert_eq!(recognised(&|clients| clients.refuse(Ticket(1), &write(2), Refusal::Busy)), afresh);
    }

    #[test]
    fn a_repeated_write_gets_its_outcome_if_it_is_executed_and_must_be_ordered_if_its_session_is_unknown() {
        let (mut store, mut clients, session) = (Service::<Kv>::default(), Clients::new(false), SessionId(1));
        let put = Command::Put { key: b"k", value: b"v" }.to_bytes();
        let both = Batch::of(session, Sequence(1), &[&put, &put]);
        clients.connect(LinkId(1), 0);
        clients.set_routes(LinkId(1), &both, Form::Values);
        assert!(!store.repeat_outcomes(&both, &mut clients));
        store.apply(Index(1), &opening(std::iter::once(session)), &mut NoClients);
        store.apply(Index(2), &Batch::of(session, Sequence(1), &[&put]), &mut NoClients);
        assert!(store.repeat_outcomes(&both, &mut clients));
        let (_, frame) = clients.take_frames().next().unwrap();
        let answers = qlab_kernel::client::answers(&frame).flatten().map(|it| (it.first.0, it.count));
        assert_eq!(Vec::from_iter(answers), [(1, 1)]);
    }

    #[test]
    fn a_session_whose_connection_has_ended_is_answered_over_the_newest_one_or_not_at_all() {
        for (answers_every_session, expected) in [(false, None), (true, Some(LinkId(3)))] {
            let (mut clients, session) = (Clients::new(answers_every_session), SessionId::owned(0, 7));
            (1..=3).for_each(|link| clients.connect(LinkId(link), 0));
            clients.set_routes(LinkId(1), &opening(std::iter::once(session)), Form::Values);
            clients.disconnect(LinkId(1));
            assert_eq!(clients.route(session), expected);
        }
    }
}
