//! The functions of earlier releases find the built-in systems by name.

use qlab_machines::MachineKind;
use qlab_raft::Raft;
use qlab_simulator::{Choice, Worlds, scenario};

#[test]
fn worlds_by_name_are_those_of_the_engine() {
    let by_name = Worlds::of("raft", MachineKind::Locks, Choice::Swarm).unwrap();
    let by_type = qlab_engine::Worlds::new::<Raft>(MachineKind::Locks, Choice::Swarm);
    let schedule = by_name.schedule(3);
    assert_eq!(by_name.run(&schedule).digest, by_type.run(&by_type.schedule(3)).digest);
    assert!(!by_name.trace(&schedule).trace.is_empty());
    assert!(Worlds::of("vr", MachineKind::Kv, Choice::Swarm).is_none());
}

#[test]
fn a_scenario_finds_its_system() {
    for system in ["raft", "multi-paxos", "paxos", "pbft"] {
        let output = scenario::run(&format!("system {system}\nstart 4\nshow 0\n")).unwrap();
        assert!(output.rewritten.contains("show 0\n| 0 "), "{}", output.rewritten);
    }
}
