use proptest::prelude::*;

use super::*;
use crate::plan::tests::{error, plan};

#[test]
fn lists_expand_to_their_cross_product() {
    let plan =
        plan("system = [\"unreplicated\", \"raft\"]\nreplicas = [3, 5]\nload = [\"closed:1\", \"open:9\"]")
            .unwrap();
    assert_eq!(plan.points.len(), 8);
    let cells: BTreeSet<&str> = plan.points.iter().map(|point| &point.cell[..]).collect();
    assert_eq!(cells.len(), 4, "systems are compared in the same cell");
    assert!(cells.contains("a/load=open:9/replicas=5"), "{cells:?}");
    assert!(plan.points.iter().all(|point| (point.system == System::FLOOR) == (point.replicas == 1)));
}

#[test]
fn the_spelling_of_values_changes_neither_the_points_nor_their_names() {
    let plain = "system = \"multi-paxos\"\nkeys = [2000, 3000]\nvalue_bytes = 2048\nread_fraction = 0.25\n\
                 load = [\"open:1500/constant\", \"closed:8\"]\nsites = \"virginia+sao-paulo\"\ndurability = \"memory\"\n\
                 multi-paxos = { batching = false, heartbeat_interval_ms = 20, snapshot_log_bytes = 1048576 }";
    let typed = "system = \"Multi_Paxos\"\nkeys = [2e3, \"3k\"]\nvalue_bytes = \"2 KiB\"\nread_fraction = \"25 %\"\n\
                 load = [\"Open: 1.5k/s/Constant\", \"closed: 8\"]\nsites = \"Virginia, Sao Paulo\"\ndurability = \"Memory\"\n\
                 MultiPaxos = { batching = \"off\", heartbeat-interval-ms = \"0.02s\", snapshot_log_bytes = \"1MiB\" }";
    assert_eq!(plan(typed).unwrap().points, plan(plain).unwrap().points);
}

#[test]
fn a_load_in_percent_is_measured_after_the_cell_that_it_refers_to() {
    let relative = "load = \"open:10%\"\npercent_of = \"b\"";
    let plan = plan(&format!("{relative}\n[[cell]]\nname = \"b\"")).unwrap();
    assert_eq!(plan.schedule().iter().map(|slot| slot.point).collect::<Vec<_>>(), [1, 0]);
    assert!(error(relative).starts_with("plans/x.toml:3: cell \"a\": percent_of: \"b\" is not a cell"));
    assert!(error("load = \"open:10%\"").contains("need each other"));
}

#[test]
fn a_switch_applies_only_to_its_own_system() {
    let plan =
        plan("system = [\"unreplicated\", \"raft\"]\n[cell.raft]\nreads = [\"lease\", \"read-index\"]")
            .unwrap();
    let switched = plan.points.iter().filter(|point| point.switches.contains_key("raft.reads"));
    assert!(switched.clone().all(|point| point.system == System::DEFAULT));
    assert_eq!((switched.count(), plan.points.len()), (2, 3));
}

#[test]
fn errors_for_unknown_keys_name_the_line_and_the_valid_keys() {
    assert_eq!(
        error("replcas = 3"),
        "plans/x.toml:5: unknown key \"replcas\"; valid keys: name, system, program, replicas, tolerate, groups, durability, disk, workload, value_bytes, \
         read_fraction, delete_fraction, cas_fraction, keys, key_distribution, load, percent_of, percent_of_own, connections, client_timeout_ms, pack, gather_us, spin_us, datagram_bytes, congestion, generators, faults, profile, expected, slo, machine, lease_ms, \
         holder_dies_every, acquire, sites, client_site, distances, leader_site, rounds_max, turn_length, warmup_length, measure_length, "
            .to_owned()
            + &System::names().join(", ")
    );
    let top = Draft::parse("p.toml", "name = \"x\"\nround = 3\n").unwrap_err().to_string();
    assert!(
        top.starts_with("p.toml:2: unknown key \"round\"; valid keys: name, description, rounds"),
        "{top}"
    );
}

#[test]
fn errors_for_invalid_values_name_the_line_and_the_valid_values() {
    for (cell, reason) in [
        ("system = \"rafft\"", "system: unknown system \"rafft\"; choose one of unreplicated, raft"),
        ("replicas = 0", "replicas: 0 is not a whole number from 1 to 63"),
        ("replicas = 64", "replicas: 64 is not a whole number from 1 to 63"),
        ("replicas = \"three\"", "replicas: three is not a whole number from 1 to 63"),
        ("raft.heartbeat_interval_ms = \"1M\"", "raft.heartbeat_interval_ms: \"1M\" is ambiguous"),
        ("keys = 10.000", "keys: \"10.000\" is ambiguous"),
        ("keys = [1000, \"1k\"]", "keys: 1000 is listed twice"),
        (
            "raft.heartbeat_interval_ms = \"1.5ms\"",
            "raft.heartbeat_interval_ms: \"1.5ms\" is not a multiple of 1ms",
        ),
        ("value_bytes = 7", "value_bytes: 7 is not a whole number from 8 to 131072"),
        ("read_fraction = 1.5", "read_fraction: 1.5 is not a number from 0 to 1"),
        ("read_fraction = nan", "read_fraction: nan is not a number from 0 to 1"),
        (
            "durability = \"fsync\"",
            "durability: unknown durability \"fsync\"; choose one of fdatasync, buffered, memory",
        ),
        ("key_distribution = \"zipf\"", "key_distribution: invalid key distribution \"zipf\""),
        ("load = \"closed\"", "load: load `closed`: unknown form"),
        ("keys = []", "the list is empty"),
        ("keys = [1, 1]", "keys: 1 is listed twice"),
        ("read_fraction = [0, 0.0]", "read_fraction: 0 is listed twice"),
        ("keys = {}", "expected a text, a number"),
    ] {
        let error = error(cell);
        assert!(error.starts_with(&format!("plans/x.toml:5: {reason}")), "{error}");
    }
}

#[test]
fn contradictory_parameters_are_refused() {
    assert!(error("[[cell]]\nname = \"a\"").contains("two cells have the name \"a\""));
    assert!(
        error("system = \"unreplicated\"\n[cell.raft]\nreads = \"lease\"").contains("measures unreplicated")
    );
    for (load, reason) in [
        ("load = \"closed:2\"", "the load closed:2 is less than one operation for each"),
        ("connections = 2", "each needs a connection, and there are 2"),
        ("system = \"dynamo\"\nkeys = 2", "in dynamo they divide the keys, and there are 2"),
        (
            "system = \"dynamo\"\nconnections = 8",
            "in dynamo they divide the keys, so each needs connections to 3 replicas: set connections to 9 or more",
        ),
    ] {
        let error = error(&format!("generators = 3\n{load}"));
        assert!(error.contains(&format!("generators is 3, but {reason}")), "{error}");
    }
    let many: Vec<String> = (1..=1001).map(|n| n.to_string()).collect();
    assert!(error(&format!("keys = [{}]", many.join(","))).contains("multiply to 1001 points"));
}

#[test]
fn the_number_of_points_is_checked_before_the_expansion() {
    let list =
        |key: &str| format!("{key} = [{}]\n", (100..400).map(|n| n.to_string() + ",").collect::<String>());
    let lists = ["keys", "value_bytes", "connections"].map(list).concat();
    assert!(
        error(&lists).contains("multiply to 27000000 points; a plan has at most 1000"),
        "{}",
        error(&lists)
    );
}

#[test]
fn keys_of_the_plan_itself_are_checked() {
    let error = |text: &str| Draft::parse("x", text).and_then(Draft::finish).unwrap_err().to_string();
    assert_eq!(error("name = \"x\"\n"), "x: the plan has no cell: add at least one [[cell]]");
    assert!(error("[[cell]]\nname = \"a\"\n").contains("the plan has no name"));
    assert!(error("name = \"../x\"\n[[cell]]\nname = \"a\"\n").contains("invalid name"));
    assert!(
        error("name = \"x\"\nmeasure = \"5\"\n[[cell]]\nname = \"a\"\n")
            .contains("x:2: measure: \"5\" needs a unit")
    );
    assert!(error("name = \"x\"\nmeasure = \"99ms\"\n[[cell]]\nname = \"a\"\n").contains("100ms"));
    assert!(error("name = x\n").starts_with("x:1: "));
}

#[test]
fn the_source_of_a_plan_contains_the_changes_of_the_command_line() {
    let mut draft = Plan::draft("quick").unwrap();
    draft.set("system", vec![Scalar::Text("unreplicated".into())]);
    draft.set("load", vec![Scalar::Text("open:100".into())]);
    draft.set("rounds", vec![Scalar::Integer(2)]);
    draft.drop_foreign_switches().unwrap();
    let plan = draft.finish().unwrap();
    assert_eq!((plan.rounds, plan.points.len()), (2, 2));
    let again = Draft::parse("again", &plan.source).and_then(Draft::finish).unwrap();
    assert_eq!((again.points, again.measure), (plan.points, plan.measure));
}

#[test]
fn a_chosen_system_keeps_every_cell_that_it_has_in_the_plan() {
    let own = |plan: Plan, system: &str| {
        let points = plan.points.into_iter().filter(|point| point.system.name() == system);
        Vec::from_iter(points.map(|point| point.cell))
    };
    let headline = || Plan::draft("headline").unwrap();
    let mut draft = headline();
    draft.set("system", ["raft", "unreplicated"].map(|it| Scalar::Text(it.into())).into());
    draft.drop_foreign_switches().unwrap();
    for system in ["raft", "unreplicated"] {
        assert_eq!(own(draft.clone().finish().unwrap(), system), own(headline().finish().unwrap(), system));
    }
}

#[test]
fn errors_name_the_flag_whose_value_is_out_of_range() {
    let mut draft = Draft::one_cell();
    draft.set("value_bytes", vec![Scalar::Integer(1)]);
    let error = draft.finish().unwrap_err().to_string();
    assert_eq!(error, "--value-bytes: 1 is not a whole number from 8 to 131072");
}

proptest! {
    #[test]
    fn parsing_arbitrary_text_does_not_panic(text in "[a-z\\[\\]=\" \n.0-9]{0,80}") {
        let _ = Draft::parse("x", &text).and_then(Draft::finish);
    }

    #[test]
    fn a_written_plan_is_read_back_unchanged(replicas in 1..64_i64, fraction in 0..=1000_u32, skew in 1..900_u32) {
        let mut draft = Draft::one_cell();
        draft.set("replicas", vec![Scalar::Integer(replicas)]);
        draft.set("read_fraction", vec![Scalar::Real(f64::from(fraction) / 1000.0)]);
        draft.set("key_distribution", vec![Scalar::Text(format!("zipf:{}", f64::from(skew) / 100.0))]);
        let plan = draft.finish().unwrap();
        let again = Draft::parse("again", &plan.source).and_then(Draft::finish).unwrap();
        prop_assert_eq!(again.points, plan.points);
    }
}

#[test]
fn flags_replace_the_rounds_and_turns_of_cells_and_earlier_versions_get_none() {
    let own = |key, value: &str| {
        let mut draft = Plan::draft("headline").unwrap();
        draft.set(key, vec![Scalar::Text(value.to_owned())]);
        let points = draft.finish().unwrap().points;
        [points.iter().any(|it| it.rounds_max.is_some()), points.iter().any(|it| it.turn_length.is_some())]
    };
    assert_eq!(
        [own("seed", "1"), own("rounds", "9"), own("turns", "200ms")],
        [[true; 2], [false, true], [true, false]]
    );
    let uniform = Plan::draft("headline").unwrap().into_uniform_toml();
    assert!(
        uniform.contains("saturate") && !uniform.contains("rounds_max") && !uniform.contains("turn_length")
    );
}

#[test]
fn a_cell_has_its_own_times_unless_flags_replace_them() {
    let times = |flag: Option<&'static str>| {
        let text = "name = 'a'\nwarmup = '1s'\nmeasure = '2s'\n[[cell]]\nname = 'b'\nwarmup_length = '3s'\nmeasure_length = '9s'";
        let mut draft = Draft::parse("a.toml", text).unwrap();
        flag.into_iter().for_each(|key| draft.set(key, vec![Scalar::Text("5s".to_owned())]));
        let plan = draft.finish().unwrap();
        [plan.points[0].warmup(plan.warmup), plan.points[0].measure(plan.measure)].map(|it| it.as_secs())
    };
    assert_eq!([times(None), times(Some("warmup")), times(Some("measure"))], [[3, 9], [5, 9], [3, 5]]);
}

#[test]
fn faults_must_fit_into_the_window_of_their_cell_and_a_capacity_has_none() {
    assert!(plan("faults = 'pause:0@8s/1s'\nmeasure_length = '12s'").is_ok());
    assert!(plan("faults = 'pause:0@8s/1s'\nmeasure_length = '2s'").is_err());
    assert!(
        error("load = 'capacity:p99=9ms'\nmeasure_length = '2s'").contains("does not apply to a capacity")
    );
}

#[test]
fn chosen_cells_keep_the_cells_that_their_loads_refer_to() {
    let kept = |name: &str| {
        let text = "name = 'p'\n[[cell]]\nname = 'a'\n[[cell]]\nname = 'b'\n[[cell]]\nname = 'c'\nload = 'open:9%'\npercent_of = 'a'";
        let mut draft = Draft::parse("p.toml", text).unwrap();
        draft.keep_cells(&[name.to_owned()]).map_err(|error| error.to_string())?;
        let stored = Draft::parse("again", &draft.finish().unwrap().source).unwrap().finish().unwrap();
        Ok(String::from_iter(stored.points.into_iter().map(|point| point.cell)))
    };
    assert_eq!([kept("b"), kept("c")], [Ok("b".to_owned()), Ok("ac".to_owned())]);
    assert_eq!(kept("d"), Err("--cells: p.toml has no cell \"d\"; choose from a, b, c".to_owned()));
}
