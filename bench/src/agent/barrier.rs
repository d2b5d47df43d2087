//! Lets the hosts run turns among themselves, so that no message of the controller is part of a turn.
//!
//! The *parties* of a turn are the hosts of its replicas, and its load generators. After each [`Step`] they wait for each
//! other. The first host of the run *coordinates*: it collects their datagrams, and lets one turn run at a time. The
//! controller only queues turns, and collects their results.
//!
//! A party repeats its datagram until the step has passed. The coordinator alone decides whether a step passes or the turn is
//! broken off, so all parties stop before the same step.

mod queue;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, ensure};
use qlab_host::control::{ContentStatus, Status};
use qlab_loadgen::clock::{monotonic_ns, nanoseconds};
use serde::{Deserialize, Serialize};

use self::queue::Queue;
use super::SILENCE_MAX;
use crate::common::clock::Stopwatch;
use crate::common::ports;
use crate::workloads::eventual::difference;

/// A datagram is repeated after the first time. Once the coordinator has it, only the answer can be lost, and the second time
/// applies. Many parties wait while a turn is measured.
const RETRY: Duration = Duration::from_millis(20);
const WAITING_RETRY: Duration = Duration::from_millis(250);
/// The coordinator sends the news of a step again after each of these times, so that one loss hardly delays a party.
const COPIES_AFTER: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(6)];
/// Longest wait for the coordinator to confirm that a party has left.
const LEAVING_TIME_MAX: Duration = Duration::from_secs(1);

static OWN: Mutex<Option<Arc<Endpoint>>> = Mutex::new(None);

/// Where an endpoint is reached. It ignores datagrams without its secret.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Coordinator {
    pub(crate) address: SocketAddr,
    secret: u64,
}

/// The place of one party in a turn.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Ticket {
    pub(crate) coordinator: Coordinator,
    /// Of the turns whose parties all wait, that with the lowest number begins.
    pub(crate) turn: u64,
    /// The hosts of replicas come first, and then the generators.
    pub(crate) party: usize,
    pub(crate) replica_hosts: usize,
    pub(crate) generators: usize,
}

/// What all parties wait for, in this order. Generators leave out the steps after `Drained`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// No other turn runs.
    Begin,
    /// The clocks of the replicas run.
    Resumed,
    /// The last operation has ended.
    Drained,
    /// The replicas have reported these contents. It may be repeated.
    Compared(Vec<ContentStatus>),
    /// All threads of the replicas sleep.
    Rested,
    End,
}

/// All parties have reached a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Passed {
    /// By the coordinator's clock.
    pub(crate) at_ns: u64,
    /// Whether contents were compared, and are equal.
    pub(crate) are_equal: bool,
    /// Whether this party has had to ask again, because all copies of the answer were lost.
    pub(crate) is_late: bool,
}

/// A party has reached a step.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Arrival {
    ticket: Ticket,
    /// The steps that it has passed.
    number: usize,
    /// `None` breaks the turn off, unless the step has passed.
    step: Option<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    Waiting,
    Passed(Passed),
    Broken,
}

/// The state of the step with this number, for one party.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Answer {
    ticket: Ticket,
    number: usize,
    state: State,
}

#[derive(Serialize, Deserialize)]
enum Datagram {
    Arrival(Arrival),
    Answer(Answer),
}

/// The one socket that this process has for all turns.
pub(crate) struct Endpoint {
    socket: UdpSocket,
    pub(crate) as_coordinator: Coordinator,
    /// The parties in this process, by [`Ticket::key`].
    parties: Mutex<BTreeMap<(u64, u64, usize), Sender<Answer>>>,
}

/// Takes part in one turn. Dropping it before its last step breaks the turn off.
pub(crate) struct Party {
    endpoint: Arc<Endpoint>,
    ticket: Ticket,
    answers: Receiver<Answer>,
    passed: usize,
    is_done: bool,
}

impl Passed {
    /// Of the steps of all parties.
    pub(crate) fn of<'a>(steps: impl IntoIterator<Item = &'a Step>, at_ns: u64) -> Self {
        let mut statuses = Vec::new();
        for step in steps {
            let Step::Compared(contents) = step else { continue };
            statuses
                .extend(contents.iter().map(|it| Status { content: Some(it.clone()), ..Status::default() }));
        }
        Self { at_ns, are_equal: difference(&[statuses]).is_none(), is_late: false }
    }
}

impl Ticket {
    const fn key(&self) -> (u64, u64, usize) {
        (self.coordinator.secret, self.turn, self.party)
    }

    /// The number of parties that a step waits for.
    const fn parties(&self, step: &Step) -> usize {
        match step {
            Step::Begin | Step::Resumed | Step::Drained => self.replica_hosts + self.generators,
            Step::Compared(_) | Step::Rested | Step::End => self.replica_hosts,
        }
    }
}

impl Endpoint {
    /// That of this process. The first call opens it at this address.
    pub(crate) fn own(listen: IpAddr) -> anyhow::Result<Arc<Self>> {
        let mut own = lock(&OWN);
        if own.is_none() {
            *own = Some(Self::open(listen).with_context(|| format!("cannot listen at {listen}"))?);
        }
        own.clone().context("the endpoint was opened")
    }

    fn open(listen: IpAddr) -> std::io::Result<Arc<Self>> {
        let socket = ports::udp(listen)?;
        let secret = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ());
        let as_coordinator = Coordinator { address: socket.local_addr()?, secret };
        let endpoint = Arc::new(Self { socket, as_coordinator, parties: Mutex::default() });
        let served = endpoint.clone();
        std::thread::Builder::new().name("barrier".into()).spawn(move || served.serve())?;
        Ok(endpoint)
    }

    pub(crate) fn join(self: &Arc<Self>, ticket: Ticket) -> Party {
        let (sender, answers) = mpsc::channel();
        lock(&self.parties).insert(ticket.key(), sender);
        Party { endpoint: self.clone(), ticket, answers, passed: 0, is_done: false }
    }

    fn serve(&self) {
        let (mut queue, mut buffer) = (Queue::default(), vec![0; u16::MAX.into()]);
        let mut copies = Vec::<(u64, SocketAddr, Answer)>::new();
        loop {
            let now_ns = monotonic_ns();
            for (_, to, answer) in copies.extract_if(.., |(due_ns, ..)| *due_ns <= now_ns) {
                self.send(&Datagram::Answer(answer), to);
            }
            let next = copies.iter().map(|(due_ns, ..)| Duration::from_nanos(due_ns - now_ns)).min();
            let received =
                self.socket.set_read_timeout(next).and_then(|()| self.socket.recv_from(&mut buffer));
            let Ok((bytes, from)) = received else { continue };
            match serde_json::from_slice(&buffer[..bytes]) {
                Ok(Datagram::Arrival(it)) if it.ticket.coordinator.secret == self.as_coordinator.secret => {
                    let now_ns = monotonic_ns();
                    for (to, answer) in queue.arrive(it, from, now_ns) {
                        self.send(&Datagram::Answer(answer), to);
                        if matches!(answer.state, State::Passed(passed) if passed.at_ns == now_ns) {
                            copies
                                .extend(COPIES_AFTER.map(|after| (now_ns + nanoseconds(after), to, answer)));
                        }
                    }
                }
                Ok(Datagram::Answer(answer)) => {
                    if let Some(party) = lock(&self.parties).get(&answer.ticket.key()) {
                        let _ = party.send(answer);
                    }
                }
                Ok(Datagram::Arrival(_)) | Err(_) => {}
            }
        }
    }

    /// A datagram that cannot be sent is like one that is lost.
    fn send(&self, datagram: &Datagram, to: SocketAddr) {
        let _ = self.socket.send_to(&serde_json::to_vec(datagram).expect("datagrams are plain data"), to);
    }
}

impl Party {
    /// Waits until all parties have reached this step. Returns `None` if the turn is broken off, which this party asks for as
    /// soon as it `is_cancelled`.
    pub(crate) fn pass(
        &mut self,
        step: Step,
        is_cancelled: &mut dyn FnMut() -> bool,
    ) -> anyhow::Result<Option<Passed>> {
        let is_generator = self.ticket.party >= self.ticket.replica_hosts;
        let is_last = matches!(step, Step::End) || is_generator && matches!(step, Step::Drained);
        let passed = self.ask(SILENCE_MAX, &mut || (!is_cancelled()).then(|| step.clone()))?;
        self.is_done = is_last || passed.is_none();
        self.passed += 1;
        Ok(passed)
    }

    fn ask(
        &mut self,
        silence_max: Duration,
        step: &mut dyn FnMut() -> Option<Step>,
    ) -> anyhow::Result<Option<Passed>> {
        let (ticket, number, mut heard) = (self.ticket, self.passed, Stopwatch::start());
        let mut retry = RETRY;
        loop {
            let address = ticket.coordinator.address;
            ensure!(heard.elapsed() < silence_max, "no datagram has come from {address} for {silence_max:?}");
            self.endpoint.send(&Datagram::Arrival(Arrival { ticket, number, step: step() }), address);
            let sent = Stopwatch::start();
            while let Ok(answer) = self.answers.recv_timeout(retry.saturating_sub(sent.elapsed())) {
                match answer.state {
                    _ if answer.number != number => {}
                    State::Waiting => (heard, retry) = (Stopwatch::start(), WAITING_RETRY),
                    State::Passed(passed) => return Ok(Some(passed)),
                    State::Broken => return Ok(None),
                }
            }
        }
    }
}

impl Drop for Party {
    fn drop(&mut self) {
        if !self.is_done {
            let _ = self.ask(LEAVING_TIME_MAX, &mut || None);
        }
        lock(&self.endpoint.parties).remove(&self.ticket.key());
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// The address of a relay to the coordinator that drops two of three datagrams in each direction.
    fn lossy(coordinator: Coordinator) -> Coordinator {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = socket.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut buffer, mut party, mut counts) = ([0; 2000], address, [0, 0]);
            while let Ok((bytes, from)) = socket.recv_from(&mut buffer) {
                let is_answer = from == coordinator.address;
                party = if is_answer { party } else { from };
                counts[usize::from(is_answer)] += 1;
                if counts[usize::from(is_answer)] % 3 == 0 {
                    let to = if is_answer { party } else { coordinator.address };
                    socket.send_to(&buffer[..bytes], to).unwrap();
                }
            }
        });
        Coordinator { address, ..coordinator }
    }

    #[test]
    fn parties_agree_on_each_step_despite_loss_and_stop_when_one_is_dropped() {
        let [first, second] = [(); 2].map(|()| Endpoint::open(Ipv4Addr::LOCALHOST.into()).unwrap());
        let coordinator = first.as_coordinator;
        let ticket = Ticket { coordinator, turn: 0, party: 0, replica_hosts: 2, generators: 0 };
        let mut near = first.join(ticket);
        let mut far = second.join(Ticket { coordinator: lossy(coordinator), party: 1, ..ticket });
        let far = std::thread::spawn(move || {
            [Step::Begin, Step::Resumed].map(|step| far.pass(step, &mut || false).unwrap())
        });
        let begun = near.pass(Step::Begin, &mut || false).unwrap();
        drop(near);
        let times = far.join().unwrap().map(|passed| Some(passed?.at_ns));
        assert_eq!(times, [Some(begun.unwrap().at_ns), None]);
    }
}
