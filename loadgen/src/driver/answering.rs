//! Processes answers. Session and number identify the operation; an answer without a waiting operation is stale.

use qlab_kernel::client::{Answer, AnswerBody};
use qlab_kernel::command::TAKEN;
use qlab_kernel::ids::Generation;
use qlab_kernel::{Outcome, Refusal, Sequence};
use qlab_machines::kv;
use qlab_trace::CommandId;

use super::lane::Op;
use super::session::{LaneKind, Opening, kind_of, number_of};
use super::timeouts::Attempts;
use super::{Driver, Source};
use crate::audit::Check;
use crate::history::{ABSENT, End, FOREIGN, Kind};
use crate::mix::Class;

impl Driver {
    pub(super) fn answer(&mut self, link: usize, answer: &Answer<'_>, now_ns: u64) {
        let number = number_of(answer.session);
        match answer.body {
            AnswerBody::Moved(leader) => self.redirect(link, leader, now_ns),
            _ if !self.has_lane(number, answer) => self.results.counters.stale += 1,
            AnswerBody::Refused(refusal) => self.refused(number, answer, refusal, now_ns),
            AnswerBody::Written(outcomes) if answer.first == Sequence::ZERO => {
                self.opened(number, outcomes.iter().next(), now_ns);
            }
            AnswerBody::Written(outcomes) => {
                self.progress(number, now_ns);
                for (sequence, outcome) in numbers(answer).zip(outcomes.iter()) {
                    self.written(number, answer, sequence, outcome, now_ns);
                }
            }
            AnswerBody::Values(values) => {
                self.progress(number, now_ns);
                for (sequence, (status, value)) in numbers(answer).zip(values.iter()) {
                    self.found(number, answer, sequence, status, value, now_ns);
                }
            }
        }
    }

    /// Whether the answer belongs to a current lane.
    fn has_lane(&mut self, number: usize, answer: &Answer<'_>) -> bool {
        self.sessions.get_mut(number).is_some_and(|session| session.lane(answer.session).is_some())
    }

    fn refused(&mut self, number: usize, answer: &Answer<'_>, refusal: Refusal, now_ns: u64) {
        let session = &mut self.sessions[number];
        let link = session.link;
        let parked = match session.lane(answer.session) {
            Some(lane) if answer.first > Sequence::ZERO => lane.park(answer.first, answer.count),
            _ => {
                session.opening = Opening::Wanted;
                0
            }
        };
        match refusal {
            Refusal::Busy => {
                self.results.counters.busy += parked as u64;
                self.pause(number, now_ns);
            }
            Refusal::Conflict => {
                session.reads.note_conflicts(parked);
                self.has_conflicts = true;
                self.resend_parked(number, now_ns);
            }
            Refusal::NotLeader(leader) => self.redirect(link, leader, now_ns),
        }
    }

    fn opened(&mut self, number: usize, outcome: Option<Outcome>, now_ns: u64) {
        let session = &mut self.sessions[number];
        let opening = session.opening;
        match outcome {
            Some(Outcome { status: Outcome::OPENED, .. }) => session.opening = Opening::Open,
            // A session of this generation was evicted, perhaps one of another load with the same identity.
            Some(Outcome { status: Outcome::EXPIRED, number: floor })
                if session.opening != Opening::Open && Generation(floor) > session.generation =>
            {
                session.generation = Generation(floor);
                session.renew(number, &mut self.rng);
            }
            _ => return,
        }
        // A replica opens its own sessions without a quorum. Only an answer to the reads shows that it serves.
        if self.has_bound_sessions && session.reads.has_sent() {
            return self.mark(number);
        }
        self.progress(number, now_ns);
        if let Opening::Asked { at_ns } = opening {
            let progress = &mut self.by_group[self.groups.of_number(number)].progress;
            progress.note(LaneKind::Writes, Attempts { first_ns: at_ns, last_ns: at_ns }, now_ns);
        }
        self.mark(number);
    }

    fn written(
        &mut self,
        number: usize,
        answer: &Answer<'_>,
        sequence: Sequence,
        outcome: Outcome,
        now_ns: u64,
    ) {
        match outcome.status {
            Outcome::EXPIRED => return self.session_expired(number, answer, now_ns),
            Outcome::OUT_OF_WINDOW | Outcome::SETTLED if self.awaits(number, answer, sequence) => {
                return self.session_expired(number, answer, now_ns);
            }
            _ => {}
        }
        let Some(op) = self.take(number, answer, sequence, now_ns) else { return };
        if op.class == Class::Lock {
            return self.lock_answered(number, op, (outcome.status, outcome.number), now_ns);
        }
        let end = match (op.kind, outcome.status) {
            (Kind::Put, kv::DELETED | kv::ABSENT) if op.deletes => End::Ok,
            (Kind::Put, kv::STORED) | (Kind::CompareAndSet, kv::SWAPPED) if !op.deletes => End::Ok,
            // The key held another value: a write-once register was taken, or the expected value differed.
            (Kind::CompareAndSet, kv::MISMATCH) | (Kind::Put, TAKEN) => End::Mismatch,
            (Kind::Put | Kind::CompareAndSet, kv::TOO_LARGE | kv::FULL | Outcome::MALFORMED) => End::Failed,
            _ => return self.wrongly_answered(number, &op, now_ns),
        };
        // A refusal may need neither a sync nor a quorum.
        if op.kind == Kind::Put && end != End::Failed {
            let took_ns = now_ns.saturating_sub(op.sent_ns);
            self.round_trip_ns = Some(self.round_trip_ns.map_or(took_ns, |ns| ns.min(took_ns)));
        }
        if let (End::Ok, Some(contexts)) = (end, &mut self.command_builder.contexts) {
            contexts.wrote(op.key, op.value, op.sent_ns, now_ns, outcome.number);
        }
        if let Some(object) = &self.command_builder.object {
            object.written(op.value, op.sent_ns, end == End::Ok);
        }
        if end == End::Ok {
            self.results.track(&op, outcome.number, now_ns);
        }
        self.tally_write(&op, end);
        self.results.answered(&op, op.value, end, now_ns);
        if outcome.status == kv::FULL {
            self.refused_as_full(number, &op, now_ns);
        } else {
            self.ended(number);
        }
    }

    /// Siblings that the client does not know may fill a key, such as those of writes whose answers were lost. So the client reads the key
    /// from the replica that has refused the write, and its next write replaces them. The write has failed, but it keeps its place in a closed
    /// loop until the read ends.
    fn refused_as_full(&mut self, number: usize, op: &Op, now_ns: u64) {
        self.results.counters.full += 1;
        let contexts = self.command_builder.contexts.as_mut();
        let needs_read =
            contexts.is_some_and(|contexts| contexts.refused(op.key, op.value, op.sent_ns, now_ns));
        if !needs_read || self.is_sweeping() {
            return self.ended(number);
        }
        self.results.counters.rereads += 1;
        let process = self.results.processes.take();
        self.enqueue(number, Op { kind: Kind::Get, deletes: false, sent_ns: 0, process, ..*op });
    }

    fn tally_write(&mut self, op: &Op, end: End) {
        let is_audited = self.auditor.has_taken(op.key);
        let check = match (op.kind, end) {
            (Kind::Put, End::Ok) if !self.is_sweeping() => Check::Write,
            (Kind::Put, End::Mismatch) => Check::Contest,
            (Kind::CompareAndSet, End::Ok) => Check::Swap,
            (Kind::CompareAndSet, End::Mismatch) if is_audited => Check::AbsentSwap,
            (Kind::CompareAndSet, End::Mismatch) => Check::StaleSwap,
            _ => return,
        };
        self.auditor.tally.passed(check);
    }

    pub(super) const fn is_sweeping(&self) -> bool {
        matches!(self.source, Source::Sweep { .. })
    }

    /// The answer does not fit the command, so the outcome is unknown.
    pub(super) fn wrongly_answered(&mut self, number: usize, op: &Op, now_ns: u64) {
        self.results.unknown(op, now_ns);
        self.ended(number);
    }

    fn found(
        &mut self,
        number: usize,
        answer: &Answer<'_>,
        sequence: Sequence,
        status: u8,
        value: &[u8],
        now_ns: u64,
    ) {
        let Some(op) = self.take(number, answer, sequence, now_ns) else { return };
        if op.class == Class::Lock {
            let token = value.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
            return self.lock_answered(number, op, (status, token), now_ns);
        }
        let read = match (op.kind, status) {
            (Kind::Get, kv::FOUND | kv::ABSENT) if let Some(object) = &self.command_builder.object => {
                object.read(op.sent_ns, value);
                ABSENT
            }
            (Kind::Get, kv::FOUND | kv::ABSENT) if self.command_builder.contexts.is_some() => {
                self.seen(&op, value, now_ns)
            }
            (Kind::Get, kv::FOUND) => self.command_builder.values.id(value).unwrap_or(FOREIGN),
            (Kind::Get, kv::ABSENT) => ABSENT,
            (Kind::Get, Outcome::MALFORMED | kv::TOO_LARGE) => {
                return self.read(number, &op, ABSENT, End::Failed, now_ns);
            }
            _ => return self.wrongly_answered(number, &op, now_ns),
        };
        self.results.counters.foreign += u64::from(read == FOREIGN);
        if !self.is_sweeping() && !op.is_rereading() {
            self.auditor.tally.passed(Check::Read);
        }
        if op.class == Class::ReadModifyWrite && read != FOREIGN {
            let first = self.config.first_value_id + u64::from(op.key);
            let expected = self.auditor.expected(op.key, op.value, read, first);
            self.results.read_half(&op, read, now_ns);
            self.enqueue(number, Op { kind: Kind::CompareAndSet, expected, sent_ns: 0, ..op });
        } else {
            self.read(number, &op, read, End::Ok, now_ns);
        }
    }

    /// Records a read of a store that returns several values side by side. One of them represents all in the history.
    fn seen(&mut self, op: &Op, value: &[u8], now_ns: u64) -> u64 {
        let (contexts, values) = (self.command_builder.contexts.as_mut(), &self.command_builder.values);
        let found = contexts.and_then(|contexts| contexts.found(op.key, op.sent_ns, now_ns, value, values));
        found.map_or(FOREIGN, |value| value.unwrap_or(ABSENT))
    }

    fn read(&mut self, number: usize, op: &Op, value: u64, end: End, now_ns: u64) {
        self.results.answered(op, value, end, now_ns);
        self.ended(number);
    }

    /// Whether the command with this number awaits an answer. Replicas answer a late copy of an answered command as settled.
    fn awaits(&mut self, number: usize, answer: &Answer<'_>, sequence: Sequence) -> bool {
        self.sessions[number].lane(answer.session).is_some_and(|lane| lane.awaits(sequence))
    }

    /// Takes the operation that an answer is for.
    fn take(&mut self, number: usize, answer: &Answer<'_>, sequence: Sequence, now_ns: u64) -> Option<Op> {
        let lane = self.sessions[number].lane(answer.session)?;
        let op = lane.take(sequence);
        let has_fresh = lane.has_fresh();
        match &op {
            None => self.results.counters.stale += 1,
            Some(op) => {
                let group = self.groups.of_number(number);
                self.by_group[group].progress.note(kind_of(answer.session), op.into(), now_ns);
                let (link, kind) =
                    (&mut self.links[self.sessions[number].link], kind_of(answer.session) as usize);
                link.has_complained[kind] &= op.attempt_ns > op.sent_ns;
                link.answered_ns[kind] = now_ns;
                self.results.trace(CommandId::of(answer.session, sequence), op, now_ns);
                self.end_silence(group, now_ns);
            }
        }
        if has_fresh {
            // The window may have moved.
            self.mark(number);
        }
        op
    }

    /// The replicas no longer know this session. The outcomes of the writes that it has sent are unknown, and it gets a new id.
    fn session_expired(&mut self, number: usize, answer: &Answer<'_>, now_ns: u64) {
        if self.has_lane(number, answer) {
            self.results.counters.expired += 1;
            self.give_up_writes(number, now_ns);
            self.sessions[number].renew(number, &mut self.rng);
            self.mark(number);
        }
    }

    /// Gives up every write that a session has sent.
    pub(super) fn give_up_writes(&mut self, number: usize, now_ns: u64) {
        let mut lost = 0;
        self.sessions[number].writes.give_up_sent(|op| {
            self.results.unknown(&op, now_ns);
            lost += 1;
        });
        (0..lost).for_each(|_| self.ended(number));
    }

    /// An operation of a session has ended, with any outcome.
    pub(super) fn ended(&mut self, number: usize) {
        let group = self.groups.of_number(number);
        self.count_ended(1);
        self.outstanding -= 1;
        self.by_group[group].outstanding -= 1;
        if self.by_group[group].outstanding == 0 {
            // If the operation was answered, this time has passed and adds nothing.
            self.end_silence(group, self.woken_ns.max(self.by_group[group].silent_since_ns));
        }
        if self.source.fills_vacancies() {
            // A shared loop has spare vacancies. Its sessions take turns, or the same few would get all operations.
            if self.loop_part.is_some() {
                self.vacancies.push_front(number);
            } else {
                self.vacancies.push_back(number);
            }
        }
    }

    /// An answer arrived: resets the pauses.
    fn progress(&mut self, number: usize, now_ns: u64) {
        let session = &mut self.sessions[number];
        session.pauses = 0;
        let link = session.link;
        self.link_answered(link, now_ns);
    }
}

fn numbers(answer: &Answer<'_>) -> impl Iterator<Item = Sequence> + use<> {
    // Saturating: a malformed answer may have a number near the end of the range.
    let first = answer.first.0;
    (0..u64::from(answer.count)).map(move |at| Sequence(first.saturating_add(at)))
}
