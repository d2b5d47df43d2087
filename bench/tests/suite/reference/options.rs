//! The options of all systems: names and meanings from the source of their configurations, and defaults from their values.

use std::collections::BTreeSet;

use laboratory::cli::RunArgs;
use laboratory::plan::{ClockSetup, GossipSetup, System};
use qlab_kernel::Protocol;
use qlab_node::{systems, with_system};
use qlab_products::{etcd, maelstrom, valkey, zookeeper};

use super::source::{Field, Source, renamed};
use super::{code, table};

pub(super) fn all() -> String {
    let products = System::all().filter(|system| system.product().is_some()).map(System::name);
    systems::NAMES
        .iter()
        .copied()
        .chain(products)
        .chain([System::PROGRAM.name()])
        .map(section)
        .collect::<Vec<_>>()
        .join("\n")
}

/// The struct with the options of a system, and the files with it and its types.
fn declaration(system: &str) -> (&'static str, Vec<String>) {
    let config = |path: &str| {
        vec![format!("protocols/{path}/config.rs"), "protocols/core/parts/src/coordinator.rs".into()]
    };
    match system {
        "gossip" => ("GossipSetup", vec!["bench/src/plan/gossip.rs".into()]),
        "clock" => ("ClockSetup", vec!["bench/src/plan/clocks.rs".into()]),
        "pbft" | "jolteon" => (
            "Config",
            [config(&format!("{system}/src")), vec!["protocols/core/keys/src/lib.rs".into()]].concat(),
        ),
        "multi-paxos" => ("Config", config("paxos/src/multi")),
        "paxos" => ("Config", config("paxos/src/single")),
        "caspaxos" => ("Config", config("paxos/src/cas")),
        "etcd" | "zookeeper" | "valkey" => {
            ("Config", ["outsider", system].map(|file| format!("loadgen/products/src/{file}.rs")).into())
        }
        "maelstrom" => ("Config", vec!["loadgen/products/src/maelstrom/names.rs".into()]),
        "abd" | "dynamo" => ("Config", config(&format!("quorum/src/{system}"))),
        _ => ("Config", config(&format!("{system}/src"))),
    }
}

/// The default options as `{:#?}` prints them.
fn defaults(system: &str) -> String {
    match system {
        "gossip" => format!("{:#?}", GossipSetup::default()),
        "clock" => format!("{:#?}", ClockSetup::default()),
        "etcd" => format!("{:#?}", etcd::Config::default()),
        "zookeeper" => format!("{:#?}", zookeeper::Config::default()),
        "valkey" => format!("{:#?}", valkey::Config::default()),
        "maelstrom" => format!("{:#?}", maelstrom::Config::default()),
        _ => with_system!(system, S => format!("{:#?}", <S as Protocol>::Config::default())).unwrap(),
    }
}

fn section(system: &str) -> String {
    let (name, files) = declaration(system);
    let source = Source::read(&files, "not set");
    let mut fields = source.fields(name);
    check_names(system, &fields);
    fields.retain(|field| source.fields(&field.of).is_empty());
    let defaults = defaults(system);
    let row = |field: &Field| {
        let default = default(&defaults, &field.path);
        if let Some(value) = &default {
            plan_with(system, &format!("{}={value}", field.name)).unwrap();
        }
        let values = source.values(&field.of).into_iter().map(|(value, doc)| format!("<br>`{value}`: {doc}"));
        [
            code([format!("{system}.{}", field.name)]),
            code(default),
            field.doc.clone() + &values.collect::<String>(),
        ]
    };
    format!("## {system}\n\n{}", table(&["option", "default", "meaning"], fields.iter().map(row)))
}

/// The value of a field in `printed`, as a user types it; `None` for an option that is not set.
fn default(printed: &str, path: &[String]) -> Option<String> {
    let indent = |depth: usize| "    ".repeat(depth + 1);
    let rest = path.iter().enumerate().fold(printed, |text, (depth, name)| {
        text.split_once(&format!("\n{}{name}: ", indent(depth))).unwrap().1
    });
    let value = rest.lines().next().unwrap().trim_end_matches(',');
    match value {
        "None" => None,
        "Series(" => {
            let numbers = rest.split(['[', ']']).nth(1).unwrap().split(',').map(str::trim);
            Some(numbers.filter(|number| !number.is_empty()).collect::<Vec<_>>().join(":"))
        }
        _ => Some(renamed(value.trim_matches('"'), "kebab-case")),
    }
}

fn plan_with(system: &str, option: &str) -> Result<(), String> {
    let mut args = RunArgs { system: vec![system.into()], ..RunArgs::quick() };
    args.cell.option = vec![format!("{system}.{option}")];
    args.cell.program = (system == System::PROGRAM.name()).then(|| "./node".into());
    args.plan().map(drop).map_err(|error| error.to_string())
}

/// The program names its options when it refuses an unknown one. These must be the ones in the source.
fn check_names(system: &str, fields: &[Field]) {
    let refusal = plan_with(system, "unknown=1").unwrap_err();
    let accepted: BTreeSet<&str> = refusal.split('`').skip(3).step_by(2).collect();
    let found = fields.iter().filter(|field| field.path.len() == 1).map(|field| &field.name[..]).collect();
    assert_eq!(accepted, found, "{refusal}");
}
