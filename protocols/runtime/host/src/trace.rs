//! What a replica records to explain the latency of its clients: the way of sampled commands through it, and its stalls.

mod journal;
mod recent;

use std::collections::{HashMap, VecDeque};

use qlab_driver::News;
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::{Batch, Event, Lsn, Refusal, Request, Sequence, SessionId, Time};
use qlab_trace::{CommandId, ProcessorWaits, SAMPLES_MAX, Sample, Stall, StallKind, Stalls};
use serde::{Deserialize, Serialize};

pub(crate) use self::journal::JournalTrace;
use self::recent::Recent;

/// Shortest burst that counts as a stall.
const WORK_NS_MIN: u64 = 500_000;
/// Most elections that are recorded.
const ELECTIONS_MAX: usize = 1024;

/// The record of a replica. Times are in nanoseconds, by the monotonic clock of its host machine.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Trace {
    /// When the recording began.
    pub since_ns: u64,
    /// The commands that arrived here and were answered here.
    pub passages: Sample<Passage>,
    /// The stalls of the main thread.
    pub stalls: Stalls,
    /// Time for which the main thread was ready and had no processor; `None` if the kernel does not count it.
    pub processor_wait_ns: Option<u64>,
    /// The journal's syncs, and the waits of its thread for a processor.
    pub journal_stalls: Stalls,
    /// The median, the 99th percentile and the maximum of the time of a sync; `None` without syncs.
    pub sync_ns: Option<[u64; 3]>,
    /// When the replica became a candidate or the leader.
    pub elections_ns: Vec<u64>,
}

/// The way of a command through a replica. The lengths add up to its time there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passage {
    /// When the replica first read it from its connection.
    pub arrived_ns: u64,
    /// Time until the protocol put it into an entry; zero if it needs none.
    pub batch_ns: u64,
    /// Time from the first record after that until the record was durable; zero if the answer did not wait for it.
    pub journal_ns: u64,
    /// The other time until the burst that answered it.
    pub quorum_ns: u64,
    /// Time from the beginning of that burst until the answer was queued.
    pub execution_ns: u64,
}

/// A command without an answer.
#[derive(Debug)]
struct Pending {
    passage: Passage,
    /// The record that it waits for.
    record: Option<Lsn>,
}

/// Makes the record of a replica's main thread. Until it is started, it only keeps its [`Recent`] stalls.
#[derive(Debug)]
pub(crate) struct Tracer {
    is_on: bool,
    trace: Trace,
    recent: Recent,
    journal: JournalTrace,
    waits: ProcessorWaits,
    /// When the present burst began.
    burst: Time,
    /// What it counts as if it is a stall; `None` between bursts.
    burst_kind: Option<StallKind>,
    pending: HashMap<CommandId, Pending>,
    /// Commands that wait for the next record.
    unwritten: Vec<CommandId>,
    /// Commands that wait for a record to become durable, each with the time at which it was written.
    unsynced: VecDeque<(Lsn, Time, CommandId)>,
    awaited: Lsn,
    /// Since when no requests are read.
    held_since: Option<Time>,
}

impl Tracer {
    /// For the calling thread.
    pub(crate) fn new(journal: JournalTrace) -> Self {
        Self {
            is_on: false,
            trace: Trace::default(),
            recent: Recent::default(),
            journal,
            waits: ProcessorWaits::of_this_thread(),
            burst: Time::default(),
            burst_kind: None,
            pending: HashMap::new(),
            unwritten: Vec::new(),
            unsynced: VecDeque::new(),
            awaited: Lsn::ZERO,
            held_since: None,
        }
    }

    /// Begins a new record.
    pub(crate) fn start(&mut self, now: Time) {
        self.note_processor_waits(now);
        let Self { awaited, held_since, .. } = *self;
        let started = Self { is_on: true, awaited, held_since, ..Self::new(self.journal.clone()) };
        std::mem::replace(self, started).recent.move_to(&mut self.trace.stalls);
        self.trace.since_ns = now.0;
        self.trace.processor_wait_ns = self.waits.are_counted().then_some(0);
        self.journal.set_on(true);
    }

    /// Ends the record.
    pub(crate) fn stop(&mut self) {
        self.is_on = false;
        self.pending.clear();
        self.journal.set_on(false);
    }

    /// Ends the record and returns it.
    pub(crate) fn take(&mut self) -> Trace {
        self.stop();
        let (journal_stalls, sync_ns) = self.journal.take();
        Trace { journal_stalls, sync_ns, ..std::mem::take(&mut self.trace) }
    }

    /// A burst begins, and the journal is durable up to `durable`.
    pub(crate) fn begin_burst(&mut self, now: Time, durable: Lsn) {
        (self.burst, self.burst_kind) = (now, Some(StallKind::Work));
        let waited_ns = self.note_processor_waits(now);
        if !self.is_on {
            return;
        }
        self.trace.processor_wait_ns = self.trace.processor_wait_ns.map(|ns| ns + waited_ns);
        while let Some((lsn, since, command)) = self.unsynced.pop_front_if(|(lsn, ..)| *lsn <= durable) {
            if let Some(pending) = self.pending.get_mut(&command).filter(|it| it.record == Some(lsn)) {
                pending.passage.journal_ns = now.0 - since.0;
            }
        }
    }

    /// A request has arrived in this burst.
    pub(crate) fn arrived(&mut self, request: &Request) {
        if !self.is_on {
            return;
        }
        if self.pending.len().max(self.unwritten.len()) >= SAMPLES_MAX {
            // These were probably answered elsewhere, or never.
            self.pending.clear();
            self.unwritten.clear();
        }
        let (Request::Write(batch) | Request::Read(batch)) = request;
        for command in commands(batch).filter(|command| self.trace.passages.wants(*command)) {
            self.pending.entry(command).or_insert_with(|| {
                self.unwritten.extend(matches!(request, Request::Write(_)).then_some(command));
                Pending { passage: Passage { arrived_ns: self.burst.0, ..Passage::default() }, record: None }
            });
        }
    }

    /// The protocol has put these commands into an entry in this burst.
    pub(crate) fn batched(&mut self, batch: &Batch) {
        if self.pending.is_empty() {
            return;
        }
        for command in commands(batch).filter(|command| self.trace.passages.wants(*command)) {
            if let Some(Pending { passage, record }) = self.pending.get_mut(&command) {
                (passage.batch_ns, passage.journal_ns) = (self.burst.0 - passage.arrived_ns, 0);
                *record = None;
                self.unwritten.push(command);
            }
        }
    }

    /// The last record that anything waits for after this burst is `awaited`.
    pub(crate) fn wrote(&mut self, awaited: Lsn) {
        if std::mem::replace(&mut self.awaited, awaited) == awaited {
            return;
        }
        for command in self.unwritten.drain(..) {
            if let Some(pending) = self.pending.get_mut(&command).filter(|it| it.record.is_none()) {
                pending.record = Some(awaited);
                self.unsynced.push_back((awaited, self.burst, command));
            }
        }
    }

    /// A frame of answers is queued. Where every replica answers, one that names the leader still keeps the request.
    pub(crate) fn answered(&mut self, frame: &[u8], now: Time, every_replica_answers: bool) {
        if self.pending.is_empty() {
            return;
        }
        for answer in answers(frame).flatten() {
            if every_replica_answers && matches!(answer.body, AnswerBody::Refused(Refusal::NotLeader(_))) {
                continue;
            }
            let is_result = matches!(answer.body, AnswerBody::Written(_) | AnswerBody::Values(_));
            for command in numbered(answer.session, answer.first, answer.count) {
                // A refused command begins anew when it is sent again.
                if self.trace.passages.wants(command)
                    && let Some(Pending { mut passage, .. }) = self.pending.remove(&command)
                    && is_result
                {
                    let waited_ns = self.burst.0 - passage.arrived_ns;
                    passage.quorum_ns = waited_ns - passage.batch_ns - passage.journal_ns;
                    passage.execution_ns = now.0 - self.burst.0;
                    self.trace.passages.add(command, passage);
                }
            }
        }
    }

    /// The burst has ended: its messages are sent, and the next ones are received. Further calls have no effect.
    pub(crate) fn end_burst(&mut self, clock: impl FnOnce() -> Time) {
        let Some(kind) = self.burst_kind.take() else { return };
        let now = clock();
        let length_ns = now.0 - self.burst.0;
        if kind == StallKind::Snapshot || length_ns >= WORK_NS_MIN {
            self.stall(kind, now, length_ns);
        }
    }

    /// Whether requests are left in their connections from now on.
    pub(crate) fn hold_clients(&mut self, holds: bool, now: Time) {
        if holds {
            self.held_since.get_or_insert(now);
        } else if let Some(since) = self.held_since.take() {
            self.stall(StallKind::Backlog, now, now.0 - since.0);
        }
    }

    /// Records elections and snapshots.
    pub(crate) fn note(&mut self, news: &News<'_>) {
        match news {
            _ if self.burst_kind.is_none() => {}
            News::Captured(_) | News::Restored => self.burst_kind = Some(StallKind::Snapshot),
            News::Event(Event::Campaigned(_) | Event::Elected(_))
                if self.is_on && self.trace.elections_ns.len() < ELECTIONS_MAX =>
            {
                self.trace.elections_ns.push(self.burst.0);
            }
            _ => {}
        }
    }

    /// Notes the waits for a processor since the last call, and returns their length.
    fn note_processor_waits(&mut self, now: Time) -> u64 {
        let waited_ns = self.waits.take_ns(now.0);
        self.stall(StallKind::Processor, now, waited_ns);
        waited_ns
    }

    fn stall(&mut self, kind: StallKind, end: Time, length_ns: u64) {
        let stall = Stall { kind, end_ns: end.0, length_ns };
        if self.is_on { self.trace.stalls.add(stall) } else { self.recent.add(stall) }
    }
}

fn commands(batch: &Batch) -> impl Iterator<Item = CommandId> {
    batch.bursts().flat_map(|burst| numbered(burst.session, burst.first, burst.count))
}

fn numbered(session: SessionId, first: Sequence, count: u32) -> impl Iterator<Item = CommandId> {
    (0..u64::from(count)).map(move |at| CommandId::of(session, Sequence(first.0.wrapping_add(at))))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use qlab_kernel::client::AnswerBuilder;
    use qlab_kernel::{Index, Outcome};

    use super::*;

    /// A write arrives at 100 and enters an entry at 300. Its record is durable at `durable_ns`, and it is answered from 900 to 950.
    fn passage(durable_ns: Option<u64>) -> Passage {
        let batch = Batch::of(SessionId(1), Sequence(1), &[b"put"]);
        let mut tracer = Tracer::new(JournalTrace::default());
        tracer.start(Time(0));
        tracer.begin_burst(Time(100), Lsn(0));
        tracer.arrived(&Request::Write(batch.clone()));
        // The record of an earlier entry.
        tracer.wrote(Lsn(1));
        tracer.begin_burst(Time(300), Lsn(0));
        tracer.batched(&batch);
        tracer.wrote(Lsn(2));
        tracer.begin_burst(Time(400), Lsn(1));
        durable_ns.into_iter().for_each(|at_ns| tracer.begin_burst(Time(at_ns), Lsn(2)));
        tracer.begin_burst(Time(900), Lsn(1));
        let mut answer = AnswerBuilder::new();
        answer.begin_written(SessionId(1), Sequence(1), Index(1));
        answer.push_outcome(Outcome { status: 0, number: 0 });
        tracer.answered(&answer.finish(), Time(950), false);
        tracer.take().passages.commands()[0].1
    }

    #[test]
    fn a_write_waits_for_its_entry_its_own_record_and_the_quorum() {
        let expected =
            Passage { arrived_ns: 100, batch_ns: 200, journal_ns: 400, quorum_ns: 200, execution_ns: 50 };
        assert_eq!(passage(Some(700)), expected);
        assert_eq!(passage(None), Passage { journal_ns: 0, quorum_ns: 600, ..expected });
    }

    #[test]
    fn stalls_that_delay_the_order_to_start_are_recorded() {
        let ms = |ms: u64| Time(ms * 1_000_000);
        let journal = JournalTrace::default();
        let mut tracer = Tracer::new(journal.clone());
        tracer.begin_burst(ms(0), Lsn(0));
        tracer.end_burst(|| ms(10));
        tracer.begin_burst(ms(10), Lsn(0));
        tracer.note(&News::Restored);
        tracer.hold_clients(true, ms(30));
        tracer.end_burst(|| ms(30));
        journal.synced(Duration::from_millis(700));
        tracer.start(ms(730));
        tracer.hold_clients(false, ms(830));

        let trace = tracer.take();
        let stalls = trace.stalls.all().iter().chain(trace.journal_stalls.all());
        // The thread of this test may wait for a processor.
        let stalls = stalls.filter(|it| it.kind != StallKind::Processor);
        assert_eq!(
            Vec::from_iter(stalls.map(|it| (it.kind, it.length_ns / 1_000_000))),
            [
                (StallKind::Work, 10),
                (StallKind::Snapshot, 20),
                (StallKind::Backlog, 800),
                (StallKind::BlockingSync, 700)
            ]
        );
    }
}
