//! Whether datagrams pass between host machines, how long they take, and what the other clocks show.
//!
//! A probe carries the time at which it was sent, and its answer repeats that. So any number of probes can be on their way, and a lost or
//! late one delays no other.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use qlab_loadgen::clock::{monotonic_ns, nanoseconds};
use serde::{Deserialize, Serialize};

/// Time for which an address is probed before it counts as silent.
pub const SILENCE_MAX: Duration = Duration::from_secs(4);
/// Answers of which the quickest gives a round trip.
const ANSWERS: usize = 5;
/// Interval between the probes of one address until it has answered often enough.
const SURVEY_INTERVAL: Duration = Duration::from_millis(10);
/// Longest time until a thread notices that its owner was dropped.
const END_CHECK: Duration = Duration::from_millis(100);
/// Bytes of a probe: the place of its address, and its time.
const PROBE_BYTES: usize = 16;
/// Bytes of an answer: the probe, and both clocks. The lengths differ, so that no answer is answered.
const ANSWER_BYTES: usize = PROBE_BYTES + 16;

/// A probe and its answer. The other clocks were read between `sent_ns` and `returned_ns`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Exchange {
    /// When the probe was sent.
    pub sent_ns: u64,
    /// What the other monotonic clock showed.
    pub there_ns: u64,
    /// What the other wall clock showed.
    pub wall_ns: u64,
    /// When the answer arrived.
    pub returned_ns: u64,
}

/// Answers every probe until it is dropped.
pub struct Responder {
    _owner: Arc<()>,
}

impl Responder {
    /// Starts its thread.
    pub fn start(socket: UdpSocket) -> io::Result<Self> {
        socket.set_read_timeout(Some(END_CHECK))?;
        let owner = Arc::new(());
        let is_wanted = Arc::downgrade(&owner);
        let answer = move || {
            let mut answer = [0; ANSWER_BYTES];
            while is_wanted.strong_count() > 0 {
                if let Ok((PROBE_BYTES, from)) = socket.recv_from(&mut answer) {
                    let clocks = [monotonic_ns(), qlab_os::clock::wall_ns()].map(u64::to_le_bytes);
                    answer[PROBE_BYTES..].copy_from_slice(clocks.as_flattened());
                    let _ = socket.send_to(&answer, from);
                }
            }
        };
        std::thread::Builder::new().name("probes".into()).spawn(answer)?;
        Ok(Self { _owner: owner })
    }
}

/// The shortest round trip to each address; `None` for one that has answered no probe.
pub fn round_trips(socket: UdpSocket, addresses: &[SocketAddr]) -> Vec<Option<Duration>> {
    let shortest = |own: &Vec<Exchange>| own.iter().map(|it| it.returned_ns - it.sent_ns).min();
    let exchanges = Prober::new(socket).survey(addresses, ANSWERS);
    exchanges.iter().map(|own| shortest(own).map(Duration::from_nanos)).collect()
}

/// The largest IP packet that the kernel would send to this address. Nothing is sent.
pub fn route_mtu(to: SocketAddr) -> io::Result<u32> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect(to)?;
    Ok(rustix::net::sockopt::ip_mtu(&socket)?)
}

/// Probes addresses regularly until it is dropped.
pub struct ClockWatch(Arc<Mutex<Vec<Vec<Exchange>>>>);

impl ClockWatch {
    /// Waits until each address has answered or is silent. From then on, a thread probes it at its interval.
    pub fn start(socket: UdpSocket, targets: Vec<(SocketAddr, Duration)>) -> io::Result<Self> {
        let prober = Prober::new(socket);
        let addresses = Vec::from_iter(targets.iter().map(|(address, _)| *address));
        let exchanges = Arc::new(Mutex::new(prober.survey(&addresses, 1)));
        let kept = Arc::downgrade(&exchanges);
        let watch = move || {
            let mut due_ns = vec![0_u64; targets.len()];
            while let Some(exchanges) = kept.upgrade()
                && let Some(place) = (0..targets.len()).min_by_key(|place| due_ns[*place])
            {
                let (now_ns, (address, interval)) = (monotonic_ns(), targets[place]);
                let mut time_max = Duration::from_nanos(due_ns[place].saturating_sub(now_ns));
                if time_max.is_zero() {
                    prober.send(place, address);
                    due_ns[place] = now_ns + nanoseconds(interval);
                    time_max = interval / targets.len() as u32;
                }
                prober
                    .receive(time_max.min(END_CHECK))
                    .into_iter()
                    .for_each(|it| note(&mut lock(&exchanges), it));
            }
        };
        std::thread::Builder::new().name("clocks".into()).spawn(watch)?;
        Ok(Self(exchanges))
    }

    /// The exchanges with each address so far, in the order of their answers.
    pub fn exchanges(&self) -> Vec<Vec<Exchange>> {
        lock(&self.0).clone()
    }
}

struct Prober {
    socket: UdpSocket,
    /// Answers to earlier probes are for an earlier socket with the same port.
    since_ns: u64,
}

impl Prober {
    fn new(socket: UdpSocket) -> Self {
        Self { socket, since_ns: monotonic_ns() }
    }

    /// Probes the addresses in turn, until each has answered so often or is silent.
    fn survey(&self, addresses: &[SocketAddr], answers: usize) -> Vec<Vec<Exchange>> {
        let mut exchanges = vec![Vec::new(); addresses.len()];
        let end_ns = monotonic_ns() + nanoseconds(SILENCE_MAX);
        for (place, address) in addresses.iter().enumerate().cycle() {
            if exchanges.iter().all(|own| own.len() >= answers) || monotonic_ns() >= end_ns {
                break;
            }
            if exchanges[place].len() < answers {
                self.send(place, *address);
                let open = exchanges.iter().filter(|own| own.len() < answers).count();
                // An answer is read before the next probe is sent, which would add to its time.
                while let Some(answer) = self.receive(SURVEY_INTERVAL / open as u32) {
                    note(&mut exchanges, answer);
                    if answer.0 == place
                        && answer.1.returned_ns - answer.1.sent_ns < nanoseconds(SURVEY_INTERVAL)
                    {
                        break;
                    }
                }
            }
        }
        exchanges
    }

    /// A probe that cannot be sent is like one that is lost.
    fn send(&self, place: usize, to: SocketAddr) {
        let _ = self.socket.send_to([place as u64, monotonic_ns()].map(u64::to_le_bytes).as_flattened(), to);
    }

    /// The next answer, with the place of its address. A host machine with several addresses may answer from another one.
    fn receive(&self, time_max: Duration) -> Option<(usize, Exchange)> {
        self.socket.set_read_timeout(Some(time_max.max(Duration::from_micros(1)))).ok()?;
        let mut words = [[0; 8]; ANSWER_BYTES / 8];
        let bytes = self.socket.recv(words.as_flattened_mut()).ok()?;
        let returned_ns = monotonic_ns();
        let [place, sent_ns, there_ns, wall_ns] = words.map(u64::from_le_bytes);
        (bytes == ANSWER_BYTES && (self.since_ns..=returned_ns).contains(&sent_ns))
            .then_some((place as usize, Exchange { sent_ns, there_ns, wall_ns, returned_ns }))
    }
}

fn note(exchanges: &mut [Vec<Exchange>], (place, exchange): (usize, Exchange)) {
    exchanges.get_mut(place).into_iter().for_each(|own| own.push(exchange));
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn socket() -> (UdpSocket, SocketAddr) {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = socket.local_addr().unwrap();
        (socket, address)
    }

    #[test]
    fn only_an_address_that_answers_has_a_round_trip() {
        let ((answering, near), (_silent, nowhere)) = (socket(), socket());
        let _responder = Responder::start(answering).unwrap();
        let found = round_trips(socket().0, &[nowhere, near]);
        assert!(matches!(found[..], [None, Some(_)]), "{found:?}");
    }

    #[test]
    fn lost_probes_are_repeated_and_the_answer_has_a_time_between_question_and_answer() {
        let (lossy, address) = socket();
        let responder = std::thread::spawn(move || {
            (0..3).for_each(|_| _ = lossy.recv(&mut [0; PROBE_BYTES]).unwrap());
            Responder::start(lossy).unwrap()
        });
        let watch = ClockWatch::start(socket().0, vec![(address, END_CHECK)]).unwrap();
        let Exchange { sent_ns, there_ns, returned_ns, .. } = watch.exchanges()[0][0];
        assert!(sent_ns <= there_ns && there_ns <= returned_ns);
        responder.join().unwrap();
    }

    #[test]
    fn an_answer_counts_for_its_own_probe_although_later_ones_were_sent() {
        let ((distant, address), delay) = (socket(), 5 * SURVEY_INTERVAL);
        std::thread::spawn(move || {
            let mut answer = [0; ANSWER_BYTES];
            for _ in 0..ANSWERS {
                let (_, from) = distant.recv_from(&mut answer).unwrap();
                crate::clock::wait(delay);
                distant.send_to(&answer, from).unwrap();
            }
        });
        assert!(round_trips(socket().0, &[address])[0] >= Some(delay));
    }
}
