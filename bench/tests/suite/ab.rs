//! `qlab ab`, mostly with programs that measure nothing.

use std::fs;

use qlab_report::{Cell, Output, Reason, Verdict};

use crate::releases::{WITH_TURNS, assert_has_keys, stored};
use crate::{End, Ended, list, processes_of, program, qlab_in, temp_dir};

/// Compares two programs that run a script and then print these rows.
fn compare(script: &str, cells: Vec<Cell>) -> Ended {
    compare_with("", script, cells)
}

fn compare_with(flags: &str, script: &str, cells: Vec<Cell>) -> Ended {
    let dir = temp_dir();
    let printed = serde_json::to_string(&Output { run_dir: None, cells }).unwrap();
    fs::write(dir.path().join("rows.json"), printed).unwrap();
    // The default folder for results cannot be made, and `ab` does not need it.
    fs::write(dir.path().join("qlab-results"), "").unwrap();
    // `ab` starts a program with the arguments `run --system …`: the shell then executes the script `run`.
    fs::write(dir.path().join("run"), format!("{script}\ncat rows.json")).unwrap();
    program(&format!("ab /bin/sh /bin/sh {flags}")).current_dir(dir.path()).env("TMPDIR", dir.path()).end()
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
        // Each of four rows has used half of the processor.
        (vec![Cell { throughput_per_s: Some(25_000.0), ..valid.clone() }], 3, "did not overlap: 8"),
        (vec![overloaded], 3, "in 3 of 3 rounds"),
    ];
    for (cells, code, message) in cases {
        compare("", cells).exits(code).shows(message);
    }
}

#[test]
fn the_floor_takes_part_only_if_it_can_take_the_flags() {
    // Each program refuses what the real one refuses.
    let script = format!("'{}' run --dry-run \"$@\" > /dev/null || exit", env!("CARGO_BIN_EXE_qlab"));
    let row = Cell { cpu_us_per_op: Some(20.0), verdict: Verdict::Linearizable, ..Cell::default() };
    let cases = [
        ("--value-bytes 4096", true),
        ("--option pbft.authentication=signatures", false),
        ("--faults kill-follower@500ms/100ms", false),
    ];
    for (flags, has_floor) in cases {
        let flags = format!("--system pbft --rounds 6 --json -- {flags}");
        let ended = compare_with(&flags, &script, vec![row.clone()]).exits(0);
        let printed: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
        let floors = list(&printed["rounds"]["together"]).iter().map(|round| round["floor"].is_object());
        assert_eq!(Vec::from_iter(floors), [has_floor; 6], "{flags}");
    }
}

#[test]
fn versions_that_stand_still_on_a_shared_processor_can_be_compared_with_fewer_clients() {
    let script = r#"case "$*" in *closed:128*) exec sed s/MACHINE_BUSY/SILENCE/ rows.json; esac"#;
    let reasons = vec![Reason::MachineBusy];
    let row = Cell { cpu_us_per_op: Some(20.0), verdict: Verdict::Linearizable, reasons, ..Cell::default() };
    compare(script, vec![row.clone()]).exits(3).shows("SILENCE");
    compare_with("--clients 8", script, vec![row]).exits(0).shows("SAME");
    for flags in ["--clients 0", "--clients 129", "--clients 8 --turns"] {
        compare_with(flags, script, Vec::new()).exits(2).says("--clients");
    }
}

#[test]
fn a_version_that_fails_is_reported_with_its_own_error() {
    let ended = compare("echo 'no space left' >&2; exit 2", Vec::new()).exits(2);
    assert!(ended.stderr.ends_with("printed no results: no space left\n"), "{ended}");
}

#[test]
fn the_closed_loops_of_a_round_run_at_once_on_the_same_processor_from_different_files() {
    // Each program notes its file and its processors for the round, and waits for the other three.
    let script = r#"
        case "$*" in *closed:*)
            round=$(echo "$*" | sed 's/.*--seed \([0-9]*\).*/\1/')
            stat -L -c %i /proc/$$/exe >> files-$round
            grep Cpus_allowed_list /proc/self/status >> $round
            timeout 60 sh -c "until [ \$(wc -l < $round) = 4 ]; do sleep 0.01; done" || exit
            [ $(sort -u $round | wc -l) = 1 ] && ! grep -q '[-,]' $round || exit
            [ $(sort -u files-$round | wc -l) = 4 ] || exit
        esac"#;
    let row = Cell { cpu_us_per_op: Some(20.0), verdict: Verdict::Linearizable, ..Cell::default() };
    compare(script, vec![row]).exits(0);
}

#[test]
fn a_run_whose_load_begins_early_is_stopped_until_the_others_are_as_far() {
    // The floor begins its load at once. The others wait until it is stopped, and it waits until it is continued.
    let script = r#"
        case "$*" in
        *unreplicated*)
            trap 'sed s/linearizable/unknown/ rows.json; exit' CONT
            echo $$ > early
            printf load > /proc/$$/comm
            for _ in $(seq 6000); do sleep 0.01; done
            exit;;
        *closed:*)
            timeout 60 sh -c 'until [ -e seen ] || grep -q stopped /proc/$(cat early)/status; do sleep 0.01; done' || exit
            touch seen
        esac"#;
    let row = Cell { verdict: Verdict::Linearizable, ..Cell::default() };
    compare(script, vec![row]).exits(3).shows("of the old version is unknown");
}

#[test]
fn a_dry_run_checks_versions_and_flags() {
    let dir = temp_dir();
    let dry_run = |rest: &str| qlab_in(dir.path(), &format!("ab --dry-run {rest}"));
    let program = env!("CARGO_BIN_EXE_qlab");
    let accepted = dry_run(&format!("'{program}' -- --value-bytes 4096"));
    assert!(accepted.stdout.starts_with("this would compare raft, 8 rounds"), "{accepted}");
    dry_run("nothing").exits(2).says("\"nothing\"");
    dry_run(&format!("'{program}' -- --value-bytes 1")).exits(2).says("--value-bytes");
}

#[test]
fn versions_in_turns_get_the_same_load_and_a_cell_with_faults_does_not_pass() {
    let dir = temp_dir();
    let cell =
        |name, rest| format!("[[cell]]\nname = '{name}'\nsystem = 'unreplicated'\nkeys = 10\n{rest}\n");
    let cells = cell("full", "load = 'saturate'\ndurability = 'memory'\nconnections = 1")
        + &cell("faulty", "faults = 'pause:0@1s'");
    fs::write(dir.path().join("plan.toml"), format!("name = 'two'\n{cells}")).unwrap();
    let line = format!(
        "ab '{}' --turns 20ms --rounds 6 --json -- plan.toml --warmup 20ms",
        env!("CARGO_BIN_EXE_qlab")
    );
    let ended = program(&line).current_dir(dir.path()).env("TMPDIR", dir.path()).end();
    let printed: serde_json::Value =
        serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended}"));
    assert!(printed["not_judged"].to_string().contains("faulty: cells with faults"), "{ended}");
    for release in WITH_TURNS {
        assert_has_keys(&ended.stdout, &stored(release).join("json/ab-turns.json"));
    }
    let row = &printed["rows"][0];
    assert_eq!(list(&row["rounds"]).len(), 6);
    for cell in list(&row["rounds"]).iter().flat_map(|round| [&round["old"], &round["new"]]) {
        assert_eq!(cell["outstanding"], row["outstanding"]);
        assert_eq!(cell["verdict"], "linearizable");
    }
    // Equal versions are SLOWER now and then.
    ended.exits(if printed["answer"] == "SLOWER" { 1 } else { 3 });
    assert_eq!(processes_of(dir.path()), 0);
}

#[test]
fn turns_end_with_an_error_and_leave_no_process_if_a_version_lacks_them_or_fails() {
    let dir = temp_dir();
    let ab =
        |rest: &str| program(&format!("ab {rest}")).current_dir(dir.path()).env("TMPDIR", dir.path()).end();
    ab("/bin/false --turns").exits(2).says("cannot take turns");
    ab("--turns main HEAD").exits(2).says("after the versions");
    let script = r#"
        echo '{"answer":"offer","rows":[{"system":"unreplicated","cell":"cell","saturates":false}],"measure_ms":100}'
        read start; echo '{"answer":"ready"}'
        read warm_up; echo broken >&2"#;
    fs::write(dir.path().join("run"), script).unwrap();
    ab("/bin/sh --turns --system unreplicated -- --keys 10 --durability memory")
        .exits(2)
        .says("the old version has failed: broken");
    assert_eq!(processes_of(dir.path()), 0);
}

#[test]
fn a_version_gets_a_built_in_plan_as_a_file() {
    let dir = temp_dir();
    let script =
        r#"for word; do case $word in --help) exit;; *.toml) cp "$word" given;; esac; done; echo "$@" >&2"#;
    fs::write(dir.path().join("run"), script).unwrap();
    let ended =
        program("ab /bin/sh --turns -- --system gossip gossip --keys 10").current_dir(dir.path()).end();
    ended.exits(2).says("--system gossip /").says("/gossip.toml --keys 10");
    assert_eq!(
        fs::read_to_string(dir.path().join("given")).unwrap(),
        include_str!("../../plans/gossip.toml")
    );
}

#[test]
fn every_case_of_the_plan_slowdown_has_every_built_in_store_once() {
    let plan = laboratory::plan::Plan::draft("slowdown").unwrap().finish().unwrap();
    let mut stores = Vec::from_iter(qlab_cores::systems());
    stores.sort_unstable();
    // CASPaxos is saturated in a cell of its own.
    let case = |cell: &str| cell.replace("saturated-1024", "saturated");
    for points in plan.points.chunk_by(|one, next| case(&one.cell) == case(&next.cell)) {
        let mut systems = Vec::from_iter(points.iter().map(|point| point.system.name()));
        systems.sort_unstable();
        assert_eq!(systems, stores, "{}", points[0].cell);
    }
}

#[test]
fn a_run_has_the_thread_by_which_other_releases_see_its_load() {
    let dir = temp_dir();
    let flags = "run --system unreplicated --durability memory --keys 10 --load open:10 --measure 200s";
    let mut run = program(flags).current_dir(dir.path()).spawn().unwrap();
    crate::wait_until("the thread load", || {
        let mut threads = fs::read_dir(format!("/proc/{}/task", run.id())).unwrap().flatten();
        threads.any(|thread| fs::read(thread.path().join("comm")).is_ok_and(|name| name == b"load\n"))
    });
    run.kill().unwrap();
    run.wait().unwrap();
}
