//! Where in its plan a row stands. Its name says the same for people, and no code reads values from that name.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The parameter that holds the load.
pub(crate) const LOAD: &str = "load";
/// The parameter as which names and files have [`Step::Confirm`].
pub const CONFIRM: &str = "confirm";
/// Begins the load of a search for a capacity, before its objective.
pub(crate) const SEARCH_PREFIX: &str = "capacity:";

/// The cell of a plan, the values of its lists, and the steps of a search that lead to a row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Place {
    /// The cell's name in the plan.
    pub cell: String,
    /// The value of each parameter that has several in the cell, except for the system.
    pub varied: BTreeMap<String, String>,
    /// In the order in which they were taken; none outside a search for a capacity.
    pub steps: Vec<Step>,
}

/// A step of a search for a capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    /// The search is repeated, because it ended far below those of other rounds.
    Repeat,
    /// The capacity is confirmed in windows of this length.
    #[serde(skip)]
    Confirm(Duration),
    /// It measures a rate.
    Rate,
    /// It measures that rate a second time.
    Again,
    /// It overloads the system, starting from that rate.
    Overload,
}

/// A place in files and names, where a confirmation is a parameter.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Stored {
    pub(super) cell: String,
    pub(super) varied: BTreeMap<String, String>,
    pub(super) steps: Vec<Step>,
}

impl From<Place> for Stored {
    fn from(place: Place) -> Self {
        let (varied, Place { cell, mut steps, .. }) = (place.parameters(), place);
        steps.retain(|step| !matches!(step, Step::Confirm(_)));
        Self { cell, varied, steps }
    }
}

impl From<Stored> for Place {
    fn from(Stored { cell, mut varied, mut steps }: Stored) -> Self {
        if let Some(Ok(window)) = varied.get(CONFIRM).map(|text| qlab_input::duration(text)) {
            varied.remove(CONFIRM);
            let rate = steps.iter().position(|step| *step == Step::Rate).unwrap_or(steps.len());
            steps.insert(rate, Step::Confirm(window));
        }
        Self { cell, varied, steps }
    }
}

impl Step {
    /// The steps whose part of a name is one word.
    pub(super) const WORDS: [(Self, &str); 3] =
        [(Self::Repeat, "repeat"), (Self::Again, "again"), (Self::Overload, "overload")];
}

impl Place {
    /// The name of a row here that has this load, such as `reads/raft.reads=lease`. It has no comma.
    pub fn name(&self, load: &str) -> String {
        let Stored { cell: mut name, varied, steps } = self.clone().into();
        for (key, value) in &varied {
            name += &format!("/{key}={}", value.replace(',', "+"));
        }
        for step in &steps {
            let word = Step::WORDS.iter().find(|(own, _)| own == step);
            name += &word.map_or_else(|| format!("/{LOAD}={load}"), |(_, word)| format!("/{word}"));
        }
        name
    }

    /// The length of the windows in which a capacity is confirmed; `None` for all other rows.
    pub(crate) fn confirmation(&self) -> Option<Duration> {
        self.steps.iter().find_map(|step| if let Step::Confirm(window) = step { Some(*window) } else { None })
    }

    /// The values of the columns `varied.NAME`.
    pub(crate) fn parameters(&self) -> BTreeMap<String, String> {
        let mut parameters = self.varied.clone();
        if let Some(window) = self.confirmation() {
            parameters.insert(CONFIRM.to_owned(), qlab_input::written_duration(window));
        }
        parameters
    }

    /// The same place without a parameter.
    pub(crate) fn without(&self, key: &str) -> Self {
        let mut place = self.clone();
        place.varied.remove(key);
        place
    }

    /// The place that all rows share which differ from this one only in their rates; `None` if the load does not vary.
    pub(crate) fn without_rate(&self) -> Option<Self> {
        if self.steps.contains(&Step::Rate) {
            // A search is a load, too, but its rates differ from those of a search for another objective.
            return Some(Self { steps: Vec::new(), ..self.clone() });
        }
        self.varied.get(LOAD).filter(|load| !load.starts_with(SEARCH_PREFIX)).map(|_| self.without(LOAD))
    }

    /// The systems whose options vary here.
    pub(crate) fn systems_with_options(&self) -> impl Iterator<Item = &str> {
        self.varied.keys().filter_map(|key| Some(key.split_once('.')?.0))
    }
}

/// The name of a parameter. That of an option lacks its system.
pub(crate) fn short_name(key: &str) -> &str {
    key.split_once('.').map_or(key, |(_, option)| option)
}
