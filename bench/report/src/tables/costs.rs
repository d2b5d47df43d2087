//! A comparison of costs in words, as a table and as JSON.

use serde_json::{Value, json};

use crate::analysis::costs::{CostChange, CostComparison};
use crate::analysis::rule::Outcome;
use crate::format::costs::CostRow;
use crate::tables::{
    builder::Table,
    layout::{Layout, number, word},
    markdown::{plain, table_of_text},
    notes::paragraph,
    table::render,
};

/// Most changes that a table shows without `--all`.
const SHOWN_MAX: usize = 20;

impl CostComparison<'_> {
    /// A cost of a common row that could not be compared keeps it from passing, and so does a row that the second table lacks.
    pub fn outcome(&self) -> Outcome {
        if self.changes.iter().any(CostChange::has_risen) {
            Outcome::Worse
        } else if self.not_compared().is_empty() {
            Outcome::Passed
        } else {
            Outcome::CannotTell
        }
    }

    /// The answer and what has changed, for a terminal of this width or for a pipe. `has_all` adds the other counts.
    pub fn text(&self, width: Option<u16>, has_all: bool) -> String {
        let mut text = paragraph(&self.answer(), width);
        if let Some(layout) = self.layout(has_all) {
            text += &format!("\n{}\n", render(&layout, width));
        }
        text.extend(self.notes().iter().map(|note| paragraph(note, width)));
        text
    }

    /// The same as Markdown.
    pub fn markdown(&self, has_all: bool) -> String {
        let mut text = format!("**{}**\n\n", plain(&self.answer()));
        if let Some(layout) = self.layout(has_all) {
            text += &format!("{}\n", table_of_text(&layout));
        }
        text.extend(self.notes().iter().map(|note| format!("- {}\n", plain(note))));
        text
    }

    /// All counts, for programs. A change is a share: 1 means twice as much. One from 0 is `null`.
    pub fn json(&self) -> Value {
        let figure = |it: &CostChange<'_>| {
            json!({
                "system": it.row.system,
                "load": it.row.load,
                "read_fraction": it.row.read_fraction,
                "figure": it.count.name,
                "before": it.before,
                "after": it.after,
                "change": it.share(),
                "result": result(it),
            })
        };
        let [worse, better] = self.tally();
        json!({
            "answer": self.answer(),
            "worse": worse,
            "better": better,
            "not_compared": self.not_compared(),
            "added": Vec::from_iter(self.added.iter().map(|row| row.name())),
            "figures": Vec::from_iter(self.changes.iter().map(figure)),
        })
    }

    /// The counts that rose, and those that fell.
    fn tally(&self) -> [usize; 2] {
        let risen = self.changes.iter().filter(|it| it.has_risen()).count();
        [risen, self.changes.iter().filter(|it| it.matters()).count() - risen]
    }

    fn answer(&self) -> String {
        let ([risen, fallen], all) = (self.tally(), self.changes.len());
        match self.changes.first() {
            None => "The tables have no common row.".to_owned(),
            Some(first) if !first.matters() && self.not_compared().is_empty() => {
                format!("None of {all} costs has changed.")
            }
            Some(first) if !first.matters() => {
                format!("None of the {all} costs that were compared has changed.")
            }
            Some(first) => format!(
                "Of {all} costs, {risen} rose and {fallen} fell. The largest {} is that of {} of {}: {}.",
                if first.has_risen() { "rise" } else { "fall" },
                first.count.name,
                first.row.name(),
                change(first)
            ),
        }
    }

    fn layout(&self, has_all: bool) -> Option<Layout> {
        let changed: usize = self.tally().iter().sum();
        let shown = if has_all { self.changes.len() } else { changed.min(SHOWN_MAX) };
        let caption =
            if shown < changed { format!("--all shows all {changed} changes.") } else { String::new() };
        let layout = Table::of(&self.changes[..shown])
            .titled("system", |it| word(&it.row.system))
            .titled("load", |it| word(it.row.load_in_words()))
            .titled("figure", |it| word(it.count.name))
            .titled("before", |it| number(it.before.to_string()))
            .titled("after", |it| number(it.after.to_string()))
            .titled("change", |it| number(change(it)))
            .layout(caption);
        (shown > 0).then_some(layout)
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.not_compared().iter().map(|gap| format!("Not compared: {gap}.")));
        if !self.added.is_empty() {
            notes.push(format!("Only the second table has {}.", names(&self.added)));
        }
        notes
    }

    fn not_compared(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if !self.removed.is_empty() {
            gaps.push(format!("the second table lacks {}", names(&self.removed)));
        }
        for [before, after] in &self.toolchains {
            gaps.push(format!(
                "instructions, which are of {before} in the first table, and of {after} in the second"
            ));
        }
        for (table, rows) in ["first", "second"].into_iter().zip(self.uncounted).filter(|(_, rows)| *rows > 0)
        {
            gaps.push(format!("instructions, which the {table} table lacks in {rows} of its rows"));
        }
        gaps
    }
}

fn names(rows: &[&CostRow]) -> String {
    Vec::from_iter(rows.iter().map(|row| row.name())).join("; ")
}

fn change(change: &CostChange<'_>) -> String {
    if change.share().is_finite() { format!("{:+.1} %", 100.0 * change.share()) } else { "from 0".to_owned() }
}

fn result(change: &CostChange<'_>) -> &'static str {
    match change.matters() {
        true if change.has_risen() => "worse",
        true => "better",
        false => "no change",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raft() -> CostRow {
        CostRow {
            system: "raft".into(),
            load: "closed:1".into(),
            messages_per_op: 6.0,
            allocations_per_op: 10.0,
            instructions_per_op: Some(10_000),
            compiler: "rustc 1".into(),
            ..CostRow::default()
        }
    }

    /// The conclusion and the text after this edit of the only row.
    fn after(edit: fn(&mut CostRow)) -> (Outcome, String) {
        let (before, mut after) = ([raft()], [raft()]);
        edit(&mut after[0]);
        let comparison = CostComparison::of(&before, &after);
        (comparison.outcome(), comparison.text(None, false))
    }

    #[test]
    fn one_more_message_and_three_percent_more_instructions_are_worse() {
        let (conclusion, text) = after(|row| row.messages_per_op = 7.0);
        assert_eq!(conclusion, Outcome::Worse);
        assert!(text.contains("messages/op of raft at closed:1, 0 % reads: +16.7 %."), "{text}");
        assert_eq!(after(|row| row.instructions_per_op = Some(10_300)).0, Outcome::Worse);
        let (conclusion, text) = after(|row| row.fsyncs_per_op = 0.01);
        assert!(conclusion == Outcome::Worse && text.contains("from 0"), "{text}");
    }

    #[test]
    fn a_gain_passes_and_small_differences_of_instructions_and_allocations_mean_nothing() {
        let (conclusion, text) = after(|row| row.messages_per_op = 5.0);
        assert!(conclusion == Outcome::Passed && text.contains("0 rose and 1 fell"), "{text}");
        let unchanged = after(|row| (row.instructions_per_op, row.allocations_per_op) = (Some(10_150), 10.3));
        assert_eq!(unchanged, (Outcome::Passed, "None of 7 costs has changed.\n".to_owned()));
    }

    #[test]
    fn what_cannot_be_compared_is_named_and_does_not_pass() {
        let check = |edit, words: &str| {
            let (conclusion, text) = after(edit);
            assert!(conclusion == Outcome::CannotTell && text.contains(words), "{text}");
        };
        check(|row| (row.compiler, row.instructions_per_op) = ("rustc 2".into(), Some(20_000)), "of rustc 2");
        check(|row| row.instructions_per_op = None, "lacks in 1 of its rows");
        check(|row| row.system = "pbft".into(), "the second table lacks raft at closed:1");
        assert_eq!(
            after(|row| (row.compiler, row.messages_per_op) = ("rustc 2".into(), 7.0)).0,
            Outcome::Worse
        );
    }
}
