//! A layout as a table for LaTeX, with the rules of the package `booktabs`.

use crate::tables::layout::{Entry, Layout, word};

/// The lines that fit on a page below a long caption.
const FLOAT_LINES_MAX: usize = 40;
/// The characters that fit into 16 cm, those that the space between two columns takes, and those after which a text is broken.
const WIDTH: usize = 108;
const GAP: usize = 2;
const TEXT_WIDTH: usize = 24;

/// The lines of each entry of a row.
type Lines = Vec<Vec<String>>;

/// The table as a float across all columns, with its caption. An interval stands below its figure. A long or wide table continues in further
/// floats with the same number, because `longtable` does not work in two columns.
pub(crate) fn table(layout: &Layout) -> String {
    let heading: Lines = layout.headings.iter().map(|it| lines(&word(it))).collect();
    let rows: Vec<Lines> = layout.rows.iter().map(|row| row.iter().map(lines).collect()).collect();
    let is_number = |column: usize| layout.rows.iter().any(|row| row[column].is_number);
    let width = |column: &usize| {
        GAP + rows
            .iter()
            .chain([&heading])
            .flat_map(|row| &row[*column])
            .map(|it| it.chars().count())
            .max()
            .unwrap_or(0)
    };
    // Every float repeats the columns that name a row.
    let columns = Vec::from_iter(0..heading.len());
    let texts = columns.iter().take_while(|it| !is_number(**it)).count();
    let names = parts(&columns[..texts], WIDTH - TEXT_WIDTH - GAP, width)[0];
    let mut text = String::new();
    for figures in parts(&columns[names.len()..], WIDTH - names.iter().map(width).sum::<usize>(), width) {
        let shown = [names, figures].concat();
        let alignment = String::from_iter(shown.iter().map(|it| if is_number(*it) { 'r' } else { 'l' }));
        let height = |row: &Lines| shown.iter().map(|it| row[*it].len()).max().unwrap_or(0);
        let written = |row: &Lines| {
            let line = |at: usize| {
                Vec::from_iter(shown.iter().map(|it| escape(row[*it].get(at).map_or("", |it| it))))
            };
            String::from_iter((0..height(row)).map(|at| line(at).join(" & ") + " \\\\\n"))
        };
        for rows in parts(&rows, FLOAT_LINES_MAX, height) {
            // LaTeX can hold back only a few floats, and `\clearpage` places them.
            let (caption, end) = match text.is_empty() {
                true => (format!("\\caption{{{}}}", escape(&layout.caption)), ""),
                false => ("\\addtocounter{table}{-1}\\caption{continued}".to_owned(), "\\clearpage\n"),
            };
            text += &format!(
                "\\begin{{table*}}\n\\centering\\footnotesize\\setlength{{\\tabcolsep}}{{3pt}}\n{caption}\n\\begin{{tabular}}{{{alignment}}}\n\
                 \\toprule\n{}\\midrule\n{}\\bottomrule\n\\end{{tabular}}\n\\end{{table*}}\n{end}",
                written(&heading),
                String::from_iter(rows.iter().map(written))
            );
        }
    }
    text
}

/// The value and the detail. A long text is broken after a space or a slash, or else anywhere.
fn lines(entry: &Entry) -> Vec<String> {
    let broken = |line: &str| {
        let characters = Vec::from_iter(line.chars());
        let words = Vec::from_iter(
            characters.split_inclusive(|it| " /".contains(*it)).flat_map(|it| it.chunks(TEXT_WIDTH)),
        );
        Vec::from_iter(
            parts(&words, TEXT_WIDTH, |it| it.len()).iter().map(|it| String::from_iter(it.concat())),
        )
    };
    entry.value.lines().chain(entry.detail.lines()).flat_map(broken).collect()
}

/// The items in at least one part. The sizes in a part add up to at most `room`, unless it has a single item.
fn parts<T>(items: &[T], room: usize, size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let (mut parts, mut start, mut used) = (Vec::new(), 0, 0);
    for (at, item) in items.iter().enumerate() {
        if at > start && used + size(item) > room {
            parts.push(&items[start..at]);
            (start, used) = (at, 0);
        }
        used += size(item);
    }
    parts.push(&items[start..]);
    parts
}

/// A text that pdflatex prints as it is, without further packages. A character that its fonts may lack becomes its code point.
pub(crate) fn escape(text: &str) -> String {
    let of_character = |character: char| match character {
        '#' | '$' | '%' | '&' | '_' | '{' | '}' => format!("\\{character}"),
        // These would continue a `\\`, or join their neighbours.
        '[' | ']' | '*' | '-' | '`' => format!("{{{character}}}"),
        '\\' => "\\textbackslash{}".to_owned(),
        '~' => "\\textasciitilde{}".to_owned(),
        '^' => "\\textasciicircum{}".to_owned(),
        '<' | '>' | '|' => format!("${character}$"),
        '"' => "\\texttt{\"}".to_owned(),
        'µ' => "$\\mu$".to_owned(),
        '≤' => "$\\le$".to_owned(),
        '≥' => "$\\ge$".to_owned(),
        '×' => "$\\times$".to_owned(),
        '÷' => "$\\div$".to_owned(),
        '→' => "$\\to$".to_owned(),
        '–' => "--".to_owned(),
        ' '..='}' => character.to_string(),
        'À'..='ÿ' if !"ÐðÞþ".contains(character) => character.to_string(),
        other => format!("U+{:04X}", u32::from(other)),
    };
    text.chars().map(of_character).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::layout::number;

    #[test]
    fn a_name_is_no_command() {
        assert_eq!(escape("\\input{x}_%é中\n"), "\\textbackslash{}input\\{x\\}\\_\\%éU+4E2DU+000A");
        assert_eq!(escape("[≥ 2–3 µs"), "{[}$\\ge$ 2--3 $\\mu$s");
    }

    #[test]
    fn a_wide_table_repeats_its_names_and_has_every_figure_above_its_interval() {
        let figures = (10..30).map(|it| number(format!("{it} ms")).above(format!("9–{it}0 ms")));
        let rows = vec![[word("name")].into_iter().chain(figures).collect()];
        let text = table(&Layout { headings: vec!["head".into(); 21], rows, caption: String::new() });
        assert_eq!(
            ["\\begin{table*}", "name &", " ms", "9--"].map(|it| text.matches(it).count()),
            [2, 2, 40, 20]
        );
        assert!(text.contains("& 19 ms \\\\\n & 9--100 ms &"), "{text}");
    }

    #[test]
    fn a_long_table_continues_in_floats_that_repeat_the_heading() {
        for (count, floats) in [(0, 1), (FLOAT_LINES_MAX, 1), (2 * FLOAT_LINES_MAX + 1, 3)] {
            let rows = (0..count).map(|row| vec![number(row.to_string())]).collect();
            let text = table(&Layout { headings: vec!["head".into()], rows, caption: "Title".into() });
            assert_eq!(
                ["\\begin{table*}", "head", "Title"].map(|part| text.matches(part).count()),
                [floats, floats, 1]
            );
            assert!(
                text.lines()
                    .filter_map(|line| line.strip_suffix(" \\\\")?.parse::<usize>().ok())
                    .eq(0..count)
            );
        }
    }
}
