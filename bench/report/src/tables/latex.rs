//! A layout as a table for LaTeX, with the rules of the package `booktabs`.

use crate::tables::layout::{Layout, on_one_line};

/// The rows that fit on a page below a long caption.
const FLOAT_ROWS_MAX: usize = 36;

/// The table as a float across all columns, with its caption. Details are left out. A long table continues in further floats with the same
/// number, because `longtable` does not work in two columns.
pub(crate) fn table(layout: &Layout) -> String {
    let layout = layout.clone().without_details();
    let is_number = |column: usize| layout.rows.iter().any(|row| row[column].is_number);
    let alignment: String =
        (0..layout.headings.len()).map(|column| if is_number(column) { 'r' } else { 'l' }).collect();
    let line = |entries: Vec<&str>| {
        Vec::from_iter(entries.into_iter().map(|text| escape(&on_one_line(text)))).join(" & ") + " \\\\\n"
    };
    let heading = line(layout.headings.iter().map(String::as_str).collect());
    let rows = Vec::from_iter(
        layout.rows.iter().map(|row| line(row.iter().map(|entry| &entry.value[..]).collect())),
    );
    let float = |caption: &str, rows: &[String]| {
        format!(
            "\\begin{{table*}}\n\\centering\\small\n{caption}\n\\begin{{tabular}}{{{alignment}}}\n\\toprule\n{heading}\\midrule\n\
             {}\\bottomrule\n\\end{{tabular}}\n\\end{{table*}}\n",
            rows.concat()
        )
    };
    let mut parts = rows.chunks(FLOAT_ROWS_MAX);
    let first = float(&format!("\\caption{{{}}}", escape(&layout.caption)), parts.next().unwrap_or_default());
    // LaTeX can hold back only a few floats, and `\clearpage` places them.
    parts.fold(first, |text, rows| {
        text + &float("\\addtocounter{table}{-1}\\caption{continued}", rows) + "\\clearpage\n"
    })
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
    fn a_long_table_continues_in_floats_that_repeat_the_heading() {
        for (count, floats) in [(0, 1), (FLOAT_ROWS_MAX, 1), (2 * FLOAT_ROWS_MAX + 1, 3)] {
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
