//! A layout as Markdown, and the generated blocks of a Markdown file.
//!
//! A block is the text between `<!-- qlab:begin NAME -->` and `<!-- qlab:end NAME -->`, each on a line of its own.

use crate::format::numbers::ABSENT;
use crate::tables::layout::{Entry, Layout, on_one_line};

const BEGIN: &str = "<!-- qlab:begin ";
const END: &str = "<!-- qlab:end ";
const CLOSE: &str = " -->";

/// A layout as a Markdown table with its caption below. Ends with a line break.
pub fn table(layout: &Layout) -> String {
    let headings = layout.headings.iter().map(|heading| escape(heading));
    let is_number = |column: usize| layout.rows.iter().any(|row| row[column].is_number);
    let rules =
        (0..layout.headings.len()).map(|column| if is_number(column) { "---:" } else { "---" }.to_owned());
    let mut lines = vec![line(headings), line(rules)];
    lines.extend(layout.rows.iter().map(|row| line(row.iter().map(entry))));
    if !layout.caption.is_empty() {
        lines.extend([String::new(), escape(&layout.caption)]);
    }
    lines.join("\n") + "\n"
}

/// The same for a layout with names that users chose: nothing in it is markup.
pub(crate) fn table_of_text(layout: &Layout) -> String {
    let mut layout = layout.clone();
    let entries = layout.rows.iter_mut().flatten().flat_map(|entry| [&mut entry.value, &mut entry.detail]);
    entries.chain(&mut layout.headings).chain([&mut layout.caption]).for_each(|text| *text = plain(text));
    table(&layout)
}

/// A table that stays readable when a browser wraps its entries: a figure keeps its unit, and details are in small print.
pub(crate) fn wide_table(mut layout: Layout) -> String {
    for entry in layout.rows.iter_mut().flatten() {
        if entry.is_number {
            entry.value = entry.value.replace(' ', "\u{a0}");
            if entry.value != ABSENT {
                // A word joiner keeps a range on one line.
                entry.value = entry.value.replace('–', "–\u{2060}");
            }
        }
        if !entry.detail.is_empty() {
            entry.detail = format!("<sub>{}</sub>", entry.detail);
        }
    }
    table(&layout)
}

/// A text that Markdown shows as it is.
pub(crate) fn plain(text: &str) -> String {
    let escaped =
        |character| "\\`*_[]<>&~$#@".contains(character).then_some('\\').into_iter().chain([character]);
    text.chars().flat_map(escaped).collect()
}

fn line(entries: impl Iterator<Item = String>) -> String {
    format!("| {} |", entries.collect::<Vec<_>>().join(" | "))
}

fn entry(entry: &Entry) -> String {
    let value = escape(&entry.value);
    if entry.detail.is_empty() { value } else { format!("{value}<br>{}", escape(&entry.detail)) }
}

/// Escapes text for a table. Line breaks in headings are only for terminals and are removed.
fn escape(text: &str) -> String {
    on_one_line(text).replace('|', "\\|")
}

/// Why the blocks of a file could not be found.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BlockError {
    /// A block has no end marker, or one with another name: put `<!-- qlab:end NAME -->` after it.
    #[error("line {line}: the block {name:?} does not end; put `<!-- qlab:end {name} -->` after it")]
    MissingEnd {
        /// Line of the begin marker, from 1.
        line: usize,
        /// Name of the block.
        name: String,
    },
    /// An end marker without a begin marker.
    #[error("line {line}: the block {name:?} does not begin; put `<!-- qlab:begin {name} -->` before it")]
    MissingBegin {
        /// Line of the end marker, from 1.
        line: usize,
        /// Name of the block.
        name: String,
    },
}

/// A Markdown file, split at its blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocks {
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    Block { name: String, body: String },
}

impl Blocks {
    /// Splits a file at its blocks.
    pub fn parse(text: &str) -> Result<Self, BlockError> {
        let mut pieces = vec![Piece::Text(String::new())];
        let mut begun: Option<(usize, String)> = None;
        for (number, line) in text.split_inclusive('\n').enumerate().map(|(at, line)| (at + 1, line)) {
            match (&begun, marker(line, BEGIN), marker(line, END)) {
                (None, Some(name), _) => {
                    begun = Some((number, name.to_owned()));
                    pieces.push(Piece::Block { name: name.to_owned(), body: String::new() });
                }
                (Some((_, open)), _, Some(name)) if open == name => {
                    begun = None;
                    pieces.push(Piece::Text(String::new()));
                }
                (None, None, Some(name)) => {
                    return Err(BlockError::MissingBegin { line: number, name: name.to_owned() });
                }
                (Some(_), None, None) | (None, None, None) => push(&mut pieces, line),
                (Some(_), _, _) => break, // a marker of another block: the open block has no end
            }
        }
        begun.map_or(Ok(Self { pieces }), |(line, name)| Err(BlockError::MissingEnd { line, name }))
    }

    /// Names and bodies of the blocks, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pieces.iter().filter_map(|piece| match piece {
            Piece::Block { name, body } => Some((&name[..], &body[..])),
            Piece::Text(_) => None,
        })
    }

    /// The file with new bodies, which `body` returns for the names of the blocks.
    pub fn render(&self, mut body: impl FnMut(&str) -> String) -> String {
        let pieces = self.pieces.iter().map(|piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Block { name, .. } => format!("{BEGIN}{name}{CLOSE}\n{}{END}{name}{CLOSE}\n", body(name)),
        });
        pieces.collect()
    }
}

fn marker<'a>(line: &'a str, start: &str) -> Option<&'a str> {
    line.trim().strip_prefix(start)?.strip_suffix(CLOSE)
}

fn push(pieces: &mut [Piece], line: &str) {
    match pieces.last_mut().expect("the first piece is added before the first line is read") {
        Piece::Text(text) | Piece::Block { body: text, .. } => text.push_str(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::View;
    use crate::testing::{assert_golden, sample_run};

    const FILE: &str = "# Title\n<!-- qlab:begin a b -->\nold\n<!-- qlab:end a b -->\nmiddle\n\
        <!-- qlab:begin c -->\n<!-- qlab:end c -->\nlast line without a break";

    #[test]
    fn the_markdown_table_matches_its_golden_file() {
        let table = table(&Layout::of(&View::of(&sample_run())));
        assert_golden("table.md", &table);
    }

    #[test]
    fn text_outside_blocks_is_not_changed() {
        let blocks = Blocks::parse(FILE).unwrap();
        assert_eq!(blocks.iter().collect::<Vec<_>>(), [("a b", "old\n"), ("c", "")]);
        let same = blocks.render(|name| if name == "c" { String::new() } else { "old\n".to_owned() });
        assert_eq!(same, FILE);
        assert_eq!(Blocks::parse("").unwrap().render(|_| "x".into()), "");
    }

    #[test]
    fn rendering_replaces_the_text_between_the_markers() {
        let new = Blocks::parse(FILE).unwrap().render(|name| format!("new {name}\n"));
        assert!(new.contains("<!-- qlab:begin a b -->\nnew a b\n<!-- qlab:end a b -->\nmiddle\n"), "{new}");
    }

    #[test]
    fn errors_name_markers_without_a_counterpart() {
        let parse = |text: &str| Blocks::parse(text).unwrap_err().to_string();
        assert!(parse("x\n<!-- qlab:begin a -->\n").contains("line 2: the block \"a\" does not end"));
        assert!(parse("<!-- qlab:begin a -->\n<!-- qlab:begin b -->\n").contains("\"a\" does not end"));
        assert!(parse("<!-- qlab:begin a -->\n<!-- qlab:end b -->\n").contains("\"a\" does not end"));
        assert!(parse("<!-- qlab:end a -->\n").contains("line 1: the block \"a\" does not begin"));
    }
}
