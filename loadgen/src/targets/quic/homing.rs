//! When a client of a system without a leader goes back to its first replica, its *home*.
//!
//! A connection proves nothing, because the replica may still be cut off from its peers. So a client that is
//! away sends its home a read, outside the load, and goes back when that is answered. The pauses between these
//! probes double. A home may answer reads and no writes, as with a slow disk. So each return that does not last
//! makes the pauses four times as long, without a limit.

use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Batch, Command, Request, Sequence, SessionId};

/// The first pause, and the interval in which clients are looked at.
const PAUSE_NS: u64 = 250_000_000;
const DOUBLINGS_MAX: u64 = 3;
/// A return has lasted if the client is still at home after this time.
const LASTING_NS: u64 = 3_000_000_000;

#[derive(Debug)]
pub(super) struct Homing {
    clients: Vec<Client>,
    look_at_ns: u64,
    returning: Vec<usize>,
    /// The owner of the generator's sessions; `None` before its first request.
    owner: Option<u16>,
}

#[derive(Clone, Copy, Debug)]
struct Client {
    home: usize,
    probes: u64,
    /// Its probes and its returns since it last stayed at home, and when it was last seen away.
    recent_probes: u64,
    returns: u32,
    away_ns: u64,
    /// `None` while it is at home, or not connected to it.
    probe_at_ns: Option<u64>,
}

impl Homing {
    pub(super) fn new(homes: impl Iterator<Item = usize>) -> Self {
        let clients = homes
            .map(|home| Client {
                home,
                probes: 0,
                recent_probes: 0,
                returns: 0,
                away_ns: 0,
                probe_at_ns: None,
            })
            .collect();
        Self { clients, look_at_ns: 0, returning: Vec::new(), owner: None }
    }

    /// The generator sends a request.
    pub(super) fn asked(&mut self, request: &Request) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        if self.owner.is_none() {
            self.owner = batch.bursts().next().map(|burst| burst.session.owner());
        }
    }

    /// The clients whose probes are due, with their homes. `is_away` is given the same.
    pub(super) fn take_probes(
        &mut self,
        now_ns: u64,
        is_away: impl Fn(usize, usize) -> bool,
    ) -> Vec<(usize, usize)> {
        let mut due = Vec::new();
        if now_ns < self.look_at_ns {
            return due;
        }
        self.look_at_ns = now_ns + PAUSE_NS;
        for (number, client) in self.clients.iter_mut().enumerate() {
            if !is_away(number, client.home) {
                client.probe_at_ns = None;
                if now_ns >= client.away_ns + LASTING_NS {
                    (client.recent_probes, client.returns) = (0, 0);
                }
                continue;
            }
            client.away_ns = now_ns;
            if client.probe_at_ns.take_if(|at_ns| *at_ns <= now_ns).is_some() {
                client.probes += 1;
                client.recent_probes += 1;
                due.push((number, client.home));
            }
            let pause_ns = PAUSE_NS << client.recent_probes.min(DOUBLINGS_MAX);
            let pause_ns = pause_ns.saturating_mul(4_u64.saturating_pow(client.returns));
            client.probe_at_ns.get_or_insert(now_ns.saturating_add(pause_ns));
        }
        due
    }

    /// A read of a key that no load uses, in a session that no load uses.
    pub(super) fn probe(&self, client: usize) -> Option<Request> {
        let (session, get) =
            (SessionId::owned(self.owner?, client as u64), Command::Get { key: b"home?" }.to_bytes());
        Some(Request::Read(Batch::of(session, Sequence(self.clients[client].probes), &[&get])))
    }

    /// A frame has arrived from a replica that its client does not use.
    pub(super) fn note(&mut self, client: usize, place: usize, frame: &[u8]) {
        let is_served = answers(frame).flatten().any(|answer| matches!(answer.body, AnswerBody::Values(_)));
        let Client { home, probe_at_ns, returns, .. } = &mut self.clients[client];
        // Several probes may be answered together.
        if is_served && place == *home && probe_at_ns.take().is_some() {
            *returns += 1;
            self.returning.push(client);
        }
    }

    pub(super) fn take_returning(&mut self) -> Option<(usize, usize)> {
        self.returning.pop().map(|client| (client, self.clients[client].home))
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::client::AnswerBuilder;

    use super::*;

    #[test]
    fn only_a_client_that_is_away_probes_and_its_pauses_double_up_to_a_limit() {
        let (mut homing, mut probed) = (Homing::new([0, 1].into_iter()), Vec::new());
        for look in 0..32 {
            for probe in homing.take_probes(look * PAUSE_NS, |client, _| client == 1) {
                assert_eq!(probe, (1, 1));
                probed.push(look);
            }
        }
        assert_eq!(probed, [1, 3, 7, 15, 23, 31]);
    }

    #[test]
    fn a_home_that_is_left_again_at_once_gets_ever_fewer_returns() {
        let mut answer = AnswerBuilder::new();
        answer.begin_values(SessionId(0), Sequence(1), qlab_kernel::Index::ZERO);
        answer.push_value(0, b"");
        let (frame, mut homing, mut returns) = (answer.finish(), Homing::new([0].into_iter()), 0);
        for look in 0..240 {
            if !homing.take_probes(look * PAUSE_NS, |_, _| true).is_empty() {
                homing.note(0, 0, &frame);
                homing.note(0, 0, &frame);
            }
            returns += std::iter::from_fn(|| homing.take_returning()).count();
        }
        assert_eq!(returns, 3, "in one minute");
    }

    #[test]
    fn a_notice_does_not_show_that_a_home_serves() {
        let (mut homing, mut notice) = (Homing::new([0].into_iter()), AnswerBuilder::new());
        notice.moved(None);
        homing.note(0, 0, &notice.finish());
        assert_eq!(homing.take_returning(), None);
    }
}
