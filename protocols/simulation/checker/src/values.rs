//! The values of a history, each with a 64-bit id.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer, ser::Error as _};
use serde_json::value::RawValue;

use crate::number;
use crate::operation::ABSENT;

/// A value in a history file: a key, or a value written or read.
///
/// Two values are equal if they have the same kind and the same content. Numbers are compared exactly, with any number of digits:
/// 1.5 and 1.50 are equal. A whole number and a decimal are of different kinds, because 1 and 1.0 are different texts to a store
/// that appends. `##NaN` equals itself, because a register returns what was written.
///
/// Its text (`{}`) is JSON. Keywords and numbers that are not finite become strings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    /// Nothing: the value of a key that is absent.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A whole number from 0 to 2⁶⁴ − 1.
    Whole(u64),
    /// Any other number, in the canonical form that [`Value::number`] produces.
    Number(Box<str>),
    /// A string.
    Text(Box<str>),
    /// An EDN keyword, without its colon.
    Keyword(Box<str>),
    /// A list; a set is the list of its elements.
    List(Box<[Value]>),
}

impl Value {
    /// The number that `text` represents in JSON or EDN; `None` if it represents no number.
    pub fn number(text: &str) -> Option<Self> {
        if let Some(name) = number::not_finite(text) {
            return Some(Value::Number(name.into()));
        }
        number::canonical(text).map(|canonical| match canonical.parse() {
            Ok(whole) => Value::Whole(whole),
            Err(_) => Value::Number(canonical.into()),
        })
    }

    /// Whether it is [`Value::Null`].
    pub fn is_null(&self) -> bool {
        *self == Value::Null
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => f.write_str("null"),
            Value::Bool(truth) => truth.fmt(f),
            Value::Whole(number) => number.fmt(f),
            Value::Number(name) if number::not_finite(name).is_some() => quoted(name, f),
            Value::Number(number) => f.write_str(number),
            Value::Text(text) => quoted(text, f),
            Value::Keyword(name) => quoted(&format!(":{name}"), f),
            Value::List(elements) => {
                for (place, element) in elements.iter().enumerate() {
                    write!(f, "{}{element}", if place == 0 { '[' } else { ',' })?;
                }
                f.write_str(if elements.is_empty() { "[]" } else { "]" })
            }
        }
    }
}

fn quoted(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(&serde_json::to_string(text).map_err(|_| fmt::Error)?)
}

impl Serialize for Value {
    /// Writes the text of the value, because only the text keeps every digit of a number.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        RawValue::from_string(self.to_string()).map_err(S::Error::custom)?.serialize(serializer)
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Value::Whole(number)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::Text(text.into())
    }
}

impl From<Vec<Value>> for Value {
    fn from(elements: Vec<Value>) -> Self {
        Value::List(elements.into())
    }
}

/// The largest number that is its own id: 2⁶³ − 1.
pub const PLAIN_NUMBER_MAX: u64 = INTERNED - 1;

/// The first id that refers to the table: the id minus this number is the index.
const INTERNED: u64 = 1 << 63;

/// The values of a history that are not plain numbers.
///
/// The id of `null` is [`ABSENT`], a whole number up to [`PLAIN_NUMBER_MAX`] is its own id, and every other value has an entry in
/// this table. A load generator that numbers its keys and values therefore never uses the table, and its history can still be
/// written to a file and read back.
#[derive(Clone, Debug, Default)]
pub struct Values {
    table: Vec<Arc<Value>>,
    /// Ids of the same values. Table and map share them, because a list that was read may be long.
    ids: HashMap<Arc<Value>, u64>,
}

impl Values {
    /// The id of `value`, which gets an entry in the table if it needs one. The elements of a list get ids, too.
    pub fn intern(&mut self, value: &Value) -> u64 {
        if let Some(id) = self.id(value) {
            return id;
        }
        if let Value::List(elements) = value {
            elements.iter().for_each(|element| _ = self.intern(element));
        }
        let id = INTERNED + self.table.len() as u64;
        let value = Arc::new(value.clone());
        self.table.push(Arc::clone(&value));
        self.ids.insert(value, id);
        id
    }

    /// The id of `value`, if it has one.
    pub fn id(&self, value: &Value) -> Option<u64> {
        match value {
            Value::Null => Some(ABSENT),
            Value::Whole(number) if *number <= PLAIN_NUMBER_MAX => Some(*number),
            _ => self.ids.get(value).copied(),
        }
    }

    /// The value with this id. For an id that was never assigned, this is the id itself, as a number.
    pub fn value(&self, id: u64) -> Value {
        match self.interned(id) {
            Some(value) => value.clone(),
            None if id == ABSENT => Value::Null,
            None => Value::Whole(id),
        }
    }

    /// The ids of the elements of the list with this id; `null` is the empty list. `None` if the value is no list.
    pub(crate) fn elements(&self, id: u64) -> Option<Vec<u64>> {
        let element = |element| self.id(element).expect("elements are interned with their list");
        match self.interned(id) {
            Some(Value::List(elements)) => Some(elements.iter().map(element).collect()),
            None if id == ABSENT => Some(Vec::new()),
            _ => None,
        }
    }

    /// The text of a value as an append uses it: the content of a string, nothing for `null`, the JSON text of all others.
    pub(crate) fn text(&self, id: u64) -> String {
        match self.value(id) {
            Value::Null => String::new(),
            Value::Text(text) => text.into(),
            other => other.to_string(),
        }
    }

    fn interned(&self, id: u64) -> Option<&Value> {
        self.table.get(usize::try_from(id.checked_sub(INTERNED)?).ok()?).map(AsRef::as_ref)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Value {
        Value::number(text).unwrap_or_else(|| panic!("{text} is a number"))
    }

    #[test]
    fn small_numbers_and_null_need_no_table() {
        let mut values = Values::default();
        assert_eq!(values.intern(&17.into()), 17);
        assert_eq!(values.intern(&PLAIN_NUMBER_MAX.into()), PLAIN_NUMBER_MAX);
        assert_eq!(values.intern(&Value::Null), ABSENT);
        assert!(values.table.is_empty());
    }

    #[test]
    fn every_interned_value_is_found_by_its_id() {
        let mut values = Values::default();
        let list = Value::from(vec![1.into(), "y".into()]);
        for value in ["x".into(), number("-1"), number("1.5"), u64::MAX.into(), Value::Bool(true), list] {
            let id = values.intern(&value);
            assert_eq!(values.value(id), value);
            assert_eq!(values.intern(&value), id);
        }
        assert_ne!(values.id(&u64::MAX.into()), Some(ABSENT));
        assert!(values.id(&"y".into()).is_some(), "elements of a list get ids of their own");
    }

    #[test]
    fn a_value_is_written_as_json_with_every_digit() {
        let long = "123456789012345678901234567890";
        let value = Value::from(vec![number(long), Value::Null, "a\"b".into(), Value::Keyword("k".into())]);
        let text = format!(r#"[{long},null,"a\"b",":k"]"#);
        assert_eq!(value.to_string(), text);
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
        assert_eq!(Value::from(Vec::new()).to_string(), "[]");
    }
}
