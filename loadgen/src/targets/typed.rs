//! The adapter from any [client](qlab_products::client::Client) to the load generator.
//!
//! Each connection has a task, which turns the commands of requests into calls, and their results into the frames that a replica would have
//! sent. A system from outside executes a write each time it receives it, so writes without an answer are never sent again.

mod calls;
mod errors;
mod leader;

use std::convert::Infallible;
use std::fmt::Debug;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use qlab_kernel::{NodeId, Request};
use qlab_products::Outsider;
use qlab_products::client::{Client, Failure, Pending, Read, in_time};
use qlab_products::contact::Contact;
use qlab_products::guard::Guard;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use self::calls::Calls;
pub use self::errors::Errors;
use self::leader::LeaderWatch;
use crate::driver::Retry;
use crate::target::{Event, Target};

/// Longest time for opening a connection, with its handshakes and the check of a password.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(4);
/// Pause before the next attempt.
const RECONNECT_PAUSE: Duration = Duration::from_millis(20);

/// Connections to a system from outside. Its queues need no bounds, because the driver's windows limit what is outstanding.
#[derive(Debug)]
pub struct Typed {
    shared: Arc<Shared>,
    links: Vec<Link>,
    reports: UnboundedReceiver<Report>,
    /// Dropping them ends all connections.
    tasks: JoinSet<()>,
}

/// Opens connections in place of a system's own client.
pub trait Connector: Debug + Send + Sync + RefUnwindSafe {
    /// Opens one.
    fn connect(self: Arc<Self>, contact: Arc<Contact>) -> Pending<Arc<dyn Client>>;
}

#[derive(Debug)]
struct Shared {
    connector: Option<Arc<dyn Connector>>,
    outsider: &'static Outsider,
    contact: Arc<Contact>,
    guard: Option<Arc<Guard>>,
    leader: LeaderWatch,
    errors: Errors,
    last_reads: LastReads,
    reports: UnboundedSender<Report>,
}

#[derive(Debug)]
struct Link {
    /// Number of its redirects. Reports from before the last one are dropped.
    generation: usize,
    /// Takes the requests while the connection is up.
    requests: Option<UnboundedSender<Request>>,
    task: AbortHandle,
}

#[derive(Debug)]
struct Report {
    link: usize,
    generation: usize,
    what: What,
}

#[derive(Debug)]
enum What {
    Up(UnboundedSender<Request>),
    Down,
    Frame(bytes::Bytes),
}

/// Switches to the reads that follow a load. Clones share the switch.
#[derive(Clone, Debug, Default)]
pub struct LastReads(Arc<AtomicBool>);

impl LastReads {
    /// All further reads are [`Read::Latest`].
    pub fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn read(&self) -> Read {
        if self.0.load(Ordering::Relaxed) { Read::Latest } else { Read::Usual }
    }
}

impl Typed {
    /// Starts `links` connections in the current runtime. A `guard` protects a cluster that already runs, and a `connector` replaces the
    /// system's own client.
    ///
    /// # Panics
    /// If there is no endpoint.
    #[must_use]
    pub fn start(
        outsider: &'static Outsider,
        contact: Contact,
        links: usize,
        guard: Option<Arc<Guard>>,
        connector: Option<Arc<dyn Connector>>,
    ) -> Self {
        assert!(!contact.endpoints.is_empty(), "connections to no member");
        let (contact, mut tasks, (sender, reports)) =
            (Arc::new(contact), JoinSet::new(), mpsc::unbounded_channel());
        let shared = Arc::new(Shared {
            leader: LeaderWatch::start(outsider, &contact, &mut tasks),
            outsider,
            contact,
            guard,
            connector,
            errors: Errors::default(),
            last_reads: LastReads::default(),
            reports: sender,
        });
        let links = (0..links).map(|link| Link::start(&shared, link, 0, &mut tasks)).collect();
        Self { shared, links, reports, tasks }
    }

    /// The errors of its connections, also those that happen later.
    #[must_use]
    pub fn errors(&self) -> Errors {
        self.shared.errors.clone()
    }

    /// The switch to the reads that follow the load.
    #[must_use]
    pub fn last_reads(&self) -> LastReads {
        self.shared.last_reads.clone()
    }

    /// The event for the driver, unless the connection was given up before.
    fn event(&mut self, Report { link, generation, what }: Report) -> Option<Event> {
        let requests = &mut self.links.get_mut(link).filter(|link| link.generation == generation)?.requests;
        match what {
            What::Up(sender) => {
                *requests = Some(sender);
                Some(Event::Up { link })
            }
            What::Down => requests.take().map(|_| Event::Down { link }),
            What::Frame(frame) => Some(Event::Frame { link, frame }),
        }
    }
}

impl Target for Typed {
    fn retry(&self) -> Retry {
        Retry::ReadsOnly
    }

    fn sweep_outstanding_max(&self) -> u32 {
        self.shared.guard.as_ref().map_or(u32::MAX, |guard| guard.sweep_outstanding_max())
    }

    fn links(&self) -> usize {
        self.links.len()
    }

    fn send(&mut self, link: usize, request: Request) {
        if let Some(requests) = &self.links[link].requests {
            let _ = requests.send(request);
        }
    }

    fn redirect(&mut self, link: usize, _: Option<NodeId>) {
        self.links[link].task.abort();
        while self.tasks.try_join_next().is_some() {}
        self.links[link] = Link::start(&self.shared, link, self.links[link].generation + 1, &mut self.tasks);
    }

    async fn receive(&mut self, events: &mut Vec<Event>) {
        let before = events.len();
        while events.len() == before {
            let mut next = self.reports.recv().await;
            while let Some(report) = next {
                events.extend(self.event(report));
                next = self.reports.try_recv().ok();
            }
        }
    }
}

impl Link {
    /// Keeps a connection up. Each attempt goes to the leader if one is known, and otherwise to the next endpoint.
    fn start(shared: &Arc<Shared>, link: usize, generation: usize, tasks: &mut JoinSet<()>) -> Self {
        let shared = shared.clone();
        let task = tasks.spawn(async move {
            let report = |what| _ = shared.reports.send(Report { link, generation, what });
            for turn in shared.contact.nearest.unwrap_or(link) + generation.. {
                let member = shared.leader.member().await.unwrap_or(turn % shared.contact.endpoints.len());
                let failure = tokio::select! {
                    Err(failure) = shared.connect_and_serve(member, report) => failure,
                    () = shared.leader.is_other_than(member) => Failure::Unknown("another member leads".into()),
                };
                shared.errors.note_connection(format!("{}: {failure}", shared.contact.endpoints[member]));
                report(What::Down);
                sleep(RECONNECT_PAUSE).await;
            }
        });
        Self { generation, requests: None, task }
    }
}

impl Shared {
    /// Reports answers until the connection ends.
    async fn connect_and_serve(&self, member: usize, report: impl Fn(What)) -> Result<Infallible, Failure> {
        let connecting = match self.connector.clone() {
            Some(connector) => connector.connect(self.contact.clone()),
            None => (self.outsider.connect)(self.contact.clone(), member),
        };
        let connecting = match self.guard.clone() {
            Some(guard) => guard.around(&self.contact, member, connecting),
            None => connecting,
        };
        let client = in_time(CONNECT_TIME_MAX, connecting).await?;
        let (sender, mut requests) = mpsc::unbounded_channel();
        report(What::Up(sender));
        let mut calls = Calls::new(client.clone(), self.errors.clone());
        let mut together = Vec::new();
        let mut ended = std::pin::pin!(client.lifetime().ended());
        loop {
            tokio::select! {
                biased;
                failure = &mut ended => return Err(failure),
                frame = calls.answers() => report(What::Frame(frame)),
                1.. = requests.recv_many(&mut together, usize::MAX) => {
                    calls.start(&together, self.last_reads.read());
                    together.clear();
                }
            }
        }
    }
}
