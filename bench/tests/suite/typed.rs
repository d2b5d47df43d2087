//! Values and files as people type and save them, from outside. `--dry-run` shows how they were understood.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::{End, printed_in, qlab_in, shell, temp_dir};

fn preview(dir: &Path, arguments: &str) -> Value {
    qlab_in(dir, &format!("{arguments} --dry-run --json")).exits(0).json()
}

#[test]
fn flags_take_the_forms_that_tables_have() {
    let dir = temp_dir();
    for (typed, plain) in [
        (
            "run --system 'Raft, Multi_Paxos' --durability MEMORY",
            "run --system raft --system multi-paxos --durability memory",
        ),
        (
            "run --keys 2.5k --value-bytes '2KiB, 300 B'",
            "run --keys 2500 --value-bytes 2048 --value-bytes 300",
        ),
        (
            "run --read-fraction 95% --load 'open:1.5k, closed:1_0'",
            "run --read-fraction 0.95 --load open:1500,closed:10",
        ),
        (
            "run --warmup 0.25s --measure 2m30s --repeats 1e1",
            "run --warmup 250ms --measure 150s --repeats 10",
        ),
        ("run --faults 'Kill-Leader@1.5s/0.5s'", "run --faults kill-leader@1500ms/500ms"),
        ("run --option Raft.snapshot-log-bytes=8MiB", "run --option raft.snapshot_log_bytes=8388608"),
        ("run --spin-us 0.2ms", "run --spin-us 200"),
        ("run Gossip_Quick", "run gossip-quick"),
        ("capacity PBFT,abd --slo 'p95 < 2.5 ms'", "capacity pbft abd --slo p95=2500us"),
    ] {
        assert_eq!(preview(dir.path(), typed), preview(dir.path(), plain), "{typed}");
    }
    let cell = &preview(dir.path(), "run --system raft --keys 2.5k --value-bytes 2KiB")["cells"][0];
    assert_eq!([&cell["keys"], &cell["value_bytes"]], [&json!(2500), &json!(2048)]);
}

#[test]
fn a_refusal_names_the_flag_and_the_cause() {
    let dir = temp_dir();
    for (flags, message) in [
        ("--value-bytes 32,768", "--value-bytes: \"32,768\" is ambiguous: write 32768"),
        ("--load open:5.000", "--load: load `open:5.000`: \"5.000\" is ambiguous: write 5000"),
        ("--option raft.window_entries=2,048", "--option: \"2,048\" is ambiguous"),
        ("--option raft.window_entries=0", "--option: options of raft: window_entries is 0"),
        ("--load open:2,500", "--load: open:2,500 is read as a list; for one number, write 2500"),
        ("--repeats 101", "--repeats: 101 is not a whole number from 1 to 100"),
        ("--measure 61m", "--measure: \"61m\" is not a time from 100ms to 1h"),
        ("--faults loss@2h", "--faults: fault 1 of 1: \"loss@2h\": it must end within 1h"),
        ("--sites atlantis --keys 5", "qlab: --sites: unknown site \"atlantis\""),
        (
            "floor --replicas 5 --system pbft",
            "with --replicas, --system: cell \"clients\": options of pbft: 5 replicas are not 3f + 1",
        ),
    ] {
        qlab_in(dir.path(), &format!("run {flags}")).exits(2).says(message);
    }
    qlab_in(dir.path(), "run --connections 16,128 --dry-run").exits(0).says("16,128 is read as a list");
}

#[test]
fn plans_hosts_and_matrices_are_read_as_windows_saves_them_and_only_up_to_a_limit() {
    let dir = temp_dir();
    let files = [
        (
            "p.toml",
            "name = \"p\"\n[[cell]]\nname = \"c\"\nreplicas = 2\nsites = \"a+b\"\ndistances = \"m.toml\"\n",
        ),
        ("m.toml", "a = { b = 10 }\n"),
        ("h.txt", "left\nright\n"),
    ];
    let command = "run p.toml --hosts h.txt";
    files.iter().for_each(|(name, text)| fs::write(dir.path().join(name), text).unwrap());
    let clean = preview(dir.path(), command);
    assert_eq!(clean["placement"][1], "replica 1 runs on host right");
    for (name, text) in files {
        fs::write(dir.path().join(name), "#".repeat(2 << 20)).unwrap();
        let huge = fs::File::options().write(true).open(dir.path().join(name)).unwrap();
        huge.set_len(1 << 40).unwrap();
        qlab_in(dir.path(), command)
            .exits(2)
            .says(&format!("{name}: the file is larger than the limit of 1 MiB"));
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        fs::write(
            dir.path().join(name),
            windows.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(),
        )
        .unwrap();
        assert_eq!(preview(dir.path(), command), clean);
    }
}

#[test]
fn a_dry_run_starts_no_launcher_and_finds_a_folder_that_cannot_be_written() {
    let dir = temp_dir();
    let ended = qlab_in(dir.path(), "run --system raft --hosts a,b,c,d --launcher 'touch {host}' --dry-run");
    ended.exits(0).prints("load generator 0 runs on host d").prints("about 8 s");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    fs::write(dir.path().join("file"), "").unwrap();
    qlab_in(dir.path(), "run --dry-run --out file/results").fails().says("is not a folder");
}

#[test]
fn results_are_found_where_a_run_put_them_and_an_edited_run_is_not_compared() {
    const RUN: &str = "run --system unreplicated --keys 10 --load closed:1 --warmup 0 --measure 0.2s";
    let dir = temp_dir();
    let page =
        |flags: &str| printed_in(dir.path(), &format!("{RUN} {flags}")).lines().last().unwrap().to_owned();
    let (first, second) = (page(""), page("--out=~/runs"));
    assert!(Path::new(&second).starts_with(dir.path().join("home/runs")), "{second}");
    assert_eq!(printed_in(dir.path(), "results validate"), "1 runs, 0 campaigns, 0 problems\n");
    assert!(printed_in(dir.path(), &format!("report {first}")).ends_with(&format!("{first}\n")));
    let [first, second] = [&first, &second].map(|page| page.strip_suffix("/report.html").unwrap());
    let cells = Path::new(second).join("cells.csv");
    fs::write(&cells, fs::read_to_string(&cells).unwrap().replace("closed:1", "closed:2")).unwrap();
    let compared = qlab_in(dir.path(), &format!("compare {first} {second}"));
    compared.exits(3).says("cells.csv: changed since the run: its hash differs");
}

#[test]
fn a_tilde_in_a_hosts_file_is_the_home_folder_of_that_host_machine() {
    let dir = temp_dir();
    let home = dir.path().join("other-home");
    let launcher = format!("env HOME={} NAME={{host}}", home.display());
    let hosts = format!(
        "launcher = {launcher:?}\n[[host]]\nname = \"a\"\naddress = \"127.0.0.1\"\ndata = \"~/data\"\n"
    );
    fs::write(dir.path().join("hosts.toml"), hosts).unwrap();
    printed_in(
        dir.path(),
        "run --system unreplicated --keys 10 --load closed:1 --warmup 0 --measure 0.2s --hosts hosts.toml",
    );
    assert!(home.join("data").is_dir() && !dir.path().join("~").exists());
}

#[test]
fn a_published_matrix_needs_only_the_pairs_of_the_run() {
    let dir = temp_dir();
    let matrix = "From,Europe (Zürich),Lima,Perth,Accra\nEurope (Zürich),0,210,290,\nLima,0,0,304,\nHanoi,230,,120,80\n";
    fs::write(dir.path().join("m.csv"), matrix).unwrap();
    let run = "run --system raft --distances m.csv --dry-run --sites";
    for (sites, longest) in
        [("'Europe (Zürich)+lima+perth+accra'", "304 ms"), ("zurich --client-site lima+hanoi", "230 ms")]
    {
        qlab_in(dir.path(), &format!("{run} {sites}"))
            .exits(0)
            .shows(&format!("round trips up to {longest}"));
    }
    for (sites, reason) in [
        ("lima+hanoi", "m.csv: the time from lima to hanoi is missing"),
        ("lima+perth --client-site hanoi", "from lima to hanoi is missing"),
        ("lima --replicas 1 --leader-site hanoi", "from hanoi to lima is missing"),
        ("perth+lima --faults lose-site:hanoi@1s", "no replica and no client is at hanoi"),
    ] {
        qlab_in(dir.path(), &format!("{run} {sites}")).exits(2).says(reason);
    }
}

#[test]
fn a_matrix_may_lie_beside_the_file_that_names_it() {
    let dir = temp_dir();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    let keys = "sites = 'a+b'\ndistances = 'm.csv'\n";
    fs::create_dir(dir.path().join("sub")).unwrap();
    write("sub/c.toml", keys);
    write("sub/p.toml", &format!("name = 'p'\n[[cell]]\nname = 'c'\n{keys}"));
    // The working folder comes first.
    for (matrix, ms) in [("sub/m.csv", 120), ("m.csv", 150)] {
        write(matrix, &format!("a b {ms}"));
        for command in ["run sub/p.toml", "predict --system raft --cluster sub/c.toml"] {
            qlab_in(dir.path(), &format!("{command} --dry-run")).shows(&format!("round trips up to {ms} ms"));
        }
    }
}

#[test]
fn a_shell_reads_the_stored_command_as_it_was_typed() {
    let dir = temp_dir();
    let typed = r#"run --system unreplicated --keys 1 --load open:50/constant --warmup 0s --measure 200ms --slo 'p50<1h' --out "it's \$HOME; *""#;
    let (output, words) = (qlab_in(dir.path(), typed), shlex::split(typed).unwrap());
    let runs = qlab_report::Run::read_all(&dir.path().join(words.last().unwrap()))
        .unwrap_or_else(|_| panic!("{output}"));
    let script = format!("qlab() {{ printf '%s\\n' \"$@\"; }}; {}", runs[0].manifest.command);
    assert_eq!(Vec::from_iter(shell(dir.path(), &script).end().stdout.lines()), words);
}
