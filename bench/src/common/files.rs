//! The files that describe a run: plans, matrices of distances and hosts files.

use std::path::Path;

use qlab_input::text;

/// Characters that word processors and web pages put into a text, and that look like others or like nothing.
const LOOKALIKES: [(&[char], &str); 3] = [
    (&['\u{a0}', '\u{202f}'], "a no-break space: replace it by a plain one"),
    (&['\u{200b}', '\u{feff}'], "an invisible character: type the line again"),
    (&['“', '”', '„', '‘', '’'], "curly quotes: replace them by straight ones"),
];

/// Whether a text that could also be a name is that of an existing file, or ends like one.
pub(crate) fn is_file(text: &str) -> bool {
    [".toml", ".txt", ".csv"].iter().any(|end| text.ends_with(end)) || Path::new(text).is_file()
}

/// Whether the text that names a plan or a matrix means a file.
pub(crate) fn is_path(text: &str) -> bool {
    text.contains('/') || is_file(text)
}

/// A path that `file` names: from the working directory, or else from the folder of that file.
pub(crate) fn locate(path: &str, file: &str) -> String {
    let is_file = |path: &Path| qlab_input::path(path).is_ok_and(|path| path.is_file());
    let beside = Path::new(file).with_file_name(path);
    if !is_file(Path::new(path)) && is_file(&beside) { beside.display().to_string() } else { path.to_owned() }
}

/// The text of a file that the user names. The error begins with that name.
pub(crate) fn read_file(typed: &str) -> Result<String, String> {
    text::read(&qlab_input::path(typed)?).map_err(|reason| format!("{typed}: {reason}"))
}

/// Where the TOML in `text` is wrong, as `FILE:LINE`, and why.
pub(crate) fn toml_fault(file: &str, text: &str, error: &toml::de::Error) -> (String, String) {
    let number = text::line_at(text, error.span().map_or(0, |span| span.start));
    let line = text.lines().nth(number - 1).unwrap_or_default();
    let lookalike = LOOKALIKES.iter().find(|(characters, _)| line.contains(*characters));
    let cause = lookalike.map(|(_, what)| format!("; the line has {what}")).unwrap_or_default();
    (format!("{file}:{number}"), format!("{}{cause}", error.message()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_character_that_looks_like_another_is_named() {
        for (line, cause) in [("b\u{a0}= 2", "no-break space"), ("b = “two”", "curly quotes")] {
            let text = format!("a = 1\n{line}\n");
            let (place, reason) = toml_fault("x.toml", &text, &text.parse::<toml::Table>().unwrap_err());
            assert!(place == "x.toml:2" && reason.contains(cause), "{place}: {reason}");
        }
    }
}
