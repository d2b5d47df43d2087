//! Why rows were not compared, or not tested.

use std::collections::BTreeMap;

use crate::analysis::{quantity::Quantity, ratios::Side};

/// The runs of a comparison, by their places.
const ORDINALS: [&str; 2] = ["first", "second"];
/// Most rows that a sentence names.
const NAMED_MAX: usize = 6;

/// One reason. `run` is 0 or 1, and `flaws` say why rounds are no results.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Omission {
    FewRounds { needed: usize },
    NoFigure,
    NoResult { run: usize, flaws: Vec<&'static str> },
    OnlyIn { run: usize },
    NoFileOfFaults,
    EndedEarly,
    LostRounds { flaws: Vec<&'static str>, lost: usize, all: usize },
    LostFigures(Vec<Quantity>),
    NewFigures(Vec<Quantity>),
    Paused(Vec<Quantity>),
    Parameter { name: &'static str, before: String, after: String },
}

/// The names of the rows that have each reason.
#[derive(Clone, Debug, Default)]
pub(super) struct Omissions(BTreeMap<Omission, Vec<String>>);

impl Omissions {
    pub(super) fn add(&mut self, reason: Omission, row: Side<'_>) {
        self.0.entry(reason).or_default().push(name(row));
    }

    pub(super) fn sentences(&self) -> Vec<String> {
        self.0.iter().map(|(reason, names)| format!("{}: {}", listed(names), reason.words())).collect()
    }
}

impl Omission {
    fn words(&self) -> String {
        match self {
            Self::FewRounds { needed } => format!("a test needs {needed} rounds with a result in each run"),
            Self::NoFigure => "a run has no value of it, or only a bound".to_owned(),
            Self::NoResult { run, flaws } => {
                format!("every round of the {} run is {}", ORDINALS[*run], flaws.join(" or "))
            }
            Self::OnlyIn { run } => format!("only the {} run has it", ORDINALS[*run]),
            Self::NoFileOfFaults => {
                "the effects of faults are in faults.csv, so name the folders of both runs".to_owned()
            }
            Self::EndedEarly => "the second run ended early".to_owned(),
            Self::LostRounds { flaws, lost, all } => {
                format!("the second run is {} in {lost} of {all} rounds", flaws.join(" or "))
            }
            Self::LostFigures(lost) => format!("the second run lacks {}", quoted(lost)),
            Self::NewFigures(new) => format!("the first run lacks {}", quoted(new)),
            Self::Paused(quantiles) => {
                format!("pauses of the machine have set {} in every round of a run", quoted(quantiles))
            }
            Self::Parameter { name, before, after } => format!("{name} changed from {before} to {after}"),
        }
    }
}

fn quoted(figures: &[Quantity]) -> String {
    format!("\"{}\"", Vec::from_iter(figures.iter().map(Quantity::name)).join("\", \""))
}

pub(super) fn name(side: Side<'_>) -> String {
    format!("{} in {}", side.system, side.cell)
}

pub(super) fn listed(names: &[String]) -> String {
    match names.split_at_checked(NAMED_MAX) {
        _ if names.is_empty() => "no rows".to_owned(),
        Some((first, rest @ [_, _, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
