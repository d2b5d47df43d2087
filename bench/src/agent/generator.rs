//! A load generator on this host machine: one thread with a runtime of its own.

pub(crate) mod booking;
pub(crate) mod loops;

use std::net::{Ipv4Addr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use anyhow::{Context, anyhow};
use qlab_host::process::CLIENT_QUEUE_BYTES;
use qlab_kernel::{NodeId, Request};
use qlab_loadgen::offer::{self, Connections, Prover};
use qlab_loadgen::run::{Moment, Outcome, RunError, Spec, Taken, Turns};
use qlab_loadgen::targets::Reach;
use qlab_loadgen::targets::quic::Quic;
use qlab_loadgen::targets::typed::{Errors, Typed};
use qlab_loadgen::targets::voting::Voting;
use qlab_node::keys::Credentials;
use qlab_os::model;
use qlab_probes::sampler::{Sampler, Stack};
use qlab_products::client::let_close;
use qlab_products::contact;
use qlab_products::guard::{Allowance, Guard};
use qlab_transport::{
    ClientEndpoint, CongestionMeter, Fingerprint, Identity, LinkControl, Options, ReplicaEntry, Roster,
    RosterError, Socket, Tuning,
};
use qlab_workloads::packed;
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use self::booking::Booking;
use self::loops::LoopId;
use super::Report;
use super::barrier::Endpoint;
use crate::common::interrupt::Interrupt;
use crate::common::ports;
use crate::plan::{Failover, Placement};
use crate::workloads::program::Clients;

/// Largest values with which Byzantine replicas may withhold answers. Of larger ones they could not keep all that are in flight.
const WITHHELD_VALUE_BYTES_MAX: u32 = 1000;

type Observe<'a> = &'a mut dyn FnMut(Moment, u64);
type Stop<'a> = Pin<&'a mut dyn Future<Output = ()>>;

/// The profile of a load, or why it has failed. The history still counts then.
pub type LoadStacks = Result<Vec<Stack>, String>;

/// The work of one load generator.
#[derive(Clone, Serialize, Deserialize)]
pub struct Load {
    /// The cluster.
    pub target: Target,
    /// Connections to each of its groups.
    pub connections: usize,
    /// Those of the generators before it.
    pub(crate) earlier_connections: usize,
    /// The load.
    pub spec: Spec,
    /// The closed loop that it shares with the other generators, if they divide the keys.
    pub(crate) shared_loop: Option<LoopId>,
    /// How its clients notice a failure.
    pub(crate) failover: Failover,
    /// Whether it is offered in turns.
    pub(crate) has_turns: bool,
    /// Whether `perf` samples it during the window.
    pub(crate) is_profiled: bool,
}

/// How a load generator reaches a cluster.
#[derive(Clone, Serialize, Deserialize)]
pub enum Target {
    /// The laboratory's own replicas.
    Fleet(Box<Contact>),
    /// A system from outside.
    Outside(Box<contact::Contact>),
    /// A program whose requests go through the clients of its check. These exist in one process only.
    #[serde(skip)]
    Program(Box<contact::Contact>, Arc<Clients>),
    /// A product that already runs.
    Running {
        /// How it is reached.
        contact: Box<contact::Contact>,
        /// What each load generator may do to it.
        allowance: Allowance,
        /// Further writes for the generator that writes every key before the load.
        preload_writes: u64,
    },
}

/// What a client must know of a cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct Contact {
    /// At least one.
    pub groups: Vec<GroupContact>,
    /// The client's secret key, as PEM.
    pub client: String,
    /// The places of replicas and clients; `None` if everything is at one place.
    pub placement: Option<Placement>,
    /// The largest datagram; `None` for all that the path carries.
    pub datagram_bytes: Option<u16>,
    /// The congestion controller and the windows of its connections.
    pub tuning: Tuning,
}

/// What a client must know of one group.
#[derive(Clone, Serialize, Deserialize)]
pub struct GroupContact {
    /// Its name.
    pub cluster: String,
    /// By the numbers of the replicas: the one that each has in the protocol, its key and its address.
    pub replicas: Vec<(u16, Fingerprint, SocketAddr)>,
    /// Further credentials, for systems in which no replica is trusted alone.
    pub credentials: Option<Credentials>,
}

impl GroupContact {
    /// Its members and the client.
    pub fn roster(&self, client: &Identity) -> Result<Roster, RosterError> {
        let entries = self.replicas.iter().map(|(member, fingerprint, address)| ReplicaEntry {
            node: NodeId(*member),
            fingerprint: *fingerprint,
            address: *address,
        });
        Roster::new(self.cluster.clone(), entries.collect(), vec![client.fingerprint()])
    }
}

impl Contact {
    /// A socket from which a client reaches the replicas.
    pub fn open_socket(&self) -> anyhow::Result<Socket> {
        let is_here = self.groups[0].replicas.iter().all(|(.., address)| address.ip().is_loopback());
        let address = if is_here { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
        let bind = |port| {
            Socket::bind((address, port).into())
                .map(|it| (it.local_address().port(), it))
                .map(|(port, it)| (it, port))
        };
        let suits = |port| self.placement.as_ref().is_none_or(|placement| placement.is_own_port(port));
        let mut socket = ports::open(bind, suits).context("cannot open the client's socket")?;
        self.datagram_bytes.into_iter().for_each(|bytes| socket.limit_datagrams(bytes));
        socket.tune(self.tuning);
        Ok(socket)
    }

    /// The members of each group in the order in which clients try them. Clients with a site connect to the nearest one, unless another one
    /// leads. Others begin at another replica for each group, and continue where the `earlier` connections of other generators end.
    fn reach(&self, earlier: usize) -> (Vec<Vec<NodeId>>, Reach) {
        let in_order = |(number, GroupContact { replicas, .. }): (usize, &GroupContact)| {
            let in_turn =
                || (earlier + number..).take(replicas.len()).map(|node| node % replicas.len()).collect();
            let nodes: Vec<usize> = self.placement.as_ref().map_or_else(in_turn, Placement::by_distance);
            nodes.into_iter().map(|node| NodeId(replicas[node].0)).collect()
        };
        let reach = self.placement.as_ref().map_or(Reach::Near, |it| Reach::Distant(it.longest_round_trip()));
        (self.groups.iter().enumerate().map(in_order).collect(), reach)
    }

    /// The link of the clients, on which datagrams take half a round trip to each replica. A model has the distances itself.
    fn emulated_link(&self, seed: u64) -> Option<LinkControl> {
        let placement = self.placement.as_ref().filter(|it| it.is_emulated() && !model::is_active())?;
        let link = LinkControl::new(seed);
        let distances = self.groups.iter().flat_map(|group| group.replicas.iter().enumerate());
        let distances = distances.map(|(node, (.., address))| (*address, placement.from_clients(node) / 2));
        link.set_distances(distances.collect(), Duration::ZERO);
        Some(link)
    }
}

impl Load {
    /// Offers the load, and returns when it has ended. `observe` is called at each moment with the monotonic time. There are no
    /// stacks unless it is profiled.
    pub fn offer(
        &self,
        turns: Turns,
        observe: Observe<'_>,
        stop: Stop<'_>,
    ) -> anyhow::Result<(Outcome, LoadStacks)> {
        if !self.is_profiled {
            return Ok((self.offer_to_target(turns, observe, stop)?, Ok(Vec::new())));
        }
        let mut sampler = Sampler::of_this_thread(self.spec.measure, self.spec.share.of)?;
        let observe = &mut |moment, now_ns| {
            match moment {
                Moment::MeasureStart => sampler.begin(),
                Moment::MeasureEnd => sampler.end(),
                _ => {}
            }
            observe(moment, now_ns);
        };
        let outcome = self.offer_to_target(turns, observe, stop)?;
        let stacks = sampler.stacks().map(|it| it.into_values().flatten().collect());
        Ok((outcome, stacks.map_err(|error| format!("{error:#}"))))
    }

    fn offer_to_target(&self, turns: Turns, observe: Observe<'_>, stop: Stop<'_>) -> anyhow::Result<Outcome> {
        let turns = self.has_turns.then_some(turns);
        let spec = &Spec { shared_loop: self.shared_loop.map(LoopId::join), ..self.spec.clone() };
        match &self.target {
            Target::Fleet(contact) => self.offer_fleet(spec, turns, contact, observe, stop),
            Target::Outside(contact) | Target::Program(contact, _) => {
                self.offer_outside(spec, turns, contact, None, observe, stop)
            }
            Target::Running { contact, allowance, preload_writes } => {
                let writes_max =
                    allowance.writes_max.saturating_add(if self.spec.preload { *preload_writes } else { 0 });
                let product =
                    qlab_products::find_product(&contact.system).context("the system is no product")?;
                let guard =
                    Guard::new(&contact.system, product, Allowance { writes_max, ..allowance.clone() });
                self.offer_guarded(spec, turns, contact, &guard, observe, stop)
            }
        }
    }

    /// Also records for how long congestion windows were full, in the window or in each turn.
    fn offer_fleet(
        &self,
        spec: &Spec,
        turns: Option<Turns>,
        contact: &Contact,
        observe: Observe<'_>,
        stop: Stop<'_>,
    ) -> anyhow::Result<Outcome> {
        let runtime = (!model::is_active()).then(offer::runtime).transpose()?;
        let _entered = runtime.as_ref().map(Runtime::enter);
        let socket = contact.open_socket()?;
        let meter = socket.congestion_meter();
        let turns = turns.map(|turns| metered(turns, meter.clone()));
        let (mut before_ns, mut congested_ns) = (0, 0);
        let observe = &mut |moment, now_ns| {
            match moment {
                Moment::MeasureStart => before_ns = meter.total_ns(),
                Moment::MeasureEnd => congested_ns = meter.total_ns() - before_ns,
                _ => {}
            }
            observe(moment, now_ns);
        };
        let mut outcome =
            offer::offer(runtime.as_ref(), self.connect(contact, socket)?, spec, turns, observe, stop)?;
        outcome.recorder.set_congested_ns(congested_ns);
        Ok(outcome)
    }

    /// Fails if the guard ends the load.
    fn offer_guarded(
        &self,
        spec: &Spec,
        turns: Option<Turns>,
        contact: &contact::Contact,
        guard: &Arc<Guard>,
        observe: Observe<'_>,
        stop: Stop<'_>,
    ) -> anyhow::Result<Outcome> {
        let observe = &mut |moment, now_ns| {
            match moment {
                Moment::Connected => guard.set_sweeping(self.spec.preload),
                Moment::Preloaded => guard.set_sweeping(false),
                Moment::Drained => guard.set_sweeping(true),
                _ => {}
            }
            observe(moment, now_ns);
        };
        let stop = async {
            tokio::select! {
                () = stop => {}
                () = guard.ended() => {}
            }
        };
        let outcome = self.offer_outside(spec, turns, contact, Some(guard.clone()), observe, pin!(stop));
        guard.reason().map_or(outcome, |reason| Err(reason.into()))
    }

    fn offer_outside(
        &self,
        spec: &Spec,
        turns: Option<Turns>,
        contact: &contact::Contact,
        guard: Option<Arc<Guard>>,
        observe: Observe<'_>,
        stop: Stop<'_>,
    ) -> anyhow::Result<Outcome> {
        let (system, runtime) = (&contact.system, &offer::runtime()?);
        let _entered = runtime.enter();
        let outsider =
            qlab_products::find(system).with_context(|| format!("{system} is no system from outside"))?;
        let connector =
            if let Target::Program(_, clients) = &self.target { Some(clients.clone() as _) } else { None };
        let typed = Typed::start(outsider, contact.clone(), self.connections, guard, connector);
        let errors = typed.errors();
        let outcome = offer::offer(Some(runtime), Connections::Typed(typed), spec, turns, observe, stop);
        let_close(runtime);
        outcome.map_err(|error| explained(error, system, &errors))
    }

    fn connect(&self, contact: &Contact, socket: Socket) -> anyhow::Result<Connections> {
        let identity = Identity::from_pem(contact.client.as_bytes())?;
        let rosters = contact.groups.iter().map(|group| group.roster(&identity));
        let mut rosters = rosters.collect::<Result<Vec<_>, _>>()?.into_iter();
        let link = contact.emulated_link(self.spec.seed);
        let options = Options { client_queue_bytes_max: CLIENT_QUEUE_BYTES, link, ..Options::default() };
        let first = rosters.next().context("the cluster has no group")?;
        let mut endpoint = ClientEndpoint::start(socket, identity, first, options)?;
        rosters.for_each(|roster| endpoint.add_group(roster));
        let (nodes, reach) = contact.reach(self.earlier_connections);
        let of_group = |group: &GroupContact| {
            let credentials = group.credentials.as_ref()?;
            let prover = credentials.prover();
            Some((credentials.votes(), Box::new(move |request: &Request| prover.prove(request)) as Prover))
        };
        Ok(match contact.groups.iter().map(of_group).collect() {
            None => {
                let has_standby = self.failover.has_standby;
                let mut quic = Quic::start(endpoint, nodes, self.connections, reach, has_standby)?;
                if self.failover.has_keepalive {
                    quic.keep_alive();
                }
                if self.failover.returns_home {
                    quic.return_home();
                }
                Connections::Quic(quic)
            }
            Some(of_groups) => {
                let mut voting = Voting::start(endpoint, of_groups, self.connections, reach)?;
                if self.failover.has_keepalive {
                    voting.keep_alive();
                }
                if let Some(credentials) = &contact.groups[0].credentials {
                    voting.send_parcels(credentials.parcel_limits());
                }
                // Among distant replicas, the first answers come from other ones as the leader changes.
                if reach == Reach::Near && self.spec.values.largest() <= WITHHELD_VALUE_BYTES_MAX {
                    voting.choose_responders();
                }
                Connections::Voting(voting)
            }
        })
    }
}

/// Gives each turn the time of full congestion windows since the turn before it.
fn metered(Turns { offers, mut report }: Turns, meter: CongestionMeter) -> Turns {
    let mut before_ns = 0;
    let report = move |mut taken: Taken| {
        let total_ns = meter.total_ns();
        taken.recorder.set_congested_ns(total_ns - before_ns);
        before_ns = total_ns;
        report(taken);
    };
    Turns { offers, report: Box::new(report) }
}

/// The failure of a run, with the error of a system from outside that has caused it.
fn explained(error: RunError, system: &str, errors: &Errors) -> anyhow::Error {
    match (&error, errors.of_last_connection(), errors.answers().keys().next()) {
        (RunError::NotReady { .. }, Some(reason), _) => {
            anyhow!("not all connections to {system} could be opened: {reason}")
        }
        (RunError::Preload { .. }, _, Some(reason)) => {
            anyhow!(
                "not all keys could be written before the load: {system} answered with the error {reason:?}"
            )
        }
        _ => error.into(),
    }
}

/// A load generator that works for the laboratory on another host machine. Dropping it stops the load.
pub struct Generator {
    begin: watch::Sender<Option<u64>>,
    settled: watch::Sender<bool>,
    turns: Option<Sender<Booking>>,
    stop: Interrupt,
}

/// Why a load on another host machine has no results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum LoadFailure {
    /// It was stopped before it began, which may follow from the failure of another one.
    Stopped,
    /// The error message.
    Error(String),
}

impl Generator {
    /// Starts a load. A load that several generators share waits for [`begin`](Self::begin).
    pub(super) fn start(mut load: Load, endpoint: Arc<Endpoint>, reports: Sender<Report>) -> Self {
        let (begin, start) = watch::channel(None);
        load.spec.start = (load.spec.share.of > 1).then_some(start);
        let (settled, is_settled) = watch::channel(false);
        load.spec.settled = Some(is_settled);
        let stop = Interrupt::default();
        let stopped = stop.clone();
        let (of_turns, of_failure) = (reports.clone(), reports.clone());
        let report = move |taken| _ = of_turns.send(Report::Took(Box::new(taken)));
        let fail = move |error| {
            _ = of_failure.send(Report::Lost { host: String::new(), reason: format!("{error:#}") })
        };
        let (bookings, turns) = booking::follow(endpoint, stop.clone(), report, fail);
        std::thread::spawn(move || {
            qlab_os::thread::rename("load");
            let observe = &mut |moment, now_ns| _ = reports.send(Report::Moment { moment, now_ns });
            let offer = || {
                let (outcome, stacks) = load.offer(turns, observe, pin!(stopped.requested()))?;
                let _ = reports.send(Report::LoadStacks(stacks));
                Ok(outcome)
            };
            let mut outcome =
                catch_unwind(AssertUnwindSafe(offer)).unwrap_or_else(|_| Err(anyhow!("it panicked")));
            let mut parts = 0;
            let mut send = |part| {
                parts += 1;
                let _ = reports.send(part);
            };
            if let Ok(outcome) = &mut outcome {
                packed::pack(std::mem::take(&mut outcome.history), &mut |it| send(Report::Operations(it)));
                if let Some(sightings) = outcome.sightings.take() {
                    send(Report::Sightings(packed::pack_sightings(&sightings)));
                }
            }
            let outcome = outcome.map(Box::new).map_err(|error| match error.downcast_ref() {
                Some(qlab_loadgen::run::RunError::Stopped) => LoadFailure::Stopped,
                _ => LoadFailure::Error(format!("{error:#}")),
            });
            let _ = reports.send(Report::LoadEnded { outcome, parts });
        });
        Self { begin, settled, turns: Some(bookings), stop }
    }

    /// Says when the load begins, by the clock of this host machine.
    pub fn begin(&self, at_ns: u64) {
        let _ = self.begin.send(Some(at_ns));
    }

    /// Queues a turn.
    pub fn book(&self, booking: Booking) {
        self.turns.iter().for_each(|turns| _ = turns.send(booking));
    }

    /// Says that no further turn follows.
    pub fn end_turns(&mut self) {
        self.turns = None;
    }

    /// Says that the replicas have converged.
    pub fn settle(&self) {
        let _ = self.settled.send(true);
    }
}

impl Drop for Generator {
    fn drop(&mut self) {
        self.stop.request();
    }
}
