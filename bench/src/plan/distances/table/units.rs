//! What the text around a table says about its numbers. Bare numbers are taken for round trips in milliseconds.

/// Units other than milliseconds. The Greek letter mu and the sign for micro look alike.
const OTHER_UNITS: [&str; 6] = ["µs", "\u{3bc}s", "usec", "micros", "microseconds", "nanoseconds"];
/// These have other meanings in a sentence.
const OTHER_SHORT_UNITS: [&str; 6] = ["s", "sec", "seconds", "us", "ns", "km"];
/// Beside one of these, `US` is a unit.
const TIMES: [&str; 5] = ["rtt", "latency", "ping", "delay", "time"];

/// Refuses the heading of a table's times if it names another unit, or times for one way.
pub(super) fn check_heading(heading: &str) -> Result<(), String> {
    let words = words(heading);
    let has = |word: &str| words.iter().any(|it| it == word);
    if has("oneway") || has("owd") || words.windows(2).any(|two| two == ["one", "way"]) {
        return Err(format!("{heading:?} has times for one way: convert them to round trips"));
    }
    let is_country = heading.contains("US") && !TIMES.into_iter().any(has);
    if OTHER_SHORT_UNITS.into_iter().any(|unit| has(unit) && !(unit == "us" && is_country)) {
        return Err(not_in_milliseconds(heading));
    }
    check_title(heading)
}

/// The same for a line above the heading, which may be a sentence.
pub(super) fn check_title(title: &str) -> Result<(), String> {
    let words = words(title);
    let has = |word: &str| words.iter().any(|it| it == word);
    if OTHER_UNITS.into_iter().any(has) && !has("ms") && !has("milliseconds") {
        return Err(not_in_milliseconds(title));
    }
    Ok(())
}

fn not_in_milliseconds(text: &str) -> String {
    format!("{text:?} is not in milliseconds: convert the times")
}

/// In lower case. A capital letter after a small one begins a word, as in `latencyUs`.
fn words(text: &str) -> Vec<String> {
    let (mut spaced, mut is_after_small) = (String::new(), false);
    for character in text.chars() {
        if character.is_uppercase() && is_after_small {
            spaced.push(' ');
        }
        is_after_small = character.is_lowercase();
        spaced.extend(character.to_lowercase());
    }
    spaced.split(|c: char| !c.is_alphanumeric() && c != '\'').map(str::to_owned).collect()
}
