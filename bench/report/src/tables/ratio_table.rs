//! Ratios between systems, or between settings of one system, as a table.

use crate::analysis::view::pairs::{Pair, RatioTable};
use crate::analysis::{
    doubt::Doubt,
    ratios::{Basis, Compared},
};
use crate::format::numbers::{ABSENT, count, range, ratio};
use crate::tables::builder::Table;
use crate::tables::layout::{Entry, Layout, number, word};

/// What an interval of one round lacks.
const ONE_ROUND: &str =
    "An interval of one round leaves out the variation between clusters, such as their layout in memory.";

/// The meaning of the figures and marks that these ratios have in a table.
fn caption(rows: &[Pair], rounds: usize) -> String {
    let any = |is: &dyn Fn(&Compared) -> bool| {
        rows.iter().flat_map(|row| &row.ratios).any(|it| it.spread.is_some() && is(it))
    };
    let (has_intervals, is_exact) =
        (any(&|it| it.basis.is_some()), !any(&|it| it.basis.is_some_and(|it| it != Basis::SignFlip)));
    let (exact, few) =
        if is_exact { ("exact ", "; fewer than six give a median and min–max") } else { ("", "") };
    let means = format!(
        "Geometric mean of the ratios of each round, with its {exact}95% CI. An asterisk: the interval excludes 1. Chance \
         alone causes this in at most one of 20 ratios."
    );
    let gaps = format!("In parentheses: only these rounds have both values{few}.");
    let sentences = [
        (has_intervals, &means[..]),
        (!has_intervals, "Median and min–max of the ratios of each round."),
        (
            !is_exact && any(&|it| it.basis.is_none() && it.pairs > 1),
            "A range from 0 is min–max, below the median.",
        ),
        (any(&|it| it.basis == Some(Basis::Cycles)), ONE_ROUND),
        (any(&|it| it.doubt == Doubt::Suspect), "A question mark: a round is suspect."),
        (any(&|it| it.pairs < rounds), &gaps),
    ];
    Vec::from_iter(sentences.into_iter().filter_map(|(applies, text)| applies.then_some(text))).join(" ")
}

impl RatioTable {
    /// The comparison as a table.
    pub(crate) fn layout(&self) -> Layout {
        let mut table = Table::of(&self.rows)
            .titled(self.headings[0], |it| word(&it.names[0]))
            .titled(self.headings[1], |it| word(&it.names[1]));
        for (at, metric) in self.metrics.iter().enumerate() {
            table = table.titled(metric.stem(), |it| entry(&it.ratios[at], self.rounds));
        }
        table.failures(|it| it.failed).layout(self.subject.clone() + &caption(&self.rows, self.rounds))
    }
}

fn entry(compared: &Compared, rounds: usize) -> Entry {
    let Some((value, spread)) = compared.value().zip(compared.spread) else { return number(ABSENT) };
    let ((low, high), pairs) = (compared.interval().unwrap_or((spread.min, spread.max)), compared.pairs);
    let mark = if compared.separates() { "*" } else { "" };
    let gaps = if pairs < rounds { format!(" ({pairs} of {rounds})") } else { String::new() };
    let detail = match compared.basis {
        Some(Basis::Rounds | Basis::Cycles) => ends((low, high)) + "×",
        Some(Basis::SignFlip) | None => range(low, high, ratio),
    };
    number(ratio(value) + mark).marked(compared.doubt).followed_by(&gaps).above(detail)
}

/// An interval without a unit, rounded outwards: `0.41–0.48`.
pub(crate) fn ends((low, high): (f64, f64)) -> String {
    let written = |end: f64, round: fn(f64) -> f64| match end {
        ..10.0 => format!("{:.2}", round(100.0 * end) / 100.0),
        10.0..100.0 => format!("{:.1}", round(10.0 * end) / 10.0),
        _ => count(round(end)),
    };
    format!("{}–{}", written(low, f64::floor), written(high, f64::ceil))
}

#[cfg(test)]
mod tests {
    use crate::Cell;
    use crate::View;
    use crate::analysis::quantity::Quantity;
    use crate::analysis::ratios::FLOOR;
    use crate::analysis::view::pairs::systems;
    use crate::testing::{cell_of, searched};
    use crate::{Validity, Verdict};

    /// Six rounds of a system in a cell, with this throughput.
    fn measured(cell: &str, system: &str, per_s: f64) -> Vec<Cell> {
        (1..=6).map(|round| cell_of(system, round, per_s).named(cell)).collect()
    }

    #[test]
    fn searches_are_compared_by_capacity_if_both_have_an_estimate() {
        let searches = |system: &'static str, per_s: f64| {
            (1..=6).flat_map(move |round| {
                [searched(per_s, 2), searched(2.0 * per_s, 90)].map(|cell| Cell {
                    system: system.into(),
                    round,
                    ..cell
                })
            })
        };
        let shown = |cells: &[Cell]| {
            let [table] = &View::of(cells).ratios().to_vec()[..] else { panic!("one table is expected") };
            assert_eq!(table.metrics, [Quantity::CAPACITY]);
            table.layout().rows[0][2].value.clone()
        };
        let mut cells: Vec<Cell> = searches("pbft", 1_000.0).chain(searches("raft", 4_000.0)).collect();
        assert_eq!(shown(&cells), "0.25×*");
        cells.pop();
        assert!(View::of(&cells).ratios().is_empty());
    }

    #[test]
    fn settings_of_reads_are_compared_with_the_cell_reads() {
        let reads = [measured("reads", "raft", 200.0), measured("reads-lease", "raft", 300.0)].concat();
        let mut cells = measured("default", "raft", 100.0);
        cells.extend(reads.into_iter().map(|cell| Cell { read_fraction: 0.95, ..cell }));
        let [table] = &View::of(&cells).ratios().to_vec()[..] else { panic!("one table is expected") };
        assert_eq!(table.layout().rows[0][2].value, "1.50×*");
    }

    #[test]
    fn settings_are_compared_with_the_first_value_and_only_for_their_own_system() {
        let cells = [
            measured("cell/raft.batching=false", "raft", 100.0),
            measured("cell/raft.batching=true", "raft", 700.0),
            measured("cell/raft.batching=false", "pbft", 50.0),
            measured("cell/raft.batching=true", "pbft", 50.0),
        ]
        .concat();
        let [of_systems, of_settings] = &View::of(&cells).ratios().to_vec()[..] else {
            panic!("two tables are expected")
        };
        assert_eq!(of_systems.rows.len(), 2, "pbft against raft in both cells");
        assert_eq!(of_settings.rows.len(), 1);
        assert_eq!(of_settings.layout().row(0)[..3], ["raft", "cell/raft.batching=true", "7.00×*"]);
        assert!(View::of(&cells[..1]).ratios().to_vec().is_empty(), "one round has no range");
    }

    #[test]
    fn a_ratio_shows_the_failed_operations_of_both_sides() {
        let of = |system, round, unknown| Cell { unknown, ..crate::testing::cell_of(system, round, 1_000.0) };
        let cells = [of(FLOOR, 1, 0), of(FLOOR, 2, 1), of("raft", 1, 2), of("raft", 2, 4)];
        let layout = systems(&View::of(&cells), FLOOR).layout();
        assert_eq!((&layout.headings[4][..], layout.row(0)[4]), ("failed", "7"));
    }

    #[test]
    fn a_ratio_with_a_round_that_is_no_result_is_not_merely_suspect() {
        let shown = |floor| {
            systems(&View::of(&[floor, cell_of("raft", 1, 1.0)]), FLOOR).layout().row(0)[2].to_owned()
        };
        let floor = |validity| Cell { validity, ..cell_of(FLOOR, 1, 2.0) };
        assert_eq!(
            [Validity::Suspect, Validity::Invalid].map(floor).map(shown),
            ["0.50×?", "0.50× (INVALID)"]
        );
        assert_eq!(shown(Cell { verdict: Verdict::Violated, ..floor(Validity::Valid) }), "0.50× (VIOLATED)");
    }
}
