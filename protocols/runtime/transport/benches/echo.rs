//! The cost of the transport alone, beside quinn and bare UDP: a client sends frames over loopback, and a replica answers each. Both
//! have a thread of their own.

use std::hint::black_box;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use qlab_kernel::{NodeId, Sink};
use qlab_transport::{
    Arrival, ClientEndpoint, ClientEvent, Endpoint, Identity, LinkId, Options, Reference, ReplicaEntry,
    Roster, Socket,
};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

const LOOPBACK: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
const BURST_MAX: usize = 1024;
/// Longest time for which an echoing side does not look whether it is to end.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Time after which a bare datagram is taken as lost, which ends the benchmark.
const LOST_AFTER: Duration = Duration::from_secs(10);
/// Sizes of a put of 256 bytes and of its answer.
const REQUEST: &[u8] = &[7; 280];
const ANSWER: &[u8] = &[7; 60];
/// Requests in one measurement.
const REQUESTS: usize = 10_000;

/// Keys of a replica and a client.
struct Keys {
    replica: Identity,
    client: Identity,
}

impl Keys {
    fn new() -> Self {
        let [replica, client] = [(); 2].map(|()| Identity::generate().expect("the system has random bytes"));
        Self { replica, client }
    }

    fn roster(&self, address: SocketAddr) -> Roster {
        let entry = ReplicaEntry { node: NodeId(0), fingerprint: self.replica.fingerprint(), address };
        Roster::new("bench", vec![entry], vec![self.client.fingerprint()]).expect("the roster is valid")
    }
}

/// A thread that answers until this is dropped.
struct Server {
    stop: Arc<AtomicBool>,
    thread: Option<thread::JoinHandle<()>>,
}

impl Server {
    fn start(serve: impl FnOnce(&AtomicBool) + Send + 'static) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        Self { stop, thread: Some(thread::spawn(move || serve(&stopped))) }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        self.thread.take().into_iter().for_each(|thread| thread.join().expect("the server does not panic"));
    }
}

fn bind() -> Socket {
    Socket::bind(LOOPBACK).expect("loopback has free ports")
}

/// The transport. A request is answered with `answer`, or with itself.
fn start_transport(
    connections: usize,
    answer: Option<&'static [u8]>,
    datagram_bytes: u16,
) -> (Server, ClientEndpoint, Vec<LinkId>) {
    let (keys, mut socket, mut of_client) = (Keys::new(), bind(), bind());
    socket.limit_datagrams(datagram_bytes);
    of_client.limit_datagrams(datagram_bytes);
    let roster = keys.roster(socket.local_address());
    let endpoint = Endpoint::start(socket, keys.replica, roster.clone(), Options::default());
    let mut endpoint = endpoint.expect("a replica starts");
    let server = Server::start(move |stop| {
        let mut burst = Vec::new();
        while !stop.load(Relaxed) {
            endpoint.receive(&mut burst, BURST_MAX);
            if burst.is_empty() {
                endpoint.flush();
                endpoint.wait(None, CHECK_INTERVAL);
            }
            for arrival in burst.drain(..) {
                if let Arrival::Client { from, frame } = arrival {
                    let answered = endpoint.reply(from, |sink| match answer {
                        Some(answer) => sink.put(answer),
                        None => sink.put_shared(&frame),
                    });
                    answered.expect("the client reads");
                }
            }
            endpoint.flush();
        }
    });
    let mut client =
        ClientEndpoint::start(of_client, keys.client, roster, Options::default()).expect("a client starts");
    // A replica admits only some hundred handshakes of one client at once, and the others may miss their deadline.
    let links = (0..connections).map(|_| connect(&mut client)).collect();
    (server, client, links)
}

fn connect(client: &mut ClientEndpoint) -> LinkId {
    let (link, mut events) = (client.dial(0, NodeId(0)).expect("the replica is listed"), Vec::new());
    while !events.contains(&ClientEvent::Up(link)) {
        next_events(client, &mut events);
    }
    link
}

/// Replaces `events` by the next ones. Panics if a connection has ended, because its answers would be awaited for ever.
fn next_events(client: &mut ClientEndpoint, events: &mut Vec<ClientEvent>) {
    events.clear();
    client.flush();
    client.receive(events);
    if events.is_empty() {
        client.flush();
        client.wait(None, Duration::from_secs(1));
        client.receive(events);
    }
    if let Some(lost) = events.iter().find(|event| matches!(event, ClientEvent::Down { .. })) {
        panic!("a connection is lost: {lost:?}");
    }
}

/// Sends requests on all connections, each when the one before it is answered.
fn round(client: &mut ClientEndpoint, links: &[LinkId]) {
    let (mut sent, mut answered, mut events) = (links.len(), 0, Vec::new());
    for link in links {
        client.send(*link, |sink| sink.put(REQUEST)).expect("the connection is up");
    }
    while answered < sent {
        next_events(client, &mut events);
        for event in &events {
            let ClientEvent::Frame { from, frame } = event else { continue };
            black_box(frame);
            answered += 1;
            if sent < REQUESTS {
                sent += 1;
                client.send(*from, |sink| sink.put(REQUEST)).expect("the connection is up");
            }
        }
    }
}

/// Sends `count` copies of a frame and waits until all of them have come back. The number of frames in flight is limited.
fn pipelined(client: &mut ClientEndpoint, link: LinkId, frame: &Bytes, count: usize) {
    /// Sent by the client, and not received back.
    const IN_FLIGHT_BYTES: usize = 2 << 20;
    let window = (IN_FLIGHT_BYTES / frame.len()).min(4096);
    let (mut sent, mut received, mut events) = (0, 0, Vec::new());
    while received < count {
        while sent < count && sent - received < window {
            client.send(link, |sink| sink.put_shared(frame)).expect("the window is smaller than the queue");
            sent += 1;
        }
        next_events(client, &mut events);
        received += events.len();
    }
}

type QuinnStream = (quinn::SendStream, quinn::RecvStream);

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("the runtime starts")
}

/// quinn with the same settings and a task for each connection.
fn start_quinn(connections: usize) -> (Server, Runtime, Vec<QuinnStream>) {
    let (keys, socket, client_socket) = (Keys::new(), bind(), bind());
    let address = socket.local_address();
    let reference =
        Reference::new(&keys.replica, &keys.client, &keys.roster(address)).expect("TLS is set up");
    let open = |socket: Socket, config: quinn::EndpointConfig, server| {
        quinn::Endpoint::new(config, server, socket.into(), Arc::new(quinn::TokioRuntime))
            .expect("quinn starts")
    };
    let Reference { endpoint: config, server: server_config, client: client_config } = reference;
    let client_endpoint_config = config.clone();
    let server = Server::start(move |stop| {
        runtime().block_on(async {
            let endpoint = open(socket, config, Some(server_config));
            while !stop.load(Relaxed) {
                if let Ok(Some(incoming)) = tokio::time::timeout(CHECK_INTERVAL, endpoint.accept()).await {
                    tokio::spawn(async {
                        let connection = incoming.await.expect("the client is known");
                        let (mut send, mut receive) = connection.accept_bi().await.expect("the client asks");
                        let mut request = [0; REQUEST.len()];
                        while receive.read_exact(&mut request).await.is_ok() {
                            send.write_all(ANSWER).await.expect("the client listens");
                        }
                    });
                }
            }
        });
    });
    let runtime = runtime();
    let streams = runtime.block_on(async {
        let mut endpoint = open(client_socket, client_endpoint_config, None);
        endpoint.set_default_client_config(client_config);
        let mut streams = Vec::new();
        for _ in 0..connections {
            let connection = endpoint.connect(address, "qlab").expect("the address is valid").await;
            streams.push(connection.expect("the replica answers").open_bi().await.expect("one stream"));
        }
        streams
    });
    (server, runtime, streams)
}

/// The same as [`round`].
async fn quinn_round(streams: Vec<QuinnStream>) -> Vec<QuinnStream> {
    let count = REQUESTS / streams.len();
    let mut tasks = JoinSet::new();
    for (mut send, mut receive) in streams {
        tasks.spawn(async move {
            let mut answer = [0; ANSWER.len()];
            for _ in 0..count {
                send.write_all(REQUEST).await.expect("the replica listens");
                receive.read_exact(&mut answer).await.expect("the replica answers");
            }
            black_box(answer);
            (send, receive)
        });
    }
    tasks.join_all().await
}

/// A socket that answers each datagram by itself.
fn start_udp() -> (Server, UdpSocket) {
    let [socket, client] = [(); 2].map(|()| UdpSocket::from(bind()));
    for socket in [&socket, &client] {
        socket.set_nonblocking(false).expect("the socket is open");
    }
    client.connect(socket.local_addr().expect("the socket is bound")).expect("the address is valid");
    client.set_read_timeout(Some(LOST_AFTER)).expect("the time is not zero");
    let server = Server::start(move |stop| {
        socket.set_read_timeout(Some(CHECK_INTERVAL)).expect("the interval is not zero");
        let mut request = [0; REQUEST.len()];
        while !stop.load(Relaxed) {
            if let Ok((_, from)) = socket.recv_from(&mut request) {
                socket.send_to(ANSWER, from).expect("the client listens");
            }
        }
    });
    (server, client)
}

/// The same as [`round`], with `outstanding` requests at a time.
fn udp_round(client: &UdpSocket, outstanding: usize) {
    let mut answer = [0; ANSWER.len()];
    for number in 0..REQUESTS + outstanding {
        if number >= outstanding {
            client.recv(&mut answer).expect("loopback loses nothing");
        }
        if number < REQUESTS {
            client.send(REQUEST).expect("the server listens");
        }
    }
    black_box(answer);
}

/// One request on each connection at a time.
fn single_requests(criterion: &mut Criterion) {
    let mut group = group(criterion, "single_requests");
    group.throughput(Throughput::Elements(REQUESTS as u64));
    for connections in [1, 64, 512] {
        // Nothing is started that the command line has filtered out.
        let mut udp = None;
        group.bench_function(BenchmarkId::new("udp", connections), |bencher| {
            let (_server, socket) = udp.get_or_insert_with(start_udp);
            bencher.iter(|| udp_round(socket, connections));
        });
        let mut quinn = None;
        group.bench_function(BenchmarkId::new("quinn", connections), |bencher| {
            let (_server, runtime, streams) = quinn.get_or_insert_with(|| start_quinn(connections));
            bencher.iter(|| *streams = runtime.block_on(quinn_round(std::mem::take(streams))));
        });
        let mut transport = None;
        group.bench_function(BenchmarkId::new("transport", connections), |bencher| {
            let started =
                transport.get_or_insert_with(|| start_transport(connections, Some(ANSWER), u16::MAX));
            bencher.iter(|| round(&mut started.1, &started.2));
        });
    }
    group.finish();
}

/// Many frames on one connection, each sent back.
fn pipelined_frames(criterion: &mut Criterion) {
    let (_server, mut client, links) = start_transport(1, None, u16::MAX);
    let mut group = group(criterion, "pipelined_frames");
    for (bytes, count) in [(64, 10_000), (256, 10_000), (4 << 10, 10_000), (64 << 10, 1000), (1 << 20, 50)] {
        let frame = Bytes::from(vec![7; bytes]);
        group.throughput(if bytes <= 256 {
            Throughput::Elements(count)
        } else {
            Throughput::Bytes(count * bytes as u64)
        });
        group.bench_function(BenchmarkId::from_parameter(bytes), |bencher| {
            bencher.iter(|| pipelined(&mut client, links[0], &frame, count as usize));
        });
    }
    group.finish();
}

/// The same with frames of 1 KiB, in the datagrams of Ethernet and of loopback.
fn datagram_sizes(criterion: &mut Criterion) {
    let (mut group, frame) = (group(criterion, "datagram_sizes"), Bytes::from(vec![7; 1024]));
    group.throughput(Throughput::Elements(REQUESTS as u64));
    for bytes in [1452, 6000] {
        let (_server, mut client, links) = start_transport(1, None, bytes);
        group.bench_function(BenchmarkId::from_parameter(bytes), |bencher| {
            bencher.iter(|| pipelined(&mut client, links[0], &frame, REQUESTS));
        });
    }
    group.finish();
}

fn group<'a>(criterion: &'a mut Criterion, name: &str) -> BenchmarkGroup<'a, WallTime> {
    let mut group = criterion.benchmark_group(name);
    group.measurement_time(Duration::from_secs(3)).warm_up_time(Duration::from_secs(1)).sample_size(20);
    group
}

criterion_group!(benches, single_requests, pipelined_frames, datagram_sizes);
criterion_main!(benches);
