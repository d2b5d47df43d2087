//! A layout as terminal text.
//!
//! If a table is wider than the terminal, its long texts are wrapped. If it has too many columns for that, it is transposed: each
//! heading becomes a line and each row a column. As many columns as fit are placed side by side, and the next ones below.

use comfy_table::{
    Cell as TableCell, CellAlignment, ColumnConstraint, ContentArrangement, LineStyle, Table, TableStyle,
    presets,
};

use crate::layout::{Entry, Layout};

/// A rule below the headings and nothing else, because every column counts on a terminal.
const STYLE: TableStyle = presets::NOTHING.header_separator(LineStyle::none().fill('─').junction('─'));
/// Spaces between two columns.
const GAP: usize = 2;

/// Prints a layout for a terminal of `width` columns; `None` does not limit the width. The caption, if there is one, is below the
/// table.
pub fn render(layout: &Layout, width: Option<u16>) -> String {
    let full_width = grid(&layout.headings, layout.rows.iter().map(Vec::as_slice), None);
    let Some(width) = width.map(usize::from) else { return with_caption(full_width, &layout.caption) };
    let fitting = match widest_line(&full_width) {
        needed if needed <= width => full_width,
        _ if narrowest(layout) <= width => {
            grid(&layout.headings, layout.rows.iter().map(Vec::as_slice), Some(width))
        }
        _ => transposed(layout, width),
    };
    with_caption(fitting, &wrapped(&layout.caption, width))
}

fn with_caption(table: String, caption: &str) -> String {
    if caption.is_empty() { table } else { format!("{table}{caption}\n") }
}

/// Headings above rows. Within a `width`, texts are wrapped, but numbers are not.
fn grid<'a>(
    headings: &[impl AsRef<str>],
    rows: impl Iterator<Item = &'a [Entry]> + Clone,
    width: Option<usize>,
) -> String {
    let mut table = Table::new();
    table.load_style(STYLE).set_content_arrangement(ContentArrangement::Disabled);
    if let Some(width) = width {
        table.set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(u16::try_from(width).unwrap_or(u16::MAX));
    }
    table.set_header(headings.iter().map(|heading| TableCell::new(heading.as_ref())));
    for row in rows.clone() {
        table.add_row(row.iter().map(cell));
    }
    for (at, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, 1));
        if is_number(rows.clone(), at) {
            column.set_constraint(ColumnConstraint::ContentWidth);
        }
    }
    table.trim_fmt() + "\n"
}

fn cell(entry: &Entry) -> TableCell {
    let text = if entry.detail.is_empty() {
        entry.value.clone()
    } else {
        format!("{}\n{}", entry.value, entry.detail)
    };
    let alignment = if entry.is_number { CellAlignment::Right } else { CellAlignment::Left };
    TableCell::new(text).set_alignment(alignment)
}

/// The transposed table: each row is a column, in groups that fit.
fn transposed(layout: &Layout, width: usize) -> String {
    let names: Vec<String> = layout.headings.iter().map(|heading| in_one_line(heading)).collect();
    let of_names = names.iter().map(|name| characters(name)).max().unwrap_or(0);
    let mut groups: Vec<&[Vec<Entry>]> = Vec::new();
    let mut rest = &layout.rows[..];
    while !rest.is_empty() {
        let mut used = of_names;
        let fits = |row: &&Vec<Entry>| {
            used += GAP + row.iter().map(entry_width).max().unwrap_or(0);
            used <= width
        };
        // A row that does not fit on its own is wrapped.
        let (group, others) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        groups.push(group);
        rest = others;
    }
    groups.into_iter().map(|group| transposed_group(&names, group, width)).collect::<Vec<_>>().join("\n")
}

fn transposed_group(names: &[String], group: &[Vec<Entry>], width: usize) -> String {
    let line = |at: usize| {
        let name = Entry { value: names[at].clone(), ..Entry::default() };
        let figures = group.iter().map(|row| Entry { is_number: true, ..row[at].clone() });
        std::iter::once(name).chain(figures).collect::<Vec<Entry>>()
    };
    let is_empty = |line: &Vec<Entry>| line[1..].iter().all(|entry| entry.value.is_empty());
    let aligned_heading = |row: &Vec<Entry>| {
        let widest = row.iter().map(entry_width).max().unwrap_or(0);
        format!("{:>widest$}", row[0].value)
    };
    let headings: Vec<String> =
        std::iter::once(names[0].clone()).chain(group.iter().map(aligned_heading)).collect();
    let lines: Vec<Vec<Entry>> = (1..names.len()).map(line).filter(|line| !is_empty(line)).collect();
    let unwrapped = grid(&headings, lines.iter().map(Vec::as_slice), None);
    if widest_line(&unwrapped) <= width {
        return unwrapped;
    }
    let texts =
        lines.into_iter().map(|line| line.into_iter().map(|entry| Entry { is_number: false, ..entry }));
    let texts: Vec<Vec<Entry>> = texts.map(Iterator::collect).collect();
    grid(&headings, texts.iter().map(Vec::as_slice), Some(width))
}

/// The smallest width at which no number and no word is broken.
fn narrowest(layout: &Layout) -> usize {
    let rows = || layout.rows.iter().map(Vec::as_slice);
    let columns = layout.headings.iter().enumerate().map(|(at, heading)| {
        let entries = rows().map(|row| &row[at]);
        let widest = if is_number(rows(), at) {
            entries.map(entry_width).max()
        } else {
            entries.flat_map(|entry| [&entry.value, &entry.detail]).map(|text| longest_word(text)).max()
        };
        GAP + widest.unwrap_or(0).max(widest_line(heading))
    });
    columns.sum::<usize>().saturating_sub(GAP)
}

fn is_number<'a>(mut rows: impl Iterator<Item = &'a [Entry]>, column: usize) -> bool {
    rows.any(|row| row[column].is_number)
}

fn entry_width(entry: &Entry) -> usize {
    widest_line(&entry.value).max(widest_line(&entry.detail))
}

fn widest_line(text: &str) -> usize {
    text.lines().map(characters).max().unwrap_or(0)
}

fn longest_word(text: &str) -> usize {
    text.split_whitespace().map(characters).max().unwrap_or(0)
}

fn characters(text: &str) -> usize {
    text.chars().count()
}

/// A heading without the line breaks that are for narrow columns.
fn in_one_line(heading: &str) -> String {
    heading.replace("\n/", "/").replace('\n', " ")
}

/// A text in lines of at most `width` characters, unless a word is longer.
pub fn wrapped(text: &str, width: usize) -> String {
    let mut lines = String::new();
    let mut used = 0;
    for word in text.split_whitespace() {
        let needed = characters(word);
        if used > 0 && used + 1 + needed > width {
            lines.push('\n');
            used = 0;
        } else if used > 0 {
            lines.push(' ');
            used += 1;
        }
        lines += word;
        used += needed;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_golden, fault_run, sample_run};

    #[test]
    fn the_table_matches_its_golden_file() {
        let table = render(&Layout::of(&sample_run()), None);
        assert_golden("table.txt", &table);
    }

    #[test]
    fn a_table_wider_than_the_terminal_is_transposed() {
        let table = render(&Layout::of(&sample_run()), Some(80));
        assert_golden("table-80.txt", &table);
    }

    #[test]
    fn no_line_is_wider_than_the_terminal() {
        let words = Entry { value: "a long text of many words".repeat(9), ..Entry::default() };
        let texts = Layout {
            headings: ["", "what"].map(String::from).into(),
            rows: vec![vec![Entry { value: "WARN".into(), ..Entry::default() }, words]],
            caption: "some words below it ".repeat(9),
        };
        let faults = crate::fault_table::layout(&fault_run().0).unwrap();
        for layout in [Layout::of(&sample_run()), faults, texts] {
            for width in [40, 60, 80, 100, 120, 200] {
                let table = render(&layout, Some(width));
                assert!(widest_line(&table) <= width.into(), "{width} columns:\n{table}");
            }
        }
    }
}
