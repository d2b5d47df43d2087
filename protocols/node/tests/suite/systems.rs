//! The options and state machines of the built-in systems. As unit tests, these would compile every system a second time.

use qlab_kernel::Protocol;
use qlab_machines::MachineKind;
use qlab_node::entry::{self, Configured};
use qlab_node::systems::{Jolteon, MultiPaxos, NAMES, Raft, Unreplicated, about};
use qlab_system::{Options, OptionsError};

fn check(system: &str, options: &Options, replicas: usize) -> Result<Configured, OptionsError> {
    (entry::find(&entry::builtin(), system)?.configure)(options, replicas)
}

fn check_machine(system: &str, machine: MachineKind) -> Result<(), OptionsError> {
    about(system)?.check_machine(machine)
}

fn error_message(system: &str, options: &str) -> String {
    check(system, &options.parse().unwrap(), 3).unwrap_err().to_string()
}

#[test]
fn errors_name_the_invalid_option_and_the_valid_values() {
    assert!(error_message("raff", "").starts_with("this program has no system \"raff\""));
    assert!(error_message("raft", "windw_entries = 3").contains("expected one of `election_timeout_min_ms`"));
    assert!(error_message("raft", "reads = \"quick\"").contains("`read-index` or `lease`"));
    assert!(error_message("raft", "heartbeat_interval_ms = 200").contains("heartbeat_interval"));
    assert!(error_message("raft", "window_entries = 0").contains("window_entries"));
    assert!(error_message("unreplicated", "snapshot_log_bytes = 0").contains("snapshot_log_bytes"));
    assert!(check("raft", &"reads = \"lease\"\nwindow_entries = 8".parse().unwrap(), 3).is_ok());
    assert!(error_message("multi-paxos", "quorum_2 = 1").contains("their sum must be above 3"));
    assert!(error_message("multi-paxos", "reads = \"quick\"").contains("`confirm` or `lease`"));
    assert!(error_message("paxos", "first_ballot = \"free\"").contains("`prepare` or `promised`"));
    assert!(error_message("paxos", "back_off_us = 0").contains("back_off"));
    assert!(check("paxos", &"first_ballot = \"promised\"".parse().unwrap(), 3).is_ok());
    assert!(error_message("abd", "quorum_read = 1\nquorum_write = 2").contains("their sum must be above 3"));
    assert!(check("abd", &"quorum_write = 3".parse().unwrap(), 3).is_ok());
    assert!(
        error_message("dynamo", "copies = 2\nquorum_write = 3")
            .contains("quorum_write is 3, but must be 1 to 2")
    );
    assert!(error_message("dynamo", "conflicts = \"merge\"").contains("`siblings` or `last-writer-wins`"));
    assert!(check("dynamo", &"quorum_read = 1\nquorum_write = 1\nsloppy = true".parse().unwrap(), 3).is_ok());
    assert!(error_message("epaxos", "window_instances = 0").contains("window_instances is 0"));
    assert!(error_message("gossip", "exchange = \"pull-push\"").contains("`push`, `pull`, `push-pull`"));
    assert!(error_message("gossip", "fanout = 0").contains("fanout is 0"));
    assert!(error_message("clock", "references = 4").contains("references is 4, but must be 1 to 3"));
    assert!(error_message("clock", "poll_interval_ms = 0").contains("poll_interval"));
    assert!(check("clock", &"references = 3\npoll_interval_ms = 100".parse().unwrap(), 3).is_ok());
    let flexible = "quorum_1 = 3\nquorum_2 = 1\nthrifty_hedge_ms = 5";
    assert!(check("multi-paxos", &flexible.parse().unwrap(), 3).is_ok());
    assert!(error_message("pbft", "").contains("3 replicas are not 3f + 1"));
    assert!(error_message("pbft", "authentication = \"trust\"").contains("`macs` or `signatures`"));
    let signed = "authentication = \"signatures\"\nwindow_entries = 1";
    assert!(check("pbft", &signed.parse().unwrap(), 4).is_ok());
}

#[test]
fn systems_that_tolerate_no_byzantine_replicas_have_no_rules_for_clients() {
    assert!(check("raft", &Options::new(), 3).unwrap().client_rules.is_none());
}

#[test]
fn the_lock_service_needs_a_log_and_ticks_that_can_be_trusted() {
    let with_locks = [Unreplicated::NAME, Raft::NAME, MultiPaxos::NAME, Jolteon::NAME];
    for system in NAMES {
        assert!(check_machine(system, MachineKind::Kv).is_ok());
        match check_machine(system, MachineKind::Locks) {
            Ok(()) => assert!(with_locks.contains(system), "{system}"),
            Err(refused) => {
                let refused = refused.to_string();
                let expected = format!("{system} does not support the state machine locks: ");
                assert!(refused.starts_with(&expected) && !with_locks.contains(system), "{refused}");
            }
        }
    }
    assert!(check_machine("raff", MachineKind::Locks).unwrap_err().to_string().contains("no system"));
}

#[test]
fn every_system_is_simulated_by_the_tests_of_its_own_crate() {
    for system in NAMES {
        let path = qlab_node::with_system!(*system, S => std::any::type_name::<S>()).unwrap();
        let folder = path.split("::").next().unwrap().strip_prefix("qlab_").unwrap();
        let name = path.rsplit("::").next().unwrap();
        let file = format!("../{folder}/tests/simulation/main.rs");
        let tests = std::fs::read_to_string(&file).unwrap_or_default();
        let calls = |function| tests.contains(&format!("{function}::<{name}>("));
        assert!(calls("swarm") || calls("swarm_with_leaders"), "add a campaign of {name} to {file}");
        for check in ["check_equal_seeds", "check_drawn_fields"] {
            assert!(calls(check), "call {check} for {name} in {file}");
        }
    }
}
