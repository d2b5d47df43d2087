//! The requests to services, and what they do to the value of one key.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::maelstrom::canonical::canonical;

/// JSON as text.
pub(super) type Text = Arc<str>;

/// The fields of an answer's body, as JSON without braces.
pub(super) type Answer = Result<String, Refusal>;

/// An error with Maelstrom's code.
pub(super) struct Refusal {
    pub(super) code: u8,
    pub(super) text: String,
}

impl Refusal {
    const NOT_SUPPORTED: u8 = 10;
    const TEMPORARILY_UNAVAILABLE: u8 = 11;
    const MALFORMED_REQUEST: u8 = 12;
    const KEY_DOES_NOT_EXIST: u8 = 20;
    const PRECONDITION_FAILED: u8 = 22;

    pub(super) fn unavailable(text: String) -> Self {
        Self { code: Self::TEMPORARILY_UNAVAILABLE, text }
    }

    fn malformed(text: String) -> Self {
        Self { code: Self::MALFORMED_REQUEST, text }
    }
}

/// A message to a service. Its fields stay text, so that a value comes back digit for digit.
pub(super) struct Request<'a> {
    pub(super) src: &'a RawValue,
    /// Its type; empty if it has none.
    pub(super) kind: String,
    fields: BTreeMap<Cow<'a, str>, &'a RawValue>,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    src: &'a RawValue,
    #[serde(borrow)]
    body: &'a RawValue,
}

impl<'a> Request<'a> {
    /// `None` if the line is no message.
    pub(super) fn read(line: &'a [u8]) -> Option<Self> {
        let Message { src, body } = serde_json::from_slice(line).ok()?;
        let mut request =
            Self { src, kind: String::new(), fields: serde_json::from_str(body.get()).unwrap_or_default() };
        request.kind = serde_json::from_str(request.field("type")).unwrap_or_default();
        Some(request)
    }

    /// A missing field is `null`, as in Maelstrom: libraries leave out empty values.
    pub(super) fn field(&self, name: &str) -> &'a str {
        self.fields.get(name).map_or("null", |field| field.get())
    }

    pub(super) fn operation(&self) -> Result<Operation<'a>, Refusal> {
        let action = match &self.kind[..] {
            "read" => Action::Read,
            "write" => Action::Write(self.field("value")),
            "cas" => Action::Cas {
                from: self.field("from"),
                to: self.field("to"),
                creates: self.field("create_if_not_exists") == "true",
            },
            _ => return Err(self.unsupported("read, write or cas")),
        };
        let key =
            self.fields.get("key").ok_or_else(|| Refusal::malformed(format!("{} needs a key", self.kind)))?;
        let key =
            canonical(key.get()).map_err(|error| Refusal::malformed(format!("invalid key: {error}")))?;
        Ok(Operation { key: key.into(), action })
    }

    pub(super) fn unsupported(&self, expected: &str) -> Refusal {
        if self.kind.is_empty() {
            return Refusal::malformed(format!("the body needs a type: {expected}"));
        }
        Refusal {
            code: Refusal::NOT_SUPPORTED,
            text: format!("unknown type {:?}: expected {expected}", self.kind),
        }
    }
}

/// A request to a key-value store.
pub(super) struct Operation<'a> {
    /// In one spelling for all that mean the same.
    pub(super) key: Text,
    action: Action<'a>,
}

enum Action<'a> {
    Read,
    Write(&'a str),
    Cas { from: &'a str, to: &'a str, creates: bool },
}

impl<'a> Operation<'a> {
    /// The answer if the key has this value, and the value that is then written.
    pub(super) fn on(&self, value: Option<&Text>) -> Result<(String, Option<&'a str>), Refusal> {
        let ok = |kind: &str, written| Ok((format!(r#""type":"{kind}_ok""#), Some(written)));
        match (&self.action, value) {
            (Action::Read, Some(value)) => Ok((format!(r#""type":"read_ok","value":{value}"#), None)),
            (Action::Write(value), _) => ok("write", *value),
            (Action::Cas { to, creates: true, .. }, None) => ok("cas", *to),
            (Action::Cas { from, to, .. }, Some(value)) if is_same(from, value) => ok("cas", *to),
            (Action::Cas { from, .. }, Some(value)) => Err(Refusal {
                code: Refusal::PRECONDITION_FAILED,
                text: format!("current value {value} is not {from}"),
            }),
            (_, None) => {
                Err(Refusal { code: Refusal::KEY_DOES_NOT_EXIST, text: "key does not exist".into() })
            }
        }
    }
}

/// Whether two texts are the same JSON, whatever their spaces, escapes and order of fields.
pub(super) fn is_same(left: &str, right: &str) -> bool {
    let read = |text| canonical(text).ok();
    left == right || read(left).is_some_and(|left| Some(left) == read(right))
}
