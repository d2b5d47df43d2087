//! Reads that are answered without ordering them (OSDI '99 §5.1).
//!
//! A replica's *horizon* is the last entry for which it has made a certificate, unless a later plan has dropped it. It answers a read once it has executed the horizon that it had
//! when the read arrived, from a state without a tentative entry. The client accepts a result that 2f + 1 replicas have returned, from
//! whichever entries: see `qlab_parts::votes::unordered`.
//!
//! # Why it is linearizable
//!
//! Let *c* be the last entry that is committed when the read begins, known to any replica or not. 2f + 1 replicas have sent COMMIT for it, or
//! could have, so a correct one of them is among those whose result is accepted. Its horizon is at least *c*, also after a restart: the
//! certificate is durable until a stable checkpoint covers it, and no plan ends before *c*. So the result is that of the state after an entry *i* ≥ *c*, and *i* is committed
//! before the read ends. Put the read after entry *i*. Every operation that has ended before it began lies at or before *c*. Every one that
//! begins after its end is either ordered after *i*, or is such a read with a *c* of at least *i*. The other answers only show that this one is
//! among them, so their entries do not matter.
//!
//! # Why a primary cannot block clients
//!
//! In the paper, replicas answer at once, and so every operation needs 2f + 1 answers. A primary that cuts off f correct replicas and gives no
//! answers itself then blocks all clients (Berger, Reiser and Bessani, SRDS 2021). Here the wait for the horizon takes the place of that rule,
//! and ordered operations need only f + 1 answers. A correct replica answers or refuses a read within two status intervals. So the client
//! hears from 2f + 1 replicas, and soon has the read ordered unless they agree.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::client::Form;
use qlab_kernel::{Batch, Commit, Effects, Index, Refusal, Ticket, Time, mutant};

use crate::Pbft;

/// The reads that wait for their horizons, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    horizon: Index,
    waiting: VecDeque<Read>,
    bytes: usize,
}

#[derive(Debug)]
struct Read {
    ticket: Ticket,
    batch: Batch,
    form: Form,
    horizon: Index,
    at: Time,
}

impl Reads {
    pub(crate) fn note_certificate(&mut self, seq: Index) {
        self.horizon = self.horizon.max(seq);
    }

    /// A view has begun. Its plan ends at or after every committed entry, so later certificates no longer matter. The one of the next entry
    /// still does, because that may have been executed tentatively.
    pub(crate) fn note_plan(&mut self, last: Index, executed: Index) {
        let limit = last.max(executed.next());
        self.horizon = self.horizon.min(limit);
        self.waiting.iter_mut().for_each(|read| read.horizon = read.horizon.min(limit));
    }

    /// Answers the reads that wait for no later entry than `executed`. No entry may be executed tentatively.
    pub(crate) fn answer(&mut self, executed: Index, effects: &mut Effects<Pbft>) {
        while let Some(Read { ticket, batch, form, .. }) = self.pop_if(|read| read.horizon <= executed) {
            effects.commit(Commit::Query { ticket, batch, unordered_in: Some(form) });
        }
    }

    /// Refuses the reads that have waited for so long.
    pub(crate) fn refuse_older(&mut self, now: Time, age: Duration, effects: &mut Effects<Pbft>) {
        while let Some(Read { ticket, batch, .. }) = self.pop_if(|read| read.at + age <= now) {
            effects.refuse(ticket, batch, Refusal::Conflict);
        }
    }

    fn pop_if(&mut self, is_due: impl FnOnce(&mut Read) -> bool) -> Option<Read> {
        self.waiting.pop_front_if(is_due).inspect(|read| self.bytes -= read.bytes())
    }

    pub(crate) fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl Read {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.batch.len()
    }
}

impl Pbft {
    pub(crate) fn on_read(
        &mut self,
        at: Time,
        ticket: Ticket,
        batch: Batch,
        form: Form,
        effects: &mut Effects<Self>,
    ) {
        let horizon = mutant!(self.reads.horizon, UNAWAITED_HORIZON, self.answered());
        let read = Read { ticket, batch, form, horizon, at };
        // A tentative entry has a certificate, so it is within the horizon.
        if read.horizon <= self.executed {
            effects.commit(Commit::Query { ticket, batch: read.batch, unordered_in: Some(form) });
        } else if self.reads.bytes + read.bytes() > self.config.client_bytes_max {
            effects.refuse(ticket, read.batch, Refusal::Conflict);
        } else {
            self.reads.bytes += read.bytes();
            self.reads.waiting.push_back(read);
        }
    }
}
