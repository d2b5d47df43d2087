//! Names and wrong code of the seeded bugs that do not fit in the line of their rule.

pub(crate) const KEEPS_READ_VALUES: &str =
    "dotted version vectors: a write does not replace the values that its client read";
pub(crate) const RESTORES_REPLACED: &str = "dotted version vectors: a merge restores replaced values";
