//! A forged context harms only the key that its client writes.

use std::time::Duration;

use bytes::Bytes;
use qlab_causality::context::{ClientContext, Reading, dot_number, version_of};
use qlab_causality::{Dot, VectorClock};
use qlab_kernel::command::{DELETED, STORED};
use qlab_kernel::{Command, NodeId, Outcome, ReplyBody};
use qlab_parts::Limits;
use qlab_quorum::dynamo::{Config, Record};

use super::{Cluster, cluster};
use crate::{ask, open};

const GRACE: Duration = Duration::from_secs(5);
/// The highest count that a context may have.
const COUNT_MAX: u64 = (1 << 48) - 1;

/// Makes each request in a new session.
struct Clients {
    cluster: Cluster,
    session: u64,
}

impl Clients {
    /// Each key has two homes among three replicas, whose journals are compacted often.
    fn new() -> Self {
        let limits = Limits { rewrite_log_bytes: 1 << 10, ..Limits::default() };
        let config = Config { copies: Some(2), tombstone_grace: GRACE, limits, ..Config::default() };
        Self { cluster: cluster(3, &config), session: 10 }
    }

    fn put(&mut self, node: usize, key: &[u8], context: &ClientContext<()>, value: Option<&[u8]>) -> Outcome {
        let mut put = Vec::new();
        context.put(&mut put, value);
        self.session += 1;
        open(&mut self.cluster, node, self.session);
        match ask(&mut self.cluster, node, (self.session, 1), Command::Put { key, value: &put }) {
            Some(ReplyBody::Written(outcome)) => outcome,
            other => panic!("a put is answered with {other:?}"),
        }
    }

    fn read(&mut self, node: usize, key: &[u8]) -> Reading {
        self.session += 1;
        match ask(&mut self.cluster, node, (self.session, 1), Command::Get { key }) {
            Some(ReplyBody::Found { value, .. }) => Reading::decode(value).unwrap(),
            other => panic!("a read is answered with {other:?}"),
        }
    }

    /// Reads a key, and replaces its values. Returns the counter of the write's dot.
    fn replace(&mut self, node: usize, key: &[u8], value: Option<&'static [u8]>) -> u64 {
        let context = knowing(&self.read(node, key).context);
        let Outcome { status, number } = self.put(node, key, &context, value);
        assert_eq!(status, if value.is_some() { STORED } else { DELETED }, "at {node}, with {context:?}");
        assert_eq!(self.read(node, key).values, Vec::from_iter(value.map(Bytes::from_static)));
        version_of(number).count
    }

    fn remove_tombstones(&mut self) {
        (0..6).for_each(|_| self.cluster.pass(GRACE));
    }

    fn restart(&mut self) {
        self.cluster.members.iter_mut().for_each(|member| member.restart());
        self.cluster.settle();
    }

    /// Every replica serves another key, with small counters.
    fn expect_unharmed(&mut self) {
        for node in [0, 1, 2, 0, 1, 2] {
            let count = self.replace(node, b"other", Some(b"honest"));
            assert!((1..1000).contains(&count), "replica {node} has given the counter {count}");
        }
    }
}

fn knowing(vector: &VectorClock) -> ClientContext<()> {
    let mut context = ClientContext::default();
    context.add_read(vector);
    context
}

/// Contexts that credit a replica with writes that it has not made: in the vector, as single dots, and both.
fn forgeries(node: NodeId) -> Vec<ClientContext<()>> {
    let forge = |(count, dots): (u64, &[u64])| {
        let mut vector = VectorClock::new();
        vector.raise(node, count);
        let mut context = knowing(&vector);
        dots.iter().for_each(|&count| context.add_write(dot_number(Dot { node, count }), (), drop));
        context
    };
    let near = COUNT_MAX - 3;
    [(COUNT_MAX, &[][..]), (1 << 20, &[]), (0, &[2, 3, COUNT_MAX]), (near, &[near + 2, near + 3])]
        .map(forge)
        .into()
}

#[test]
fn forged_counts_reach_no_other_key_by_handoff_removal_or_restart() {
    for (coordinator, victim) in (0..3).flat_map(|node| (0..3).map(move |victim| (node, victim))) {
        for forged in forgeries(NodeId(victim)) {
            for restarts in [false, true] {
                let mut clients = Clients::new();
                clients.put(coordinator, b"key", &forged, None);
                // Each replica counts on from the forged state.
                (0..3).for_each(|node| _ = clients.put(node, b"key", &ClientContext::default(), None));
                clients.remove_tombstones();
                assert!(clients.cluster.members.iter().all(|member| member.core().keys().next().is_none()));
                if restarts {
                    clients.restart();
                }
                clients.expect_unharmed();
            }
        }
    }
}

#[test]
fn a_forged_count_that_the_journal_remembers_for_all_keys_is_dropped_at_a_restart() {
    let mut clients = Clients::new();
    for (_, record) in clients.cluster.members.iter_mut().flat_map(|member| &mut member.journal) {
        if let Record::Life { forgotten, .. } = record {
            forgotten.dot = COUNT_MAX + 1;
        }
    }
    clients.restart();
    clients.expect_unharmed();
}

#[test]
fn the_dots_of_a_removed_key_are_not_given_again_after_compaction_and_restart() {
    for node in 0..3 {
        let (mut clients, mut last) = (Clients::new(), 0);
        for _ in 0..3 {
            for value in [Some(&b"value"[..]); 40].into_iter().chain([None]) {
                let count = clients.replace(node, b"key", value);
                assert!(count > last, "replica {node} has given {count} after {last}");
                last = count;
            }
            clients.remove_tombstones();
            clients.restart();
        }
        assert!(clients.cluster.members[node].journal[0].0.0 > 1, "the journal was not compacted");
    }
}
