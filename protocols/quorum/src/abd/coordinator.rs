//! The coordinator: the two phases of a write, the one or two of a read (Lynch, Shvartsman 1997, §4).

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Lsn, NodeId, NodeSet, Time, mutant};
use qlab_parts::copies::ShortKey;
use qlab_parts::own_sessions::Client;

use super::Abd;
use super::message::Step;
use super::operation::{CommandKind, Operation, Phase};
use super::tag::{Tag, Version};

/// Smaller values cost less than the round trip that a comparison of tags may add.
pub(super) const COMPARED_BYTES_MIN: Knob = Knob { usual: 4 << 10, tiny: 1 };

impl Abd {
    /// First phase of a write.
    pub(super) fn begin_write(
        &mut self,
        now: Time,
        client: Client,
        key: &[u8],
        value: Option<&[u8]>,
        effects: &mut Effects<Self>,
    ) {
        let key = self.scratch.copy(key);
        let kind = CommandKind::of_write(value);
        let value = value.map(|value| self.scratch.copy(value));
        let phase = Phase::AskingTag { value, answered: NodeSet::EMPTY, highest: Tag::ZERO };
        let own = self.registers.tag(&key);
        let round = self.begin(now, Operation { client, key, kind, phase });
        mutant!(OWN_TAG, { self.on_tags(now, self.seat.peers(), round, own, effects) });
        self.on_tag(now, self.seat.me, round, own, effects);
    }

    pub(crate) fn on_tag(
        &mut self,
        now: Time,
        from: NodeId,
        asked: u64,
        tag: Tag,
        effects: &mut Effects<Self>,
    ) {
        let Some(operation) = self.operations.get_mut(asked) else { return };
        let Phase::AskingTag { value, answered, highest } = &mut operation.phase else {
            return self.compare_tag(now, from, asked, tag, effects);
        };
        answered.insert(from);
        *highest = tag.max(*highest);
        if answered.len() < self.quorums.read {
            return;
        }
        let (value, highest) = (value.take(), *highest);
        // This incarnation may have written the key since phase one began. Its own replica holds that tag, and the new one must be higher.
        let highest = highest.max(self.registers.tag(&operation.key));
        let tag = highest.next_of(self.seat.me, self.incarnation.number());
        mutant!("abd: two writers use the same tag", tag = Tag { writer: NodeId(0), incarnation: 0, ..tag });
        self.store(now, asked, Version { tag, value }, NodeSet::EMPTY, effects);
    }

    /// First phase of a read.
    pub(super) fn begin_read(&mut self, now: Time, client: Client, key: &[u8], effects: &mut Effects<Self>) {
        let key = self.scratch.copy(key);
        let (own, lsn) = self.held(&key);
        if own.value_bytes() < COMPARED_BYTES_MIN.get() || !self.may_return(&key, own.tag, lsn) {
            return self.fetch(now, client, key, (own, lsn), effects);
        }
        let tag = own.tag;
        let phase = Phase::Comparing { own, answered: NodeSet::EMPTY, holders: NodeSet::EMPTY };
        let round = self.begin(now, Operation { client, key, kind: CommandKind::Get, phase });
        self.compare_tag(now, self.seat.me, round, tag, effects);
    }

    /// Whether a comparison of tags may end with the own version: it is the settled one, or a later one that is durable here.
    fn may_return(&self, key: &[u8], own: Tag, lsn: Lsn) -> bool {
        let settled = self.settled.get(key).copied().unwrap_or(Tag::ZERO);
        own == settled || own > settled && lsn <= self.durable
    }

    /// Whether a write quorum is known to hold this tag of a large value, or a higher one.
    fn is_settled(&self, key: &[u8], tag: Tag) -> bool {
        self.settled.get(key).is_some_and(|settled| *settled >= tag)
    }

    /// **When a read fetches no value**: see point 7.
    fn compare_tag(&mut self, now: Time, from: NodeId, asked: u64, tag: Tag, effects: &mut Effects<Self>) {
        let Some(Operation { client, key, phase: Phase::Comparing { own, answered, holders }, .. }) =
            self.operations.get_mut(asked)
        else {
            return;
        };
        answered.insert(from);
        if tag == own.tag {
            holders.insert(from);
        }
        if mutant!(tag > own.tag, "abd: a read ignores a higher tag than its settled one", false) {
            let (client, key) = (*client, key.clone());
            self.operations.remove(asked);
            let held = self.held(&key);
            self.fetch(now, client, key, held, effects);
        } else if answered.len() >= self.quorums.read {
            let (key, version, holders) = (key.clone(), std::mem::take(own), *holders);
            if holders.len() >= self.quorums.write || self.is_settled(&key, version.tag) {
                self.conclude(asked, version, effects);
            } else {
                self.write_backs += 1;
                self.store(now, asked, version, holders, effects);
            }
        }
    }

    /// Asks for versions, unless the read can share the next operation that does.
    fn fetch(
        &mut self,
        now: Time,
        client: Client,
        key: Bytes,
        held: (Version, Lsn),
        effects: &mut Effects<Self>,
    ) {
        if held.0.value_bytes() < COMPARED_BYTES_MIN.get() || !self.shared_reads.wait(&key, client) {
            self.ask_for_versions(now, client, key, held, effects);
        }
    }

    fn ask_for_versions(
        &mut self,
        now: Time,
        client: Client,
        key: Bytes,
        (own, lsn): (Version, Lsn),
        effects: &mut Effects<Self>,
    ) {
        let phase =
            Phase::Asking { answered: NodeSet::EMPTY, highest: Version::default(), holders: NodeSet::EMPTY };
        let round = self.begin(now, Operation { client, key, kind: CommandKind::Get, phase });
        if lsn <= self.durable {
            self.on_version(now, self.seat.me, round, own, effects);
        } else {
            self.own.push_back((lsn, Step::Told { round, version: own }));
        }
    }

    pub(super) fn on_version(
        &mut self,
        now: Time,
        from: NodeId,
        asked: u64,
        version: Version,
        effects: &mut Effects<Self>,
    ) {
        let Some(operation) = self.operations.get_mut(asked) else { return };
        let Phase::Asking { answered, highest, holders } = &mut operation.phase else { return };
        answered.insert(from);
        if version.tag > highest.tag {
            *highest = version;
            *holders = NodeSet::from_iter([from]);
        } else if version.tag == highest.tag {
            holders.insert(from);
        }
        if answered.len() < self.quorums.read {
            return;
        }
        let holders = *holders;
        let version = std::mem::take(highest);
        mutant!(EARLY_SHARING, { self.shared_reads.join(&operation.key, operation.client) });
        let next = self.shared_reads.next(&operation.key).map(|client| (client, operation.key.clone()));
        let enough = mutant!(self.quorums.write, SHORT_WRITE_QUORUM, self.quorums.write - 1);
        mutant!("abd: reads do not write back", enough = 0);
        // No write-back is needed if the read quorum holds no tag, or if a write quorum already holds the version.
        if version.tag == Tag::ZERO || holders.len() >= enough {
            self.conclude(asked, version, effects);
        } else {
            self.write_backs += 1;
            self.store(now, asked, version, holders, effects);
        }
        if let Some((client, key)) = next {
            let held = self.held(&key);
            self.ask_for_versions(now, client, key, held, effects);
        }
    }

    /// Second phase: stores the version at a write quorum, then answers the client. `holders` already hold the version.
    fn store(
        &mut self,
        now: Time,
        asked: u64,
        version: Version,
        holders: NodeSet,
        effects: &mut Effects<Self>,
    ) {
        let Some(operation) = self.operations.remove(asked) else { return };
        let tag = version.tag;
        let name = (version.value_bytes() >= COMPARED_BYTES_MIN.get()).then(|| (operation.key.clone(), tag));
        let phase = Phase::Storing { version: version.clone(), stored: holders };
        // The own replica stores the version first, so that the next write of this incarnation to the key chooses a higher tag.
        let lsn = self.hold(operation.key.clone(), version, effects);
        let is_under_way = name.as_ref().is_some_and(|name| self.storing.contains_key(name));
        let round = self.begin_without_asking(now, Operation { phase, ..operation });
        if let Some(name) = name {
            self.storing.entry(name).or_default().push(round);
        }
        if !is_under_way {
            self.ask(round, self.seat.peers());
        }
        if holders.contains(self.seat.me) {
            return;
        }
        if lsn <= self.durable {
            self.on_stored(self.seat.me, round, effects);
        } else {
            self.own.push_back((lsn, Step::Stored { round, tag }));
        }
    }

    /// **When a write is acknowledged**: a write quorum has stored its version durably. A read that writes back its version ends by
    /// the same rule.
    pub(super) fn on_stored(&mut self, from: NodeId, asked: u64, effects: &mut Effects<Self>) {
        let Some(operation) = self.operations.get_mut(asked) else { return };
        let Phase::Storing { version, stored } = &mut operation.phase else { return };
        stored.insert(from);
        let enough =
            mutant!(self.quorums.write, "abd: a write quorum lacks one replica", self.quorums.write - 1);
        if stored.len() < enough {
            return;
        }
        let version = std::mem::take(version);
        if version.value_bytes() < COMPARED_BYTES_MIN.get() {
            return self.conclude(asked, version, effects);
        }
        let name = (operation.key.clone(), version.tag);
        for round in self.storing.remove(&name).expect("a large version is listed while it is stored") {
            self.conclude(round, version.clone(), effects);
        }
    }

    fn conclude(&mut self, round: u64, version: Version, effects: &mut Effects<Self>) {
        let Some(operation) = self.operations.remove(round) else { return };
        let (session, sequence) = operation.client;
        self.sessions.complete(operation.client);
        if version.value_bytes() >= COMPARED_BYTES_MIN.get() {
            let settled = self.settled.entry(ShortKey::from_slice(&operation.key)).or_default();
            *settled = version.tag.max(*settled);
        }
        for (session, sequence) in self.shared_reads.take(operation.client) {
            self.sessions.complete((session, sequence));
            effects.reply_early(session, sequence, operation.kind.answer(version.clone()));
        }
        // Early: a write quorum holds the version durably, or the read found no version. This replica's own disk does not matter.
        effects.reply_early(session, sequence, operation.kind.answer(version));
    }

    /// Begins a round: sends the request of the operation's phase to every peer that has not answered it. Returns the round.
    fn begin(&mut self, now: Time, operation: Operation) -> u64 {
        let round = self.begin_without_asking(now, operation);
        self.ask(round, self.seat.peers());
        round
    }

    fn begin_without_asking(&mut self, now: Time, operation: Operation) -> u64 {
        let round = self.incarnation.next_round();
        self.round_trips += 1;
        self.operations.insert(round, operation);
        self.alarms.set(now, round);
        round
    }

    fn ask(&mut self, round: u64, peers: NodeSet) {
        let Some(Operation { key, phase, .. }) = self.operations.get(round) else { return };
        let step = || match phase {
            Phase::AskingTag { .. } | Phase::Comparing { .. } => Step::AskTag { round, key: key.clone() },
            Phase::Asking { .. } => Step::Ask { round, key: key.clone() },
            Phase::Storing { version, .. } => {
                Step::Store { round, key: key.clone(), version: version.clone() }
            }
        };
        let answered = phase.answered();
        for peer in peers.difference(answered).iter() {
            // Early: a request promises nothing. A tag in it contains the incarnation, so it is never given to another value,
            // even if this replica loses its own record of it.
            self.outbox.early(peer, step());
        }
    }

    /// Sends the requests again whose timers have expired, if they may be lost. Safety holds under any loss.
    pub(super) fn on_timeout(&mut self, now: Time, effects: &Effects<Self>) {
        while let Some(alarm) = self.alarms.take_due(now) {
            let Some(operation) = self.operations.get(alarm.round) else { continue };
            let silent = self.seat.peers().difference(operation.phase.answered());
            let due = self.alarms.repeat(now, alarm, silent, NodeSet::EMPTY, effects);
            self.ask(alarm.round, due);
        }
    }
}
