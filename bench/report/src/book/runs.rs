//! The published runs, with a row for each host and commit.

use std::collections::BTreeMap;

use crate::analysis::disturbance::Disturbance;
use crate::tables::builder::Table;
use crate::tables::layout::{Layout, number, word};
use crate::{Machine, Run, Status};

/// `link` leads to the plan of a run.
pub(super) fn layout(runs: &[Run], link: impl Fn(&Run) -> String) -> Layout {
    let mut groups: BTreeMap<String, Vec<&Run>> = BTreeMap::new();
    for run in runs {
        groups.entry(run.manifest.conditions(Machine::processors)).or_default().push(run);
    }
    let name = |run: &&Run| {
        let remark = match (&run.manifest.withdrawn, run.manifest.status) {
            (Some(reason), _) => format!(" (withdrawn: {reason})"),
            (None, Status::Interrupted) => " (interrupted)".to_owned(),
            (None, Status::Complete) => String::new(),
        };
        format!("[`{}`]({}){remark}", run.manifest.plan, link(run))
    };
    Table::of(&Vec::from_iter(groups))
        .titled("host and code", |(conditions, _)| word(conditions))
        .titled("plans", |(_, runs)| word(Vec::from_iter(runs.iter().map(name)).join(", ")))
        .titled("minutes", |(_, runs)| number(format!("{:.0}", minutes(runs).ceil())))
        .titled("disturbed", |(_, runs)| number(disturbed(runs)))
        .layout(String::new())
}

fn minutes(runs: &[&Run]) -> f64 {
    runs.iter().map(|it| it.manifest.finished.duration_since(it.manifest.started).as_secs_f64() / 60.0).sum()
}

fn disturbed(runs: &[&Run]) -> String {
    let (mut disturbed, mut periods) = (0, 0);
    for run in runs {
        let own = Disturbance::of(&run.cells);
        disturbed += own.disturbed;
        periods += own.periods;
    }
    format!("{disturbed}\u{a0}of\u{a0}{periods}")
}
