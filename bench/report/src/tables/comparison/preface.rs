//! The two runs of a comparison, and the conditions in which they differ.

use serde_json::{Value, json};

use crate::analysis::differences::{Difference, Setup, differences};
use crate::tables::{markdown::plain, notes::paragraph};

/// Most differences in a line. Two calibrations of a model differ in all their costs.
const NAMED_MAX: usize = 12;

/// What stands before the answer of `qlab compare`.
#[derive(Debug)]
pub struct Preface<'a> {
    runs: [Setup<'a>; 2],
    differences: Vec<Difference>,
}

impl<'a> Preface<'a> {
    /// Of the first run and the second.
    pub fn of(runs: [Setup<'a>; 2]) -> Self {
        Self { runs, differences: differences(runs) }
    }

    /// For a terminal of this width or for a pipe.
    pub fn text(&self, width: Option<u16>) -> String {
        self.lines().iter().map(|line| paragraph(line, width)).collect()
    }

    /// The same as Markdown.
    pub fn markdown(&self) -> String {
        self.lines().iter().map(|line| plain(line) + "\n\n").collect()
    }

    /// A line for each run that has a name, and one for the differences.
    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (side, Setup { manifest, .. }) in ["Before", "After"].into_iter().zip(self.runs) {
            if manifest.run.is_empty() {
                continue;
            }
            let changes = if manifest.code.git_dirty { " with changes" } else { "" };
            lines.push(format!(
                "{side}: run {}, measured at commit {}{changes}",
                manifest.run,
                manifest.code.commit()
            ));
        }
        let words = |it: &Difference| format!("{} {} instead of {}", it.condition, it.after, it.before);
        if !self.differences.is_empty() {
            let mut named = Vec::from_iter(self.differences.iter().take(NAMED_MAX).map(words));
            if let more @ 1.. = self.differences.len() - named.len() {
                named.push(format!("{more} more, which --json lists"));
            }
            lines.push(format!("Conditions that differ: {}", named.join("; ")));
        } else if lines.len() == self.runs.len() {
            lines.push("No recorded condition differs".to_owned());
        }
        lines
    }

    /// Adds its keys to the JSON of the comparison.
    pub fn add_to(&self, json: &mut Value) {
        let [before, after] = self.runs.map(|Setup { manifest, .. }| {
            json!({ "run": manifest.run, "commit": manifest.code.git_commit, "has_changes": manifest.code.git_dirty })
        });
        json["runs"] = json!({ "before": before, "after": after });
        json["conditions"] = json!(self.differences);
    }
}
