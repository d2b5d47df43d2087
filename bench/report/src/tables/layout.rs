//! Table rows as text, shared by terminal, Markdown and page: the same headings, the same numbers.

use crate::format::origin::Origin;

/// A table as text: headings, entries, and the parameters that all rows share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The headings. A line break shows where a heading may be broken to save space.
    pub headings: Vec<String>,
    /// The rows; each has as many entries as there are headings.
    pub rows: Vec<Vec<Entry>>,
    /// The parameters that all rows share, in words.
    pub caption: String,
}

/// One entry of the table: a value, and a second line of detail.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The main value.
    pub value: String,
    /// Range, reasons or number of operations; may be empty.
    pub detail: String,
    /// Whether the value is a number, which is aligned to the right.
    pub is_number: bool,
}

impl Layout {
    /// The same table. If its rows are predicted, its caption begins with that.
    pub(crate) fn labelled(self, origin: &Origin) -> Self {
        Self { caption: origin.labelled(self.caption), ..self }
    }
}

impl Entry {
    pub(crate) fn followed_by(self, text: &str) -> Self {
        Self { value: self.value + text, ..self }
    }

    pub(crate) fn above(self, detail: String) -> Self {
        Self { detail, ..self }
    }
}

/// A heading without the line breaks that narrow tables use.
pub fn on_one_line(heading: &str) -> String {
    heading.replace("-\n", "").replace("\n/", "/").replace(['\n', '\r'], " ")
}

/// An entry with a text.
pub fn word(text: impl Into<String>) -> Entry {
    Entry { value: text.into(), ..Entry::default() }
}

/// An entry with a number in its final form.
pub fn number(text: impl Into<String>) -> Entry {
    Entry { is_number: true, ..word(text) }
}
