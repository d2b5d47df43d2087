use clap::CommandFactory;

use super::*;
use crate::plan::{Draft, Plan, Point, Subject};

fn arguments(line: &str) -> RunArgs {
    let cli = Cli::try_parse_from(line.split_whitespace()).unwrap_or_else(|error| panic!("{error}"));
    let Some(Verb::Run(args)) = cli.verb else { panic!("{line} has another verb than run") };
    RunArgs::clone(&args)
}

fn plan(line: &str) -> Plan {
    arguments(line).plan().unwrap_or_else(|error| panic!("{error}"))
}

fn refusal(line: &str) -> String {
    match Cli::try_parse_from(line.split_whitespace()) {
        Ok(_) => arguments(line).plan().expect_err(line).to_string(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn the_help_fits_80_columns_and_the_short_one_a_screen() {
    for command in manual::commands() {
        let texts = [command.get_after_help(), command.get_after_long_help()];
        for line in String::from_iter(texts.into_iter().flatten().map(|text| format!("{text}\n"))).lines() {
            assert!(line.chars().count() <= 80, "{}: {line}", command.get_name());
        }
        let short = command.term_width(80).render_help().to_string();
        assert!(short.lines().count() <= 45, "{short}");
    }
}

#[test]
fn every_flag_of_a_run_has_a_topic_and_ten_are_usual() {
    for command in
        manual::commands().iter().filter(|it| ["run", "capacity", "predict"].contains(&it.get_name()))
    {
        let flags = command
            .get_arguments()
            .filter(|it| !it.is_hide_set() && it.get_long().is_some_and(|it| it != "help"));
        let flags = Vec::from_iter(flags);
        for flag in &flags {
            assert!(flag.get_help_heading().is_some(), "{flag}: add it to TOPICS");
        }
        if command.get_name() == "run" {
            assert_eq!(flags.iter().filter(|it| !it.is_hide_short_help_set()).count(), 10);
        }
    }
}

#[test]
fn rounds_and_duration_are_aliases() {
    let plan = plan("qlab run --system raft --rounds 4 --duration 3s");
    assert_eq!((plan.rounds, plan.measure.as_secs()), (4, 3));
}

#[test]
fn flags_without_a_plan_define_one_cell_for_each_system() {
    let plan = plan("qlab run --replicas 5 --load open:100/constant --read-fraction 1");
    let systems: Vec<_> = plan.points.iter().map(|point| (point.system, point.replicas)).collect();
    assert_eq!(systems, [(System::FLOOR, 1), (System::DEFAULT, 5)]);
    assert_eq!((&plan.name[..], &plan.points[0].cell[..]), ("command-line", "cell"));
    assert!(plan.points.iter().all(|point| point.mix.read_fraction() == 1.0));
}

#[test]
fn the_default_number_of_replicas_tolerates_one_fault() {
    let plan = plan("qlab run --system raft --system unreplicated --system pbft");
    let systems: Vec<_> = plan.points.iter().map(|point| (point.system, point.replicas)).collect();
    assert_eq!(systems, [(System::DEFAULT, 3), (System::FLOOR, 1), ("pbft".parse().unwrap(), 4)]);
    assert_eq!(plan.rounds, 3, "ratios between systems need a range");
}

#[test]
fn an_option_makes_a_cell_for_each_value() {
    let plan = plan("qlab run --system raft --option raft.batching=false,true");
    let cells: Vec<&str> = plan.points.iter().map(|point| &point.cell[..]).collect();
    assert_eq!(cells, ["cell/raft.batching=false", "cell/raft.batching=true"]);
    let refusal = |option: &str| refusal(&format!("qlab run quick --option {option}"));
    assert!(refusal("pbft.batching=false").contains("add --system pbft"));
    assert!(refusal("raft.batchin=false").contains("`batching`"));
    assert!(refusal("batching").contains("write one like raft.batching=true,false"));
}

#[test]
fn cells_whose_options_are_of_other_systems_are_left_out() {
    let plan = plan("qlab run ablation --system raft");
    let has = |cell: &str| plan.points.iter().any(|point| point.cell.starts_with(cell));
    assert!(has("default") && has("no-batching") && !has("signatures"));
    let error = refusal("qlab run gossip --system raft");
    assert!(error.starts_with("--system: plans/gossip.toml has no cell for this system"), "{error}");
}

#[test]
fn cells_of_one_name_measure_no_system_twice() {
    let points = |command| plan(command).points.iter().filter(|it| it.cell == "rates/load=open:2000").count();
    assert_eq!([points("qlab run overview"), points("qlab run overview --system pbft")], [9, 1]);
}

#[test]
fn flags_replace_the_values_of_a_plan() {
    let plan = plan("qlab run floor --system raft --value-bytes 1024 --repeats 2 --measure 1s");
    assert!(plan.points.iter().all(|point| point.values.mean() == 1024 && point.system == System::DEFAULT));
    assert_eq!((plan.rounds, plan.measure.as_secs(), &plan.name[..]), (2, 1, "floor"));
}

#[test]
fn flags_that_describe_no_cell_change_the_plan_quick() {
    assert_eq!((plan("qlab run --repeats 3").rounds, &plan("qlab run").name[..]), (3, "quick"));
}

#[test]
fn the_default_output_folder_does_not_contain_published_runs() {
    let out = arguments("qlab run").measurement.out;
    assert!(!out.starts_with(qlab_report::book::RESULTS), "{}", out.display());
}

#[test]
fn a_system_that_is_listed_twice_is_refused() {
    assert_eq!(refusal("qlab run --system raft --system raft"), "--system: raft is listed twice");
}

#[test]
fn with_faults_only_raft_is_measured_until_all_faults_have_ended() {
    let plan = plan("qlab run --faults kill-leader@2s,pause-follower@3s/1s,partition@4s/1s,slow-disk@5s/1s");
    assert_eq!((plan.points.len(), plan.points[0].system), (1, System::DEFAULT));
    assert_eq!((plan.points[0].faults.faults().len(), plan.measure.as_secs()), (4, 8));
}

#[test]
fn faults_that_a_cell_does_not_support_are_refused() {
    for (flags, reason) in [
        ("--faults kill@2s", "--faults: fault 1 of 1: \"kill@2s\": kill needs its victims, as in kill:2"),
        ("--faults loss@2s --measure 2s", "--faults: faults: loss@2s/1s lasts until 3s, but only 2s"),
        ("--faults partition@2s --system unreplicated", "no meaning for unreplicated"),
        (
            "--faults kill-leader@2s,loss@4s --system etcd",
            "cannot disturb the links, disks and elections of etcd",
        ),
        ("--faults kill-leader@2s --system etcd --replicas 1", "at least 2 replicas"),
        ("--faults partition:0@2s --replicas 1", "at least 2 replicas"),
        ("--faults kill-leader@2s --durability memory", "its state would be lost"),
        ("quick --system unreplicated,raft --faults kill-leader@2s", "no meaning for unreplicated"),
        ("--faults transfer-leader@2s --system pbft", "transfer-leader works with raft, multi-paxos"),
        ("--faults transfer-leader@2s --system abd", "transfer-leader works with raft, multi-paxos"),
        ("--faults slow-leader@2s", "Byzantine faults need a system that tolerates them, such as pbft"),
        (
            "--system pbft --faults slow-leader@2s,loss@4s",
            "a Byzantine fault cannot be combined with other faults",
        ),
    ] {
        let error = refusal(&format!("qlab run {flags}"));
        assert!(error.contains(reason), "{flags}: {error}");
    }
}

#[test]
fn gossip_takes_the_parameters_of_a_store_and_clocks_refuse_them() {
    let gossip = plan("qlab run gossip --measure 2s --repeats 2 --seed 3 --replicas 5");
    assert_eq!((gossip.rounds, gossip.seed, gossip.points[0].replicas), (2, 3, 5));
    let is_study = |line: &str| {
        let is_study = |point: &Point| matches!(&point.subject, Subject::Gossip(setup) if setup.is_study);
        plan(line).points.iter().any(is_study)
    };
    assert!(is_study("qlab run gossip") && is_study("qlab run --system gossip --load open:50/constant"));
    for store in ["gossip --keys 3", "gossip --load closed:3", "--system gossip --system raft"] {
        assert!(!is_study(&format!("qlab run {store}")), "{store}");
    }
    assert_eq!(refusal("qlab run clock --keys 3"), "--keys: keys has no meaning for clock: remove it");
    assert!(refusal("qlab run clock --load closed:3").starts_with("--load: load has no meaning for clock"));
    assert_eq!(plan("qlab run --system gossip --system raft").points.len(), 2);
}

#[test]
fn errors_for_unknown_names_list_the_valid_names() {
    let system = refusal("qlab run --system rafft");
    assert!(system.contains("'rafft'") && system.contains(&System::names().join(", ")), "{system}");
    assert!(refusal("qlab run --durability disk").contains("fdatasync, buffered, memory"));
    assert!(
        refusal("qlab check x --model queue")
            .contains("choose one of kv, register, cas-register, append, set, mutex, write-once")
    );
    assert!(refusal("qlab run --replica 3").contains("--replicas"));
    assert!(refusal("qlab rum").contains("run"));
}

#[test]
fn the_window_of_a_built_in_plan_grows_to_fit_the_faults_of_a_flag() {
    for (flags, measure_ms) in [
        ("comparison", 600),
        ("comparison --faults kill-leader@500ms/300ms", 2_800),
        ("comparison --faults kill-leader@500ms/300ms --measure 1s", 1_000),
        ("comparison --faults random", 4_000),
        ("comparison --faults pause:0@500ms/100ms", 600),
        ("regions --system raft --faults lose-site:all@20s", 32_000),
        ("endurance --faults pause:0@10s", 90_000),
    ] {
        let plan = plan(&format!("qlab run {flags}"));
        assert_eq!(plan.measure.as_millis(), measure_ms, "{flags}");
        let stored = Draft::parse("plan.toml", &plan.source).and_then(Draft::finish).unwrap();
        assert_eq!((stored.measure, stored.points), (plan.measure, plan.points), "{flags}");
    }
    for fixed in ["comparison --measure 600ms", "plans/comparison.toml"] {
        let error = refusal(&format!("qlab run {fixed} --faults pause:0@500ms/300ms"));
        assert!(error.contains("only 600ms are measured"), "{error}");
    }
}

#[test]
fn a_built_in_plan_leaves_out_the_systems_that_cannot_take_the_faults_of_a_flag() {
    let killed = plan("qlab run comparison --faults kill-leader@500ms/300ms");
    let systems: Vec<_> = killed.points.iter().map(|point| point.system.name()).collect();
    assert_eq!(systems, ["raft", "multi-paxos", "pbft"].repeat(2));
    assert_eq!(killed.notes.iter().filter(|note| note.contains("is left out (")).count(), 4);

    let overloaded = plan("qlab run comparison --faults overload@1s");
    assert!(overloaded.points.iter().all(|point| point.cell == "latency"));
    assert!(overloaded.notes[0].starts_with("unreplicated is left out of the cell saturated"));

    assert!(
        refusal("qlab run comparison --system raft,abd --faults kill-leader@1s").contains("has no leader")
    );
    assert!(refusal("qlab run comparison --faults kill:9@1s").contains("there is no replica 9"));
}
