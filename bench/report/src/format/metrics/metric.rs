//! One entry of the table of metrics.

use crate::format::numbers::{bytes, count, nanoseconds, percent};

/// Names of fields: a path from the outer object to the inner one, or fields of one object.
pub(super) type Names = &'static [&'static str];

/// Something that a result has or a table shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metric {
    /// For a stored metric, the name of its column in `cells.csv`, or the beginning of the names of its parts.
    pub id: &'static str,
    /// Unit of its values.
    pub unit: Unit,
    /// What it is, in words.
    pub meaning: &'static str,
    /// Its heading; empty if no table shows it. A line break shows where narrow tables may break it.
    pub heading: &'static str,
    /// Whether its values are whole numbers.
    pub(crate) is_whole: bool,
    /// Whether its field in `cells.csv` is a list or an object in JSON.
    pub(crate) is_json: bool,
    /// Its place in the JSON form of a cell; empty if that is the field `id`.
    path: Names,
    /// The fields below that place, each of which has a column; empty if it is one value.
    pub(crate) parts: Names,
    /// The one of these that it stands for.
    part: Option<&'static str>,
}

/// The unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`name` describes each")]
pub enum Unit {
    Text,
    Words,
    Count,
    Number,
    Share,
    Bytes,
    Nanoseconds,
    Microseconds,
    Milliseconds,
    PerSecond,
}

impl Unit {
    /// The unit of values in files, in words.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Words => "words",
            Self::Count => "count",
            Self::Number => "number",
            Self::Share => "share, 0 to 1",
            Self::Bytes => "bytes",
            Self::Nanoseconds => "ns",
            Self::Microseconds => "µs",
            Self::Milliseconds => "ms",
            Self::PerSecond => "per second",
        }
    }

    /// Writes a value in short form.
    pub(crate) fn form(self) -> fn(f64) -> String {
        match self {
            Self::Share => percent,
            Self::Bytes => bytes,
            Self::Nanoseconds => nanoseconds,
            _ => count,
        }
    }
}

/// A metric that a cell has in its field `id`.
pub(super) const fn stored(id: &'static str, unit: Unit, meaning: &'static str) -> Metric {
    let is_whole = matches!(unit, Unit::Count | Unit::Bytes | Unit::Nanoseconds | Unit::Milliseconds);
    Metric { id, unit, meaning, heading: "", is_whole, is_json: false, path: &[], parts: &[], part: None }
}

/// A metric that a table computes.
pub(crate) const fn derived(
    id: &'static str,
    unit: Unit,
    meaning: &'static str,
    heading: &'static str,
) -> Metric {
    stored(id, unit, meaning).shown(heading)
}

impl Metric {
    /// At another place in the JSON form.
    pub(super) const fn at(self, path: Names) -> Self {
        Self { path, ..self }
    }

    /// With these parts.
    pub(super) const fn with(self, parts: Names) -> Self {
        Self { parts, ..self }
    }

    /// With values that need not be whole.
    pub(super) const fn fractional(self) -> Self {
        Self { is_whole: false, ..self }
    }

    /// With values that are lists or objects.
    pub(super) const fn json(self) -> Self {
        Self { is_json: true, ..self }
    }

    /// With a heading.
    pub(crate) const fn shown(self, heading: &'static str) -> Self {
        Self { heading, ..self }
    }

    /// One of its parts, with a heading.
    pub(super) const fn part(self, part: &'static str, heading: &'static str) -> Self {
        Self { part: Some(part), parts: &[], heading, ..self }
    }

    /// Its place in the JSON form of a cell, from the outer object to the inner one.
    pub(crate) fn path(&self) -> impl Iterator<Item = &'static str> {
        self.path.iter().copied().chain(self.path.is_empty().then_some(self.id)).chain(self.part)
    }
}
