//! The lines of a table as spreadsheets, scripts and people write it.
//!
//! The crate `csv` reads the files of runs. It takes a quote after a space for text, and has no runs of spaces as separators.

/// A line of a table, without the quotes and the spaces around its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableLine {
    /// Where it begins in the file, from 1.
    pub number: usize,
    /// At least one.
    pub fields: Vec<String>,
}

impl TableLine {
    /// The usual separators. A text is most likely to contain the last one for other reasons.
    pub const SEPARATORS: [char; 4] = ['\t', ';', '|', ','];

    /// The lines that have a letter or a digit, without comments, code fences and Excel's `sep=;`. The separator `' '` stands for any run of spaces.
    pub fn split(mut text: &str, separator: char) -> impl Iterator<Item = Self> {
        let mut next_number = 1;
        std::iter::from_fn(move || {
            loop {
                let (line, number) = (text.split_inclusive('\n').next()?, next_number);
                let is_skipped = !line.contains(char::is_alphanumeric)
                    || ["#", "```", "sep="].iter().any(|start| line.starts_with(start));
                let (fields, length) =
                    if is_skipped { (Vec::new(), line.len()) } else { fields(text, separator) };
                next_number += text[..length].matches('\n').count();
                text = &text[length..];
                if !fields.is_empty() {
                    return Some(Self { number, fields });
                }
            }
        })
    }

    /// The field in a column; empty beyond the last one.
    #[must_use]
    pub fn field(&self, column: usize) -> &str {
        self.fields.get(column).map_or("", String::as_str)
    }
}

/// The fields up to the first line break outside quotes, and their length in the text.
fn fields(text: &str, separator: char) -> (Vec<String>, usize) {
    let (mut fields, mut field, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut characters = text.char_indices().peekable();
    while let Some((_, character)) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if(|(_, next)| *next == '"').is_some() => field.push('"'),
            '"' if is_quoted || field.trim().is_empty() => is_quoted = !is_quoted,
            '\n' if !is_quoted => break,
            _ if character == separator && !is_quoted => fields.push(std::mem::take(&mut field)),
            _ => field.push(character),
        }
    }
    fields.push(field);
    let fields = fields
        .iter()
        .map(|field| field.trim().to_owned())
        .filter(|field| separator != ' ' || !field.is_empty());
    (fields.collect(), characters.next().map_or(text.len(), |(at, _)| at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_hold_separators_quotes_and_line_breaks() {
        let lines = TableLine::split("# it is \"so\n,,\na, \"b,\"\"c\"\"\nd\" ,\r\n5\" disk,\"\"", ',');
        let lines = Vec::from_iter(lines.map(|line| format!("{}:{}", line.number, line.fields.join("/"))));
        assert_eq!(lines, ["3:a/b,\"c\"\nd/", "5:5\" disk/"]);
    }
}
