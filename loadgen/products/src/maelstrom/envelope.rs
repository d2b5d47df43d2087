//! What the router reads of a line.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;

/// Characters of a wrong line that an error shows.
const SHOWN_CHARACTERS: usize = 100;

/// The addresses of a message.
pub(super) struct Envelope<'a> {
    pub(super) src: Cow<'a, str>,
    pub(super) dest: Cow<'a, str>,
    /// Whether its body has a type. Only messages to clients need one.
    pub(super) has_type: bool,
}

#[derive(Deserialize)]
struct Message<'a, Body> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    #[serde(borrow)]
    dest: Cow<'a, str>,
    #[expect(dead_code, reason = "a line without it is no message")]
    body: Body,
}

#[derive(Deserialize)]
struct Typed {
    #[expect(dead_code, reason = "only its presence counts")]
    r#type: IgnoredAny,
}

impl<'a> Envelope<'a> {
    /// The error is the rest of a sentence about the node that has printed the line.
    pub(super) fn read(line: &'a [u8]) -> Result<Self, String> {
        // Nearly all messages have a type, and are read once.
        if let Ok(Message::<Typed> { src, dest, .. }) = serde_json::from_slice(line) {
            return Ok(Self { src, dest, has_type: true });
        }
        let Message::<IgnoredAny> { src, dest, .. } = serde_json::from_slice(line).map_err(|_| {
            let shown = shown(line);
            format!("printed {shown:?}, which is not a JSON object with src, dest and body: write logs to standard error")
        })?;
        Ok(Self { src, dest, has_type: false })
    }
}

/// The beginning of a line.
pub(super) fn shown(line: &[u8]) -> String {
    String::from_utf8_lossy(line).trim().chars().take(SHOWN_CHARACTERS).collect()
}
