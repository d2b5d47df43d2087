//! Programs that speak Maelstrom's protocol.

mod workloads;

use std::fs;
use std::path::Path;
use std::process::Command;

use qlab_report::format::validate::validate;

use crate::{
    End, Ended, cells, entries, in_repository, processes_of, qlab, qlab_in, row, run, run_dir, stored,
    temp_dir, wait_until,
};

/// Answers `init` without a word about durability.
const INIT_OK: &str =
    r#"read init; echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'"#;

/// `qlab run` for a program with these arguments, which has the folder of the test in its command line.
fn with_program(program: &str, flags: &str, dir: &Path) -> Command {
    let mut command =
        qlab(&format!("run --system maelstrom --warmup 200ms --json {flags}"), &dir.join("out"));
    command.arg("--program").arg(format!("{program} {}", dir.display()));
    command
}

/// Executes a run, which must leave no process.
fn measured(program: &str, flags: &str, dir: &Path) -> Ended {
    let ended = with_program(program, flags, dir).end();
    assert_eq!(processes_of(dir), 0);
    ended
}

fn example() -> String {
    in_repository("scripts/raft-node.py").display().to_string()
}

/// A correct node with these habits.
fn relay(habits: &str) -> String {
    format!("python3 {} {habits}", in_repository("bench/tests/suite/programs/relay.py").display())
}

/// A node that is not replicated. It ignores the folder in its command line.
fn floor() -> String {
    format!("sh -c 'exec \"$0\" maelstrom-floor' {}", env!("CARGO_BIN_EXE_qlab"))
}

#[test]
fn the_floor_is_linearizable_and_its_set_converges() {
    let out = temp_dir();
    let printed = run(
        "--system maelstrom-floor --workload lin-kv,g-set --load open:500 --warmup 0s --measure 500ms",
        out.path(),
    );
    for cell in cells(&printed) {
        let verdict = if cell["switches"]["workload"] == "g-set" { "converged" } else { "linearizable" };
        assert!(
            cell["verdict"] == verdict && cell["judged_ops"].as_u64() > Some(80) && cell["errors"] == 0,
            "{cell}"
        );
    }
}

#[test]
fn a_workload_without_keys_has_none_in_its_table_and_gets_an_answer() {
    let flags = "--workload pn-counter --load open:500 --warmup 0s --measure 500ms --repeats 1";
    let ended = qlab_in(temp_dir().path(), &format!("run --system maelstrom-floor {flags}")).exits(0);
    let words = ended.stdout.replace('\n', " ");
    assert!(words.contains("50 % reads, 16 connections"), "{ended}");
    ended.prints("With open:500, maelstrom-floor has a p50");
}

#[test]
fn nodes_that_do_not_replicate_violate_both_workloads() {
    let dir = temp_dir();
    let flags = "--workload lin-kv,g-set --option maelstrom.quiet_ms=1s --load open:300 --measure 300ms";
    let printed = measured(&floor(), flags, dir.path()).exits(1).json();
    assert!(cells(&printed).iter().all(|cell| cell["verdict"] == "VIOLATED"));
    let page = stored(&printed, "violation.html");
    assert!(page.contains("<svg") && page.contains("after the start and acknowledged"), "{page}");
}

#[test]
fn a_run_keeps_the_logs_of_the_nodes_whose_verdict_does_not_hold() {
    let dir = temp_dir();
    let node = floor().replace("exec", "echo \"${QLAB_DATA_DIR##*/} starts\" >&2; exec");
    let printed =
        measured(&node, "--replicas 1,2 --load open:300 --measure 300ms", dir.path()).exits(1).json();
    let run_dir = run_dir(&printed);
    let kept = ["n0", "n1"].map(|node| format!("log-1-cell-replicas=2-maelstrom-{node}.log"));
    let logs = entries(run_dir).into_iter().filter(|file| file.extension() == Some("log".as_ref()));
    assert!(logs.eq(kept.iter().map(|log| run_dir.join(log))), "one node alone is linearizable");
    assert_eq!(kept.map(|log| stored(&printed, &log)), ["n0 starts\n", "n1 starts\n"]);
    assert!(stored(&printed, "run.json").contains("log-1-cell-replicas=2-maelstrom-n*.log"));
    assert_eq!(validate(run_dir), []);
}

#[test]
fn a_run_that_ends_with_an_error_keeps_the_logs_and_names_their_folder() {
    let dir = temp_dir();
    let error = with_program("sh -c 'echo why >&2; exit 3'", "--replicas 1", dir.path()).end().fails().stderr;
    let kept = Path::new(error.split_once("logs are in ").expect(&error).1.trim()).join("1-0");
    assert_eq!(fs::read_to_string(kept.join("n0.log")).unwrap(), "why\n");
}

#[test]
#[ignore = "needs Python"]
fn nodes_may_count_on_the_name_n0_send_any_body_and_take_their_time_for_init() {
    let dir = temp_dir();
    for (habits, flags, verdict) in [
        ("primary=n0", "", "linearizable"),
        ("primary=n3", "--option maelstrom.first_node=n1", "linearizable"),
        ("untyped", "", "linearizable"),
        ("slow-init", "--workload g-set", "converged"),
    ] {
        let flags = format!("{flags} --load open:100 --measure 500ms");
        let cell = measured(&relay(habits), &flags, dir.path()).exits(0).row();
        assert!(cell["verdict"] == verdict && cell["errors"] == 0, "{habits}: {cell}");
    }
}

#[test]
fn sites_delay_the_messages_of_clients() {
    let flags = "--system maelstrom-floor --sites virginia --client-site ireland --read-fraction 1 --load open:200 --measure 500ms";
    crate::run::expect_fastest(&format!("{flags} --warmup 0s"), 60..140);
}

#[test]
fn a_program_that_breaks_the_protocol_is_named_with_its_log_and_leaves_no_process() {
    let to = |dest: &str| format!(r#"'{{"src":"n0","dest":"{dest}","body":{{"type":"x"}}}}'"#);
    let cases = [
        ("exit 3".to_owned(), "", "has ended with code 3"),
        ("echo Starting; linger".to_owned(), "", "printed \"Starting\", which is not a JSON object"),
        ("cat /dev/zero".to_owned(), "--replicas 1", "prints without end"),
        (format!("{INIT_OK}; yes {}", to("c7")), "--replicas 1", "prints without end"),
        (format!("{INIT_OK}; echo {}; linger", to("lin-kv").replace("n0", "")), "", "needs a src to answer"),
        (
            format!("{INIT_OK}; echo {}; linger", to("n9")),
            "",
            "neither a node nor a client: the nodes are n0 to n2",
        ),
        (format!("{INIT_OK}; echo {}; linger", to("n3")), "", "add --option maelstrom.first_node=n1"),
        (
            format!("{INIT_OK}; echo {}; linger", to("c7").replace("type", "kind")),
            "",
            "needs a body with a type",
        ),
        (format!("exec {}", floor()), "--faults kill-follower@1s", "cannot be killed"),
        // Its child has the folder in its command line, too.
        ("sh -c 'sleep 300; :' \"$1\" & linger".to_owned(), "", "has not answered init"),
        (format!("{INIT_OK}; linger"), "", "no read after"),
    ];
    let expect = |(script, flags, reason): &(String, &str, &str)| {
        let dir = temp_dir();
        let start = "linger() { sleep 300; rm \"$0\"; }; echo last words >&2";
        let node = dir.path().join("node");
        fs::write(&node, format!("{start}\n{script}\n")).unwrap();
        let ended =
            with_program(&format!("sh {}", node.display()), flags, dir.path()).end().fails().says(reason);
        assert_eq!(ended.stderr.contains("| last words"), !flags.contains("--faults"), "{ended}");
        assert!(node.exists(), "the run waited for the end of {script}");
        wait_until("the end of all processes", || processes_of(dir.path()) == 0);
    };
    let (quick, slow) = cases.split_at(cases.len() - 2);
    quick.iter().for_each(expect);
    std::thread::scope(|scope| slow.iter().for_each(|case| _ = scope.spawn(|| expect(case))));
}

#[test]
fn a_program_that_cannot_be_started_is_refused() {
    let dir = temp_dir();
    fs::write(dir.path().join("node.py"), "").unwrap();
    for (program, reason) in [
        ("./none", "does not exist"),
        ("node.py", "write ./node.py"),
        ("./node.py", "chmod +x"),
        ("'a", "quotes"),
    ] {
        with_program(program, "", dir.path()).current_dir(dir.path()).end().fails().says(reason);
    }
}

#[test]
#[ignore = "needs Python"]
fn the_example_is_linearizable_under_every_fault() {
    let faults = "partition@500ms/1500ms,loss:20%@2500ms/700ms,delay:5ms@3s/500ms,kill-leader@4s,pause-leader@6s,\
                  partition-follower@8s/500ms,cut-one-way:leader-follower@8200ms/500ms,cut:0-1@8500ms/300ms,kill-all@9s/100ms";
    let flags = format!("--load open:200 --warmup 200ms --measure 10s --faults {faults}");
    let cell = row(&format!("--system maelstrom --program {} {flags}", example()));
    assert!(cell["verdict"] == "linearizable" && cell["durability"] == "buffered", "{cell}");
    // The node that was taken for the leader was the leader: an election takes at least 0.4 s.
    assert!(cell["faults"][0]["unavailable_ns"].as_u64() > Some(300_000_000), "{cell}");
}

#[test]
#[ignore = "needs Python"]
fn the_example_with_stale_reads_is_violated_and_the_page_draws_the_operations() {
    let dir = temp_dir();
    let node = format!("{} --stale-reads", example());
    let printed = measured(&node, "--load open:200 --keys 5 --measure 1s", dir.path()).exits(1).json();
    assert_eq!(printed["cells"][0]["verdict"], "VIOLATED");
    assert!(stored(&printed, "violation.html").contains("<svg"));
}
