//! A layout as terminal text.
//!
//! If a table is wider than the terminal, its long texts are wrapped between words. If that is not enough, it is transposed: each
//! heading becomes a line and each row a column. As many columns as fit are placed side by side, and the next ones below. A word is broken
//! only if a single row is too wide even then.

use comfy_table::{
    Cell as TableCell, CellAlignment, ContentArrangement, LineStyle, Table, TableStyle, presets,
};

use crate::tables::layout::{Entry, Layout, on_one_line, word};

/// A rule below the headings and nothing else, because every column counts on a terminal.
const STYLE: TableStyle = presets::NOTHING.header_separator(LineStyle::none().fill('─').junction('─'));
/// Spaces between two columns.
const GAP: usize = 2;

/// Prints a layout for a terminal of `width` columns; `None` does not limit the width. The caption, if there is one, is below the
/// table.
pub fn render(layout: &Layout, width: Option<u16>) -> String {
    let Some(width) = width.map(usize::from) else {
        return with_caption(grid(&layout.headings, &layout.rows, None), &layout.caption);
    };
    let fitting = fitted(&layout.headings, &layout.rows, width).unwrap_or_else(|| transposed(layout, width));
    with_caption(fitting, &wrapped(&layout.caption, width))
}

/// Like [`render`], but never transposed. If the table does not fit, words are broken.
pub(crate) fn upright(layout: &Layout, width: u16) -> String {
    let (Layout { headings, rows, caption }, width) = (layout, usize::from(width));
    let table = fitted(headings, rows, width).unwrap_or_else(|| grid(headings, rows, Some(width)));
    with_caption(table, &wrapped(caption, width))
}

/// Whether the table has at most this width without a broken word.
pub(crate) fn fits(layout: &Layout, width: u16) -> bool {
    fitted(&layout.headings, &layout.rows, width.into()).is_some()
}

/// The width of the table if nothing is wrapped.
pub(crate) fn natural_width(layout: &Layout) -> usize {
    widest_line(&grid(&layout.headings, &layout.rows, None))
}

fn with_caption(table: String, caption: &str) -> String {
    if caption.is_empty() { table } else { format!("{table}{caption}\n") }
}

/// The table with its widest texts wrapped until it fits; `None` if a word, a number or a heading would have to be broken.
fn fitted(headings: &[String], rows: &[Vec<Entry>], width: usize) -> Option<String> {
    let widths = |of: fn(&Entry) -> usize| -> Vec<usize> {
        let widest = |(at, heading): (usize, &String)| {
            rows.iter().map(|row| of(&row[at])).fold(widest_line(heading), usize::max)
        };
        headings.iter().enumerate().map(widest).collect()
    };
    let (mut widths, narrowest) = (widths(entry_width), widths(narrowest_width));
    while widths.iter().map(|width| width + GAP).sum::<usize>() > width + GAP {
        let widest =
            (0..widths.len()).filter(|at| widths[*at] > narrowest[*at]).max_by_key(|at| widths[*at])?;
        widths[widest] -= 1;
    }
    let within = |(entry, width): (&Entry, &usize)| Entry {
        value: wrapped_lines(&entry.value, *width),
        detail: wrapped_lines(&entry.detail, *width),
        is_number: entry.is_number,
    };
    let rows: Vec<Vec<Entry>> =
        rows.iter().map(|row| row.iter().zip(&widths).map(within).collect()).collect();
    Some(grid(headings, &rows, None))
}

/// Headings above rows. Within a `width`, anything may be broken.
fn grid(headings: &[String], rows: &[Vec<Entry>], width: Option<usize>) -> String {
    let mut table = Table::new();
    table.load_style(STYLE).set_content_arrangement(ContentArrangement::Disabled);
    if let Some(width) = width {
        table.set_content_arrangement(ContentArrangement::Dynamic);
        table.set_width(u16::try_from(width).unwrap_or(u16::MAX));
    }
    table.set_header(headings.iter().map(TableCell::new));
    for row in rows {
        table.add_row(row.iter().map(cell));
    }
    for (number, column) in (1..).zip(table.column_iter_mut()) {
        column.set_padding((0, u16::from(number < headings.len())));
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
    let names: Vec<String> = layout.headings.iter().map(|heading| on_one_line(heading)).collect();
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
        let name = word(&names[at]);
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
    fitted(&headings, &lines, width).unwrap_or_else(|| {
        // Only a single row can be too wide. Its entries become texts, which can be wrapped.
        let as_text = |entry: &Entry| Entry { is_number: false, ..entry.clone() };
        let texts: Vec<Vec<Entry>> = lines.iter().map(|line| line.iter().map(as_text).collect()).collect();
        let headings = [names[0].clone(), group[0][0].value.clone()];
        fitted(&headings, &texts, width).unwrap_or_else(|| grid(&headings, &texts, Some(width)))
    })
}

/// The smallest width at which no word of an entry is broken, and no number.
fn narrowest_width(entry: &Entry) -> usize {
    if entry.is_number {
        entry_width(entry)
    } else {
        longest_word(&entry.value).max(longest_word(&entry.detail))
    }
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

/// A text with those of its lines wrapped that are too wide.
pub(crate) fn wrapped_lines(text: &str, width: usize) -> String {
    let within = |line: &str| if characters(line) > width { wrapped(line, width) } else { line.to_owned() };
    text.split('\n').map(within).collect::<Vec<_>>().join("\n")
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
    use crate::View;
    use crate::testing::{assert_golden, fault_run, sample_run};

    #[test]
    fn the_table_matches_its_golden_file() {
        let table = render(&Layout::of(&View::of(&sample_run())), None);
        assert_golden("table.txt", &table);
    }

    #[test]
    fn a_table_wider_than_the_terminal_is_transposed() {
        let table = render(&Layout::of(&View::of(&sample_run())), Some(80));
        assert_golden("table-80.txt", &table);
    }

    #[test]
    fn no_line_is_too_wide_and_no_word_and_no_number_is_broken_at_any_width() {
        let rows = vec![vec![word("WARN"), word("a long text of many words".repeat(9))]];
        let texts =
            Layout { headings: vec!["".into(), "what".into()], rows, caption: "words below ".repeat(15) };
        let faults = crate::tables::fault_table::layout(&View::of(&fault_run().0)).unwrap();
        for layout in [Layout::of(&View::of(&sample_run())), faults, texts] {
            for width in 40..=200 {
                let table = render(&layout, Some(width));
                for entry in layout.rows.iter().flatten() {
                    let is_whole = match entry.is_number {
                        true => table.contains(&entry.value),
                        false => entry.value.split_whitespace().all(|word| table.contains(word)),
                    };
                    assert!(
                        is_whole && widest_line(&table) <= width.into(),
                        "{entry:?} in {width}:\n{table}"
                    );
                }
            }
        }
    }
}
