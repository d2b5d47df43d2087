//! The differences between two tables of costs. Their counts have no noise, so they need no test.

use std::collections::BTreeSet;

use crate::format::costs::CostRow;

/// A column with a cost, and the largest difference that means nothing: a share of the first value, plus a number.
#[derive(Debug)]
pub(crate) struct Count {
    pub(crate) name: &'static str,
    of: fn(&CostRow) -> Option<f64>,
    share: f64,
    slack: f64,
    needs_same_toolchain: bool,
}

const fn exact(name: &'static str, of: fn(&CostRow) -> Option<f64>) -> Count {
    Count { name, of, share: 0.0, slack: 0.0, needs_same_toolchain: false }
}

static COUNTS: [Count; 7] = [
    exact("messages/op", |row| Some(row.messages_per_op)),
    exact("bytes/op", |row| Some(row.bytes_per_op)),
    exact("syncs/op", |row| Some(row.fsyncs_per_op)),
    exact("record bytes/op", |row| Some(row.record_bytes_per_op)),
    exact("signatures/op", |row| Some(row.signatures_per_op)),
    // Compilers and libraries differ a little, and hash tables have random keys.
    Count { share: 0.03, slack: 0.02, ..exact("allocations/op", |row| Some(row.allocations_per_op)) },
    Count {
        share: 0.02,
        needs_same_toolchain: true,
        ..exact("instructions/op", |row| row.instructions_per_op.map(|count| count as f64))
    },
];

/// One count of one row in both tables.
#[derive(Debug)]
pub(crate) struct CostChange<'a> {
    pub(crate) row: &'a CostRow,
    pub(crate) count: &'static Count,
    pub(crate) before: f64,
    pub(crate) after: f64,
}

impl CostChange<'_> {
    pub(crate) fn matters(&self) -> bool {
        (self.after - self.before).abs() > self.count.share * self.before + self.count.slack
    }

    pub(crate) fn has_risen(&self) -> bool {
        self.matters() && self.after > self.before
    }

    /// 1 means twice as much. Infinite for a rise from 0.
    pub(crate) fn share(&self) -> f64 {
        if self.after == self.before { 0.0 } else { self.after / self.before - 1.0 }
    }
}

/// Two tables of costs, count by count.
#[derive(Debug, Default)]
pub struct CostComparison<'a> {
    /// All counts that both tables have: the largest rise first, then the other changes, then the rest.
    pub(crate) changes: Vec<CostChange<'a>>,
    /// Rows that only the second table has.
    pub(crate) added: Vec<&'a CostRow>,
    /// Rows that only the first table has.
    pub(crate) removed: Vec<&'a CostRow>,
    /// The toolchains of both tables, where they keep instructions from being compared.
    pub(crate) toolchains: BTreeSet<[String; 2]>,
    /// For each table, the common rows whose instructions it lacks.
    pub(crate) uncounted: [usize; 2],
}

impl<'a> CostComparison<'a> {
    /// Compares the rows with the same system and load.
    pub fn of(before: &'a [CostRow], after: &'a [CostRow]) -> Self {
        let mut comparison = Self::default();
        for old in before {
            match after.iter().find(|new| new.is_same_case(old)) {
                Some(new) => comparison.add(old, new),
                None => comparison.removed.push(old),
            }
        }
        comparison.added.extend(after.iter().filter(|new| !before.iter().any(|old| old.is_same_case(new))));
        comparison.changes.sort_by(|a, b| {
            let rank = |it: &CostChange<'_>| (!it.has_risen(), !it.matters());
            let size = |it: &CostChange<'_>| if it.matters() { it.share().abs() } else { 0.0 };
            rank(a).cmp(&rank(b)).then(size(b).total_cmp(&size(a)))
        });
        comparison
    }

    fn add(&mut self, old: &CostRow, new: &'a CostRow) {
        for count in &COUNTS {
            match ((count.of)(old), (count.of)(new)) {
                (None, _) => self.uncounted[0] += 1,
                (Some(_), None) => self.uncounted[1] += 1,
                _ if count.needs_same_toolchain && old.toolchain() != new.toolchain() => {
                    self.toolchains.insert([old.toolchain(), new.toolchain()]);
                }
                (Some(before), Some(after)) => {
                    self.changes.push(CostChange { row: new, count, before, after })
                }
            }
        }
    }

    /// Whether both tables have the same rows, and no compared count differs.
    pub fn is_unchanged(&self) -> bool {
        self.added.is_empty() && self.removed.is_empty() && !self.changes.iter().any(CostChange::matters)
    }
}
