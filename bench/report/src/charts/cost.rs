//! Processor time per operation of each row of the short table, divided among load generators, leader and followers.

use std::collections::{BTreeMap, BTreeSet};

use super::{bars::Bars, sheet::Sheet};
use crate::View;
use crate::analysis::configurations::{Configuration, configurations};
use crate::analysis::objective::Objective;
use crate::format::numbers::count;
use crate::tables::short::names;
use crate::{Cell, spread::Spread};

/// One row: its name, and the median processor time of each of `ROLES`, in microseconds.
type Bar = (String, Vec<f64>);
/// The last is for systems without a leader, and for products, whose time is not divided by role.
const ROLES: [&str; 4] = ["load generators", "leader", "followers", "all replicas"];
const ROLES_WITH_ROTATION: [&str; 4] =
    ["load generators", "leader or busiest", "other replicas", "all replicas"];

/// Most bars. Beyond it, each system has only that of its first setting.
const BARS_MAX: usize = 24;

/// Under the load by which the chart of ratios compares the systems: the closed loop, or else the capacity, or else the open loop.
pub(crate) fn draw_on(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let (mut all, _) = configurations(view);
    type Kind = for<'c> fn(&'c Configuration<'_>) -> Option<Vec<&'c Cell>>;
    let kinds: [Kind; 3] = [
        |it| Some(it.closed.as_ref()?.cells.clone()),
        |it| Some(vec![it.capacity.as_ref()?.passed()?]),
        |it| Some(it.open.as_ref()?.cells.clone()),
    ];
    // A system without that kind of load has its own, and its bar names it.
    let mut firsts = BTreeMap::new();
    for it in &all {
        let kind = kinds.iter().position(|rounds| rounds(it).is_some()).unwrap_or(kinds.len());
        firsts.entry(&it.first.system).and_modify(|first| *first = kind.min(*first)).or_insert(kind);
    }
    let rounds_of = |it: &Configuration<'_>| kinds.get(firsts[&it.first.system]).copied();
    all.retain(|it| rounds_of(it).is_some_and(|rounds| rounds(it).is_some()));
    let mut rows = names::of_configurations(&all);
    if rows.len() > BARS_MAX {
        let mut systems = BTreeSet::new();
        rows.retain(|(_, it)| systems.insert(&it.first.system));
    }
    let rows = Vec::from_iter(rows.iter().filter_map(|(name, it)| Some((name.text(), rounds_of(it)?(it)?))));
    let load = |cell: &Cell| match Objective::of(cell) {
        Some(_) => "at the highest rate that passed".to_owned(),
        None => format!("under {}", cell.load),
    };
    let loads = BTreeSet::from_iter(rows.iter().map(|(_, rounds)| load(rounds[0])));
    let load = if loads.len() == 1 { loads.first()? } else { "under the load of each row" };
    let mut bars = Vec::from_iter(rows.iter().filter_map(|(name, rounds)| bar(name, rounds)));
    bars.sort_by(|a, b| a.1.iter().sum::<f64>().total_cmp(&b.1.iter().sum()));
    let roles =
        if rows.iter().any(|(_, rounds)| rounds[0].rotates_leader()) { &ROLES_WITH_ROTATION } else { &ROLES };
    let roles = &roles[..bars.iter().map(|(_, parts)| parts.len()).max()?];
    Bars::new(&format!("µs of CPU time per operation, {load}"), roles, bars, count).draw(sheet)
}

fn bar(name: &str, rounds: &[&Cell]) -> Option<Bar> {
    let median = |of: &dyn Fn(&Cell) -> Option<f64>| {
        Some(Spread::of(rounds.iter().filter_map(|cell| of(cell)))?.median)
    };
    let all = median(&|cell| cell.cpu_us_per_op)?;
    let client = median(&|cell| cell.cpu_us_per_op_by_role.client).unwrap_or(0.0);
    let parts = match median(&|cell| cell.cpu_us_per_op_by_role.leader) {
        // The medians of the parts need not add up to that of the whole.
        Some(_) if median(&|cell| Some(cell.replicas.into())) == Some(1.0) => {
            vec![client, (all - client).max(0.0)]
        }
        Some(leader) => vec![client, leader, (all - client - leader).max(0.0)],
        None => vec![client, 0.0, 0.0, (all - client).max(0.0)],
    };
    Some((name.to_owned(), parts))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    fn draw(cells: &[Cell]) -> Option<String> {
        draw_on(Sheet::PAGE, &View::of(cells))
    }

    #[test]
    fn the_cheapest_system_is_first_and_has_its_total() {
        let mut cells = [cell_of("raft", 1, 1.0), cell_of("abd", 1, 1.0)];
        cells[1].cpu_us_per_op = Some(60.0);
        let chart = draw(&cells).unwrap();
        assert!(chart.find("abd").unwrap() < chart.find("raft").unwrap(), "{chart}");
        assert!(chart.contains("81.4"), "{chart}");
    }

    #[test]
    fn every_system_has_a_bar_under_the_closed_loop_also_if_its_options_vary() {
        let mut cells = Vec::new();
        for (system, option) in [("raft", "/raft.reads=lease"), ("raft", "/raft.reads=log"), ("abd", "")] {
            cells.push(cell_of(system, 1, 1.0).named(format!("saturated{option}")));
            let open = cell_of(system, 1, 1.0).offered(500.0).named(format!("rate{option}"));
            cells.push(Cell { cpu_us_per_op: Some(777.0), ..open });
        }
        let chart = draw(&cells).unwrap();
        crate::testing::assert_has(&chart, &["under closed:64", "raft reads=lease", "raft reads=log", "abd"]);
        assert!(!chart.contains(">\n777"), "{chart}");
    }

    #[test]
    fn replicas_without_roles_are_no_followers() {
        for (leader, parts) in [(Some(30.0), &[10.0, 30.0, 60.0][..]), (None, &[10.0, 0.0, 0.0, 90.0])] {
            let mut cell = Cell { cpu_us_per_op: Some(100.0), ..cell_of("etcd", 1, 1.0) };
            (cell.cpu_us_per_op_by_role.client, cell.cpu_us_per_op_by_role.leader) = (Some(10.0), leader);
            assert_eq!(bar("etcd", &[&cell]).unwrap().1, parts);
            assert_eq!(draw(&[cell]).unwrap().contains("all replicas"), leader.is_none());
        }
    }
}
