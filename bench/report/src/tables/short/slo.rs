//! The table in which each row with an SLO says whether it has met it.

use super::names::{self, Name, Names};
use crate::View;
use crate::analysis::slo::{self, Bounded, Compliance, compliance};
use crate::format::numbers::{nanoseconds, or_absent};
use crate::format::slo::SloTerm;
use crate::tables::{
    layout::{Layout, number, word},
    table::fits,
};

const CAPTION: &str = "Each row has its missed terms, or else its tightest one, in the worst round. margin: the distance from the bound, as a \
                       share of it. Failed operations count as the slowest.";

/// `None` if no row has an SLO.
pub(super) fn layout(view: &View<'_>, width: u16) -> Option<Layout> {
    let (all, mut rows) = (slo::all(view), Vec::new());
    for it in &all {
        let missed = it.terms.iter().filter(|term| compliance(term) == Compliance::Missed).count();
        let name = || Name::new(&it.first.system, it.doubt, &it.place, it.load);
        rows.extend(it.terms[..missed.max(1)].iter().map(|term| (name(), (it, term))));
    }
    let rows: Vec<(Name, (&Bounded<'_>, &SloTerm))> = names::without_shared(rows);
    let with = |names| {
        names::table(&rows, names)
            .titled("SLO", |(_, (_, term))| word(&term.term))
            .titled("result", |(_, (it, _))| word(["missed", "not tested", "met"][it.compliance as usize]))
            .titled("value", |(_, (_, term))| {
                number(or_absent(term.value, term.quantity().map_or(nanoseconds, |it| it.form())))
            })
            .titled("margin", |(_, (_, term))| {
                number(or_absent(term.margin(), |it| format!("{:+.1} %", 100.0 * it)))
            })
            .layout(CAPTION.to_owned())
    };
    let apart = Some(with(Names::Apart)).filter(|layout| fits(layout, width));
    (!rows.is_empty()).then(|| apart.unwrap_or_else(|| with(Names::Joined)))
}

/// A sentence that ends with a space; empty if no row has missed its SLO.
pub(super) fn misses(view: &View<'_>) -> String {
    let all = slo::all(view);
    match all.iter().filter(|it| it.compliance == Compliance::Missed).count() {
        0 => String::new(),
        _ if all.len() == 1 => "The SLO is missed. ".to_owned(),
        missed => format!("The SLO is missed in {missed} of {} rows. ", all.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell_of, searched};
    use crate::{Cell, Validity};

    fn term(term: &str, figure: Option<&str>, bound: f64, value: Option<f64>) -> SloTerm {
        let (term, is_lower_bound) = (term.to_owned(), figure.is_some());
        let own =
            SloTerm { term, figure: figure.map(str::to_owned), bound, is_lower_bound, value, is_met: None };
        SloTerm { is_met: value.map(|it| own.allows(it)), ..own }
    }

    #[test]
    fn a_row_has_its_worst_round_and_an_invalid_one_misses() {
        let row = |system, round, p99_ms: f64| Cell {
            slo: vec![
                term("throughput=1", Some("throughput_per_s"), 1.0, Some(9.0)),
                term("p99=20ms", None, 20e6, Some(p99_ms * 1e6)),
            ],
            ..cell_of(system, round, 9.0)
        };
        let invalid = Cell { validity: Validity::Invalid, ..row("pbft", 1, 1.0) };
        let cells =
            [row("abd", 1, 15.0), row("abd", 2, 10.0), row("raft", 1, 19.0), row("raft", 2, 21.0), invalid];
        let (view, table) = (View::of(&cells), layout(&View::of(&cells), 80).unwrap());
        assert_eq!(table.row(0), ["abd", "p99=20ms", "met", "15 ms", "+25.0 %"]);
        assert_eq!(table.row(1)[..3], ["pbft (INVALID)", "p99=20ms", "missed"]);
        assert_eq!(table.row(2), ["raft", "p99=20ms", "missed", "21 ms", "-5.0 %"]);
        assert_eq!(misses(&view), "The SLO is missed in 2 of 3 rows. ");
    }

    #[test]
    fn a_search_is_held_against_the_capacity_of_its_table() {
        let slo = vec![term("capacity=1k", Some("capacity_per_s"), 1e3, None)];
        let cells = [searched(1e3, 1), searched(1.21e3, 90)].map(|it| Cell { slo: slo.clone(), ..it });
        assert_eq!(
            layout(&View::of(&cells), 80).unwrap().row(0),
            ["raft", "capacity=1k", "met", "1.10k", "+10.0 %"]
        );
    }
}
