//! Connections to simulated members, and a whole run against a real etcd.

use std::future::pending;
use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Response};
use qlab_kernel::{Batch, Request, Sequence, SessionId};
use qlab_loadgen::history::{End, Kind};
use qlab_loadgen::mix::Class;
use qlab_loadgen::run::{Spec, run};
use qlab_loadgen::target::{Event, Target};
use qlab_loadgen::targets::typed::Typed;
use qlab_products::contact::Contact;
use qlab_products::etcd::ETCD;

use crate::spec;

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Two connections to the leader among these members.
fn connect(members: Vec<SocketAddr>) -> Typed {
    let contact = Contact { endpoints: members.into_iter().map(Into::into).collect(), ..Contact::default() };
    Typed::start(&ETCD, contact, 2, None, None)
}

fn free_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

#[tokio::test]
#[ignore = "needs etcd in the path"]
async fn every_kind_of_operation_works_and_reads_see_the_last_write() {
    let folder = tempfile::tempdir().unwrap();
    let (client, peer) = (free_address(), free_address());
    let [client_url, peer_url] = [client, peer].map(|address| format!("http://{address}"));
    let etcd = Command::new("etcd")
        .arg("--data-dir")
        .arg(folder.path())
        .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
        .args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url])
        .args(["--initial-cluster", &format!("default={peer_url}")])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let _etcd = KillOnDrop(etcd);
    let spec = Spec {
        mix: "f".parse().unwrap(),
        keys: 100,
        // The full history ends the load.
        history_operations_max: 2_000,
        warmup: Duration::ZERO,
        measure: Duration::from_secs(100),
        connect_timeout: Duration::from_secs(20),
        timeout: Duration::from_secs(5),
        ..spec("closed:32")
    };
    let outcome = run(connect(vec![client]), &spec, None, |_, _| {}, pending()).await.unwrap();
    assert!(outcome.verified);
    assert_eq!((outcome.counters.unknown, outcome.counters.errors, outcome.counters.foreign), (0, 0, 0));
    let modified = outcome.recorder.class(Class::ReadModifyWrite);
    assert!(modified.answered > 50 && modified.mismatched < modified.answered);
    let operations: Vec<_> = outcome.history.iter().collect();
    let (load, verification) = operations.split_at(operations.len() - 100);
    for read in verification {
        // A chain of compare-and-sets: the value at the end is the one that no other swap expected.
        let swaps: Vec<_> = load
            .iter()
            .filter(|op| op.key == read.key && op.kind != Kind::Get && op.end == End::Ok)
            .collect();
        assert!(swaps.iter().any(|op| op.value == read.value));
        assert!(swaps.iter().all(|op| op.kind == Kind::Put || op.expected != read.value));
    }
}

/// The members of a cluster that answers every request. Members have numbers from 1.
#[derive(Default)]
struct Members {
    /// The member that leads, in the term with the same number.
    leader: AtomicU8,
    /// The member that received the last request of a client.
    asked: AtomicU8,
    /// The error with which every call ends.
    error: Option<&'static str>,
}

impl Members {
    async fn serve(self: Arc<Self>, member: u8, listener: tokio::net::TcpListener) {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            tokio::spawn(self.clone().answer(member, socket));
        }
    }

    async fn answer(self: Arc<Self>, member: u8, socket: tokio::net::TcpStream) {
        let mut connection = h2::server::handshake(socket).await.unwrap();
        while let Some(Ok((request, mut response))) = connection.accept().await {
            let message = if request.uri().path() == "/etcdserverpb.Maintenance/Status" {
                let leader = self.leader.load(Ordering::Relaxed);
                // A header (1) with member_id 2, leader 4, and raftTerm 6.
                Bytes::copy_from_slice(&[0, 0, 0, 0, 8, 0x0a, 2, 0x10, member, 0x20, leader, 0x30, leader])
            } else {
                self.asked.store(member, Ordering::Relaxed);
                Bytes::from_static(&[0; 5])
            };
            let mut stream = response.send_response(Response::new(()), false).unwrap();
            stream.send_data(message, false).unwrap();
            let (status, reason) = self.error.map_or(("0", ""), |error| ("8", error));
            let trailers = [("grpc-status", status), ("grpc-message", reason)];
            let trailers =
                trailers.map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value)));
            stream.send_trailers(HeaderMap::from_iter(trailers)).unwrap();
        }
    }
}

/// Waits until an event of this kind has arrived for each of two connections.
async fn await_both(etcd: &mut Typed, is_wanted: fn(&Event) -> bool) {
    let mut events = Vec::new();
    while events.iter().filter(|event| is_wanted(event)).count() < 2 {
        etcd.receive(&mut events).await;
    }
}

#[tokio::test]
async fn all_connections_lead_to_the_leader_and_follow_when_another_member_leads() {
    let (members, mut addresses) = (Arc::new(Members::default()), Vec::new());
    for member in 1..=3 {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        addresses.push(listener.local_addr().unwrap());
        tokio::spawn(members.clone().serve(member, listener));
    }
    let mut put = BytesMut::new();
    qlab_kernel::Command::Put { key: b"k", value: b"v" }.encode(&mut put);
    let mut etcd = connect(addresses);
    for leader in [2, 3] {
        members.leader.store(leader, Ordering::Relaxed);
        await_both(&mut etcd, |event| matches!(event, Event::Up { .. })).await;
        for link in 0..2 {
            members.asked.store(0, Ordering::Relaxed);
            etcd.send(link, Request::Write(Batch::of(SessionId(2), Sequence(1), &[&put])));
            let mut answers = Vec::new();
            etcd.receive(&mut answers).await;
            assert!(matches!(answers[..], [Event::Frame { .. }]), "{answers:?}");
            assert_eq!(members.asked.load(Ordering::Relaxed), leader);
        }
    }
}

#[tokio::test]
async fn an_error_that_leaves_the_outcome_open_is_counted_with_its_message() {
    const FULL: &str = "etcdserver: mvcc: database space exceeded";
    let members = Arc::new(Members { leader: 1.into(), error: Some(FULL), ..Members::default() });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut etcd = connect(vec![listener.local_addr().unwrap()]);
    tokio::spawn(members.serve(1, listener));
    await_both(&mut etcd, |event| matches!(event, Event::Up { .. })).await;
    let put = qlab_kernel::Command::Put { key: b"k", value: b"v" }.to_bytes();
    (0..2).for_each(|link| etcd.send(link, Request::Write(Batch::of(SessionId(2), Sequence(1), &[&put]))));
    let counted = async {
        while etcd.errors().answers().get(FULL) != Some(&2) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), counted).await.expect("both errors are counted");
}
