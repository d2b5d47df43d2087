//! The result of a comparison in a sentence, and what its reader must know besides the tables.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::analysis::{
    comparison::{Comparison, Figure, tolerances::Kind},
    quantity::Nature,
    rule::Outcome,
};
use crate::format::origin::Origin;
use crate::statistics::percent;

/// Changes that a sentence names, of each kind.
const EXAMPLES: usize = 2;

impl Comparison {
    /// The result in a few sentences.
    pub fn answer(&self) -> String {
        let lead = match self.outcome() {
            Outcome::Worse => "Worse",
            Outcome::CannotTell => "Cannot tell",
            Outcome::Better | Outcome::Passed => "Passed",
        };
        let counted = |words: &str, figures: Vec<&Figure>| {
            (!figures.is_empty()).then(|| format!("{} {words}, {}", figures.len(), examples(figures)))
        };
        let parts = [
            counted("worse", self.all(|it| it.outcome() == Some(Outcome::Worse))),
            counted("may be worse", self.all(Figure::may_be_worse)),
            (!self.gaps.is_empty()).then(|| format!("not tested: {}", self.gaps.join("; "))),
            self.margins(),
            counted("better", self.all(|it| it.outcome() == Some(Outcome::Better))),
            (!self.left_out.is_empty()).then(|| "some rows or metrics were not compared".to_owned()),
        ];
        let mut text = format!("{lead}: {}.", Vec::from_iter(parts.into_iter().flatten()).join("; "));
        let losses = self.all(|it| self.is_base(it) && it.is_primary() && it.has_lost());
        if !losses.is_empty() {
            text += &format!(" The baseline has lost, which the ratios do not show, {}.", examples(losses));
        }
        text.extend(self.origins().map(|origins| format!(" {origins}.")));
        text
    }

    fn all(&self, is_wanted: impl Fn(&Figure) -> bool) -> Vec<&Figure> {
        self.figures.iter().filter(|it| is_wanted(it)).collect()
    }

    /// Whether other figures are divided by it, or are held against it.
    fn is_base(&self, figure: &Figure) -> bool {
        let divides = |it: &Figure| {
            it.system == figure.system && it.relative.as_ref().is_some_and(|it| it.0 == figure.cell)
        };
        figure.is_gauge || figure.relative.is_none() && self.figures.iter().any(divides)
    }

    /// What is ruled out, or what is not and how many rounds would decide.
    fn margins(&self) -> Option<String> {
        let judged = self.all(|it| it.outcome().is_some()).len();
        let open = self.all(|it| it.outcome() == Some(Outcome::CannotTell));
        let Some(first) = open.iter().min_by_key(|it| (!it.deciding().has_interval(), it.kind)) else {
            return match self.count(Outcome::Worse) {
                _ if judged == 0 => Some("no metric of a system was compared".to_owned()),
                0 => Some(format!(
                    "a loss as large as the margin is ruled out for {judged} of {judged} metrics"
                )),
                _ => None,
            };
        };
        let change = first.own_change(first.deciding());
        let worst = match change.worst().is_finite() {
            true => format!("at worst {}", percent(change.worst())),
            false => "too few rounds".to_owned(),
        };
        let mut needed = Vec::from_iter(open.iter().map(|it| it.rounds_needed().unwrap_or(usize::MAX)));
        needed.sort_unstable();
        let advice = match needed[needed.len() / 2] {
            usize::MAX => "more rounds would not decide most".to_owned(),
            rounds => format!("{rounds} rounds in each run would decide most"),
        };
        Some(format!(
            "a loss as large as the margin is not ruled out for {} of {judged} metrics, such as {} ({worst}); {advice}",
            open.len(),
            first.name()
        ))
    }

    /// What the systems ran on, which may have changed instead of them.
    fn hardware(&self) -> &'static str {
        let [before, after] = &self.origins;
        if *before == Origin::Measured { after.hardware() } else { before.hardware() }
    }

    /// Which run is predicted, in words; `None` if both were measured.
    fn origins(&self) -> Option<String> {
        let [before, after] = &self.origins;
        before.cluster().or(after.cluster())?;
        Some(format!("Before: {}; after: {}", before.words(), after.words()))
    }

    /// The same as the caption of a table; empty if both were measured.
    pub(super) fn label(&self) -> String {
        self.origins()
            .map(|it| format!("{it}. A predicted p99 is that of quiet machines."))
            .unwrap_or_default()
    }

    /// The sentences below the tables. `has_all` if those have all figures.
    pub(super) fn notes(&self, has_all: bool) -> Vec<String> {
        let hardware = self.hardware();
        let any = |is: fn(&Figure) -> bool| self.figures.iter().any(is);
        let titled = |title: &str, lines: &[String]| {
            (!lines.is_empty()).then(|| format!("{title}: {}.", lines.join("; ")))
        };
        let details = self.all(|it| {
            let is_worse =
                it.relative.as_ref().is_some_and(|(_, ratio)| it.outcome_of(ratio) == Outcome::Worse);
            it.kind == Some(Kind::Secondary) && it.outcome().is_none() && is_worse
        });
        let notes = [
            any(|it| it.is_gauge && it.rule == Nature::Speed && it.shown().is_change()).then(|| {
                format!("The baseline moved as well: either the {hardware} or the code that all systems share has changed.")
            }),
            any(|it| !it.is_gauge && it.rule == Nature::Speed && it.relative.is_none()).then(|| {
                format!("Without a baseline beside a system in both runs, a change of its times may be that of the {hardware}.")
            }),
            (!details.is_empty()).then(|| {
                format!("Of the secondary metrics, {} became worse within their threshold, {}.", details.len(), examples(details))
            }),
            titled("Conditions that differ", &self.conditions),
            titled("Not compared", &self.left_out),
            Some(self.tolerances()),
            Some(match has_all {
                true => "Before and after are the values in the tables of each run. Below a change stands its 95% CI. A row with ÷ has \
                         the ratio of the metric above it to a base in the same round."
                    .to_owned(),
                false => format!("--all shows all {} metrics.", self.figures.len()),
            }),
        ];
        notes.into_iter().flatten().collect()
    }

    fn tolerances(&self) -> String {
        let kinds = BTreeSet::from_iter(self.figures.iter().filter_map(|it| it.kind));
        let pair = |kind: &Kind| match (kind, kind.tolerance(self.chosen)) {
            (Kind::Secondary, it) => format!("{} {:.0} %", kind.name(), 100.0 * it.threshold),
            (_, it) => format!("{} {}", kind.name(), it.in_words()),
        };
        format!("--threshold and --margin: {}.", Vec::from_iter(kinds.iter().map(pair)).join("; "))
    }
}

impl Figure {
    fn name(&self) -> String {
        format!("{} of {} in {}", self.quantity.name(), self.system, self.cell)
    }

    /// Whether its estimate is a loss beyond the threshold.
    fn has_lost(&self) -> bool {
        let change = self.absolute.change(1);
        change.loss(change.value) > self.tolerance().threshold
    }
}

/// Names some changes: failures and the main figures first, and of those the largest.
fn examples(mut changed: Vec<&Figure>) -> String {
    changed.sort_by_key(|it| {
        (it.rule != Nature::Failure, it.kind, Reverse((1e3 * it.deciding().value().abs()) as i64))
    });
    let named = |it: &&Figure| {
        let base = it.relative.as_ref().map(|(base, _)| format!(" relative to {base}")).unwrap_or_default();
        match it.deciding().values {
            [0.0, after] => format!("{} (from 0 to {})", it.name(), it.quantity.form()(after)),
            _ => format!("{} ({}){base}", it.name(), percent(it.deciding().value())),
        }
    };
    let which = if changed.len() > EXAMPLES { "such as" } else { "namely" };
    format!("{which} {}", Vec::from_iter(changed.iter().take(EXAMPLES).map(named)).join(" and "))
}
