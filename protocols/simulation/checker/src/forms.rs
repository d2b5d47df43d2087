//! The syntax of JSON and EDN: where a form begins and ends, and the value that it represents.
//!
//! Both formats consist of brackets, strings and words, and EDN treats commas as blanks. One reader therefore serves both. It
//! accepts some texts that are neither, and reads every valid text as its format defines.

use std::borrow::Cow;
use std::str::FromStr;

use crate::values::Value;

/// Maximum nesting of lists in a value. The deepest is a pair of a key and a cas from one list to another.
const NESTING_MAX: usize = 3;

const EXCERPT_CHARACTERS_MAX: usize = 60;

/// Finds the end of a form that begins with a bracket or a quote, byte by byte.
#[derive(Default)]
pub(crate) struct Nesting {
    brackets: usize,
    within: Within,
    escaped: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Within {
    #[default]
    Brackets,
    Text,
    Comment,
}

impl Nesting {
    /// Takes the next byte of the form. Returns true if it is the last one.
    pub(crate) fn ends_with(&mut self, byte: u8) -> bool {
        if std::mem::take(&mut self.escaped) {
            return false;
        }
        match (self.within, byte) {
            (Within::Comment, _) if ends_line(byte) => self.within = Within::Brackets,
            (Within::Comment, _) => {}
            (_, b'\\') => self.escaped = true,
            (Within::Text, b'"') => {
                self.within = Within::Brackets;
                return self.brackets == 0;
            }
            (Within::Text, _) => {}
            (Within::Brackets, b'"') => self.within = Within::Text,
            (Within::Brackets, b';') => self.within = Within::Comment,
            (Within::Brackets, b'{' | b'[' | b'(') => self.brackets += 1,
            (Within::Brackets, b'}' | b']' | b')') => {
                self.brackets = self.brackets.saturating_sub(1);
                return self.brackets == 0;
            }
            _ => {}
        }
        false
    }
}

/// Whether the byte separates forms.
pub(crate) fn is_blank(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b','
}

pub(crate) fn ends_line(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

fn ends_word(byte: u8) -> bool {
    is_blank(byte) || matches!(byte, b'{' | b'}' | b'[' | b']' | b'(' | b')' | b'"' | b';')
}

/// The forms of a text, one after the other.
pub(crate) struct Forms<'a> {
    pub(crate) text: &'a [u8],
    /// Number of following forms that `#_` discards.
    pub(crate) left_out: usize,
}

impl<'a> Forms<'a> {
    /// The forms between the brackets of `form`, which are `open` and `close`.
    pub(crate) fn within(form: &'a [u8], open: u8, close: u8) -> Option<Self> {
        Some(Forms { text: form.strip_prefix(&[open])?.strip_suffix(&[close])?, left_out: 0 })
    }

    /// Takes the next form, if there is one. Skips forms that `#_` discards.
    pub(crate) fn next(&mut self) -> Result<Option<&'a [u8]>, String> {
        loop {
            self.skip_blanks();
            if self.text.is_empty() {
                return Ok(None);
            }
            match self.take_form()? {
                b"#_" => self.left_out += 1,
                form if self.left_out == 0 => return Ok(Some(form)),
                _ => self.left_out -= 1,
            }
        }
    }

    /// Takes the colon that JSON puts between the name of a field and its value.
    pub(crate) fn skip_colon(&mut self) {
        self.skip_blanks();
        self.text = self.text.strip_prefix(b":").unwrap_or(self.text);
    }

    fn skip_blanks(&mut self) {
        loop {
            let blanks = self.text.iter().take_while(|byte| is_blank(**byte)).count();
            self.text = &self.text[blanks..];
            if !self.text.starts_with(b";") {
                return;
            }
            let comment = self.text.iter().take_while(|byte| !ends_line(**byte)).count();
            self.text = &self.text[comment..];
        }
    }

    /// Takes the form that begins here. A tag belongs to the form that follows it, and so does the `#` of a set.
    fn take_form(&mut self) -> Result<&'a [u8], String> {
        let mut length = 0;
        loop {
            let rest = &self.text[length..];
            let word = word(rest);
            length += word;
            if word > 0 && !is_prefix(rest) {
                break;
            }
            length += self.text[length..].iter().take_while(|byte| is_blank(**byte)).count();
            let rest = &self.text[length..];
            if rest.first().is_none_or(|byte| ends_word(*byte)) {
                let mut nesting = Nesting::default();
                let last = rest.iter().position(|byte| nesting.ends_with(*byte));
                length += last.ok_or("it ends within a string, a bracket or a tag")? + 1;
                break;
            }
        }
        let (form, rest) = self.text.split_at(length);
        self.text = rest;
        Ok(form)
    }
}

/// Whether the text begins with a tag, or with the `#` before a bracket or a string. `##NaN`, `#'name` and `#<object>` are complete.
fn is_prefix(text: &[u8]) -> bool {
    text.starts_with(b"#") && !matches!(text.get(1), Some(b'_' | b'#' | b'\'' | b'<'))
}

/// The length of the word with which the text begins.
fn word(text: &[u8]) -> usize {
    let length = |text: &[u8]| text.iter().take_while(|byte| !ends_word(**byte)).count();
    match text {
        [b'#', b'_', ..] => 2,
        // An object as Clojure printed it before version 1.7. It can contain blanks.
        [b'#', b'<', ..] => text.iter().position(|byte| *byte == b'>').map_or(text.len(), |last| last + 1),
        // A character: the backslash includes the byte after it.
        [b'\\', _, rest @ ..] => 2 + length(rest),
        _ => length(text),
    }
}

/// A form without its tags. The tags of Jepsen's records and pairs carry no information beyond their values.
pub(crate) fn untagged(mut form: &[u8]) -> &[u8] {
    while is_prefix(form) && !form.starts_with(b"#{") {
        form = form[word(form)..].trim_ascii_start();
    }
    form
}

pub(crate) fn is_null(form: &[u8]) -> bool {
    matches!(form, b"null" | b"nil")
}

pub(crate) fn is_boolean(form: &[u8]) -> bool {
    matches!(form, b"true" | b"false")
}

/// The beginning of a text of the file, on one line, for a message.
pub(crate) fn excerpt(text: &str) -> String {
    let mut characters = text.chars().map(|character| if character.is_control() { ' ' } else { character });
    let start: String = characters.by_ref().take(EXCERPT_CHARACTERS_MAX).collect();
    if characters.next().is_some() { start + "…" } else { start }
}

/// A word or a string as text, for the comparison of names: `"ok"`, `:ok` and `ok` are equal.
pub(crate) fn name(form: &[u8]) -> Result<Cow<'_, str>, String> {
    match form {
        [b'"', inner @ .., b'"'] if !inner.contains(&b'\\') => utf8(inner).map(Cow::Borrowed),
        [b'"', ..] => text(form).map(Cow::Owned),
        [b':', word @ ..] => utf8(word).map(Cow::Borrowed),
        word => utf8(word).map(Cow::Borrowed),
    }
}

/// The value of a text that consists of one form.
pub(crate) fn only_value(text: &[u8]) -> Result<Value, String> {
    let mut forms = Forms { text, left_out: 0 };
    let form = forms.next()?.ok_or("there is no value")?;
    match forms.next()? {
        None => value(form),
        Some(_) => Err(format!("{} is more than one value", String::from_utf8_lossy(text))),
    }
}

/// The value of a form.
pub(crate) fn value(form: &[u8]) -> Result<Value, String> {
    nested_value(form, 0)
}

impl FromStr for Value {
    type Err = InvalidValue;

    /// Reads a value as history files write it, in JSON or EDN.
    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        only_value(text.as_bytes()).map_err(InvalidValue)
    }
}

/// The text does not represent a value.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}; write a string in quotes")]
pub struct InvalidValue(String);

fn nested_value(form: &[u8], depth: usize) -> Result<Value, String> {
    match untagged(form) {
        b"null" | b"nil" => Ok(Value::Null),
        b"true" => Ok(Value::Bool(true)),
        b"false" => Ok(Value::Bool(false)),
        form @ [b'"', ..] => Ok(Value::Text(text(form)?.into())),
        [b':', name @ ..] => Ok(Value::Keyword(utf8(name)?.into())),
        [b'[' | b'(', ..] | [b'#', b'{', ..] if depth == NESTING_MAX => {
            Err(format!("lists are nested too deeply: at most {NESTING_MAX} levels are allowed"))
        }
        form @ [b'[', ..] => list(Forms::within(form, b'[', b']'), depth),
        form @ [b'(', ..] => list(Forms::within(form, b'(', b')'), depth),
        form @ [b'#', b'{', ..] => list(Forms::within(&form[1..], b'{', b'}'), depth),
        [b'{', ..] => {
            Err("a value is a string, a number, a boolean, null or a list of these, and not an object"
                .to_owned())
        }
        word => {
            let word = utf8(word)?;
            Value::number(word).ok_or_else(|| format!("{word:?} is neither a number nor a string"))
        }
    }
}

fn list(elements: Option<Forms<'_>>, depth: usize) -> Result<Value, String> {
    let mut elements = elements.ok_or("a list ends with another bracket than it begins with")?;
    let mut values = Vec::new();
    while let Some(element) = elements.next()? {
        values.push(nested_value(element, depth + 1)?);
    }
    Ok(Value::from(values))
}

/// The content of a string. Both formats use the same escapes.
fn text(form: &[u8]) -> Result<String, String> {
    let form = utf8(form)?;
    serde_json::from_str(form).map_err(|_| format!("{form} is not a valid string"))
}

fn utf8(bytes: &[u8]) -> Result<&str, String> {
    str::from_utf8(bytes).map_err(|_| "it is not UTF-8 text: save the file as UTF-8".to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Result<Value, String> {
        only_value(text.as_bytes())
    }

    fn json(text: &str) -> Value {
        read(text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn the_same_values_are_read_from_both_formats() {
        for (edn, in_json) in [
            ("nil", "null"),
            ("[1 2.50, \"a\"]", r#"[1,2.5,"a"]"#),
            ("(1 2N ; the second\n)", "[1,2]"),
            ("#{1 2}", "[1,2]"),
            ("[##NaN ##Inf ##-Inf 1]", "[NaN,Infinity,-Infinity,1]"),
            ("#jepsen.independent.Tuple [3 nil]", "[3,null]"),
            ("#tag[3 #_ 4 #_[5] nil]", "[3,null]"),
            ("\"tab\\t and é\"", r#""tab\t and \u00e9""#),
        ] {
            assert_eq!(json(edn), json(in_json), "{edn}");
        }
        assert_eq!(json(":ok"), Value::Keyword("ok".into()));
        assert_ne!(json(":ok"), json("\"ok\""));
    }

    #[test]
    fn invalid_values_are_refused() {
        for (text, words) in [
            ("{:a 1}", "not an object"),
            ("[[[[1]]]]", "nested too deeply"),
            ("[1", "ends within"),
            ("\"a", "ends within"),
            ("[1)", "another bracket"),
            ("word", "\"word\" is neither a number"),
            ("\\a", "neither a number"),
            ("1/2", "neither a number"),
            ("\"\\q\"", "is not a valid string"),
            ("1 2", "1 2 is more than one value"),
            (" ", "there is no value"),
            ("]", "neither a number"),
            ("#tag", "ends within"),
        ] {
            let error = read(text).expect_err(text);
            assert!(error.contains(words), "{text}: {error}");
        }
    }

    fn any_json() -> impl Strategy<Value = serde_json::Value> {
        let scalar = prop_oneof![
            Just(serde_json::Value::Null),
            any::<bool>().prop_map(serde_json::Value::from),
            any::<i64>().prop_map(serde_json::Value::from),
            any::<u64>().prop_map(serde_json::Value::from),
            any::<i32>().prop_map(|eighths| serde_json::Value::from(f64::from(eighths) / 8.0)),
            any::<String>().prop_map(serde_json::Value::from),
        ];
        let list = prop::collection::vec(scalar.clone(), 0..5).prop_map(serde_json::Value::from);
        prop_oneof![scalar, list]
    }

    proptest! {
        #[test]
        fn every_json_value_is_read_and_written_back(value in any_json(), pretty in any::<bool>()) {
            let text = if pretty { serde_json::to_string_pretty(&value) } else { serde_json::to_string(&value) };
            let written = read(&text.unwrap()).unwrap().to_string();
            prop_assert_eq!(serde_json::from_str::<serde_json::Value>(&written).unwrap(), value);
        }

        #[test]
        fn arbitrary_text_is_read_or_refused(text in "[\\[\\](){}#_:;,\\\\\"a1. \n]{0,40}") {
            let mut forms = Forms { text: text.as_bytes(), left_out: 0 };
            while let Ok(Some(form)) = forms.next() {
                if let Ok(value) = value(form) {
                    prop_assert_eq!(read(&value.to_string()).map(|again| again.to_string()), Ok(value.to_string()));
                }
            }
        }
    }
}
