//! Whether UDP datagrams pass between host machines, how long they take, and what the other clock shows.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use qlab_loadgen::clock::monotonic_ns;

use crate::clock::Stopwatch;

/// Datagrams sent to each address, in case some are lost.
const PROBES: u32 = 5;
/// Time that the answer to a probe has.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(400);
/// The same on a path on which an answer has come later than that.
const LATE_ANSWER_TIME_MAX: Duration = Duration::from_secs(2);
/// Bytes of a probe: its number.
const PROBE_BYTES: usize = 4;
/// Bytes of an answer: the probe's number, and the time at which it was answered. The lengths differ, so that no answer is answered.
const ANSWER_BYTES: usize = PROBE_BYTES + 8;

/// Answers every probe, on a thread that runs until the program ends. Returns the port.
pub fn answer_probes() -> io::Result<u16> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    let port = socket.local_addr()?.port();
    let answer = move || {
        let mut answer = [0; ANSWER_BYTES];
        loop {
            // An error concerns an earlier answer, which did not arrive.
            if let Ok((PROBE_BYTES, from)) = socket.recv_from(&mut answer) {
                answer[PROBE_BYTES..].copy_from_slice(&monotonic_ns().to_le_bytes());
                let _ = socket.send_to(&answer, from);
            }
        }
    };
    std::thread::Builder::new().name("probes".into()).spawn(answer)?;
    Ok(port)
}

/// The shortest round trip to an address that answers probes; `None` if no probe was answered.
pub fn round_trip(to: SocketAddr) -> Option<Duration> {
    let mut prober = Prober::new(to).ok()?;
    let began = Stopwatch::start();
    let in_time = (0..PROBES).take_while(|_| began.elapsed() < 2 * LATE_ANSWER_TIME_MAX);
    let answered = in_time.filter_map(|_| prober.ask());
    answered.map(|(sent_ns, _, returned_ns)| Duration::from_nanos(returned_ns - sent_ns)).min()
}

/// Sends probes to an address.
pub struct Prober {
    socket: UdpSocket,
    to: SocketAddr,
    sent: u32,
}

impl Prober {
    /// Opens a socket.
    pub fn new(to: SocketAddr) -> io::Result<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        socket.set_read_timeout(Some(ANSWER_TIME_MAX))?;
        Ok(Self { socket, to, sent: 0 })
    }

    /// Sends a probe and waits for its answer. Returns when it was sent, what the other clock showed, and when the answer arrived.
    /// A late answer to an earlier probe only extends the wait. A host machine with several addresses may answer from another one.
    pub fn ask(&mut self) -> Option<(u64, u64, u64)> {
        self.sent += 1;
        let probe = self.sent.to_le_bytes();
        let sent_ns = monotonic_ns();
        self.socket.send_to(&probe, self.to).ok()?;
        let mut answer = [0; ANSWER_BYTES];
        loop {
            let bytes = self.socket.recv(&mut answer).ok()?;
            let returned_ns = monotonic_ns();
            let Some((number, time)) =
                answer.split_first_chunk::<PROBE_BYTES>().filter(|_| bytes == ANSWER_BYTES)
            else {
                continue;
            };
            if *number == probe {
                return Some((sent_ns, u64::from_le_bytes(time.try_into().ok()?), returned_ns));
            }
            self.socket.set_read_timeout(Some(LATE_ANSWER_TIME_MAX)).ok()?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_that_answers_has_a_round_trip() {
        let port = answer_probes().unwrap();
        assert!(round_trip((Ipv4Addr::LOCALHOST, port).into()).is_some());
        let silent = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert_eq!(round_trip(silent.local_addr().unwrap()), None);
    }

    #[test]
    fn the_answer_contains_a_time_between_question_and_answer() {
        let port = answer_probes().unwrap();
        let mut prober = Prober::new((Ipv4Addr::LOCALHOST, port).into()).unwrap();
        for _ in 0..100 {
            let (sent_ns, there_ns, returned_ns) = (0..PROBES).find_map(|_| prober.ask()).unwrap();
            assert!(sent_ns <= there_ns && there_ns <= returned_ns);
        }
    }

    #[test]
    fn a_round_trip_may_take_longer_than_the_first_probe_waits() {
        let distant = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let mut prober = Prober::new(distant.local_addr().unwrap()).unwrap();
        let delay = ANSWER_TIME_MAX + Duration::from_millis(100);
        std::thread::spawn(move || {
            let mut answer = [0; ANSWER_BYTES];
            while let Ok((_, from)) = distant.recv_from(&mut answer) {
                crate::clock::wait(delay);
                distant.send_to(&answer, from).unwrap();
            }
        });
        let (sent_ns, _, returned_ns) = (0..PROBES).find_map(|_| prober.ask()).unwrap();
        assert!(Duration::from_nanos(returned_ns - sent_ns) >= delay);
    }
}
