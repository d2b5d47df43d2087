//! A replica process from start to end.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use qlab_driver::Replica;
use qlab_journal::{
    Disk, Durability, FileDisk, Journal, JournalOptions, JournalThread, MemoryDisk, ModelledDisk, Pressure,
    VolatileDisk,
};
use qlab_kernel::limits::{BURST_INPUTS_MAX, SESSIONS_CEILING};
use qlab_kernel::{Lsn, NodeId, Protocol};
use qlab_machines::{Application, MachineKind};
use qlab_os::model::{self, Work, disk::Emulator};
use qlab_transport::{Endpoint, Identity, LinkControl, Options, ReplicaEntry, Roster, Socket};

use crate::back_pressure::BackPressure;
pub use crate::clients::CLIENT_QUEUE_BYTES;
use crate::clients::Clients;
use crate::config::{Config, Distances};
use crate::control::{Order, Report, Status, report};
use crate::core_clock::CoreClock;
use crate::disk::AnyDisk;
use crate::host::{self, Host};
use crate::hosted::{Hosted, Typed};
use crate::observed::Observations;
use crate::paths::Paths;
use crate::records::decode;
use crate::tamper::Tamper;
use crate::trace::{JournalTrace, Tracer};
use crate::usage::Memory;
use crate::waits::Waits;
use crate::waker::Waker;
use crate::{clock, earlier};

/// Connections of clients: one for each session, and as many whose end the replica has not noticed yet.
const CLIENTS_MAX: usize = 2 * SESSIONS_CEILING;

/// Reads a replica's configuration, and passes it to `serve`. An error is also reported on standard output.
pub fn run(config: &Path, serve: impl FnOnce(&Config) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let outcome = read(config).and_then(|config| serve(&config));
    if let Err(error) = &outcome {
        report(&Report::Failed { reason: format!("{error:#}") });
    }
    outcome
}

fn read(path: &Path) -> anyhow::Result<Config> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let config: Config = serde_json::from_str(&text).with_context(|| format!("in {}", path.display()))?;
    ensure!(
        (1..=SESSIONS_CEILING).contains(&config.sizing.sessions),
        "in {}: sizing.sessions must be 1 to {SESSIONS_CEILING}",
        path.display()
    );
    Ok(config)
}

/// Runs a replica until it is ordered to stop or its standard input closes. Lines of standard input that `takes` accepts do not reach
/// the host.
pub fn serve<P: Protocol>(
    config: &Config,
    options: &P::Config,
    tamper: impl Tamper<P>,
    takes: impl FnMut(&str) -> bool + Send + 'static,
) -> anyhow::Result<()> {
    let check_journal =
        |application| earlier::check_journal::<P>(&config.data, config.seat(), options, application);
    let recover: Recover<'_> = Box::new(|application, records, last| {
        for (_, record) in &records {
            model::count(Work::Messages(1));
            model::count(Work::Bytes(record.len()));
        }
        let (records, now) = (decode::<P>(records)?, config.oscillator.read(clock::now()));
        let replica = Replica::recover(config.seat(), options, application, now, records.into_iter(), last);
        let inputs = Vec::with_capacity(BURST_INPUTS_MAX);
        Ok(Box::new(Typed { replica, tamper, recorded_at: None, inputs, is_counted: model::is_counted() }))
    });
    serve_any(config, P::EVERY_REPLICA_ANSWERS, &check_journal, recover, Box::new(takes))
}

/// Makes a replica from the records of its journal, and the number of the last one.
type Recover<'a> =
    Box<dyn FnOnce(Application, Vec<(Lsn, Bytes)>, Lsn) -> anyhow::Result<Box<dyn Hosted + 'a>> + 'a>;

fn serve_any(
    config: &Config,
    every_replica_answers: bool,
    check_journal: &dyn Fn(Application) -> anyhow::Result<()>,
    recover: Recover<'_>,
    takes: Box<dyn FnMut(&str) -> bool + Send>,
) -> anyhow::Result<()> {
    let sizing = &config.sizing;
    pin(&sizing.cores)?;
    // After a crash, the time would count as that of the recovery.
    let memory = Memory::warm(if config.first_start { sizing.warm_bytes } else { 0 });
    let Some(Connected { endpoint, link, orders, waker }) = connect(config, takes)? else {
        return Ok(());
    };
    let machine: MachineKind = config.machine.parse()?;
    let application = || Application::new(machine, config.hash_key, sizing.sessions);
    if !config.first_start && config.data.is_dir() {
        check_journal(application())?;
    }
    let RecoveredJournal { records, last, thread, durability } = recover_journal(config, &waker)?;
    let replica = recover(application(), records, last)?;
    let clients = Clients::new(every_replica_answers);
    let journal_trace = JournalTrace::default();
    let tracer = Tracer::new(journal_trace.clone());
    thread.observe_syncs(move |took| journal_trace.synced(took));
    let peer_bytes_max =
        Options::default().bulk_queue_bytes_max + sizing.tuning.stream_window_bytes() as usize;
    let mut host = Host {
        replica,
        every_replica_answers,
        clients,
        withheld: Default::default(),
        endpoint,
        paths: Paths::new(config.replicas.len()),
        journal_counters: thread.counters(),
        journal: thread,
        durability,
        link,
        orders,
        waker,
        pressure: Pressure::Room,
        counts: Status::default(),
        observations: Observations::default(),
        tracer,
        spin: Duration::from_micros(config.spin_us),
        back_pressure: BackPressure::new(peer_bytes_max),
        waits: Waits::new(
            NodeId(config.node),
            config.replicas.len(),
            Duration::from_micros(config.round_trip_us),
        ),
        core_clock: CoreClock::new(config.oscillator),
        memory,
    };
    // Restores the state machine.
    // A replica is ready when it has executed its whole log.
    host.carry_out(clock::now(), None)?;
    report(&Report::Ready { recovered_index: host.replica.chain().index.0 });
    host.run()
}

/// Restricts this thread, and those that it starts, to these processors, if there are any.
fn pin(cores: &[usize]) -> anyhow::Result<()> {
    if cores.is_empty() {
        return Ok(());
    }
    let mut set = rustix::thread::CpuSet::new();
    cores.iter().for_each(|core| set.set(*core));
    rustix::thread::sched_setaffinity(None, &set)
        .with_context(|| format!("cannot use only the processors {cores:?}"))
}

/// The connections of a replica that was ordered to start.
struct Connected {
    endpoint: Endpoint,
    link: Option<LinkControl>,
    orders: Receiver<Order>,
    waker: Arc<Waker>,
}

/// Reports the replica's address, waits for the order to start, and connects to the other replicas. `None` if the orders end first.
fn connect(
    config: &Config,
    takes: impl FnMut(&str) -> bool + Send + 'static,
) -> anyhow::Result<Option<Connected>> {
    qlab_os::process::die_with_parent()
        .context("cannot request a signal for the end of the parent process")?;
    let mut socket = Socket::bind(config.listen)
        .with_context(|| format!("cannot listen on {}: is the port in use?", config.listen))?;
    report(&Report::Listening { address: socket.local_address() });
    let waker = Arc::new(Waker::new().context("cannot create an event: too few file descriptors?")?);
    let orders = read_orders(takes, Arc::clone(&waker))?;
    let addresses = match qlab_os::sync::receive(&orders, Duration::MAX) {
        Ok(Order::Start { addresses }) => addresses,
        Ok(other) => bail!("the first order must be start, not {other:?}"),
        Err(_) => return Ok(None),
    };
    if let Some(bytes) = config.sizing.datagram_bytes {
        socket.limit_datagrams(bytes);
    }
    socket.tune(config.sizing.tuning);
    let link = config.emulated_link.then(|| emulated_link(config, &addresses));
    let options = Options {
        client_queue_bytes_max: CLIENT_QUEUE_BYTES,
        clients_max: CLIENTS_MAX,
        link: link.clone(),
        ..Options::default()
    };
    let identity = Identity::load(&config.identity)?;
    let mut endpoint = Endpoint::start(socket, identity, roster(config, &addresses)?, options)?;
    endpoint.limit_answers(crate::back_pressure::UNSENT_BYTES_MAX);
    Ok(Some(Connected { endpoint, link, orders, waker }))
}

fn roster(config: &Config, addresses: &[SocketAddr]) -> anyhow::Result<Roster> {
    if addresses.len() != config.replicas.len() {
        bail!("the order to start has {} addresses for {} replicas", addresses.len(), config.replicas.len());
    }
    let replicas = (0..).zip(config.replicas.iter().zip(addresses)).map(|(node, (fingerprint, address))| {
        ReplicaEntry { node: NodeId(node), fingerprint: *fingerprint, address: *address }
    });
    Ok(Roster::new(config.cluster.clone(), replicas.collect(), config.clients.clone())?)
}

/// The content of a journal after a start, and the thread that writes to it.
struct RecoveredJournal {
    records: Vec<(Lsn, Bytes)>,
    last: Lsn,
    thread: JournalThread,
    durability: Arc<host::Durability>,
}

fn open_disk(config: &Config) -> anyhow::Result<Box<dyn Disk + Send>> {
    let durability: Durability = config.durability.parse()?;
    if durability == Durability::Memory {
        if !config.first_start {
            bail!(
                "a replica with durability memory cannot restart, because its state is lost: start a new cluster"
            );
        }
        return Ok(Box::new(MemoryDisk::default()));
    }
    let files = || {
        check_start(config)?;
        FileDisk::open(&config.data)
            .with_context(|| format!("cannot open the journal in {}", config.data.display()))
    };
    let contents = || config.sizing.may_restart.then(files).transpose();
    let disk: Box<dyn Disk + Send> = match (&config.emulated_disk, durability) {
        _ if model::is_active() => Box::new(ModelledDisk::new(contents()?, durability)),
        (Some(disk), _) => Box::new(ModelledDisk::emulated(
            Emulator::new(disk.clone(), config.seed),
            contents()?,
            durability,
        )),
        (None, Durability::Fdatasync) => Box::new(files()?.bypassing_cache()),
        (None, _) => Box::new(files()?),
    };
    Ok(if config.loses_unsynced { Box::new(VolatileDisk::new(AnyDisk(disk))) } else { disk })
}

/// Opens the journal of this replica, on disk or in memory.
fn recover_journal(config: &Config, waker: &Arc<Waker>) -> anyhow::Result<RecoveredJournal> {
    let disk = AnyDisk(open_disk(config)?);
    let identity =
        qlab_journal::Identity { cluster: cluster_number(&config.cluster), node: NodeId(config.node) };
    let options = JournalOptions {
        identity,
        segment_bytes: config.sizing.segment_bytes,
        durability: config.durability.parse()?,
    };
    let (journal, records) = Journal::open(disk, options).context("cannot recover the journal")?;
    let last = journal.durable();
    let durability = Arc::new(host::Durability::new(last, Arc::clone(waker)));
    let (ours, theirs) = (Arc::clone(&durability), Arc::clone(&durability));
    let thread = JournalThread::spawn(
        journal,
        move |lsn| ours.durable(lsn),
        move |error| theirs.failed(format!("{:#}", anyhow::Error::new(error))),
    );
    let thread = thread.context("cannot start the journal's thread")?;
    Ok(RecoveredJournal { records, last, thread, durability })
}

/// Refuses to restart a replica without its journal, because it no longer knows the promises that it made under this identity.
/// Every start leaves a segment, so an empty folder means that the journal is lost, or that the folder is not this replica's. A
/// first start needs an empty folder.
fn check_start(config: &Config) -> anyhow::Result<()> {
    let data = config.data.display();
    let empty = match std::fs::read_dir(&config.data) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        Err(error) => return Err(error).with_context(|| format!("cannot read {data}")),
    };
    if empty && !config.first_start {
        bail!(
            "{data} contains no journal, although replica {} has run before: restore the journal, or start \
             the replica under a new identity",
            config.node
        );
    }
    if !empty && config.first_start {
        bail!(
            "{data} is not empty, but first_start is true: name an empty folder, or set first_start to false"
        );
    }
    Ok(())
}

fn emulated_link(config: &Config, addresses: &[SocketAddr]) -> LinkControl {
    let Distances { replicas_us, clients_us } = &config.distances;
    let link = LinkControl::new(config.seed);
    let distances = addresses.iter().copied().zip(replicas_us.iter().copied().map(Duration::from_micros));
    link.set_distances(distances.collect(), Duration::from_micros(*clients_us));
    link.set_distances_by_port(config.sizing.client_delays.clone());
    if let Some(per_s) = config.sizing.link_bytes_per_s {
        link.share_bandwidth(per_s);
    }
    link
}

/// Reads orders on a thread of its own: standard input blocks.
fn read_orders(
    mut takes: impl FnMut(&str) -> bool + Send + 'static,
    waker: Arc<Waker>,
) -> anyhow::Result<Receiver<Order>> {
    let (sender, receiver) = channel();
    let read = move || {
        while let Some(line) = qlab_os::process::read_line() {
            if takes(&line) {
                continue;
            }
            match serde_json::from_str(&line) {
                Ok(order) => {
                    if sender.send(order).is_err() {
                        return;
                    }
                    waker.wake();
                }
                Err(error) => tracing::error!(%error, line, "ignored an order that cannot be decoded"),
            }
        }
        // The host notices that the channel is closed.
        drop(sender);
        waker.wake();
    };
    qlab_os::thread::spawn("orders", read).context("cannot start the thread that reads orders")?;
    Ok(receiver)
}

/// A cluster's name as a number, for the journal's headers.
fn cluster_number(name: &str) -> u64 {
    let hash = blake3::hash(name.as_bytes());
    u64::from_le_bytes(hash.as_bytes()[..8].try_into().expect("a hash has 32 bytes"))
}
