//! Where in its plan a row stands. Its name says the same for people, and no code reads values from that name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The parameter that holds the load.
pub(crate) const LOAD: &str = "load";
/// The parameter of the rows that confirm a capacity, with the length of their window. [`Step`] cannot grow.
#[doc(hidden)]
pub const CONFIRM: &str = "confirm";
/// Begins the load of a search for a capacity, before its objective.
pub const SEARCH_PREFIX: &str = "capacity:";

/// The cell of a plan, the values of its lists, and the steps of a search that lead to a row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Place {
    /// The cell's name in the plan; empty in formats before 4.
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
    /// It measures a rate.
    Rate,
    /// It measures that rate a second time.
    Again,
    /// It overloads the system, starting from that rate.
    Overload,
}

impl Step {
    /// The steps whose part of a name is one word.
    const WORDS: [(Self, &str); 3] =
        [(Self::Repeat, "repeat"), (Self::Again, "again"), (Self::Overload, "overload")];
}

impl Place {
    /// The name of a row here that has this load, such as `reads/raft.reads=lease`. It has no comma.
    pub fn name(&self, load: &str) -> String {
        let mut name = self.cell.clone();
        self.varied.iter().for_each(|(key, value)| name += &format!("/{key}={}", value.replace(',', "+")));
        for step in &self.steps {
            let word = Step::WORDS.iter().find(|(own, _)| own == step);
            name += &word.map_or_else(|| format!("/{LOAD}={load}"), |(_, word)| format!("/{word}"));
        }
        name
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
            return Some(Self { steps: Vec::new(), ..self.without(CONFIRM) });
        }
        self.varied.get(LOAD).filter(|load| !load.starts_with(SEARCH_PREFIX)).map(|_| self.without(LOAD))
    }

    /// The systems whose options vary here.
    pub(crate) fn systems_with_options(&self) -> impl Iterator<Item = &str> {
        self.varied.keys().filter_map(|key| Some(key.split_once('.')?.0))
    }

    /// The place of a row of a format before 4, which has only its name.
    pub(crate) fn of_earlier_format(name: &str, is_of_search: bool) -> Self {
        let mut parts = name.split('/');
        let mut place = Self { cell: parts.next().unwrap_or_default().to_owned(), ..Self::default() };
        let mut last = None;
        for part in parts {
            match (Step::WORDS.iter().find(|(_, word)| *word == part), part.split_once('=')) {
                (Some((step, _)), _) => place.steps.push(*step),
                (_, Some((LOAD, load))) if is_of_search && !load.starts_with(SEARCH_PREFIX) => {
                    place.steps.push(Step::Rate)
                }
                (_, Some((key, value))) => {
                    place.varied.insert(key.to_owned(), value.to_owned());
                    last = Some(key);
                }
                // The value before has a slash.
                _ => {
                    *last.and_then(|key| place.varied.get_mut(key)).unwrap_or(&mut place.cell) +=
                        &format!("/{part}")
                }
            }
        }
        place
    }
}

/// The name of a parameter. That of an option lacks its system.
pub(crate) fn short_name(key: &str) -> &str {
    key.split_once('.').map_or(key, |(_, option)| option)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_earlier_formats_give_the_places_that_have_these_names() {
        let place = |varied: &[(&str, &str)], steps: &[Step]| Place {
            cell: "a".into(),
            varied: varied.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
            steps: steps.to_vec(),
        };
        for (name, place) in [
            ("a", place(&[], &[])),
            (
                "a/load=open:9/constant/replicas=5",
                place(&[("load", "open:9/constant"), ("replicas", "5")], &[]),
            ),
            ("a/faults=loss@1s/2s", place(&[("faults", "loss@1s/2s")], &[])),
            ("a/repeat/load=open:9/again", place(&[], &[Step::Repeat, Step::Rate, Step::Again])),
            (
                "a/load=capacity:p99=5ms/load=open:9/overload",
                place(&[("load", "capacity:p99=5ms")], &[Step::Rate, Step::Overload]),
            ),
        ] {
            assert_eq!(place.name("open:9"), name);
            assert_eq!(Place::of_earlier_format(name, !place.steps.is_empty()), place);
        }
    }
}
