//! The simulator follows what a protocol states as a system.

use qlab_engine::{Model, Subject};
use qlab_paxos::{CasPaxos, Paxos};
use qlab_pbft::{Config, Pbft};
use qlab_quorum::{Abd, Dynamo};

#[test]
fn model_and_operations_follow_from_the_keys() {
    fn facts<S: Subject>() -> (Model, [bool; 3]) {
        (S::DESCRIPTION.model(), [S::DESCRIPTION.is_linearizable(), S::DESCRIPTION.has_contexts(), S::SWAPS])
    }
    assert_eq!(facts::<CasPaxos>(), (Model::Kv, [true, false, true]));
    assert_eq!(facts::<Abd>(), (Model::Kv, [true, false, false]));
    assert_eq!(facts::<Dynamo>(), (Model::Kv, [false, true, false]));
    assert_eq!(facts::<Paxos>(), (Model::WriteOnce, [true, false, false]));
}

#[test]
fn clients_and_byzantine_replicas_follow_from_the_rules_for_clients() {
    for (nodes, faulty, unordered_reads) in [(4, 1, false), (7, 2, true)] {
        let config = Config { unordered_reads, ..Config::default() };
        assert_eq!(
            (Pbft::faulty_max(nodes, &config), Pbft::DESCRIPTION.matching(nodes)),
            (faulty, faulty + 1)
        );
        assert_eq!(Pbft::DESCRIPTION.unordered_reads(&config), unordered_reads);
    }
}
