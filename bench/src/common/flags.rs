//! The readers of [`qlab_input`] for flags that are not parameters of a plan.

use std::ffi::OsStr;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Arg, Command};

/// Reads a path.
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(qlab_input::path)
}

/// Reads a count within a range.
pub fn count_in(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, String> + Clone {
    move |text| match qlab_input::count(text)? {
        count if range.contains(&count) => Ok(count),
        _ => Err(format!("it must be {} to {}", range.start(), range.end())),
    }
}

/// Reads a threshold or a margin.
pub fn loss(text: &str) -> Result<f64, String> {
    match qlab_input::share(text)? {
        share if share >= 0.0 => Ok(share),
        _ => Err("write a loss without its sign, such as 5%".to_owned()),
    }
}

/// Reads one of these names, which the help and the errors list.
#[derive(Clone, Debug)]
pub struct Names {
    known: Vec<&'static str>,
    advice: fn(&str) -> Option<String>,
}

/// Reads one of these names.
pub fn names(known: impl IntoIterator<Item = &'static str>) -> Names {
    Names { known: known.into_iter().collect(), advice: |_| None }
}

impl Names {
    /// With a message of its own for some of the unknown names.
    #[must_use]
    pub fn with_advice(self, advice: fn(&str) -> Option<String>) -> Self {
        Self { advice, ..self }
    }
}

impl TypedValueParser for Names {
    type Value = String;

    fn parse_ref(&self, command: &Command, flag: Option<&Arg>, value: &OsStr) -> Result<String, clap::Error> {
        if let Some(advice) = (self.advice)(&value.to_string_lossy()) {
            return Err(clap::Error::raw(clap::error::ErrorKind::InvalidValue, format!("{advice}\n")));
        }
        match qlab_input::name(&value.to_string_lossy(), &self.known, |name| **name) {
            Some(name) => Ok((*name).to_owned()),
            None => PossibleValuesParser::new(self.known.iter().copied()).parse_ref(command, flag, value),
        }
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(self.known.iter().copied().map(PossibleValue::new)))
    }
}
