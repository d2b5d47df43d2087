//! Seeded bugs, each with the invariants that must find it.

pub(super) mod abd;
pub(super) mod dynamo;

use qlab_kernel::{Effects, NodeSet, Time};

use crate::Abd;
use crate::abd::Tag;
use crate::dynamo::store::Store;

pub(crate) const OWN_TAG: &str = "abd: a write chooses its tag without asking other replicas";
pub(crate) const SHORT_WRITE_QUORUM: &str =
    "abd: a read skips the write-back although the write quorum lacks one replica";
pub(crate) const EARLY_SHARING: &str = "abd: a read shares an operation that began before it";
pub(crate) const SAME_INCARNATION: &str = "abd: a replica keeps its incarnation after a restart";
pub(crate) const REOPENED_SESSION: &str = "abd: an expired session can be opened again after a restart";
pub(crate) const OLDER_REPLACES: &str = "abd: an older version replaces a later one";
pub(crate) const DROPPED_HINTS: &str = "dynamo: hints are dropped before the home acknowledges them";
pub(crate) const UNHELD: &str = "dynamo: a tombstone is removed before all homes hold it";
pub(crate) const REUSED_DOTS: &str = "dynamo: the dots of a removed key are used again";
pub(crate) const OLDER_THAN_TOMBSTONE: &str =
    "dynamo: a write is older than a removed tombstone that it covers";
pub(crate) const REPLACES_UNREAD: &str = "dynamo: a write replaces values that its client has not read";
pub(crate) const CLOCK_FROM_ZERO: &str =
    "dynamo: timestamps use a clock that starts at zero after each restart";
pub(crate) const WALL_CLOCK: &str = "dynamo: timestamps use the wall clock instead of a hybrid clock";

pub(crate) fn drop_hints(store: &mut Store, key: &[u8]) {
    if let Some(entry) = store.get_mut(key) {
        entry.unacknowledged = NodeSet::EMPTY;
    }
}

impl Abd {
    pub(crate) fn on_tags(
        &mut self,
        now: Time,
        from: NodeSet,
        round: u64,
        tag: Tag,
        effects: &mut Effects<Self>,
    ) {
        from.iter().for_each(|peer| self.on_tag(now, peer, round, tag, effects));
    }
}
