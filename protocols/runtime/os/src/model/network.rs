//! UDP sockets, and the links between them.
//!
//! Datagrams wait for the limit of their flow and for the link of their sender, travel, and wait for the link of their receiver. Those of
//! one system call stay together, as they do with segmentation and receive offload.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::flight::{BUFFER_BYTES, Datagrams, Flight};
use super::queue::{Queue, time_ns};
use super::scheduler::{Action, State, Wait};
use super::steps::{call, catch_up, end_step};
use super::{Cost, Event, Model, Thread, with};

/// The longest wait for the link of a receiver. That queue is in a switch, whose buffer is sized for one
/// long round trip (Villamizar and Song, 1994).
const SWITCH_QUEUE_NS: u64 = 100_000_000;
/// On a very slow link, it still holds the datagrams of two system calls.
const SWITCH_BYTES_MIN: usize = 128 << 10;
/// What the kernel counts against a socket's buffer for each arrival, besides its contents.
const BOOKKEEPING_BYTES: usize = 768;

/// The datagrams from a port of a seat to one other port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Flow {
    pub(super) seat: usize,
    ports: [u16; 2],
}

pub(super) struct Network {
    /// No two machines use the same port.
    sockets: BTreeMap<u16, Socket>,
    last_port: u16,
    /// The two directions of each link.
    pub(super) outgoing: Vec<Queue>,
    pub(super) incoming: Vec<Queue>,
    /// Those that have a limit.
    pub(super) flows: BTreeMap<Flow, Queue>,
}

struct Socket {
    owner: Thread,
    arrived: VecDeque<Datagrams>,
    bytes: usize,
    /// What it has queued for its link: when each call will have left, and its bytes.
    unsent: VecDeque<(u64, usize)>,
}

impl Socket {
    fn forget_sent(&mut self, now_ns: u64) {
        while self.unsent.pop_front_if(|(left_ns, _)| *left_ns <= now_ns).is_some() {}
    }
}

impl Network {
    pub(super) fn new(links: usize) -> Self {
        let queues = vec![Queue::default(); links];
        let (sockets, flows) = Default::default();
        Self { sockets, last_port: 1024, outgoing: queues.clone(), incoming: queues, flows }
    }

    pub(super) fn is_readable(&self, port: u16) -> bool {
        self.sockets.get(&port).is_some_and(|socket| !socket.arrived.is_empty())
    }
}

/// A socket of the thread that has bound it.
#[derive(Debug)]
pub struct Port(SocketAddr);

impl Port {
    /// Binds to the address of the caller's seat; port 0 lets the model choose.
    pub fn bind(port: u16) -> io::Result<Self> {
        let owner = Thread::current().ok_or(io::ErrorKind::AddrNotAvailable)?;
        call(|model| {
            model.network.last_port += 1;
            let port = if port == 0 { model.network.last_port } else { port };
            if model.network.sockets.contains_key(&port) {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            let (arrived, unsent) = Default::default();
            model.network.sockets.insert(port, Socket { owner, arrived, bytes: 0, unsent });
            Ok(Self(SocketAddr::new(model.hardware.seats[model.threads[owner.0].seat].address, port)))
        })
    }

    /// The address that it is bound to.
    pub const fn address(&self) -> SocketAddr {
        self.0
    }

    /// Sends what `copy` returns. The time of `copy` is part of the cost of the call.
    pub fn send(&self, copy: impl FnOnce() -> Datagrams) {
        call(|model| {
            let mut datagrams = copy();
            let port = std::mem::replace(&mut datagrams.remote, self.0).port();
            model.charge(datagrams.counted_ns(model.hardware.steps));
            model.charge_call(model.hardware.costs.send, datagrams.contents.len());
            model.census.sends += 1;
            model.census.datagram_bytes += datagrams.contents.len() as u64;
            model.digest.add(datagrams.contents.len() as u64);
            let seat = model.caller().seat;
            model.script(Action::Send(Box::new(Flight { datagrams, port, seat, sending_ns: 0 })));
        });
    }

    /// The bytes that it has sent, and that still wait for the link of its machine.
    pub fn unsent_bytes(&self) -> usize {
        catch_up();
        call(|model| {
            model.charge(model.hardware.costs.look_ns);
            let socket = model.network.sockets.get_mut(&self.0.port()).expect("the port is bound");
            socket.forget_sent(model.now_ns);
            socket.unsent.iter().map(|(_, bytes)| bytes).sum()
        })
    }

    /// Passes up to `max` arrivals to `copy`, each with its number, and returns how many. The time of `copy` is part of the cost of the call.
    pub fn receive(&self, max: usize, mut copy: impl FnMut(usize, &Datagrams)) -> usize {
        catch_up();
        call(|model| {
            let socket = model.network.sockets.get_mut(&self.0.port()).expect("the port is bound");
            let (count, mut cost_ns) = (socket.arrived.len().min(max), model.hardware.costs.look_ns);
            for (number, datagrams) in socket.arrived.drain(..count).enumerate() {
                socket.bytes -= datagrams.contents.len() + BOOKKEEPING_BYTES;
                cost_ns += model.hardware.costs.receive.of(datagrams.contents.len());
                cost_ns += datagrams.counted_ns(model.hardware.steps);
                copy(number, &datagrams);
            }
            model.charge_call(Cost { call_ns: cost_ns as f64, ..model.hardware.costs.receive }, 0);
            count
        })
    }

    /// Waits until something has arrived, the caller is unparked, or the time has passed.
    pub fn wait(&self, time_max: Duration) {
        let time_max_ns = u64::try_from(time_max.as_nanos()).unwrap_or(u64::MAX);
        let deadline_ns = with(Model::read_clock).saturating_add(time_max_ns);
        end_step(Action::Wait(Wait::Socket(self.0.port()), deadline_ns));
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        with(|model| model.network.sockets.remove(&self.0.port()));
    }
}

/// The largest IP packet between the caller and this address.
pub fn route_mtu(remote: IpAddr) -> u32 {
    call(|model| {
        let own = model.caller().seat;
        let seats = &model.hardware.seats;
        let mtu = |link: usize| model.hardware.links[link].mtu;
        seats
            .iter()
            .filter(|seat| seat.address == remote)
            .map(|seat| mtu(seat.link))
            .fold(mtu(seats[own].link), u32::min)
    })
}

impl Model {
    fn receiver(&self, flight: &Flight) -> Option<usize> {
        Some(self.threads[self.network.sockets.get(&flight.port)?.owner.0].seat)
    }

    fn delay_ns(&self, flight: &Flight, from: usize, to: usize) -> u64 {
        let (seats, sites) = (&self.hardware.seats, &self.hardware.site_delays_ns);
        if sites.is_empty() || from.max(to) < seats.len() - 1 {
            return seats[from].delays_ns[to];
        }
        let port = if from > to { flight.datagrams.remote.port() } else { flight.port };
        sites[usize::from(port) % sites.len()][from.min(to)]
    }

    pub(super) fn depart(&mut self, mut flight: Box<Flight>, sender: Thread) {
        let Some(receiver) = self.receiver(&flight) else { return };
        let [link, other] = [flight.seat, receiver].map(|seat| self.hardware.seats[seat].link);
        if link == other {
            return match self.delay_ns(&flight, flight.seat, receiver) {
                0 => self.arrived(*flight, Some(sender)),
                delay_ns => _ = self.schedule(self.now_ns + delay_ns, Event::Arrived(flight)),
            };
        }
        let links = &self.hardware.links;
        let per_s = links[link].flow_bytes_per_s.min(links[other].flow_bytes_per_s);
        if per_s.is_infinite() {
            return self.admitted(flight);
        }
        let flow = Flow { seat: flight.seat, ports: [flight.datagrams.remote.port(), flight.port] };
        if let Some((start_ns, length_ns)) =
            flight.book(self.network.flows.entry(flow).or_default(), per_s, self.now_ns)
        {
            flight.sending_ns = length_ns;
            self.schedule(start_ns, Event::Admitted(flight));
        }
    }

    pub(super) fn admitted(&mut self, mut flight: Box<Flight>) {
        let Some(receiver) = self.receiver(&flight) else { return };
        let (link, delay_ns) =
            (self.hardware.seats[flight.seat].link, self.delay_ns(&flight, flight.seat, receiver));
        let (queue, per_s) = (&mut self.network.outgoing[link], self.hardware.links[link].bytes_per_s);
        let Some((start_ns, length_ns)) = flight.book(queue, per_s, self.now_ns) else { return };
        if let Some(socket) = self.network.sockets.get_mut(&flight.datagrams.remote.port()) {
            socket.forget_sent(self.now_ns);
            socket.unsent.push_back((start_ns + length_ns, flight.datagrams.contents.len()));
        }
        flight.sending_ns = flight.sending_ns.max(length_ns);
        self.schedule(start_ns + delay_ns, Event::Reached(flight));
    }

    pub(super) fn reached(&mut self, flight: Box<Flight>) {
        let Some(link) = self.receiver(&flight).map(|seat| self.hardware.seats[seat].link) else { return };
        let (queue, per_s) = (&mut self.network.incoming[link], self.hardware.links[link].bytes_per_s);
        // The buffer counts bytes, so a small datagram may fit where a large one does not.
        let needed_ns = queue.backlog_ns(self.now_ns) + time_ns(flight.datagrams.contents.len(), per_s);
        if needed_ns <= SWITCH_QUEUE_NS.max(time_ns(SWITCH_BYTES_MIN, per_s))
            && let Some((start_ns, length_ns)) = flight.book(queue, per_s, self.now_ns)
        {
            self.schedule(
                (start_ns + length_ns).max(self.now_ns + flight.sending_ns),
                Event::Arrived(flight),
            );
        }
    }

    /// `sender` is the thread that has sent them, if they were never on a link.
    pub(super) fn arrived(&mut self, Flight { datagrams, port, .. }: Flight, sender: Option<Thread>) {
        let Some(socket) = self.network.sockets.get_mut(&port).filter(|it| it.bytes < BUFFER_BYTES) else {
            return;
        };
        socket.bytes += datagrams.contents.len() + BOOKKEEPING_BYTES;
        socket.arrived.push_back(datagrams);
        let owner = socket.owner;
        if self.threads[owner.0].state == State::Waiting(Wait::Socket(port)) {
            self.wake(owner, sender);
        }
    }
}
