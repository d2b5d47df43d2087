//! Processor time per operation of each system in one cell, divided among load generators, leader and followers.

use std::collections::BTreeSet;

use super::{bars::Bars, sheet::Sheet};
use crate::View;
use crate::format::numbers::count;
use crate::{Cell, spread::Spread};

/// One system: its name, and the median processor time of each of `ROLES`, in microseconds.
type Bar = (String, Vec<f64>);
/// The last is for systems without a leader, and for products, whose time is not divided by role.
const ROLES: [&str; 4] = ["load generators", "leader", "followers", "all replicas"];
const ROLES_WITH_ROTATION: [&str; 4] =
    ["load generators", "leader or busiest", "other replicas", "all replicas"];

pub(crate) fn draw_on(sheet: Sheet<'_>, name: &str, view: &View<'_>) -> Option<String> {
    let own: Vec<&Cell> = view.cells().filter(|cell| cell.cell == name).collect();
    let systems = BTreeSet::from_iter(own.iter().map(|cell| &cell.system[..]));
    let mut bars: Vec<Bar> = systems.into_iter().filter_map(|system| bar(system, &own)).collect();
    bars.sort_by(|a, b| a.1.iter().sum::<f64>().total_cmp(&b.1.iter().sum()));
    let roles = if own.iter().any(|cell| cell.rotates_leader()) { &ROLES_WITH_ROTATION } else { &ROLES };
    let roles = &roles[..bars.iter().map(|(_, parts)| parts.len()).max().unwrap_or(0)];
    let title = format!("µs of CPU time per operation, under {} in the cell {name}", own.first()?.load);
    Bars::new(&title, roles, bars, count).draw(sheet)
}

fn bar(system: &str, cells: &[&Cell]) -> Option<Bar> {
    let median = |of: &dyn Fn(&Cell) -> Option<f64>| {
        let own = cells.iter().filter(|cell| cell.system == system);
        Spread::of(own.filter_map(|cell| of(cell))).map(|spread| spread.median)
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
    Some((system.to_owned(), parts))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    fn draw(name: &str, cells: &[Cell]) -> Option<String> {
        draw_on(Sheet::PAGE, name, &View::of(cells))
    }

    #[test]
    fn the_cheapest_system_is_first_and_has_its_total() {
        let mut cells = [cell_of("raft", 1, 1.0), cell_of("abd", 1, 1.0)];
        cells[1].cpu_us_per_op = Some(60.0);
        let chart = draw("saturated", &cells).unwrap();
        assert!(chart.find("abd").unwrap() < chart.find("raft").unwrap(), "{chart}");
        assert!(chart.contains("81.4"), "{chart}");
        assert!(draw("another", &cells).is_none());
    }

    #[test]
    fn replicas_without_roles_are_no_followers() {
        for (leader, parts) in [(Some(30.0), &[10.0, 30.0, 60.0][..]), (None, &[10.0, 0.0, 0.0, 90.0])] {
            let mut cell = Cell { cpu_us_per_op: Some(100.0), ..cell_of("etcd", 1, 1.0) };
            (cell.cpu_us_per_op_by_role.client, cell.cpu_us_per_op_by_role.leader) = (Some(10.0), leader);
            assert_eq!(bar("etcd", &[&cell]).unwrap().1, parts);
            assert_eq!(draw("saturated", &[cell]).unwrap().contains("all replicas"), leader.is_none());
        }
    }
}
