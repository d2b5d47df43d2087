//! Table rows as text, shared by terminal, Markdown and page: the same headings, the same numbers.

use crate::format::metrics::FAILED;
use crate::format::numbers::count;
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

    /// The same table with the main value of each entry alone.
    pub(crate) fn without_details(mut self) -> Self {
        self.rows.iter_mut().flatten().for_each(|entry| entry.detail.clear());
        self
    }

    /// Adds the number of operations without a result to each row, unless all are 0.
    pub(crate) fn with_failures(mut self, counts: impl Iterator<Item = u64>) -> Self {
        let counts: Vec<u64> = counts.collect();
        if counts.iter().any(|failed| *failed > 0) {
            self.headings.push(FAILED.heading.to_owned());
            self.rows.iter_mut().zip(counts).for_each(|(row, failed)| row.push(number(count(failed as f64))));
            let separator = if self.caption.is_empty() { "" } else { "; " };
            self.caption = format!(
                "{}{separator}{}: operations that were refused, never sent or given up, in all rounds of the row",
                self.caption.trim_end_matches('.'),
                FAILED.heading
            );
        }
        self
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
