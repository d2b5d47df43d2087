//! The options of a system as users see them, read from the JSON Schema of its configuration.

use std::time::Duration;

use qlab_input::written_duration;
use schemars::generate::SchemaSettings;
use serde::Deserialize;
use serde_json::Value;

use super::{System, subject};

/// One option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SystemOption {
    /// What `--option` takes, such as `abd.limits.commands_max`.
    pub name: String,
    /// As a user types it; `None` if the option is not set by default.
    pub default: Option<String>,
    /// The comment of its field, on one line.
    pub meaning: String,
    /// Its values with their meanings, if it is a choice.
    pub values: Vec<(String, String)>,
}

impl System {
    /// Its options, in the order of their fields; none if it does not describe them.
    pub fn options(self) -> Vec<SystemOption> {
        let mut options = Vec::new();
        if let Some(describe) = subject::schema(self) {
            // `properties` is sorted by name. In the schema for serializing, `required` has all fields in order.
            let mut settings = SchemaSettings::default().for_serialize();
            settings.inline_subschemas = true;
            let schema = describe(&mut settings.into_generator());
            add_fields(&mut options, self.name(), schema.as_value(), &Value::Null);
        }
        options
    }
}

/// Adds the fields of `table`. The defaults of an inner table, which the outer one gives, precede those of its type.
fn add_fields(options: &mut Vec<SystemOption>, prefix: &str, table: &Value, defaults: &Value) {
    for key in items(&table["required"]).iter().filter_map(Value::as_str) {
        let (name, field) = (format!("{prefix}.{key}"), &table["properties"][key]);
        let default = defaults.get(key).unwrap_or(&field["default"]);
        let is_duration = field["required"] == serde_json::json!(["secs", "nanos"]);
        if field.get("properties").is_some() && !is_duration {
            add_fields(options, &name, field, default);
            continue;
        }
        let mut values = Vec::new();
        for choice in items(&field["oneOf"]) {
            if let Some(value) = choice["const"].as_str() {
                values.push((value.to_owned(), description(choice)));
            }
        }
        let default = match default {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            _ if is_duration => Duration::deserialize(default).ok().map(written_duration),
            _ => Some(default.to_string()),
        };
        options.push(SystemOption { name, default, meaning: description(field), values });
    }
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn description(schema: &Value) -> String {
    let words: Vec<&str> = schema["description"].as_str().unwrap_or_default().split_whitespace().collect();
    words.join(" ")
}
