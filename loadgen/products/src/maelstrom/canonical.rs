//! One spelling for all JSON texts that mean the same. Whole numbers keep all their digits, which a [`Value`] rounds beyond 64 bits.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// The text without spaces, with the same escapes everywhere, and with the fields of objects in order.
pub(super) fn canonical(text: &str) -> serde_json::Result<String> {
    let mut value: Value = serde_json::from_str(text)?;
    value.sort_all_objects();
    let list = |parts: serde_json::Result<Vec<String>>| parts.map(|parts| parts.join(","));
    Ok(match value {
        _ if !may_be_rounded(&value) => value.to_string(),
        Value::Array(_) => {
            let items: Vec<&RawValue> = serde_json::from_str(text)?;
            format!("[{}]", list(items.iter().map(|item| canonical(item.get())).collect())?)
        }
        Value::Object(_) => {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text)?;
            let field = |(name, value): (String, &RawValue)| {
                Ok(format!("{}:{}", Value::from(name), canonical(value.get())?))
            };
            format!("{{{}}}", list(fields.into_iter().map(field).collect())?)
        }
        _ => text.trim().to_owned(),
    })
}

/// Whether it has a number that does not fit into 64 bits.
pub(super) fn may_be_rounded(value: &Value) -> bool {
    match value {
        Value::Number(number) => {
            number.is_f64() && number.as_f64().is_some_and(|real| real.abs() >= i64::MAX as f64)
        }
        Value::Array(items) => items.iter().any(may_be_rounded),
        Value::Object(fields) => fields.values().any(may_be_rounded),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_does_not_count_but_every_digit_does() {
        let text = r#"{ "b": [1180591620717411303425, "\u0061"], "a": 1.50 }"#;
        assert_eq!(canonical(text).unwrap(), r#"{"a":1.5,"b":[1180591620717411303425,"a"]}"#);
        assert_eq!(canonical(r#"{ "b": 2, "a": [ ] }"#).unwrap(), r#"{"a":[],"b":2}"#);
    }
}
