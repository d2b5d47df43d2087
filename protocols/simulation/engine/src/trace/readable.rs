//! A message or an event as a line for people.
//!
//! Every protocol, also one outside this repository, derives `Debug` for its messages. This module reads that syntax, and writes the same
//! fields without Rust's wrappers: `Vote { term: Term(1), proof: b"…" }` becomes `vote: term 1, proof 96 bytes`.

use std::fmt::Debug;

/// Longest string of bytes that is shown, if all of them are printable.
const SHOWN_BYTES_MAX: usize = 16;
/// A longer line loses its innermost parts, but keeps [`DEPTH_MIN`] levels of them.
const CHARACTERS_MAX: usize = 160;
const DEPTH_MIN: usize = 2;
const DEPTH_MAX: usize = 8;

/// A value as `Debug` writes it: a name or a literal, and then perhaps its parts in brackets.
struct Value<'a> {
    /// The name of its field, if it has one.
    field: Option<&'a str>,
    head: &'a str,
    parts: Option<Vec<Self>>,
}

pub(crate) fn readable(value: &dyn Debug) -> String {
    let text = format!("{value:?}");
    let mut rest = &text[..];
    let value = Value::read(&mut rest);
    if !rest.is_empty() {
        // An implementation by hand may write anything.
        return text;
    }
    let name = words(value.head);
    // A variant often wraps a struct of the same name.
    let value = match value.parts.as_deref() {
        Some([inner]) if inner.field.is_none() && inner.head == value.head => inner,
        _ => &value,
    };
    let mut forms = (DEPTH_MIN..=DEPTH_MAX).rev().map(|depth| value.written_parts(depth));
    let parts =
        forms.find(|parts| parts.len() <= CHARACTERS_MAX).unwrap_or_else(|| value.written_parts(DEPTH_MIN));
    if parts.is_empty() { name } else { format!("{name}: {parts}") }
}

impl<'a> Value<'a> {
    /// Takes one value from the beginning of `rest`.
    fn read(rest: &mut &'a str) -> Self {
        let (mut field, mut head) = (None, take_head(rest));
        if let Some(after) = rest.strip_prefix(':') {
            *rest = after;
            (field, head) = (Some(head), take_head(rest));
        }
        let Some(inside) = rest.strip_prefix(['(', '[', '{']) else {
            return Self { field, head, parts: None };
        };
        *rest = inside;
        let mut parts = vec![Self::read(rest)];
        while let Some(after) = rest.strip_prefix(',') {
            *rest = after;
            parts.push(Self::read(rest));
        }
        if let Some(after) = rest.strip_prefix([')', ']', '}']) {
            *rest = after.trim_start();
        }
        Self { field, head, parts: Some(parts) }
    }

    /// With `depth` levels of parts.
    fn written_parts(&self, depth: usize) -> String {
        let Some(below) = depth.checked_sub(1) else { return "…".to_owned() };
        Vec::from_iter(self.parts.iter().flatten().filter_map(|part| part.written(below))).join(", ")
    }

    /// `None` for an absent or empty value.
    fn written(&self, depth: usize) -> Option<String> {
        let value = self.without_field(self.field, depth)?;
        Some(self.field.map_or(value.clone(), |field| format!("{} {value}", field.replace('_', " "))))
    }

    /// The name of a field replaces that of a type that only repeats it, or only wraps a number.
    fn without_field(&self, field: Option<&str>, depth: usize) -> Option<String> {
        let name = words(self.head);
        match self.parts.as_deref() {
            None if self.head.starts_with("PhantomData") => None,
            None => Some(name).filter(|_| !["", "None", ".."].contains(&self.head)),
            Some([inner]) if self.head == "Some" => inner.without_field(field, depth),
            Some([Self { field: None, head, parts: None }])
                if head.parse::<u64>().is_ok() && !name.is_empty() =>
            {
                Some(if field.is_some() { (*head).to_owned() } else { format!("{name} {head}") })
            }
            Some(_) => {
                let parts = Some(self.written_parts(depth)).filter(|parts| !parts.is_empty())?;
                let is_named = !name.is_empty() && field != Some(&name[..]);
                Some(if is_named { format!("{name} ({parts})") } else { format!("({parts})") })
            }
        }
    }
}

/// Takes the text up to the next bracket, comma or colon outside of a string and of a type's parameters.
fn take_head<'a>(rest: &mut &'a str) -> &'a str {
    let (mut is_quoted, mut is_escaped, mut angles) = (false, false, 0_usize);
    let end = rest.find(|character| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        match character {
            '<' if !is_quoted => angles += 1,
            '>' if !is_quoted => angles = angles.saturating_sub(1),
            _ => {}
        }
        !is_quoted && angles == 0 && "()[]{},:".contains(character)
    });
    let (head, after) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = after;
    head.trim()
}

/// `PrePrepare` becomes `pre-prepare`, and a long string of bytes its length.
fn words(head: &str) -> String {
    if let Some(escaped) = head.strip_prefix("b\"").and_then(|it| it.strip_suffix('"')) {
        let (mut characters, mut bytes) = (escaped.chars(), 0);
        while let Some(character) = characters.next() {
            bytes += 1;
            if character == '\\' && characters.next() == Some('x') {
                characters.nth(1);
            }
        }
        let is_shown = bytes == escaped.len() && bytes <= SHOWN_BYTES_MAX;
        return if is_shown { format!("\"{escaped}\"") } else { format!("{bytes} bytes") };
    }
    if !head.starts_with(char::is_uppercase) || !head.chars().all(char::is_alphanumeric) {
        return head.to_owned();
    }
    let mut words = String::new();
    for character in head.chars() {
        if character.is_uppercase() && !words.is_empty() {
            words.push('-');
        }
        words.extend(character.to_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_every_field_and_none_of_the_syntax() {
        for (debug, line) in [
            ("Campaigned(Term(1))", "campaigned: term 1"),
            ("Ping", "ping"),
            (
                "PrePrepare { view: Term(1), entry: Some(Entry { batch: Batch(2 commands, 9 bytes) }), last_seen: None }",
                "pre-prepare: view 1, entry (batch (2 commands, 9 bytes))",
            ),
            (r#"Put { key: b"k,1", proof: b"\x01\"(\\", votes: [] }"#, r#"put: key "k,1", proof 4 bytes"#),
            (
                "Told { steps: [Accept { slot: 3 }, Refused(Busy)] }",
                "told: steps (accept (slot 3), refused (busy))",
            ),
            ("Deltas(Deltas { until: 1, item: PhantomData<kv::Write> })", "deltas: until 1"),
            (
                &format!("Block {{ qc: Qc {{ round: 3, votes: {:?} }} }}", [7; 99]),
                "block: qc (round 3, votes (…))",
            ),
            ("by hand) with a stray bracket", "by hand) with a stray bracket"),
        ] {
            assert_eq!(readable(&format_args!("{debug}")), line);
        }
    }
}
