//! What speaks against a figure. Tables, charts and sentences take their marks from here.

use crate::{Cell, Validity, Verdict};

/// In ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubt {
    None,
    Suspect,
    Invalid,
    /// This verdict does not hold.
    Verdict(Verdict),
}

impl Doubt {
    /// That of the worst of these rounds.
    pub(crate) fn of(cells: &[&Cell]) -> Self {
        let verdicts = cells.iter().filter(|it| !it.verdict.holds()).map(|it| Self::Verdict(it.verdict));
        verdicts.chain(cells.iter().map(|it| Self::beside_verdict(it.validity))).max().unwrap_or(Self::None)
    }

    /// For a table that has a column of verdicts.
    pub(crate) const fn beside_verdict(validity: Validity) -> Self {
        [Self::None, Self::Suspect, Self::Invalid][validity as usize]
    }

    pub(crate) fn is_result(self) -> bool {
        self <= Self::Suspect
    }

    pub(crate) fn name(self) -> Option<&'static str> {
        match self {
            Self::None => None,
            Self::Suspect => Some("suspect"),
            Self::Invalid => Some(Validity::Invalid.name()),
            Self::Verdict(verdict) => Some(verdict.name()),
        }
    }

    /// What follows a name or a figure in a text.
    pub(crate) fn remark(self) -> String {
        self.name().map(|name| format!(" ({name})")).unwrap_or_default()
    }

    /// The same in a table, whose caption explains the question mark.
    pub(crate) fn mark(self) -> String {
        if self == Self::Suspect { "?".to_owned() } else { self.remark() }
    }
}
