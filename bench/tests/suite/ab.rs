//! `qlab ab`, with programs that measure nothing.

use std::fs;
use std::process::Command;

use qlab_report::{Cell, Output, Reason, Verdict};

use crate::text;

/// Compares two programs that run a script and then print these rows. Returns the exit code and the output.
fn compare(script: &str, cells: Vec<Cell>) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    let printed = serde_json::to_string(&Output { run_dir: None, cells }).unwrap();
    fs::write(dir.path().join("rows.json"), printed).unwrap();
    // `ab` starts a program with the arguments `run --system …`: the shell then executes the script `run`.
    fs::write(dir.path().join("run"), format!("{script}\ncat rows.json")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_qlab"));
    command.args(["ab", "/bin/sh", "/bin/sh"]).current_dir(dir.path()).env("TMPDIR", dir.path());
    let output = command.output().unwrap();
    (output.status.code(), text(&output.stdout).to_owned() + text(&output.stderr))
}

#[test]
fn the_exit_code_of_a_comparison_is_1_only_for_a_regression_or_a_violation() {
    let valid = Cell { cpu_us_per_op: Some(20.0), verdict: Verdict::Linearizable, ..Cell::default() };
    let overloaded = Cell { reasons: vec![Reason::Silence], ..valid.clone() };
    let with_verdict = |verdict| Cell { verdict, ..valid.clone() };
    let cases = [
        (vec![valid.clone()], 0, "SAME: CPU/op (together) changed by +0 %"),
        (vec![with_verdict(Verdict::Violated)], 1, "violated its guarantee"),
        (vec![valid.clone(), with_verdict(Verdict::Violated)], 1, "violated its guarantee"),
        (vec![valid.clone(), Cell { cell: "other".into(), ..valid.clone() }], 2, "make several rows"),
        (Vec::new(), 2, "measured nothing"),
        (vec![with_verdict(Verdict::Unknown)], 3, "is unknown"),
        (vec![overloaded], 3, "in 3 of 3 rounds"),
    ];
    for (cells, code, message) in cases {
        let (found, output) = compare("", cells);
        assert_eq!(found, Some(code), "{output}");
        assert!(output.contains(message), "{output}");
    }
}

#[test]
fn the_closed_loops_of_a_round_run_at_once_on_the_same_processor_from_different_files() {
    // Each program notes its file and its processors for the round, and waits for the other three.
    let script = r#"
        case "$*" in *closed:*)
            round=$(echo "$*" | sed 's/.*--seed \([0-9]*\).*/\1/')
            stat -L -c %i /proc/$$/exe >> files-$round
            grep Cpus_allowed_list /proc/self/status >> $round
            timeout 60 sh -c "until [ \$(wc -l < $round) = 4 ]; do :; done" || exit
            [ $(sort -u $round | wc -l) = 1 ] && ! grep -q '[-,]' $round || exit
            [ $(sort -u files-$round | wc -l) = 4 ] || exit
        esac"#;
    let row = Cell { cpu_us_per_op: Some(20.0), verdict: Verdict::Linearizable, ..Cell::default() };
    let (code, output) = compare(script, vec![row]);
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn building_a_revision_changes_no_worktree_and_no_file_of_the_user() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"
        cargo new --quiet --vcs git qlab
        cd qlab
        git add . && git -c user.name=a -c user.email=a@example.org commit --quiet --message first
        git worktree add --quiet --detach target/ab/source
        program=target/ab/qlab-$(git rev-parse HEAD)
        echo uncommitted > target/ab/source/notes
        echo mine > $program.partial
        "$0" ab HEAD HEAD || $program
        cat target/ab/source/notes $program.partial
        git worktree list | wc -l"#;
    let mut command = Command::new("sh");
    command.args(["-ec", script, env!("CARGO_BIN_EXE_qlab")]).current_dir(dir.path());
    let output = command.env("GIT_CONFIG_GLOBAL", "/dev/null").output().unwrap();
    assert_eq!(text(&output.stdout), "Hello, world!\nuncommitted\nmine\n2\n", "{}", text(&output.stderr));
}

#[test]
fn a_revision_is_built_from_its_own_sources_with_the_compiled_dependencies_of_the_working_tree() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"
        commit() { git add . && git -c user.name=a -c user.email=a@example.org commit --quiet --message first; }
        cargo new --quiet --vcs git --lib library
        (cd library && commit)
        cargo new --quiet --vcs git qlab
        cd qlab
        echo "library = { git = 'file://$PWD/../library' }" >> Cargo.toml
        echo 'fn main() { eprint!("the revision") }' > src/main.rs
        commit
        echo 'fn main() { print!("the working tree") }' > src/main.rs
        cargo build --quiet --release
        "$0" ab HEAD HEAD || cargo run --quiet --release"#;
    let mut command = Command::new("sh");
    command.args(["-ec", script, env!("CARGO_BIN_EXE_qlab")]).current_dir(dir.path());
    command
        .env_remove("CARGO_TARGET_DIR")
        .env("CARGO_TERM_COLOR", "never")
        .env("GIT_CONFIG_GLOBAL", "/dev/null");
    command.env_remove("CARGO_NET_OFFLINE").env("CARGO_HOME", dir.path().join("cargo"));
    let output = command.output().unwrap();
    let log = text(&output.stderr);
    assert!(log.contains("Compiling qlab") && !log.contains("Compiling library"), "{log}");
    assert!(log.contains("printed no results: the revision"), "{log}");
    assert_eq!(text(&output.stdout), "the working tree");
}

#[test]
fn a_dry_run_checks_versions_and_flags() {
    let dir = tempfile::tempdir().unwrap();
    let dry_run = |rest: &str| crate::qlab_in(dir.path(), &format!("ab --dry-run {rest}"));
    let program = env!("CARGO_BIN_EXE_qlab");
    let accepted = dry_run(&format!("'{program}' -- --value-bytes 4096"));
    assert!(text(&accepted.stdout).starts_with("this would compare raft, 8 rounds"), "{accepted:?}");
    for (rest, named) in
        [("nothing", "\"nothing\""), (&format!("'{program}' -- --value-bytes 1")[..], "--value-bytes")]
    {
        let refused = dry_run(rest);
        assert!(refused.status.code() == Some(2) && text(&refused.stderr).contains(named), "{refused:?}");
    }
}
