//! `qlab list`: the names that flags and plans take, with their meanings.

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use qlab_report::analysis::quantity::Quantity;
use qlab_report::tables::table::wrapped;

use crate::common::{console, exit};
use crate::plan::{Effect, Kind, Plan, System, SystemOption};

const COLUMNS: usize = 80;
/// Where a meaning begins. A longer name has a line of its own.
const INDENT: usize = 26;

const EXAMPLES: &str = "\
Examples:
  qlab list systems
  qlab list options raft     what --option takes for one system
  qlab list metrics visible  what --slo can bound, with this word";

/// Flags of `list`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ListArgs {
    /// What to list with meanings. Without it, the names of all are listed.
    topic: Option<Topic>,
    /// List only the names that contain this text.
    #[arg(value_name = "TEXT")]
    filter: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum Topic {
    Systems,
    Plans,
    Options,
    Faults,
    Metrics,
}

struct Item {
    name: String,
    /// One paragraph on each line.
    meaning: String,
}

pub(crate) fn run(args: &ListArgs) -> anyhow::Result<ExitCode> {
    let Some(topic) = args.topic else {
        console::print(&overview()?)?;
        return Ok(ExitCode::SUCCESS);
    };
    let (mut items, filter) = (topic.items()?, args.filter.as_deref().unwrap_or_default().to_lowercase());
    items.retain(|item| item.name.contains(&filter));
    if items.is_empty() {
        return Ok(exit::usage(format!(
            "none of the {topic} has {filter:?} in its name: see qlab list {topic}"
        )));
    }
    console::print(&items.iter().map(Item::text).collect::<String>())?;
    Ok(ExitCode::SUCCESS)
}

/// The names of each topic. Options and metrics are too many, and are only counted.
fn overview() -> anyhow::Result<String> {
    let mut text = String::new();
    for topic in Topic::value_variants() {
        let items = topic.items()?;
        text += &format!("qlab list {topic}: {} {}\n", items.len(), topic.usage());
        if !matches!(topic, Topic::Options | Topic::Metrics) {
            text += &indented(&Vec::from_iter(items.iter().map(|it| &it.name[..])).join(", "), 2);
        }
    }
    Ok(text)
}

impl Topic {
    const fn usage(self) -> &'static str {
        match self {
            Self::Systems => "systems, for --system",
            Self::Plans => "plans, for qlab run PLAN",
            Self::Options => "options of the systems, for --option",
            Self::Faults => "kinds of faults, for --faults KIND@START/DURATION",
            Self::Metrics => "metrics, for --slo, qlab compare and the tables",
        }
    }

    fn items(self) -> anyhow::Result<Vec<Item>> {
        Ok(match self {
            Self::Systems => System::all().map(system).collect(),
            Self::Plans => Plan::names().map(plan).collect::<Result<_, _>>()?,
            Self::Options => System::all().flat_map(System::options).map(option).collect(),
            Self::Faults => Kind::effects().iter().map(fault).collect(),
            Self::Metrics => Quantity::listed().map(|it| metric(&it)).collect(),
        })
    }
}

fn system(system: System) -> Item {
    let about = system.about();
    let replicas =
        if about.replicas == 1 { "1 replica".to_owned() } else { format!("{} replicas", about.replicas) };
    let leader = if system.has_leader() { "with a leader" } else { "without a leader" };
    Item {
        name: system.name().to_owned(),
        meaning: format!("{replicas} {leader}; tolerates {}", about.tolerates),
    }
}

fn plan(name: &str) -> anyhow::Result<Item> {
    Ok(Item { name: name.to_owned(), meaning: Plan::draft(name)?.description()? })
}

fn option(option: SystemOption) -> Item {
    let SystemOption { mut name, default, mut meaning, values } = option;
    if let Some(default) = default {
        name += &format!("={default}");
    }
    for (value, its_meaning) in values {
        meaning += &format!("\n{value}: {its_meaning}");
    }
    Item { name, meaning: meaning.replace('`', "") }
}

fn fault(effect: &Effect) -> Item {
    Item { name: effect.names.join(", "), meaning: effect.meaning.replace('`', "") }
}

/// Every fault with a summary of its effect, for `--help`.
pub(super) fn fault_summaries() -> String {
    let mut text = String::new();
    for effect in Kind::effects() {
        text += &Item { meaning: effect.summary().replace('`', ""), ..fault(&effect) }.text();
    }
    text
}

fn metric(quantity: &Quantity) -> Item {
    Item { name: quantity.typed(), meaning: quantity.metric().meaning.replace('`', "") }
}

impl Item {
    fn text(&self) -> String {
        let meaning: String = self.meaning.lines().map(|paragraph| indented(paragraph, INDENT)).collect();
        if self.name.chars().count() + 2 > INDENT {
            return format!("{}\n{meaning}", wrapped(&self.name, COLUMNS));
        }
        format!("{:INDENT$}{}", self.name, meaning.trim_start_matches(' '))
    }
}

fn indented(paragraph: &str, spaces: usize) -> String {
    let mut text = String::new();
    for line in wrapped(paragraph, COLUMNS - spaces).lines() {
        text += &format!("{:spaces$}{line}\n", "");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(topic: Topic) -> String {
        topic.items().unwrap().iter().map(Item::text).collect()
    }

    #[test]
    fn every_name_has_a_meaning_within_80_columns() {
        for topic in Topic::value_variants() {
            assert!(topic.items().unwrap().iter().all(|it| !it.meaning.is_empty()), "{topic:?}");
            for line in text(*topic).lines().chain(overview().unwrap().lines()) {
                assert!(line.chars().count() <= COLUMNS, "{line}");
            }
        }
    }

    #[test]
    fn options_have_their_defaults_and_every_fault_is_listed() {
        assert!(text(Topic::Options).contains("raft.batching=true        Whether writes that wait"));
        let faults = text(Topic::Faults);
        assert!(Kind::NAMES.iter().all(|(name, _)| faults.contains(name)), "{faults}");
    }
}
