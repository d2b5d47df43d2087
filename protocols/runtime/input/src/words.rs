//! Names, switches, lists and paths.

use std::path::{Path, PathBuf};

use crate::ValueError;
use crate::decimal::are_thousands;

/// The one of the `known` values whose name is `text`. Case, blanks, dashes and underscores do not count.
pub fn name<T, N: AsRef<str>>(
    text: &str,
    known: impl IntoIterator<Item = T>,
    name_of: impl Fn(&T) -> N,
) -> Option<T> {
    let letters =
        |name: &str| name.to_lowercase().replace(|c: char| c == '-' || c == '_' || c.is_whitespace(), "");
    let wanted = letters(text);
    known.into_iter().find(|value| letters(name_of(value).as_ref()) == wanted)
}

/// Whether something is switched on.
pub fn switch(text: &str) -> Result<bool, ValueError> {
    let known =
        [("true", true), ("on", true), ("yes", true), ("false", false), ("off", false), ("no", false)];
    let found = name(text, known, |(name, _)| *name);
    found.map(|(_, is_on)| is_on).ok_or_else(|| ValueError::new(text, "is not true or false"))
}

/// The values between commas, without the blanks around them.
///
/// Commas also group thousands. A list is refused if that reading is likely: a value begins with a zero (`1,024`) or some together are a
/// power of two (`16,384`). `64,256` is a list; [`grouped_number`] gives its other reading.
pub fn list(text: &str) -> Result<Vec<&str>, ValueError> {
    let values: Vec<&str> = text.split(',').map(str::trim).collect();
    if values.contains(&"") {
        return Err(ValueError::new(text, "lacks a value: write one on each side of a comma"));
    }
    match grouped_numbers(text).find(|groups| is_likely(groups)) {
        None => Ok(values),
        Some(groups) => Err(ValueError::new(
            text,
            format!(
                "is ambiguous: write {} if the comma groups thousands, or \"{}\" for a list",
                groups.concat(),
                groups.join(", ")
            ),
        )),
    }
}

/// The number that some values of a list would be if their commas grouped thousands: 64256 for `64,256`.
#[must_use]
pub fn grouped_number(text: &str) -> Option<String> {
    grouped_numbers(text).next().map(|groups| groups.concat())
}

/// Whether groups of digits are more likely one number than a list.
fn is_likely(groups: &[&str]) -> bool {
    groups.iter().any(|group| group.starts_with('0'))
        || groups.concat().parse().is_ok_and(u64::is_power_of_two)
}

/// The groups of each number that the commas of `text` may divide into thousands.
fn grouped_numbers(text: &str) -> impl Iterator<Item = Vec<&str>> {
    /// More would exceed every limit.
    const GROUPS_MAX: usize = 4;
    let runs = text.split(|c: char| c != ',' && !c.is_ascii_digit());
    runs.flat_map(|run| {
        let groups: Vec<&str> = run.split(',').collect();
        // Within a longer list, only a likely number shows where it is.
        let is_marked = |part: &[&str]| part.len() == groups.len() || is_likely(part);
        let parts = (2..=GROUPS_MAX).rev().flat_map(|length| groups.windows(length));
        parts.filter(|part| are_thousands(part) && is_marked(part)).map(<[&str]>::to_vec).collect::<Vec<_>>()
    })
}

/// A path in which a leading `~` is the home folder. A shell leaves it in `--out=~/results`, and in files.
pub fn path(path: impl AsRef<Path>) -> Result<PathBuf, ValueError> {
    let path = path.as_ref();
    let Ok(within) = path.strip_prefix("~") else { return Ok(path.to_owned()) };
    let unknown = || {
        ValueError::new(&path.to_string_lossy(), "begins with ~, but the home folder is unknown: set HOME")
    };
    Ok(std::env::home_dir().ok_or_else(unknown)?.join(within))
}
