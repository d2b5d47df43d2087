//! Echoes: what a request and its answer cost on this host machine without any protocol. Client and server are threads of this
//! process.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use qlab_kernel::{NodeId, Sink};
use qlab_report::{EchoCosts, Quantiles};
use qlab_transport::{
    Arrival, ClientEndpoint, ClientEvent, Endpoint, Identity, LinkId, Options, ReplicaEntry, Roster, Socket,
};
use rustix::time::{ClockId, clock_gettime};

use crate::checks::sample;
use crate::clock::Stopwatch;

/// As long as a put of 256 bytes.
const REQUEST: &[u8] = &[0x5A; 280];
/// Most bytes of an answer.
const ANSWER_BYTES_MAX: usize = 64;
/// Clients with one request each, whose processor time is measured.
const CLIENTS: usize = 64;
/// Round trips before any is timed.
const WARMUP: usize = 200;
/// Periods of a measurement, of which the median counts.
const PERIODS: usize = 5;
const PERIOD: Duration = Duration::from_millis(40);
/// Arrivals that the echoing side takes at a time.
const BURST_MAX: usize = 64;
/// An echo fails after this time.
const TIME_MAX: Duration = Duration::from_secs(20);
/// Longest time for which the echoing side does not look whether it is to end.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
const ANY_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Processor time of a request and its answer, over bare UDP and over QUIC.
pub fn costs() -> io::Result<EchoCosts> {
    Ok(EchoCosts { udp_us_per_op: udp_us_per_op()?, quic_us_per_op: with_quic(quic_us_per_op)? })
}

/// Round-trip times of 64 bytes over QUIC.
pub fn round_trip_ns() -> io::Result<Quantiles> {
    with_quic(|mut client| {
        let watch = Stopwatch::start();
        let link = connect(&mut client, &watch)?;
        let mut round_trip = |_| {
            let sent = Stopwatch::start();
            client.send(link, |sink| sink.put(&REQUEST[..ANSWER_BYTES_MAX])).map_err(io::Error::other)?;
            await_event(&mut client, &watch, |event| matches!(event, ClientEvent::Frame { .. }))?;
            Ok(sent.elapsed())
        };
        (0..WARMUP).try_for_each(|turn| round_trip(turn).map(drop))?;
        sample(round_trip)
    })
}

/// Gives `user` a function that keeps this thread and another one busy with echoes over QUIC, for at least some time.
pub(crate) fn with_load<T>(
    user: impl FnOnce(&mut dyn FnMut(Duration) -> io::Result<()>) -> io::Result<T>,
) -> io::Result<T> {
    const LINKS: usize = 8;
    with_quic(|mut client| {
        let watch = Stopwatch::start();
        let links: Vec<LinkId> =
            (0..LINKS).map(|_| connect(&mut client, &watch)).collect::<io::Result<_>>()?;
        let mut events = Vec::new();
        user(&mut |time| {
            let watch = Stopwatch::start();
            while watch.elapsed() < time {
                for link in links.iter().cycle().take(CLIENTS) {
                    client.send(*link, |sink| sink.put(REQUEST)).map_err(io::Error::other)?;
                }
                events.clear();
                while events.len() < CLIENTS {
                    client.flush();
                    client.wait(None, CHECK_INTERVAL);
                    client.receive(&mut events);
                    if watch.elapsed() > TIME_MAX {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                }
            }
            Ok(())
        })
    })
}

fn udp_us_per_op() -> io::Result<f64> {
    let [server, client] = [UdpSocket::bind(ANY_PORT)?, UdpSocket::bind(ANY_PORT)?];
    for (socket, peer) in [(&server, &client), (&client, &server)] {
        socket.connect(peer.local_addr()?)?;
        socket.set_read_timeout(Some(TIME_MAX))?;
    }
    std::thread::scope(|scope| {
        scope.spawn(|| answer_datagrams(&server));
        let cost = (0..CLIENTS).try_for_each(|_| client.send(REQUEST).map(drop)).and_then(|()| {
            median_us_per_op(|| {
                client.recv(&mut [0; ANSWER_BYTES_MAX])?;
                client.send(REQUEST).map(|_| 1)
            })
        });
        // An empty datagram ends the server.
        client.send(&[])?;
        cost
    })
}

fn answer_datagrams(socket: &UdpSocket) -> io::Result<()> {
    let mut request = [0; REQUEST.len()];
    while socket.recv(&mut request)? > 0 {
        socket.send(&request[..ANSWER_BYTES_MAX])?;
    }
    Ok(())
}

fn quic_us_per_op(mut client: ClientEndpoint) -> io::Result<f64> {
    let watch = Stopwatch::start();
    let links: Vec<LinkId> = (0..CLIENTS).map(|_| connect(&mut client, &watch)).collect::<io::Result<_>>()?;
    for link in links {
        client.send(link, |sink| sink.put(REQUEST)).map_err(io::Error::other)?;
    }
    let mut events = Vec::new();
    median_us_per_op(|| {
        events.clear();
        client.flush();
        client.wait(None, TIME_MAX);
        client.receive(&mut events);
        for event in &events {
            let ClientEvent::Frame { from, .. } = event else {
                return Err(io::Error::other("a connection is lost"));
            };
            client.send(*from, |sink| sink.put(REQUEST)).map_err(io::Error::other)?;
        }
        Ok(events.len())
    })
}

/// Median processor time of this process for each operation, in µs. `advance` carries out some operations and returns their number.
fn median_us_per_op(mut advance: impl FnMut() -> io::Result<usize>) -> io::Result<f64> {
    let mut costs = [0.0; PERIODS];
    for cost in &mut costs {
        let (watch, before, mut operations) = (Stopwatch::start(), processor_time(), 0);
        while watch.elapsed() < PERIOD {
            operations += advance()?;
        }
        *cost = 1e6 * (processor_time() - before).as_secs_f64() / operations.max(1) as f64;
    }
    costs.sort_unstable_by(f64::total_cmp);
    Ok(costs[PERIODS / 2])
}

fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Starts a replica that sends the beginning of every frame back, and a client that `measure` uses.
fn with_quic<T>(measure: impl FnOnce(ClientEndpoint) -> io::Result<T>) -> io::Result<T> {
    let (socket, client_socket) = (Socket::bind(ANY_PORT)?, Socket::bind(ANY_PORT)?);
    let (replica, client) = (identity()?, identity()?);
    let entry =
        ReplicaEntry { node: NodeId(0), fingerprint: replica.fingerprint(), address: socket.local_address() };
    let roster = Roster::new("echo", vec![entry], vec![client.fingerprint()]).map_err(io::Error::other)?;
    let endpoint =
        Endpoint::start(socket, replica, roster.clone(), Options::default()).map_err(io::Error::other)?;
    let client =
        ClientEndpoint::start(client_socket, client, roster, Options::default()).map_err(io::Error::other)?;
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| answer_frames(endpoint, &stop));
        let measured = measure(client);
        stop.store(true, Ordering::Relaxed);
        measured
    })
}

fn identity() -> io::Result<Identity> {
    Identity::generate().map_err(io::Error::other)
}

fn answer_frames(mut endpoint: Endpoint, stop: &AtomicBool) {
    let mut burst = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        endpoint.receive(&mut burst, BURST_MAX);
        if burst.is_empty() {
            endpoint.flush();
            endpoint.wait(None, CHECK_INTERVAL);
        }
        for arrival in burst.drain(..) {
            if let Arrival::Client { from, frame } = arrival {
                let answer = &frame[..frame.len().min(ANSWER_BYTES_MAX)];
                // A client that has left needs no answer.
                let _ = endpoint.reply(from, |sink| sink.put(answer));
            }
        }
        endpoint.flush();
    }
}

/// Opens a connection to the replica.
fn connect(client: &mut ClientEndpoint, watch: &Stopwatch) -> io::Result<LinkId> {
    let link = client.dial(0, NodeId(0)).map_err(io::Error::other)?;
    await_event(client, watch, |event| matches!(event, ClientEvent::Up(_)))?;
    Ok(link)
}

/// Waits until an event arrives that `is_awaited`.
fn await_event(
    client: &mut ClientEndpoint,
    watch: &Stopwatch,
    is_awaited: impl Fn(&ClientEvent) -> bool,
) -> io::Result<()> {
    let mut events = Vec::new();
    while !events.iter().any(&is_awaited) {
        if let Some(ClientEvent::Down { reason, .. }) = events.last() {
            return Err(io::Error::other(reason.clone()));
        }
        let left = TIME_MAX.checked_sub(watch.elapsed()).ok_or(io::ErrorKind::TimedOut)?;
        client.flush();
        client.wait(None, left);
        client.receive(&mut events);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_answered_over_udp_and_over_quic() {
        let costs = costs().unwrap();
        assert!(costs.udp_us_per_op > 0.0 && costs.quic_us_per_op > 0.0, "{costs:?}");
    }
}
