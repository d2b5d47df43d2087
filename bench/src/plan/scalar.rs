//! A value of a plan, from its text or from a flag, and its conversions within bounds.

use std::{fmt, str::FromStr, time::Duration};

use qlab_input::{count, duration, share, size, switch, written_duration};

/// Stands between the numbers of an option that has one for each replica.
pub(crate) const SERIES_SEPARATOR: char = ':';
/// The ends of the names of times, and their units.
const TIME_UNITS: [(&str, Duration); 2] =
    [("_ms", Duration::from_millis(1)), ("_us", Duration::from_micros(1))];

/// A value of a plan.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar {
    /// A text.
    Text(String),
    /// A whole number.
    Integer(i64),
    /// Any number.
    Real(f64),
    /// True or false.
    Boolean(bool),
}

impl Scalar {
    /// The number, switch or name that was typed for `key`. The name of a key has its unit: `value_bytes` takes `4KiB`, `lease_ms`
    /// takes `1.5s` and `loss_percent` takes `5%`.
    pub(super) fn typed(key: &str, text: &str) -> Result<Self, String> {
        let text = text.trim();
        if !text.starts_with(|c: char| c.is_ascii_digit() || c == '.' || c == '+')
            || text.contains(SERIES_SEPARATOR)
        {
            return Ok(switch(text).map_or_else(|_| Self::Text(plain_name(text)), Self::Boolean));
        }
        let time_unit = TIME_UNITS.into_iter().find(|(end, _)| key.ends_with(end)).map(|(_, unit)| unit);
        let number = match time_unit {
            _ if key.ends_with("_fraction") => return Ok(Self::Real(share(text)?)),
            _ if key.contains("_bytes") => size(text)?,
            _ if key.ends_with("_percent") => count(text.trim_end_matches('%'))?,
            Some(_) if text.ends_with('M') => {
                return Err(format!(
                    "{text:?} is ambiguous: write min for minutes, or a time with another unit"
                ));
            }
            Some(unit) if text.ends_with(|c: char| c.is_alphabetic() && !"kK".contains(c)) => {
                in_units(text, unit)?
            }
            _ => count(text)?,
        };
        number.try_into().map(Self::Integer).map_err(|_| format!("{text:?} is too large"))
    }

    /// Parses a text as a `T`.
    pub(super) fn word<T: FromStr>(&self) -> Result<T, String>
    where
        T::Err: fmt::Display,
    {
        match self {
            Self::Text(text) => text.parse().map_err(|reason: T::Err| reason.to_string()),
            other => Err(format!("{other} should be a text in quotes")),
        }
    }

    /// A whole number between two bounds.
    pub(super) fn whole<T: TryFrom<i64>>(&self, (min, max): (i64, i64)) -> Result<T, String> {
        let number = match self {
            Self::Integer(number) if (min..=max).contains(number) => T::try_from(*number).ok(),
            _ => None,
        };
        number.ok_or_else(|| format!("{self} is not a whole number from {min} to {max}"))
    }

    /// A number between two bounds.
    pub(super) fn real(&self, (min, max): (f64, f64)) -> Result<f64, String> {
        let number = match self {
            Self::Real(number) => Some(*number),
            Self::Integer(number) => Some(*number as f64),
            _ => None,
        };
        number
            .filter(|number| (min..=max).contains(number))
            .ok_or_else(|| format!("{self} is not a number from {min} to {max}"))
    }

    /// True or false.
    pub(super) fn boolean(&self) -> Result<bool, String> {
        match self {
            Self::Boolean(value) => Ok(*value),
            other => Err(format!("{other} should be true or false")),
        }
    }

    /// The value as written in a plan.
    pub(super) fn to_toml(&self) -> String {
        match self {
            Self::Text(text) => toml::Value::String(text.clone()).to_string(),
            Self::Real(number) => toml::Value::Float(*number).to_string(),
            plain => plain.to_string(),
        }
    }
}

/// A name as results have it: in lower case, with dashes between words.
pub(super) fn plain_name(text: &str) -> String {
    text.trim().to_lowercase().replace([' ', '_'], "-")
}

/// A time as a whole number of `unit`.
fn in_units(text: &str, unit: Duration) -> Result<u64, String> {
    let time_ns = duration(text)?.as_nanos();
    if !time_ns.is_multiple_of(unit.as_nanos()) {
        return Err(format!("{text:?} is not a multiple of {}", written_duration(unit)));
    }
    Ok((time_ns / unit.as_nanos()) as u64)
}

/// Checks a number that belongs to the key `key`.
pub fn in_range(key: &str, value: f64, (min, max): (f64, f64)) -> Result<(), String> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(format!("{key} is {value}, but must be {min} to {max}"))
}

/// The text of a switch as a typed option of a protocol: an integer, a boolean or a text.
pub(super) fn option_value(text: &str) -> toml::Value {
    let number = text.parse().map(toml::Value::Integer).ok();
    number.or_else(|| text.parse().map(toml::Value::Boolean).ok()).unwrap_or_else(|| text.into())
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Integer(number) => number.fmt(f),
            Self::Real(number) => number.fmt(f),
            Self::Boolean(value) => value.fmt(f),
        }
    }
}
