//! etcd 3 over gRPC, for comparison.
//!
//! Every request is a stream of its own on one of a few HTTP/2 connections, as in etcd's own clients. If the load packs several
//! puts into one request, etcd gets them as one transaction.
//!
//! All connections lead to the leader, as those to the laboratory's own replicas do. Any other member would forward the requests.
//!
//! etcd executes a command each time it receives it, so writes without an answer are never sent again: their outcome is unknown. The
//! same holds for a write that etcd answers with an error, unless the error says that the request was not accepted. Errors that
//! leave the outcome open are counted in [`Errors`], and the command is given up after its timeout.

mod errors;
mod leader;
mod message;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use h2::client::SendRequest;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderValue, Uri, header};
use qlab_kernel::client::AnswerBuilder;
use qlab_kernel::{Batch, Burst, Index, NodeId, Outcome, Refusal, Request, Sequence, SessionId};
use qlab_machines::{Command, kv};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

pub use self::errors::Errors;
use self::leader::Leader;
use self::message::Method;
use super::links::{Connections, Links, Reach, Redial};
use crate::driver::Retry;
use crate::target::{Event, Target};

/// Flow-control window of a connection.
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Flow-control window of a stream: larger than any value.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Answers queued for each connection; beyond that, calls wait for room.
const ANSWERS_MAX: usize = 4096;
/// Reports queued for the driver; beyond that, connections stop reading.
const REPORTS_MAX: usize = 1024;
/// Most operations in one transaction: etcd's default limit.
const TRANSACTION_PUTS_MAX: usize = 128;
/// gRPC status for exhausted resources: etcd's queue, its disk, or the transport, which may report it after the request was
/// executed.
const RESOURCE_EXHAUSTED: &[u8] = b"8";
/// The message that goes with it if etcd did not accept the request.
const TOO_MANY_REQUESTS: &[u8] = b"etcdserver: too many requests";

/// Connections to the leader of an etcd cluster.
#[derive(Debug)]
pub struct Etcd {
    links: Links<Calls>,
}

impl Etcd {
    /// Starts `links` connections in the current runtime. `members` are the addresses of all members for clients.
    pub fn start(members: Vec<SocketAddr>, links: usize) -> io::Result<Self> {
        // The only place that a connection can dial is the leader, whichever member that is.
        Ok(Self { links: Links::start(Calls::new(members, links), 1, links, Redial::Same, Reach::Near)? })
    }

    /// The errors of its connections, also those that happen later.
    #[must_use]
    pub fn errors(&self) -> Errors {
        self.links.connections.errors.clone()
    }
}

impl Target for Etcd {
    fn retry(&self) -> Retry {
        Retry::ReadsOnly
    }

    fn links(&self) -> usize {
        self.links.len()
    }

    fn send(&mut self, link: usize, request: Request) {
        if let Some(sender) = &self.links.connections.connections[link].sender {
            let (Request::Write(batch) | Request::Read(batch)) = &request;
            sender.send(batch);
        }
    }

    fn redirect(&mut self, link: usize, _: Option<NodeId>) {
        self.links.redirect(link, None);
    }

    async fn receive(&mut self, events: &mut Vec<Event>) {
        self.links.receive(events).await;
    }
}

/// Connections to the leader, each with a task of its own. The tasks report through one bounded queue.
#[derive(Debug)]
struct Calls {
    leader: watch::Receiver<Leader>,
    /// A task for each member, which asks it whether it leads.
    _observers: Vec<AbortOnDrop>,
    /// By link.
    connections: Vec<Connection>,
    reports: mpsc::Receiver<Report>,
    reporting: mpsc::Sender<Report>,
    received: Vec<Report>,
    errors: Errors,
}

#[derive(Debug, Default)]
struct Connection {
    /// Number of dials so far. Reports from before the last one are dropped.
    generation: u64,
    sender: Option<Box<Sender>>,
    _task: Option<AbortOnDrop>,
}

#[derive(Debug)]
struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[derive(Debug)]
struct Report {
    link: usize,
    generation: u64,
    what: What,
}

#[derive(Debug)]
enum What {
    Up(Box<Sender>),
    Down,
    Frames(Vec<Bytes>),
}

impl Calls {
    fn new(members: Vec<SocketAddr>, links: usize) -> Self {
        let (reporting, reports) = mpsc::channel(REPORTS_MAX);
        let (publishing, leader) = watch::channel(Leader::default());
        let observe = |member| AbortOnDrop(tokio::spawn(leader::observe(member, publishing.clone())));
        Self {
            leader,
            _observers: members.into_iter().map(observe).collect(),
            connections: (0..links).map(|_| Connection::default()).collect(),
            reports,
            reporting,
            received: Vec::new(),
            errors: Errors::default(),
        }
    }
}

impl Connections for Calls {
    fn dial(&mut self, link: usize, _: usize) {
        let generation = self.connections[link].generation + 1;
        let (leader, reporting) = (self.leader.clone(), self.reporting.clone());
        let report = move |what| {
            let reporting = reporting.clone();
            // Sending fails only when the target has been dropped, which also ends this task.
            async move { _ = reporting.send(Report { link, generation, what }).await }
        };
        let errors = self.errors.clone();
        let task = tokio::spawn(async move {
            let Err(end) = serve(leader, errors.clone(), &report).await;
            errors.note_connection(end.to_string());
            report(What::Down).await;
        });
        self.connections[link] = Connection { generation, sender: None, _task: Some(AbortOnDrop(task)) };
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        while let Ok(report) = self.reports.try_recv() {
            self.received.push(report);
        }
        for Report { link, generation, what } in self.received.drain(..) {
            let connection = &mut self.connections[link];
            if connection.generation != generation {
                continue;
            }
            match what {
                What::Up(sender) => {
                    connection.sender = Some(sender);
                    events.push(Event::Up { link });
                }
                What::Down => {
                    connection.sender = None;
                    events.push(Event::Down { link });
                }
                What::Frames(frames) => {
                    events.extend(frames.into_iter().map(|frame| Event::Frame { link, frame }));
                }
            }
        }
    }

    fn time_to_deadline(&self) -> Duration {
        Duration::MAX
    }

    async fn ready(&mut self) {
        self.reports.recv_many(&mut self.received, REPORTS_MAX).await;
    }
}

/// The part of a connection that must be polled for the calls to proceed.
type Http = h2::client::Connection<TcpStream, Bytes>;

/// Why a connection failed or ended.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error(transparent)]
    Socket(#[from] std::io::Error),
    #[error(transparent)]
    Http(#[from] h2::Error),
    #[error("closed")]
    Closed,
    #[error("another member leads")]
    Deposed,
}

/// Connects to the leader, and reports answers until the connection ends or another member leads.
async fn serve<F: Future<Output = ()>>(
    mut leader: watch::Receiver<Leader>,
    errors: Errors,
    report: impl Fn(What) -> F,
) -> Result<Infallible, End> {
    let member = leader::successor(&mut leader, None).await?;
    let (http, connection) = connect(member).await?;
    let (answering, mut answers) = mpsc::channel(ANSWERS_MAX);
    let uris = Method::ALL.map(|method| uri(member, method.path()));
    report(What::Up(Box::new(Sender { http, uris, answering, errors }))).await;
    let mut connection = pin!(connection);
    let mut successor = pin!(leader::successor(&mut leader, Some(member)));
    loop {
        let mut frames = Vec::new();
        tokio::select! {
            biased;
            end = &mut connection => return Err(end.err().map_or(End::Closed, End::Http)),
            _ = &mut successor => return Err(End::Deposed),
            count = answers.recv_many(&mut frames, ANSWERS_MAX) => {
                if count == 0 {
                    return Err(End::Closed);
                }
                report(What::Frames(frames)).await;
            }
        }
    }
}

async fn connect(member: SocketAddr) -> Result<(SendRequest<Bytes>, Http), End> {
    let socket = TcpStream::connect(member).await?;
    socket.set_nodelay(true)?;
    let connection = h2::client::Builder::new()
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .initial_window_size(STREAM_WINDOW_BYTES)
        .enable_push(false)
        .handshake(socket);
    Ok(connection.await?)
}

fn uri(address: SocketAddr, path: &'static str) -> Uri {
    let mut parts = http::uri::Parts::default();
    parts.scheme = Some(Scheme::HTTP);
    parts.authority =
        Some(Authority::try_from(address.to_string()).expect("a socket address is an authority"));
    parts.path_and_query = Some(PathAndQuery::from_static(path));
    Uri::from_parts(parts).expect("scheme, authority and path are set")
}

#[derive(Debug)]
struct Sender {
    http: SendRequest<Bytes>,
    /// One URI for each method.
    uris: [Uri; 3],
    answering: mpsc::Sender<Bytes>,
    errors: Errors,
}

impl Sender {
    fn send(&self, batch: &Batch) {
        for burst in batch.bursts() {
            if burst.opens_session() {
                // etcd has no sessions to open.
                self.answer_at_once(&burst, Sequence::ZERO, Outcome::of(Outcome::OPENED));
            }
            let mut puts = Puts::default();
            for (number, bytes) in burst.commands() {
                let Ok(Command::Put { key, value }) = Command::parse(bytes) else {
                    self.put(&burst, &mut puts);
                    self.call(&burst, number, bytes);
                    continue;
                };
                if !puts.takes(key) {
                    self.put(&burst, &mut puts);
                }
                puts.first.get_or_insert(number);
                puts.pairs.insert(key, value);
            }
            self.put(&burst, &mut puts);
        }
    }

    /// Sends what was gathered: one put as such, several as one transaction.
    fn put(&self, burst: &Burst<'_>, puts: &mut Puts<'_>) {
        let Puts { first: Some(number), pairs } = std::mem::take(puts) else { return };
        let (method, message) = match pairs.iter().next() {
            Some((key, value)) if pairs.len() == 1 => {
                message::encode(&Command::Put { key, value }).expect("etcd has puts")
            }
            _ => (Method::Txn, message::encode_puts(pairs.iter().map(|(key, value)| (*key, *value)))),
        };
        self.start(Call { session: burst.session, number, method, puts: pairs.len() }, message);
    }

    fn call(&self, burst: &Burst<'_>, number: Sequence, bytes: &[u8]) {
        let Some((method, message)) = Command::parse(bytes).ok().and_then(|c| message::encode(&c)) else {
            return self.answer_at_once(burst, number, Outcome::of(Outcome::MALFORMED));
        };
        self.start(Call { session: burst.session, number, method, puts: 0 }, message);
    }

    fn start(&self, call: Call, message: Bytes) {
        let (http, uri) = (self.http.clone(), self.uris[call.method as usize].clone());
        let (answering, errors) = (self.answering.clone(), self.errors.clone());
        tokio::spawn(async move {
            match exchange(http, uri, message).await {
                Ok(reply) => match call.answer(&reply) {
                    // Sending fails only if the connection has been given up.
                    Some(answer) => _ = answering.send(answer).await,
                    None => errors.note_answer(reply.error()),
                },
                Err(error) => tracing::debug!(%error, "call failed"),
            }
        });
    }

    fn answer_at_once(&self, burst: &Burst<'_>, number: Sequence, outcome: Outcome) {
        let (frame, answering) = (written(burst.session, number, outcome, 1), self.answering.clone());
        tokio::spawn(async move { answering.send(frame).await });
    }
}

/// Puts with consecutive numbers. etcd's transactions may put a key only once.
#[derive(Default)]
struct Puts<'a> {
    first: Option<Sequence>,
    pairs: BTreeMap<&'a [u8], &'a [u8]>,
}

impl Puts<'_> {
    fn takes(&self, key: &[u8]) -> bool {
        self.pairs.len() < TRANSACTION_PUTS_MAX && !self.pairs.contains_key(key)
    }
}

/// The result of a call.
struct Reply {
    status: Bytes,
    /// etcd's message about the status.
    reason: Bytes,
    message: BytesMut,
}

impl Reply {
    /// What is wrong with a reply that gives no answer.
    fn error(&self) -> String {
        let [status, reason] = [&self.status, &self.reason].map(|text| String::from_utf8_lossy(text));
        if reason.is_empty() {
            format!("a reply with status {status} that cannot be read")
        } else {
            reason.into_owned()
        }
    }
}

async fn exchange(http: SendRequest<Bytes>, uri: Uri, message: Bytes) -> Result<Reply, h2::Error> {
    let mut http = http.ready().await?;
    let mut request = http::Request::new(());
    *request.method_mut() = http::Method::POST;
    *request.uri_mut() = uri;
    let headers = request.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    let (response, mut stream) = http.send_request(request, false)?;
    stream.send_data(message, true)?;
    let (head, mut body) = response.await?.into_parts();
    let mut message = BytesMut::new();
    while let Some(piece) = body.data().await.transpose()? {
        body.flow_control().release_capacity(piece.len())?;
        message.extend_from_slice(&piece);
    }
    // An error reply without a body has its status in its headers.
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    let trailer = |name| trailers.get(name).map_or_else(Bytes::new, |s| Bytes::copy_from_slice(s.as_bytes()));
    Ok(Reply { status: trailer("grpc-status"), reason: trailer("grpc-message"), message })
}

/// The commands that a call carries.
#[derive(Clone, Copy)]
struct Call {
    session: SessionId,
    /// Number of the first command.
    number: Sequence,
    method: Method,
    /// Number of puts; 0 for a single command of another kind.
    puts: usize,
}

impl Call {
    /// The answer as a replica would have given it; `None` if the reply leaves the outcome open.
    fn answer(self, reply: &Reply) -> Option<Bytes> {
        match &reply.status[..] {
            b"0" if self.puts > 0 => Some(self.wrote(kv::STORED)),
            b"0" => match self.method {
                Method::Put => None,
                Method::Txn => {
                    let swapped = message::succeeded(&reply.message)?;
                    Some(self.wrote(if swapped { kv::SWAPPED } else { kv::MISMATCH }))
                }
                Method::Range => Some(self.found(message::range_response(&reply.message)?)),
            },
            RESOURCE_EXHAUSTED if reply.reason == TOO_MANY_REQUESTS => Some(self.refused()),
            _ => None,
        }
    }

    fn wrote(self, status: u8) -> Bytes {
        written(self.session, self.number, Outcome::of(status), self.puts.max(1))
    }

    fn found(self, value: Option<&[u8]>) -> Bytes {
        let mut answers = AnswerBuilder::new();
        answers.begin_values(self.session, self.number, Index::ZERO);
        answers.push_value(if value.is_some() { kv::FOUND } else { kv::ABSENT }, value.unwrap_or_default());
        answers.finish()
    }

    fn refused(self) -> Bytes {
        let batch = Batch::of(self.session, self.number, &vec![&[][..]; self.puts.max(1)]);
        let mut answers = AnswerBuilder::new();
        batch.bursts().for_each(|burst| answers.refuse(&burst, Refusal::Busy));
        answers.finish()
    }
}

/// The same outcome for `count` commands from `number` on.
fn written(session: SessionId, number: Sequence, outcome: Outcome, count: usize) -> Bytes {
    let mut answers = AnswerBuilder::new();
    answers.begin_written(session, number, Index::ZERO);
    (0..count).for_each(|_| answers.push_outcome(outcome));
    answers.finish()
}

#[cfg(test)]
mod tests {
    use qlab_kernel::client::{AnswerBody, answers};

    use super::*;

    fn answer_to_a_put(status: &'static str, reason: &'static str) -> Option<Bytes> {
        let call = Call { session: SessionId(2), number: Sequence(1), method: Method::Put, puts: 1 };
        let (status, reason) = (Bytes::from(status), Bytes::from(reason));
        call.answer(&Reply { status, reason, message: BytesMut::new() })
    }

    #[test]
    fn only_a_full_queue_proves_that_a_request_had_no_effect() {
        let frame = answer_to_a_put("8", "etcdserver: too many requests").unwrap();
        let answer = answers(&frame).next().unwrap().unwrap();
        assert!(matches!(answer.body, AnswerBody::Refused(Refusal::Busy)));
        assert_eq!((answer.session, answer.first), (SessionId(2), Sequence(1)));
        for (status, reason) in [
            ("8", "etcdserver: mvcc: database space exceeded"),
            ("8", "grpc: received message larger than max"),
            ("8", ""),
            ("14", "etcdserver: too many requests"),
            ("14", "etcdserver: request timed out"),
        ] {
            assert!(answer_to_a_put(status, reason).is_none(), "{status} {reason}");
        }
    }
}
