//! The table of the front page: one line for each system of a run that has a saturating load and a common rate.

use super::caption;
use crate::Verdict;
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{capacity::Capacity, objective::Objective, ratios::Compared, rows::Row};
use crate::format::{
    metrics::{GUARANTEE, P50, P99, SYSTEM, THROUGHPUT},
    numbers::{ABSENT, count, ratio},
};
use crate::tables::{
    builder::Table,
    layout::{Entry, Layout, number, word},
    ratio_table::ends,
};

/// What a run has found for one system.
pub(super) struct Ranked<'a> {
    pub saturated: Row<'a>,
    /// Its saturated throughput relative to that of the base; `None` for the base.
    to_base: Option<Compared>,
    pub capacity: Option<Capacity<'a>>,
    pub at_rate: Option<Row<'a>>,
}

/// Linearizable systems come first, and the fastest of each kind before the others.
pub(super) fn systems<'a>(view: &View<'a>, base: &str) -> Result<Vec<Ranked<'a>>, String> {
    let (fixed, found) = (view.fixed(), view.capacities());
    let rate = most_frequent_rate(fixed);
    let saturated = Vec::from_iter(fixed.iter().filter(|it| it.first.is_closed_loop()));
    if saturated.iter().any(|it| it.first.cell != saturated[0].first.cell) {
        return Err("several cells have a closed loop: choose one with `in CELL,…`".to_owned());
    }
    let of_base = saturated.iter().find(|it| it.first.system == base);
    let of_base = of_base.ok_or_else(|| format!("the chosen cells have no closed loop of {base:?}"))?;
    let ranked = |line: &&Row<'a>| {
        let system = &line.first.system;
        Ranked {
            saturated: (*line).clone(),
            to_base: view.compared(line, of_base, Quantity::THROUGHPUT).filter(|_| system != base),
            capacity: found.iter().find(|it| it.system == system).cloned(),
            at_rate: fixed
                .iter()
                .find(|it| it.first.system == *system && rate.is_some() && it.first.offered_per_s == rate)
                .cloned(),
        }
    };
    let mut all = Vec::from_iter(saturated.iter().map(ranked));
    let times = |it: &Ranked<'_>| it.to_base.as_ref().map_or(Some(1.0), Compared::value).unwrap_or(0.0);
    all.sort_by(|a, b| {
        a.saturated.is_eventual().cmp(&b.saturated.is_eventual()).then(times(b).total_cmp(&times(a)))
    });
    Ok(all)
}

/// The lowest of the rates that most rows have. Their cells may differ, because a cell with one rate does not name it.
fn most_frequent_rate(lines: &[Row<'_>]) -> Option<f64> {
    let rates = || lines.iter().filter_map(|it| it.first.offered_per_s);
    let rows = |rate: &f64| rates().filter(|other| other == rate).count();
    rates().max_by(|a, b| rows(a).cmp(&rows(b)).then(b.total_cmp(a)))
}

pub(super) fn layout(view: &View<'_>, base: &str) -> Result<Layout, String> {
    let all = systems(view, base)?;
    let objective = view.cells().find_map(Objective::of).map(Objective::in_words).unwrap_or_default();
    let is_saturated = all.iter().all(|it| it.saturated.first.is_saturating());
    let throughput = if is_saturated { "saturated /s" } else { "throughput /s" };
    let mut table = Table::of(&all)
        .column(SYSTEM, Ranked::name)
        .column(GUARANTEE, |it| {
            let is_eventual = it.saturated.is_eventual() && it.saturated.verdict.holds();
            word(if is_eventual { "eventual" } else { it.saturated.verdict.name() })
        })
        .titled(throughput, |it| it.saturated.marked(it.saturated.bare(THROUGHPUT)))
        .titled(&format!("÷ `{base}`"), Ranked::ratio)
        .titled(&format!("capacity /s, {objective}"), |it| it.capacity().above(String::new()))
        .if_known()
        .titled(
            if view.capacities().iter().any(Capacity::has_confidence) { "its 95% CI" } else { "its range" },
            |it| number(it.capacity().detail),
        )
        .if_known();
    for metric in [P50, P99] {
        let entry = |it: &Row<'_>| it.marked(it.bare(metric));
        table = table.column(metric, |it| it.at_rate.as_ref().map_or(number(ABSENT), entry)).if_known();
    }
    let at_rate = all.iter().find_map(|it| it.at_rate.as_ref()?.first.offered_per_s);
    let at_rate = at_rate.map(|it| format!(", with p50 and p99 at {} operations per second", count(it)));
    let layout = table.failures(|it| it.saturated.failed() + it.at_rate.as_ref().map_or(0, |it| it.failed()));
    let layout = layout.layout(String::new());
    let caption = format!(
        "Numbers are medians of {}{}, and each ratio has its 95% CI{}",
        caption::rounds(view),
        at_rate.unwrap_or_default(),
        caption::end(&layout, view)
    );
    Ok(Layout { caption, ..layout })
}

impl Ranked<'_> {
    pub(super) fn name(&self) -> Entry {
        word(format!("`{}`", self.saturated.first.system))
    }

    /// With its interval, on one line.
    pub(super) fn ratio(&self) -> Entry {
        let Some(compared) = &self.to_base else { return number("1") };
        let interval = compared.interval().map(|it| format!(" ({})", ends(it))).unwrap_or_default();
        number(compared.value().map_or(ABSENT.to_owned(), |it| ratio(it) + &interval))
    }

    fn capacity(&self) -> Entry {
        match &self.capacity {
            Some(found) if found.is_violated() => number(Verdict::Violated.name()),
            Some(found) => found.entry(),
            None => number(ABSENT),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::testing::{cell_of, searched};
    use crate::{Validity, tables::markdown};

    /// Two rounds, the second on a machine that is twice as fast.
    fn measured(system: &str, per_s: [f64; 2]) -> Vec<Cell> {
        let round = |round: u32| {
            let search = [(2e3, 1), (4e3, 90)].map(|(rate, ms)| searched(rate, ms));
            let search = search.map(|it| Cell { system: system.into(), round, ..it });
            let fixed = [
                cell_of(system, round, per_s[round as usize - 1]),
                cell_of(system, round, 500.0).offered(500.0).named(format!("rate-of-{system}")),
            ];
            [search, fixed].concat()
        };
        [round(1), round(2)].concat()
    }

    #[test]
    fn each_system_has_one_line_and_a_weaker_guarantee_comes_last() {
        let mut weak = measured("gossip", [9e3, 18e3]);
        weak.iter_mut().for_each(|cell| cell.freshness.promise = Some("eventual".into()));
        let mut cells = [weak, measured("pbft", [1e3, 2.02e3]), measured("raft", [4e3, 8e3])].concat();
        let table = layout(&View::of(&cells), "raft").unwrap();
        assert_eq!(
            table.row(0),
            ["`raft`", "linearizable", "6k", "1", "2.83k", "2k–4k", "184 µs", "1.23 ms"]
        );
        assert_eq!(table.headings[2], "throughput /s", "64 outstanding requests need not saturate a system");
        assert_eq!(table.column(1), ["linearizable", "linearizable", "eventual"]);
        assert_eq!(table.column(3)[1], "0.25× (0.23–0.27)");
        assert!(!markdown::table(&table).contains("<br>") && table.caption.contains("at 500 operations"));
        cells.last_mut().unwrap().validity = Validity::Suspect;
        let table = layout(&View::of(&cells), "raft").unwrap();
        assert!(table.row(0)[7] == "1.23 ms?" && table.caption.ends_with("a round is suspect."));
    }

    #[test]
    fn a_missing_base_and_a_second_closed_loop_are_refused() {
        let mut cells = measured("raft", [4e3, 8e3]);
        assert!(layout(&View::of(&cells), "abd").unwrap_err().contains("\"abd\""));
        cells.push(cell_of("raft", 1, 9.0).named("other"));
        assert!(layout(&View::of(&cells), "raft").unwrap_err().contains("several cells"));
    }
}
