//! The fields of one event, found by their names.

use std::borrow::Cow;

use strum::EnumCount;

use crate::dialect::{Dialect, Field};
use crate::forms::{self, Forms, untagged};
use crate::operation::Function;
use crate::values::Value;

const EXAMPLE: &str =
    r#"{"process": 3, "type": "invoke", "f": "get", "key": "k", "value": null, "time": 17}"#;

/// Fields that Jepsen and its tests add to events, and that never hold a key, a value or a time.
const ANNOTATIONS: [&str; 3] = ["index", "node", "exception"];

/// Maximum number of unknown fields that an error names.
const NAMED_FIELDS_MAX: usize = 8;

/// The fields of an event, not yet parsed.
#[derive(Default)]
pub(crate) struct Event<'a> {
    known: [Option<Content<'a>>; Field::COUNT],
    /// The names and forms of unknown fields that are not `null`.
    unknown: Vec<(Cow<'a, str>, &'a [u8])>,
}

#[derive(Clone, Copy)]
struct Content<'a> {
    form: &'a [u8],
    /// Position of the alias under which the field was found; `None` for the standard name.
    alias: Option<usize>,
}

pub(crate) enum Process {
    Client(u32),
    Nemesis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Invoke,
    Ok,
    Fail,
    Info,
}

impl<'a> Event<'a> {
    /// The event that a map represents.
    pub(crate) fn parse(text: &'a [u8], dialect: &Dialect) -> Result<Self, String> {
        Self::fields(text, dialect)
            .map_err(|fault| format!("invalid event: {fault}; an event looks like {EXAMPLE}"))
    }

    fn fields(text: &'a [u8], dialect: &Dialect) -> Result<Self, String> {
        let mut event = Event::default();
        let mut forms = Forms::within(untagged(text), b'{', b'}').ok_or("it is not a map")?;
        while let Some(name) = forms.next()? {
            if name.starts_with(b"\"") {
                forms.skip_colon();
            }
            let name = forms::name(name)?;
            let form = forms.next()?.ok_or_else(|| format!("the field {name} has no value"))?;
            event.add(name, form, dialect)?;
        }
        Ok(event)
    }

    fn add(&mut self, name: Cow<'a, str>, form: &'a [u8], dialect: &Dialect) -> Result<(), String> {
        let mut is_alias = false;
        for (place, field) in dialect.fields_named(&name) {
            self.offer(field, &name, Content { form, alias: Some(place) })?;
            is_alias = true;
        }
        if is_alias || dialect.ignores(&name) {
            return Ok(());
        }
        if let Some(field) = Field::from_name(&name) {
            return self.offer(field, &name, Content { form, alias: None });
        }
        if !forms::is_null(form) && !ANNOTATIONS.contains(&&*name) {
            self.unknown.push((name, form));
        }
        Ok(())
    }

    /// Keeps the content, unless the field has one under a name that takes precedence.
    fn offer(&mut self, field: Field, name: &str, content: Content<'a>) -> Result<(), String> {
        let precedence = |content: Content<'_>| (!forms::is_null(content.form), content.alias);
        match &mut self.known[field as usize] {
            Some(held) if held.alias == content.alias => {
                return Err(format!("the field {name} occurs twice"));
            }
            Some(held) if precedence(*held) > precedence(content) => {}
            slot => *slot = Some(content),
        }
        Ok(())
    }

    /// Sets a field of an event that has columns and no names.
    pub(crate) fn set(&mut self, field: Field, form: &'a [u8]) {
        self.known[field as usize] = Some(Content { form, alias: None });
    }

    pub(crate) fn get(&self, field: Field) -> Option<&'a [u8]> {
        self.known[field as usize].map(|content| content.form)
    }

    pub(crate) fn process(&self) -> Result<Process, String> {
        let name = self.required(Field::Process)?;
        match name.parse() {
            Ok(number) => Ok(Process::Client(number)),
            Err(_) if name == "nemesis" => Ok(Process::Nemesis),
            Err(_) => Err(format!("the process {name} is neither nemesis nor a number up to {}", u32::MAX)),
        }
    }

    pub(crate) fn kind(&self) -> Result<EventKind, String> {
        match &*self.required(Field::Type)? {
            "invoke" => Ok(EventKind::Invoke),
            "ok" => Ok(EventKind::Ok),
            "fail" => Ok(EventKind::Fail),
            "info" => Ok(EventKind::Info),
            other => Err(format!("there is no type {other:?}; choose invoke, ok, fail or info")),
        }
    }

    pub(crate) fn function(&self) -> Result<Function, String> {
        let name = self.required(Field::F)?;
        Function::from_name(&name).ok_or_else(|| {
            format!(
                "there is no function {name:?}; choose get, put, delete, cas, append, add, acquire or release"
            )
        })
    }

    pub(crate) fn value(&self) -> Result<Value, String> {
        self.get(Field::Value).map_or(Ok(Value::Null), forms::value)
    }

    fn required(&self, field: Field) -> Result<Cow<'a, str>, String> {
        let Some(form) = self.get(field) else {
            let fault = format!("the event has no field {field}");
            return Err(match self.suspects(&[field]) {
                Some(names) => format!("{fault}, but {}; {}", names.in_words(), names.mapping(&[field])),
                None => fault,
            });
        };
        forms::name(form)
    }

    /// Refuses the event if one of these optional fields is missing while an unknown field may hold its content. The default of
    /// the missing field would give a verdict on another history than the recorded one.
    pub(crate) fn refuse_misnamed(&self, fields: impl Iterator<Item = Field>) -> Result<(), String> {
        if self.unknown.is_empty() {
            return Ok(());
        }
        let missing: Vec<Field> = fields.filter(|field| self.get(*field).is_none()).collect();
        let Some(names) = self.suspects(&missing) else { return Ok(()) };
        let fields: Vec<&str> = missing.iter().map(|field| field.name()).collect();
        Err(format!(
            "the event has no field {}, but {}; {}, or ignore it with --ignore-field {}",
            fields.join(" or "),
            names.in_words(),
            names.mapping(&missing),
            names.0.join(",")
        ))
    }

    /// The unknown fields that may hold one of the missing fields. Only a value can be a boolean.
    fn suspects(&self, missing: &[Field]) -> Option<Suspects> {
        let fits =
            |form: &[u8]| missing.iter().any(|field| *field == Field::Value || !forms::is_boolean(form));
        let names = self.unknown.iter().filter(|(_, form)| fits(form)).take(NAMED_FIELDS_MAX);
        let names: Vec<String> = names.map(|(name, _)| forms::excerpt(name)).collect();
        (!names.is_empty()).then_some(Suspects(names))
    }
}

/// The names of unknown fields, for an error.
struct Suspects(Vec<String>);

impl Suspects {
    fn in_words(&self) -> String {
        format!("has the unknown field{} {}", if self.0.len() > 1 { "s" } else { "" }, self.0.join(", "))
    }

    fn mapping(&self, missing: &[Field]) -> String {
        let (subject, name) = if let [name] = &self.0[..] { ("it", name.as_str()) } else { ("each", "NAME") };
        let flags: Vec<String> = missing.iter().map(|field| format!("--field {field}={name}")).collect();
        format!("map {subject} with {}", flags.join(" or "))
    }
}
