//! What the error of a failed operation says about the object.
//!
//! In Jepsen, `fail` means only that the operation did not take effect. Most tests give no error if a cas found another value, and
//! an error of their own choice if the system refused the request. So an error counts as a mismatch only if it is known to name one.

use crate::operation::{ABSENT, Function, Operation};

/// Errors that name a fact about the object. They are in lower case, with one blank between words.
struct Errors {
    /// These may be a part of a longer error.
    phrases: &'static [&'static str],
    /// These must be the whole error, because longer errors use them for other things: `cluster id mismatch`.
    whole: &'static [&'static str],
}

const OTHER_VALUE: Errors = Errors {
    phrases: &[
        "precondition failed",
        "compare failed",
        "comparison failed",
        "conditional check failed",
        "value mismatch",
        "cas mismatch",
        "wrong value",
        "unexpected value",
    ],
    whole: &["mismatch", "differed", "cas failed", "cas fail", "not equal"],
};

const NO_VALUE: Errors =
    Errors { phrases: &["key does not exist", "key not found", "no such key"], whole: &["not found"] };

const SOME_VALUE: Errors = Errors {
    phrases: &["already written", "already set", "already exists", "key exists"],
    whole: &["exists"],
};

/// Whether the error says that the cas found another value than the expected one, or that the put found a value.
pub(crate) fn names_mismatch(error: &str, operation: &Operation, further_errors: &[String]) -> bool {
    let (words, lower_case) = (words(error), error.to_lowercase());
    let expects_no_value = operation.function == Function::Put || operation.expected == ABSENT;
    OTHER_VALUE.contain(&words)
        || if expects_no_value { SOME_VALUE } else { NO_VALUE }.contain(&words)
        || further_errors.iter().any(|text| lower_case.contains(&text.to_lowercase()))
}

impl Errors {
    fn contain(&self, words: &str) -> bool {
        let padded = format!(" {words} ");
        self.whole.contains(&words)
            || self.phrases.iter().any(|phrase| padded.contains(&format!(" {phrase} ")))
    }
}

/// The words of a text in any style (`:not-found`, `NOT_FOUND`, `NotFound`), in lower case and separated by one blank.
fn words(text: &str) -> String {
    let mut words = String::new();
    let mut previous = ' ';
    for character in text.chars() {
        if character.is_alphanumeric() {
            let begins_word =
                !previous.is_alphanumeric() || previous.is_lowercase() && character.is_uppercase();
            if begins_word && !words.is_empty() {
                words.push(' ');
            }
            words.extend(character.to_lowercase());
        }
        previous = character;
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_name_a_mismatch_are_recognised_in_any_style() {
        let names = |error| names_mismatch(error, &Operation::cas(0, 0, 1, 2), &[]);
        for error in
            [":mismatch", "[:precondition-failed \"is 3\"]", "ConditionalCheckFailedException", "NOT_FOUND"]
        {
            assert!(names(error), "{error}");
        }
        for error in [":no-leader", "cluster id mismatch", "leader not found", "cas failed: timeout", "11"] {
            assert!(!names(error), "{error}");
        }
    }

    #[test]
    fn a_missing_key_is_a_mismatch_only_if_a_value_was_expected() {
        let (create, replace) = (Operation::cas(0, 0, ABSENT, 2), Operation::cas(0, 0, 1, 2));
        assert_eq!([create, replace].map(|cas| names_mismatch(":key-not-found", &cas, &[])), [false, true]);
        assert_eq!([create, replace].map(|cas| names_mismatch(":key-exists", &cas, &[])), [true, false]);
    }
}
