//! Writes that wait to be packed into a log entry, in order of arrival. Callers limit their total size, see `bytes`.

use std::collections::VecDeque;

use qlab_kernel::limits::BATCH_BYTES_MAX;
use qlab_kernel::{Batch, Effects, Protocol, Refusal, Request, Ticket};

use crate::WaitingReads;
use crate::copies::LogMemory;

/// More requests than the bytes of an entry have room for.
pub const ENTRY_REQUESTS_MAX: usize = 1 << 16;

/// Writes that have arrived and are not in the log yet.
#[derive(Debug, Default)]
pub struct Intake {
    waiting: VecDeque<(Ticket, Batch)>,
    bytes: usize,
    commands: usize,
    memory: LogMemory,
}

impl Intake {
    /// Adds a request at the end.
    pub fn push(&mut self, ticket: Ticket, batch: Batch) {
        self.bytes += batch.len();
        self.commands += weight(&batch);
        self.waiting.push_back((ticket, batch));
    }

    /// Bytes of the waiting requests.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether no request waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Packs the next entry: as many requests as fit into `bytes_max`, at least one. A single large request is shared, not copied.
    ///
    /// `None` if no request waits.
    pub fn pack(&mut self, bytes_max: usize) -> Option<Batch> {
        self.pack_at_most(ENTRY_REQUESTS_MAX, bytes_max)
    }

    /// The same with a limit on the requests, too.
    pub fn pack_at_most(&mut self, requests_max: usize, bytes_max: usize) -> Option<Batch> {
        let bytes_max = bytes_max.min(BATCH_BYTES_MAX);
        let (mut count, mut bytes) = (0, 0);
        for (_, batch) in &self.waiting {
            if count > 0 && (count >= requests_max || bytes + batch.len() > bytes_max) {
                break;
            }
            count += 1;
            bytes += batch.len();
            self.commands -= weight(batch);
        }
        self.bytes -= bytes;
        if count <= 1 {
            return self.waiting.pop_front().map(|(_, batch)| self.memory.keep(batch));
        }
        Some(self.memory.join(bytes, self.waiting.drain(..count).map(|(_, batch)| batch)))
    }

    /// Refuses all waiting requests.
    pub fn refuse_all<P: Protocol>(&mut self, refusal: Refusal, effects: &mut Effects<P>) {
        (self.bytes, self.commands) = (0, 0);
        for (ticket, batch) in self.waiting.drain(..) {
            effects.refuse(ticket, batch, refusal);
        }
    }
}

/// The commands of a request. An opening counts as one.
pub(crate) fn weight(batch: &Batch) -> usize {
    batch.commands().max(1)
}

/// A leader's waiting requests.
#[derive(Debug, Default)]
pub struct Requests {
    /// Writes that are not in the log yet.
    pub writes: Intake,
    /// Reads that are not confirmed yet.
    pub reads: WaitingReads,
}

impl Requests {
    /// Number of waiting commands.
    #[must_use]
    pub fn backlog(&self) -> usize {
        self.writes.commands + self.reads.commands()
    }

    /// Adds a request. Refuses it as busy beyond `bytes_max` bytes of writes, and of reads, or `reads_max` reads.
    pub fn push<P: Protocol>(
        &mut self,
        ticket: Ticket,
        request: Request,
        (bytes_max, reads_max): (usize, usize),
        effects: &mut Effects<P>,
    ) {
        let Self { writes, reads } = self;
        match request {
            Request::Write(batch) if writes.bytes() + batch.len() <= bytes_max => writes.push(ticket, batch),
            Request::Read(batch) if reads.len() < reads_max && reads.bytes() + batch.len() <= bytes_max => {
                reads.push(ticket, batch);
            }
            Request::Write(batch) | Request::Read(batch) => effects.refuse(ticket, batch, Refusal::Busy),
        }
    }

    /// Refuses all requests, because another replica leads.
    pub fn refuse_all<P: Protocol>(&mut self, effects: &mut Effects<P>) {
        self.writes.refuse_all(Refusal::NotLeader(None), effects);
        self.reads.refuse_all(effects);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::{Sequence, SessionId};

    fn request(session: u64, bytes: usize) -> Batch {
        Batch::of(SessionId(session), Sequence(1), &[&vec![0; bytes]])
    }

    #[test]
    fn pack_takes_requests_in_order_up_to_the_limit_but_at_least_one() {
        let mut intake = Intake::default();
        for session in 1..=4 {
            intake.push(Ticket(session), request(session, 100));
        }
        let sessions = |batch: Batch| batch.bursts().map(|burst| burst.session.0).collect::<Vec<_>>();
        assert_eq!(intake.pack(300).map(sessions), Some(vec![1, 2]));
        assert_eq!(intake.pack(1).map(sessions), Some(vec![3]));
        assert_eq!(intake.pack(300).map(sessions), Some(vec![4]));
        assert_eq!((intake.bytes(), intake.pack(300)), (0, None));
    }

    #[test]
    fn the_backlog_counts_each_command_of_a_packed_request() {
        let (mut requests, packed) =
            (Requests::default(), Batch::of(SessionId(1), Sequence(1), &[&b"a"[..]; 5]));
        requests.writes.push(Ticket(1), packed.clone());
        requests.writes.push(Ticket(1), request(2, 1));
        requests.reads.push(Ticket(1), packed);
        assert_eq!(requests.backlog(), 11);
        requests.writes.pack(1);
        assert_eq!(requests.backlog(), 6);
    }

    #[test]
    fn a_single_request_is_copied_only_if_it_may_share_its_buffer() {
        for (bytes, is_copied) in [(100, true), (10_000, false)] {
            let (mut intake, batch) = (Intake::default(), request(1, bytes));
            intake.push(Ticket(1), batch.clone());
            let entry = intake.pack(1000).unwrap();
            assert_eq!((&entry, batch.bytes().is_unique()), (&batch, is_copied));
        }
    }
}
