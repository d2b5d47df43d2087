//! One effect of faults, with a row for each system and a column for each kind of fault.

use crate::View;
use crate::analysis::quantity::Quantity;
use crate::format::{
    metrics::{OFFERED, SYSTEM},
    numbers::{ABSENT, count, or_absent},
};
use crate::spread::Spread;
use crate::tables::{
    builder::Table,
    fault_table::Fault,
    layout::{Layout, number, word},
};

/// Fails if a system has several rows for one kind of fault.
pub(crate) fn layout(view: &View<'_>, quantity: &Quantity) -> Result<Layout, String> {
    let lines = view.fixed();
    let faults = Fault::all(lines);
    let mut systems = Vec::from_iter(faults.iter().map(|it| (it.line.is_eventual(), &it.line.first.system)));
    let mut kinds = Vec::from_iter(faults.iter().map(without_victim));
    systems.sort_unstable();
    systems.dedup();
    kinds.sort_unstable();
    kinds.dedup();
    let of = |system: &str, kind: &str| {
        Vec::from_iter(
            faults.iter().filter(|it| it.line.first.system == system && without_victim(it) == kind),
        )
    };
    if faults.iter().any(|it| of(&it.line.first.system, without_victim(it)).len() > 1) {
        return Err(
            "a system has several rows with one kind of fault: choose cells with `in CELL,…`".to_owned()
        );
    }
    let offered_per_s = |system: &str| {
        let rates = view.cells().filter(|it| it.system == system).filter_map(|it| it.offered_per_s);
        Spread::of(rates).map(|it| it.median)
    };
    let mut table = Table::of(&systems)
        .column(SYSTEM, |(_, system)| word(format!("`{system}`")))
        .column(OFFERED, |(_, system)| number(or_absent(offered_per_s(system), count)))
        .only_if(view.cells().any(|it| it.offered_per_s != view.cells[0].offered_per_s));
    for kind in kinds {
        table = table.titled(kind, |(_, system)| match of(system, kind).first() {
            Some(fault) => fault.line.marked(fault.entry(quantity).above(String::new())),
            None => number(ABSENT),
        });
    }
    Ok(table.layout(String::new()))
}

/// `kill` for `kill-leader` and `kill:0`.
fn without_victim<'a>(fault: &Fault<'a>) -> &'a str {
    let name = fault.kind().split_once(':').map_or(fault.kind(), |(name, _)| name);
    name.strip_suffix("-leader").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::FaultEffect;
    use crate::testing::{cell_of, fault};

    fn struck(system: &str, kind: &str, unavailable_ms: u64, per_s: f64) -> Cell {
        let effect =
            FaultEffect { kind: kind.into(), unavailable_ns: Some(unavailable_ms * 1_000_000), ..fault() };
        Cell {
            faults: vec![effect],
            ..cell_of(system, 1, per_s).offered(per_s).named(format!("a/faults={kind}"))
        }
    }

    #[test]
    fn faults_that_differ_only_in_their_victim_share_a_column() {
        let unavailable = Quantity::named("unavailable").unwrap();
        let mut cells = vec![
            struck("raft", "kill-leader", 200, 9e3),
            struck("raft", "power-loss", 700, 9e3),
            struck("abd", "kill:0", 20, 4e3),
        ];
        let table = layout(&View::of(&cells), &unavailable).unwrap();
        assert_eq!(table.headings[2..], ["kill", "power-loss"]);
        assert_eq!(
            [table.row(0), table.row(1)],
            [["`abd`", "4k", "20 ms", ABSENT], ["`raft`", "9k", "200 ms", "700 ms"]]
        );
        cells.push(struck("abd", "kill:1", 30, 4e3));
        assert!(layout(&View::of(&cells), &unavailable).unwrap_err().contains("several rows"));
    }
}
