//! The names and error texts in which the history files of a system differ from the standard format.

use std::fmt;
use std::str::FromStr;

use strum::IntoEnumIterator;

/// How the history files of a system name their fields and errors. The default is the standard format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Dialect {
    /// Further names of fields. If an event has a field under several names, the last of these names whose content is not `null`
    /// counts. The standard name comes before all of them.
    pub aliases: Vec<Alias>,
    /// Names of fields that have no meaning for the check.
    pub ignored: Vec<String>,
    /// Further texts by which an error says that a cas found another value, or that a write-once register already had one. An error
    /// must contain the text, in upper or lower case. The empty text matches every error.
    pub mismatch_errors: Vec<String>,
}

/// A field of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr, strum::EnumCount)]
#[non_exhaustive]
#[strum(serialize_all = "lowercase")]
pub enum Field {
    /// The client.
    Process,
    /// `invoke`, `ok`, `fail` or `info`.
    Type,
    /// The function.
    F,
    /// The object.
    Key,
    /// The argument, or the value read.
    Value,
    /// When the event happened.
    Time,
    /// Why the operation failed.
    Error,
}

impl Field {
    /// The standard name in history files.
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::iter().find(|field| field.name() == name)
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A further name of a field. Its text is `FIELD=NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alias {
    /// The meaning.
    pub field: Field,
    /// The name in the file. The colon of an EDN keyword is optional.
    pub name: String,
}

/// The text is not an [`Alias`].
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "expected FIELD=NAME, as in time=timestamp: FIELD is process, type, f, key, value, time or error, and NAME is its name in the file"
)]
pub struct InvalidAlias;

impl FromStr for Alias {
    type Err = InvalidAlias;

    fn from_str(text: &str) -> Result<Self, InvalidAlias> {
        let (field, name) = text.split_once('=').ok_or(InvalidAlias)?;
        let field = Field::from_name(bare(field)).filter(|_| !bare(name).is_empty());
        Ok(Alias { field: field.ok_or(InvalidAlias)?, name: bare(name).to_owned() })
    }
}

impl Dialect {
    /// The fields that have this alias, each with the position of the alias.
    pub(crate) fn fields_named(&self, name: &str) -> impl Iterator<Item = (usize, Field)> {
        let aliases = self.aliases.iter().enumerate();
        aliases.filter(move |(_, alias)| bare(&alias.name) == name).map(|(place, alias)| (place, alias.field))
    }

    pub(crate) fn ignores(&self, name: &str) -> bool {
        self.ignored.iter().any(|ignored| bare(ignored) == name)
    }
}

/// A name without blanks around it and without the colon of a keyword.
fn bare(name: &str) -> &str {
    let name = name.trim();
    name.strip_prefix(':').unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_is_a_standard_name_and_a_name_in_the_file() {
        for text in ["time=ts", " time = ts", ":time=:ts"] {
            assert_eq!(text.parse(), Ok(Alias { field: Field::Time, name: "ts".to_owned() }));
        }
        for text in ["ts=time", "time", "time=", "=ts"] {
            assert_eq!(text.parse::<Alias>(), Err(InvalidAlias), "{text}");
        }
    }
}
