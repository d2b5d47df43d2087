//! The program from outside: `--scenario`.

use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn a_scenario_keeps_its_text_if_it_cannot_be_rewritten() {
    const SCENARIO: &str = "system multi-paxos\nstart 3\nwait 150ms\ntimeout 0\nsettle\n";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("scenario.txt");
    fs::write(&path, SCENARIO).unwrap();
    let rewrite = |limit: &str| {
        let script = format!("{limit} exec \"$0\" --scenario \"$1\" --rewrite");
        Command::new("sh")
            .args(["-c", &script, &std::env::var("CARGO_BIN_EXE_qlab-sim").unwrap()])
            .arg(&path)
            .output()
            .unwrap()
    };
    // Every write fails, as on a full disk.
    assert!(!rewrite("trap '' XFSZ; ulimit -f 0;").status.success());
    assert_eq!(fs::read_to_string(&path).unwrap(), SCENARIO);
    assert!(rewrite("").status.success());
    assert!(fs::read_to_string(&path).unwrap().starts_with(&format!("{SCENARIO}| 0 campaigns")));
}

#[test]
fn a_scenario_is_found_by_its_path_in_earlier_releases() {
    let run = |folder: &Path, name: &str| {
        let mut command = Command::new(std::env::var("CARGO_BIN_EXE_qlab-sim").unwrap());
        command.args(["--scenario", &format!("bench/simulator/scenarios/{name}")]);
        let output = command.current_dir(folder).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    for (old, new) in [
        ("raft/figure-8-overwritten.txt", "protocols/raft/scenarios/figure-8-overwritten.txt"),
        ("multi-paxos/gap.txt", "protocols/paxos/scenarios/multi-paxos/gap.txt"),
        ("paxos/torn.txt", "protocols/paxos/scenarios/paxos/torn.txt"),
    ] {
        let (code, notes) = run(&root, old);
        assert!(code == 0 && notes.contains(&format!("has moved to {new}")), "{notes}");
    }
    let (code, error) = run(&root, "raft/missing.txt");
    assert!(code == 2 && error.contains("bench/simulator/scenarios/raft/missing.txt"), "{error}");

    // A file at the old path is run itself.
    let folder = tempfile::tempdir().unwrap();
    for (place, system) in [("bench/simulator/scenarios/raft", "old"), ("protocols/raft/scenarios", "raft")] {
        fs::create_dir_all(folder.path().join(place)).unwrap();
        fs::write(folder.path().join(place).join("own.txt"), format!("system {system}\n")).unwrap();
    }
    let (code, error) = run(folder.path(), "raft/own.txt");
    assert_eq!((code, &error[..]), (1, ""), "its system is unknown");
}
