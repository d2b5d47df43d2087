//! The CPU time of profiled rows as stacked bars: a figure for each cell, and a bar for each system and role.

use std::collections::{BTreeMap, BTreeSet};

use strum::VariantArray;

use super::{
    bars::{self, Bars},
    sheet::Sheet,
};
use crate::View;
use crate::format::{numbers::nanoseconds, profile::Component};

pub(super) fn draw_on(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let mut by_cell = BTreeMap::<_, Vec<_>>::new();
    for row in view.rows() {
        for role in BTreeSet::from_iter(row.cells.iter().flat_map(|it| &it.profile).map(|it| it.role)) {
            let mean_ns = |component: &Component| {
                1e3 * row.mean(&|cell| cell.sampled_us(Some(role), *component)).unwrap_or(0.0)
            };
            let name = format!("{}{} {role}", row.first.system, row.doubt().remark());
            let bar = (name, Component::VARIANTS.iter().map(mean_ns).collect());
            by_cell.entry(&row.first.cell).or_default().push(bar);
        }
    }
    let figure = |(cell, bars)| {
        let title = format!("{cell}: CPU time per operation, of all processes of a role; mean of all rounds");
        Bars::new(&title, Component::NAMES, bars, nanoseconds)
    };
    bars::draw(&Vec::from_iter(by_cell.into_iter().map(figure)), sheet)
}
