//! The program from outside: `--rewrite`.

use std::fs;
use std::process::Command;

#[test]
fn a_scenario_keeps_its_text_if_it_cannot_be_rewritten() {
    const SCENARIO: &str = "system multi-paxos\nstart 3\nwait 150ms\ntimeout 0\nsettle\n";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("scenario.txt");
    fs::write(&path, SCENARIO).unwrap();
    let rewrite = |limit: &str| {
        let script = format!("{limit} exec \"$0\" --scenario \"$1\" --rewrite");
        Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_qlab-sim")]).arg(&path).output().unwrap()
    };
    // Every write fails, as on a full disk.
    assert!(!rewrite("trap '' XFSZ; ulimit -f 0;").status.success());
    assert_eq!(fs::read_to_string(&path).unwrap(), SCENARIO);
    assert!(rewrite("").status.success());
    assert!(fs::read_to_string(&path).unwrap().starts_with(&format!("{SCENARIO}| 0 campaigns")));
}
