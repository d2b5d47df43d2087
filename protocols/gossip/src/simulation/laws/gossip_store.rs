//! Laws of the store that gossips. E1 to E3 are the clauses of the verdict `converged`: E2 and E3 are found by the same check as in
//! a measured run, on the requests and answers of the simulated clients. The laws of the replicas' nodes apply, too.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use qlab_checker::eventual::{Cases, Conflicts, History, Write};
use qlab_checker::{ABSENT, NEVER_NS};
use qlab_engine::laws::{Laws, ObservedBurst, Verdict, Violation, broken};
use qlab_engine::world::WALL_CLOCKS_APART_MAX;
use qlab_kernel::client::{AnswerBody, answers};
use qlab_kernel::command::{DELETED, FOUND, STORED};
use qlab_kernel::{Command, Lsn, NodeId, Request, SessionId, Time};

use super::adds::Adds;
use super::gossip::GossipLaws;
use crate::kv::objects::is_reserved;
use crate::{GossipStore, kv};

const EQUAL: &str = "E1 running replicas hold the same values once their hashes are equal";
const WRITTEN: &str = "E2 a read returns only a value that a client wrote to that key";
const KEPT: &str = "E3 an acknowledged write is lost only to one that may follow it";

/// All laws of the store.
#[derive(Debug)]
pub struct GossipStoreLaws {
    nodes: GossipLaws,
    replicas: usize,
    /// The time of the last burst: no later than the sending of a request that is noted now.
    now: Time,
    /// Every write, and the replica that acknowledged it.
    writes: BTreeMap<(SessionId, u64), (Write, Option<NodeId>)>,
    /// The key of every read.
    read_keys: HashMap<(SessionId, u64), u64>,
    history: History,
    adds: Adds,
}

impl Laws<GossipStore> for GossipStoreLaws {
    fn new(nodes: usize, _: &kv::Config) -> Self {
        Self {
            nodes: GossipLaws::of(nodes),
            replicas: nodes,
            now: Time(0),
            writes: BTreeMap::new(),
            read_keys: HashMap::new(),
            history: History::default(),
            adds: Adds::default(),
        }
    }

    fn asked(&mut self, request: &Request) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        for burst in batch.bursts() {
            for (sequence, command) in burst.commands() {
                let (key, value) = match Command::parse(command) {
                    Ok(Command::Put { key, value }) => {
                        if self.adds.asked((burst.session, sequence.0), key, value) {
                            continue;
                        }
                        (number(key), number(value))
                    }
                    Ok(Command::Delete { key }) => (number(key), ABSENT),
                    Ok(Command::Get { key }) => {
                        self.read_keys.insert((burst.session, sequence.0), number(key));
                        continue;
                    }
                    _ => continue,
                };
                let write =
                    Write { key, value, sent_ns: self.now.0, acknowledged_ns: NEVER_NS, seen_ns: NEVER_NS };
                self.writes.entry((burst.session, sequence.0)).or_insert((write, None));
            }
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, GossipStore>) -> Verdict {
        self.now = burst.now;
        for (_, frame) in &burst.output.answers {
            self.note_answers(burst.node, frame)?;
        }
        self.adds.check_shares(burst.core)?;
        self.nodes.check_incarnations(burst.node, burst.core.node())
    }

    fn started(&mut self, _: usize, _: Lsn) -> Verdict {
        self.adds.lives += 1;
        Ok(())
    }

    fn missing(&mut self, replicas: &[(NodeId, Time, &GossipStore)]) -> Result<Option<String>, Violation> {
        let [(first, _, reference), others @ ..] = replicas else { return Ok(None) };
        let content = |store: &GossipStore| qlab_kernel::Protocol::content(store);
        for (node, _, other) in replicas {
            if content(other) != content(reference) || content(other).is_some_and(|it| it.in_transit > 0) {
                return Ok(Some(format!("the registers of {first} and {node} differ")));
            }
        }
        if let Some((node, ..)) = others.iter().find(|(_, _, other)| values(other) != values(reference)) {
            broken(EQUAL, format!("{first} and {node} have equal hashes, but different values"))?;
        }
        let has_tombstones = |store: &GossipStore| store.registers().any(|(_, write)| write.value.is_none());
        if replicas.len() == self.replicas
            && let Some((node, ..)) = replicas.iter().find(|(_, _, store)| has_tombstones(store))
        {
            return Ok(Some(format!("{node} keeps a tombstone, although all replicas run")));
        }
        let nodes: Vec<_> = replicas.iter().map(|(node, _, store)| (*node, store.node())).collect();
        self.nodes.compare(&nodes)
    }

    fn concluded(&mut self, replicas: &[(NodeId, Time, &GossipStore)]) -> Verdict {
        let Some((_, _, store)) = replicas.first() else { return Ok(()) };
        let mut history = std::mem::take(&mut self.history);
        let values = values(store);
        for (write, acknowledged_by) in self.writes.values() {
            // A write may be lost with the disk of the only replica that held it.
            let is_kept = replicas.iter().any(|(node, ..)| Some(*node) == *acknowledged_by);
            // If it is not lost, it had its timestamp by the time of its acknowledgement.
            let unsure = Write { acknowledged_ns: NEVER_NS, seen_ns: write.acknowledged_ns, ..*write };
            history.write(if is_kept { *write } else { unsure });
            history.read(write.key, NEVER_NS..NEVER_NS, values.get(&write.key).map(|value| number(value)));
        }
        let findings =
            history.check(&Conflicts::LastWriterWins { skew_ns: WALL_CLOCKS_APART_MAX.as_nanos() as u64 });
        let report = |law, Cases { count, first }| match first {
            Some((key, value)) => {
                broken(law, format!("{count} cases; the first is value {value} of key {key}"))
            }
            None => Ok(()),
        };
        report(WRITTEN, findings.unwritten)?;
        report(KEPT, findings.lost)?;
        self.adds.check(store, replicas.iter().map(|(node, ..)| *node).collect())
    }
}

impl GossipStoreLaws {
    fn note_answers(&mut self, node: NodeId, frame: &[u8]) -> Verdict {
        for answer in answers(frame).map(|answer| answer.expect("correct replicas send valid answers")) {
            let commands = (answer.first.0..).map(|sequence| (answer.session, sequence));
            match answer.body {
                AnswerBody::Written(outcomes) => {
                    for (command, outcome) in commands.zip(outcomes.iter()) {
                        self.adds.answered(command, outcome.status, node)?;
                        if let (STORED | DELETED, Some((write, by @ None))) =
                            (outcome.status, self.writes.get_mut(&command))
                        {
                            (write.acknowledged_ns, *by) = (self.now.0, Some(node));
                        }
                    }
                }
                AnswerBody::Values(values) => {
                    for (command, (status, value)) in commands.zip(values.iter()) {
                        self.history.read(
                            self.read_keys[&command],
                            0..NEVER_NS,
                            (status == FOUND).then(|| number(value)),
                        );
                    }
                }
                AnswerBody::Refused(_) | AnswerBody::Moved(_) => {}
            }
        }
        Ok(())
    }
}

/// The value of every key that has one.
fn values(store: &GossipStore) -> BTreeMap<u64, &Bytes> {
    let registers = store.registers().filter(|(key, _)| !is_reserved(key));
    registers.filter_map(|(key, write)| Some((number(key), write.value.as_ref()?))).collect()
}

/// The number with which the keys and values of simulated clients begin.
fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().expect("keys and values have at least eight bytes"))
}
