//! The options of all systems, as they describe them.

use std::collections::BTreeSet;

use laboratory::cli::RunArgs;
use laboratory::plan::{System, SystemOption};

use super::{code, table};

pub(super) fn all() -> String {
    let sections: Vec<String> = described().map(section).collect();
    sections.join("\n")
}

/// All but the node that only answers, which has no options.
fn described() -> impl Iterator<Item = System> {
    System::all().filter(|system| *system != System::PROGRAM_FLOOR)
}

fn section(system: System) -> String {
    let row = |option: SystemOption| {
        let mut meaning = option.meaning;
        for (value, its_meaning) in option.values {
            meaning += &format!("<br>`{value}`: {its_meaning}");
        }
        assert!(!meaning.contains("[`"), "a user cannot follow the link in this comment: {meaning}");
        [code([option.name]), code(option.default), meaning]
    };
    let rows = system.options().into_iter().map(row);
    format!("## {system}\n\n{}", table(&["option", "default", "meaning"], rows))
}

fn plan_with(system: System, option: String) -> Result<(), String> {
    let mut args = RunArgs { system: vec![system.name().into()], ..RunArgs::quick() };
    args.cell.option = vec![option];
    args.cell.program = (system == System::PROGRAM).then(|| "./node".into());
    args.plan().map(drop).map_err(|error| error.to_string())
}

#[test]
fn every_default_can_be_typed_as_it_is_listed() {
    for system in described() {
        for SystemOption { name, default, .. } in system.options() {
            if let Some(default) = default {
                assert_eq!(plan_with(system, format!("{name}={default}")), Ok(()), "{name}");
            }
        }
    }
}

/// The program names its options when it refuses an unknown one.
#[test]
fn the_listed_options_are_those_that_a_system_accepts() {
    for system in described() {
        let refusal = plan_with(system, format!("{system}.unknown=1")).unwrap_err();
        let accepted: BTreeSet<&str> = refusal.split('`').skip(3).step_by(2).collect();
        let options = system.options();
        let listed = options.iter().map(|option| option.name.split('.').nth(1).unwrap()).collect();
        assert_eq!(accepted, listed, "{refusal}");
    }
}
