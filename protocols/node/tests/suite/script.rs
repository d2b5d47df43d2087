//! The language of scenarios: any text is parsed or refused, printed commands are parsed back, and no script breaks a law.

use std::time::Duration;

use proptest::prelude::*;
use qlab_engine::scenario::command::{Action, Answered, Command, Crash, Expectation, GivenLog, Links, Shown};
use qlab_engine::scenario::{self, ScenarioError, ScenarioOutput, reader};
use qlab_kernel::NodeId;

fn run(text: &str) -> Result<ScenarioOutput, ScenarioError> {
    let systems: Vec<_> = qlab_node::entry::builtin().iter().filter_map(|entry| entry.scenarios).collect();
    scenario::run(&systems, text).0
}

fn node(nodes: u16) -> impl Strategy<Value = NodeId> {
    (0..nodes).prop_map(NodeId)
}

fn name() -> impl Strategy<Value = String> {
    "[a-z][a-z0-9_-]{0,8}"
}

fn time() -> impl Strategy<Value = Duration> {
    prop_oneof![0..5_000_u64, (0..400_u64).prop_map(|ms| ms * 1000)].prop_map(Duration::from_micros)
}

fn links(nodes: u16) -> impl Strategy<Value = Links> {
    let end = move || prop::option::of(node(nodes));
    (end(), end(), any::<bool>()).prop_map(|(from, to, both_ways)| Links { from, to, both_ways })
}

fn action() -> impl Strategy<Value = Action> {
    use Action::*;
    prop::sample::select(vec![Deliver, Drop, Duplicate, Hold, Release])
}

fn crash() -> impl Strategy<Value = Crash> {
    let torn = (0..2000_usize).prop_map(|bytes| Crash::Torn { bytes });
    prop_oneof![Just(Crash::Idle), Just(Crash::Writing), torn]
}

/// A command for a cluster of `nodes` replicas. None of them violates the assumptions of the protocols.
fn cluster_command(nodes: u16) -> impl Strategy<Value = Command> {
    let kind = prop::option::of(prop::sample::select(vec![
        "append",
        "matched",
        "vote",
        "heartbeat",
        "install",
        "promise",
    ]));
    let cut = || links(nodes);
    prop_oneof![
        3 => time().prop_map(Command::Wait),
        1 => (node(nodes), time()).prop_map(|(node, time)| Command::Tick(node, time)),
        4 => node(nodes).prop_map(Command::Timeout),
        4 => (node(nodes), "[xy]", "[a-z]{1,3}").prop_map(|(node, key, value)| Command::Propose { node, key, value }),
        2 => (node(nodes), "[xy]").prop_map(|(node, key)| Command::Read { node, key }),
        6 => (action(), links(nodes), kind)
            .prop_map(|(action, links, kind)| Command::ChangeMessages { action, links, kind: kind.map(str::to_owned) }),
        3 => node(nodes).prop_map(Command::Sync),
        2 => (node(nodes), crash()).prop_map(|(node, crash)| Command::Crash { node, crash }),
        3 => node(nodes).prop_map(|node| Command::Restart { node, anyway: false }),
        1 => node(nodes).prop_map(Command::Pause),
        1 => node(nodes).prop_map(Command::Resume),
        1 => cut().prop_map(Command::Cut),
        1 => cut().prop_map(Command::Mend),
        1 => Just(Command::Heal),
        4 => Just(Command::Settle),
        1 => (node(nodes), prop::option::of(node(nodes))).prop_map(|(node, to)| Command::Yield { node, to }),
    ]
}

fn expectation() -> impl Strategy<Value = Expectation> {
    let answered = prop_oneof![
        Just(Answered::Not),
        Just(Answered::Refused),
        Just(Answered::Written),
        Just(Answered::Taken),
        name().prop_map(Answered::Found),
        Just(Answered::Absent),
    ];
    prop_oneof![
        (node(15), name()).prop_map(|(node, role)| Expectation::Role(node, role)),
        (node(15), any::<u64>()).prop_map(|(node, term)| Expectation::Term(node, term)),
        (node(15), any::<u64>()).prop_map(|(node, index)| Expectation::Commit(node, index)),
        (node(15), any::<u64>()).prop_map(|(node, index)| Expectation::Applied(node, index)),
        (node(15), "([1-9] ){0,5}").prop_map(|(node, log)| Expectation::Log(node, log.trim_end().to_owned())),
        (node(15), name(), name()).prop_map(|(node, key, value)| Expectation::Value(node, key, value)),
        (node(15), name()).prop_map(|(node, key)| Expectation::Lacks(node, key)),
        answered.prop_map(Expectation::Answer),
        name().prop_map(Expectation::Broken),
    ]
}

fn given_log() -> impl Strategy<Value = GivenLog> {
    (node(15), prop::collection::vec(1..50_u64, 0..20), 0..50_u64).prop_map(|(node, mut terms, later)| {
        terms.sort_unstable();
        let term = terms.last().copied().unwrap_or(0) + later;
        GivenLog { node, terms, term }
    })
}

fn command() -> impl Strategy<Value = Command> {
    let option = (name(), name());
    let groups = prop::sample::subsequence((0..15).map(NodeId).collect::<Vec<_>>(), 1..15);
    prop_oneof![
        10 => cluster_command(15),
        1 => name().prop_map(Command::System),
        1 => given_log().prop_map(Command::Log),
        1 => (1..=15_usize, prop::collection::vec(option, 0..3))
            .prop_map(|(nodes, options)| Command::Start { nodes, options }),
        1 => node(15).prop_map(|node| Command::Restart { node, anyway: true }),
        1 => node(15).prop_map(Command::Wipe),
        1 => (node(15), name()).prop_map(|(node, behaviour)| Command::Byzantine { node, behaviour }),
        1 => (groups, 1..4_usize)
            .prop_map(|(nodes, size)| Command::Partition(nodes.chunks(size).map(<[NodeId]>::to_vec).collect())),
        2 => expectation().prop_map(Command::Expect),
        1 => prop_oneof![Just(Shown::Messages), Just(Shown::Log), node(15).prop_map(Shown::Node)]
            .prop_map(Command::Show),
    ]
}

/// A text that resembles a scenario.
fn almost_scenario() -> impl Strategy<Value = String> {
    let line = prop_oneof![
        4 => command().prop_map(|command| command.to_string()),
        1 => "[ -~]{0,30}",
        1 => "\\| [a-z]{0,5}",
    ];
    prop::collection::vec(line, 0..8)
        .prop_map(|lines| format!("system raft\nstart 3\n{}\n", lines.join("\n")))
}

/// A cluster with a leader, in which replicas take snapshots often.
const WITH_LEADER: &str = "system raft
start 3 with snapshot_log_bytes = 100, retained_log_bytes = 0
wait 150ms
timeout 0
settle
| 0 campaigns in term 1
| 0 leads in term 1
";

/// A cluster without leaders, in which registers are rewritten often.
const WITHOUT_LEADER: &str = "system paxos
start 3 with rewrite_log_bytes = 1
";

/// A scenario with those of the commands that are possible, and with their output.
fn scenario_of(start: &str, commands: &[Command]) -> Result<String, TestCaseError> {
    let mut text = start.to_owned();
    for command in commands {
        match run(&format!("{text}{command}\n")) {
            Ok(output) => text = output.rewritten,
            Err(ScenarioError::Impossible { .. }) => {}
            Err(error) => return Err(TestCaseError::fail(format!("{error}\n{text}{command}"))),
        }
    }
    Ok(text)
}

proptest! {
    #[test]
    fn printed_commands_are_parsed_back(command in command()) {
        prop_assert_eq!(reader::command(&command.to_string()), Ok(command));
    }

    #[test]
    fn arbitrary_text_does_not_make_the_reader_panic(text in "\\PC{0,60}", words in prop::collection::vec(name(), 0..6)) {
        let _ = reader::command(&text);
        let _ = reader::command(&words.join(" "));
        let _ = run(&text);
    }

    #[test]
    fn texts_that_resemble_scenarios_never_panic(text in almost_scenario()) {
        if let Err(ScenarioError::Broken { law, what, .. }) = run(&text) {
            prop_assert!(law != "panic" || text.contains("anyway"), "{}", what);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn no_scenario_breaks_a_law_and_the_rewritten_text_is_stable(
        start in prop::sample::select(vec![WITH_LEADER, WITHOUT_LEADER]),
        commands in prop::collection::vec(cluster_command(3), 60),
    ) {
        let text = scenario_of(start, &commands)?;
        let repeated = run(&text).unwrap();
        prop_assert_eq!(repeated.difference, None);
        prop_assert_eq!(repeated.rewritten, text);
    }
}

#[test]
fn parse_errors_name_the_column_and_what_was_expected() {
    let error_of = |line: &str| reader::command(line).unwrap_err().to_string();
    assert!(
        error_of("propse 0 x 1")
            .starts_with("column 1: \"propse\" is not a command; the commands are system, ")
    );
    assert_eq!(error_of("timeout 15"), "column 9: \"15\" is not a replica; expected a number from 0 to 14");
    assert_eq!(
        error_of("  wait 150"),
        "column 8: \"150\" is not a time; expected a number and a unit, such as 20us, 150ms or 2s"
    );
    assert_eq!(error_of("propose 0 x"), "column 12: expected a value");
    assert_eq!(error_of("heal now"), "column 6: expected the end of the line, but found \"now\"");
    assert_eq!(
        error_of("log 0: 2 1"),
        "column 10: the terms of entries must be from 1 to 1000000 and must not decrease"
    );
    assert_eq!(error_of("partition 0,1 | 1"), "column 17: a replica must not be in two groups");
}

#[test]
fn scenario_errors_name_the_line_and_the_reason() {
    let error_of = |text: &str| run(text).unwrap_err().to_string();
    assert_eq!(
        error_of(""),
        "1: a scenario must begin with `system` and one of raft, multi-paxos, paxos, pbft"
    );
    assert_eq!(
        error_of("# x\nsystem vr\n"),
        "2: unknown system \"vr\"; the systems are raft, multi-paxos, paxos, pbft"
    );
    assert_eq!(error_of("system raft\ntimeout 0\n"), "2: no replica has started yet; begin with `start 3`");
    assert_eq!(
        error_of("system raft\nstart 3\n\nwait x\n"),
        "4:6: \"x\" is not a time; expected a number and a unit, such as 20us, 150ms or 2s"
    );
    assert_eq!(
        error_of("system raft\nstart 3\ntimeout 3\n"),
        "3: there is no replica 3; the replicas are 0 to 2"
    );
    assert_eq!(
        error_of("system raft\nstart 3\nexpect 0 role leader\n"),
        "3: expected 0 role leader; found 0 role follower"
    );
    assert_eq!(
        error_of("system paxos\nlog 0: in term 3\nstart 3\n"),
        "3: a log without entries names no register that can hold the promise; add an entry"
    );
    assert_eq!(
        error_of("system raft\nstart 3\nexpect broken R4\n"),
        "3: expected invariant R4 to be broken; found every invariant holds"
    );
}

#[test]
fn a_broken_law_ends_the_scenario_at_the_command_that_broke_it() {
    let text = include_str!("../../../raft/scenarios/identity-reused.txt");
    let broken = text.lines().position(|line| line == "expect broken R4").unwrap();
    let unexpected: String = text.lines().take(broken).map(|line| format!("{line}\n")).collect();
    let settle =
        unexpected.lines().collect::<Vec<_>>().iter().rposition(|line| *line == "settle").unwrap() + 1;
    let Err(ScenarioError::Broken { line, law, .. }) = run(&unexpected) else {
        panic!("the broken law was not reported")
    };
    assert_eq!((line, law.as_str()), (settle, "R4 new leaders hold all entries committed in earlier terms"));
    let another = text.replace("expect broken R4", "expect broken R7");
    assert!(matches!(run(&another), Err(ScenarioError::Broken { .. })));
    let longer = format!("{text}settle\n");
    assert!(matches!(run(&longer), Err(ScenarioError::Impossible { .. })));
}

#[test]
fn output_that_differs_from_the_text_is_reported_and_rewritten() {
    let text = "system raft\nstart 3\nshow 0 # why\n| 0 leader\n\n# The end.\nshow messages\n| nothing\n";
    let output = run(text).unwrap();
    let line = "0 follower in term 0, commit 0, applied 0, log";
    assert_eq!(
        output.difference.unwrap().to_string(),
        format!("3: the output differs from the text\n- 0 leader\n+ {line}")
    );
    assert_eq!(
        output.rewritten,
        format!("system raft\nstart 3\nshow 0 # why\n| {line}\n\n# The end.\nshow messages\n")
    );
}
