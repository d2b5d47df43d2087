//! E4: the set and the counter of the store. A quarter of the clients' puts become adds to them.

use std::collections::{BTreeMap, BTreeSet};

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::command::FOUND;
use qlab_kernel::{BatchBuilder, Command, NodeId, NodeSet, ReplyBody, Request, SessionId};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::GossipStore;
use crate::kv::objects::{ObjectKind, Reading};

const ADDED: &str = "E4 a set or counter has every acknowledged add once, and only adds that were sent";
const NAME: &[u8] = b"simulated";
const KINDS: [ObjectKind; 2] = [ObjectKind::GrowSet, ObjectKind::GCounter];

/// A put is chosen by its number in its session, so a retry stays what it was.
pub(crate) fn with_adds(request: Request) -> Request {
    let Request::Write(batch) = &request else { return request };
    let mut builder = BatchBuilder::new();
    for burst in batch.bursts() {
        builder.begin(burst.session, burst.first, burst.settled);
        for (sequence, command) in burst.commands() {
            let number = Pcg32::new(sequence.0, burst.session.0).random::<u32>().into();
            match (Command::parse(command), KINDS.get((number % 8_u64) as usize)) {
                (Ok(Command::Put { .. }), Some(kind)) => {
                    let add = Command::Put { key: &kind.key(NAME), value: &u64::to_be_bytes(number) };
                    builder.push_bytes(&add.to_bytes());
                }
                _ => builder.push_bytes(command),
            }
        }
    }
    Request::Write(builder.finish())
}

/// The adds that clients have sent.
#[derive(Debug, Default)]
pub(super) struct Adds(BTreeMap<(SessionId, u64), Add>);

#[derive(Debug)]
struct Add {
    kind: ObjectKind,
    number: u64,
    acknowledged_by: Option<NodeId>,
}

impl Adds {
    /// Returns whether the put is an add.
    pub(super) fn asked(&mut self, command: (SessionId, u64), key: &[u8], value: &[u8]) -> bool {
        let Some(kind) = KINDS.into_iter().find(|kind| kind.key(NAME) == key) else { return false };
        let number = u64::from_be_bytes(value.try_into().expect("an add has one number"));
        self.0.entry(command).or_insert(Add { kind, number, acknowledged_by: None });
        true
    }

    pub(super) fn acknowledged(&mut self, command: (SessionId, u64), by: NodeId) {
        if let Some(add) = self.0.get_mut(&command) {
            add.acknowledged_by = Some(by);
        }
    }

    /// Checks a replica that has converged. An add may be lost with the disk of a replica that is not `running`.
    pub(super) fn check(&self, store: &GossipStore, running: NodeSet) -> Verdict {
        for kind in KINDS {
            let (mut sent, mut kept) = (Vec::new(), Vec::new());
            for add in self.0.values().filter(|add| add.kind == kind) {
                sent.push(add.number);
                if add.acknowledged_by.is_some_and(|node| running.contains(node)) {
                    kept.push(add.number);
                }
            }
            let ReplyBody::Found { status: FOUND, value } = store.read_object(&kind.key(NAME)) else {
                return broken(ADDED, format!("the {kind:?} cannot be read"));
            };
            let numbers = Reading::decode(&value).expect("a replica encodes its readings").numbers;
            let holds = if kind == ObjectKind::GrowSet {
                let [kept, held, sent] = [&kept, &numbers, &sent].map(BTreeSet::from_iter);
                kept.is_subset(&held) && held.is_subset(&sent)
            } else {
                (kept.iter().sum::<u64>()..=sent.iter().sum()).contains(&numbers[0])
            };
            if !holds {
                let what = format!("the {kind:?} has {numbers:?}; acknowledged: {kept:?}; sent: {sent:?}");
                return broken(ADDED, what);
            }
        }
        Ok(())
    }
}
