//! E4: the set and the counter of the store. A quarter of the clients' puts become adds to them.

use std::collections::{BTreeMap, BTreeSet};

use qlab_engine::laws::g9_memory::at_most;
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::command::{FOUND, STORED};
use qlab_kernel::{BatchBuilder, Command, NodeId, NodeSet, Outcome, ReplyBody, Request, SessionId};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::GossipStore;
use crate::kv::objects::{ObjectKind, Reading, is_reserved};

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
pub(super) struct Adds {
    sent: BTreeMap<(SessionId, u64), Add>,
    /// Starts of replicas.
    pub(super) lives: usize,
}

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
        self.sent.entry(command).or_insert(Add { kind, number, acknowledged_by: None });
        true
    }

    pub(super) fn answered(&mut self, command: (SessionId, u64), status: u8, by: NodeId) -> Verdict {
        let Some(add) = self.sent.get_mut(&command) else { return Ok(()) };
        match status {
            STORED => add.acknowledged_by = Some(by),
            Outcome::EXPIRED | Outcome::SETTLED | Outcome::OUT_OF_WINDOW => {}
            _ => return broken(ADDED, format!("{by} rejects {add:?} with status {status}")),
        }
        Ok(())
    }

    /// G9: the set has a share for each element, and the counter one for each life of a replica.
    pub(super) fn check_shares(&self, store: &GossipStore) -> Verdict {
        let elements = self.sent.values().filter(|add| add.kind == ObjectKind::GrowSet).count();
        at_most("shares of objects", shares(store), elements + self.lives)
    }

    /// Checks a replica that has converged. An add may be lost with the disk of a replica that is not `running`.
    pub(super) fn check(&self, store: &GossipStore, running: NodeSet) -> Verdict {
        for kind in KINDS {
            let (mut kept, mut open) = (Vec::new(), Vec::new());
            for add in self.sent.values().filter(|add| add.kind == kind) {
                if add.acknowledged_by.is_some_and(|node| running.contains(node)) {
                    kept.push(add.number);
                } else {
                    open.push(add.number);
                }
            }
            let ReplyBody::Found { status: FOUND, value } = store.read_object(&kind.key(NAME)) else {
                return broken(ADDED, format!("the {kind:?} cannot be read"));
            };
            let numbers = Reading::decode(&value).expect("a replica encodes its readings").numbers;
            let holds = if kind == ObjectKind::GrowSet {
                let [kept, held, open] = [&kept, &numbers, &open].map(BTreeSet::from_iter);
                kept.is_subset(&held) && held.is_subset(&(&kept | &open))
            } else {
                numbers[0].checked_sub(kept.iter().sum()).is_some_and(|rest| is_sum_of_some(rest, &open))
            };
            if !holds {
                let what = format!("the {kind:?} has {numbers:?}; acknowledged: {kept:?}; open: {open:?}");
                return broken(ADDED, what);
            }
        }
        Ok(())
    }
}

/// The registers that hold parts of objects.
pub(crate) fn shares(store: &GossipStore) -> usize {
    store.registers().filter(|(key, _)| is_reserved(key)).count()
}

/// Whether some of the numbers have this sum. Each has 32 random bits, so with more than 32 of them, the sums
/// fill most of their range and only that is checked.
fn is_sum_of_some(sum: u64, numbers: &[u64]) -> bool {
    if numbers.len() > 32 {
        return sum <= numbers.iter().sum();
    }
    let (left, right) = numbers.split_at(numbers.len() / 2);
    let [left, right] = [left, right].map(|half| {
        let mut sums = BTreeSet::from([0]);
        for number in half {
            sums.extend(Vec::from_iter(sums.iter().map(|sum| sum + number)));
        }
        sums
    });
    left.range(..=sum).any(|part| right.contains(&(sum - part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_add_counts_once_or_not_at_all() {
        let sums: Vec<u64> = (0..200).filter(|sum| is_sum_of_some(*sum, &[1, 10, 100])).collect();
        assert_eq!(sums, [0, 1, 10, 11, 100, 101, 110, 111]);
    }
}
